#compdef kafka-streams-application-reset.sh kafka-streams-application-reset

autoload -U is-at-least

_kafka-streams-application-reset.sh() {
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
'*--application-id=[The application.id of the application]:ID:' \
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas (default\: localhost\:9092)]:SERVERS:' \
'*--config-file=[Property file for the connection]:FILE:_files' \
'*--input-topics=[Topics whose offsets are reset, separated by commas]:TOPICS:' \
'*--intermediate-topics=[Topics that the application writes and reads, separated by commas. Their offsets move to the end]:TOPICS:' \
'*--internal-topics=[Internal topics to delete, separated by commas (default\: all that --dry-run lists)]:TOPICS:' \
'*--to-offset=[Reset the input topics to this offset]:OFFSET:' \
'*--to-datetime=[Reset the input topics to this time\: YYYY-MM-DDTHH\:mm\:SS.sss]:TIME:' \
'*--by-duration=[Reset the input topics to this long ago\: PnDTnHnMnS]:DURATION:' \
'*--from-file=[Reset the input topics to the lines of this file\: topic,partition,offset]:FILE:_files' \
'*--shift-by=[Add this number to the offsets of the input topics. It may be negative]:COUNT:' \
'*--to-earliest[Reset the input topics to their beginning]' \
'*--to-latest[Reset the input topics to their end]' \
'*--force[Remove the members of the group. Stop all instances of the application first]' \
'*--dry-run[Print the actions, and change nothing]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-streams-application-reset.sh_commands] )) ||
_kafka-streams-application-reset.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-streams-application-reset.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-streams-application-reset.sh" ]; then
    _kafka-streams-application-reset.sh "$@"
else
    compdef _kafka-streams-application-reset.sh kafka-streams-application-reset.sh kafka-streams-application-reset
fi
