#!/usr/bin/env bash
# kafka-browse: shows the records of topics in a browser, with the rights of your own login; --help lists its options.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary kafka-tools) || exit 1
exec "$program" kafka-browse "$@"
