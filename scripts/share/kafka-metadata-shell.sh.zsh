#compdef kafka-metadata-shell.sh kafka-metadata-shell

autoload -U is-at-least

_kafka-metadata-shell.sh() {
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

(( $+functions[_kafka-metadata-shell.sh_commands] )) ||
_kafka-metadata-shell.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-metadata-shell.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-metadata-shell.sh" ]; then
    _kafka-metadata-shell.sh "$@"
else
    compdef _kafka-metadata-shell.sh kafka-metadata-shell.sh kafka-metadata-shell
fi
