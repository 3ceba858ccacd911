#compdef zkCleanup.sh

autoload -U is-at-least

_zkCleanup.sh() {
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
'-n+[Number of snapshots to keep, 3 or more]:COUNT:' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_zkCleanup.sh_commands] )) ||
_zkCleanup.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkCleanup.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkCleanup.sh" ]; then
    _zkCleanup.sh "$@"
else
    compdef _zkCleanup.sh zkCleanup.sh
fi
