# shellcheck shell=bash
# Sourced by the walks, never run: their common steps. A walk runs as root, in a folder with the package NAME.deb.
set -eE
export DEBIAN_FRONTEND=noninteractive PATH=$PATH:/opt/zookeeper/bin:/opt/kafka/bin

report_failure() { # line command
  # A subshell fails its caller too.
  [ "$BASH_SUBSHELL" = 0 ] || return 0
  [ ! -d /run/systemd/system ] || journalctl --no-pager -n 50 -u zookeeper -u kafka || true
  tail -n 20 /opt/*/logs/* || true
  echo "failed in ${BASH_SOURCE[1]}, line $1: $2"
}
trap 'report_failure "$LINENO" "$BASH_COMMAND"' ERR

until_true() { # command...
  local end=$((SECONDS + 60))
  until "$@" > /dev/null 2>&1; do
    [ "$SECONDS" -lt "$end" ] || { "$@" && break; }
    sleep 0.2
  done
}
topics() { kafka-topics.sh --bootstrap-server localhost:9092 "$@"; }
consume() { kafka-console-consumer.sh --bootstrap-server localhost:9092 --partition 0 --offset earliest "$@" 2> /dev/null; }
zk() { zkCli.sh -server localhost:2181 "$@"; }

send_record() {
  topics --create --topic test
  echo hello | kafka-console-producer.sh --bootstrap-server localhost:9092 --topic test
}
add_znode_and_setting() {
  zk create /kept yes > /dev/null
  echo '#mine' >> /opt/zookeeper/conf/zoo.cfg
}
check_all_is_kept() {
  grep -q '#mine' /opt/zookeeper/conf/zoo.cfg
  zk get /kept 2> /dev/null | grep -x yes
  [ "$(consume --topic test --max-messages 1)" = hello ]
}
check_purge_keeps_data_and_changes() {
  dpkg -P zookeeper-kafka
  # The walks have changed these two files.
  [ "$(find /opt/zookeeper /opt/kafka ! -type d ! -name zookeeper.properties 2> /dev/null)" = /opt/zookeeper/conf/zoo.cfg ]
  [ -d /opt/zookeeper_data/version-2 ]
  [ -d /opt/kafka_data/test-0 ]
}

# The steps below need systemd.
main_pid() { systemctl show --property MainPID --value "$1"; }
is_none_active() { ! systemctl is-active --quiet zookeeper && ! systemctl is-active --quiet kafka; }
is_replaced() { [ "$(main_pid "$1")" != "$2" ] && systemctl is-active "$1"; } # unit pid

wait_for_services() {
  until_true zkServer.sh status
  until_true topics --list
  [ "$(stat -c %U "/proc/$(main_pid zookeeper)" "/proc/$(main_pid kafka)")" = $'zookeeper\nkafka' ]
}

check_killed_broker_restarts() {
  local pid
  pid=$(main_pid kafka)
  kill -9 "$pid"
  until_true is_replaced kafka "$pid"
}

check_upgrade_restarts() {
  local pid sample=/opt/kafka/config/zookeeper.properties
  pid=$(main_pid kafka)
  # For dpkg this is the unchanged sample of an earlier version.
  sed -i '/^autopurge/d' $sample
  sed -i "s#^ $sample .*# $sample $(md5sum < $sample | cut -d' ' -f1)#" /var/lib/dpkg/status
  dpkg -i ./*.deb
  [ "$(grep -c '^autopurge' $sample)" = 0 ]
  is_replaced kafka "$pid"
  wait_for_services
  check_all_is_kept
}

check_removal_stops() {
  dpkg -r zookeeper-kafka
  is_none_active
  [ ! -e /opt/zookeeper/lib ]
  dpkg -i ./*.deb
  systemctl start zookeeper kafka
  wait_for_services
  check_all_is_kept
}
