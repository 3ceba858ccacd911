#compdef kafka-console-producer.sh kafka-console-producer

autoload -U is-at-least

_kafka-console-producer.sh() {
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
'*--compression-codec=[Compression\: none, gzip, snappy, lz4 or zstd. Without a value it is gzip]::CODEC:' \
'*--batch-size=[Size of a batch]:BYTES:' \
'*--max-partition-memory-bytes=[Size of a batch. Overrides --batch-size]:BYTES:' \
'*--message-send-max-retries=[Number of retries for a batch]:COUNT:' \
'*--retry-backoff-ms=[Time before a retry]:MS:' \
'*--request-required-acks=[Acknowledgements to wait for\: 0, 1, -1 or all]:ACKS:' \
'*--request-timeout-ms=[Time that a broker may take to answer]:MS:' \
'*--max-block-ms=[Time to wait for the topic'\''s metadata]:MS:' \
'*--metadata-expiry-ms=[Time after which the tool looks for new partitions]:MS:' \
'*--max-memory-bytes=[Memory for messages that wait to be sent]:BYTES:' \
'*--property=[Property of the line reader\: parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, headers.key.separator, ignore.error or null.marker. Also named --reader-property]:KEY=VALUE:' \
'*--reader-config=[Property file for the line reader]:FILE:_files' \
'*--line-reader=[Class that reads the lines. Only Kafka'\''s LineMessageReader is supported]:CLASS:' \
'*--producer-property=[Property of the producer. Also named --command-property]:KEY=VALUE:' \
'*--producer.config=[Property file for the producer. Also named --command-config]:FILE:_files' \
'*--timeout=[Accepted for old scripts, and has no effect]:MS:' \
'*--sync[Wait for the answer to each message before the next is sent]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-console-producer.sh_commands] )) ||
_kafka-console-producer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-console-producer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-console-producer.sh" ]; then
    _kafka-console-producer.sh "$@"
else
    compdef _kafka-console-producer.sh kafka-console-producer.sh kafka-console-producer
fi
