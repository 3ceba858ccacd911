#!/usr/bin/env bash
# Builds both services, starts them on loopback with a data folder of their own, sends three lines through a topic,
# and leaves them running. Run it again after a stop: what it made is still there. quickstart/cluster.sh runs three of each.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set -euo pipefail

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
data=${QUICKSTART_DIR:-$root/quickstart-data}
zk_port=${QUICKSTART_ZK_PORT:-2181}
kafka_port=${QUICKSTART_KAFKA_PORT:-9092}
# Copies of the dev build, which the tests use too. The optimization of install.sh takes too long for a first look.
# This script and deploy.sh know the quickstart's servers by this folder.
programs=$root/target/quickstart

usage() {
  cat <<'TEXT'
usage: quickstart.sh [stop]
       quickstart.sh cluster [status | stop | {stop|kill|start} [broker|zookeeper] {1|2|3}]
  without a word: builds and starts both services, and tries them; stop: ends all that this script has started
  cluster: the same with three servers of each service; status: prints the leaders and the replicas in sync
  cluster stop broker 2: ends one server cleanly; kill: at once; start: starts it again. Only a number: both of its servers
environment: QUICKSTART_DIR (default: quickstart-data of this checkout), QUICKSTART_ZK_PORT (2181),
  QUICKSTART_KAFKA_PORT (9092). A cluster also uses the two ports after each. QUICKSTART_PAGE_PORT (7071) is for a single broker
TEXT
}
case ${1:-}:${2:-} in
  -h:* | --help:* | cluster:-h | cluster:--help) usage; exit 0 ;;
  :* | stop:* | cluster:*) ;;
  *) usage; exit 2 ;;
esac

cd "$root"
. scripts/setup.sh

step() { printf '\n== %s\n' "$*"; }

# Whether the process of $data/$1.pid is the program of that name that was built here: after a boot the number may be
# another's. A server of a cluster has a name such as broker-2.
running() {
  local pid exe
  pid=$(cat "$data/$1.pid" 2> /dev/null) && [ -n "$pid" ] || return 1
  exe=$(readlink "/proc/$pid/exe" 2> /dev/null) || return 1
  # A program that was rebuilt meanwhile shows as deleted.
  [ "${exe% (deleted)}" = "$programs/${1%-[123]}" ]
}

end() { # name signal
  local pid
  pid=$(cat "$data/$1.pid")
  kill -s "$2" "$pid"
  while running "$1"; do sleep 0.1; done
  rm -f "$data/$1.pid"
  echo "$1 (process $pid) has ended."
}

end_all() { # name...
  local name stopped=0
  for name in "$@"; do
    if running "$name"; then
      end "$name" TERM
      stopped=1
    fi
    rm -f "$data/$name.pid"
  done
  [ $stopped = 1 ] || echo "Nothing of $data was running."
}

# Another server on that port would be taken for ours, and get the topic.
free_port() { # name port
  local other
  running "$1" && return
  (: < "/dev/tcp/127.0.0.1/$2") 2> /dev/null || return 0
  for other in "${1%-[123]}"{,-1,-2,-3}; do
    running "$other" || continue
    echo "Port $2 of 127.0.0.1 is taken, and $other of an earlier quickstart runs. End it with: $again stop" >&2
    exit 1
  done
  echo "Port $2 of 127.0.0.1 is taken by another program. Stop it, or choose other ports:" \
    "QUICKSTART_ZK_PORT=$((zk_port + 1000)) QUICKSTART_KAFKA_PORT=$((kafka_port + 1000)) scripts/quickstart.sh$mode" >&2
  exit 1
}

build() {
  step "Building (the first time takes some minutes; the last crates take longest)"
  build_programs dev -p zk-server -p broker -p kafka-tools
  mkdir -p "$programs"
  cp --remove-destination target/debug/{zk-server,zk-cli,broker,kafka-tools} "$programs"
}

launch() { # name command...: detached, its id in $data/name.pid
  local name=$1 logs=$data/logs pid
  shift
  [[ $name != *-[123] ]] || logs=$logs/$name
  if running "$name"; then
    echo "$name already runs as process $(cat "$data/$name.pid")."
    return
  fi
  IN_BACKGROUND=yes ZOO_LOG_DIR=$logs LOG_DIR=$logs nohup "$@" > "$data/logs/$name.out" 2>&1 < /dev/null &
  pid=$!
  echo $pid > "$data/$name.pid"
  # The process is a shell at first.
  until running "$name" || ! kill -0 $pid 2> /dev/null; do sleep 0.02; done
  echo "$name runs as process $pid."
}
wait_for() { # name command...: until the command works, or the process has ended
  local name=$1 notice
  shift
  # A single attempt may take the whole time, so the notice is printed from the background.
  { sleep 2 > /dev/null 2>&1 && echo "Waiting for $name to answer ..."; } &
  notice=$!
  for _ in $(seq 600); do
    if running "$name" && "$@" > /dev/null 2>&1 && running "$name"; then
      kill $notice 2> /dev/null || true
      return
    fi
    if ! running "$name"; then
      kill $notice 2> /dev/null || true
      echo "$name did not start. It says:" >&2
      tail -n 20 "$data/logs/$name.out" >&2
      exit 1
    fi
    sleep 0.1
  done
  echo "$name did not answer within a minute; see $data/logs" >&2
  exit 1
}

