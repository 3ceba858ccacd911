#!/usr/bin/env bash
# Runs all tests, stage by stage, each with a time budget; all together take at most 45 minutes on two cores.
#
#   scripts/test.sh                 every stage
#   scripts/test.sh quick           unit tests and a real process of each service: three minutes after a build
#   scripts/test.sh packages        packages for PCs and Raspberry Pis, each on a Debian of its machine: an hour
#   scripts/test.sh STAGE...        only these, and the build that they need
#   scripts/test.sh --list          the stages and their budgets
#
# What is missing is installed with apt where the user is root or has sudo, and named with the exact command otherwise.
# Tests that cannot run on this machine are listed as skipped; with CI=true a skip is a failure. TEST_SEED=N repeats a
# random run. Tests that fail are run again at the end, with nothing beside them: what passes then is listed, and its
# first log is kept in target/test-logs.
set -uo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root" || exit 1
# shellcheck source=scripts/setup.sh
. scripts/setup.sh
# shellcheck source=integration-tests/programs.sh
. integration-tests/programs.sh

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
logs=$target/test-logs
# Two at a time, so that conditions are waited for and not for each other.
threads=${TEST_THREADS:-2}
export TEST_SKIP_FILE=$logs/skipped RUST_BACKTRACE=${RUST_BACKTRACE:-1}

# name, minutes, what it does; the function stage_NAME does it.
stages='fmt 1 source format
build 12 every program and every test, once
clients 12 own tests of kazoo, go-zookeeper, Apache'"'"'s C client, kafka-python and librdkafka, beside what follows
clippy 7 lints and layer rules
unit 3 unit, property and golden tests of the crates
simulation 7 2,000 ensembles of 60 simulated seconds with faults, the known bugs'"'"' scenarios, and known bugs put in
integration 24 real processes against Apache'"'"'s'
# No program is run again later than that: what has failed then has failed.
last_again=$((60 * 60))
# Time limit of one test program, in seconds.
program_limit=900

# The versions of clippy that the sources were checked with: those of Rust 1.85 to 1.96.
lints_from=0.1.85 lints_to=0.1.96
clippy_version() { cargo clippy --version 2> /dev/null | cut -d' ' -f2; }

# Each stage has a shell of its own. Stages that compute leave the cores to the waiting suites that run at the same time.
yield_cores() { renice -n 10 -p "$BASHPID" &> /dev/null || true; }

stage_fmt() { cargo fmt --all --check; }
stage_clippy() {
  local deny='-D warnings'
  yield_cores
  # A future compiler has lints that the code cannot follow yet.
  if ! at_least "$lints_to" "$(clippy_version)"; then
    echo "clippy $(clippy_version) is newer than $lints_to: what it warns about is no failure"
    deny=
  fi
  # shellcheck disable=SC2086 # none or two words
  cargo clippy --workspace --all-targets --quiet -- $deny
}

# The programs that the tests start are built with them: cargo does that for each package of which it builds tests.
stage_build() {
  local name
  build_tests "$logs/programs" --lib --test '*' || return 1
  while read -r name; do
    grep -q "^$name$tab" "$logs/programs" || { echo "the test $name has no program"; return 1; }
  done < <(test_names)
}
test_names() {
  local path
  for path in {broker,broker/tools,integration-tests,zk-server}/tests/*; do
    if [ -f "$path" ] || [ -f "$path/main.rs" ]; then basename "$path" .rs; fi
  done
}

# Most of the crates' tests are in few programs, so each gets all cores.
stage_unit() {
  yield_cores
  awk -F"$tab" "$of_crates" "$logs/programs" | run_all 1 "--test-threads=$threads"
}
# The harness's own unit tests are among them.
of_crates='$2 !~ /\/integration-tests$/ || $1 == "integration_tests"'

# Each file of integration-tests/tests is a program, and cargo runs one after the other: at the end of each a core would
# wait for its last test. So programs run in parallel, those that take longest first.
stage_integration() {
  local programs name
  # The known bugs are put in where the simulators are quick: those of ensembles in another stage, those of brokers in soak.sh.
  # It runs the tutorials that fetch hundreds of megabytes, too.
  programs=$(awk -F"$tab" "!($of_crates) && \$1 !~ /_(mutants|streaming)$/" "$logs/programs")
  {
    for name in $long_programs; do grep "^$name$tab" <<< "$programs"; done
    grep -vE "^(${long_programs// /|})$tab" <<< "$programs"
  } | run_all $((threads + 1)) --test-threads=1
}
long_programs='tutorials zk_ensemble broker_kraft_exit broker_live_swap broker_mixed_clusters secured broker_transactions broker_streams kafka_tools zk_histories zk_sync zk_oracle'

# A fault or an invariant that was never exercised fails it, as an error does.
stage_simulation() {
  local status=0 simulator=$target/debug/zk-sim
  yield_cores
  # shellcheck disable=SC2046 # a word each
  build_tests "$logs/simulator" --test zk_ensemble_mutants $(simulator_options) || return 1
  "$simulator" --first "$first_seed" --seeds 2000 --scenarios 10 --all --jobs "$threads" || status=1
  sed 's/ *#.*//' integration-tests/scenarios/failed-seeds.txt | xargs -r -L 1 -P "$threads" "$simulator" || status=1
  run_all 1 "--test-threads=$threads" < "$logs/simulator"
  return $status
}

