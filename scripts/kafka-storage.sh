#!/usr/bin/env bash
# kafka-storage: formats the folders of a node with process.roles; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-storage "$@"
