#compdef kafka-log-dirs.sh kafka-log-dirs

autoload -U is-at-least

_kafka-log-dirs.sh() {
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
'*--topic-list=[Topics to include, separated by commas (default\: all)]:TOPICS:' \
'*--broker-list=[Ids of the brokers to ask, separated by commas (default\: all)]:IDS:' \
'*--describe[Describe the log directories]' \
'*--scrub[Read all segments now, and wait until the brokers have repaired the damage]' \
'*--damage[List the known damage, the recent repairs and the date of the last scrub]' \
'*--accept-loss[Show the damaged offsets of --topic-list that no running replica has]' \
'*--execute[With --accept-loss\: give those offsets up, so that consumers skip them]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-log-dirs.sh_commands] )) ||
_kafka-log-dirs.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-log-dirs.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-log-dirs.sh" ]; then
    _kafka-log-dirs.sh "$@"
else
    compdef _kafka-log-dirs.sh kafka-log-dirs.sh kafka-log-dirs
fi
