#compdef kafka-acls.sh kafka-acls

autoload -U is-at-least

_kafka-acls.sh() {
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
'*--authorizer=[Class of the authorizer. It is not needed\: the only one keeps its ACLs in ZooKeeper]:CLASS:' \
'*--authorizer-properties=[zookeeper.connect=host\:port uses ZooKeeper instead of --bootstrap-server. This works before the first broker starts]:KEY=VALUE:' \
'*--topic=[Topic that the ACLs apply to, or * for all]:TOPIC:' \
'*--group=[Consumer group that the ACLs apply to, or * for all]:GROUP:' \
'*--transactional-id=[Transactional id that the ACLs apply to, or * for all]:ID:' \
'*--delegation-token=[Delegation token that the ACLs apply to, or * for all]:TOKEN:' \
'*--user-principal=[User for whom others may create or describe tokens]:PRINCIPAL:' \
'*--resource-pattern-type=[LITERAL (the default) or PREFIXED. --list and --remove also take ANY, and MATCH for all patterns that match a name]:TYPE:' \
'*--operation=[Operation to allow or deny, such as Read or Write (default\: All)]:OPERATION:' \
'*--allow-principal=[Principal to allow\: User\:NAME, or User\:* for all]:PRINCIPAL:' \
'*--deny-principal=[Principal to deny, even if another ACL allows it]:PRINCIPAL:' \
'*--allow-host=[Address from which the principals are allowed (default\: *)]:ADDRESS:' \
'*--deny-host=[Address from which the principals are denied (default\: *)]:ADDRESS:' \
'*--principal=[With --list, list only the ACLs of this principal]:PRINCIPAL:' \
'*--zk-tls-config-file=[Property file with the broker'\''s keys for TLS to ZooKeeper, such as zookeeper.ssl.truststore.location]:FILE:_files' \
'*--add[Add ACLs]' \
'*--remove[Remove ACLs. Without a principal, remove all ACLs of the resources]' \
'*--list[List the ACLs of the resources, or all ACLs]' \
'*--cluster[Apply the ACLs to the cluster]' \
'*--producer[Use the operations of a producer\: Write, Describe and Create on --topic]' \
'*--consumer[Use the operations of a consumer\: Read and Describe on --topic, and Read on --group]' \
'*--idempotent[With --producer, also use IdempotentWrite on the cluster]' \
'*--force[Remove ACLs without asking]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-acls.sh_commands] )) ||
_kafka-acls.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-acls.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-acls.sh" ]; then
    _kafka-acls.sh "$@"
else
    compdef _kafka-acls.sh kafka-acls.sh kafka-acls
fi
