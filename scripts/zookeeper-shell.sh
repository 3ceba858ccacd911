#!/usr/bin/env bash
# ZooKeeper's command line as Kafka ships it: zookeeper-shell.sh host:port[/path] [command]
case ${1:-} in
  '' | -h | --help)
    echo "USAGE: $0 zookeeper_host:port[/path] [-zk-tls-config-file file] [args...]"
    exit 1
    ;;
esac
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary zk-cli) || exit 1
[ "$1" != --version ] || exec "$program" --version
export_client_flags
# Kafka ships no JLine: what is piped in gets answers without prompts between them.
exec "$program" -noprompt -server "$@"
