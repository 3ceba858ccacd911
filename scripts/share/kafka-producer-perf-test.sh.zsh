#compdef kafka-producer-perf-test.sh kafka-producer-perf-test

autoload -U is-at-least

_kafka-producer-perf-test.sh() {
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
'*--topic=[Topic to produce to]:TOPIC:' \
'*--num-records=[Number of records to send]:COUNT:' \
'*--warmup-records=[Print a second summary, without this number of records from the beginning]:COUNT:' \
'*--record-size=[Size of a record]:BYTES:' \
'*--payload-file=[File with payloads. Each record gets one at random]:FILE:_files' \
'*--payload-delimiter=[Separator of the payloads in --payload-file (default\: a line end)]:DELIMITER:' \
'*--throughput=[Records per second, or -1 for no limit]:RATE:' \
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--producer-props=[Properties of the producer, such as bootstrap.servers. Also named --command-property]:KEY=VALUE:' \
'*--producer.config=[Property file for the producer. Also named --command-config]:FILE:_files' \
'*--reporting-interval=[Time between two lines of progress (default\: 5000)]:MS:' \
'*--transactional-id=[Transactional id of the producer (default\: performance-producer-default-transactional-id)]:ID:' \
'*--transaction-duration-ms=[Commit each transaction after this time. The default of 0 uses no transactions]:MS:' \
'*--payload-monotonic[Use the numbers from 0 as payloads]' \
'*--print-metrics[Print the producer'\''s metrics at the end]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-producer-perf-test.sh_commands] )) ||
_kafka-producer-perf-test.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-producer-perf-test.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-producer-perf-test.sh" ]; then
    _kafka-producer-perf-test.sh "$@"
else
    compdef _kafka-producer-perf-test.sh kafka-producer-perf-test.sh kafka-producer-perf-test
fi
