#!/usr/bin/env bash
# Starts, stops and asks the ZooKeeper server, as Apache's script of this name:
#   zkServer.sh [--config DIR] {start|start-foreground|stop|version|restart|status|print-cmd} [CONFIG FILE]
# and, which is ours: zkServer.sh --check [CONFIG FILE] reads the configuration as a start does, and starts nothing.
# zkServer.sh scrub [CONFIG FILE], ours too, lets the running server check its snapshots and logs now.
# Environment: ZOOCFGDIR, ZOOCFG, ZOO_LOG_DIR, ZOO_LOG_FILE, ZOOPIDFILE, ZOO_DATADIR_AUTOCREATE_DISABLE,
# SERVER_JVMFLAGS, JVMFLAGS (-Dname=value counts). JMXPORT and its kin have no effect: JMX needs a JVM.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
script=$0
# zkEnv.sh adds the options of java.env, which a unit reads too.
given_server_flags=$SERVER_JVMFLAGS given_flags=$JVMFLAGS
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
  '' | help | -h | --help)
    usage
    exit 0
    ;;
  *)
    usage
    exit 1
    ;;
esac

if [ "$command" = restart ]; then
  SERVER_JVMFLAGS=$given_server_flags JVMFLAGS=$given_flags
  "$BASH" "$script" --config "$ZOOCFGDIR" stop "$ZOOCFG" || exit
  exec "$BASH" "$script" --config "$ZOOCFGDIR" start "$ZOOCFG"
fi

program=$(zoo_binary zk-server) || exit 1
# ZooKeeper gets these from Kafka's scripts alone.
unset KAFKA_OPTS KAFKA_HEAP_OPTS KAFKA_JVM_PERFORMANCE_OPTS KAFKA_GC_LOG_OPTS KAFKA_JMX_OPTS KAFKA_LOG4J_OPTS EXTRA_ARGS
# The C library keeps the memory of large replies and snapshots, unless it has a limit.
export MALLOC_TRIM_THRESHOLD_=${MALLOC_TRIM_THRESHOLD_:-1048576}
# The unit of deploy.sh reads its file as its own user, so a start or a stop of it works without that right.
is_for_unit() { [[ $command =~ ^(start|stop)$ ]] && [ "$ZOOCFG" -ef "$("$program" --control print-file "$ZOOKEEPER_PREFIX")" ]; }
if [ ! -r "$ZOOCFG" ] && ! is_for_unit; then
  what_to_do="name one that this user may read"
  if [ -r "$ZOOCFGDIR/zoo_sample.cfg" ] && [ ! -e "$ZOOCFG" ]; then
    what_to_do="copy $ZOOCFGDIR/zoo_sample.cfg to it and change it"
  elif [ ! -e "$ZOOCFG" ]; then
    what_to_do="it does not exist: write it, or name another one (--config takes its folder)"
  fi
  echo "Error: the configuration file $ZOOCFG cannot be read; $what_to_do" >&2
  exit 1
fi
[[ $command != start* ]] || "$program" --control check-file "$ZOOKEEPER_PREFIX" "$ZOOCFG" || exit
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

# A unit of deploy.sh may take the start, and a lost option may be one that requires logins.
if [[ $command = start && "$given_server_flags $given_flags" =~ -D|-javaagent ]] &&
  [ "$ZOOCFG" -ef "$("$program" --control print-file "$ZOOKEEPER_PREFIX")" ]; then
  "$program" --control start "$ZOOKEEPER_PREFIX" "$ZOOCFG" "$pid_file" "$out" "${options[@]}" || exit
  # shellcheck source=/dev/null
  . /opt/kafka/bin/kafka-env.sh
  ! systemctl is-active --quiet zookeeper || warn_of_lost_options zookeeper "$given_server_flags $given_flags"
  exit 0
fi

case $command in
  --check | check) exec "$program" "${options[@]}" --check "${json[@]}" "$ZOOCFG" ;;
  scrub) exec "$program" --scrub "$data_dir" ;;
  start | stop | status) exec "$program" --control "$command" "$ZOOKEEPER_PREFIX" "$ZOOCFG" "$pid_file" "$out" "${options[@]}" ;;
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
