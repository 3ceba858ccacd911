#compdef zkServer-initialize.sh

autoload -U is-at-least

_zkServer-initialize.sh() {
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
'--configfile=[Configuration of the server (default\: zoo.cfg)]:FILE:_files' \
'--myid=[Id to write into myid, from 1 to 255]:ID:' \
'--force[Remove existing data folders, with their data]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_zkServer-initialize.sh_commands] )) ||
_zkServer-initialize.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkServer-initialize.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkServer-initialize.sh" ]; then
    _zkServer-initialize.sh "$@"
else
    compdef _zkServer-initialize.sh zkServer-initialize.sh
fi
