#!/usr/bin/env bash
# Starts, stops and asks the ZooKeeper server, as Apache's script of this name:
#   zkServer.sh [--config DIR] {start|start-foreground|stop|version|restart|status|print-cmd} [CONFIG FILE]
# and, which is ours: zkServer.sh --check [CONFIG FILE] reads the configuration as a start does, and starts nothing.
# zkServer.sh scrub [CONFIG FILE], ours too, lets the running server check its snapshots and logs now.
# Environment: ZOOCFGDIR, ZOOCFG, ZOO_LOG_DIR, ZOO_LOG_FILE, ZOOPIDFILE, ZOO_DATADIR_AUTOCREATE_DISABLE,
# SERVER_JVMFLAGS, JVMFLAGS (-Dname=value counts). JMXPORT and its kin have no effect: JMX needs a JVM.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
script=$0
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
if [ -e "$ZOOBINDIR/../libexec/zkEnv.sh" ]; then
  . "$ZOOBINDIR/../libexec/zkEnv.sh"
else
  . "$ZOOBINDIR/zkEnv.sh"
fi

usage() {
  echo "Usage: $script [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd}" >&2
  echo "       $script [--config <conf-dir>] --check [--json] [file]: reads the configuration as a start does, and starts nothing" >&2
  echo "       $script [--config <conf-dir>] scrub [file]: lets the running server check its snapshots and logs now" >&2
}

command=$1
json=()
if [ "$1 $2" = "--check --json" ]; then
  json=(--json)
  set -- "$1" "${@:3}"
fi
[ $# -le 2 ] || echo "Arguments after the configuration file have no effect" >&2
for argument in "${@:1:2}"; do
  case $argument in
    --check | --version | -h | --help) ;;
    -*)
      echo "unknown option $argument" >&2
      usage
      exit 1
      ;;
  esac
