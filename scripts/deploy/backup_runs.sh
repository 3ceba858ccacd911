# shellcheck shell=bash
# Chooses, lists, verifies and removes the runs of a backup. Sourced by deploy.sh, never run.
# The records of runs/NUMBER are those of kafka/runs/NUMBER.json. Runs of release 1.1.0 have no file "number", and share run 0.

# The folder of the newest finished run, or of the one that --run names.
last_run=
backup_query='' chosen_run='' kept_runs='' skipped_topics=''

set_run_option() { # --keep|--run|--skip-records, its value
  if [ "$1" = --skip-records ]; then
    [[ -n $2 && $2 != --* ]] || fail "$1 needs a value" 2
    skipped_topics+=${skipped_topics:+,}$2
    return
  fi
  [[ $2 =~ ^0*([1-9][0-9]{0,5})$ ]] || fail "$1 needs a number from 1 on" 2
  if [ "$1" = --keep ]; then kept_runs=${BASH_REMATCH[1]}; else printf -v chosen_run %06d "${BASH_REMATCH[1]}"; fi
}

check_run_options() {
  local action=$backup_option$backup_query
  [[ -z $backup_query || $action =~ ^--backup--(list|verify|prune)$ ]] || fail "--prune, --list and --verify each need --backup DIR and a run of their own" 2
  [[ -n $kept_runs || $backup_query != --prune ]] || fail "--prune needs --keep" 2
  [[ $dry_run = no || $backup_query != --prune ]] || fail "--prune has no dry run. --list prints the runs" 2
  [[ -z $skipped_topics || $action = --backup ]] || fail "--skip-records needs --backup" 2
  [[ -z $kept_runs || ${action%--prune} = --backup ]] || fail "--keep needs --backup, without --list and --verify" 2
  [[ -z $chosen_run || $action =~ (--restore|--verify)$ ]] || fail "--run needs --restore or --verify" 2
}

find_last_run() {
  local run
  all_runs=()
  for run in "$backup"/runs/[0-9][0-9][0-9][0-9][0-9][0-9]; do [ ! -d "$run" ] || last_run=$run all_runs+=("$run"); done

  [ -n "$chosen_run" ] || return 0
  last_run=$backup/runs/$chosen_run
  [ -d "$last_run" ] || fail "$backup has no run $((10#$chosen_run)). --backup DIR --list prints its runs"
}

has_records_of() { [ -e "$2" ] && [ "$(sha256sum < "$2")" = "$(< "$1/records")" ]; } # run manifest

# Prints the number that the records of a run have in the folder kafka, or nothing if only its manifest.json remains.
find_records_of() { # run
  if [ -e "$1/number" ]; then
    ! has_records_of "$1" "$backup/kafka/runs/$(< "$1/number").json" || cat "$1/number"
  elif [ -e "$backup/kafka/runs/000000.json" ] && ! has_records_of "$1" "$backup/kafka/manifest.json"; then
    echo 000000
  fi
}

# Prints the planner's lines for --keep.
describe_runs() {
  local run is_complete
  [ -n "$kept_runs" ] || return 0
  echo "--keep $kept_runs"
  for run in "${all_runs[@]}"; do
    if [ -e "$run/incomplete" ]; then is_complete=false; else is_complete=true; fi
    echo "saved-run {\"number\":$((10#${run##*/})),\"is_complete\":$is_complete}"
  done
}

describe_skipped() { echo "--skip-records has left out the records of: $(paste -sd' ' "$1/skipped")"; } # run

list_runs() {
  local run result
  [ -n "$last_run" ] || fail "$backup has no finished run of deploy.sh --backup"
  for run in "${all_runs[@]}"; do
    if [ -e "$run/incomplete" ]; then result=INCOMPLETE; else result=complete; fi
    [ ! -e "$run/number" ] || [ -n "$(find_records_of "$run")" ] || result="RECORDS MISSING"
    [ ! -s "$run/skipped" ] || result+=". $(describe_skipped "$run")"
    echo "run $((10#${run##*/})): $(cat "$run/time"), $(list_topics_of "$run" | wc -l) topic(s), $result"
  done
}

verify_run() {
  local is_whole=yes number
  open_backup
  number=$((10#${last_run##*/}))
  prepare_ssh
  find_local_tools
  [ ! -e "$backup/runs/lock" ] || lock_backup --shared

  verify_znodes "$last_run" || is_whole=no
  run_kafka_backup "${records_options[@]}" --verify || is_whole=no
  [ ! -s "$last_run/skipped" ] || say "Note: $(describe_skipped "$last_run")"
  [ $is_whole = yes ] || fail "run $number cannot be restored whole: see above"
  [ ! -e "$last_run/incomplete" ] || fail "run $number has no damage, but it has missed records"
  has_records_of "$last_run" "$records_file" || fail "run $number has no list of its own records, so a restore takes those of a later run"
  heading "Run $number of $(< "$last_run/time") is complete and has no damage"
}

answer_backup_query() {
  case $backup_query in
    --list) list_runs ;;
    --verify) verify_run ;;
    --prune) prune_alone ;;
  esac
  exit 0
}

# Keeps the newest runs and the newest complete one, which failed runs must not displace. It creates no file.
remove_old_runs() {
  local at reserve='' removed=$backup/runs/removed
  find_last_run
  for at in "${!all_runs[@]}"; do [ -e "${all_runs[at]}/incomplete" ] || reserve=$at; done

  # Premise: this command holds the lock. A run leaves the list in one step, and before its records are removed.
  rm -rf "$removed" "$backup/runs/next"
  for ((at = 0; at < ${#all_runs[@]} - kept_runs; at++)); do
    [ "$at" != "$reserve" ] || continue
    mv -T "${all_runs[at]}" "$removed"
    sync "$backup/runs"
    rm -rf "$removed"
  done
  find_last_run
}

remove_unused_records() {
  local run number kept=''
  for run in "${all_runs[@]}"; do
    number=$(find_records_of "$run")
    [ -n "$number" ] || { echo "The records of $run are unknown." >&2; return 1; }
    kept+=,$number
  done
  run_kafka_backup --from "$backup/kafka" --keep 1 --also-keep "${kept#,}"
}

# Gives a full disk its room before a run. The pruning after the run reports an error of this one.
make_room() {
  [[ -n $kept_runs && -n $last_run ]] || return 0
  remove_old_runs
  remove_unused_records 2> /dev/null || return 0
  grep -q ' and 0 bytes' "$work/tool.output" || report records "$(< "$work/tool.output")"
}

prune_backup() {
  [ -n "$kept_runs" ] || fail "the planner has asked to remove runs, and this command removes none"
  remove_old_runs
  remove_unused_records || fail "the new run is saved, but the old records were not removed"
  report records "$(< "$work/tool.output")"
}

prune_alone() {
  [ -n "$last_run" ] || fail "$backup has no finished run of deploy.sh --backup"
  lock_backup --exclusive
  remove_old_runs

  prepare_ssh
  find_local_tools
  remove_unused_records || fail "the old records were not removed"
  cat "$work/tool.output"
}
