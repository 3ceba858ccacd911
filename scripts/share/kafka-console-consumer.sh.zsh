#compdef kafka-console-consumer.sh kafka-console-consumer

autoload -U is-at-least

_kafka-console-consumer.sh() {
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
'*--include=[Regular expression of the topics to read]:REGEX:' \
'*--whitelist=[Former name of --include]:REGEX:' \
'*--zookeeper=[ZooKeeper servers that list the brokers and keep the offsets, as in Kafka up to 1.1\: host\:port\[/chroot\]]:SERVERS:' \
'*--blacklist=[With --zookeeper, regular expression of the topics to leave out]:REGEX:' \
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--partition=[Partition to read. Reading begins at its end, or at --offset]:NUMBER:' \
'*--offset=[Offset to begin at\: a number, earliest or latest]:OFFSET:' \
'*--max-messages=[Stop after this number of messages]:COUNT:' \
'*--timeout-ms=[Stop when no message has arrived for this time]:MS:' \
'*--group=[Consumer group to join]:GROUP:' \
'*--isolation-level=[Isolation level\: read_committed or read_uncommitted]:LEVEL:' \
'*--consumer-property=[Property of the consumer. Also named --command-property]:KEY=VALUE:' \
'*--consumer.config=[Property file for the consumer. Also named --command-config]:FILE:_files' \
'*--formatter=[Formatter of the messages\: DefaultMessageFormatter, LoggingMessageFormatter, NoOpMessageFormatter or ChecksumMessageFormatter. For the internal topics, org.apache.kafka.tools.consumer has OffsetsMessageFormatter, GroupMetadataMessageFormatter and TransactionLogMessageFormatter]:CLASS:' \
'*--property=[Property of the formatter\: print.timestamp, print.key, print.offset, print.partition, print.headers, print.value, key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer or headers.deserializer. Also named --formatter-property]:KEY=VALUE:' \
'*--formatter-config=[Property file for the formatter]:FILE:_files' \
'*--key-deserializer=[Deserializer of keys]:CLASS:' \
'*--value-deserializer=[Deserializer of values]:CLASS:' \
'*--delete-consumer-offsets[With --zookeeper, delete the group'\''s znodes before the start]' \
'*--from-beginning[Begin with the earliest message if the group has no offset yet]' \
'*--skip-message-on-error[Skip a message that cannot be formatted instead of stopping]' \
'*--enable-systest-events[Print a line to standard output when the consumer has stopped]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-console-consumer.sh_commands] )) ||
_kafka-console-consumer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-console-consumer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-console-consumer.sh" ]; then
    _kafka-console-consumer.sh "$@"
else
    compdef _kafka-console-consumer.sh kafka-console-consumer.sh kafka-console-consumer
fi
