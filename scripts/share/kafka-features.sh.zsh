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
'--version[Print the version]' \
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
