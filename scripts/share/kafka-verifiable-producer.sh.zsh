#compdef kafka-verifiable-producer.sh kafka-verifiable-producer

autoload -U is-at-least

_kafka-verifiable-producer.sh() {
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
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--broker-list=[Former name of --bootstrap-server]:SERVERS:' \
'*--max-messages=[Number of messages to send. The default of -1 sends until a signal arrives]:COUNT:' \
'*--throughput=[Messages per second. The default of -1 sets no limit]:RATE:' \
'*--acks=[Acknowledgements to wait for\: 0, 1 or -1 (the default)]:ACKS:' \
'*--producer.config=[Property file for the producer. Also named --command-config]:FILE:_files' \
'*--message-create-time=[Timestamp of the first record. Later records add the time since then]:MS:' \
'*--value-prefix=[Number to put before each value, separated by a dot]:NUMBER:' \
'*--repeating-keys=[Use the numbers from 0 to COUNT - 1 as keys, in a cycle]:COUNT:' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-verifiable-producer.sh_commands] )) ||
_kafka-verifiable-producer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-verifiable-producer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-verifiable-producer.sh" ]; then
    _kafka-verifiable-producer.sh "$@"
else
    compdef _kafka-verifiable-producer.sh kafka-verifiable-producer.sh kafka-verifiable-producer
fi
