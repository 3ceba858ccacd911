#!/usr/bin/env bash
# Ends every broker that runs from this installation, with a clean shutdown (SIGNAL=KILL for none).
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"
program=$(kafka_binary broker) || exit 1
if [ -z "$*${SIGNAL:-}" ] && ask_unit stop && [ -z "$(pids_of "$(readlink -f "$program")")" ]; then exit 0; fi
stop_server "$program" kafka "$@"
