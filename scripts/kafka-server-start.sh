#!/usr/bin/env bash
# Starts the broker: kafka-server-start.sh [-daemon] server.properties [--override property=value]*
# With --check in the place of -daemon it reads the file as a start does, and starts nothing.
if [ $# -lt 1 ]; then
  echo "USAGE: $0 [-daemon] server.properties [--override property=value]*"
  echo "       $0 --check server.properties: reads the file as a start does, and starts nothing"
  exit 1
fi
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"

read_extra_args
if [ "$1" = -daemon ]; then
  daemon_mode=yes
  shift
  if [ $# = 1 ] && ask_unit start "$1"; then exit 0; fi
fi
program=$(kafka_binary broker) || exit 1
[ "$1" != --check ] || exec "$program" "$@"
run_server "${output_name:-kafkaServer}" "$program" --as-java "$kafka_class" "$@"
