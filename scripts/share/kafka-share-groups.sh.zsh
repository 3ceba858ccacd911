#compdef kafka-share-groups.sh kafka-share-groups

autoload -U is-at-least

_kafka-share-groups.sh() {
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
'*--group=[Share group. May be repeated with --describe and --delete]:GROUP:' \
'*--topic=[Topic. With --reset-offsets also some of its partitions, as topic\:0,1,2. May be repeated]:TOPIC:' \
'*--timeout=[Time that a request may take]:MS:' \
'*--to-offset=[Reset to this offset]:OFFSET:' \
'*--from-file=[Reset to the offsets of a CSV file]:FILE:_files' \
'*--to-datetime=[Reset to a time\: YYYY-MM-DDTHH\:mm\:SS.sss]:TIME:' \
'*--state=[Describe the state. With --list, print the state, or list only groups in these states]::STATES:' \
'*--all-groups[Select all share groups]' \
'*--all-topics[Select all topics for which the group has offsets]' \
'*--list[List all share groups]' \
'*--describe[Describe share groups and their lag]' \
'*--delete[Delete share groups without members]' \
'*--reset-offsets[Set the start offsets of a share group without members]' \
'*--delete-offsets[Delete the offsets of topics in a share group without members]' \
'*--dry-run[Only print the offsets that --reset-offsets would set]' \
'*--execute[Set the offsets of --reset-offsets]' \
'*--export[Print the offsets of --reset-offsets as CSV]' \
'*--to-current[Reset to the present start offset]' \
'*--to-earliest[Reset to the earliest offset]' \
'*--to-latest[Reset to the latest offset]' \
'*--members[Describe the members]' \
'*--offsets[Describe the offsets. This is the default of --describe]' \
'*--verbose[Also print epochs]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-share-groups.sh_commands] )) ||
_kafka-share-groups.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-share-groups.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-share-groups.sh" ]; then
    _kafka-share-groups.sh "$@"
else
    compdef _kafka-share-groups.sh kafka-share-groups.sh kafka-share-groups
fi
