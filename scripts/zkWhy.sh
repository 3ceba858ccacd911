#!/usr/bin/env bash
# Prints the recorded reasons for expired sessions, deleted znodes and changed leaders; --help lists the options.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
# In a subshell and without arguments: zkEnv.sh has a --config of its own.
program=$(
  env=$ZOOBINDIR/../libexec/zkEnv.sh
  [ -e "$env" ] || env=$ZOOBINDIR/zkEnv.sh
  # shellcheck source=scripts/zkEnv.sh
  . "$env" '' >&2
  zoo_binary zk-server
) || exit 3
exec -a zk-why "$program" "$@"
