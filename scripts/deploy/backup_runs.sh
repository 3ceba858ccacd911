# shellcheck shell=bash
# Chooses, lists, verifies and removes the runs of a backup. Sourced by deploy.sh, never run.
# The records of runs/NUMBER are those of kafka/runs/NUMBER.json. Runs of release 1.1.0 have no file "number", and share run 0.

# The folder of the newest finished run, or of the one that --run names.
last_run=
backup_query='' chosen_run='' kept_runs=''

set_run_option() { # --keep|--run, its value
  [[ $2 =~ ^0*([1-9][0-9]{0,5})$ ]] || fail "$1 needs a number from 1 on" 2
  if [ "$1" = --keep ]; then kept_runs=${BASH_REMATCH[1]}; else printf -v chosen_run %06d "${BASH_REMATCH[1]}"; fi
}

check_run_options() {
  local action=$backup_option$backup_query
  [[ -z $backup_query || $action =~ ^--backup--(list|verify)$ ]] || fail "--list and --verify each need --backup DIR and a run of their own" 2
  [[ -z $kept_runs || $action = --backup ]] || fail "--keep needs --backup, without --list and --verify" 2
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

list_runs() {
  local run result
  [ -n "$last_run" ] || fail "$backup has no finished run of deploy.sh --backup"
  for run in "${all_runs[@]}"; do
    if [ -e "$run/incomplete" ]; then result=INCOMPLETE; else result=complete; fi
    [ ! -e "$run/number" ] || [ -n "$(find_records_of "$run")" ] || result="RECORDS MISSING"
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
  [ $is_whole = yes ] || fail "run $number cannot be restored whole: see above"
  [ ! -e "$last_run/incomplete" ] || fail "run $number has no damage, but it has missed records"
  has_records_of "$last_run" "$records_file" || fail "run $number has no list of its own records, so a restore takes those of a later run"
  heading "Run $number of $(< "$last_run/time") is complete and has no damage"
}

answer_backup_query() {
  if [ "$backup_query" = --list ]; then list_runs; else verify_run; fi
  exit 0
}

prune_backup() { # the run that stays if the new one is incomplete, the runs to remove...
  local number run kept='' removed=$backup/runs/removed
  # Premise: the new run is durable. An earlier one leaves the list in one step, and before its records are removed.
  rm -rf "$removed"
  mkdir "$removed"
  for number in "${@:2}"; do
    [[ -n $kept_runs && $number =~ ^[1-9][0-9]*$ ]] || fail "the planner has named a run that this command does not remove"
    printf -v run '%s/runs/%06d' "$backup" "$number"
    [[ $has_missed_records = yes && $number = "$1" ]] || mv "$run" "$removed"
  done
  sync "$backup/runs"
  rm -rf "$removed"

  find_last_run
  for run in "${all_runs[@]}"; do
    number=$(find_records_of "$run")
    [ -n "$number" ] || fail "the new run is saved. No records are removed, because those of $run are unknown"
    kept+=,$number
  done
  run_kafka_backup --from "$backup/kafka" --keep 1 --also-keep "${kept#,}" || fail "the new run is saved, but the old records were not removed"
  report records "$(< "$work/tool.output")"
}