# Foreign suites mostly wait: all run at the same time.
stage_clients() {
  local suite
  for suite in kazoo go-zookeeper c-client librdkafka kafka-python; do
    printf '%s\t%s\t%s\n' "$suite" "$root" "$root/integration-tests/suites/$suite/run"
  done | run_all 5
}
# What can be seen of them until they have ended.
clients_so_far() {
  local suites=$target/suites
  echo "tests run so far:" \
    "kazoo $(lines_with '\[ *[0-9]+%\]' "$suites"/kazoo/[13]/log)," \
    "go-zookeeper $(lines_with '"Action":"(pass|fail|skip)".*"Test":' "$suites/go-zookeeper/raw.json")," \
    "c-client $(lines_with ': elapsed [0-9]+ : ' "$suites"/c-client/{log,out})," \
    "librdkafka $(lines_with '^(PASS|FAIL)' "$suites"/librdkafka/logs/*.results)"
}
# lines_with PATTERN FILE...: how many there are; a suite that is still being built has no files.
lines_with() { cat "${@:2}" 2> /dev/null | grep -acE -- "$1"; }

# What one runs between two commits. The tests build the programs that they start by themselves.
stage_quick() {
  unset TEST_BIN_DIR
  build_tests "$logs/programs" --lib --test released --test broker_start || return 1
  stage_unit
  stage_integration
}

# The packages for all machines. Each is installed, used, upgraded and removed on a Debian of its machine, and its programs
# stand tests; what is not for this processor runs in an emulator. The tutorials run from the package for amd64.
# The container images of each machine run too.
stage_packages() {
  local machine package folder=$target/packages tests=$root/integration-tests/packages
  command -v debootstrap > /dev/null && command -v qemu-arm-static > /dev/null &&
    [ -d /usr/aarch64-linux-gnu/lib ] && [ -d /usr/arm-linux-gnueabihf/lib ] ||
    install_packages 'Other machines are needed.' debootstrap qemu-user-static libc6-{arm64,armhf}-cross || return 1
  build_tests "$logs/programs" --test released --test broker_start --test tutorials --test containers || return 1
  for machine in $machines; do
    package=$folder/trial/zookeeper-kafka_$machine.deb
    PACKAGE_PROFILE=quickstart PACKAGE_DIR=$folder/trial scripts/package.sh "$machine" &&
      "$tests/unpacked" "$machine" "$package" "$folder/$machine" &&
      "$tests/debian" "$machine" "$folder/debian-$machine" || return 1
    line "${machine}_walk" "$root" "$tests/debian" |
      run_all 1 "$machine" "$folder/debian-$machine" "$tests/walk-by-hand" "$package"
    PACKAGE_PROFILE=quickstart PACKAGE_DIR=$folder/images-$machine scripts/package.sh image "$machine" || return 1
    line "${machine}_containers" "$root" "$tests/emulated" |
      TEST_IMAGES=$folder/images-$machine run_all 1 "$machine" "$(grep "^containers$tab" "$logs/programs" | cut -f 3)"
    sed "/^tutorials$tab/d; /^containers$tab/d; s/^/${machine}_/" "$logs/programs" | TEST_BIN_DIR=$folder/$machine run_all 1 --test-threads=1
    [ "$machine" != amd64 ] ||
      grep "^tutorials$tab" "$logs/programs" | TEST_PREFIX=$folder/amd64/package/opt run_all 1 "--test-threads=$threads"
  done
}
machines=${TEST_MACHINES:-amd64 armhf arm64}
line() { printf '%s\t%s\t%s\n' "$@"; } # name folder path

# run_all JOBS ARGUMENT...: runs the programs that its input names, up to JOBS at a time. What fails is no failure of the
# stage yet: the function again decides.
run_all() { xargs -r -d '\n' -P "$1" -I{} bash -c 'run_program "$@"' - {} "${@:2}" || true; }

