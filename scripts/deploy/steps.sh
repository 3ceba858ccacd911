# shellcheck shell=bash
# Asks the planner, and carries out its steps. Sourced by deploy.sh, never run.
# scripts/deploy/planner/src/script.rs describes the lines of both directions.

has_begun=no has_set_up=no has_made_keys=no is_takeover=no
# The brokers that have replicas, and that no machine has.
former_brokers=()
# By the number of a machine.
is_touched=() is_finished=()
# The steps that undo the change on trial, its machine, and whether that broker has answered a client before.
undo_steps=() tried_machine='' has_answered=no
# The seconds after which the reason for a wait is more than progress.
long_wait_seconds=45
# The plan comes from one machine, which must not run any other command on the others.
step_functions='(install|remove)_package|configure|set_members|(start|retire)_service|restart_services|start_apache'
step_functions+='|replicate_topics|balance_replicas|drain_broker|remove_acls|set_clone_aside|end_restore'
step_functions+='|send_test_message|(install|remove)_notifier|adopt_layout|permit_units|forward_scripts'

stop_rollout() {
  [ ${#undo_steps[@]} = 0 ] || undo_change "$1"
  [ $has_begun = yes ] || fail "$1. Nothing was changed"
  ! is_wished --backup || fail "$1. This backup has not ended. The same command continues it"
  fail "$1. No further machine was changed. The same command continues from here"
}

undo_change() { # reason
  local steps=("${undo_steps[@]}") name=${names[tried_machine]}
  undo_steps=()
  say "$1"
  report "$name" "it does not serve with the change, so it gets its former settings"
  rm -rf "$work/given"
  run_steps "${steps[@]}"
  fail "the change is undone on $name, which serves again. No further machine was changed. Machines that are done keep the change"
}

stop_for_problems() {
  [ ${#problems[@]} != 0 ] || return 0
  erase_status
  write_log "${problems[@]}"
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
  [ ${#changes[@]} = 0 ] || call "$n" print_holdings | sed -n '/^holdings /p'
}

# Sends the options and fresh facts of all machines to the planner on the first one.
ask_planner() { # plan|addresses
  local n jobs=() answering=("${!planners[@]}")
  for n in "${!planners[@]}"; do
    describe_machine "$n" > "$work/$n.facts" &
    jobs[n]=$!
  done
  for n in "${!jobs[@]}"; do wait "${jobs[n]}" || problems+=("${names[n]} could not be inspected"); done
  stop_for_problems
  {
    [ "$planner_protocol" = 1 ] || printf 'protocol %s\n' "${planner_additions[@]}" "$planner_protocol"
    printf '%s\n' "${wishes[@]}" "${changes[@]}" "${consents[@]}" "${choices[@]}" "target ${targets[0]}" "options $repeated_options"
    [ -z "$last_run" ] || printf 'saved %s\n' "$(< "$last_run/cluster.json")"
    describe_keys
    describe_runs
    for n in "${!names[@]}"; do
      printf '%s\n' "machine ${names[n]}" "${parts[n]}"
      [ -z "${planners[n]:-}" ] || cat "$work/$n.facts"
    done
  } | call_with_input "${answering[0]}" run_planner "$1" || fail "the planner on ${names[answering[0]]} has failed"
}

# Only the planner of an older package plans that.
founds_open_cluster_unasked() {
  [ $wants_open = no ] && grep -q '^say 0 Note: This founds a new cluster' "$work/plan" && ! grep -q '^make-keys ' "$work/plan"
}

run_plan() {
  local lines
  ask_planner plan > "$work/plan"
  if founds_open_cluster_unasked; then
    wishes+=(--secure)
    ask_planner plan > "$work/plan"
  fi
  mapfile -t lines < "$work/plan"
  run_steps "${lines[@]}"
}

run_steps() { # line...
  local line verb n rest words
  for line; do
    [[ $line =~ ^([a-z-]+)\ ([0-9]+)\ ?(.*)$ ]] || fail "the planner has printed a line that is not a step"
    verb=${BASH_REMATCH[1]} n=${BASH_REMATCH[2]} rest=${BASH_REMATCH[3]}
    read -ra words <<< "$rest"
    [[ ! $verb =~ ^(change|call)$ || ${words[0]:-} =~ ^($step_functions)$ ]] || verb="$verb ${words[0]:-}"
    mkdir -p "$work/given"
    case $verb in
      problem) problems+=("$rest") ;;
      heading)
        stop_for_problems
        if [ $has_begun = no ]; then heading "$rest"; else detail '' "== $rest"; fi
        ;;
      say) if [ "$dry_run" = yes ]; then say "$rest"; else detail "$rest"; fi ;;
      summary) summarize "$rest" ;;
      finished) finish_machine "$n" ;;
      takeover)
        [ "$is_recalled" = no ] || [ $has_begun = yes ] || is_wished --backup ||
          fail "Apache's servers run there. To replace them, name the machines: ${targets[*]}"
        is_takeover=yes
        ;;
      progress) progress "$n" "$rest" ;;
      begin)
        [ "$dry_run" = no ] || [ ${#leaving[@]} = 0 ] ||
          say "Note: If ${leaving[0]##*@} answers, the last step deletes any private keys that deploy.sh has given to it."
        [ "$dry_run" = no ] || exit 0
        has_begun=yes
        is_removal || record_cluster
        ;;
      make-keys) has_set_up=yes has_made_keys=yes; make_keys "${words[@]}" ;;
      make-revocations) collect_revocations; make_revocations ;;
      copy-keys) progress "$n" "copying the certificates"; give_keys "$n" "$rest"; change "$n" install_keys "$rest" ;;
      close-folders) close_folders "$n" ;;
      send) has_set_up=yes; send_package "$n" ;;
      give) printf '%s\n' "${rest#* }" > "$work/given/${words[0]##*/}" ;;
      change) change "$n" "${words[@]}" ;;
      former-brokers) former_brokers=("${words[@]}") ;;
      check-layout) check_layout "$n" "${words[@]}" ;;
      call) run_logged "${names[n]}" call "$n" "${words[@]}" "${former_brokers[@]}" || stop_rollout "${names[n]}: this step failed" ;;
      wait) wait_for "${words[@]}" ;;
      on-failure) undo_steps+=("$rest") ;;
      begin-trial) tried_machine=$n has_answered=yes; call "$n" ask_broker || has_answered=no ;;
      end-trial)
        [ $has_answered = no ] || call "$n" ask_broker || stop_rollout "${names[n]}: its broker no longer answers clients"
        undo_steps=()
        ;;
      use-own-folder) use_own_folder; run_plan; return ;;
      list-clients) call "$n" list_clients "$rest" >> "$work/clients" || stop_rollout "${names[n]} does not list its clients" ;;
      stop-for-clients) [ ! -s "$work/clients" ] || return 0 ;;
      check-settings)
        ! needs_package "$n" || give_package "$n"
        check "$n" check_settings
        ;;
      begin-backup) begin_backup "$rest" ;;
      save-keys) save_keys ;;
      save-files) save_files "$n" ;;
      save-records) save_records "${words[@]}" ;;
      save-znodes) save_znodes "$n" ;;
      end-backup) end_backup "${words[@]}" ;;
      reuse-files) reuse_files "$n" ;;
      prune-backup) prune_backup ;;
      verify-backup) verify_backup "${words[@]}" ;;
      check-folders) check_folders "$n" "${words[@]}" ;;
      restore-keys) restore_keys ;;
      restore-files) restore_files "$n" "${words[@]}" ;;
      restore-records) restore_records "$n" "${words[@]}" ;;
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

