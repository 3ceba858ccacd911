#!/usr/bin/env bash
# Sets up, upgrades or secures a cluster over ssh. Each machine runs a ZooKeeper server and a broker.
set -euo pipefail
export LC_ALL=C
unset CDPATH

usage() {
  cat <<'TEXT'
usage: deploy.sh [USER@]HOST... [--secure] [--dry-run]
Installs both services on these machines and starts them. In a running cluster it upgrades one machine at a time, or
replaces Apache's servers. It keeps data and your lines in the configuration, and continues an interrupted run.
  HOST               a machine with Debian or Raspberry Pi OS, by the name that the others and the clients use
  --secure           turns TLS and ACLs on, or renews the certificates
  --dry-run          checks the machines and prints the plan
  --close-plaintext  with --secure: closes the ports without TLS even if clients use them
  --keys DIR         the folder of the certificates (default: keys of this checkout)
  --packages DIR     takes zookeeper-kafka_ARCHITECTURE.deb from DIR, and builds nothing
  --ssh-config FILE  ssh's configuration, in the place of ~/.ssh/config
  --wait SECONDS     the longest wait for servers and replicas after a restart (default: 900)
exit code: 0 done, 1 refused or failed, 2 wrong arguments, 3 clients still use the ports without TLS
TEXT
}

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
for part in setup deploy/{ssh,machine/properties,checks,packages,settings,rollout,report}; do
  # shellcheck disable=SC1090 # each is checked by itself
  . "$root/scripts/$part.sh"
done

secure=no dry_run=no close_plaintext=no keys=$root/keys packages='' wait_seconds=900 plain_clients=''
# Options that add-client.sh needs too.
repeated_options=
while [ $# -gt 0 ]; do
  case $1 in
    --keys=* | --packages=* | --ssh-config=* | --wait=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" ;;
  esac
  case $1 in
    --secure) secure=yes ;;
    --dry-run) dry_run=yes ;;
    --close-plaintext) close_plaintext=yes ;;
    --keys | --packages | --ssh-config | --wait)
      [[ -n ${2:-} && $2 != --* ]] || fail "$1 needs a value" 2
      case $1 in
        --keys) keys=$(realpath -m -- "$2") repeated_options+=" $1 $(printf %q "$2")" ;;
        --packages) packages=$(realpath -m -- "$2") ;;
        --ssh-config) ssh_options=(-F "$2") repeated_options+=" $1 $(printf %q "$2")" ;;
        --wait) wait_seconds=$2 ;;
      esac
      shift
      ;;
    -h | --help) usage; exit 0 ;;
    -*) fail "unknown option $(printf %q "$1"). --help lists the options" 2 ;;
    *) add_machine "$1" ;;
  esac
  shift
done
[ ${#names[@]} != 0 ] || { usage >&2; exit 2; }
[[ $wait_seconds =~ ^[1-9][0-9]{0,8}$ ]] || fail "--wait needs a number of seconds, such as 900" 2
[ $close_plaintext = no ] || [ $secure = yes ] || fail "--close-plaintext needs --secure" 2
[ ${#names[@]} != 2 ] || fail "two machines stop when either one fails. Name one, or three or more" 2

prepare_ssh
step "Checking ${names[*]}"
for n in "${!names[@]}"; do
  connect "$n"
  inspect "$n" $secure
  progress "$n" "${fact[$n.architecture]:-unknown architecture}, ${fact[$n.version]:-no package}"
done
check_cluster
find_packages
if [ ${#problems[@]} != 0 ]; then
  printf '%s\n' "${problems[@]}" >&2
  fail "nothing was changed"
fi
print_plan
[ $dry_run = no ] || exit 0

[ "$uses_keys" = no ] || make_keys
build_packages
send_packages
start_missing_servers
! has_outdated_servers || step "Updating one machine at a time"
roll "$lowest_stage"
[ $secure = no ] || move_to_tls
settle

status=0
print_verdict || status=1
print_addresses
if [ -n "$plain_clients" ]; then
  print_plain_clients
  exit 3
fi
[ $status = 0 ] || fail "the servers run, and the doctor has found an error"
