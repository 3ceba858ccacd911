#!/usr/bin/env bash
# kafka-recover: lets waiting partitions continue, and restores or removes copies that are set aside; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-recover "$@"
