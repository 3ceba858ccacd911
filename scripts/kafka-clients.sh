#!/usr/bin/env bash
# kafka-clients: lists the clients of the last day, and whether they would work with Kafka 4; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-clients "$@"
