#compdef kafka-replica-verification.sh kafka-replica-verification

autoload -U is-at-least

_kafka-replica-verification.sh() {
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
'*--broker-list=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--fetch-size=[Bytes to fetch from a partition in one request (default\: 1048576)]:BYTES:' \
'*--max-wait-ms=[Time that a fetch waits for records (default\: 1000)]:MS:' \
'*--topics-include=[Regular expression of the topics to compare (default\: all)]:REGEX:' \
'*--time=[Start of the comparison\: a timestamp in milliseconds, -1 for the end (the default), or -2 for the beginning]:TIME:' \
'*--report-interval-ms=[Time between two reports (default\: 30000)]:MS:' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-replica-verification.sh_commands] )) ||
_kafka-replica-verification.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-replica-verification.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-replica-verification.sh" ]; then
    _kafka-replica-verification.sh "$@"
else
    compdef _kafka-replica-verification.sh kafka-replica-verification.sh kafka-replica-verification
fi
