# shellcheck shell=bash
# Finds a machine's two servers, ours or Apache's, with their files and settings. A service is "zookeeper" or "kafka".

package=zookeeper-kafka
# Records that let a later run continue.
state=/var/lib/zookeeper-kafka
lock=/run/zookeeper-kafka-deploy.lock
declare -A default_config=([zookeeper]=/opt/zookeeper/conf/zoo.cfg [kafka]=/opt/kafka/config/server.properties)
declare -A program=([zookeeper]=/opt/zookeeper/lib/zk-server [kafka]=/opt/kafka/libs/broker)
declare -A tls=([zookeeper]=/opt/zookeeper/conf/tls [kafka]=/opt/kafka/config/tls)
# setting[SERVICE:KEY]
declare -A pid config setting server_count

fail() {
  echo "$*" >&2
  exit 1
}

# Sets pid, config and setting. Servers in containers and those of quickstart.sh are other programs.
find_servers() {
  local number name service word words file line
  pid=([zookeeper]='' [kafka]='') config=() setting=() server_count=([zookeeper]=0 [kafka]=0)
  for file in /proc/[0-9]*/comm; do
    { read -r name < "$file"; } 2> /dev/null || continue
    case $name in java | zk-server | broker) ;; *) continue ;; esac
    number=${file//[!0-9]/}
    [ "/proc/$number/ns/pid" -ef /proc/self/ns/pid ] || continue
    { mapfile -d '' -t words < "/proc/$number/cmdline"; } 2> /dev/null || continue
    case "$name ${words[*]} " in
      */target/quickstart/* | *' --check '* | *' --value '* | *four-letter-word\ * | "$name  " | 'zk-server zk-doctor '*) continue ;;
      zk-server* | java*.QuorumPeerMain\ * | java*.ZooKeeperServerMain\ *) service=zookeeper ;;
      broker* | java*\ kafka.Kafka\ *) service=kafka ;;
      *) continue ;;
    esac
    for word in "${words[@]}"; do
      [ "$word" != --override ] || break
      file=$word
    done
    [[ $file == /* ]] || file=$(readlink "/proc/$number/cwd")/$file
    [[ $file != */../* ]] || file=$(realpath -m "$file")
    pid[$service]=$number config[$service]=$file server_count[$service]=$((server_count[$service] + 1))
  done
  for service in zookeeper kafka; do
    if [ -z "${config[$service]:-}" ] && [ -s "$state/$service.config" ]; then config[$service]=$(< "$state/$service.config"); fi
    if [ -z "${config[$service]:-}" ] || [ "${config[$service]}" -ef "${default_config[$service]}" ]; then
      config[$service]=${default_config[$service]}
    fi
    while IFS= read -r line; do setting[$service:${line%%=*}]=${line#*=}; done < <(read_properties "${config[$service]}")
  done
  [ -n "${setting[zookeeper:dynamicConfigFile]:-}" ] || return 0
  while IFS= read -r line; do
    setting[zookeeper:${line%%=*}]=${line#*=}
  done < <(read_properties "${setting[zookeeper:dynamicConfigFile]}")
}

zookeeper_data() { echo "${setting[zookeeper:dataDir]:-/opt/zookeeper_data}"; }

# Prints the data folders, one a line.
data_folders() { # service
  if [ "$1" = zookeeper ]; then
    printf '%s\n' "$(zookeeper_data)" ${setting[zookeeper:dataLogDir]:+"${setting[zookeeper:dataLogDir]}"}
  else
    local default=/opt/kafka_data
    # A broker whose file names no folder has used Apache's default.
    [ ! -s "${config[kafka]}" ] || [ ! -e /tmp/kafka-logs/meta.properties ] || default=/tmp/kafka-logs
    tr , '\n' <<< "${setting[kafka:log.dirs]:-${setting[kafka:log.dir]:-$default}}" | sed 's/^ *//; s/ *$//; /^$/d'
  fi
}

