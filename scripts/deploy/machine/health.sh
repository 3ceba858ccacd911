# shellcheck shell=bash
# Asks the running servers. The brokers' state is read from ZooKeeper, which needs no client's keys.

# Status of a wait that more time will not end.
hopeless=4

ask_zookeeper() { # field of srvr
  local address
  address=$(zookeeper_address)
  # shellcheck disable=SC2016 # for the inner shell
  { timeout 5 bash -c 'exec 3<> "/dev/tcp/$0/$1" && printf srvr >&3 && cat <&3' "${address%:*}" "${address##*:}" 2> /dev/null || true; } |
    sed -n "s/^$1: //p"
}

# Runs a tool with the broker's login at ZooKeeper.
run_tool() {
  local variables
  mapfile -t variables < <(java_variables kafka)
  env "${variables[@]}" timeout 60 "/opt/kafka/bin/$1" "${@:2}"
}

# Prints the ids of the registered brokers, with a space around each. Without quit the session would expire.
print_brokers() {
  { run_tool zookeeper-shell.sh "$(zookeeper_address)$(chroot_path)" 2> /dev/null <<< $'ls /brokers/ids\nquit' || true; } |
    sed -n 's/^\[\([0-9, ]*\)\]$/ \1 /p' | tr -d ,
}

print_brokers_now() {
  find_servers
  print_brokers | grep .
}

# Each of these functions prints what is still missing, or nothing.
missing_zookeeper() {
  # A server in the mode read-only has no quorum.
  case $(ask_zookeeper Mode) in leader | follower | observer | standalone) ;; *) echo "ZooKeeper does not serve" ;; esac
}

missing_broker() {
  local id
  id=$(broker_id)
  [ -n "${pid[kafka]}" ] && [ -n "$id" ] && [[ $(print_brokers) == *" $id "* ]] || echo "the broker is not registered"
}

missing_servers() {
  missing_zookeeper | grep . || missing_broker
}

missing_replicas() {
  local partitions
  if ! partitions=$(run_tool kafka-topics.sh --zookeeper "$(zookeeper_address)$(chroot_path)" --describe 2> /dev/null); then
    echo "ZooKeeper does not list the partitions"
    return
  fi
  awk -F'\t' '
    { delete field; for (n = 1; n <= NF; n++) { split($n, pair, ": "); field[pair[1]] = pair[2] } }
    !("Partition" in field) { next }
    field["Leader"] !~ /^[0-9]+$/ && !hint {
      hint = "; " field["Topic"] "-" field["Partition"] " has no leader, and the log of broker " field["Replicas"] " says why"
    }
    field["Leader"] !~ /^[0-9]+$/ || split(field["Isr"], ids, ",") < split(field["Replicas"], ids, ",") {
      if (!count++) first = field["Topic"] "-" field["Partition"]
    }
    END { if (count) print "replicas are not in sync: " first (count > 1 ? " and " count - 1 " more" : "") hint }' <<< "$partitions"
}

# Waits for some seconds. Fails with what is still missing.
await() { # zookeeper|servers|replicas
  local end=$((SECONDS + 4)) missing service
  while find_servers; missing=$("missing_$1"); [ -n "$missing" ]; do
    [ $SECONDS -ge $end ] || { sleep 0.4; continue; }
    echo "$missing"
    for service in zookeeper kafka; do
      [ -z "${pid[$service]}" ] || continue
      [ "$(systemctl show --property=NRestarts --value $service)" -lt 3 ] || exit $hopeless
    done
    exit 1
  done
}

print_logs() {
  local service
  for service in zookeeper kafka; do
    journalctl --quiet --no-pager --output=cat --lines=500 --unit=$service | sed "/Processing srvr command/d; s/^/$service: /" | tail -n 8
  done
}

# Prints the clients that stay connected without TLS, as "ADDRESS on port PORT".
print_plain_clients() {
  local broker zookeeper
  find_servers
  broker=$(plain_listener) broker=${broker##*:} zookeeper=${setting[zookeeper:clientPort]:-2181}
  # The probes of status pages are in only one of the lists.
  for _ in 1 2; do
    ss -Htn state established | awk '{ print $3, $4 }'
    sleep 0.5
  done | sort | uniq -d | sed 's/\[::ffff:\([0-9.]*\)\]/\1/g' | awk -v broker="$broker" -v zookeeper="$zookeeper" '
    { port = $1; sub(/.*:/, "", port); sub(/:[0-9]+$/, "", $2) }
    port == broker || port == zookeeper && $2 !~ /^(127\.|\[::1\])/ { print $2 " on port " port }' | sort -u
}

# The doctor of a broker with only TLS connects with that broker's stores.
run_doctor() {
  local options=()
  find_servers
  # It finds the client's file that deploy.sh has installed.
  if [ ! -e "${config[kafka]%/*}/tls/client.properties" ] && [ -z "$(plain_listener)" ] && [ "${setting[kafka:security.inter.broker.protocol]:-}" = SSL ]; then
    client_file=$(mktemp)
    trap 'rm -f "$client_file"' EXIT
    { echo security.protocol=SSL; read_properties "${config[kafka]}" | grep -E '^ssl\.(key|trust)' || true; } > "$client_file"
    options=(--command-config "$client_file")
  fi
  run_tool kafka-doctor.sh --config "${config[zookeeper]}" "${config[kafka]}" "${options[@]}" |
    sed "s#${client_file:-/nonexistent}#admin.properties#g"
  return "${PIPESTATUS[0]}"
}

run_acls() { # address, options of kafka-acls.sh
  find_servers
  run_tool kafka-acls.sh --command-config "${tls[kafka]}/client.properties" --bootstrap-server "$@"
}
