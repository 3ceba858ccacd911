# shellcheck shell=bash
# Three ZooKeeper servers and three brokers on loopback, for a lesson on failover. Sourced by quickstart.sh, never run.

cluster=$data/cluster
topic=quickstart

# Sets the addresses. The ports between the servers and those of the pages keep their usual distance to the first port.
name_addresses() {
  quorum_port=$((zk_port + 707)) election_port=$((zk_port + 1707)) page_port=$((kafka_port > 4042 ? kafka_port - 2021 : kafka_port + 2021))
  ensemble=127.0.0.1:$zk_port,127.0.0.1:$((zk_port + 1)),127.0.0.1:$((zk_port + 2))
  brokers=127.0.0.1:$kafka_port,127.0.0.1:$((kafka_port + 1)),127.0.0.1:$((kafka_port + 2))
}

# Later commands use the ports of the start, whatever their variables are.
recall_ports() {
  if ! read -r zk_port kafka_port 2> /dev/null < "$cluster/ports"; then
    echo "$data has no cluster. Start one with: $again cluster" >&2
    exit 1
  fi
  name_addresses
}

require_free_ports() { # name
  local port offset=$((${1##*-} - 1))
  case $1 in
    broker-*) free_port "$1" $((kafka_port + offset)) ;;
    *) for port in "$zk_port" "$quorum_port" "$election_port"; do free_port "$1" $((port + offset)); done ;;
  esac
}

# A student's changes stay, unless the ports have changed.
write_files() {
  local n m
  [ "$(cat "$cluster/ports" 2> /dev/null)" != "$zk_port $kafka_port" ] || return 0
  for n in 1 2 3; do
    (umask o-rwx && mkdir -p "$cluster/$n"/{zookeeper,kafka})
    echo $n > "$cluster/$n/zookeeper/myid"
    {
      printf '%s\n' tickTime=500 initLimit=80 syncLimit=20 maxSessionTimeout=40000 "dataDir=$cluster/$n/zookeeper" \
        "clientPort=$((zk_port + n - 1))" clientPortAddress=127.0.0.1 admin.enableServer=false autopurge.purgeInterval=24
      for m in 0 1 2; do echo "server.$((m + 1))=127.0.0.1:$((quorum_port + m)):$((election_port + m))"; done
    } > "$cluster/$n/zoo.cfg"
    printf '%s\n' "broker.id=$n" "listeners=PLAINTEXT://127.0.0.1:$((kafka_port + n - 1))" "log.dirs=$cluster/$n/kafka" \
      "zookeeper.connect=$ensemble" default.replication.factor=3 min.insync.replicas=2 group.initial.rebalance.delay.ms=0 \
      "metrics.http.port=$((page_port + n - 1))" metrics.http.host=127.0.0.1 > "$cluster/$n/server.properties"
  done
  echo "$zk_port $kafka_port" > "$cluster/ports"
}

launch_server() { # name
  local file=zoo.cfg
  [[ $1 != broker-* ]] || file=server.properties
  mkdir -p "$data/logs/$1"
  launch "$1" "$programs/${1%-*}" "$cluster/${1##*-}/$file"
}

ask_server() { "$programs/zk-server" --four-letter-word 127.0.0.1 $((zk_port + $1 - 1)) srvr 2> /dev/null; }
mode_of() { { ask_server "$1" || true; } | sed -n 's/^Mode: //p'; }
is_serving() { [ -n "$(mode_of "$1")" ]; }

# Prints the addresses of the ZooKeeper servers that serve.
serving_servers() {
  local n all=
  for n in 1 2 3; do ! is_serving $n || all+=,127.0.0.1:$((zk_port + n - 1)); done
  echo "${all#,}"
}

# Without quit the session would expire, and be an event of kafka-why.sh.
read_znode() { printf '%s\n' "get $2" quit | "$programs/zk-cli" -server "$1" 2> /dev/null || true; } # servers path

is_registered() { [[ $(read_znode "$(serving_servers)" "/brokers/ids/$1") == *'"endpoints"'* ]]; }

print_status() {
  local n state servers controller=
  servers=$(serving_servers)
  [ -z "$servers" ] || controller=$(read_znode "$servers" /controller | sed -n 's/.*"brokerid":\([0-9]*\).*/\1/p')
  for n in 1 2 3; do
    state=$(mode_of $n)
    running zk-server-$n || state=stopped
    echo "zookeeper $n  127.0.0.1:$((zk_port + n - 1))  ${state:-runs without a quorum}"
  done
  for n in 1 2 3; do
    state="runs, http://127.0.0.1:$((page_port + n - 1))/"
    [ "$controller" != $n ] || state="controller, ${state#runs, }"
    running broker-$n || state=stopped
    echo "broker $n     127.0.0.1:$((kafka_port + n - 1))  $state"
  done
  [ -z "$servers" ] || scripts/kafka-topics.sh --zookeeper "$servers" --describe --exclude-internal
}

start_cluster() {
  local name n
  need_rust
  for name in {zk-server,broker}-{1,2,3}; do ! running "$name" || recall_ports; done
  name_addresses
  for name in {zk-server,broker}-{1,2,3}; do require_free_ports "$name"; done
  build
  write_files
  step "Starting three ZooKeeper servers and three brokers (data in $cluster)"
  for n in 1 2 3; do launch_server zk-server-$n; done
  for n in 1 2 3; do wait_for zk-server-$n is_serving $n; done
  for n in 1 2 3; do launch_server broker-$n; done
  for n in 1 2 3; do wait_for broker-$n is_registered $n; done

  step "Creating topic $topic, with three replicas of three partitions"
  wait_for broker-1 scripts/kafka-topics.sh --bootstrap-server "$brokers" --create --if-not-exists --topic $topic --partitions 3
  print_status

  step "The cluster continues to run"
  cat <<TEXT
Write in one terminal:  scripts/kafka-console-producer.sh --bootstrap-server $brokers --topic $topic
Read in another:        scripts/kafka-console-consumer.sh --bootstrap-server $brokers --topic $topic --from-beginning
Take a server away:     $again cluster stop broker 2 (or kill, or zookeeper 1)
See what has moved:     $again cluster status
Ask for the reason:     scripts/kafka-why.sh --topic $topic --config $(printf '%q ' "$cluster"/{1,2,3})
Bring it back:          $again cluster start broker 2
End the cluster:        $again stop
TEXT
}

start_server() { # name
  local n=${1##*-}
  require_free_ports "$1"
  if [[ $1 == zk-server-* ]]; then
    launch_server "$1"
    # A server that is alone answers too. With another one it elects a leader.
    if running "zk-server-$((n % 3 + 1))" || running "zk-server-$(((n + 1) % 3 + 1))"; then
      wait_for "$1" is_serving "$n"
    else
      wait_for "$1" ask_server "$n"
    fi
  elif [ -z "$(serving_servers)" ]; then
    echo "A broker starts only while two ZooKeeper servers run. See: $again cluster status" >&2
    exit 1
  else
    launch_server "$1"
    wait_for "$1" is_registered "$n"
  fi
}

run_cluster() { # the words after "cluster"
  local name names
  case $* in
    '' | start) start_cluster; return ;;
    stop) end_all {broker,zk-server}-{1,2,3}; return ;;
    status) recall_ports; print_status; return ;;
  esac
  [[ $* =~ ^(stop|kill|start)\ ((broker|zookeeper|zk-server)[\ -])?([123])$ ]] || { usage >&2; exit 2; }
  case ${BASH_REMATCH[3]}:$1 in
    broker:*) names=(broker) ;;
    :start) names=(zk-server broker) ;;
    :*) names=(broker zk-server) ;;
    *) names=(zk-server) ;;
  esac
  names=("${names[@]/%/-${BASH_REMATCH[4]}}")
  recall_ports
  for name in "${names[@]}"; do
    if [ "$1" = start ]; then
      start_server "$name"
    elif ! running "$name"; then
      echo "$name does not run."
    elif [ "$1" = kill ]; then
      end "$name" KILL
    else
      end "$name" TERM
    fi
  done
}