# Prints a file with data in the folders of standard input. A ZooKeeper that has never served has only snapshot.0.
find_data() {
  local folder folders file
  mapfile -t folders
  for folder in "${folders[@]}"; do
    for file in "$folder"/version-2/{log.*,snapshot.[1-9a-f]*} "$folder"/meta.properties "$folder"/*-[0-9]*/*.log; do
      [ ! -e "$file" ] || { echo "$file"; return; }
    done
  done
}

myid() { { tr -d ' \t\r\n' < "$(zookeeper_data)/myid"; } 2> /dev/null || true; }

stored_broker_value() { # key of meta.properties
  local folder
  data_folders kafka | while IFS= read -r folder; do read_properties "$folder/meta.properties"; done | sed -n "s/^$1=//p" | sed -n 1p
}

broker_id() {
  local id=${setting[kafka:broker.id]:--1}
  if [[ $id =~ ^[0-9]+$ ]]; then echo "$id"; else stored_broker_value broker.id; fi
}

# Prints HOST:PORT of ZooKeeper's port without TLS, or nothing.
zookeeper_address() {
  local host=${setting[zookeeper:clientPortAddress]:-} port=${setting[zookeeper:clientPort]:-} line
  if [ -z "$port" ]; then
    line=${setting[zookeeper:server.$(myid)]:-}
    [[ $line == *\;* ]] || return 0
    line=${line#*;} port=${line##*:}
    [[ $line != *:* ]] || host=${line%:*}
  fi
  case $host in '' | 0.0.0.0 | :: | '[::]') host=127.0.0.1 ;; esac
  echo "$host:$port"
}

# Prints the path below which the brokers keep their znodes, or nothing.
chroot_path() {
  local connect=${setting[kafka:zookeeper.connect]:-}
  [[ $connect != */* ]] || echo "/${connect#*/}"
}

# Prints the user of the running server, or else the one that wrote its data.
user_of() { # service
  local file
  if [ -n "${pid[$1]}" ]; then
    id -nu "$(awk '/^Uid:/ { print $3 }' "/proc/${pid[$1]}/status")"
  elif [ -s "$state/$1.user" ]; then
    cat "$state/$1.user"
  else
    file=$(data_folders "$1" | find_data)
    if [ -n "$file" ]; then stat -c %U "$file"; else echo "$1"; fi
  fi
}

# Whether the unit of this name runs the server, with a program of /opt.
is_managed() { # service
  local folder
  IFS= read -r -d '' folder < "/proc/${pid[$1]}/cmdline" || return 1
  folder=${folder%/*}
  [ "$folder" -ef /opt/zookeeper/lib ] || [ "$folder" -ef /opt/kafka/libs ] || return 1
  [ "$(systemctl show --property=MainPID --value "$1")" = "${pid[$1]}" ]
}

# Whether the file is missing, or is the unchanged sample of the package.
is_unconfigured() { # service
  local file=${config[$1]} sum
  [ -e "$file" ] || return 0
  sum=$(md5sum < "$file")
  [[ $(dpkg-query --show --showformat '${Conffiles}' $package 2> /dev/null) == *" $file ${sum%% *}"* ]]
}

config_checksum() { sha256sum < "${config[$1]}"; }

# Whether a running server has another program or configuration than a start would give it.
needs_restart() { # service
  [ -n "${pid[$1]}" ] || return 1
  [ "/proc/${pid[$1]}/exe" -ef "${program[$1]}" ] && is_managed "$1" || return 0
  [ -e "$state/$1.started" ] && [ "$(< "$state/$1.started")" != "$(config_checksum "$1")" ]
}

# Prints the variables with Java's options of the running server, one a line.
java_variables() { # service
  [ ! -e "/proc/${pid[$1]}/environ" ] || tr '\0' '\n' < "/proc/${pid[$1]}/environ" | grep -E '^(KAFKA_OPTS|(SERVER_)?JVMFLAGS|JAVA_TOOL_OPTIONS)=' || true
}
