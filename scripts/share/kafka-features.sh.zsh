#compdef kafka-features.sh kafka-features

autoload -U is-at-least

_kafka-features.sh() {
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
'--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'--bootstrap-controller=[Controllers to connect to, in the place of brokers]:CONTROLLERS:' \
'--command-config=[Property file for the connection]:FILE:_files' \
'--node-id=[With describe\: the node to ask]:ID:' \
'*--feature=[A feature, with disable only its name. May be repeated]:NAME=LEVEL:' \
'--release-version=[A release of Kafka]:VERSION:' \
'--metadata=[A version of KRaft'\''s metadata]:VERSION:' \
'--unsafe[With downgrade or disable\: has no effect]' \
'--dry-run[Only say whether the request would succeed]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
'::COMMAND -- Print the levels that the cluster serves, ask for a level, or look up the levels of Apache'\''s releases:(describe upgrade downgrade disable version-mapping feature-dependencies)' \
&& ret=0
}

(( $+functions[_kafka-features.sh_commands] )) ||
_kafka-features.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-features.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-features.sh" ]; then
    _kafka-features.sh "$@"
else
    compdef _kafka-features.sh kafka-features.sh kafka-features
fi
