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
first=$1
if [ "$first" = -daemon ]; then
  daemon_mode=yes
  shift
fi
await_addresses "$program" "$@"
# On a machine of deploy.sh a unit runs the broker.
if [ "$first $#" = "-daemon 1" ] && "$program" --control start-unit "$kafka_home" "$1"; then exit 0; fi
case " $* " in " --check "* | *" --temporary "*) exec "$program" "$@" ;; esac
run_server "${output_name:-kafkaServer}" "$program" --as-java "$kafka_class" "$@"
