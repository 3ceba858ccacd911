#compdef zkBackup.sh

autoload -U is-at-least

_zkBackup.sh() {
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
'--config=[Folder of zoo.cfg, which names the server'\''s data folders, or the server.properties of a Kafka node. Must be the first option]:DIR:_files -/' \
'--from=[Read this backup or data folder instead]:DIR:_files -/' \
'--to=[Add the new snapshots and transactions to DIR/version-2]:DIR:_files -/' \
'--keep=[With --to, remove all but the newest COUNT snapshots (3 or more) and their logs]:COUNT:' \
'--at=[Moment to show or restore\: "10 min ago", "14\:30", "yesterday 14\:30", "2026-12-24 14\:30\:05", a zxid such as 0x1a, or "before 0x1a". The default is the end of the files, and for history their beginning]:TIME:' \
'--restore=[Print the steps that give PATH and all below it the data and ACLs of that moment]:PATH:' \
'--server=[Servers to restore into, as host\:port (default\: the server of zoo.cfg)]:SERVERS:' \
'--timeout=[Session timeout, as for zkCli.sh]:MS:' \
'--client-configuration=[Property file for TLS and logins, as for zkCli.sh]:FILE:_files' \
'--auth-file=[File with logins for the restore, one a line\: digest USER\:PASSWORD]:FILE:_files' \
'--skip-counters[Do not raise sequence counters, so sequential children may get numbers again]' \
'--verify[Read all of the backup, and fail if it is damaged]' \
'--restore-data-dir[Verify the backup, and plan its copy into the empty data folders of a stopped server]' \
'--execute[Carry out the plan]' \
'--version[Print the version]' \
'-h[Print help (see more with '\''--help'\'')]' \
'--help[Print help (see more with '\''--help'\'')]' \
'::VIEW -- View of the znode PATH to print:((get\:"Print the data"
ls\:"Print the children"
diff\:"Print the znodes of the subtree that have changed since --at"
history\:"Print each change of the subtree since --at, with time, zxid and session"
export\:"Print the subtree as JSON, one znode a line"))' \
'::PATH -- Path of a znode:_default' \
&& ret=0
}

(( $+functions[_zkBackup.sh_commands] )) ||
_zkBackup.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkBackup.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkBackup.sh" ]; then
    _zkBackup.sh "$@"
else
    compdef _zkBackup.sh zkBackup.sh
fi
