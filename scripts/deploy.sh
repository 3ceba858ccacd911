#!/usr/bin/env bash
# Sets up and changes a cluster over ssh. Each machine runs a ZooKeeper server and a broker.
# The program deploy-planner of the package gathers the facts and decides. This script carries out its steps.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set -euo pipefail
export LC_ALL=C
unset CDPATH

usage() {
  cat <<'TEXT'
usage: deploy.sh [[USER@]HOST]... [OPTION]...
Installs both services on these machines and starts them. In a running cluster it upgrades one machine at a time, or
replaces Apache's servers. It keeps data and your lines in the configuration, and continues an interrupted run.
A new cluster gets TLS and ACLs. An existing one stays open or secured.
  HOST                  a machine with Debian or Raspberry Pi OS, by the name that the others and the clients use.
                        Name all machines of the cluster, or none for those of the previous run
  --status              prints the roles of all servers and the doctor's verdict. It changes nothing, and needs no password of sudo
  --dry-run             builds the package if it is missing, checks the machines and prints the plan
  --verbose             prints each step, as logs/deploy.log has it
  --set KEY=VALUE       checks a setting of ZooKeeper or the brokers, and applies it on one machine at a time. May be repeated
  --unset KEY           removes a setting in the same way
  --accept-loss         with --set or --unset: applies a change although it deletes many records
  --backup DIR          adds ids, settings, keys, znodes, ACLs, offsets and the new records to a backup on this computer
  --restore DIR         restores such a backup onto machines without data, which have their former names
  --keep COUNT          with --backup: removes all runs but the newest COUNT and the newest complete one
  --prune               with --keep: only removes runs. It needs neither the cluster nor free space
  --skip-records REGEX  with --backup: saves these topics without their records
  --list, --verify      with --backup: lists the runs, or reads one of them whole, and adds none
  --run NUMBER          with --restore or --verify: takes this run in the place of the newest
  --open                founds a cluster without TLS and ACLs. Any program that reaches it can read and change all data
  --secure              turns TLS and ACLs on in an existing cluster, closes its data to other users, and renews the certificates
  --close-plaintext     with --secure: closes the ports without TLS and enforces ACLs, even if that cuts clients off
  --new-authority       with --secure: lets the servers also trust a new authority, if the folder of the keys is lost
  --drop-old-authority  with --secure: lets the servers use and trust only that new authority
  --notify URL          posts lasting faults to a topic of ntfy, or to a Slack-style webhook. "-" reads the URL, and "off" ends this
  --add HOST            adds a machine and gives it replicas. Repeat the option for each new machine
  --remove HOST         moves all replicas away from a machine, takes it out of the cluster, and deletes its private keys
  --remove-client NAME  revokes a certificate of add-client.sh, and removes its ACLs
  --accept-system-disk  lets a new card or a restore keep data on the system's disk, where the cluster has a separate one
  --reset-clones        gives each machine with a copy of another one's card its own ids and data
  --back-to-apache      removes the package and starts Apache's servers again, one machine at a time. Stop the producers first
  --uninstall           stops the cluster and removes the package. Data and configuration stay
  --new-cluster         founds a cluster on empty machines that were a part of another one
  --keys DIR            the folder of the certificates (default: keys of this checkout)
  --packages DIR        takes zookeeper-kafka_ARCHITECTURE.deb from DIR. Only an old package without deploy-planner needs a build
  --ssh-config FILE     ssh's configuration, in the place of ~/.ssh/config
  --wait SECONDS        the longest wait for servers, replicas and repairs at each restart (default: 900)
exit code: 0 done, 1 refused or failed, 2 wrong arguments, 3 --secure would cut clients off
           with --status: 0 if all servers serve and no finding is an error, and else 1
TEXT
}

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
for part in deploy/{ssh,output,packages,keys,client_files,machine/backup,backup_runs,backup,restore,steps,verdict,status} setup; do
  # shellcheck disable=SC1090 # each is checked by itself
  . "$root/scripts/$part.sh"
done

dry_run=no keys=$root/keys packages='' wait_seconds=900 removed_client='' joining=() leaving=()
# The options for the planner, and those that add-client.sh needs too.
wishes=() changes=() consents=() choices=() repeated_options=
accepts_system_disk=no wants_status=no wants_open=no is_recalled=no backup='' backup_option='' changed_keys=' '

is_wished() { [[ " ${wishes[*]} " == *" $1 "* ]]; }

add_change() { # --set|--unset, its value
  local key=${2%%=*}
  [[ $key =~ ^(zookeeper:)?[A-Za-z0-9][A-Za-z0-9._-]*$ ]] || fail "$1 needs a key of letters, digits and . _ -" 2
  [[ $1 = --unset || $2 == *=* ]] || fail "write --set $key=VALUE" 2
  [[ $1 = --set || $2 != *=* ]] || fail "write --unset $key, without a value" 2
  [[ $2 != *[[:cntrl:]]* ]] || fail "the value of $key has a line break or another control character" 2
  [[ $changed_keys != *" $key "* ]] || fail "$key is named twice" 2
  changes+=("$1 $2") changed_keys+="$key "
}

