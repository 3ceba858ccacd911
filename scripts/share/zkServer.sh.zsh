#compdef zkServer.sh

autoload -U is-at-least

_zkServer.sh() {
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
'--config=[Folder of zoo.cfg. Must be the first option]:DIR:_files -/' \
'--check[Read the configuration as a start does, and start nothing. Takes the place of COMMAND]' \
'--json[After --check\: print the problems and the effective settings as JSON]' \
'--version[Print the version]' \
'::COMMAND -- Action on the server:(start start-foreground stop restart status version print-cmd scrub)' \
'::FILE -- Configuration of the server (default\: zoo.cfg):_files' \
&& ret=0
}

(( $+functions[_zkServer.sh_commands] )) ||
_zkServer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkServer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkServer.sh" ]; then
    _zkServer.sh "$@"
else
    compdef _zkServer.sh zkServer.sh
fi
