#compdef zkSnapShotToolkit.sh

autoload -U is-at-least

_zkSnapShotToolkit.sh() {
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
'-d[Also print the data of each znode]' \
'-json[Print the znodes as JSON]' \
'--version[Print the version]' \
':FILE -- Snapshot to read:_files' \
&& ret=0
}

(( $+functions[_zkSnapShotToolkit.sh_commands] )) ||
_zkSnapShotToolkit.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkSnapShotToolkit.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkSnapShotToolkit.sh" ]; then
    _zkSnapShotToolkit.sh "$@"
else
    compdef _zkSnapShotToolkit.sh zkSnapShotToolkit.sh
fi