done
if [ -n "$2" ]; then
  case $2 in
    */*) ZOOCFG=$2 ;;
    *) ZOOCFG=$ZOOCFGDIR/$2 ;;
  esac
fi
echo "Using config: $ZOOCFG" >&2

case $command in
  start | start-foreground | stop | restart | status | print-cmd | scrub | --check | check) ;;
  version | --version)
    program=$(zoo_binary zk-server) || exit 1
    exec "$program" --version
    ;;
  *)
    # As Apache's script: no failure.
    usage
    exit 0
    ;;
esac

if [ "$command" = restart ]; then
  "$BASH" "$script" --config "$ZOOCFGDIR" stop "$ZOOCFG" || exit
  exec "$BASH" "$script" --config "$ZOOCFGDIR" start "$ZOOCFG"
fi

program=$(zoo_binary zk-server) || exit 1
# ZooKeeper gets these from Kafka's scripts alone.
unset KAFKA_OPTS KAFKA_HEAP_OPTS KAFKA_JVM_PERFORMANCE_OPTS KAFKA_GC_LOG_OPTS KAFKA_JMX_OPTS KAFKA_LOG4J_OPTS EXTRA_ARGS
# The C library keeps the memory of large replies and snapshots, unless it has a limit.
export MALLOC_TRIM_THRESHOLD_=${MALLOC_TRIM_THRESHOLD_:-1048576}
if [ ! -r "$ZOOCFG" ]; then
  what_to_do="name one that this user may read"
  if [ -r "$ZOOCFGDIR/zoo_sample.cfg" ] && [ ! -e "$ZOOCFG" ]; then
    what_to_do="copy $ZOOCFGDIR/zoo_sample.cfg to it and change it"
  elif [ ! -e "$ZOOCFG" ]; then
    what_to_do="it does not exist: write it, or name another one (--config takes its folder)"
  fi
  echo "Error: the configuration file $ZOOCFG cannot be read; $what_to_do" >&2
  exit 1
fi
data_dir=$(zoo_value dataDir)
log_data_dir=$(zoo_value dataLogDir)
options=()
if [ -n "$ZOO_DATADIR_AUTOCREATE_DISABLE" ]; then
  if [ ! -d "$data_dir/version-2" ]; then
    echo "ZooKeeper data directory is missing at $data_dir fix the path or run initialize"
    exit 1
  fi
  if [ -n "$log_data_dir" ] && [ ! -d "$log_data_dir/version-2" ]; then
    echo "ZooKeeper txnlog directory is missing at $log_data_dir fix the path or run initialize"
    exit 1
  fi
  options+=(-Dzookeeper.datadir.autocreate=false)
fi
case $JMXPORT,$command in
  ?*,start*)
    echo "JMXPORT has no effect, for JMX needs a JVM: the figures are in mntr, in the AdminServer's monitor, and for" \
      "Prometheus with metricsProvider.className in zoo.cfg" >&2
    ;;
esac
case $ZOO_LOG4J_PROP,$command in
  ?*,start*) echo "ZOO_LOG4J_PROP has no effect: levels of the log are in $ZOOCFGDIR/logging.yaml" >&2 ;;
esac
ZOO_LOG_FILE=${ZOO_LOG_FILE:-zookeeper-$USER-server-$HOSTNAME.log}
out=$ZOO_LOG_DIR/zookeeper-$USER-server-$HOSTNAME.out
options+=("-Dzookeeper.log.dir=$ZOO_LOG_DIR" "-Dzookeeper.log.file=$ZOO_LOG_FILE")
pid_file=${ZOOPIDFILE:-$data_dir/zookeeper_server.pid}

# Prints the configuration file that the server in folder $1 of /proc was started with.
config_of() {
  local words=()
  { mapfile -d '' -t words < "$1/cmdline"; } 2> /dev/null
  case ${words[*]: -1} in
    '') ;;
    /*) echo "${words[-1]}" ;;
    *) echo "$(readlink "$1/cwd")/${words[-1]}" ;;
  esac
}

# Whether process $1 runs and serves our data, whichever user owns it. The number of an old pid file may be another server's
# by now.
is_server() {
  case $1 in '' | *[!0-9]*) return 1 ;; esac
  [ -d "/proc/$1" ] || return 1
  # One that has ended, whose parent has not noticed yet, and one in a container, which has a second number there.
  ! grep -qsE '^(State:[[:space:]]*Z|NSpid:([[:space:]]+[0-9]+){2})' "/proc/$1/status" || return 1
  case $(cat "/proc/$1/comm" 2> /dev/null) in
    zk-server | '') ;;
    # (Packages tell Apache's script from this one by the name of its class.)
    java) grep -qs org.apache.zookeeper.server "/proc/$1/cmdline" || return 1 ;;
    *) return 1 ;;
  esac
  local file
  file=$(config_of "/proc/$1")
  # What cannot be read is taken for ours: two must not serve the same data.
  [ ! -r "$file" ] || [ "$file" -ef "$ZOOCFG" ] || [ "$(zoo_value dataDir "$file")" = "$data_dir" ]
}

# Prints the id of the process that serves this configuration and has no pid file: systemd has started it, or a terminal.
find_other() {
  local folder file
  for folder in /proc/[0-9]*; do
    [ "$(cat "$folder/comm" 2> /dev/null)" = zk-server ] || continue
    file=$(config_of "$folder")
    [ -n "$file" ] || continue
    # Another container may have another file of that name. Only its owner and root can look.
    if [ -r "$folder/root/" ]; then
      [ "$folder/root$file" -ef "$ZOOCFG" ] && [ "$folder/ns/net" -ef /proc/self/ns/net ] || continue
    else
      [ "$(readlink -m "$file")" = "$(readlink -m "$ZOOCFG")" ] || continue
    fi
    echo "${folder#/proc/}"
    return
  done
}

# Prints the service of systemd whose main process is $1. A process that a service such as cron has merely started does not
# count.
service_of() {
  local unit
  unit=$(sed -n 's|.*/\([^/]*\)\.service.*|\1|p' "/proc/$1/cgroup" 2> /dev/null | head -n 1)
  [ -n "$unit" ] && [ "$(systemctl show --property=MainPID --value "$unit" 2> /dev/null)" = "$1" ] && echo "$unit"
}

# The address of clientPort, wherever the configuration gives it.
find_client_port() {
  client_address=$(zoo_value clientPortAddress)
  client_port=$(zoo_value clientPort)
  case $client_port in
    '' | *[!0-9]*)
      local myid line
      myid=$(zoo_value myid)
      case $myid in
        '' | *[!0-9]*)
          echo "myid could not be determined, will not able to locate clientPort in the server configs."
          return
          ;;
      esac
      line=$(zoo_value "server.$myid" | sed -n 's/.*;//p')
      if [ -z "$line" ]; then
        echo "Client port not found in static config file. Looking in dynamic config file."
        line=$(zoo_value "server.$myid" "$(zoo_value dynamicConfigFile)" | sed -n 's/.*;//p')
      fi
      if [ -z "$line" ]; then
        echo "Client port not found in the server configs"
        return
      fi
      client_port=${line##*:}
      case $line in
        *:*) client_address=$(echo "${line%:*}" | tr -d '[]') ;;
      esac
      ;;
  esac
}

