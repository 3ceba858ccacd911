#compdef zookeeper-security-migration.sh zookeeper-security-migration

autoload -U is-at-least

_zookeeper-security-migration.sh() {
    typeset -A opt_args
    typeset -a _arguments_options
    local ret=1

    if is-at-least 5.2; then
        _arguments_options=(-s -S -C)
    else
        _arguments_options=(-s -C)
    fi

    local context curcontext="$curcontext" state line
    _arguments "${_arguments_options[@]}" : \
'*--zookeeper.acl=[secure protects the znodes, and unsecure opens them to all clients]:secure|unsecure:' \
'*--zookeeper.connect=[ZooKeeper servers to connect to\: host\:port\[/chroot\], separated by commas (default\: localhost\:2181)]:SERVERS:' \
'*--zk-tls-config-file=[Property file with the broker'\''s keys for TLS to ZooKeeper, such as zookeeper.ssl.truststore.location]:FILE:_files' \
'*--enable.path.check[Change nothing if the path has no cluster]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_zookeeper-security-migration.sh_commands] )) ||
_zookeeper-security-migration.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zookeeper-security-migration.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zookeeper-security-migration.sh" ]; then
    _zookeeper-security-migration.sh "$@"
else
    compdef _zookeeper-security-migration.sh zookeeper-security-migration.sh zookeeper-security-migration
fi
