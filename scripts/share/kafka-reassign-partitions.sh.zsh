#compdef kafka-reassign-partitions.sh kafka-reassign-partitions

autoload -U is-at-least

_kafka-reassign-partitions.sh() {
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
'*--zookeeper=[ZooKeeper servers to connect to, as in Kafka up to 2.8\: host\:port\[/chroot\], separated by commas]:SERVERS:' \
'*--drain=[Plan the moves of all replicas off these brokers, separated by commas]:IDS:' \
'*--reassignment-json-file=[File with partitions, their new replicas, and optional log directories\: {"partitions"\:\[{"topic"\:"foo","partition"\:1,"replicas"\:\[1,2\],"log_dirs"\:\["any","/data/2"\]}\],"version"\:1}]:FILE:_files' \
'*--topics-to-move-json-file=[File with topics for --generate\: {"topics"\:\[{"topic"\:"foo"},{"topic"\:"foo1"}\],"version"\:1}]:FILE:_files' \
'*--broker-list=[Ids of the brokers for --generate, separated by commas]:IDS:' \
'*--throttle=[Bytes per second for moves between brokers]:RATE:' \
'*--replica-alter-log-dirs-throttle=[Bytes per second for moves between the log directories of a broker]:RATE:' \
'*--timeout=[Time to wait until moves between log directories begin]:MS:' \
'*--generate[Propose an assignment for the partitions of some topics, and change nothing]' \
'*--balance[Plan the fewest moves that even out replicas and preferred leaders over the brokers]' \
'*--execute[Carry out the plan of --balance or --drain and wait for its end, or begin the reassignment of --reassignment-json-file]' \
'*--verify[Print the progress of --reassignment-json-file, and remove its throttles once it is complete]' \
'*--cancel[Stop a reassignment. The partitions return to their previous replicas]' \
'*--list[List the active reassignments]' \
'*--disable-rack-aware[Assign replicas without regard to racks]' \
'*--additional[Add to the active reassignments, or change their throttle]' \
'*--disallow-replication-factor-change[Begin no reassignment if the file changes a partition'\''s number of replicas]' \
'*--preserve-throttles[Keep the throttles]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-reassign-partitions.sh_commands] )) ||
_kafka-reassign-partitions.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-reassign-partitions.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-reassign-partitions.sh" ]; then
    _kafka-reassign-partitions.sh "$@"
else
    compdef _kafka-reassign-partitions.sh kafka-reassign-partitions.sh kafka-reassign-partitions
fi