# What lets this user write to folder $1. Another one's server, such as the service of a package, needs it as it is.
remedy_for() {
  local owner service=
  owner=$(stat -L -c %U "$1" 2> /dev/null)
  if [ -z "$owner" ] || [ "$owner" = "$(id -un)" ]; then
    echo "it cannot be written to: see ls -ld $1"
  else
    if [ -d /run/systemd/system ] && systemctl cat zookeeper > /dev/null 2>&1; then
      service=", or its service (systemctl start zookeeper)"
    fi
    echo "$1 belongs to $owner: start the server as that user (sudo -u $owner)$service"
  fi
}

no_pid() {
  echo "FAILED TO WRITE PID"
  local folder remedy
  folder=$(dirname "$pid_file")
  if [ -d "$folder" ]; then
    remedy=$(remedy_for "$folder")
  elif [ -n "$ZOOPIDFILE" ]; then
    remedy="$folder is no folder: set ZOOPIDFILE to another file"
  else
    remedy="$folder is no folder and cannot be made one: name another dataDir in $ZOOCFG"
  fi
  echo "cannot write $pid_file: $remedy" >&2
  exit 1
}

# Prints the answer to srvr where the server's clients connect, with TLS where there is no other port.
ask() {
  if [ -z "$client_port" ] && [ -n "$(zoo_value secureClientPort)" ]; then
    "$program" --secure-four-letter-word "$ZOOCFG" srvr 2> /dev/null
  else
    "$program" --four-letter-word "${client_address:-localhost}" "${client_port:-0}" srvr 2> /dev/null
  fi
}

# Whether a server answers on the client port.
answers() {
  ask > /dev/null
}

# On a machine of deploy.sh a unit runs the server, as a user of its own. Passes start or stop on to that unit.
# Fails on other machines, for another file, inside of the unit, and for a user without sudo.
ask_unit() { # start|stop [configuration file]
  local record=/var/lib/zookeeper-kafka/zookeeper sudo=(sudo -n)
  [ "$ZOOKEEPER_PREFIX" -ef /opt/zookeeper ] && [ -e $record.started ] && ! grep -qs '/zookeeper\.service$' /proc/self/cgroup || return 1
  [ $# = 1 ] || [ "$2" -ef "$(cat $record.config 2> /dev/null || echo /opt/zookeeper/conf/zoo.cfg)" ] || return 1
  [ "$EUID" != 0 ] || sudo=()
  case $1:$(systemctl is-enabled zookeeper):$(systemctl is-active zookeeper) in
    start:enabled:* | stop:*:activ*) "${sudo[@]}" systemctl "$1" zookeeper 2> /dev/null ;;
    *) return 1 ;;
  esac
}

start() {
  echo -n "Starting zookeeper ... "
  local other service
  if [ -f "$pid_file" ] && is_server "$(cat "$pid_file")"; then
    other=$(cat "$pid_file")
  else
    other=$(find_other)
  fi
  if [ -n "$other" ]; then
    echo "already running as process $other."
    service=$(service_of "$other")
    [ -z "$service" ] || echo "systemd has started it: see systemctl status $service" >&2
    exit 1
  fi
  if ask_unit start "$ZOOCFG"; then echo STARTED; return; fi
  # Checked first, so that no server starts that could not be stopped.
  if ! { mkdir -p "$(dirname "$pid_file")" && : >> "$pid_file"; } 2> /dev/null; then
    no_pid
  fi
  if ! { mkdir -p "$ZOO_LOG_DIR" && : >> "$out"; } 2> /dev/null; then
    echo "FAILED TO START"
    echo "cannot write $out: $(remedy_for "$ZOO_LOG_DIR"), or set ZOO_LOG_DIR" >&2
    exit 1
  fi
  # Waits until the server serves, has ended, or is still reading its files after five seconds. An answer before the start
  # comes from another program on its port, so later answers prove nothing: the server will end and log that.
  local pid tries limit=50 is_taken= since=$SECONDS
  find_client_port > /dev/null
  if answers; then
    is_taken=yes limit=300
  elif [ -z "$client_port$(zoo_value secureClientPort)" ]; then
    limit=10
  fi
  # Agents read the whole log from the .out file, where Apache's server writes it.
  nohup "$program" "${options[@]}" "${zoo_as_java[@]}" "$ZOOCFG" > "$out" 2>&1 < /dev/null &
  pid=$!
  if ! { echo -n "$pid" > "$pid_file"; } 2> /dev/null; then
    # The disk is full, for instance.
    kill "$pid"
    no_pid
  fi
  # (An answer may take seconds itself.)
  for ((tries = 0; tries < limit && SECONDS - since <= limit / 10; tries++)); do
    sleep 0.1
    if ! kill -0 "$pid" 2> /dev/null; then
      echo "FAILED TO START"
      # The reason is its last line, but for the one that Java's server prints too.
      grep -v '^Invalid config, exiting abnormally$' "$out" | tail -n 1 >&2
      rm -f "$pid_file"
      exit 1
    fi
    if [ -z "$is_taken" ] && answers; then break; fi
  done
  echo "STARTED"
}

