# shellcheck shell=bash
# Asks the planner for a machine's two servers, ours or Apache's. A service is "zookeeper" or "kafka".

package=zookeeper-kafka
# Records that let a later run continue.
state=/var/lib/zookeeper-kafka
lock=/run/zookeeper-kafka-deploy.lock
declare -A default_config=([zookeeper]=/opt/zookeeper/conf/zoo.cfg [kafka]=/opt/kafka/config/server.properties)
declare -A tls=([zookeeper]=/opt/zookeeper/conf/tls [kafka]=/opt/kafka/config/tls)
# server[SERVICE.NAME], with the names of shell_variables in the planner. A list has one item a line.
declare -A server

fail() {
  echo "$*" >&2
  exit 1
}

# A function may outlast an interrupted run, which removes the planner at its end.
hold_planner() {
  exec 8< "$planner"
  planner=/proc/$$/fd/8
}

find_servers() {
  local lines key value
  lines=$("$planner" variables) || exit
  server=()
  while read -r key value; do server[$key]+=${server[$key]:+$'\n'}$value; done <<< "$lines"
}

# Runs a command with Java's options of the running server, which may have its login at ZooKeeper.
with_options_of() { # service command...
  local variables=()
  [ -z "${server[$1.variables]:-}" ] || mapfile -t variables <<< "${server[$1.variables]}"
  env "${variables[@]}" "${@:2}"
}

run_planner() { with_options_of kafka "$planner" "$@"; }

config_checksum() { sha256sum < "${server[$1.config]}"; }
