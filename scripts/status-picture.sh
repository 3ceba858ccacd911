#!/usr/bin/env bash
# Makes docs/status-page.png: the status page of a broker, in a cluster of three with a few topics and groups. Takes four minutes.
# The servers run in namespaces of their own, so the picture has no name or path of this machine.
set -euo pipefail

script=$(readlink -f "$0")
root=$(dirname "$(dirname "$script")")
max_bytes=100000

wait_for() { # command...
  for _ in {1..600}; do
    "$@" > /dev/null 2>&1 && return
    sleep 0.1
  done
  echo "status-picture.sh: no success within a minute: $*" >&2
  exit 1
}

tool() { "$programs/kafka-tools" "kafka-$1" --bootstrap-server pi1:9092 "${@:2}"; }
has_leader() { "$programs/zk-server" --four-letter-word "$1" 2181 srvr | grep Mode; }
page_has() { curl -fsS --noproxy '*' "http://localhost:7071/$1" | grep -F "$2"; }

start_servers() {
  local id
  for id in 1 2 3; do
    mkdir "zk$id"
    echo "$id" > "zk$id/myid"
    printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 "dataDir=$PWD/zk$id" admin.enableServer=false \
      'server.1=pi1:2888:3888;pi1:2181' 'server.2=pi2:2888:3888;pi2:2181' 'server.3=pi3:2888:3888;pi3:2181' > "zoo$id.cfg"
    "$programs/zk-server" "zoo$id.cfg" > "zk$id.out" 2>&1 &
  done
  for id in 1 2 3; do wait_for has_leader "pi$id"; done
  for id in 1 2 3; do
    printf '%s\n' "broker.id=$id" "listeners=PLAINTEXT://pi$id:9092" "log.dirs=$PWD/kafka$id" \
      zookeeper.connect=pi1:2181,pi2:2181,pi3:2181 default.replication.factor=3 min.insync.replicas=2 \
      offsets.topic.num.partitions=3 group.initial.rebalance.delay.ms=0 "metrics.http.port=707$id" > "server$id.properties"
    "$programs/broker" "server$id.properties" > "kafka$id.out" 2>&1 &
  done
  wait_for page_has status.json '3 brokers up'
}

fill_topic() { # name partitions records
  tool topics --create --topic "$1" --partitions "$2"
  seq -f "%0200.0f" "$3" | tool console-producer --topic "$1"
}

# Runs as the first process of the namespaces. The servers end with it.
save_page() { # folder
  ip link set lo up
  hostname pi1
  printf '%s\n' '127.0.0.1 localhost' '127.0.0.11 pi1' '127.0.0.12 pi2' '127.0.0.13 pi3' > "$1/hosts"
  mount --bind "$1/hosts" /etc/hosts
  mkdir "$1/data"
  mount -t tmpfs -o size=29g data "$1/data"
  cd "$1/data"
  start_servers
  fill_topic orders 6 12000
  fill_topic payments 3 4000
  fill_topic sensors 3 900
  tool console-consumer --topic orders --group billing --from-beginning > /dev/null &
  wait_for page_has status.json stable
  wait_for page_has status.json '"lag": 0'
  # Three minutes of traffic for the curves, and a group that reads too slowly.
  local second
  for second in {1..180}; do
    seq -f "%0200.0f" $((40 + second % 70 + second / 4))
    sleep 1
  done | tool console-producer --topic orders &
  for second in {1..3}; do
    tool console-consumer --topic orders --group reports --max-messages 3000 > /dev/null 2>&1
    sleep 50
  done
  wait $!
  wait_for page_has status.json '"level": "ok"'
  # Without its script the page stays as it is.
  curl -fsS --noproxy '*' -o "$1/index.html" http://localhost:7071/ -o "$1/status.css" http://localhost:7071/status.css
}

case ${1:-} in
  --in-namespaces)
    programs=$2
    save_page "$3"
    exit
    ;;
  -*)
    echo "usage: scripts/status-picture.sh [PROGRAMS]   (default: target/debug; needs chromium, curl and ip)"
    case $1 in -h | --help) exit 0 ;; esac
    exit 2
    ;;
esac

programs=$(realpath "${1:-$root/target/debug}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unshare --map-root-user --net --uts --mount --pid --fork --kill-child --mount-proc "$script" --in-namespaces "$programs" "$work"

flags=(--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update
  --disable-sync --no-proxy-server '--host-resolver-rules=MAP * ~NOTFOUND' "--user-data-dir=$work/profile"
  --hide-scrollbars --disable-lcd-text '--window-size=960,672')
# Chromium does not start as root with its sandbox.
[ "$(id -u)" != 0 ] || flags+=(--no-sandbox)
chromium "${flags[@]}" "--screenshot=$work/page.png" "file://$work/index.html" 2> "$work/chromium.log" || {
  cat "$work/chromium.log" >&2
  exit 1
}
bytes=$(stat -c %s "$work/page.png")
if [ "$bytes" -ge "$max_bytes" ]; then
  echo "status-picture.sh: the picture has $bytes bytes, and must have fewer than $max_bytes" >&2
  exit 1
fi
install -m 644 "$work/page.png" "$root/docs/status-page.png"
echo "docs/status-page.png has $bytes bytes."