stop() {
  echo -n "Stopping zookeeper ... "
  local pid='' tries=0 other service
  [ ! -f "$pid_file" ] || pid=$(cat "$pid_file")
  if ! is_server "$pid"; then
    if ask_unit stop "$ZOOCFG"; then echo STOPPED; exit 0; fi
    other=$(find_other)
    service=$([ -z "$other" ] || service_of "$other")
    if [ -n "$service" ]; then
      echo "FAILED TO STOP"
      echo "process $other is a service of systemd: systemctl stop $service" >&2
      exit 1
    fi
    if [ -f "$pid_file" ]; then
      rm -f "$pid_file"
      echo "no zookeeper to stop (process $pid of $pid_file has ended)"
    else
      echo "no zookeeper to stop (could not find file $pid_file)"
    fi
    case $other in
      '') ;;
      1) echo "the server is the command of this container, and ends with it" >&2 ;;
      *) echo "process $other serves it, started otherwise: end it there, or with kill $other" >&2 ;;
    esac
    exit 0
  fi
  if ! kill "$pid" 2> /dev/null && is_server "$pid"; then
    echo "FAILED TO STOP"
    echo "process $pid belongs to $(stat -c %U "/proc/$pid"): stop it as that user, or with sudo" >&2
    exit 1
  fi
  # What was acknowledged is on disk; ending takes the time of one sync.
  while is_server "$pid"; do
    if [ "$tries" = 300 ]; then
      echo "FAILED TO STOP"
      echo "process $pid has been told to end, and has not within 30 seconds: its log is in $ZOO_LOG_DIR" >&2
      exit 1
    fi
    sleep 0.1
    tries=$((tries + 1))
  done
  rm -f "$pid_file"
  echo "STOPPED"
  exit 0
}

status() {
  find_client_port
  if [ -z "$client_port" ]; then
    echo "Client port not found. Looking for secureClientPort in the static config."
    local secure_port secure_address
    secure_port=$(zoo_value secureClientPort)
    if [ -z "$secure_port" ]; then
      echo "Unable to find either secure or unsecure client port in any configs. Terminating."
      exit 1
    fi
    secure_address=$(zoo_value secureClientPortAddress)
    echo "Client port found: $secure_port. Client address: ${secure_address:-localhost}. Client SSL: true."
  else
    echo "Client port found: $client_port. Client address: ${client_address:-localhost}. Client SSL: false."
  fi
  local answer mode other service
  answer=$(ask)
  mode=$(echo "$answer" | grep Mode)
  other=$(find_other)
  service=$([ -z "$other" ] || service_of "$other")
  [ -z "$service" ] || echo "Process $other is a service of systemd: systemctl status $service" >&2
  if [ -z "$mode" ]; then
    echo "Error contacting service. It is probably not running."
    # A member without a quorum, or another program's port.
    [ -z "$answer" ] || echo "But it answers: $answer; see the newest lines in $ZOO_LOG_DIR" >&2
    exit 1
  fi
  echo "$mode"
}

case $command in
  --check | check) exec "$program" "${options[@]}" --check "${json[@]}" "$ZOOCFG" ;;
  scrub) exec "$program" --scrub "$data_dir" ;;
  start) start ;;
  stop) stop ;;
  status) status ;;
  start-foreground)
    # Without a folder for it, as in a container that may write nowhere, the log is on the console alone.
    mkdir -p "$ZOO_LOG_DIR"
    if [ -n "$ZOO_NOEXEC" ]; then
      "$program" "${options[@]}" "${zoo_as_java[@]}" "$ZOOCFG"
    else
      exec "$program" "${options[@]}" "${zoo_as_java[@]}" "$ZOOCFG"
    fi
    ;;
  print-cmd)
    # The caller of the printed command may not have this script's environment.
    read -r -d '' -a flags <<< "$SERVER_JVMFLAGS $JVMFLAGS"
    printf '"%s"' "$program"
    printf ' "%s"' "${options[@]}" "${flags[@]}" "${zoo_as_java[@]}"
    printf ' "%s" > "%s" 2>&1 < /dev/null\n' "$ZOOCFG" "$out"
    ;;
esac
