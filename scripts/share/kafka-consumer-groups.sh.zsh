#compdef kafka-consumer-groups.sh kafka-consumer-groups

autoload -U is-at-least

_kafka-consumer-groups.sh() {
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
'*--zookeeper=[ZooKeeper servers with the groups of the old consumers, as in Kafka 0.9 to 1.1\: host\:port\[/chroot\]]:SERVERS:' \
'*--group=[Consumer group. May be repeated]:GROUP:' \
'*--topic=[Topic, or some of its partitions as topic\:0,1,2. May be repeated]:TOPIC:' \
'*--validate-regex=[Check the pattern of a subscription with group.protocol=consumer]:REGEX:' \
'*--timeout=[Time that a request may take]:MS:' \
'*--to-offset=[Reset to this offset]:OFFSET:' \
'*--from-file=[Reset to the offsets of a CSV file]:FILE:_files' \
'*--to-datetime=[Reset to a time\: YYYY-MM-DDTHH\:mm\:SS.sss]:TIME:' \
'*--by-duration=[Reset to this time before now\: PnDTnHnMnS]:DURATION:' \
'*--shift-by=[Add this number to the committed offset. It may be negative]:COUNT:' \
'*--state=[Describe the state. With --list, print the state, or list only groups in these states]::STATES:' \
'*--type=[With --list, print the type, or list only groups of these types]::TYPES:' \
'*--all-groups[Select all groups]' \
'*--all-topics[Select all topics for which the group has offsets]' \
'*--list[List all groups]' \
'*--describe[Describe groups and their lag]' \
'*--delete[Delete groups]' \
'*--reset-offsets[Set the offsets of groups without active members]' \
'*--delete-offsets[Delete offsets of a group]' \
'*--dry-run[Only print the offsets that --reset-offsets would set]' \
'*--execute[Set the offsets of --reset-offsets]' \
'*--export[Print the offsets as CSV]' \
'*--to-earliest[Reset to the earliest offset]' \
'*--to-latest[Reset to the latest offset]' \
'*--to-current[Reset to the committed offset]' \
'*--members[Describe the members]' \
'*--verbose[With --members, also print their partitions. Of a group with group.protocol=consumer, also print epochs]' \
'*--offsets[Describe the offsets. This is the default of --describe]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-consumer-groups.sh_commands] )) ||
_kafka-consumer-groups.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-consumer-groups.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-consumer-groups.sh" ]; then
    _kafka-consumer-groups.sh "$@"
else
    compdef _kafka-consumer-groups.sh kafka-consumer-groups.sh kafka-consumer-groups
fi
