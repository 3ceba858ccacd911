#compdef kafka-verifiable-consumer.sh kafka-verifiable-consumer

autoload -U is-at-least

_kafka-verifiable-consumer.sh() {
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
'*--topic=[Topic to read]:TOPIC:' \
'*--group-id=[Consumer group to join]:GROUP:' \
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--broker-list=[Former name of --bootstrap-server]:SERVERS:' \
'*--group-instance-id=[Static id of this member]:ID:' \
'*--max-messages=[Number of messages to read. The default of -1 reads until a signal arrives]:COUNT:' \
'*--session-timeout=[Session timeout (default\: 30000)]:MS:' \
'*--reset-policy=[Start of a group without an offset\: earliest (the default), latest or none]:POLICY:' \
'*--assignment-strategy=[Assignor of the partitions. The default is RangeAssignor]:CLASS:' \
'*--group-protocol=[Protocol of the group. Only classic is supported]:PROTOCOL:' \
'*--consumer.config=[Property file for the consumer. Also named --command-config]:FILE:_files' \
'*--verbose[Print each record]' \
'*--enable-autocommit[Commit at intervals instead of after each fetch]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-verifiable-consumer.sh_commands] )) ||
_kafka-verifiable-consumer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-verifiable-consumer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-verifiable-consumer.sh" ]; then
    _kafka-verifiable-consumer.sh "$@"
else
    compdef _kafka-verifiable-consumer.sh kafka-verifiable-consumer.sh kafka-verifiable-consumer
fi
