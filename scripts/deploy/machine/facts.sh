# shellcheck shell=bash
# Describes a machine in lines of KEY=VALUE, and changes nothing. A "problem" stops the deployment.

min_free_mb=500

problem() { echo "problem=$*"; }

print_facts() { # yes|no: whether TLS is wanted; the names of all machines
  local wants_tls=$1 name service version
  shift
  echo "identity=$(< /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/net)"
  if ! command -v dpkg > /dev/null || [ ! -d /run/systemd/system ] || ! command -v ss > /dev/null; then
    problem "it needs dpkg, ss and a running systemd, as Debian and Raspberry Pi OS have. For other systems see docs/install.md"
    return
  fi
  # A step of an interrupted run may still be at work.
  [ ! -e $lock ] || flock --shared $lock true
  find_servers
  echo "architecture=$(dpkg --print-architecture)"
  [[ $(uname -m) != armv6* ]] || problem "its processor is an ARMv6, and the programs need a Raspberry Pi 2 or later"
  version=$(getconf GNU_LIBC_VERSION)
  dpkg --compare-versions "${version#* }" ge 2.31 || problem "it has $version, and the programs need 2.31 (Debian 11) or later"
  [ -z "$(installed_version zookeeperd)" ] || problem "Debian's package zookeeperd conflicts with ours. See docs/migrate.md"
  echo "version=$(installed_version $package)"
  echo "checksum=$(cat "$state/package.sha256" 2> /dev/null)"
  echo "addresses=$(hostname -I 2> /dev/null)"
  for name in "$@"; do
    echo "address.$name=$({ getent ahostsv4 "$name" || getent hosts "$name" || true; } | awk 'NR == 1 { print $1 }')"
  done
  for service in zookeeper kafka; do print_service "$service" | sed "/^problem=/!s/^/$service./"; done
  check_ports "$wants_tls"
  check_space
}

installed_version() { # package
  { dpkg-query --show --showformat '${Status} ${Version}\n' "$1" 2> /dev/null || true; } | sed -n 's/.* ok installed //p'
}

print_service() { # service
  local file=${config[$1]} folder why
  echo "config=$file"
  ! is_unconfigured "$1" || echo unconfigured=yes
  if [ -f "$file" ] && grep -qaP '\x00' "$file"; then problem "$file is saved as UTF-16. Save it as UTF-8"; fi
  echo "data=$(data_folders "$1" | find_data)"
  echo "default_data=$(find_data <<< "/opt/$1_data")"
  while IFS= read -r folder; do
    [[ $folder =~ ^/[A-Za-z0-9/._+-]*$ ]] || problem "a unit cannot name $folder: it needs an absolute path of letters, digits and . _ + -"
    why=$(resolve_path "$folder" 2>&1) || problem "$why"
  done < <(data_folders "$1"; printf '%s\n' "$file" "${tls[$1]}" "/opt/$1/logs")
  [ "${server_count[$1]}" -le 1 ] || problem "${server_count[$1]} servers of $1 run here, and deploy.sh handles one"
  if [ -n "${pid[$1]}" ]; then
    if [ "$(< "/proc/${pid[$1]}/comm")" = java ]; then echo runs=apache; elif is_managed "$1"; then echo runs=unit; else echo runs=other; fi
    echo "user=$(user_of "$1")"
    ! needs_restart "$1" || echo needs_restart=yes
    is_managed "$1" || find_obstacles "$1" | sed 's/^/problem=/'
  fi
  [ ! -e "${tls[$1]}/authority.pem" ] || echo "trusts=$(sha256sum < "${tls[$1]}/authority.pem")"
  "print_$1"
}

# Prints the first key that matches, of any line KEY=VALUE of the service.
find_key() { # service pattern
  read_properties "${config[$1]}" | grep -E "^($2)" | sed -n '1s/=.*//p' || true
}

