#compdef zookeeper-shell.sh zookeeper-shell

autoload -U is-at-least

_zookeeper-shell.sh() {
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
'-zk-tls-config-file[Property file for TLS and logins]:FILE:_files' \
'--version[Print the version]' \
':SERVERS -- Servers to connect to\: host\:port\[,...\]\[/chroot\]:_default' \
'*::COMMAND -- Command to run, with its arguments. Without one, commands are read from a prompt, where help lists them:_default' \
&& ret=0
}

(( $+functions[_zookeeper-shell.sh_commands] )) ||
_zookeeper-shell.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zookeeper-shell.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zookeeper-shell.sh" ]; then
    _zookeeper-shell.sh "$@"
else
    compdef _zookeeper-shell.sh zookeeper-shell.sh zookeeper-shell
fi
