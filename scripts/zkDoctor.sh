#!/usr/bin/env bash
# Names what will cause trouble in configuration, machine and cluster; --help lists the options.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
# Where Kafka is installed too, its doctor checks both services.
for dir in "$ZOOBINDIR/../../kafka/libs" "$ZOOBINDIR"/../target/{release,quickstart,debug}; do
  if [ -x "$dir/kafka-tools" ]; then
    exec "$dir/kafka-tools" kafka-doctor "$@"
  fi
done
# In a subshell and without arguments: zkEnv.sh has a --config of its own.
program=$(
  env=$ZOOBINDIR/../libexec/zkEnv.sh
  [ -e "$env" ] || env=$ZOOBINDIR/zkEnv.sh
  # shellcheck source=scripts/zkEnv.sh
  . "$env" '' >&2
  zoo_binary zk-server
) || exit 3
exec -a zk-doctor "$program" "$@"
