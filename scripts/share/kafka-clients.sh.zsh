#compdef kafka-clients.sh kafka-clients

autoload -U is-at-least

_kafka-clients.sh() {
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
'*--json[Print the list as JSON]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-clients.sh_commands] )) ||
_kafka-clients.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-clients.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-clients.sh" ]; then
    _kafka-clients.sh "$@"
else
    compdef _kafka-clients.sh kafka-clients.sh kafka-clients
fi
