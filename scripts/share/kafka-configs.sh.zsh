#compdef kafka-configs.sh kafka-configs

autoload -U is-at-least

_kafka-configs.sh() {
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
'*--bootstrap-controller=[Controllers to connect to. They describe only the settings that they store]:SERVERS:' \
'*--zookeeper=[ZooKeeper servers to connect to, as in Kafka up to 2.8\: host\:port\[/chroot\], separated by commas]:SERVERS:' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--entity-type=[Type of the entity\: topics, groups, brokers, broker-loggers, users, clients or ips. users and clients may be combined]:TYPE:' \
'*--entity-name=[Name of the topic, group, user or client, IP address, or id of the broker]:NAME:' \
'*--add-config=[Keys to set. Put brackets around a value with commas\: k1=v1,k2=\[v1,v2\]]:KEY=VALUE,...:' \
'*--add-config-file=[Property file with the keys to set]:FILE:_files' \
'*--delete-config=[Keys to reset to their defaults]:KEY,...:' \
'*--topic=[Select this topic]:TOPIC:' \
'*--group=[Select this group]:GROUP:' \
'*--client=[Select this client]:ID:' \
'*--user=[Select this user]:USER:' \
'*--broker=[Select this broker]:ID:' \
'*--broker-logger=[Select the log levels of this broker]:ID:' \
'*--ip=[Select this IP address]:ADDRESS:' \
'*--zk-tls-config-file=[Property file with the broker'\''s keys for TLS to ZooKeeper, such as zookeeper.ssl.truststore.location]:FILE:_files' \
'*--alter[Change a configuration]' \
'*--describe[Print configurations]' \
'*--all[With --describe, also print the keys that have their defaults]' \
'*--entity-default[Select the default for all brokers, users, clients or IP addresses that have no value of their own]' \
'*--client-defaults[Select the default for all clients]' \
'*--user-defaults[Select the default for all users]' \
'*--broker-defaults[Select the default for all brokers]' \
'*--ip-defaults[Select the default for all IP addresses]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-configs.sh_commands] )) ||
_kafka-configs.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-configs.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-configs.sh" ]; then
    _kafka-configs.sh "$@"
else
    compdef _kafka-configs.sh kafka-configs.sh kafka-configs
fi
