# shellcheck shell=bash
# Answers --status. Sourced by deploy.sh, never run. scripts/deploy/planner/src/status.rs describes the lines of a machine.

# The limits for one machine. All machines are asked at once.
status_seconds=13 login_seconds=9

# Prints the settings of the administrator's client, with the key in them. It prints nothing if this computer has no such key.
print_owners_key() {
  local folder=$keys/client
  [ -r "$folder/client.pem" ] && [ -r "$keys/authority.pem" ] || return 0
  printf '%s\n' security.protocol=SSL ssl.{key,trust}store.type=PEM \
    "ssl.keystore.key=$(sed -n '/BEGIN.*KEY/,/END.*KEY/p' "$folder/client.pem" | join_pem_lines)" \
    "ssl.keystore.certificate.chain=$(sed -n '/BEGIN CERT/,/END CERT/p' "$folder/client.pem" | join_pem_lines)" \
    "ssl.truststore.certificates=$(join_pem_lines < "$keys/authority.pem")"
}

join_pem_lines() { tr -d '\r' | sed 's/$/\\n/' | tr -d '\n'; }

# Writes the lines of a machine to $work/NUMBER.status, or ssh's error to $work/NUMBER.errors. It asks the user nothing.
ask_machine() ( # number
  local n=$1 answer file=$work/$1.status deadline=$((SECONDS + status_seconds))
  # sudo may wait long for a name server, and the answer does not depend on it.
  # shellcheck disable=SC2016 # for the machine's shell
  local question='[ $UID = 0 ] || ! read -rt 2 < <(sudo -n bash -c echo < /dev/null 2> /dev/null) || echo sudo'
  exec 2> "$work/$n.errors"
  ssh_options=(-o BatchMode=yes "${ssh_options[@]}")

  # The look-up of a name has no limit of its own.
  ssh_deadline=$((SECONDS + login_seconds))
  answer=$(run_ssh "$n" "bash -c '$question'" < /dev/null) || {
    [ $? = 124 ] || exit 0
    if [ -S "$work/$n.ssh" ]; then : > "$file"; else echo 'The login has timed out.' >&2; fi
    exit 0
  }
  sudo_commands[n]=
  [ "${answer##*$'\n'}" != sudo ] || sudo_commands[n]='sudo -n'

  # The planner ends earlier than ssh, so that it can report a doctor that is late.
  ssh_deadline=$deadline
  call "$n" print_status $((ssh_deadline - SECONDS - 2)) > "$file" || true
  grep -qx needs-key "$file" || exit 0
  print_owners_key | call_with_input "$n" print_status $((ssh_deadline - SECONDS - 2)) with-key > "$file" || true
  ! grep -q '^kafka not asked: ' "$file" || : > "$work/key-has-failed"
)

# Lets ssh ask for its password, or about a new host key. Fails if that is not what the machine has needed.
log_in_at_terminal() { # number
  [ -t 0 ] && [ ! -e "$work/$1.status" ] && grep -qE 'Permission denied|Host key verification failed' "$work/$1.errors" &&
    run_ssh "$1" true < /dev/null > /dev/null 2> "$work/$1.errors"
}

# A machine that needs a prompt is asked once more. That does not wait for the machines that are off.
ask_machines() {
  local n jobs=() has_prompted=()
  for n in "${!names[@]}"; do
    ask_machine "$n" &
    jobs[n]=$!
  done

  while [ ${#jobs[@]} != 0 ]; do
    sleep 0.1
    for n in "${!jobs[@]}"; do
      ! kill -0 "${jobs[n]}" 2> /dev/null || continue
      unset 'jobs[n]'
      [ -z "${has_prompted[n]:-}" ] && log_in_at_terminal "$n" || continue
      ask_machine "$n" &
      jobs[n]=$! has_prompted[n]=yes
    done
  done
}

read_status() { # number key
  sed -n "/^findings$/q; s/^$2 //p" "$work/$1.status"
}

# Prints the line of one machine. Fails unless both of its servers serve.
print_machine() { # number, the width of the names
  local name=${names[$1]} zookeeper reason
  if [ ! -e "$work/$1.status" ]; then
    reason=$(describe_ssh_error "$1" "$work/$1.errors")
    printf '%-*s  %s.\n' "$2" "$name" "${reason#"$name "}"
    return 1
  fi

  zookeeper=$(read_status "$1" zookeeper)
  if [ -z "$zookeeper" ]; then
    reason=$(read_status "$1" problem)
    [ -n "$reason" ] || reason=$(tail -n 1 "$work/$1.errors")
    printf '%-*s  %s.\n' "$2" "$name" "${reason:-accepts the login, and then does not answer in time}"
    return 1
  fi

  printf '%-*s  zookeeper: %-10s  kafka: %s\n' "$2" "$name" "$zookeeper" "$(read_status "$1" kafka)"
  [ "$(read_status "$1" serves)" = yes ]
}

# Prints the files that the machines could not read. Machines with the same files share a line.
print_unread_files() {
  local n paths lists=()
  local -A machines=()
  for n in "${!names[@]}"; do
    [ -e "$work/$n.status" ] && paths=$(read_status "$n" unread) && [ -n "$paths" ] || continue
    [ -n "${machines[$paths]:-}" ] || lists+=("$paths")
    machines[$paths]+=${machines[$paths]:+, }${names[n]}
  done
  for paths in "${lists[@]}"; do say "Note: ${machines[$paths]}: Without root, the doctor has not read $paths."; done
}

# Fails unless all servers serve, and no finding is an error.
report_status() {
  local n width=0 all_serve=yes
  prepare_ssh
  ask_machines

  for n in "${!names[@]}"; do width=$((${#names[n]} > width ? ${#names[n]} : width)); done
  for n in "${!names[@]}"; do
    print_machine "$n" $width || all_serve=no
    [ ! -e "$work/$n.status" ] || add_findings "$n" "$(sed '0,/^findings$/d' "$work/$n.status")"
  done

  if [ ${#findings[@]} != 0 ]; then
    print_findings
  elif [ $all_serve = yes ]; then
    heading "The doctor finds no problem"
  else
    heading "The doctor has no verdict, because not all servers have answered"
  fi
  print_unread_files
  if [ -e "$work/key-has-failed" ]; then
    say "Note: The script has used $keys/client/client.pem and $keys/authority.pem, which may have expired or belong to another cluster."
    say "Note: To check the brokers without these files, run on a machine: sudo kafka-doctor.sh"
  fi
  [[ $all_serve = yes && $(printf '\n%s' "${findings[@]}") != *$'\n'error* ]]
}