# A stage is a step of the move to TLS: see settings.sh. "own" stands for security that deploy.sh has not set up.
print_zookeeper() {
  local key own
  echo "id=$(myid)"
  echo "members=$(for key in "${!setting[@]}"; do
    [[ $key != zookeeper:server.* ]] || echo "${key#*:}=${setting[$key]// /}"
  done | sort -V | tr '\n' ' ')"
  [ -z "${pid[zookeeper]}" ] || echo "mode=$(ask_zookeeper Mode)"
  is_unconfigured zookeeper || [ -n "$(zookeeper_address)" ] || [ -z "${setting[zookeeper:secureClientPort]:-}" ] ||
    problem "${config[zookeeper]} has no clientPort, where deploy.sh asks for the replicas. Add one, with clientPortAddress=127.0.0.1"
  echo "port=${setting[zookeeper:clientPort]:-2181}"
  own=$(find_key zookeeper 'ssl|secureClientPort|dynamicConfigFile|server\..*;')
  if [ "${setting[zookeeper:ssl.quorum.keyStore.location]:-}" != "${tls[zookeeper]}/server.pem" ]; then
    echo "stage=${own:+own}" "own_key=$own" | tr ' ' '\n'
  elif [ "${setting[zookeeper:sslQuorum]:-}" != true ]; then
    echo stage=1
  elif [ "${setting[zookeeper:portUnification]:-}" = true ]; then
    echo stage=2
  else
    echo stage=3
  fi
}

# Prints HOST:PORT of one protocol in a list of listeners.
listener_of() { # protocol list
  tr , '\n' <<< "${2// /}" | sed -n "s#^$1://##p" | sed -n 1p
}

plain_listener() {
  local listeners=${setting[kafka:listeners]:-PLAINTEXT://${setting[kafka:host.name]:-}:${setting[kafka:port]:-9092}}
  listener_of PLAINTEXT "$listeners"
}

print_kafka() {
  local own plain advertised stored between=${setting[kafka:security.inter.broker.protocol]:-}
  stored=$(stored_broker_value broker.id)
  [ -z "$stored" ] || [ "$stored" = "$(broker_id)" ] ||
    problem "${config[kafka]} has broker.id=$(broker_id), and its data is that of broker $stored"
  [ -z "${setting[kafka:process.roles]:-}" ] || problem "${config[kafka]} is for KRaft, which this broker does not have"
  plain=$(plain_listener)
  advertised=$(listener_of PLAINTEXT "${setting[kafka:advertised.listeners]:-}")
  if [ -z "$advertised" ] && [ -n "${setting[kafka:advertised.host.name]:-}" ]; then
    advertised=${setting[kafka:advertised.host.name]}:${setting[kafka:advertised.port]:-${plain##*:}}
  fi
  printf '%s\n' "id=$(broker_id)" "cluster=$(stored_broker_value cluster.id)" "chroot=$(chroot_path)" "plain=$plain" \
    "advertised=$advertised" "advertised_tls=$(listener_of SSL "${setting[kafka:advertised.listeners]:-}")" \
    "super_users=${setting[kafka:super.users]:-}" "log_dir=${setting[kafka:log.dir]:-}" "page=${setting[kafka:metrics.http.port]:-}"
  own=$(find_key kafka '(zookeeper\.)?ssl\.|sasl\.|authorizer\.|listener\.|[a-z.]*listener\.name|listeners=(.*,|[^P]|.*:9093$)')
  if [ "${setting[kafka:ssl.keystore.location]:-}" != "${tls[kafka]}/server.pem" ] || [ -z "${setting[kafka:authorizer.class.name]:-}" ]; then
    echo "stage=${own:+own}" "own_key=$own" | tr ' ' '\n'
    return
  fi
  case ${plain:+plain}:${setting[kafka:authorizer.dry.run]:-false}:$between in
    plain:true:SSL) echo stage=2 ;;
    plain:true:*) echo stage=1 ;;
    :false:SSL) echo stage=3 ;;
    *) printf '%s\n' stage=own own_key=listeners ;;
  esac
}

