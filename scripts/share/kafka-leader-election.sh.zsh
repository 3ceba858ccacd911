#compdef kafka-leader-election.sh kafka-leader-election

autoload -U is-at-least

_kafka-leader-election.sh() {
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
'*--admin.config=[Property file for the connection. Also named --command-config]:FILE:_files' \
'*--path-to-json-file=[File with partitions\: {"partitions"\:\[{"topic"\:"foo","partition"\:1}\]}]:FILE:_files' \
'*--topic=[Topic of the partition to elect a leader for]:TOPIC:' \
'*--partition=[Partition of --topic]:NUMBER:' \
'*--election-type=[preferred elects the first assigned replica. unclean elects any live replica if there is no leader]:TYPE:' \
'*--all-topic-partitions[Elect leaders for all partitions that need another one]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-leader-election.sh_commands] )) ||
_kafka-leader-election.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-leader-election.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-leader-election.sh" ]; then
    _kafka-leader-election.sh "$@"
else
    compdef _kafka-leader-election.sh kafka-leader-election.sh kafka-leader-election
fi
