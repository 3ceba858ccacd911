#!/usr/bin/env bash
# Runs the tests, and prints the time of each stage.
#
#   scripts/test.sh                 the basic tests: all that are quick and need only Rust and Python
#   scripts/test.sh extended        all others: lints, Apache's servers, the clients' suites, machines with systemd, Docker, a browser
#   scripts/test.sh ignored         only the tests that are marked as ignored or listed for a release, which needs them: hours
#   scripts/test.sh all             both, with further versions of Apache's programs, mixtures and seeds: hours
#   scripts/test.sh quick           unit tests and a real process of each service: two minutes after a build
#   scripts/test.sh packages        packages for PCs and Raspberry Pis, and a Pi's kernel and the basic tests in an emulator: two hours
#   scripts/test.sh STAGE...        the basic and the extended tests of these stages, and the build that they need
#   scripts/test.sh --list          the stages
#
# Each stage names the packages that it misses. They are installed with apt where the user is root or has sudo, and named
# with the exact command otherwise. Extended tests that cannot run on this machine are listed as skipped; with CI=true a skip
# is a failure. A test that fails, fails the run. TEST_SEED=N repeats a random run, and TEST_MATCH=PATTERN runs only the
# tests with such a name. Each test has its log in target/test-logs.
set -uo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root" || exit 1
# shellcheck source=scripts/setup.sh
. scripts/setup.sh

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
logs=$target/test-logs
export TEST_SKIP_FILE=$logs/skipped RUST_BACKTRACE=${RUST_BACKTRACE:-1}

stages="fmt          source format
deny         licences, sources and forbidden crates among the dependencies
python       lints and types of the annotated Python
shell        lints of the shell scripts
workflow     lints of the workflow for GitHub
clippy       lints of the Rust code
build        every program and every test, in the build that cargo test and the quickstart use too
release      the compiler's check of a release build; runs with all, or by its name
rustdoc      the crates' documentation; runs with all, or by its name
fuzz         the compiler's check of the fuzz targets; runs with all, or by its name
unit         unit, property and golden tests of the crates
simulation   both services in simulated worlds with faults, and known bugs put in
clients      own tests of kazoo, go-zookeeper, Apache's C client, kafka-python, librdkafka and franz-go; the short endurance plans
integration  real processes, ours and Apache's"
basic_stages=(fmt build unit simulation integration)
extended_stages=(deny python shell workflow clippy build unit simulation clients integration)

whole_workspace=(--color never --config term.quiet=false --workspace --all-targets --locked)

stage_fmt() { cargo fmt --all --check; }

# Records that a stage cannot run on this machine. In continuous integration that is a failure.
skip_stage() { # STAGE REASON
  echo "$1: $2" | tee -a "$TEST_SKIP_FILE"
  [ "${CI:-}" != true ]
}

# The check of advisories needs the network, so release.sh runs it.
stage_deny() {
  if command -v cargo-deny > /dev/null; then
    cargo deny --locked check --hide-inclusion-graph bans licenses sources
  else
    skip_stage deny 'no cargo-deny here (cargo install --locked cargo-deny)'
  fi
}

