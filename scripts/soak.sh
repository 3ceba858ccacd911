#!/usr/bin/env bash
# Looks for what the tests of every change cannot find, for as long as told: ensembles and clusters of brokers with faults in
# the simulators, from a new seed of the clock on, half of the time each. It goes on after a failure, and names each with the
# command that repeats it; a seed that has failed belongs into integration-tests/scenarios/failed-seeds.txt, which
# scripts/test.sh runs, and one of brokers into failed-broker-seeds.txt beside it.
#
# Before that every mixture of three and five ZooKeeper servers and of three brokers, ours and Apache's, goes through its
# troubles once (an hour or so; SOAK_MIXTURES=no leaves it out), all tests of librdkafka are run (SOAK_CLIENTS=no), and the
# tutorials that need Spark and HDFS, which are fetched on first use (SOAK_TUTORIALS=no).
#
# Real ensembles with faults record histories for a linearizability checker. They mostly wait, so they run next to the
# simulators, for the whole time (SOAK_HISTORIES=no). They need root.
#
#   scripts/soak.sh                      one hour
#   scripts/soak.sh MINUTES
#   scripts/soak.sh histories [MINUTES]  only the histories; 0 minutes is one run
#
# TEST_SEED=N begins with that seed; TEST_THREADS=N runs so many at a time.
set -uo pipefail

only=
if [ "${1:-}" = histories ]; then
  only=$1
  shift
fi
case ${1:-60} in
  -h | --help)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
    exit 0
    ;;
  *[!0-9]*)
    echo "usage: scripts/soak.sh [histories] [MINUTES]" >&2
    exit 2
    ;;
esac
minutes=${1:-60}
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root" || exit 1
# shellcheck source=scripts/setup.sh
. scripts/setup.sh
# shellcheck source=integration-tests/programs.sh
. integration-tests/programs.sh
need_rust
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# With CI=true a machine that cannot run them is a failure, not a pass.
histories() {
  CI=true HISTORY_MINUTES=$minutes cargo test --workspace --test zk_histories -- --nocapture --exact registers_and_locks_are_linearizable
}
if [ "$only" = histories ]; then
  histories
  exit
fi
status=0
if [ "${SOAK_MIXTURES:-yes}" != no ]; then
  export ENSEMBLES=all
  log=$target/soak.log
  for program in zk_ensemble zk_members zk_sync broker_mixed_clusters broker_live_swap; do
    again="cargo test --workspace --test $program --"
    $again --nocapture --test-threads 1 2>&1 | tee "$log" && continue
    status=1
    failed_tests "$log" | sed "s/^/FAILED, again: ENSEMBLES=all $again --exact /"
  done
fi
if [ "${SOAK_CLIENTS:-yes}" != no ]; then
  integration-tests/suites/librdkafka/run all || status=1
fi
if [ "${SOAK_TUTORIALS:-yes}" != no ]; then
  cargo test --workspace --test tutorials_streaming -- --ignored --test-threads 1 || status=1
fi
# shellcheck disable=SC2046 # a word each
cargo build --quiet --workspace --bin zk-sim --bin broker-sim --test tidy $(simulator_options broker) || exit
# The simulator of brokers has to find the known bugs of Kafka's that are put into ours.
# shellcheck disable=SC2046
cargo test --quiet --workspace --test broker_sim_mutants $(simulator_options broker) || status=1
recording=
if [ "${SOAK_HISTORIES:-yes}" != no ]; then
  histories &> "$target/soak-histories.log" &
  recording=$!
fi
for simulator in zk-sim broker-sim; do
  "$target/debug/$simulator" --minutes $(((minutes + 1) / 2)) --jobs "${TEST_THREADS:-2}" ${TEST_SEED:+--first "$TEST_SEED"} ||
    status=1
done
if [ -n "$recording" ]; then
  wait "$recording" || status=1
  cat "$target/soak-histories.log"
fi
exit $status
