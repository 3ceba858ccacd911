# shellcheck shell=bash
# Sourced by the other zk*.sh scripts, never run. Settles, in Apache's order of preference,
#   ZOOCFGDIR    folder of the configuration: --config DIR, the environment, ../conf, ../etc/zookeeper
#   ZOOCFG       the configuration file: the environment or zoo.cfg, in ZOOCFGDIR
#   ZOO_LOG_DIR  folder of the logs: the environment or ../logs
# and reads zookeeper-env.sh and java.env of that folder. Options for a JVM (SERVER_JVMFLAGS, JVMFLAGS,
# CLIENT_JVMFLAGS) go on to our programs: -Dname=value counts, the rest is noted and ignored.

# docker --env-file and some init systems keep the quotes around a value.
for name in ZOOBINDIR ZOOCFGDIR ZOOCFG ZOO_LOG_DIR ZOO_LOG_FILE ZOOPIDFILE; do
  case ${!name-} in
    \"*\" | \'*\')
      value=${!name}
      printf -v "$name" %s "${value:1:-1}"
      ;;
  esac
done
unset name value

ZOOBINDIR=${ZOOBINDIR:-$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)}
ZOOKEEPER_PREFIX=$ZOOBINDIR/..

# --config DIR may stand before the command; the sourcing script's arguments move on.
case ${1:-} in
  --config)
    if [ $# -gt 1 ]; then
      ZOOCFGDIR=$2
      shift 2
    fi
    ;;
  --config=?*)
    ZOOCFGDIR=${1#*=}
    shift
    ;;
esac

if [ -z "$ZOOCFGDIR" ]; then
  if [ -e "$ZOOKEEPER_PREFIX/conf" ]; then
    ZOOCFGDIR=$ZOOBINDIR/../conf
  else
    ZOOCFGDIR=$ZOOBINDIR/../etc/zookeeper
  fi
fi

# shellcheck disable=SC1091 # the operator's own
[ -f "$ZOOCFGDIR/zookeeper-env.sh" ] && . "$ZOOCFGDIR/zookeeper-env.sh"
ZOOCFG=$ZOOCFGDIR/${ZOOCFG:-zoo.cfg}
# shellcheck disable=SC1091 # the operator's own
[ -f "$ZOOCFGDIR/java.env" ] && . "$ZOOCFGDIR/java.env"

ZOO_LOG_DIR=${ZOO_LOG_DIR:-$ZOOKEEPER_PREFIX/logs}
USER=${USER:-$(id -un)}
HOSTNAME=${HOSTNAME:-$(uname -n)}
export SERVER_JVMFLAGS CLIENT_JVMFLAGS JVMFLAGS

# Init scripts search the process list for this class, and often for "java" too. The name cannot be in zkServer.sh, because
# packages recognize Apache's script by it.
# shellcheck disable=SC2034 # zkServer.sh uses it
zoo_as_java=(--as-java org.apache.zookeeper.server.quorum.QuorumPeerMain)

# Prints the path of one of our programs: next to an installation's scripts, or as cargo built it.
zoo_binary() {
  local dir
  for dir in "$ZOOBINDIR/../lib" "$ZOOBINDIR/../libs" "$ZOOBINDIR" "$ZOOBINDIR"/../target/{release,quickstart,debug} \
    "$ZOOBINDIR/../target/$HOSTTYPE-unknown-linux-gnu"/{release,packaged}; do
    if [ -x "$dir/$1" ]; then
      echo "$dir/$1"
      return
    fi
  done
  echo "Error: $1 is not beside $ZOOBINDIR (looked in lib, libs, bin, target/release, target/quickstart, target/debug);" \
    "build it with: cargo build --release (add --jobs 1 with less than 8 GB of memory)" >&2
  return 1
}

# Prints the value of key $1 in the configuration file ${2:-$ZOOCFG}, as the server reads it; of "myid" the number in that file.
zoo_value() {
  local server
  server=$(zoo_binary zk-server) || return
  "$server" --value "$1" "${2:-$ZOOCFG}" 2> /dev/null
}

# On a machine of deploy.sh the default file may be an unused sample. Then the machine's own takes its place.
if [ "$ZOOCFG" -ef /opt/zookeeper/conf/zoo.cfg ] && [ -d /var/lib/zookeeper-kafka ]; then
  own_file=$("$(zoo_binary zk-server)" --control print-file "$ZOOKEEPER_PREFIX") || own_file=$ZOOCFG
  [ "$own_file" -ef "$ZOOCFG" ] || ZOOCFG=$own_file
  unset own_file
fi
