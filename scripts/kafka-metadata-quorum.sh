#!/usr/bin/env bash
# kafka-metadata-quorum: prints the leader and the members of a quorum of nodes; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-metadata-quorum "$@"
