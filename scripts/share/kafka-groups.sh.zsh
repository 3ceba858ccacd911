#compdef kafka-groups.sh kafka-groups

autoload -U is-at-least

_kafka-groups.sh() {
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
'*--group-type=[Only groups of this type\: classic, consumer, share or streams]:TYPE:' \
'*--protocol=[Only groups with this type of protocol, such as connect]:PROTOCOL:' \
'*--list[List the groups]' \
'*--consumer[Only groups of consumers, of any type]' \
'*--share[Only share groups]' \
'*--streams[Only streams groups]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-groups.sh_commands] )) ||
_kafka-groups.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-groups.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-groups.sh" ]; then
    _kafka-groups.sh "$@"
else
    compdef _kafka-groups.sh kafka-groups.sh kafka-groups
fi
