#compdef kafka-e2e-latency.sh kafka-e2e-latency

autoload -U is-at-least

_kafka-e2e-latency.sh() {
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
'*--topic=[Topic to send the messages through]:TOPIC:' \
'*--num-records=[Number of messages to send]:COUNT:' \
'*--producer-acks=[Acknowledgements to wait for\: 1 or all]:ACKS:' \
'*--record-size=[Size of a message]:BYTES:' \
'*--record-key-size=[Size of a key (default\: no key)]:BYTES:' \
'*--num-headers=[Number of headers of a message (default\: 0)]:COUNT:' \
'*--record-header-key-size=[Size of a header'\''s key (default\: 0)]:BYTES:' \
'*--record-header-size=[Size of a header'\''s value, or -1 for null (default\: 0)]:BYTES:' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--help[Print usage information]' \
'--version[Print the version]' \
'::broker_list -- Brokers to connect to\: host\:port, separated by commas:_default' \
'::topic_name -- Topic to send the messages through:_default' \
'::num_messages -- Number of messages to send:_default' \
'::producer_acks -- Acknowledgements to wait for\: 1 or all:_default' \
'::message_size_bytes -- Size of a message:_default' \
'::properties_file -- Property file for the producer and the consumer:_files' \
&& ret=0
}

(( $+functions[_kafka-e2e-latency.sh_commands] )) ||
_kafka-e2e-latency.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-e2e-latency.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-e2e-latency.sh" ]; then
    _kafka-e2e-latency.sh "$@"
else
    compdef _kafka-e2e-latency.sh kafka-e2e-latency.sh kafka-e2e-latency
fi
