#compdef kafka-get-offsets.sh kafka-get-offsets

autoload -U is-at-least

_kafka-get-offsets.sh() {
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
'*--broker-list=[Former name of --bootstrap-server]:SERVERS:' \
'*--topic-partitions=[Regular expressions of topics, each with an optional partition or range\: topic1\:1,topic2\:0-3,topic3,topic4\:5-,topic5\:-3. A range excludes its end]:PATTERNS:' \
'*--topic=[Regular expression of the topics (default\: all)]:REGEX:' \
'*--partitions=[Partitions of these topics, separated by commas (default\: all)]:NUMBERS:' \
'*--time=[Offset to print\: -1 or latest (the default), -2 or earliest, -3 or max-timestamp, or the first at or after a timestamp in milliseconds]:TIME:' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--exclude-internal-topics[Leave out internal topics]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-get-offsets.sh_commands] )) ||
_kafka-get-offsets.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-get-offsets.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-get-offsets.sh" ]; then
    _kafka-get-offsets.sh "$@"
else
    compdef _kafka-get-offsets.sh kafka-get-offsets.sh kafka-get-offsets
fi
