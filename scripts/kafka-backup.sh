#!/usr/bin/env bash
# kafka-backup: backs up topics with their groups' offsets, and restores them; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-backup "$@"
