#compdef kafka-delete-records.sh kafka-delete-records

autoload -U is-at-least

_kafka-delete-records.sh() {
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
'*--offset-json-file=[File with the first offset to keep in each partition\: {"partitions"\:\[{"topic"\:"foo","partition"\:1,"offset"\:1}\],"version"\:1}]:FILE:_files' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-delete-records.sh_commands] )) ||
_kafka-delete-records.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-delete-records.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-delete-records.sh" ]; then
    _kafka-delete-records.sh "$@"
else
    compdef _kafka-delete-records.sh kafka-delete-records.sh kafka-delete-records
fi
