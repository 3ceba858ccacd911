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

# Init scripts search the process list for these classes, and often for "java" too. So a server starts with --as-java CLASS.
# shellcheck disable=SC2034 # the sourcing scripts use them
kafka_class=kafka.Kafka zookeeper_class=org.apache.zookeeper.server.quorum.QuorumPeerMain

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

# Gives zk-cli the options that Kafka's scripts give to a Java machine.
export_client_flags() {
  export CLIENT_JVMFLAGS="${KAFKA_HEAP_OPTS:-} ${KAFKA_JVM_PERFORMANCE_OPTS:-} ${KAFKA_JMX_OPTS:-} ${KAFKA_LOG4J_OPTS:-} ${KAFKA_OPTS:-} ${CLIENT_JVMFLAGS:-}"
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

# Whether the process in folder $1 of /proc runs the main class of service $2 with the jars of this installation.
is_apaches_server() {
  local words=() entries=() entry at class_path=
  { mapfile -d '' -t words < "$1/cmdline"; } 2> /dev/null
  for ((at = 1; at < ${#words[@]}; at++)); do
    case $2:${words[at]} in
      *:-cp | *:-classpath | *:--class-path) class_path=${words[at + 1]:-} ;;
      "kafka:$kafka_class" | kafka:io.confluent.support.metrics.SupportedKafka | "zookeeper:$zookeeper_class") break ;;
    esac
  done
  [ "$at" -lt "${#words[@]}" ] || return 1
  [ -n "$class_path" ] || class_path=$(sed -zn 's/^CLASSPATH=//p' "$1/environ" 2> /dev/null | tr -d '\0')
  IFS=: read -r -a entries <<< "$class_path"
  for entry in "${entries[@]}"; do
    [ -n "$entry" ] || continue
    [[ $entry == /* ]] || entry=$1/cwd/$entry
    # The second folder is Confluent's.
    if [ "${entry%/*}" -ef "$kafka_home/libs" ] || [ "${entry%/*}" -ef "$kafka_home/share/java/kafka" ]; then return 0; fi
  done
  return 1
}

# Prints the ids of Apache's servers of service $1 that still run from the folder that this installation has taken over.
apache_pids() {
  local folder name
  for folder in /proc/[0-9]*; do
    { read -r name < "$folder/comm"; } 2> /dev/null || continue
    if [ "$name" = java ] && ! is_in_container "$folder" && is_apaches_server "$folder" "$1"; then
      echo "${folder#/proc/}"
    fi
  done
}

# Ends every process of program $1, and Apache's servers of service $2. The script's arguments follow: a user who names
# one server must not end them all.
stop_server() {
  local pid pids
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
  for pid in $(apache_pids "$2"); do
    if kill -0 "$pid" 2> /dev/null; then pids+=" $pid"; fi
  done
  if [ -z "$pids" ]; then
    pids=$(foreign_pids "$1"; apache_pids "$2")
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

# On a machine of deploy.sh a unit runs the server, as a user of its own. Passes start or stop on to that unit.
# Fails on other machines, for another file, inside of the unit, and for a user without sudo.
ask_unit() { # start|stop [configuration file]
  local record=/var/lib/zookeeper-kafka/kafka sudo=(sudo -n)
  [ "$kafka_home" -ef /opt/kafka ] && [ -e $record.started ] && ! grep -qs '/kafka\.service$' /proc/self/cgroup || return 1
  [ $# = 1 ] || [ "$2" -ef "$(cat $record.config 2> /dev/null || echo /opt/kafka/config/server.properties)" ] || return 1
  [ "$EUID" != 0 ] || sudo=()
  case $1:$(systemctl is-enabled kafka):$(systemctl is-active kafka) in
    start:enabled:* | stop:*:activ*) "${sudo[@]}" systemctl "$1" kafka 2> /dev/null ;;
    *) return 1 ;;
  esac
}
