#compdef kafka-server-start.sh kafka-server-start

autoload -U is-at-least

_kafka-server-start.sh() {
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
'*--override=[Property that replaces the one in server.properties. May be repeated]:KEY=VALUE:' \
'*--check[Read the file as a start does, print the effective settings and all warnings, and start nothing]' \
'*--json[With --check\: print the problems and the effective settings as JSON]' \
'*--temporary[In the place of a file\: start a node for tests, print its address, and remove it when standard input ends]' \
'*--help[Print usage information]' \
'-daemon[Run in the background, with the output in the folder LOG_DIR]' \
'--version[Print the version]' \
'::server.properties -- Configuration of the broker:_files' \
&& ret=0
}

(( $+functions[_kafka-server-start.sh_commands] )) ||
_kafka-server-start.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-server-start.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-server-start.sh" ]; then
    _kafka-server-start.sh "$@"
else
    compdef _kafka-server-start.sh kafka-server-start.sh kafka-server-start
fi
