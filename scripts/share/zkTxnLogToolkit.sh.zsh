#compdef zkTxnLogToolkit.sh

autoload -U is-at-least

_zkTxnLogToolkit.sh() {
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
'*-z+[Used with chop. Zxid to which to chop.]:arg:' \
'*--zxid=[Used with chop. Zxid to which to chop.]:arg:' \
'-c[Chop mode. Chop txn file to a zxid.]' \
'--chop[Chop mode. Chop txn file to a zxid.]' \
'--cut[Cut mode. Give up the first damaged entry and all that follow it, in later log files too; keeps copies.]' \
'-d[Dump mode. Dump all entries of the log file with printing the content of a nodepath (default)]' \
'--dump[Dump mode. Dump all entries of the log file with printing the content of a nodepath (default)]' \
'-h[Print help message]' \
'--help[Print help message]' \
'-r[Recovery mode. Re-calculate CRC for broken entries.]' \
'--recover[Recovery mode. Re-calculate CRC for broken entries.]' \
'-v[Be verbose in recovery mode\: print all entries, not just fixed ones.]' \
'--verbose[Be verbose in recovery mode\: print all entries, not just fixed ones.]' \
'-y[Non-interactive mode\: repair all CRC errors without asking]' \
'--yes[Non-interactive mode\: repair all CRC errors without asking]' \
'--version[Print the version]' \
'::FILE -- Transaction log:_files' \
&& ret=0
}

(( $+functions[_zkTxnLogToolkit.sh_commands] )) ||
_zkTxnLogToolkit.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkTxnLogToolkit.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkTxnLogToolkit.sh" ]; then
    _zkTxnLogToolkit.sh "$@"
else
    compdef _zkTxnLogToolkit.sh zkTxnLogToolkit.sh
fi
