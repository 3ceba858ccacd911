#!/usr/bin/env bash
# kafka-why: prints the recorded reasons for moved leaders, shrunken ISRs, rebalances and more; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 3
exec "$program" kafka-why "$@"
