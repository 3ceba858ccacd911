#compdef kafka-storage.sh kafka-storage

autoload -U is-at-least

_kafka-storage.sh() {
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
'-c+[The node'\''s server.properties]:FILE:_files' \
'--config=[The node'\''s server.properties]:FILE:_files' \
'-t+[With format\: the id that all nodes of the cluster share]:ID:' \
'--cluster-id=[With format\: the id that all nodes of the cluster share]:ID:' \
'*-S+[With format\: a user that the cluster begins with, as '\''SCRAM-SHA-256=\[name=alice,password=SECRET\]'\''. May be repeated]:CREDENTIAL:' \
'*--add-scram=[With format\: a user that the cluster begins with, as '\''SCRAM-SHA-256=\[name=alice,password=SECRET\]'\''. May be repeated]:CREDENTIAL:' \
'-r+[A release of Kafka. With format it is checked, and has no effect]:VERSION:' \
'--release-version=[A release of Kafka. With format it is checked, and has no effect]:VERSION:' \
'*-f+[A feature of KRaft. With format it is checked, and has no effect]:NAME=LEVEL:' \
'*--feature=[A feature of KRaft. With format it is checked, and has no effect]:NAME=LEVEL:' \
'-I+[With format\: all voters, as ID@HOST\:PORT\:DIRECTORY_ID and separated by commas. Each controller needs the same list]:VOTERS:' \
'--initial-controllers=[With format\: all voters, as ID@HOST\:PORT\:DIRECTORY_ID and separated by commas. Each controller needs the same list]:VOTERS:' \
'--to=[With convert\: the folder for ZooKeeper'\''s data, zoo.cfg and the new server.properties]:DIR:_files -/' \
'--peer-ports=[With convert\: two free ports for each of several voters, in the order of their ids, as 2888\:3888,2889\:3889,2890\:3890. Each controller needs the same list]:PORTS:' \
'-g[With format\: skip the folders that are formatted already]' \
'--ignore-formatted[With format\: skip the folders that are formatted already]' \
'-s[With format\: make this controller the only voter]' \
'--standalone[With format\: make this controller the only voter]' \
'-N[With format\: name no voters]' \
'--no-initial-controllers[With format\: name no voters]' \
'--allow-open-zookeeper[With convert\: accept that ZooKeeper does not get the protection of the controllers]' \
'--execute[With convert\: carry out the plan, which is otherwise only printed]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
'::COMMAND -- Print the state of a node'\''s folders, format them, print a new cluster id, turn a stopped node into an ordinary broker and ZooKeeper server, or look up the features of Apache'\''s releases:(info format random-uuid convert version-mapping feature-dependencies)' \
&& ret=0
}

(( $+functions[_kafka-storage.sh_commands] )) ||
_kafka-storage.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-storage.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-storage.sh" ]; then
    _kafka-storage.sh "$@"
else
    compdef _kafka-storage.sh kafka-storage.sh kafka-storage
fi
