#compdef zkWhy.sh

autoload -U is-at-least

_zkWhy.sh() {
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
'--session=[Why this ZooKeeper session ended]:id:_default' \
'--znode=[Why this znode is gone]:path:_default' \
'--topic=[Why leaders of this topic moved, its ISRs shrank, its segments are kept or deleted, or its deletion waits]:name:_default' \
'--partition=[Only this partition of --topic]:number:_default' \
'--group=[Why this group rebalanced]:name:_default' \
'--last=[Prints up to this number of events, the newest (default\: 20)]:count:_default' \
'*--config=[zoo.cfg and server.properties of this machine'\''s servers, or their folders; without it those that the installation'\''s servers run with]:file:_files' \
'--ssh=[Asks these machines, separated by commas\: each has the same installation, and takes ssh without a password]:hosts:_default' \
'--leader[Why the leader of the ZooKeeper ensemble changed]' \
'--controller[Why the controller changed]' \
'--json[One JSON object instead of text]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
&& ret=0
}

(( $+functions[_zkWhy.sh_commands] )) ||
_zkWhy.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkWhy.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkWhy.sh" ]; then
    _zkWhy.sh "$@"
else
    compdef _zkWhy.sh zkWhy.sh
fi
