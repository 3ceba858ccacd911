#compdef zookeeper-server-start.sh zookeeper-server-start

autoload -U is-at-least

_zookeeper-server-start.sh() {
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
'-daemon[Run in the background, with the output in the folder LOG_DIR]' \
'--check[Read the configuration as a start does, and start nothing]' \
'--version[Print the version]' \
':FILE -- Configuration of the server:_files' \
&& ret=0
}

(( $+functions[_zookeeper-server-start.sh_commands] )) ||
_zookeeper-server-start.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zookeeper-server-start.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zookeeper-server-start.sh" ]; then
    _zookeeper-server-start.sh "$@"
else
    compdef _zookeeper-server-start.sh zookeeper-server-start.sh zookeeper-server-start
fi
