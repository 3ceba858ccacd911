#compdef kafka-cluster.sh kafka-cluster

autoload -U is-at-least

_kafka-cluster.sh() {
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
'*--bootstrap-controller=[Controllers to connect to, in the place of brokers]:CONTROLLERS:' \
'*--config=[Property file for the connection]:FILE:_files' \
'*--id=[Broker to unregister. It gets no new replicas while it is down]:ID:' \
'*--include-fenced-brokers[With list-endpoints, also list fenced brokers. A cluster on ZooKeeper has none]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
':COMMAND -- Print the id of the cluster, unregister a broker, or list the brokers or their requests:(cluster-id unregister list-endpoints api-versions)' \
&& ret=0
}

(( $+functions[_kafka-cluster.sh_commands] )) ||
_kafka-cluster.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-cluster.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-cluster.sh" ]; then
    _kafka-cluster.sh "$@"
else
    compdef _kafka-cluster.sh kafka-cluster.sh kafka-cluster
fi
