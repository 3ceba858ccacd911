#!/usr/bin/env bash
# Runs ours and Apache's servers side by side on the same load, prints a table of ratios, and puts it into
# integration-tests/benchmarks.md.
#
#   scripts/bench.sh [OPTION]...
#
#   --loads LIST     which loads, with commas between them: zookeeper, ensemble, kafka,
#                    logs, brokers, steady, security, disk (default: all)
#   --rounds N       pairs of rounds of each load (5)
#   --seconds S      seconds of a round of Apache's; ours does as many writes (2)
#   --only TEXT      only loads whose name has TEXT in it (can be repeated); the page stays as it is
#   --ours-only      without Apache's servers and without a JVM; the page stays as it is
#   --binaries DIR   measures the programs of another build; the page stays as it is
#   --dir FOLDER     a folder on the disk to be measured (the system's folder for temporary files)
#
# Needs a JDK and Maven, as the tests do. Apache's programs are fetched on first use.
set -euo pipefail
case ${1:-} in
  -h | --help)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
    exit 0
    ;;
esac
binaries='' options=()
while (($#)); do
  case $1 in
    --binaries)
      binaries=$(realpath -e "${2:?--binaries needs a folder}")
      shift
      ;;
    --binaries=*) binaries=$(realpath -e "${1#*=}") ;;
    *) options+=("$1") ;;
  esac
  shift
done
root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
cd "$root"
. scripts/setup.sh
need_rust
cargo build --release --locked --bins
# What was just built, also where another build is newer.
built=$(realpath "${CARGO_TARGET_DIR:-target}/release")
[ -n "$binaries" ] || options+=(--record integration-tests/benchmarks.md)
export TEST_BIN_DIR=${binaries:-$built}
exec "$built/bench" --binaries "$TEST_BIN_DIR" "${options[@]}"