# Prints why a unit cannot take the place of the running server.
find_obstacles() { # service
  local options option version folder=${config[$1]%/*}
  options=$({ tr '\0' '\n' < "/proc/${pid[$1]}/cmdline"; java_variables "$1" | cut -d= -f2- | tr ' ' '\n'; } |
    grep -E '^(--override|-D(zookeeper|jute|java\.security|javax\.net)\.)' | grep -vE '^-Dzookeeper\.(log|root\.logger|jmx)' | sort -u || true)
  for option in $options; do
    [ "$1" = zookeeper ] && grep -qsF -- "$option" "$folder"/{java.env,zookeeper-env.sh} ||
      echo "$1 runs with ${option%%=*}, which its unit would not have. Replace this server by hand: docs/migrate.md"
  done
  # Any user can run a process of this name. Root must not give that user the folders that its file names.
  while IFS= read -r folder; do
    runuser -u "$(user_of "$1")" -- test -w "$folder" ||
      echo "process ${pid[$1]} of $(user_of "$1") looks like $1, and cannot write $folder of its file. End it, or give it that folder"
  done < <(data_folders "$1")
  [ "$(< "/proc/${pid[$1]}/comm")" = java ] || return 0
  if [ "$1" = zookeeper ]; then
    version=$(ask_zookeeper 'Zookeeper version' | cut -d. -f1,2) option=3.6
  else
    version=$(find "/proc/${pid[$1]}/fd" -type l -printf '%l\n' 2> /dev/null | sed -n 's#.*/kafka_[0-9.]*-\([0-9]*\.[0-9]*\).*#\1#p' | sed -n 1p) option=2.7
  fi
  if [ -n "$version" ] && dpkg --compare-versions "$version" lt $option; then
    echo "Apache's $1 $version cannot be in one cluster with ours, which needs $option. On all machines, stop" \
      "the servers and copy their files to ${default_config[zookeeper]} and ${default_config[kafka]}. Then run this again"
  fi
}

check_ports() { # yes|no: whether TLS is wanted
  local -A ports=([zookeeper]="${setting[zookeeper:clientPort]:-2181}" [kafka]=$(plain_listener))
  local listening service port users line
  line=${setting[zookeeper:server.$(myid)]:-:2888:3888}
  [[ ! $line =~ :([0-9]+):([0-9]+) ]] || ports[zookeeper]+=" ${BASH_REMATCH[1]} ${BASH_REMATCH[2]}"
  ports[kafka]=${ports[kafka]##*:}
  [ "$1" = no ] || ports[zookeeper]+=' 2281' ports[kafka]+=' 9093'
  listening=$(ss -Hltnp)
  for service in zookeeper kafka; do
    for port in ${ports[$service]}; do
      users=$(awk -v port=":$port\$" -v own="pid=${pid[$service]}," '$4 ~ port && !index($0, own) { print $6; exit }' <<< "$listening")
      [[ $users =~ \"(.*)\",pid=([0-9]+) ]] || continue
      # An interrupted run may have restarted the server just now.
      [ "$(find_servers > /dev/null; echo "${pid[$service]}")" != "${BASH_REMATCH[2]}" ] || continue
      line="Stop that program"
      [[ $(readlink "/proc/${BASH_REMATCH[2]}/exe") != */target/quickstart/* ]] || line="Run scripts/quickstart.sh stop there"
      problem "port $port is taken by ${BASH_REMATCH[1]%%\"*} (process ${BASH_REMATCH[2]}). $line"
    done
  done
}

check_space() {
  local folder
  { printf '%s\n' /opt /var/lib; data_folders zookeeper; data_folders kafka; } | while IFS= read -r folder; do
    until [ -e "$folder" ]; do folder=$(dirname "$folder"); done
    df -Pm "$folder" | awk -v min=$min_free_mb 'NR == 2 && $4 < min { print "problem=the disk of " $6 " has " $4 " MB free, and needs " min }'
  done | sort -u
}

print_clock() { date +%s%3N; }
