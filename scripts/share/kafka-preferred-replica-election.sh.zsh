#compdef kafka-preferred-replica-election.sh kafka-preferred-replica-election

autoload -U is-at-least

_kafka-preferred-replica-election.sh() {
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
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--zookeeper=[ZooKeeper servers to connect to, as in Kafka up to 2.8\: host\:port\[/chroot\], separated by commas]:SERVERS:' \
'*--admin.config=[Property file for the connection to --bootstrap-server]:FILE:_files' \
'*--path-to-json-file=[File with partitions\: {"partitions"\:\[{"topic"\:"foo","partition"\:1}\]} (default\: all partitions)]:FILE:_files' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-preferred-replica-election.sh_commands] )) ||
_kafka-preferred-replica-election.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-preferred-replica-election.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-preferred-replica-election.sh" ]; then
    _kafka-preferred-replica-election.sh "$@"
else
    compdef _kafka-preferred-replica-election.sh kafka-preferred-replica-election.sh kafka-preferred-replica-election
fi