# A second plan adds only its new notes.
summarize() { # line
  [ $is_verbose = no ] && [ "$dry_run" = no ] || return 0
  [[ $has_begun = no || $1 == Note:* ]] && ! grep -qsxF -- "$1" "$work/summary" || return 0
  printf '%s\n' "$1" >> "$work/summary"
  say "$1"
}

finish_machine() { # number
  [ -z "${is_finished[$1]:-}" ] || return 0
  is_finished[$1]=yes
  if [ -n "${is_touched[$1]:-}" ]; then report "${names[$1]}" 'done'; else report "${names[$1]}" unchanged; fi
}

# Runs a check of machine/ with the files of $work/given, and empties that folder.
check() { # number function argument...
  local output line
  output=$(tar -C "$work/given" -ch . | call_with_input "$1" check "${@:2}" 2>&1) || problems+=("${names[$1]}: ${output:-a check has failed}")
  stop_for_problems
  while IFS= read -r line; do
    [[ $line == 'Note: '* ]] && ! grep -qsxF -- "$line" "$work/summary" || continue
    say "$line" | tee -a "$work/summary"
  done <<< "$output"
  rm -r "$work/given"
}

close_folders() { # number
  local line lines
  progress "$1" "closing the data folders"
  lines=$(call "$1" close_data_folders) || stop_rollout "${names[$1]}: its data folders could not be closed"
  while IFS= read -r line; do
    [ -z "$line" ] || say "Note: ${names[$1]}: $line"
  done <<< "$lines"
}

check_layout() { # number service user need...
  local line lines needs=("${@:4}")
  [ $accepts_system_disk = no ] || needs=("${needs[@]/#disk:/path:}")
  lines=$(call "$1" list_unmet_needs "$2" "$3" "${needs[@]}") || lines="its layout could not be checked"
  while IFS= read -r line; do
    [[ -z $line || ${problems[*]} == *"${names[$1]}: $line"* ]] || problems+=("${names[$1]}: $line")
  done <<< "$lines"
}

# Runs a step of machine/ with the files of $work/given, and empties that folder.
change() { # number function argument...
  is_touched[$1]=yes
  tar -C "$work/given" -ch . | run_logged "${names[$1]}" call_with_input "$1" change "${@:2}" || stop_rollout "${names[$1]}: this step failed"
  rm -r "$work/given"
}

# Waits until all conditions hold in one pass.
wait_for() { # Full|Short|Optional NUMBER:CONDITION...
  local end item n missing status printed='' due=$((SECONDS + long_wait_seconds))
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
      [ $has_made_keys = no ] || missing+=". If the machines have firewalls, these must allow the ports 2281 and 9093"
      # A condition with an argument is about the cluster, and not about the machine that was asked.
      [[ $item != *\{* ]] || stop_rollout "$missing"
      erase_status
      call "$n" print_logs | tee -a "$log" >&2 || true
      stop_rollout "${names[n]}: $missing"
    fi
    [ "$item$missing" = "$printed" ] || progress "$n" "waiting: $missing"
    printed=$item$missing
    if [ $SECONDS -ge $due ]; then
      report "${names[n]}" "still waiting: $missing"
      due=$end
    fi
    [ $status = 1 ] || sleep 2
  done
}
