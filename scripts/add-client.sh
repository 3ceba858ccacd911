#!/usr/bin/env bash
# Makes a certificate for a client of a cluster that deploy.sh has secured, and grants it a topic.
set -euo pipefail
export LC_ALL=C
unset CDPATH

usage() {
  cat <<'TEXT'
usage: add-client.sh [[USER@]HOST] NAME TOPIC [--read | --write] [--group GROUP]
       add-client.sh [[USER@]HOST] NAME --renew
Makes a certificate for User:CN=NAME, which may then create, write and read TOPIC. Another run adds a topic, and renews a
certificate that ends within 30 days. The client's folder also gets settings for Java and librdkafka, and a Python example.
  HOST               any machine of the cluster (default: the first that deploy.sh has recorded)
  --read, --write    grants only that
  --renew            only renews the certificate, and grants nothing
  --group GROUP      the consumer group that it may join (default: NAME)
  --keys DIR         the folder of the certificates (default: keys of this checkout)
  --ssh-config FILE  ssh's configuration, in the place of ~/.ssh/config
TEXT
}

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
# shellcheck source=scripts/setup.sh
. "$root/scripts/setup.sh"
# shellcheck source=scripts/deploy/ssh.sh
. "$root/scripts/deploy/ssh.sh"
# shellcheck source=scripts/deploy/keys.sh
. "$root/scripts/deploy/keys.sh"
# shellcheck source=scripts/deploy/client_files.sh
. "$root/scripts/deploy/client_files.sh"

keys=$root/keys group='' reads=no writes=no renews=no words=()
while [ $# -gt 0 ]; do
  case $1 in
    --keys=* | --group=* | --ssh-config=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
  esac
  case $1 in
    --read) reads=yes ;;
    --write) writes=yes ;;
    --renew) renews=yes ;;
    --keys | --group | --ssh-config)
      [[ -n ${2:-} && $2 != --* ]] || fail "$1 needs a value" 2
      case $1 in
        --keys) keys=$(realpath -m -- "$2") ;;
        --group) group=$2 ;;
        --ssh-config) ssh_options=(-F "$2") ;;
      esac
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    -*) fail "unknown option $(printf %q "$1"). --help lists the options" 2 ;;
    *) words+=("$1") ;;
  esac
  shift
done
[ $renews = no ] || [ "$reads$writes$group" = nono ] || fail "--renew changes no rights, so it takes no --read, --write or --group" 2
[ $renews = no ] || words+=('')
case ${#words[@]} in
  2) recall_machines ;;
  3) add_machine "${words[0]}" stays ;;
esac
[ ${#names[@]} != 0 ] || { usage >&2; exit 2; }
find_cluster_folder
[ $reads$writes != nono ] || reads=yes writes=yes
name=${words[-2]} topic=${words[-1]} group=${group:-${words[-2]}}
check_client_name "$name"
[[ $renews = yes || $topic =~ ^[A-Za-z0-9._-]{1,249}$ ]] || fail "a topic's name has at most 249 letters, digits and . _ -" 2

prepare_ssh
connect 0
declare -A setting
while IFS='=' read -r key value; do setting[$key]=$value; done < <(call 0 print_secured_lines)
[ "${setting[ssl.keystore.location]:-}" = /opt/kafka/config/tls/server.pem ] && [ -n "${setting[authorizer.class.name]:-}" ] &&
  [[ ,${setting[advertised.listeners]:-} =~ ,SSL://([^,]+) ]] ||
  fail "${names[0]} has not been secured by deploy.sh --secure. For other clusters see docs/reference/acls.md"
address=${BASH_REMATCH[1]}
[ "${setting[authorizer.dry.run]:-}" != true ] ||
  echo "The move to TLS is not complete: ACLs are not enforced until deploy.sh --secure has closed the other ports." >&2
trusted=$(call 0 print_authorities kafka)
own=$(cat "$keys"/{,users/}authority.pem 2> /dev/null) && [[ $trusted == *"$own"* ]] ||
  fail "${names[0]} does not trust the authorities in $keys. Name the cluster's folder with --keys, or run deploy.sh --secure again"
[[ ";${setting[super.users]:-};" != *";User:CN=$name;"* ]] || fail "User:CN=$name is a super user, and may do everything. Choose another name"

collect_revocations
[ $renews = no ] || [ -e "$keys/users/$name/client.pem" ] || { is_known_client "$name" && [ ! -e "$keys/users/.removed/$name" ]; } ||
  fail "$keys has no client $name. To add it, name its topic in the place of --renew"
record_serial "$name"
"$root/scripts/secure.sh" --users "$keys" "$name"
record_serial "$name"
# While the authority changes, a broker may show a certificate of either one. ZooKeeper's file has both, and none for clients.
[ "$trusted" = "$own" ] || call 0 print_authorities zookeeper > "$keys/users/$name/authority.pem"

folder=$keys/users/$name
servers=$(bootstrap_servers "${names[0]}" "$address")
librdkafka_settings "$folder" "$servers" > "$folder/librdkafka.conf"
if [ $renews = yes ]; then
  echo "User:CN=$name keeps its rights. Its certificate in $folder ends on $(openssl x509 -in "$folder/client.pem" -noout -enddate | cut -d= -f2)."
  exit 0
fi

# Prints a line such as "WRITE on TOPIC orders" for each right in the output of kafka-acls.sh.
list_rights() {
  awk -F '[=,]' -v user="principal=User:CN=$name," '/ResourcePattern/ { resource = $2 " " $4 }
    index($0, user) && /=ALLOW/ { print $7 " on " resource }' "$work/output" | sort -u
}

call 0 run_acls "$address" --list > "$work/output" 2>&1 || fail "the ACLs cannot be read: $(cat "$work/output")"
former_rights=$(list_rights)
grant=(--add "--allow-principal=User:CN=$name" "--topic=$topic")
[ $writes = no ] || grant+=(--producer)
[ $reads = no ] || grant+=(--consumer "--group=$group")
call 0 run_acls "$address" "${grant[@]}" > "$work/output" 2>&1 || fail "the ACLs were not added: $(cat "$work/output")"
added_rights=$(list_rights | comm -23 - <(echo "$former_rights"))
[ -z "$former_rights" ] || [ -z "$added_rights" ] ||
  echo "Note: This has widened the rights of $name by ${added_rights//$'\n'/, }. To renew only its certificate, use --renew."

# The user may have turned the example into a program.
[ -e "$folder/example.py" ] || python_example "$servers" "$topic" "$group" $writes $reads > "$folder/example.py"

tools=$(printf %q "$(realpath --relative-base=. "$root/scripts")")
shown=$(printf %q "$(realpath --relative-base=. "$folder")")
file=$shown/client.properties
echo "User:CN=$name has its certificate in $folder. On another machine, correct the paths in client.properties and librdkafka.conf."
echo "  python3 $shown/example.py"
echo "  kcat -F $shown/librdkafka.conf -L -t $topic"
[ $writes = no ] || echo "  $tools/kafka-console-producer.sh --bootstrap-server $address --producer.config $file --topic $topic"
[ $reads = no ] || echo "  $tools/kafka-console-consumer.sh --bootstrap-server $address --consumer.config $file --topic $topic --group $(printf %q "$group") --from-beginning"
[ $reads = no ] || echo "  $tools/kafka-browse.sh --bootstrap-server $address --command-config $file"
"$root/scripts/kafka-topics.sh" --version > /dev/null 2>&1 || echo "The tools in $tools are not built for this machine yet. Build them with: $tools/package.sh tools"
