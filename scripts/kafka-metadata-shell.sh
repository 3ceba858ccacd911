#!/usr/bin/env bash
# kafka-metadata-shell: needs KRaft, and says what to use instead.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-metadata-shell "$@"
