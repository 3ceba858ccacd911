#!/usr/bin/env bash
# Makes empty data folders for a new server, and its myid:
#   zkServer-initialize.sh [--configfile FILE] [--myid N] [--force]
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
ZOOBINDIR=$(cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")" && pwd)
if [ -e "$ZOOBINDIR/../libexec/zkEnv.sh" ]; then
  . "$ZOOBINDIR/../libexec/zkEnv.sh"
else
  . "$ZOOBINDIR/zkEnv.sh"
fi

usage() {
  printf 'usage: %s <parameters>
  Optional parameters:
     -h                                                    Display this message
     --help                                                Display this message
     --configfile=%-40s ZooKeeper config file
     --myid=#                                              Set the myid to be used, if any (1-255)
     --force                                               Force creation of the data/txnlog dirs
' "$0" "$ZOOCFG"
  exit 1
}

myid=
force=
while [ -n "$1" ]; do
  case $1,$# in
    --configfile,1 | --myid,1) echo "Missing value of option: $1"; usage ;;
  esac
  case $1 in
    --configfile) ZOOCFG=$2; shift 2 ;;
    --configfile=?*) ZOOCFG=${1#*=}; shift ;;
    --myid) myid=$2; shift 2 ;;
    --myid=?*) myid=${1#*=}; shift ;;
    --force) force=yes; shift ;;
    -h | --help) usage ;;
    --version) program=$(zoo_binary zk-server) && exec "$program" --version || exit 1 ;;
    *) echo "Unknown option: $1"; usage ;;
  esac
done

if [ ! -e "$ZOOCFG" ]; then
  echo "Unable to find config file at $ZOOCFG"
  exit 1
fi
data_dir=$(zoo_value dataDir)
log_dir=$(zoo_value dataLogDir)
if [ -z "$data_dir" ]; then
  echo "Unable to determine dataDir from $ZOOCFG"
  exit 1
fi
if [ -n "$force" ]; then
  echo "Force enabled, data/txnlog directories will be re-initialized"
else
  if [ -d "$data_dir/version-2" ]; then
    echo "ZooKeeper data directory already exists at $data_dir (or use --force to force re-initialization)"
    exit 1
  fi
  if [ -n "$log_dir" ] && [ -d "$log_dir/version-2" ]; then
    echo "ZooKeeper txnlog directory already exists at $log_dir (or use --force to force re-initialization)"
    exit 1
  fi
fi

# Premise: the folders have no znodes, or --force gives them up and no server uses them. A server locks version-2. Apache's does
# not, but has a pid file.
pid=$(cat "${ZOOPIDFILE:-$data_dir/zookeeper_server.pid}" 2> /dev/null)
for dir in "$data_dir" ${log_dir:+"$log_dir"}; do
  [ -d "$dir/version-2" ] || continue
  flock --nonblock --conflict-exit-code 75 "$dir/version-2" true 2> /dev/null
  if [ $? = 75 ] || grep -qs org.apache.zookeeper.server "/proc/${pid:-0}/cmdline"; then
    echo "A running server uses $dir: stop it first. Nothing was changed"
    exit 1
  fi
done

# The folders themselves stay: they may be mount points with permissions of their own.
for dir in "$data_dir" ${log_dir:+"$log_dir"}; do
  rm -rf "$dir/myid" "$dir/version-2" || exit 1
  mkdir -p "$(dirname "$dir")" && (umask o-rwx && mkdir -p "$dir/version-2") || exit 1
done
if [ -n "$myid" ]; then
  echo "Using myid of $myid"
  echo "$myid" > "$data_dir/myid" || exit 1
else
  echo "No myid provided, be sure to specify it in $data_dir/myid if using non-standalone"
fi
# Lets the server start with an empty tree where db.autocreate=false.
touch "$data_dir/initialize"