stage_workflow() {
  if command -v actionlint > /dev/null; then
    actionlint .github/workflows/*.yml
  else
    skip_stage workflow 'no actionlint here'
  fi
}

# Many scripts have no suffix, so their first lines identify them.
stage_shell() {
  grep -rlIZE --exclude-dir={golden,share,target} --exclude='*.'{rs,py,md} '^(#!/.*\b(ba)?sh$|# shellcheck shell=)' .ci scripts integration-tests |
    xargs -0 shellcheck --severity=warning
}

stage_rustdoc() { RUSTDOCFLAGS='-D warnings' run_cargo doc --workspace --no-deps --locked; }

stage_fuzz() { run_cargo check --locked --manifest-path integration-tests/fuzz/Cargo.toml --target-dir "$target"; }

stage_python() (
  tools=$target/python-lints
  python3 -m venv "$tools" && "$tools/bin/pip" install --quiet --disable-pip-version-check mypy==2.5.0 ruff==0.17.9 pytest==9.2.0 || exit

  cd "$root/scripts/python" || exit
  "$tools/bin/ruff" check --no-cache --config pyproject.toml . ../package/image_config.py ../../integration-tests/{bench,packages} || exit
  "$tools/bin/mypy" --cache-dir "$tools/cache" || exit

  cd "$root/integration-tests" || exit
  "$tools/bin/ruff" check --no-cache --config ruff.toml . ../scripts/package && "$tools/bin/mypy" --cache-dir "$tools/cache"
)

# No option or variable here may make the build differ from that of a plain cargo, which would then compile everything again.
# Rust brings a quick linker only for x86. Elsewhere gcc finds mold as ld on the PATH, or else GNU's, which takes a seventh of the time.
stage_build() {
  PATH=/usr/libexec/mold:$PATH run_cargo build "${whole_workspace[@]}" --message-format=json-render-diagnostics > "$logs/build.json"
}

# Some code exists only without debug assertions.
stage_release() { run_cargo check --release --locked; }

stage_clippy() {
  run_cargo clippy "${whole_workspace[@]}" 2>&1 | tee "$logs/clippy.log" || return
  grep -E '^warning: `[^`]+` .* generated [0-9]+ warning' "$logs/clippy.log" || return 0
  # A future compiler has lints that the code cannot follow yet.
  [[ $(rust_version) != "$(required_rust)".* ]] || return 1
  echo "Rust $(rust_version) is newer than $(required_rust): its warnings are not a failure"
}

# These functions add to `packages` those that this machine misses.
need_program() { command -v "$1" > /dev/null || packages+=("${@:2}"); } # PROGRAM PACKAGE...
need_file() { [ -e "$1" ] || packages+=("${@:2}"); }                   # FILE PACKAGE...

# A toolchain that the user has installed may lack rustfmt or Clippy.
need_component() { # COMMAND_OF_CARGO COMPONENT
  cargo "$1" --version &> /dev/null && return
  is_rust_from_rustup || need_toolchain_of_rustup
  rustup component add "$2"
}

# Every Debian has these, except the smallest images.
need_standard_tools() {
  need_program openssl openssl
  need_program xz xz-utils
}

# The programs of others, and the networks between them and ours.
need_peers() {
  need_standard_tools
  # Old releases of Apache's programs need this JDK, even if a newer one is in the PATH.
  need_file /usr/lib/jvm/default-java/bin/javac default-jdk-headless
  need_program mvn maven
  need_go
  need_program nc netcat-openbsd
  # Apache's scripts look with ps whether their server lives.
  need_program ps procps
  need_program ip iproute2
  need_file /usr/sbin/nft nftables
}

need_for_clients() {
  need_peers
  # The extended tests have only the suites in Go.
  [ "$part" != extended ] || return 0

  # It fetches the sources of librdkafka.
  need_program npm npm
  need_file /usr/include/cppunit/Test.h libcppunit-dev g++ make pkg-config dpkg-dev
  need_program autoreconf autoconf
  need_program automake automake
  need_program libtoolize libtool
  need_file /usr/include/sasl/sasl.h libsasl2-dev libsasl2-modules
  need_file /usr/include/openssl/ssl.h libssl-dev
  need_file /usr/include/zstd.h libzstd-dev
  need_file /usr/include/rapidjson/schema.h rapidjson-dev zlib1g-dev
  # Some of what kazoo's tests need is compiled.
  need_file "$(python3 -c 'import sysconfig; print(sysconfig.get_path("include"))' 2> /dev/null)/Python.h" python3-dev
}

need_for_integration() {
  need_peers
  need_program netstat net-tools
  need_program prometheus prometheus
  need_program chromedriver chromium chromium-driver
  need_program curl curl
  # The tests of the images unpack a Docker engine themselves, which calls this.
  need_file /usr/sbin/iptables iptables
  need_file /usr/sbin/sshd openssh-server
  need_program sudo sudo
  need_program strace strace
  need_file /usr/sbin/krb5kdc krb5-kdc krb5-user
  need_file /usr/sbin/kadmin.local krb5-admin-server krb5-user
}

# Installs what the chosen stages need. If something is unavailable, the tests that need it report that.
prerequisites() {
  local name packages missing=()
  need_rust
  for name in "$@"; do
    packages=()
    is_plain_stage "$name" || need_python
    case $name:$part in
      fmt:*) need_component fmt rustfmt ;;
      python:*) need_python ;;
      deny:*) need_linter cargo-deny ;;
      workflow:*) need_linter actionlint ;;
      shell:*) need_program shellcheck shellcheck ;;
      fuzz:*) need_program c++ g++ ;;
      clippy:*) need_component clippy clippy ;;
      build:*) [ "$HOSTTYPE" = x86_64 ] || need_program mold mold ;;
      clients:*) need_for_clients ;;
      integration:basic) need_standard_tools ;;
      integration:*) need_for_integration ;;
    esac

    [ ${#packages[@]} = 0 ] || echo "The stage $name needs: ${packages[*]}"
    missing+=("${packages[@]}")
  done
  [ ${#missing[@]} -gt 0 ] || return 0

  mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
  if [[ ${missing[*]} =~ prometheus|openssh-server|krb5- ]]; then
    echo "Debian starts the servers among these packages when it installs them. The tests start their own, so you may disable Debian's."
  fi
  install_packages "Packages are missing." "${missing[@]}" || true
}

# Whether a stage is a function of this script. run_tests.py runs the others.
is_plain_stage() { declare -F "stage_$1" > /dev/null; }

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Runs a stage that has no tests, and adds a row like those of run_tests.py.
run_stage() {
  local name=$1 failed=0 TIMEFORMAT='%0R %0U %0S' seconds user system
  printf '\n==> %s\n' "$(grep "^$name " <<< "$stages")"
  { time "stage_$name" 2>&3 || failed=1; } 3>&2 2> "$logs/time"
  read -r seconds user system < "$logs/time"
  echo "$name $seconds $((user + system)) 0 $failed 0" >> "$logs/stages"
  return $failed
}

# The part of the tests that runs: basic, extended, or nothing for both.
part=
options=(--match "${TEST_MATCH:-}" ${TEST_THREADS:+--jobs "$TEST_THREADS"})
case ${1:-} in
  '')
    part=basic
    set -- "${basic_stages[@]}"
    ;;
  extended)
    part=extended
    shift
    [ $# -gt 0 ] || set -- "${extended_stages[@]}"
    ;;
  # run_tests.py calls this for a stage without tests, whose prerequisites are installed.
  --bare)
    "stage_$2"
    exit
    ;;
  --list)
    echo "$stages"
    exit 0
    ;;
  -h | --help)
    sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
    exit 0
    ;;
  packages)
    # shellcheck disable=SC2086 # a word each
    exec integration-tests/packages/run ${TEST_MACHINES:-}
    ;;
  quick)
    part=basic
    options+=(--match '^(?!(zk|broker|tools|scripts|repository|libraries)::\w+::)|^scripts::released::|^broker::start::')
    set -- unit integration
    ;;
  ignored)
    options+=(--ignored)
    set -- unit simulation clients integration
    ;;
  all)
    options+=(--all)
    export ENSEMBLES=all
    shift
    # shellcheck disable=SC2046 # a word each
    [ $# -gt 0 ] || set -- $(cut -d' ' -f1 <<< "$stages")
    ;;
esac
options+=(${part:+--part "$part"})

tested=()
for name in "$@"; do
  if ! cut -d' ' -f1 <<< "$stages" | grep -qxF -- "$name"; then
    echo "there is no stage $name; scripts/test.sh --list names them" >&2
    exit 2
  fi
  is_plain_stage "$name" || tested+=("$name")
done
chosen=" $* "
is_chosen() { [[ $chosen = *" $1 "* ]]; }
[ ${#tested[@]} = 0 ] || is_chosen build || chosen=" build$chosen"

# shellcheck disable=SC2086 # a word each
prerequisites $chosen
mkdir -p "$logs"
for file in stages failed skipped counts; do : > "$logs/$file"; done
# One seed for tests that share out a choice among them.
export TEST_SEED=${TEST_SEED:-$(date +%s)} TEST_BIN_DIR=$target/debug
status=0
for name in fmt deny python shell workflow clippy release rustdoc fuzz; do
  is_chosen $name || continue
  # The first extended tests need a quiet machine, and mostly wait. The lints use that time.
  if [ "$part" = extended ] && is_chosen integration; then
    options+=(--lint "$name")
  else
    run_stage $name || status=1
  fi
done
if is_chosen build; then
  # Without programs there is nothing to run.
  run_stage build || status=1 tested=() chosen=
fi
if [ ${#tested[@]} -gt 0 ]; then
  printf '\n==> %s, at the same time (TEST_SEED=%s)\n' "${tested[*]}" "$TEST_SEED"
  python3 integration-tests/run_tests.py "${options[@]}" "$logs/build.json" "$logs" "${tested[@]}" || status=1
fi

# The output of a failed test may lie thousands of lines back, and a CI service may keep only the end.
sed 's/.* (\(.*\))$/\1/' "$logs/failed" | head -n 5 | while read -r log; do
  printf '\n==> %s\n' "$log"
  grep -a -m 1 -A 12 'panicked at' "$log" || tail -n 12 "$log"
done

# Tests that skipped themselves have passed for Rust's harness.
skipped=$(wc -l < "$TEST_SKIP_FILE")
passed=$((-$(grep -vcE '^(deny|workflow): ' "$TEST_SKIP_FILE"))) failed=0
printf '\n%-12s %6s %10s\n' stage time 'of a core'
while read -r name seconds core p f s; do
  passed=$((passed + p)) failed=$((failed + f)) skipped=$((skipped + s))
  printf '%-12s %6s %10s  %s\n' "$name" "$(clock "$seconds")" "$(clock "$core")" "$([ "$f" = 0 ] && echo ok || echo FAILED)"
done < "$logs/stages"
printf '%-12s %6s\n' total "$(clock $SECONDS)"
sed 's/^/skipped: /' "$TEST_SKIP_FILE"
sed 's/^/failed: /' "$logs/failed"
echo "$passed passed, $failed failed, $skipped skipped" | tee "$logs/counts"
exit $status
