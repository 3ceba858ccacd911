#!/usr/bin/env bash
# Makes an authority for a lab or a small cluster, a certificate for each machine, and the lines that turn TLS on in both
# configuration files. Another run keeps what there is, adds new names, and renews what ends within 30 days.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set -Eeuo pipefail
umask 077
export LC_ALL=C
unset CDPATH

fail() { # exit status, sentence
  printf 'secure.sh: %s\n' "$2" >&2
  exit "$1"
}
trap 'fail 1 "line $LINENO failed: $BASH_COMMAND"' ERR

# A text as one word of a shell command.
shell_word() {
  case $1 in
    '' | *[!A-Za-z0-9_./:,@%+=-]*) printf "'%s'" "$(printf %s "$1" | sed "s/'/'\\\\''/g")" ;;
    *) printf %s "$1" ;;
  esac
}

# A text as the value of a line that Java reads as properties.
property_value() {
  local unit units
  units=$(printf %s "$1" | iconv -f UTF-8 -t UTF-16BE | od -An -v -tx1 | tr -d ' \n' | sed 's/..../& /g')
  for unit in $units; do
    case $unit in
      005c) printf '\\\\' ;;
      00[2-7]?) printf %b "\\x${unit#00}" ;;
      *) printf '\\u%s' "$unit" ;;
    esac
  done
}

check_path() { # its role, path
  case $2 in '' | *[[:cntrl:]]*) fail 2 "$1 is empty or has a control character" ;; esac
  printf %s "$2" | iconv -f UTF-8 -t UTF-16BE > /dev/null 2>&1 || fail 2 "$1 is not text in UTF-8"
}

is_ipv4() {
  local byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
  [[ $1 =~ ^$byte\.$byte\.$byte\.$byte$ ]]
}

