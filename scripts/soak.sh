#!/usr/bin/env bash
# Looks for what the tests of every change cannot find, for as long as told: ensembles and clusters of brokers with faults in
# the simulators, from a new seed of the clock on, half of the time each. It goes on after a failure, and names each with the
# command that repeats it; a seed that has failed belongs into integration-tests/scenarios/failed-seeds.txt, which
# scripts/test.sh extended runs, and one of brokers into failed-broker-seeds.txt beside it.
#
# Before that every mixture of three and five ZooKeeper servers and of three brokers, ours and Apache's, goes through its
# troubles once (an hour or so; SOAK_MIXTURES=no leaves it out), all tests of librdkafka are run (SOAK_CLIENTS=no), and the
# tutorials that need Spark and HDFS, which are fetched on first use (SOAK_TUTORIALS=no).
#
# Real ensembles with faults record histories for a linearizability checker. They mostly wait, so they run next to the
# simulators, for the whole time (SOAK_HISTORIES=no). They need root.
#
# The endurance test runs only by its name. It gives our servers and Apache's the same slow disks, slow links and faults, and
# compares what real clients see. ENDURANCE_SIDE=ours or apache runs one side, and TEST_PREFIX=FOLDER tests an installation.
#
#   scripts/soak.sh                      one hour
#   scripts/soak.sh MINUTES
#   scripts/soak.sh histories [MINUTES]  only the histories; 0 minutes is one run
#   scripts/soak.sh endurance [MINUTES]  only the endurance test; 0 minutes is one plan
#   scripts/soak.sh nodes [MINUTES]      the endurance test with combined nodes of process.roles, on our servers alone
#   scripts/soak.sh operator [MINUTES]   the endurance test with an operator who follows the manual, on our servers alone
#   scripts/soak.sh ordinary [N]         N days (1) of clean stops, late starts and other ordinary events, with budgets for waits
#   scripts/soak.sh topics [N]           real brokers with damage, absences and compactions: N topics (200) must end whole
#   scripts/soak.sh false-alarms [N]     Apache's 2.7 and 3.9 write N topics (24), in which our scrub must find nothing
#   scripts/soak.sh cuts [N]             N power cuts (100) of three machines, with and without gathering, must lose nothing; needs root
#   scripts/soak.sh sequences [N]        N random calls (2500) go to Kafka 4.4 and our nodes, and as many to 3.9 and our brokers
#   scripts/soak.sh deploy [MINUTES]     random days of a cluster of deploy.sh, with interruptions; 0 minutes is one sequence
#   scripts/soak.sh failover             the times to fail over, on the machines of the endurance test
#   scripts/soak.sh plateau [WAVES]      equal waves of work must not make a server grow; 60 waves, at least 12
#
# TEST_SEED=N begins with that seed; TEST_THREADS=N runs so many at a time.
set -uo pipefail

only=
case ${1:-} in
  histories | endurance | nodes | operator | deploy | failover | plateau | ordinary | topics | false-alarms | cuts | sequences)
    only=$1
    shift
    ;;
esac
case ${1:-60} in
  -h | --help)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
    exit 0
    ;;
  *[!0-9]*)
    echo "usage: scripts/soak.sh [histories | endurance | nodes | operator | deploy | failover] [MINUTES], or scripts/soak.sh {plateau | ordinary | topics | false-alarms | cuts | sequences} [N]" >&2
    exit 2
    ;;
esac
minutes=${1:-60}
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root" || exit 1
# shellcheck source=scripts/setup.sh
. scripts/setup.sh
if [ "$only" = plateau ]; then
  [ -n "${TEST_PREFIX:-}${TEST_BIN_DIR:-}" ] || need_rust
  need_python
  exec python3 integration-tests/plateau/run.py "${1:-60}"
fi
if [ "$only" = ordinary ] || [ "$only" = topics ] || [ "$only" = false-alarms ] || [ "$only" = cuts ]; then
  [ -n "${TEST_PREFIX:-}${TEST_BIN_DIR:-}" ] || need_rust
  need_python
  exec python3 integration-tests/endurance/run.py "$only" "$@"
fi
if [ "$only" = operator ] || [ "$only" = nodes ]; then
  [ -n "${TEST_PREFIX:-}${TEST_BIN_DIR:-}" ] || need_rust
  need_python
  exec python3 integration-tests/endurance/run.py "--$only" "$minutes"
fi
if [ "$only" = endurance ] || [ "$only" = failover ]; then
  [ "$only" = endurance ] || minutes=failover
  [ -n "${TEST_PREFIX:-}${TEST_BIN_DIR:-}" ] || [ "${ENDURANCE_SIDE:-}" = apache ] || need_rust
  need_python
  exec python3 integration-tests/endurance/run.py "$minutes"
fi
need_rust
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# With CI=true a machine that cannot run them is a failure, not a pass.
histories() {
  need_go || return
  CI=true HISTORY_MINUTES=$minutes run_cargo test --workspace --test zk -- --nocapture --exact histories::registers_and_locks_are_linearizable
}
if [ "$only" = sequences ]; then
  run_cargo build --workspace --bins --test sequences || exit
  CI=true SEQUENCE_CALLS=${1:-2500} TEST_SEED=${TEST_SEED:-$(date +%s)} exec cargo test --workspace --test sequences -- --nocapture
fi
if [ "$only" = histories ]; then
  histories
  exit
fi
status=0
if [ "$only" = deploy ]; then
  seed=${TEST_SEED:-$(date +%s)}
  TEST_PACKAGE_CACHE=$(mktemp -d)
  export TEST_PACKAGE_CACHE
  trap 'rm -r "$TEST_PACKAGE_CACHE"' EXIT
  while :; do
    if CI=true TEST_SEED=$seed run_cargo test --quiet --workspace --test scripts -- --ignored deploy::days::random_days; then
      echo "seed $seed has passed"
    else
      status=1
      echo "seed $seed has failed. Repeat it with: TEST_SEED=$seed scripts/soak.sh deploy 0"
    fi
    [ $SECONDS -lt $((minutes * 60)) ] || exit $status
    seed=$((seed + 1))
  done
fi
further() { TEST_MATCH=$1 scripts/test.sh all clients integration || status=1; }
[ "${SOAK_MIXTURES:-yes}" = no ] || further '^zk::(ensemble|members|sync)::|^broker::(mixed_clusters|live_swap)::'
[ "${SOAK_CLIENTS:-yes}" = no ] || further '^suites::librdkafka'
[ "${SOAK_TUTORIALS:-yes}" = no ] || further '^scripts::tutorials_streaming::'
run_cargo build --quiet --profile soak -p sim --bins || exit
recording=
if [ "${SOAK_HISTORIES:-yes}" != no ]; then
  histories &> "$target/soak-histories.log" &
  recording=$!
fi
for simulator in zk-sim broker-sim; do
  "$target/soak/$simulator" --minutes $(((minutes + 1) / 2)) --jobs "${TEST_THREADS:-2}" ${TEST_SEED:+--first "$TEST_SEED"} ||
    status=1
done
if [ -n "$recording" ]; then
  wait "$recording" || status=1
  cat "$target/soak-histories.log"
fi
exit $status
