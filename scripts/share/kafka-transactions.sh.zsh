#compdef kafka-transactions.sh kafka-transactions

autoload -U is-at-least

_kafka-transactions.sh() {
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
'*--duration-filter=[With list, print only transactions that have run longer than this]:MS:' \
'*--transactional-id=[Transactional id for describe and forceTerminateTransaction. Also named --transactionalId]:ID:' \
'*--transactional-id-pattern=[With list, print only transactions whose whole id matches this pattern]:REGEX:' \
'*--topic=[Topic for describe-producers, abort and find-hanging]:TOPIC:' \
'*--partition=[Partition of --topic]:NUMBER:' \
'*--broker-id=[Broker to ask for describe-producers and find-hanging]:ID:' \
'*--start-offset=[First offset of the transaction to abort. Needs brokers of 3.0 or later]:OFFSET:' \
'*--producer-id=[Producer of the transaction to abort on older brokers. Needs --producer-epoch and --coordinator-epoch]:ID:' \
'*--producer-epoch=[Epoch of --producer-id]:EPOCH:' \
'*--coordinator-epoch=[Epoch of the transaction'\''s coordinator]:EPOCH:' \
'*--max-transaction-timeout=[With find-hanging, check transactions that have run longer than this (default\: 15)]:MINUTES:' \
'*--help[Print usage information]' \
'--version[Print the version]' \
':COMMAND -- Action on the transactions or their producers:(list describe describe-producers abort find-hanging forceTerminateTransaction)' \
&& ret=0
}

(( $+functions[_kafka-transactions.sh_commands] )) ||
_kafka-transactions.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-transactions.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-transactions.sh" ]; then
    _kafka-transactions.sh "$@"
else
    compdef _kafka-transactions.sh kafka-transactions.sh kafka-transactions
fi
