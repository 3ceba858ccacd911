#compdef kafka-recover.sh kafka-recover

autoload -U is-at-least

_kafka-recover.sh() {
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
'*--topic=[Only this topic]:TOPIC:' \
'*--partition=[Only this partition of --topic]:NUMBER:' \
'*--leader=[Let this broker lead instead]:ID:' \
'*--topic-id=[Only the deleted topic or the folders with this topic id]:ID:' \
'*--path=[Delete only the copies with this path]:PATH:' \
'*--all-topics[Apply the choice to all topics]' \
'*--accept-loss[Let the running replica with the most complete log lead each waiting partition, or else an empty one. Give up the damaged offsets that no running replica has]' \
'*--restore[Bring the deleted --topic back. Or serve the folders that the brokers have set aside or refuse because of their topic id]' \
'*--partial[Bring a deleted topic back even if some of its records are missing]' \
'*--remove-copies[Delete the copies that the brokers keep and do not serve, also those of deleted topics]' \
'*--execute[Carry out the choice]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
&& ret=0
}

(( $+functions[_kafka-recover.sh_commands] )) ||
_kafka-recover.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-recover.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-recover.sh" ]; then
    _kafka-recover.sh "$@"
else
    compdef _kafka-recover.sh kafka-recover.sh kafka-recover
fi
