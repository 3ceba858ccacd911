#compdef kafka-backup.sh kafka-backup

autoload -U is-at-least

_kafka-backup.sh() {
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
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--timeout=[Time to wait for a leader or coordinator (default\: 60000)]:MS:' \
'*--to=[Add the new records to the backup in this folder]:DIR:_files -/' \
'*--topic=[Back up only these topics]:REGEX:' \
'*--skip-records=[Back up these topics without their records]:REGEX:' \
'*--from=[Backup to read]:DIR:_files -/' \
'*--run=[Run to list, verify or restore (default\: the newest). With --to\: the lowest number for the new run]:NUMBER:' \
'*--keep=[Remove all runs but the newest COUNT and the newest complete one]:COUNT:' \
'*--also-keep=[With --keep\: further runs to keep, separated by commas]:NUMBERS:' \
'*--restore=[Print the plan to restore this topic]:TOPIC:' \
'*--as=[Restore under this name]:TOPIC:' \
'*--generation=[Generation to restore, for a topic that was deleted and created again]:NUMBER:' \
'*--replication-factor=[Replicas of the restored topic (default\: as in the backup)]:COUNT:' \
'*--config=[Key of the restored topic that replaces the one in the backup]:KEY=VALUE:' \
'*--new-offset=[Only print the offset that a former one has in the restored topic]:PARTITION:OFFSET:' \
'*--restore-logs=[Print the plan to restore all logs into this empty log directory of a stopped broker]:DIR:_files -/' \
'*--broker-id=[Restore only the partitions that have a replica on this broker]:ID:' \
'*--broker-default=[Default that the brokers will have for a topic'\''s key of retention, for the warnings of the plan]:KEY=VALUE:' \
'*--set-aside=[Print the values of records that a broker has cut from a log and has kept. With --as\: copy the records into a topic. With --list\: list the cuts in a log directory]:PATH:' \
'*--accept-missed[Give up the offsets of which no replica has an intact copy]' \
'*--list[List the topics of the backup]' \
'*--list-runs[List the runs of the backup]' \
'*--verify[Read the whole backup, and check that it is complete]' \
'*--resume[Continue an interrupted restore of the topic]' \
'*--include-deleted[Also restore the records and topics that the brokers have deleted since they were backed up]' \
'*--execute[Carry out the restore]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
&& ret=0
}

(( $+functions[_kafka-backup.sh_commands] )) ||
_kafka-backup.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-backup.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-backup.sh" ]; then
    _kafka-backup.sh "$@"
else
    compdef _kafka-backup.sh kafka-backup.sh kafka-backup
fi
