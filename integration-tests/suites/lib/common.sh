# shellcheck shell=bash
# Sourced by the suites' run scripts: where things lie, and which server is under test.
#
# ZK_SERVER_CMD runs one ZooKeeper server in the foreground, given the path of a zoo.cfg, and must exec it (the suites
# signal that process). The default is our own build; any other server can be put there for comparison. -D properties
# that a test wants reach the server in SERVER_JVMFLAGS.

set -euo pipefail
suites=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
root=$(cd "$suites/../.." && pwd)
suite=$(basename "$(cd "$(dirname "$0")" && pwd)")
target=${CARGO_TARGET_DIR:-$root/target}
work=$target/suites/$suite
# What a suite leaves behind lies there until the next run.
export TMPDIR=$work/tmp
rm -rf "$TMPDIR"
mkdir -p "$TMPDIR"
# shellcheck source=scripts/setup.sh
. "$root/scripts/setup.sh"
need_python
# The programs of our own build.
[ -n "${TEST_BIN_DIR:-}" ] || (cd "$root" && need_rust && cargo build --quiet --bins)
programs=${TEST_BIN_DIR:-$target/debug}
export ZK_SERVER_CMD=${ZK_SERVER_CMD:-$programs/zk-server}

# missing PROGRAM: a suite that cannot run here is skipped; in CI that is a failure.
missing() {
  echo "SKIPPED: $suite: no $1 here"
  [ "${CI:-}" != true ] || { echo "0 passed, 1 failed, 0 skipped"; exit 1; }
  echo "0 passed, 0 failed, 1 skipped"
  exit 0
}

# did_not_run LOG: ends a suite that could not start its tests.
did_not_run() {
  tail -n 30 "$1"
  echo "0 passed, 1 failed, 0 skipped"
  exit 1
}

# pytest_results STATUS FOLDER: makes `results` there of the `junit.xml` that pytest wrote when it ended with that status.
pytest_results() {
  # 1 says that tests failed, which the lists judge; anything else says that the suite itself did not run.
  [ "$1" -le 1 ] || did_not_run "$2/log"
  python3 - "$2/junit.xml" > "$2/results" <<'PYTHON'
import sys
import xml.etree.ElementTree as tree
for case in tree.parse(sys.argv[1]).getroot().iter("testcase"):
    failures = case.findall("failure") + case.findall("error")
    for failure in failures:
        reason = " ".join(failure.get("message", "").split())
        print(f"{case.get('name')}: {reason[:400]}", file=sys.stderr)
    outcome = "FAIL" if failures else "SKIP" if case.find("skipped") is not None else "PASS"
    print(outcome, (case.get("classname") + "::" + case.get("name")).replace(" ", "_"))
PYTHON
}

# deselect LIST...: prints pytest's options that leave out the tests of these lists. `a.b.Class::c` is `a/b.py::Class::c` there.
deselect() {
  (cd "$suites/$suite" && cat "$@") |
    sed -E '/^#/d; s/ #.*//; s/\.([A-Z]\w*)::/::\1::/; s,\.,/,g; s/::/.py::/; s/^/--deselect=/'
}

# judge RESULTS [OPTION...]: compares with the lists next to the run script, prints the closing line, sets the exit status.
judge() { python3 "$suites/lib/judge.py" "$suites/$suite" "$@"; }

# free_ports FROM: the first of 18 ports in a row that are free now, out of the thousand from FROM on.
free_ports() {
  python3 - "$1" <<'PYTHON'
import random, socket, sys
def free(port):
    with socket.socket() as s:
        try:
            s.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False
first = int(sys.argv[1])
print(next(p for p in iter(lambda: random.randrange(first, first + 1000, 20), 0) if all(free(p + i) for i in range(18))))
PYTHON
}

# debian_source PACKAGE: unpacks the sources of Debian's package into $work/src, from wherever this machine has its
# packages from.
debian_source() {
  local package=$1 file apt
  mkdir -p "$work/apt/lists/partial" "$work/apt/sources"
  rm -rf "$work/src" "$work/apt/sources"/*
  for file in /etc/apt/sources.list /etc/apt/sources.list.d/*; do
    [ -f "$file" ] || continue
    case $file in
      *.sources) sed -e 's/^Types:.*/Types: deb-src/' "$file" ;;
      *) sed -n -e 's/^deb /deb-src /p' "$file" ;;
    esac > "$work/apt/sources/$(basename "$file")"
  done
  apt=(apt-get -qq -o "Dir::Etc::sourcelist=$work/apt/none" -o "Dir::Etc::sourceparts=$work/apt/sources"
    -o "Dir::State::lists=$work/apt/lists" -o APT::Sandbox::User=root)
  # Other archives of the machine may have no sources.
  "${apt[@]}" update > "$work/apt/log" 2>&1 || true
  (cd "$work" && "${apt[@]}" source --download-only "$package" >> "$work/apt/log" 2>&1) ||
    { tail -n 5 "$work/apt/log"; missing "source package of $package"; }
  mkdir "$work/src"
  tar xzf "$work/$package"_*.orig.tar.gz -C "$work/src" --strip-components 1
}
