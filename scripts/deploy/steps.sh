# shellcheck shell=bash
# Asks the planner, and carries out its steps. Sourced by deploy.sh, never run.
# broker/tools/src/bin/deploy-planner/script.rs describes the lines of both directions.

has_begun=no
# The plan comes from one machine, which must not run any other command on the others.
step_functions='(install|remove)_package|configure|set_members|(start|retire)_service|restart_services|start_apache'
step_functions+='|replicate_topics|balance_replicas|drain_broker|remove_acls'

step() { printf '\n== %s\n' "$*"; }
progress() { printf '%3d:%02d  %s: %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "${names[$1]}" "$2"; }

stop_rollout() { fail "$1. No further machine was changed. The same command continues from here"; }

stop_for_problems() {
  [ ${#problems[@]} != 0 ] || return 0
  printf '%s\n' "${problems[@]}" >&2
  [ $has_begun = no ] || stop_rollout "the plan cannot continue"
  fail "nothing was changed"
}

describe_machine() { # number
  local n=$1 before clock after
  # Only whole seconds are the same in each version of date.
  before=$((${EPOCHREALTIME/./} / 1000))
  clock=$(run_ssh "$n" date +%s < /dev/null)
  after=$((${EPOCHREALTIME/./} / 1000))
  [[ $clock =~ ^[1-9][0-9]*$ ]] || fail "${names[n]} does not print its time"
  printf '%s\n' "clock [$((clock * 1000 - after)),$((clock * 1000 + 999 - before))]"
  printf '%s\n' "architecture ${fact[$n.architecture]}" "installed ${fact[$n.version]:-}"
  ! needs_package "$n" || echo "offered ${package_version[${fact[$n.architecture]}]}"
  call "$n" print_facts "${names[@]}" | grep -aE '^(facts|obstacle) '
}

# Sends the wish and fresh facts of all machines to the planner on the first one.
ask_planner() { # plan|addresses
  local n jobs=()
  for n in "${!planners[@]}"; do
    describe_machine "$n" > "$work/$n.facts" &
    jobs[n]=$!
  done
  for n in "${!jobs[@]}"; do wait "${jobs[n]}" || problems+=("${names[n]} could not be inspected"); done
  stop_for_problems
  {
    printf '%s\n' "${wishes[@]}" "target ${targets[0]}" "options $repeated_options"
    describe_keys
    for n in "${!names[@]}"; do
      printf '%s\n' "machine ${names[n]}" "${parts[n]}"
      [ -z "${planners[n]:-}" ] || cat "$work/$n.facts"
    done
  } | call_with_input 0 run_planner "$1" || fail "the planner on ${names[0]} has failed"
}

run_plan() {
  local lines line verb n rest words
  ask_planner plan > "$work/plan"
  mapfile -t lines < "$work/plan"
  for line in "${lines[@]}"; do
    [[ $line =~ ^([a-z-]+)\ ([0-9]+)\ ?(.*)$ ]] || fail "the planner has printed a line that is not a step"
    verb=${BASH_REMATCH[1]} n=${BASH_REMATCH[2]} rest=${BASH_REMATCH[3]}
    read -ra words <<< "$rest"
    [[ ! $verb =~ ^(change|call)$ || ${words[0]:-} =~ ^($step_functions)$ ]] || verb="$verb ${words[0]:-}"
    mkdir -p "$work/given"
    case $verb in
      problem) problems+=("$rest") ;;
      heading) step "$rest" ;;
      say) printf '%s\n' "$rest" ;;
      progress) progress "$n" "$rest" ;;
      begin)
        [ "$dry_run" = no ] || exit 0
        has_begun=yes
        is_removal || record_cluster
        ;;
      make-keys) make_keys "${words[@]}" ;;
      make-revocations) make_revocations ;;
      copy-keys) progress "$n" "copying the certificates"; give_keys "$n" "$rest"; change "$n" install_keys "$rest" ;;
      send) send_package "$n" ;;
      give) printf '%s\n' "${rest#* }" > "$work/given/${words[0]##*/}" ;;
      change) change "$n" "${words[@]}" ;;
      call) call "$n" "${words[@]}" || stop_rollout "${names[n]}: this step failed" ;;
      wait) wait_for "${words[@]}" ;;
      list-clients) call "$n" list_clients "$rest" >> "$work/clients" || stop_rollout "${names[n]} does not list its clients" ;;
      stop-for-clients) [ ! -s "$work/clients" ] || return 0 ;;
      plan-again)
        for n in "${!planners[@]}"; do inspect_system "$n"; done
        wishes+=(again)
        run_plan
        return
        ;;
      *) fail "the planner has a step $verb, which this script does not know. Run git pull" ;;
    esac
  done
  stop_for_problems
}

# Runs a step of machine/ with the files of $work/given, and empties that folder.
change() { # number function argument...
  tar -C "$work/given" -ch . | call_with_input "$1" change "${@:2}" || stop_rollout "${names[$1]}: this step failed"
  rm -r "$work/given"
}

# Waits until all conditions hold in one pass.
wait_for() { # Full|Short|Optional NUMBER:CONDITION...
  local end item n missing status printed=
  case $1 in Full) end=$wait_seconds ;; Short) end=$((wait_seconds < 30 ? wait_seconds : 30)) ;; *) end=0 ;; esac
  end=$((SECONDS + end))
  while :; do
    status=0
    for item in "${@:2}"; do
      n=${item%%:*} n=${n//[!0-9]/}
      missing=$(call "$n" await "${item#*:}") || { status=$?; break; }
    done
    [ $status != 0 ] && [ "$1" != Optional ] || return 0
    missing=${missing:-it does not answer}
    if [ $status = 4 ] || [ $SECONDS -ge $end ]; then
      # A firewall that rejects a connection looks like a port without a server, so the plan has not seen it.
      ! is_wished --secure || missing+=". If the machines have firewalls, these must allow the ports 2281 and 9093"
      # A condition with an argument is about the cluster, and not about the machine that was asked.
      [[ $item != *\{* ]] || stop_rollout "$missing"
      call "$n" print_logs >&2 || true
      stop_rollout "${names[n]}: $missing"
    fi
    [ "$item$missing" = "$printed" ] || progress "$n" "waiting: $missing"
    printed=$item$missing
    [ $status = 1 ] || sleep 2
  done
}

# Prints the findings of each machine's doctor. Fails if one is an error.
print_verdict() {
  local n status findings worst=0
  local -A machines=()
  local verdicts=()
  step "The doctor's verdict"
  for n in "${!remaining[@]}"; do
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

print_clients() {
  step "The ports without TLS are still open"
  echo "The last stage would cut these clients off:"
  sort -u "$work/clients" | sed 's/^/  /'
  echo "Give each its certificate, topics and group with add-client.sh, and the address with TLS. Then run the same command again."
  echo "--close-plaintext closes the ports and enforces the ACLs without waiting for them."
}
