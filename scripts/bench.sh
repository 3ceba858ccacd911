#!/usr/bin/env bash
# Runs ours and Apache's servers in turn on the same loads, and prints the figures. Without options it takes about 40 minutes, and
# writes docs/reference/performance.md with its chart and its CSV file, and the goals in integration-tests/goals.md. It writes them
# only as root, from a commit without changes, if all loads have ended and nothing else has run on the machine.
#
#   scripts/bench.sh [OPTION]...
#   scripts/bench.sh wheel FILE    only prints the size of a wheel, and the time until its cluster has a record
#
#   --rounds N       rounds of each load (5); the pages need at least 5
#   --seconds S      seconds of a round (1)
#   --baseline DIR   measures the programs in DIR too, except in ensembles; needs 5 GB more on the disk
#   --dir FOLDER     a folder on the disk to be measured (the system's folder for temporary files)
#
# With one of these options the pages stay as they are:
#
#   --loads LIST     all loads of these groups, with commas between them: zookeeper, ensemble, kafka, logs, brokers, steady,
#                    reads, security, disk, groups, scrub, speed, temporary, scale
#   --only TEXT      only loads whose name has TEXT in it (can be repeated)
#   --ours-only      without Apache's servers; only Apache's producer in the group speed then needs a JVM
#   --apache-only    only Apache's servers
#   --shrink N       divides the sizes of the sensors, the starts, catching up and the groups speed and scale by N, to try them out
#   --binaries DIR   measures the programs of another build in place of this one
#
# integration-tests/benchmarks.md describes the groups and the loads.
#
# Needs a JDK, Maven and openssl, as the tests do. Apache's programs are fetched on first use. A run without options needs 30 GB on the disk,
# 5 GB in /dev/shm and a limit of 20,000 open files, and checks that first. If a load fails, the others still run, and the exit status is 1.
set -euo pipefail
root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
# shellcheck source=scripts/setup.sh
. "$root/scripts/setup.sh"
case ${1:-} in
  -h | --help)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
    exit 0
    ;;
  wheel)
    need_python
    exec python3 "$root/integration-tests/bench/measure_wheel.py" "${@:2}"
    ;;
esac
binaries='' options=()
while (($#)); do
  case $1 in
    --binaries)
      binaries=$(realpath -e "${2:?--binaries needs a folder}")
      shift
      ;;
    --baseline)
      options+=(--baseline "$(realpath -e "${2:?--baseline needs a folder}")")
      shift
      ;;
    --binaries=*) binaries=$(realpath -e "${1#*=}") ;;
    *) options+=("$1") ;;
  esac
  shift
done
cd "$root"
need_rust
run_cargo build --release --locked --bins -p zk-server -p broker -p kafka-tools -p bench
# What was just built, also where another build is newer.
built=$(realpath "${CARGO_TARGET_DIR:-target}/release")
[ -n "$binaries" ] || options+=(--record .)
export TEST_BIN_DIR=${binaries:-$built}
exec "$built/bench" --binaries "$TEST_BIN_DIR" "${options[@]}"