again="${QUICKSTART_DIR:+QUICKSTART_DIR=$(printf %q "$QUICKSTART_DIR") }scripts/quickstart.sh" mode=
case ${1:-} in
  stop)
    end_all broker{,-1,-2,-3} zk-server{,-1,-2,-3}
    exit 0
    ;;
  cluster)
    mode=' cluster'
    . scripts/quickstart/cluster.sh
    run_cluster "${@:2}"
    exit 0
    ;;
esac

# Premise: the configuration that is overwritten below is that of an earlier run, which has also created these folders.
for file in "$data"/{zoo.cfg,server.properties}; do
  if [ -e "$file" ] && ! { [ -d "$data/zookeeper" ] && [ -d "$data/kafka" ] && [ -d "$data/logs" ]; } &&
    ! grep -qsF -e "dataDir=$data/zookeeper" -e "log.dirs=$data/kafka" "$file"; then
    echo "$file is not a file of the quick start. Name a new folder in QUICKSTART_DIR." >&2
    exit 1
  fi
done

need_rust
free_port zk-server "$zk_port"
free_port broker "$kafka_port"
build

page_port=${QUICKSTART_PAGE_PORT:-7071}
mkdir -p "$data/logs"
(umask o-rwx && mkdir -p "$data/zookeeper" "$data/kafka")
cat > "$data/zoo.cfg" <<CFG
tickTime=2000
dataDir=$data/zookeeper
clientPort=$zk_port
clientPortAddress=127.0.0.1
admin.enableServer=false
autopurge.purgeInterval=24
CFG
cat > "$data/server.properties" <<CFG
broker.id=0
listeners=PLAINTEXT://127.0.0.1:$kafka_port
log.dirs=$data/kafka
zookeeper.connect=127.0.0.1:$zk_port
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
metrics.http.port=$page_port
metrics.http.host=127.0.0.1
CFG

step "Starting zk-server on 127.0.0.1:$zk_port and the broker on 127.0.0.1:$kafka_port (data in $data)"
launch zk-server "$programs/zk-server" "$data/zoo.cfg"
wait_for zk-server "$programs/zk-cli" -server "127.0.0.1:$zk_port" ls /
launch broker "$programs/broker" "$data/server.properties"
wait_for broker scripts/kafka-topics.sh --bootstrap-server "127.0.0.1:$kafka_port" --list

step "Creating topic quickstart"
created=$(scripts/kafka-topics.sh --bootstrap-server "127.0.0.1:$kafka_port" --create --if-not-exists \
  --topic quickstart --partitions 1 --replication-factor 1)
echo "${created:-It is there from an earlier run.}"

step "Sending three lines"
printf '%s\n' "one" "two" "three, at $(date +%T)" |
  scripts/kafka-console-producer.sh --bootstrap-server "127.0.0.1:$kafka_port" --topic quickstart

step "Reading them back, from the beginning"
offset() { scripts/kafka-get-offsets.sh --bootstrap-server "127.0.0.1:$kafka_port" --topic quickstart --time "$1" | cut -d: -f3; }
# A consumer that ends by its timeout logs an error.
count=$(($(offset latest) - $(offset earliest)))
# by partition: without --group it would be a member of a group made for it, which is listed for minutes after
scripts/kafka-console-consumer.sh --bootstrap-server "127.0.0.1:$kafka_port" --topic quickstart --partition 0 \
  --offset earliest --max-messages "$count" --timeout-ms 30000 2> "$data/logs/consumer.err" || {
  cat "$data/logs/consumer.err" >&2
  exit 1
}

step "The znodes behind it"
for path in /brokers/ids /brokers/topics /controller; do
  printf '%s: ' "$path"
  if [ "$path" = /controller ]; then command="get"; else command="ls"; fi
  "$programs/zk-cli" -server "127.0.0.1:$zk_port" "$command" "$path" 2> /dev/null | tail -n 1
done

step "Both services go on running"
! grep -qs "Serving metrics.*:$page_port" "$data/logs/server.log" || echo "See the records at: http://127.0.0.1:$page_port/?records=quickstart"
echo "Look around with: scripts/zkCli.sh -server 127.0.0.1:$zk_port"
echo "            and: scripts/kafka-topics.sh --bootstrap-server 127.0.0.1:$kafka_port --describe"
echo "Check them with: scripts/kafka-doctor.sh --config $(printf %q "$data")"
echo "This build is for trying. For real loads and measurements, scripts/install.sh builds optimized programs."
echo "Stop them with: $again stop"
