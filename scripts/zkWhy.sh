#!/usr/bin/env bash
# Prints the recorded reasons for expired sessions, deleted znodes and changed leaders: kafka-why.sh under ZooKeeper's name.
# --help lists its options.
here=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
for dir in "$here/../../kafka/libs" "$here"/../target/{release,quickstart,debug}; do
  if [ -x "$dir/kafka-tools" ]; then
    exec "$dir/kafka-tools" kafka-why "$@"
  fi
done
echo "zkWhy.sh: kafka-tools is not in $here/../../kafka/libs: install it with install.sh" >&2
exit 3
