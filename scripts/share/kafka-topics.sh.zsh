#compdef kafka-topics.sh kafka-topics

autoload -U is-at-least

_kafka-topics.sh() {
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
'*--topic=[Name of the topic to create. For the other actions it is a regular expression, but --delete and --alter take a legal name as it stands]:TOPIC:' \
'*--topic-id=[Describe the topic with this id]:ID:' \
'*--config=[Key to set for the topic. May be repeated]:KEY=VALUE:' \
'*--delete-config=[With --zookeeper, key to reset to its default]:KEY:' \
'*--partitions=[Number of partitions]:COUNT:' \
'*--replication-factor=[Number of replicas of each partition. With --alter, add or remove replicas and wait for the end]:COUNT:' \
'*--throttle=[With --alter --replication-factor, bytes per second that each broker copies]:RATE:' \
'*--replica-assignment=[Broker ids of each partition, such as 1\:2,1\:3,2\:3]:ASSIGNMENT:' \
'*--partition-size-limit-per-response=[Accepted for Apache'\''s scripts, and has no effect]:COUNT:' \
'*--list[List all topics]' \
'*--create[Create a topic]' \
'*--delete[Delete topics]' \
'*--alter[Change the number of partitions, the replication factor or the configuration]' \
'*--describe[Describe topics]' \
'*--under-replicated-partitions[Describe only partitions with replicas out of sync]' \
'*--unavailable-partitions[Describe only partitions without a live leader]' \
'*--under-min-isr-partitions[Describe only partitions with fewer replicas in sync than min.insync.replicas]' \
'*--at-min-isr-partitions[Describe only partitions with exactly min.insync.replicas replicas in sync]' \
'*--topics-with-overrides[Describe only topics that have configurations of their own]' \
'*--if-exists[Report no error if the topic does not exist]' \
'*--if-not-exists[Report no error if the topic exists]' \
'*--disable-rack-aware[Assign replicas without regard to racks]' \
'*--exclude-internal[Leave out internal topics]' \
'*--force[Accepted for old scripts, and has no effect]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-topics.sh_commands] )) ||
_kafka-topics.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-topics.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-topics.sh" ]; then
    _kafka-topics.sh "$@"
else
    compdef _kafka-topics.sh kafka-topics.sh kafka-topics
fi
