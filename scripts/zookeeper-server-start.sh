#!/usr/bin/env bash
# Starts ZooKeeper from Kafka's folder: zookeeper-server-start.sh [-daemon] zookeeper.properties
# With --check in the place of -daemon it reads the file as a start does, and starts nothing.
if [ $# -lt 1 ]; then
  echo "USAGE: $0 [-daemon] zookeeper.properties"
  echo "       $0 --check zookeeper.properties: reads the file as a start does, and starts nothing"
  exit 1
fi
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"

read_extra_args
if [ "$1" = -daemon ]; then
  daemon_mode=yes
  shift
fi
program=$(kafka_binary zk-server) || exit 1
[ "$1" != --check ] || exec_check "$program" "$@"
export ZOO_LOG_DIR=${ZOO_LOG_DIR:-$LOG_DIR}
# As zkServer.sh does.
export MALLOC_TRIM_THRESHOLD_=${MALLOC_TRIM_THRESHOLD_:-1048576}
await_addresses "$program" "$@"
pass_to_unit "$program" zookeeper "$@"
run_server "${output_name:-zookeeper}" "$program" --as-java "$zookeeper_class" "$@"
