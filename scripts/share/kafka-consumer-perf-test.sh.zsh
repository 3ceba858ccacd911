#compdef kafka-consumer-perf-test.sh kafka-consumer-perf-test

autoload -U is-at-least

_kafka-consumer-perf-test.sh() {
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
'*--include=[Regular expression of the topics to read, in the place of --topic]:REGEX:' \
'*--messages=[Number of messages to read. Also named --num-records]:COUNT:' \
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--broker-list=[Former name of --bootstrap-server]:SERVERS:' \
'*--group=[Consumer group to join (default\: a new one)]:GROUP:' \
'*--fetch-size=[Bytes to fetch from a partition in one request (default\: 1048576)]:BYTES:' \
'*--timeout=[Stop when no message has arrived for this time (default\: 10000)]::MS:' \
'*--consumer.config=[Property file for the consumer. Also named --command-config]:FILE:_files' \
'*--command-property=[Property of the consumer]:KEY=VALUE:' \
'*--reporting-interval=[Length of an interval (default\: 5000)]:MS:' \
'*--date-format=[Format of times, as for Java'\''s SimpleDateFormat (default\: yyyy-MM-dd HH\:mm\:ss\:SSS)]:FORMAT:' \
'*--from-latest[Begin at the end instead of the beginning if the group has no offset yet]' \
'*--show-detailed-stats[Print a line for each interval instead of one at the end]' \
'*--hide-header[Do not print the names of the columns]' \
'*--print-metrics[Print the consumer'\''s metrics at the end]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-consumer-perf-test.sh_commands] )) ||
_kafka-consumer-perf-test.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-consumer-perf-test.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-consumer-perf-test.sh" ]; then
    _kafka-consumer-perf-test.sh "$@"
else
    compdef _kafka-consumer-perf-test.sh kafka-consumer-perf-test.sh kafka-consumer-perf-test
fi
