#!/usr/bin/env bash
# Starts the broker: kafka-server-start.sh [-daemon] server.properties [--override property=value]*
# With --check in the place of -daemon it reads the file as a start does, and starts nothing.
# With --temporary in the place of the file it starts a node for tests.
if [ $# -lt 1 ]; then
  echo "USAGE: $0 [-daemon] server.properties [--override property=value]*"
  echo "       $0 --check server.properties: reads the file as a start does, and starts nothing"
  echo "       $0 --temporary: starts a node for tests, prints its address, and ends with standard input"
  exit 1
fi
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"

program=$(kafka_binary broker) || exit 1
read_extra_args
if [ "$1" = -daemon ]; then
  daemon_mode=yes
  shift
fi
await_addresses "$program" "$@"
[ "$1" != --check ] || exec_check "$program" "$@"
case " $* " in *" --temporary "*) exec "$program" "$@" ;; esac
pass_to_unit "$program" kafka "$@"
run_server "${output_name:-kafkaServer}" "$program" --as-java "$kafka_class" "$@"
