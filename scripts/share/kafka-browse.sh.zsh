#compdef kafka-browse.sh kafka-browse

autoload -U is-at-least

_kafka-browse.sh() {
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
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--port=[Port on 127.0.0.1 (default\: 7072). 0 takes a free one]:PORT:' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-browse.sh_commands] )) ||
_kafka-browse.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-browse.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-browse.sh" ]; then
    _kafka-browse.sh "$@"
else
    compdef _kafka-browse.sh kafka-browse.sh kafka-browse
fi
