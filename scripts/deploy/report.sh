# shellcheck shell=bash
# Prints the plan, the doctor's verdict and the addresses. Sourced by deploy.sh, never run.

print_machine_plan() { # number
  local n=$1 service version=${package_version[${fact[$1.architecture]}]}
  local -A ids=([zookeeper]="server ${zookeeper_ids[n]:-1}" [kafka]="broker ${broker_ids[n]}")
  ! needs_package "$n" || echo "install $version for ${fact[$n.architecture]}${fact[$n.version]:+, in the place of ${fact[$n.version]}}"
  for service in zookeeper kafka; do
    if is_new "$n" $service; then
      if [ -n "${fact[$n.$service.unconfigured]:-}" ]; then
        echo "write ${fact[$n.$service.config]} for ${ids[$service]}"
      else
        echo "add the lines of ${ids[$service]} to ${fact[$n.$service.config]}, and keep yours"
      fi
    fi
    case ${fact[$n.$service.runs]:-} in
      '') echo "start $service${fact[$n.$service.data]:+, with the data that it has}" ;;
      apache) echo "replace Apache's $service, with its data, its user ${fact[$n.$service.user]:-} and ${fact[$n.$service.config]}" ;;
      other) echo "restart $service in a unit, with its data, its user ${fact[$n.$service.user]:-} and ${fact[$n.$service.config]}" ;;
      *) ! needs_package "$n" && ! is_new "$n" $service && [ -z "${fact[$n.$service.needs_restart]:-}" ] || echo "restart $service" ;;
    esac
  done
}

print_plan() {
  local n stage architecture lines
  step Plan
  for architecture in $(missing_packages); do echo "Build the package for $architecture."; done
  [ "$uses_keys" = no ] || echo "Make or renew the certificates in $keys, and copy them."
  for n in $(restart_order); do
    lines=$(print_machine_plan "$n")
    printf '%s:\n  %s\n' "${names[n]}" "$(sed '2,$s/^/  /' <<< "${lines:-keep its package and its servers}")"
  done
  [ -n "$founder" ] || [ "$lowest_stage" = 0 ] || echo "The cluster has TLS and ACLs from its first start."
  for ((stage = lowest_stage + 1; stage <= 3; stage++)); do
    [ "$secure" = no ] || echo "Restart each machine's servers to ${stage_titles[stage]}."
  done
  if [ -n "$founder" ] && [ ${#names[@]} = 1 ]; then
    echo "Clients wait during a restart, because there is no other machine."
  elif [ -n "$founder" ]; then
    echo "Only one machine restarts at a time, and only while all replicas are in sync."
  fi
  [ ${#notes[@]} = 0 ] || printf 'Note: %s\n' "${notes[@]}"
}

# Prints the findings of each machine's doctor. Fails if one is an error.
print_verdict() {
  local n status findings worst=0
  local -A machines=()
  local verdicts=()
  step "The doctor's verdict"
  for n in "${!names[@]}"; do
    status=0
    findings=$(call "$n" run_doctor 2>&1) || status=$?
    worst=$((status > worst ? status : worst))
    findings=${findings:-The doctor does not answer.} findings=${findings//" ${names[n]}: "/ }
    [ -n "${machines[$findings]:-}" ] || verdicts+=("$findings")
    machines[$findings]+=${machines[$findings]:+, }${names[n]}
  done
  for findings in "${verdicts[@]}"; do printf '%s:\n  %s\n' "${machines[$findings]}" "${findings//$'\n'/$'\n'  }"; done
  [ $worst -le 1 ]
}

print_addresses() {
  local n plain=() tls=() first=${targets[0]} options=
  step "Addresses"
  for n in "${!names[@]}"; do plain+=("$(plain_address "$n")") tls+=("$(tls_address "$n")"); done
  if [ "${fact[0.kafka.stage]:-}" = own ]; then
    echo "The listeners are those of ${fact[0.kafka.config]}."
    return
  fi
  if [ "$lowest_stage" -lt 3 ]; then
    echo "Kafka:        $(join , "${plain[@]}")"
    echo "ZooKeeper:    $(zookeeper_connect 0)"
  fi
  if [ "$lowest_stage" -gt 0 ]; then
    echo "Kafka, TLS:   $(join , "${tls[@]}"), with $keys/client/client.properties"
    echo "ZooKeeper:    $(zookeeper_connect 0 2281), with $keys/client/zookeeper.cfg"
    echo "A new client: scripts/add-client.sh $first NAME TOPIC$repeated_options"
    plain=("${tls[@]}") options=' --command-config /opt/kafka/config/tls/client.properties'
  fi
  echo "Try it:       ssh -t $first ${options:+sudo }/opt/kafka/bin/kafka-topics.sh --bootstrap-server ${plain[0]}$options --create --topic test"
  if [ -n "${fact[0.kafka.page]:-}" ]; then
    echo "Status pages: ssh -N -L 7071:localhost:${fact[0.kafka.page]} -L 8080:localhost:8080 $first, then http://localhost:7071/"
  else
    echo "Status pages: add metrics.http.port=7071 and metrics.http.host=127.0.0.1 to ${fact[0.kafka.config]}, and run this again"
  fi
  # With ACLs the status pages show no records.
  [ -z "$options" ] ||
    echo "All records:  ssh -t -o ExitOnForwardFailure=yes -L 7073:127.0.0.1:7073 $first sudo /opt/kafka/bin/kafka-browse.sh" \
      "--port 7073 --bootstrap-server ${plain[0]}$options"
  [ "$lowest_stage" = 3 ] || echo "Any program that reaches the ports without TLS can read and change all data. --secure closes them."
}

print_plain_clients() {
  step "The ports without TLS are still open"
  echo "These clients use them:"
  echo "  ${plain_clients//$'\n'/$'\n'  }"
  echo "Give each a certificate with add-client.sh, and the address with TLS. Then run the same command again."
  echo "--close-plaintext closes the ports without waiting for them."
}
