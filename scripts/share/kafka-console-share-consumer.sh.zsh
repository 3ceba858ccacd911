#compdef kafka-console-share-consumer.sh kafka-console-share-consumer

autoload -U is-at-least

_kafka-console-share-consumer.sh() {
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
'*--topic=[Topic to read]:TOPIC:' \
'*--group=[Share group to join. The default is console-share-consumer]:GROUP:' \
'*--max-messages=[Stop after this number of messages]:COUNT:' \
'*--timeout-ms=[Stop when no message has arrived for this time]:MS:' \
'*--command-property=[Property of the consumer]:KEY=VALUE:' \
'*--command-config=[Property file for the consumer]:FILE:_files' \
'*--consumer-property=[Former name of --command-property]:KEY=VALUE:' \
'*--consumer-config=[Former name of --command-config]:FILE:_files' \
'*--formatter=[Formatter of the messages, as for kafka-console-consumer.sh]:CLASS:' \
'*--formatter-property=[Property of the formatter\: print.delivery, or one of those of kafka-console-consumer.sh]:KEY=VALUE:' \
'*--property=[Former name of --formatter-property]:KEY=VALUE:' \
'*--formatter-config=[Property file for the formatter]:FILE:_files' \
'*--key-deserializer=[Deserializer of keys]:CLASS:' \
'*--value-deserializer=[Deserializer of values]:CLASS:' \
'*--reject[Reject each message, so that the group does not get it again]' \
'*--release[Release each message, so that the group gets it again]' \
'*--reject-message-on-error[Reject a message that cannot be formatted instead of stopping]' \
'*--enable-systest-events[Print a line to standard output when the consumer has stopped]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-console-share-consumer.sh_commands] )) ||
_kafka-console-share-consumer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-console-share-consumer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-console-share-consumer.sh" ]; then
    _kafka-console-share-consumer.sh "$@"
else
    compdef _kafka-console-share-consumer.sh kafka-console-share-consumer.sh kafka-console-share-consumer
fi
