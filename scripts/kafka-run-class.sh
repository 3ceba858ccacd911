#!/usr/bin/env bash
# Runs what has taken the place of a class of Kafka's, for scripts that name classes:
#   kafka-run-class.sh [-daemon] [-name NAME] [-loggc] [JAVA OPTION]... CLASS [ARGUMENT]...
# Where an installation of Apache's was here, it runs their other classes.
. "$(dirname "$(readlink -f "$0")")/kafka-env.sh"

given=("$@")
name=kafka
java_options=
zookeeper_tool=
while :; do
  case ${1:-} in
    -daemon) daemon_mode=yes ;;
    -name)
      name=$2
      shift
      ;;
    # there is no collector to log
    -loggc) ;;
    -D* | -X* | -javaagent:* | -agent* | -verbose* | --add-*=*) java_options+=" $1" ;;
    # Only a Java machine has a use for these.
    -server | -client | -ea* | -da* | -enable* | -disable* | --enable-* | --class-path=*) ;;
    -cp | -classpath | --class-path | --add-*) shift ;;
    *) break ;;
  esac
  shift
done
class=${1:-}
case $class in
  '' | -h | --help)
    echo "USAGE: $0 [-daemon] [-name servicename] [-loggc] classname [opts]"
    exit 1
    ;;
esac
shift
case $class in
  "$kafka_class" | io.confluent.support.metrics.SupportedKafka)
    program=$(kafka_binary broker) || exit 1
    set -- --as-java "$kafka_class" "$@"
    ;;
  "$zookeeper_class" | org.apache.zookeeper.server.ZooKeeperServerMain)
    program=$(kafka_binary zk-server) || exit 1
    set -- --as-java "$class" "$@"
    ;;
  org.apache.zookeeper.ZooKeeperMain*)
    program=$(kafka_binary zk-cli) || exit 1
    # As zookeeper-shell.sh does.
    [[ ${1:-} =~ ^--?(h|help|version)$ ]] || set -- -noprompt "$@"
    ;;
  org.apache.zookeeper.client.FourLetterWordMain) zookeeper_tool=zk-four-letter-word ;;
  org.apache.zookeeper.server.PurgeTxnLog) zookeeper_tool=zk-cleanup ;;
  org.apache.zookeeper.server.persistence.TxnLogToolkit) zookeeper_tool=zk-txnlog ;;
  org.apache.zookeeper.server.SnapshotFormatter) zookeeper_tool=zk-snapshot ;;
  org.apache.zookeeper.server.SnapshotComparer)
    zookeeper_tool=zk-snapshot
    set -- comparer "$@"
    ;;
  org.apache.zookeeper.version.VersionInfoMain)
    program=$(kafka_binary zk-server) || exit 1
    set -- --version
    ;;
  *)
    program=$(kafka_binary kafka-tools) || exit 1
    theirs=$kafka_home/bin.apache/kafka-run-class.sh
    if [ -x "$theirs" ] && ! "$program" --classes | grep -qxF "$class"; then
      exec "$theirs" "${given[@]}"
    fi
    set -- "$class" "$@"
    ;;
esac
[ -z "$java_options" ] || export KAFKA_OPTS=${KAFKA_OPTS:-}$java_options
if [ -n "$zookeeper_tool" ]; then
  # The server's program becomes a tool by the name that it is started with.
  program=$(kafka_binary zk-server) || exit 1
  export_client_flags
  exec -a "$zookeeper_tool" "$program" "$@"
fi
[ "${program##*/}" != zk-cli ] || export_client_flags
run_server "$name" "$program" "$@"
