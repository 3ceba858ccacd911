#!/usr/bin/env bash
# kafka-features: needs KRaft, and says so.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-features "$@"
