#compdef zkSnapshotComparer.sh

autoload -U is-at-least

_zkSnapshotComparer.sh() {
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
'*-b+[(Required) The node data delta size threshold, in bytes, for printing the node.]:BYTETHRESHOLD:' \
'*--bytes=[(Required) The node data delta size threshold, in bytes, for printing the node.]:BYTETHRESHOLD:' \
'*-l+[(Required) The left snapshot file.]:LEFT:_files' \
'*--left=[(Required) The left snapshot file.]:LEFT:_files' \
'*-n+[(Required) The descendant node delta size threshold, in nodes, for printing the node.]:NODETHRESHOLD:' \
'*--nodes=[(Required) The descendant node delta size threshold, in nodes, for printing the node.]:NODETHRESHOLD:' \
'*-r+[(Required) The right snapshot file.]:RIGHT:_files' \
'*--right=[(Required) The right snapshot file.]:RIGHT:_files' \
'-d[Use debug output.]' \
'--debug[Use debug output.]' \
'-i[Enter interactive mode.]' \
'--interactive[Enter interactive mode.]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_zkSnapshotComparer.sh_commands] )) ||
_zkSnapshotComparer.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkSnapshotComparer.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkSnapshotComparer.sh" ]; then
    _zkSnapshotComparer.sh "$@"
else
    compdef _zkSnapshotComparer.sh zkSnapshotComparer.sh
fi