# The address is a secret, so no message repeats it.
set_notified_address() { # URL|-|off
  local address=$1
  [ "$address" != - ] || IFS= read -r -s -p 'Address for notifications: ' address || true
  # A pasted address may have quotes, blanks, or the marks of a file from Windows around it.
  [[ ! ${address#$'\xef\xbb\xbf'} =~ ^[[:space:]\"\'\<]*(.*[^[:space:]\"\'\>]) ]] || address=${BASH_REMATCH[1]}
  [[ $address =~ ^[[:graph:]]+$ && $address != --* ]] || fail "--notify needs an address without spaces, or off" 2
  wishes+=("--notify $address")
}

while [ $# -gt 0 ]; do
  case $1 in
    --keys=* | --packages=* | --ssh-config=* | --wait=* | --add=* | --remove=* | --remove-client=* | --set=* | --unset=* | --backup=* | --restore=*)
      set -- "${1%%=*}" "${1#*=}" "${@:2}"
      ;;
  esac
  case $1 in
    --status) wants_status=yes ;;
    --open) wants_open=yes ;;
    --dry-run) dry_run=yes ;;
    --verbose) is_verbose=yes ;;
    --accept-loss) consents=("$1") ;;
    --accept-system-disk) accepts_system_disk=yes ;;
    --notify) set_notified_address "${2:-}"; shift ;;
    --notify=*) set_notified_address "${1#*=}" ;;
    --secure | --close-plaintext | --new-authority | --drop-old-authority | --back-to-apache | --uninstall | --new-cluster | --reset-clones) wishes+=("$1") ;;
    --keys | --packages | --ssh-config | --wait | --add | --remove | --remove-client | --set | --unset | --backup | --restore)
      [[ -n ${2:-} && $2 != --* ]] || fail "$1 needs a value" 2
      case $1 in
        --keys) keys=$(realpath -m -- "$2") repeated_options+=" $1 $(printf %q "$2")" ;;
        --packages) packages=$(realpath -m -- "$2") ;;
        --ssh-config) ssh_options=(-F "$2") repeated_options+=" $1 $(printf %q "$2")" ;;
        --wait) wait_seconds=$2 ;;
        --set | --unset) add_change "$1" "$2" ;;
        --backup | --restore)
          [ -z "$backup" ] || fail "--backup and --restore need a run of their own" 2
          [[ ! $2 =~ ^(~|[^/]*:) ]] || fail "$1 needs a folder of this computer, without a host or a ~ that the shell has not expanded" 2
          backup=$(realpath -m -- "$2") backup_option=$1
          ;;
        --add) joining+=("$2") ;;
        --remove) leaving+=("$2") ;;
        --remove-client)
          [ -z "$removed_client" ] || fail "remove one client at a time" 2
          check_client_name "$2"
          removed_client=$2 wishes+=("$1 $2")
          ;;
      esac
      shift
      ;;
    --list | --verify | --prune) backup_query+=$1 ;;
    --keep | --run | --skip-records) set_run_option "$1" "${2:-}"; shift ;;
    --keep=* | --run=* | --skip-records=*) set_run_option "${1%%=*}" "${1#*=}" ;;
    -h | --help) usage; exit 0 ;;
    -*) fail "unknown option $(printf %q "$1"). --help lists the options" 2 ;;
    *) add_machine "$1" stays ;;
  esac
  shift
done