is_ipv6() {
  local address=$1 group='[0-9A-Fa-f]{1,4}' groups
  if is_ipv4 "${address##*:}"; then address=${address%:*}:0:0; fi
  [[ $address =~ ^($group:){7}$group$ ]] && return
  IFS=' ' read -ra groups <<< "${address//:/ }"
  [[ $address =~ ^($group(:$group)*)?::($group(:$group)*)?$ ]] && [ ${#groups[@]} -le 7 ]
}

check_name() {
  local label='[A-Za-z0-9_][A-Za-z0-9_-]{0,62}'
  if is_ipv4 "$1" || is_ipv6 "$1"; then
    return
  elif [[ $1 =~ ^[^:]+:[0-9]+$ ]]; then
    fail 2 "$1 has a port: write only ${1%:*}"
  elif [[ $1 == *:* || $1 =~ ^[0-9]+\.[0-9.]*$ ]]; then
    fail 2 "$1 is not an address"
  elif ! [[ $1 =~ ^$label(\.$label)*\.?$ && ${#1} -le 254 ]]; then
    fail 2 "$1 is not the name of a machine"
  fi
}

prefix=/opt for_users=no
usage() {
  cat <<'TEXT'
usage: secure.sh [--prefix DIR] FOLDER HOST...
       secure.sh --users FOLDER [NAME]...
  FOLDER          gets the authority, a folder for each machine, and one for its clients. Keep it safe
  HOST            a machine's name, as the others reach it. More names and addresses follow after commas: pi1,192.168.1.11
  --prefix DIR    where zookeeper/ and kafka/ are on the machines (default: /opt)
  --users         makes a second authority in FOLDER/users, and a client's certificate of it for each NAME
TEXT
}
case ${1:-} in
  -h | --help) usage; exit 0 ;;
  --prefix) [ $# -ge 2 ] || fail 2 "--prefix needs a folder"; prefix=$2; shift 2 ;;
  --users) for_users=yes; shift ;;
esac
[ $# -ge 2 ] || [ $for_users:$# = yes:1 ] || { usage >&2; exit 2; }
for name in "$@"; do
  case $name in -*) printf 'secure.sh: unknown option %q\n' "$name" >&2; usage >&2; exit 2 ;; esac
done
for host in "${@:2}"; do
  if [ $for_users = yes ]; then
    [[ $host =~ ^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$ && $host != authority.* ]] || fail 2 "$(printf %q "$host") is not the name of a client"
    continue
  fi
  case $host in
    '' | ,* | *[!A-Za-z0-9.:,_-]*) fail 2 "$(printf %q "$host") is not the name of a machine" ;;
  esac
  for name in ${host//,/ }; do check_name "$name"; done
done
command -v openssl > /dev/null || fail 1 "openssl is missing: sudo apt install openssl"
command -v iconv > /dev/null || fail 1 "iconv is missing: sudo apt install libc-bin"
check_path --prefix "$prefix"
[[ $prefix == /* ]] || fail 2 "--prefix must begin with /"
check_path FOLDER "$1"
mkdir -p "$1" || fail 1 "cannot make the folder $(shell_word "$1")"
folder=$(cd "$1" && pwd)
check_path FOLDER "$folder"
shift
if [ $for_users = yes ]; then
  [ -s "$folder/authority.pem" ] || fail 1 "$(shell_word "$folder") has no authority.pem: make the machines' certificates first"
  folder=$folder/users
  mkdir -p "$folder"
fi

# openssl works in a folder of its own, so that no path stands in its configuration.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
run_openssl() {
  (cd "$work" && openssl "$@") > "$work/output" 2>&1 || fail 1 "openssl $1 failed: $(cat "$work/output")"
}

# issue COMMON-NAME DAYS EXTENSIONS OPTION...: makes the files key and certificate in the folder of openssl.
# Certificates begin in 1970: a Raspberry Pi has no clock battery, and may start with any earlier date.
issue() {
  printf '%s\n' '[req]' 'distinguished_name = name' 'string_mask = utf8only' '[name]' '[policy]' 'commonName = supplied' \
    '[ca]' 'default_ca = own' '[own]' 'database = index' 'serial = serial' 'new_certs_dir = .' 'default_md = sha256' \
    'policy = policy' 'unique_subject = no' 'x509_extensions = extensions' '[extensions]' 'subjectKeyIdentifier = hash' "$3" \
    > "$work/config"
  : > "$work/index"
  run_openssl rand -hex -out random 15
  echo "01$(cat "$work/random")" > "$work/serial"
  run_openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out key
  run_openssl req -new -config config -key key -subj "/CN=$1" -out request
  run_openssl ca -batch -notext -config config -in request -startdate 700101000000Z -days "$2" -out certificate "${@:4}"
}

# An authority that ends leaves every machine without a certificate: it lasts as long as the machines.
# zk-server knows the certificates of this script by "authority of", and by the first two names of a machine.
if [ ! -s "$folder/authority.pem" ]; then
  # Premise: the folder has no authority yet. The key of an earlier one cannot be made again.
  [ ! -s "$folder/authority.key" ] ||
    fail 1 "$(shell_word "$folder") has authority.key, but no authority.pem: copy that file back from a machine, or name a new folder"
  name=${folder##*/}
  name=${name//[!A-Za-z0-9._-]/_}
  issue "authority of ${name:0:51}" 7300 $'basicConstraints = critical,CA:TRUE\nkeyUsage = critical,keyCertSign,cRLSign' \
    -selfsign -keyfile key
  cp "$work/key" "$folder/authority.key"
  cp "$work/certificate" "$folder/authority.pem"
fi

# certify FILE COMMON-NAME USAGES ALTERNATIVE-NAMES: key and certificate in one file
certify() {
  if [ "$(names_in "$1")" = "$4" ] && openssl x509 -in "$1" -noout -checkend $((30 * 86400)) > /dev/null &&
    openssl verify -no_check_time -CAfile "$folder/authority.pem" "$1" > /dev/null 2>&1; then
    return
  fi
  [ -s "$folder/authority.key" ] || fail 1 "$(shell_word "$1") needs a new certificate, and authority.key is not in the folder"
  issue "$2" 1095 "$(printf '%s\n' 'basicConstraints = CA:FALSE' 'keyUsage = critical,digitalSignature' \
    'authorityKeyIdentifier = keyid' "extendedKeyUsage = $3" "subjectAltName = $4")" \
    -cert "$folder/authority.pem" -keyfile "$folder/authority.key"
  if [ -e "$1" ]; then printf '%s has a new certificate, for %s.\n' "$(shell_word "$1")" "$4"; fi
  cat "$work/key" "$work/certificate" > "$1.new"
  mv "$1.new" "$1"
}

# The alternative names of a certificate, as openssl reads them. Empty if the file has none.
names_in() {
  { openssl x509 -in "$1" -noout -ext subjectAltName 2> /dev/null || :; } |
    sed -n '2 { s/IP Address:/IP:/g; s/ //g; /^[A-Za-z0-9.:,*_-]*$/p; }'
}

# machine_names FILE HOST: the alternative names that the certificate has, and the missing ones of this host
machine_names() {
  local name all
  all=$(names_in "$1")
  all=${all:-DNS:localhost,IP:127.0.0.1}
  for name in ${2//,/ }; do
    if is_ipv6 "$name"; then
      # An address of IPv6 has many spellings.
      [[ $(openssl x509 -in "$1" -noout -checkip "$name" 2> /dev/null || :) == *'does match'* ]] || all=$all,IP:$name
    else
      if is_ipv4 "$name"; then name=IP:$name; else name=DNS:${name%.}; fi
      [[ ,$all, == *,"$name",* ]] || all=$all,$name
    fi
  done
  echo "$all"
}

# The first name of a host, as it stands before a port.
address_of() {
  case ${1%%,*} in
    *:*) echo "[${1%%,*}]" ;;
    *) echo "${1%%,*}" ;;
  esac
}

# lines of zoo.cfg, and of server.properties
zookeeper_lines() {
  local tls=$prefix_value/zookeeper/conf/tls
  cat <<LINES
secureClientPort=2281
serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
clientPortAddress=127.0.0.1
admin.serverAddress=127.0.0.1
ssl.keyStore.location=$tls/server.pem
ssl.trustStore.location=$tls/authority.pem
sslQuorum=true
ssl.quorum.keyStore.location=$tls/server.pem
ssl.quorum.trustStore.location=$tls/authority.pem
kafka.protectedRoots=/
LINES
}
kafka_lines() {
  local tls=$prefix_value/kafka/config/tls
  cat <<LINES
listeners=SSL://:9093
advertised.listeners=SSL://$1:9093
security.inter.broker.protocol=SSL
ssl.client.auth=required
ssl.keystore.type=PEM
ssl.keystore.location=$tls/server.pem
ssl.truststore.type=PEM
ssl.truststore.location=$tls/authority.pem
zookeeper.connect=$connect
zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
zookeeper.ssl.client.enable=true
zookeeper.ssl.keystore.type=PEM
zookeeper.ssl.keystore.location=$tls/server.pem
zookeeper.ssl.truststore.type=PEM
zookeeper.ssl.truststore.location=$tls/authority.pem
LINES
}

client_lines() { # key store, trust store
  printf '%s\n' security.protocol=SSL ssl.keystore.type=PEM "ssl.keystore.location=$1" ssl.truststore.type=PEM "ssl.truststore.location=$2"
}

# Gives the authority of Kafka's clients to the apply.sh of each machine, whichever of the two was made first.
share_users_authority() { # the folder of the machines
  local script
  [ -s "$1/users/authority.pem" ] || return 0
  for script in "$1"/*/apply.sh; do
    [ ! -e "$script" ] || cp "$1/users/authority.pem" "${script%/*}/users-authority.pem"
  done
}

print_apply_steps() {
  cat <<'STEPS'
# Prints the last value of a key, or nothing.
read_value() { # configuration key
  [ -f "$1" ] || return 0
  read_file "$1" | tr -d '\r' | sed -e '/^[[:blank:]]*[#!]/d' -e ':join' -e '/\\$/ { N; s/\\\n[[:blank:]]*//; b join; }' |
    sed -n "s/[[:blank:]]*\$//; s/^[[:blank:]]*$2[[:blank:]]*[=:[:blank:]][[:blank:]]*//p" | tail -n 1
}

close_folders() { # service, configuration, the service's user if it is known
  case $1 in
    zookeeper) read_value "$2" dataDir; read_value "$2" dataLogDir ;;
    kafka) { read_value "$2" log.dirs; read_value "$2" log.dir; echo /tmp/kafka-logs; } | grep -m 1 . | tr , '\n' ;;
  esac | while read -r folder; do
    case $folder in
      '') ;;
      /*) [ ! -d "$folder" ] || close_data_folder "$1" "$folder" "${3:-$(stat -L -c %U "$folder")}" ;;
      *) printf 'The data folder %s has no absolute path. Close it yourself, with: chmod o= FOLDER\n' "$folder" ;;
    esac
  done
}

apply() { # service, configuration, lines, the trust store
  if [ ! -f "$2" ]; then
    printf '%s is missing: nothing to change\n' "$2" >&2
    return
  fi
  owner='' user=''
  if [ -d "$prefix/$1_data" ]; then
    owner=$(stat -L -c %u:%g "$prefix/$1_data") user=$(stat -L -c %U "$prefix/$1_data")
  fi
  read_file "$2" > "$next"
  copy_keys "$(dirname "$2")/tls" "$owner" .former "$PWD/server.pem" "$4"
  cut -d= -f1 "$3" | while read -r key; do
    sed -i "s/^[[:blank:]]*$(echo "$key" | sed 's/[.]/[.]/g')[[:blank:]]*=/# &/" "$next"
  done
  { echo; cat "$3"; } >> "$next"
  replace_file "$2" '' "${user:-$(id -u)}" < "$next"
  close_folders "$1" "$2" "$user"
  printf '%s has TLS.\n' "$2"
}

work=$(mktemp -d)
next=$work/next
trap 'rm -r "$work"' EXIT
zookeeper=$prefix/zookeeper/conf/zoo.cfg kafka=$prefix/kafka/config/server.properties

# ZooKeeper does not trust the authority of Kafka's clients, because its own clients can change the ACLs.
cat authority.pem > "$work/authority.pem"
[ ! -e users-authority.pem ] || cat users-authority.pem >> "$work/authority.pem"

# The broker keeps its chroot, and ZooKeeper protects that one in addition to those that it lists.
chroot=$(read_value "$kafka" zookeeper.connect | sed 's#^[^/]*##')
roots=$(read_value "$zookeeper" kafka.protectedRoots | tr -d '[:blank:]')
case ,$roots, in *,"${chroot:-/}",*) ;; *) roots=${roots:+$roots,}${chroot:-/} ;; esac
[ -f "$kafka" ] || echo "This machine has no broker. If yours have a chroot, add it to kafka.protectedRoots in $zookeeper." >&2
ROOTS=$roots awk '/^kafka.protectedRoots=/ { $0 = "kafka.protectedRoots=" ENVIRON["ROOTS"] } 1' zoo.cfg.tls > "$work/zoo.cfg"
CHROOT=$chroot awk '/^zookeeper.connect=[^\/]*$/ { $0 = $0 ENVIRON["CHROOT"] } 1' server.properties.tls > "$work/server.properties"

apply zookeeper "$zookeeper" "$work/zoo.cfg" "$PWD/authority.pem"
apply kafka "$kafka" "$work/server.properties" "$work/authority.pem"
STEPS
}

prefix_value=$(property_value "$prefix")
folder_value=$(property_value "$folder")
if [ $for_users = yes ]; then
  for name in "$@"; do
    mkdir -p "$folder/$name"
    certify "$folder/$name/client.pem" "$name" clientAuth DNS:client.invalid
    cp "$folder/../authority.pem" "$folder/$name/"
    client_lines "$folder_value/$name"/{client,authority}.pem > "$folder/$name/client.properties"
  done
  share_users_authority "${folder%/*}"
  exit 0
fi

file_functions=$(< "$(dirname "$(readlink -f "$0")")/deploy/machine/files.sh")
connect=
for host in "$@"; do connect=$connect${connect:+,}$(address_of "$host"):2281; done
for host in "$@"; do
  name=${host%%,*}
  mkdir -p "$folder/$name"
  store=$folder/$name/server.pem
  # A common name has at most 64 characters.
  if [ ${#name} -le 64 ]; then common_name=$name; else common_name=${name%%.*}; fi
  certify "$store" "$common_name" serverAuth,clientAuth "$(machine_names "$store" "$host")"
  if [ "$(names_in "$store" | tr -cd , | wc -c)" -gt "$(machine_names /dev/null "$host" | tr -cd , | wc -c)" ]; then
    printf '%s keeps names of earlier runs: it is for %s. To drop them, delete it and run this again.\n' \
      "$(shell_word "$store")" "$(names_in "$store")"
  fi
  cp "$folder/authority.pem" "$folder/$name/"
  zookeeper_lines > "$folder/$name/zoo.cfg.tls"
  kafka_lines "$(address_of "$host")" > "$folder/$name/server.properties.tls"
  cat > "$folder/$name/apply.sh" <<APPLY
#!/bin/sh
# Installs the certificate of $name, turns TLS on in the configuration of both services, and closes their data to other users.
# Earlier lines with the same keys become comments. Restart the services after that.
set -eu
cd "\$(dirname "\$0")"
prefix=$(shell_word "$prefix")
$file_functions

$(print_apply_steps)
APPLY
done
share_users_authority "$folder"

mkdir -p "$folder/client"
# No host has a name below .invalid, so no server takes this certificate for that of a member.
certify "$folder/client/client.pem" client clientAuth DNS:client.invalid
client_lines "$folder_value"/{client/client,authority}.pem > "$folder/client/client.properties"
cat > "$folder/client/zookeeper.cfg" <<LINES
zookeeper.client.secure=true
zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
zookeeper.ssl.keyStore.location=$folder_value/client/client.pem
zookeeper.ssl.trustStore.location=$folder_value/authority.pem
LINES

first=${1%%,*}
address=$(address_of "$1")
cat <<TEXT
$(shell_word "$folder") has a certificate for each machine. On each of them:
  scp -r $(shell_word "$folder/$first") $(shell_word "$address:tls") && ssh -t $first 'sudo sh tls/apply.sh && rm -r tls && sudo systemctl restart zookeeper kafka'
Clients:
  kafka-topics.sh --bootstrap-server $(shell_word "$address:9093") --command-config $(shell_word "$folder/client/client.properties") --list
  zkCli.sh -server $(shell_word "$address:2281") -client-configuration $(shell_word "$folder/client/zookeeper.cfg")
TEXT
