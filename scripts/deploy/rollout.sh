# shellcheck shell=bash
# Orders the changes, so that at most one machine of a running cluster is away. Sourced by deploy.sh, never run.
# Each step follows from what the machines have, so another run continues an interrupted one.

# Machines that have received a package, and not installed it yet.
pending_packages=()
# Whether nothing has changed since the cluster was last found complete.
is_settled=no

step() { printf '\n== %s\n' "$*"; }
progress() { printf '%3d:%02d  %s: %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "${names[$1]}" "$2"; }

stop_rollout() { fail "$1. No further machine was changed. The same command continues from here"; }

# Runs a step of machine/ with the files of $work/given, and empties that folder.
change() { # number function argument...
  mkdir -p "$work/given"
  tar -C "$work/given" -ch . | call_with_input "$1" change "${@:2}" || stop_rollout "${names[$1]}: this step failed"
  rm -r "$work/given"
}

# Waits until all conditions of machine/health.sh hold in one pass.
wait_for() { # NUMBER:CONDITION...
  local end=$((SECONDS + wait_seconds)) item missing status printed=
  while :; do
    status=0
    for item in "$@"; do
      missing=$(call "${item%:*}" await "${item#*:}") || { status=$?; break; }
    done
    [ $status != 0 ] || return 0
    missing=${missing:-it does not answer}
    if [ $status = 4 ] || [ $SECONDS -ge $end ]; then
      [ "${item#*:}" != replicas ] || stop_rollout "$missing. kafka-doctor.sh on a machine names the reason"
      call "${item%:*}" print_logs >&2 || true
      stop_rollout "${names[${item%:*}]}: $missing"
    fi
    [ "$item$missing" = "$printed" ] || progress "${item%:*}" "waiting: $missing"
    printed=$item$missing
    [ $status = 1 ] || sleep 2
  done
}

# Waits until all servers serve and all replicas are in sync. Only a machine with the package can ask for brokers.
settle() {
  local n conditions=() asked=
  [ $is_settled = no ] || return 0
  for n in "${!names[@]}"; do
    if [ -n "${fact[$n.version]:-}" ]; then conditions+=("$n:servers") asked=$n; else conditions+=("$n:zookeeper"); fi
  done
  wait_for "${conditions[@]}" ${asked:+"$asked:replicas"}
  is_settled=yes
}

send_packages() {
  local n
  for n in "${!names[@]}"; do
    needs_package "$n" || continue
    [ ${#pending_packages[@]} != 0 ] || step "Copying the package"
    progress "$n" "${package_file[${fact[$n.architecture]}]##*/}"
    mkdir "$work/given"
    ln -s "$(realpath "${package_file[${fact[$n.architecture]}]}")" "$work/given/package.deb"
    change "$n" receive_package
    pending_packages[n]=yes
  done
}

install_package() { # number
  [ -n "${pending_packages[$1]:-}" ] || return 0
  fact[$1.version]=${package_version[${fact[$1.architecture]}]}
  progress "$1" "installing ${fact[$1.version]}"
  change "$1" install_package
  pending_packages[$1]='' is_settled=no
}

configure() { # number stage
  mkdir "$work/given"
  write_settings "$1" "$2" "$work/given"
  change "$1" configure
}

is_complete() { [ -n "${fact[$1.zookeeper.runs]:-}" ] && [ -n "${fact[$1.kafka.runs]:-}" ]; }

start_service() { # number service
  [ -z "${fact[$1.$2.runs]:-}" ] || return 0
  progress "$1" "starting $2"
  change "$1" start_service "$2"
}

# Sets up and starts what does not run. Stops no server that has data.
start_missing_servers() {
  local n incomplete=() with_data=()
  for n in "${!names[@]}"; do [ -n "$founder" ] && is_complete "$n" || incomplete+=("$n"); done
  [ ${#incomplete[@]} != 0 ] || return 0
  step "Setting up and starting"
  for n in "${incomplete[@]}"; do
    install_package "$n"
    configure "$n" "$lowest_stage"
    [ -z "$founder" ] && [ -n "${fact[$n.zookeeper.runs]:-}${fact[$n.kafka.runs]:-}" ] || continue
    # A server that still runs alone would begin a history of its own.
    change "$n" stop_stale_services
    fact[$n.zookeeper.runs]='' fact[$n.kafka.runs]=''
  done
  # A server without znodes starts only next to a quorum that has them.
  for n in "${!names[@]}"; do
    [ -z "${fact[$n.zookeeper.data]:-}" ] || { start_service "$n" zookeeper; with_data+=("$n:zookeeper"); }
  done
  wait_for "${with_data[@]}"
  for n in "${incomplete[@]}"; do [ -n "${fact[$n.zookeeper.data]:-}" ] || start_service "$n" zookeeper; done
  wait_for "${incomplete[@]/%/:zookeeper}"
  for n in "${incomplete[@]}"; do start_service "$n" kafka; done
  settle
  inspect_again
}

inspect_again() {
  local n
  for n in "${!names[@]}"; do inspect "$n" no; done
  founder=${founder:-0}
}

# Prints the machines' numbers, with ZooKeeper's leader last.
restart_order() {
  local n
  for n in "${!names[@]}"; do [ "${fact[$n.zookeeper.mode]:-}" = leader ] || echo "$n"; done
  for n in "${!names[@]}"; do [ "${fact[$n.zookeeper.mode]:-}" != leader ] || echo "$n"; done
}

has_outdated_servers() {
  local n
  for n in "${!names[@]}"; do
    [ -z "${pending_packages[n]:-}${fact[$n.zookeeper.needs_restart]:-}${fact[$n.kafka.needs_restart]:-}" ] || return 0
  done
  return 1
}

# Brings one machine after the other to the package and to a stage of settings.sh.
roll() { # stage
  local n stale
  for n in $(restart_order); do
    settle
    install_package "$n"
    [ "$uses_keys" = no ] || configure "$n" "$1"
    stale=$(call "$n" print_stale_services) || stop_rollout "${names[n]} does not answer"
    [ -n "$stale" ] || continue
    # Another server may have stopped since the last check.
    is_settled=no
    settle
    progress "$n" "restarting ${stale/$'\n'/ and }"
    change "$n" restart_services
    is_settled=no
    settle
    [ -z "$(call "$n" print_stale_services)" ] || stop_rollout "${names[n]}: another program has started the former server again"
    progress "$n" "all replicas are in sync"
  done
}

# A broker of another machine would stay without TLS.
refuse_other_brokers() {
  local id ids n own=' '
  for n in "${!names[@]}"; do own+="${fact[$n.kafka.id]:-} "; done
  ids=$(call 0 print_brokers_now) || stop_rollout "${names[0]} does not list the brokers"
  for id in $ids; do
    [[ $own == *" $id "* ]] || fail "broker $id runs on another machine, so --secure would cut it off. Follow docs/tls.md"
  done
}

# Sets plain_clients, and stops before the last stage if there are any.
move_to_tls() {
  local stage n
  for ((stage = lowest_stage + 1; stage <= 3; stage++)); do
    inspect_again
    refuse_other_brokers
    if [ $stage = 3 ] && [ "$close_plaintext" = no ]; then
      plain_clients=$(for n in "${!names[@]}"; do call "$n" print_plain_clients || exit; done | sort -u) ||
        stop_rollout "a machine does not list its clients"
      [ -z "$plain_clients" ] || return 0
    fi
    step "TLS, stage $stage of 3: ${stage_titles[stage]}"
    roll $stage
    lowest_stage=$stage
  done
}
