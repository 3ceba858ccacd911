#compdef kafka-dump-log.sh kafka-dump-log

autoload -U is-at-least

_kafka-dump-log.sh() {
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
'*--files=[Files to print, separated by commas\: segments (.log), indexes, producer snapshots or leader-epoch-checkpoint]:FILES:_files' \
'*--max-bytes=[Read up to this number of bytes of a segment]:BYTES:' \
'*--key-decoder-class=[Decoder of keys\: org.apache.kafka.tools.api.StringDecoder (the default), LongDecoder or IntegerDecoder]::CLASS:' \
'*--value-decoder-class=[Decoder of values, as for --key-decoder-class]::CLASS:' \
'*--deep-iteration[Print each record in addition to its batch]' \
'*--print-data-log[Also print keys and values]' \
'*--skip-record-metadata[Print only the key and value of a record]' \
'*--offsets-decoder[Decode the records of __consumer_offsets]' \
'*--transaction-log-decoder[Decode the records of __transaction_state]' \
'*--share-group-state-decoder[Decode the states of share groups, which this broker keeps in __consumer_offsets]' \
'*--verify-index-only[Compare indexes with their segments, and print no entries]' \
'*--index-sanity-check[Check indexes as a broker does at its start, and print no entries]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-dump-log.sh_commands] )) ||
_kafka-dump-log.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-dump-log.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-dump-log.sh" ]; then
    _kafka-dump-log.sh "$@"
else
    compdef _kafka-dump-log.sh kafka-dump-log.sh kafka-dump-log
fi
