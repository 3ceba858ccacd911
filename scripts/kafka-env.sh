# shellcheck shell=bash
# Sourced by the kafka-*.sh and zookeeper-*.sh scripts, never run.
# Sets kafka_home and LOG_DIR, and defines what those scripts share.

kafka_home=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.." && pwd)
# docker --env-file and some init systems keep the quotes around a value.
case ${LOG_DIR-} in
  \"*\" | \'*\') LOG_DIR=${LOG_DIR:1:-1} ;;
esac
LOG_DIR=${LOG_DIR:-$kafka_home/logs}
export LOG_DIR

# Prints the path of one of our programs: next to an installation's scripts, or as cargo built it.
kafka_binary() {
  local dir
  for dir in "$kafka_home/libs" "$kafka_home/lib" "$kafka_home"/target/{release,quickstart,debug} \
    "$kafka_home/target/$HOSTTYPE-unknown-linux-gnu/packaged"; do
    if [ -x "$dir/$1" ]; then
      echo "$dir/$1"
      return
    fi
  done
  echo "$1 is not under $kafka_home (looked in libs, lib, target/release, target/quickstart, target/debug);" \
    "build it with: cargo build --release" >&2
  exit 1
}

# A start that cannot succeed ends within moments, or waits for another server to end: prints what process $1 wrote of that
# to $2. Apache's scripts leave it to be found.
report_early_end() {
  local status
  for _ in {1..5}; do
    grep -qF '] started' "$2" && return
    if grep -qF 'Waiting 10 s for it to end' "$2"; then
      sed -n 's/^\[[^]]*] WARN \(.*Waiting 10 s for it to end\).*/\1. What becomes of it is in/p' "$2" | tr '\n' ' ' >&2
      echo "$2" >&2
      return
    fi
    if ! kill -0 "$1" 2> /dev/null; then
      wait "$1"
      status=$?
      [ "$status" = 0 ] && return
      tail -n 5 "$2" >&2
      exit "$status"
    fi
    sleep 0.1
  done
}

# Runs "$2 ..." as a server: in the foreground, or detached with its output in LOG_DIR/$1.out.
# daemon_mode says which.
run_server() {
  local name=$1
  shift
  # In the foreground the console has the whole log: a folder that cannot be made is no reason to end.
  mkdir -p "$LOG_DIR"
  if [ "${daemon_mode:-}" = yes ]; then
    if ! : >> "$LOG_DIR/$name.out"; then
      echo "Not started: write permission is needed there, or set LOG_DIR to a folder that the user $(id -un) can write to" >&2
      exit 1
    fi
    # One that is still stopping writes there too: appending, the two leave no hole of zeros.
    : > "$LOG_DIR/$name.out"
    IN_BACKGROUND=yes nohup "$@" >> "$LOG_DIR/$name.out" 2>&1 < /dev/null &
    report_early_end $! "$LOG_DIR/$name.out"
  else
    exec "$@"
  fi
}

# A process in a container has a second number there, and may have a program with the path of one here.
is_in_container() { grep -qsE '^NSpid:([[:space:]]+[0-9]+){2}' "$1/status"; }

# Prints the ids of the processes that run the given program of this installation.
pids_of() {
  local folder target
  for folder in /proc/[0-9]*; do
    target=$(readlink "$folder/exe" 2> /dev/null) || continue
    # A program replaced by an upgrade while it ran shows as deleted.
    if [ "${target% (deleted)}" = "$1" ] && ! is_in_container "$folder"; then
      echo "${folder#/proc/}"
    fi
  done
}

# Prints the ids of the processes that other users run from here, which pids_of may not inspect.
foreign_pids() {
  local line command program
  program=$(readlink -f "$1")
  for line in /proc/[0-9]*/cmdline; do
    { IFS= read -r -d '' command < "$line"; } 2> /dev/null || continue
    [ "${command##*/}" = "${program##*/}" ] && [ "$(readlink -f "$command")" = "$program" ] || continue
    line=${line%/cmdline}
    is_in_container "$line" || echo "${line#/proc/}"
  done
}

# Ends every process of program $1, called $2 in the message if none runs. The script's arguments follow: a user who names
# one server must not end them all.
stop_server() {
  local pids
  case ${3:-} in
    '') ;;
    --version) exec "$1" --version ;;
    -h | --help)
      echo "USAGE: $0 (ends every $2 server of this installation; SIGNAL=KILL: at once)"
      exit 0
      ;;
    *)
      echo "$0 has no option $3: it ends every $2 server of this installation. One alone is ended with kill" >&2
      exit 1
      ;;
  esac
  pids=$(pids_of "$(readlink -f "$1")")
  if [ -z "$pids" ]; then
    pids=$(foreign_pids "$1")
    if [ -n "$pids" ]; then
      # shellcheck disable=SC2086 # one word a process
      set -- $pids
      echo "Process $1 belongs to $(stat -c %U "/proc/$1"): stop it as that user, or with sudo" >&2
      exit 1
    fi
    echo "No $2 server to stop"
    exit 1
  fi
  # shellcheck disable=SC2086 # one word a process
  kill -s "${SIGNAL:-TERM}" $pids
}
