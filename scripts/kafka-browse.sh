#!/usr/bin/env bash
# kafka-browse: shows records, clients, ACLs and users in a browser, with the rights of your own login; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-browse "$@"
