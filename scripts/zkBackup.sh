#!/usr/bin/env bash
# Backs up the znodes, shows them at a past moment, and restores them; --help lists the options.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
# Unless the user names a configuration, the tool also looks for a Kafka node.
default=(--default-zoo-cfg)
[[ ${1:-} != --config* && -z ${ZOOCFGDIR:-}${ZOOCFG:-} ]] || default=()
if [ -e "$ZOOBINDIR/../libexec/zkEnv.sh" ]; then
  . "$ZOOBINDIR/../libexec/zkEnv.sh"
else
  . "$ZOOBINDIR/zkEnv.sh"
fi
program=$(zoo_binary zk-server) || exit 1
exec -a zk-backup "$program" --zoo-cfg "$ZOOCFG" "${default[@]}" "$@"
