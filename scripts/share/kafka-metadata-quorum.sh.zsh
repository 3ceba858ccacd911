#compdef kafka-metadata-quorum.sh kafka-metadata-quorum

autoload -U is-at-least

_kafka-metadata-quorum.sh() {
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
'--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'--bootstrap-controller=[Controllers to connect to, in the place of brokers]:CONTROLLERS:' \
'--command-config=[Property file for the connection]:FILE:_files' \
'--status[Print the leader, the voters and the other brokers]' \
'--replication[Print a row for each node]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
'::COMMAND -- Print the state of the quorum:(describe)' \
&& ret=0
}

(( $+functions[_kafka-metadata-quorum.sh_commands] )) ||
_kafka-metadata-quorum.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-metadata-quorum.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-metadata-quorum.sh" ]; then
    _kafka-metadata-quorum.sh "$@"
else
    compdef _kafka-metadata-quorum.sh kafka-metadata-quorum.sh kafka-metadata-quorum
fi