[ ${#consents[@]} = 0 ] || [ ${#changes[@]} != 0 ] || fail "--accept-loss needs --set or --unset" 2
[ $wants_open = no ] || ! is_wished --secure || fail "--open and --secure contradict each other. Leave out one of them" 2
other_options=${joining[*]}${leaving[*]}${wishes[*]}
[ ${#changes[@]} = 0 ] || [ -z "$other_options${backup_option#--restore}" ] || [ "$other_options$backup_option" = --secure--restore ] ||
  fail "--set and --unset need a run of their own" 2
[ -z "$backup" ] || [ -z "${other_options#--secure}" ] || fail "--backup and --restore need a run of their own" 2
[ $wants_status = no ] || [ -z "$other_options$backup${changes[*]}" ] || fail "--status needs a run of its own" 2
check_run_options
[ -z "$backup" ] || find_last_run
[ -z "$backup_query" ] || answer_backup_query
case $backup_option in
  --backup) check_backup_folder; wishes+=(--backup) ;;
  --restore) open_backup; wishes+=("--restore $restored_id") ;;
esac

if [ ${#names[@]} = 0 ] && [ "$backup_option" = --restore ]; then
  while IFS= read -r target; do add_machine "$target" stays; done < "$last_run/targets"
elif [ ${#names[@]} = 0 ]; then
  is_recalled=yes
  recall_machines "${joining[@]}" "${leaving[@]}"
  for n in "${!leaving[@]}"; do leaving[n]=$(recall_target "${leaving[n]}"); done
fi
[ ${#names[@]} != 0 ] || [ -z "$other_options$backup${changes[*]}${wants_status#no}" ] || fail "$keys knows no cluster yet, so name its machines" 2
[ ${#names[@]} != 0 ] || { usage >&2; exit 2; }
find_cluster_folder
[ $wants_status = no ] || { report_status; exit; }
for target in "${joining[@]}"; do add_machine "$target" joins; done
remaining=("${names[@]}")
for target in "${leaving[@]}"; do add_machine "$target" leaves; done

is_removal() { is_wished --back-to-apache || is_wished --uninstall; }
# The names may be missing only because a variable of the caller is empty.
! is_removal || [ $is_recalled = no ] || fail "--back-to-apache and --uninstall need the names of the machines: ${targets[*]}" 2
[[ $wait_seconds =~ ^[1-9][0-9]{0,8}$ ]] || fail "--wait needs a number of seconds, such as 900" 2
for option in --close-plaintext --new-authority --drop-old-authority; do
  ! is_wished $option || is_wished --secure || fail "$option needs --secure" 2
  ! is_wished $option || [ -z "${joining[*]}${leaving[*]}$removed_client" ] || fail "$option needs a run of its own" 2
done
! is_removal || [ $((${#wishes[@]} + ${#joining[@]} + ${#leaving[@]})) = 1 ] || fail "--back-to-apache and --uninstall need a run of their own" 2
[ ${#leaving[@]} -le 1 ] || fail "remove one machine at a time" 2
[ ${#leaving[@]} = 0 ] || [ ${#remaining[@]} -ge 3 ] || fail "at least three machines must remain. Name another one with --add" 2
[ ${#remaining[@]} != 2 ] || is_wished --uninstall || fail "two machines stop when either one fails. Name one, or three or more" 2
[ -z "$removed_client" ] || is_known_client "$removed_client" || fail "$keys has no client $removed_client. See its folder users, or name the cluster's folder with --keys"

prepare_ssh
open_log
heading "Checking ${names[*]} (log: $(realpath --relative-base=. "$log"))"
for n in "${!names[@]}"; do
  if [ "${parts[n]}" = leaves ] && ! run_ssh "$n" true < /dev/null; then
    report "${names[n]}" "it does not answer, so it leaves without any change to it"
  elif is_wished --backup && is_off "$n"; then
    absent_machines+=("${names[n]}")
  elif [ -n "$removed_client" ] && is_off "$n"; then
    say "A revocation needs all machines. Until ${names[n]} is back or removed, take the client's rights away for each of its topics:" \
      "  scripts/kafka-acls.sh --bootstrap-server HOST:9093 --command-config $(printf %q "$keys/client/client.properties") \\" \
      "    --remove --force --allow-principal User:CN=$removed_client --producer --consumer --topic TOPIC --group GROUP"
    fail_for_ssh "$n" "$work/ssh.errors"
  else
    connect "$n"
    inspect_system "$n"
    progress "$n" "${fact[$n.architecture]:-unknown architecture}, ${fact[$n.version]:-no package}"
  fi
done
[ ${#absent_machines[@]} != ${#names[@]} ] || fail_for_ssh "$n" "$work/ssh.errors"
find_packages
stop_for_problems
build_packages
for n in "${!sudo_commands[@]}"; do
  # sudo may have forgotten its password since the first check.
  [ "${sudo_commands[n]}" != 'sudo -n' ] || [ -t 0 ] || connect "$n"
done
send_planners
send_open_option
run_plan

if is_removal; then
  heading "The package is removed. The data and your configuration files are still on the machines"
  say "Notifications are off, and a later installation needs --notify again."
  is_wished --uninstall || say "Apache's servers run on all machines, and all replicas are in sync."
  exit 0
fi
if is_wished --backup; then
  report_backup
  exit 0
fi

[ ${#leaving[@]} = 0 ] || withdraw_keys ${#remaining[@]}

has_errors=no
print_verdict || has_errors=yes
print_addresses
if is_wished --restore; then
  call 0 has_notifier || say "Notifications are off. To get alerts, run this with --notify URL."
  [ $has_missed_records = no ] || fail "the cluster serves the backup of $(< "$last_run/time"), but that backup has missed records: see above"
  heading "The backup of $(< "$last_run/time") is restored"
fi
[ ! -s "$work/clients" ] || { print_clients; exit 3; }

[ $is_takeover = no ] || heading "Apache's servers are replaced, and all replicas are in sync"
# The plan has waited for all servers and replicas, so an error in the user's settings is not a failure of this run.
[ $has_errors = no ] || say "The command is done. Correct the errors that the doctor has found."
