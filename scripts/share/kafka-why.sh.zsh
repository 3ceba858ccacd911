#compdef kafka-why.sh kafka-why

autoload -U is-at-least

_kafka-why.sh() {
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
'*--session=[Why this ZooKeeper session ended]:id:' \
'*--znode=[Why this znode is gone]:path:' \
'*--topic=[Why leaders of this topic moved, its ISRs shrank, its segments are kept or deleted, or its deletion waits]:name:' \
'*--partition=[Only this partition of --topic]:number:' \
'*--group=[Why this group rebalanced]:name:' \
'*--last=[Prints up to this number of events, the newest (default\: 20)]:count:' \
'*--config=[zoo.cfg and server.properties of this machine'\''s servers, or their folders; without it those of the installation]:file:' \
'*--ssh=[Asks these machines, separated by commas\: each has the same installation, and takes ssh without a password]:hosts:' \
'*--leader[Why the leader of the ZooKeeper ensemble changed]' \
'*--controller[Why the controller changed]' \
'*--json[One JSON object instead of text]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-why.sh_commands] )) ||
_kafka-why.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-why.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-why.sh" ]; then
    _kafka-why.sh "$@"
else
    compdef _kafka-why.sh kafka-why.sh kafka-why
fi
