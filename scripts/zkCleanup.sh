#!/usr/bin/env bash
# Removes old snapshots and logs: zkCleanup.sh [--config DIR] -n COUNT
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
if [ -e "$ZOOBINDIR/../libexec/zkEnv.sh" ]; then
  . "$ZOOBINDIR/../libexec/zkEnv.sh"
else
  . "$ZOOBINDIR/zkEnv.sh"
fi
case ${1:-} in
  -h | --help)
    echo "Usage: $0 [--config <conf-dir>] -n count"
    echo "Removes old snapshots and logs from the folders of zoo.cfg, and keeps the newest: count of them, 3 or more."
    exit 0
    ;;
  --version) program=$(zoo_binary zk-cleanup) && exec "$program" --version || exit 1 ;;
esac
program=$(zoo_binary zk-cleanup) || exit 1
data_dir=$(zoo_value dataDir)
log_dir=$(zoo_value dataLogDir)
# Without a configuration, the arguments may name the folders.
if [ -z "$data_dir" ] && [ ! -d "${1:-}" ]; then
  echo "Unable to determine dataDir from $ZOOCFG" >&2
  exit 1
fi
exec "$program" ${log_dir:+"$log_dir"} ${data_dir:+"$data_dir"} "$@"