# run_program LINE ARGUMENT...: runs one with the arguments, and shows what it has printed when it has ended, as a whole,
# with the time that it took and what of it was work of a core.
run_program() {
  local line=$1 name folder path log status=0 passed failed skipped TIMEFORMAT='%0R s (%0U s + %0S s of a core)'
  IFS=$tab read -r name folder path <<< "$line"
  shift
  log=$logs/$name.log
  [ "$stage" != again ] || log=$logs/$name.again.log
  { time timeout --foreground -k 10 "$program_limit" env -C "$folder" "$path" "$@" &> "$log" || status=$?; } 2> "$log.time"
  read -r passed failed skipped < <(figures "$log")
  [ "$status" = 0 ] || [ "$failed" -gt 0 ] || failed=1
  {
    flock 9
    printf '\n== %s: ' "$name"
    cat "$log.time" "$log"
    [ "$status" = 0 ] || echo "$name ended with status $status"
    # A program that ran to its end is run again for its failed tests alone, any other one as a whole.
    [ "$status" = 0 ] || [ "$stage" = again ] || [ -n "$(failed_tests "$log")" ] || passed=0 skipped=0
    echo "$stage $name $passed $failed $skipped$tab$line" >> "$logs/results"
  } 9> "$logs/lock"
}

# What a log reports of passed, failed and skipped tests: the test harness's results, or a suite's closing lines.
figures() {
  awk '/^test result:/ { p += $4; f += $6; s += $8 }
    /^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { p += $1; f += $3; s += $5 }
    END { print p + 0, f + 0, s + 0 }' "$1"
}
export -f run_program figures failed_tests
export logs program_limit tab=$'\t'

# Runs the failed tests once more, with nothing else running.
again() {
  local line tests
  export stage=again
  awk '$4 > 0' "$logs/results" | cut -f 2- > "$logs/failed"
  while read -r -u 4 line; do
    [ "$SECONDS" -lt "$last_again" ] || break
    mapfile -t tests < <(failed_tests "$logs/${line%%"$tab"*}.log")
    run_program "$line" ${tests[0]:+--test-threads=1 --exact "${tests[@]}"}
  done 4< "$logs/failed"
}

# Provides what the stages need in addition to Rust. If something is unavailable, the tests that need it report that.
prerequisites() {
  local packages=()
  need_rust
  if command -v rustup > /dev/null; then
    cargo clippy --version > /dev/null 2>&1 && cargo fmt --version > /dev/null 2>&1 || rustup component add clippy rustfmt
  else
    at_least "$(clippy_version)" "$lints_from" || packages+=("$(rust_package clippy)")
    cargo fmt --version > /dev/null 2>&1 || packages+=("$(rust_package rustfmt)")
  fi
  command -v javac > /dev/null || packages+=(default-jdk-headless)
  command -v mvn > /dev/null || packages+=(maven)
  command -v go > /dev/null || packages+=(golang-go)
  command -v nc > /dev/null || packages+=(netcat-openbsd)
  command -v netstat > /dev/null || packages+=(net-tools)
  # Apache's scripts look with ps whether their server lives
  command -v ps > /dev/null || packages+=(procps)
  command -v prometheus > /dev/null || packages+=(prometheus)
  command -v chromedriver > /dev/null || packages+=(chromium chromium-driver)
  command -v curl > /dev/null || packages+=(curl)
  command -v ip > /dev/null || packages+=(iproute2)
  command -v nft > /dev/null || [ -e /usr/sbin/nft ] || packages+=(nftables)
  command -v xz > /dev/null || packages+=(xz-utils)
  command -v openssl > /dev/null || packages+=(openssl)
  [ -e /usr/sbin/krb5kdc ] && [ -e /usr/sbin/kadmin.local ] || packages+=(krb5-kdc krb5-admin-server krb5-user)
  [ -e /usr/include/cppunit/Test.h ] || packages+=(libcppunit-dev g++ make autoconf automake libtool pkg-config dpkg-dev)
  [ -e /usr/include/sasl/sasl.h ] || packages+=(libsasl2-dev libsasl2-modules)
  [ -e /usr/include/openssl/ssl.h ] || packages+=(libssl-dev)
  [ -e /usr/include/rapidjson/schema.h ] || packages+=(rapidjson-dev zlib1g-dev)
  # it lists the programs of tests, and judges what suites print
  command -v python3 > /dev/null || packages+=(python3)
  python3 -c 'import ensurepip, venv' 2> /dev/null || packages+=(python3-venv)
  # some of what kazoo's tests need is compiled
  [ -e "$(python3 -c 'import sysconfig; print(sysconfig.get_path("include"))' 2> /dev/null)/Python.h" ] || packages+=(python3-dev)
  if [ ${#packages[@]} -gt 0 ]; then
    install_packages "Missing on this machine: ${packages[*]}." "${packages[@]}" || true
  fi
}

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

run_stage() { # name minutes what
  local name=$1 budget=$2 what=$3 start=$SECONDS status
  export stage=$name
  echo
  echo "==> $name: $what (budget $budget min)"
  "stage_$name" 2>&1 | tee "$logs/$name.log"
  status=${PIPESTATUS[0]}
  echo "$name $budget $status $((SECONDS - start))" >> "$logs/stages"
  return "$status"
}

case ${1:-} in
  --list)
    awk '{ name = $1; budget = $2; sub(/^[^ ]+ [^ ]+ /, ""); printf "%-14s %3d min  %s\n", name, budget, $0 }' <<< "$stages"
    exit 0
    ;;
  -h | --help)
    sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
    exit 0
    ;;
  quick) stages='quick 3 unit tests, and a real process of each service' ;;
  packages)
    stages="packages 60 packages for $machines, each on a Debian of its machine"
    # What has failed in an emulator proves nothing when it is run again without one.
    last_again=0
    ;;
