#compdef zkSnapshotRecursiveSummaryToolkit.sh

autoload -U is-at-least

_zkSnapshotRecursiveSummaryToolkit.sh() {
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
':FILE -- Snapshot to read:_files' \
':NODE -- Path of the znode to begin with:_default' \
':DEPTH -- Number of levels to print, or 0 for all. The sums always include all levels:_default' \
&& ret=0
}

(( $+functions[_zkSnapshotRecursiveSummaryToolkit.sh_commands] )) ||
_zkSnapshotRecursiveSummaryToolkit.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkSnapshotRecursiveSummaryToolkit.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkSnapshotRecursiveSummaryToolkit.sh" ]; then
    _zkSnapshotRecursiveSummaryToolkit.sh "$@"
else
    compdef _zkSnapshotRecursiveSummaryToolkit.sh zkSnapshotRecursiveSummaryToolkit.sh
fi
