# shellcheck shell=bash
# Sourced by the kafka-*.sh and zookeeper-*.sh scripts, never run.
# Sets kafka_home and LOG_DIR, and defines what those scripts share.

# Many guides write "sh SCRIPT", and Debian's sh is dash. So the lines of a script that precede this one are plain sh.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
# Where sh is bash, it begins in a mode without process substitution.
set +o posix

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

# Reads the options that Apache's start scripts pass on to kafka-run-class.sh. Sets daemon_mode and output_name.
read_extra_args() {
  local word previous=
  for word in ${EXTRA_ARGS:-}; do
    [ "$word" != -daemon ] || daemon_mode=yes
    # shellcheck disable=SC2034 # the sourcing scripts use it
    [ "$previous" != -name ] || output_name=$word
    previous=$word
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

# Prints the configuration file of the server with process id $1.
config_of() {
  local words=() word file=
  { mapfile -d '' -t words < "/proc/$1/cmdline"; } 2> /dev/null
  for word in "${words[@]}"; do
    [[ $word != --override* ]] || break
    file=$word
  done
  [[ $file == /* ]] || file=/proc/$1/cwd/$file
  echo "$file"
}

# Prints the id of the broker with process id $1. An --override outranks the file.
broker_id_of() {
  { cat "$(config_of "$1")"; echo; tr '\0' '\n' < "/proc/$1/cmdline"; } 2> /dev/null |
    sed -nE 's/^[[:space:]]*(--override=)?(broker|node)\.id[[:space:]=:]+([0-9]+)[[:space:]]*$/\3/p' | tail -n 1
}

# Narrows the array "servers" to the processes that the arguments of a stop script name. Other words have no effect, as with
# Apache's scripts.
select_servers() {
  local word pid previous='' id='' role=broker files=() selected=()
  for word in "$@"; do
    case $previous:$word in
      *:--node-id=* | --node-id:*) id=${word#*=} ;;
      *:--process-role=* | --process-role:*) role=${word#*=} ;;
      *.properties | *.cfg) files+=("$word") ;;
      *) [ ! -f "$word" ] || files+=("$word") ;;
    esac
    previous=$word
  done

  if [ -n "$id" ]; then
    for pid in "${servers[@]}"; do
      [ "$(broker_id_of "$pid")" != "$id" ] || selected+=("$pid")
    done
    servers=("${selected[@]}")
  elif [[ $role != *broker* ]]; then
    servers=()
  elif [ ${#files[@]} != 0 ] && [ ${#servers[@]} -gt 1 ]; then
    # A user who names one of several servers must not end them all.
    for pid in "${servers[@]}"; do
      for word in "${files[@]}"; do
        [ ! "$word" -ef "$(config_of "$pid")" ] || selected+=("$pid")
      done
    done
    servers=("${selected[@]}")
  fi
}

# Ends the processes of program $1, and Apache's servers of service $2. The script's arguments follow.
stop_server() {
  local program=$1 service=$2 servers=() own=() pid count
  shift 2
  case ${1:-} in
    --version) exec "$program" --version ;;
    -h | --help)
      echo "USAGE: $0 [FILE] (ends every $service server of this installation, or the one with that file; SIGNAL=KILL: at once)"
      exit 0
      ;;
  esac

  mapfile -t servers < <({ pids_of "$(readlink -f "$program")"; foreign_pids "$program"; apache_pids "$service"; } | sort -un)
  count=${#servers[@]}
  select_servers "$@"

  # A unit may be between two starts, and then has no process.
  pid=$([ "$service" != kafka ] || [ -n "${SIGNAL:-}" ] || systemctl show --property=MainPID --value kafka 2> /dev/null)
  if [[ -n $pid && (${#servers[@]} == "$count" || " ${servers[*]} " == *" $pid "*) ]] && ask_unit stop; then
    mapfile -t servers < <(printf '%s\n' "${servers[@]}" | grep -vx -e "$pid" -e '')
    [ ${#servers[@]} != 0 ] || exit 0
  fi

  if [ ${#servers[@]} = 0 ]; then
    echo "No $service server to stop"
    [ "$count" = 0 ] || echo "The arguments name none of the running servers. Without arguments, this script stops them all" >&2
    exit 1
  fi

  for pid in "${servers[@]}"; do
    if kill -0 "$pid" 2> /dev/null; then own+=("$pid"); fi
  done
  if [ ${#own[@]} = 0 ]; then
    echo "Process ${servers[0]} belongs to $(stat -c %U "/proc/${servers[0]}"): stop it as that user, or with sudo" >&2
    exit 1
  fi
  kill -s "${SIGNAL:-TERM}" "${own[@]}"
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