esac
for name in "$@"; do
  if ! grep -q "^$name " <<< "$stages"; then
    echo "there is no stage $name; scripts/test.sh --list names them" >&2
    exit 2
  fi
done
wanted() { # name
  [ ${#only[@]} -eq 0 ] && return
  case $1:" ${only[*]} " in
    *" $1 "* | build:*" unit "* | build:*" clients "* | build:*" integration "*) ;;
    *) return 1 ;;
  esac
}
only=("$@")

prerequisites
mkdir -p "$logs"
for file in stages results skipped; do : > "$logs/$file"; done
first_seed=${TEST_SEED:-0}
# One seed for tests that share out a choice among them.
export TEST_SEED=${TEST_SEED:-$(date +%s)} TEST_BIN_DIR=$target/debug
beside=
while read -r -u 3 name budget what; do
  wanted "$name" || continue
  if [ "$name" = clients ]; then
    run_stage "$name" "$budget" "$what" &> "$logs/beside" &
    beside=$!
  else
    # Without programs there is nothing to run.
    run_stage "$name" "$budget" "$what" || [ "$name" != build ] || break
  fi
done 3<<< "$stages"
if [ -n "$beside" ]; then
  until timeout 30 tail --pid="$beside" -f /dev/null; do clients_so_far; done
  cat "$logs/beside"
fi
again

# What was run again counts as it went then.
passed=0 failed=0 skipped=0
report=() notes=()
while read -r stage name p f s _; do
  passed=$((passed + p)) skipped=$((skipped + s))
  if [ "$stage" = again ]; then
    failed=$((failed + f))
    if [ "$f" -gt 0 ]; then
      notes+=("failed twice: $name ($logs/$name.log, $logs/$name.again.log)")
    else
      notes+=("passed only when run again: $name (its first log: $logs/$name.log)")
    fi
  elif [ "$f" -gt 0 ] && ! grep -q "^again $name " "$logs/results"; then
    failed=$((failed + f))
  fi
done < "$logs/results"
while read -r name budget status took; do
  verdict=ok
  if [ "$status" -ne 0 ]; then
    verdict=FAILED failed=$((failed + 1))
  else
    while read -r program; do
      grep -q "^again $program [0-9]* 0 " "$logs/results" || verdict=FAILED
    done < <(awk -v stage="$name" '$1 == stage && $4 > 0 { print $2 }' "$logs/results")
    [ "$verdict" = FAILED ] || [ "$took" -le $((budget * 60)) ] || verdict='ok, over its budget'
  fi
  report+=("$(printf '%-14s %6s of %2d:00  %s' "$name" "$(clock "$took")" "$budget" "$verdict")")
done < "$logs/stages"

# Tests that skipped themselves ended well for cargo.
if [ -s "$TEST_SKIP_FILE" ]; then
  own=$(wc -l < "$TEST_SKIP_FILE")
  passed=$((passed - own)) skipped=$((skipped + own))
  echo
  sed 's/^/skipped: /' "$TEST_SKIP_FILE"
fi
echo
printf '%s\n' "${report[@]}"
printf '%-14s %6s of 45:00\n' total "$(clock $SECONDS)"
[ ${#notes[@]} -eq 0 ] || printf '%s\n' "${notes[@]}"
echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
