# shellcheck shell=bash
# Carries out the steps of --backup. Sourced by deploy.sh, never run.
# The folder $backup has the records in kafka, and all else in runs/NUMBER. A run grows in runs/next, and counts when it is renamed.

# The folder of the newest complete run, if there is one.
last_run=
has_missed_records=no

find_last_run() {
  local run
  for run in "$backup"/runs/[0-9][0-9][0-9][0-9][0-9][0-9]; do [ ! -d "$run" ] || last_run=$run; done
}

check_backup_folder() {
  [ ! -e "$backup" ] || [ -d "$backup" ] || fail "$backup is not a folder"
  [[ $backup/ != "$keys"/* ]] || fail "the backup gets a copy of $keys, so it needs a folder outside of it"
  [ ! -e "$backup" ] || [ -d "$backup/runs" ] || [ -e "$backup/kafka/manifest.json" ] ||
    [ -z "$(find "$backup" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit)" ] ||
    fail "$backup has other files than a backup. Name a new folder"
}

lock_backup() { # --shared|--exclusive
  local planned_run=$last_run
  if [ "$1" = --shared ]; then exec 7< "$backup/runs/lock"; else exec 7>> "$backup/runs/lock"; fi
  flock "$1" --wait 10 7 || fail "another run of deploy.sh uses $backup"
  find_last_run
  [ "$last_run" = "$planned_run" ] || fail "another run of deploy.sh has just changed $backup. Run this again"
}

records_checksum() { [ ! -e "$backup/kafka/manifest.json" ] || sha256sum < "$backup/kafka/manifest.json"; }

# Prints the name and the id of each topic of a log directory. An old topic has no id.
list_topic_ids() { # folder
  local partition name
  for partition in "$1"/{,.}*-0; do
    [ -d "$partition" ] || continue
    name=${partition##*/}
    echo "${name%-0} $(grep -s topic_id "$partition/partition.metadata" || true)"
  done | sort
}

# Prints the topics that the znodes of a run have.
list_topics_of() { sed 's/.* //; s/-[0-9]*$//' "$1/replicas" | sort -u; }

# The tool draws its own progress. It runs in the background, so that the end of this script ends it too.
run_kafka_backup() { # option...
  local status=0
  erase_status
  "$tools_of_kafka/kafka-backup.sh" "$@" > "$work/tool.output" &
  local_tool=$!
  wait $local_tool || status=$?
  local_tool=
  return $status
}

verify_znodes() { run_logged znodes "$tools_of_zookeeper/zkBackup.sh" --from "$1/zookeeper" --verify; }

begin_backup() { # the planner's description of the cluster
  find_local_tools
  umask 077
  mkdir -p "$backup/runs" || fail "$backup cannot be created"
  lock_backup --exclusive

  # Premise: no restore reads this folder, and the run that has left it no longer holds the lock.
  next_run=$backup/runs/next
  rm -rf "$next_run"
  mkdir "$next_run" "$next_run/machines"
  [[ $(stat -c %a "$next_run") == *00 ]] || say "Warning: The disk of $backup keeps no permissions, so other users can read the keys and records."
  printf '%s\n' "$1" > "$next_run/cluster.json"
  printf '%s\n' "${targets[@]}" > "$next_run/targets"
}

save_keys() { cp -rL "$keys" "$next_run/keys" || stop_rollout "$keys could not be copied"; }

save_files() { # number
  local unsaved
  progress "$1" "copying the settings"
  call "$1" pack_settings > "$next_run/machines/${names[$1]}.tar" || stop_rollout "${names[$1]}: its settings could not be copied"
  is_touched[$1]=yes

  unsaved=$(call "$1" list_unsaved_files) || stop_rollout "${names[$1]} does not list its files"
  [ -n "$unsaved" ] || return 0
  echo "${names[$1]}: ${unsaved//$'\n'/, }" >> "$next_run/unsaved"
  say "Note: ${names[$1]}: a backup has no units and no links. Keep your own copy of ${unsaved//$'\n'/, }"
}

save_records() { # addresses, whether they have TLS
  local before line status=0 options=()
  [ "$2" = false ] || options=(--command-config "$keys/client/client.properties")
  before=$(records_checksum)

  show_progress records "fetching from $1"
  run_kafka_backup --bootstrap-server "$1" "${options[@]}" --to "$backup/kafka" || status=$?
  while IFS= read -r line; do report records "$line"; done < "$work/tool.output"
  [ $status != 0 ] || return 0

  # The records that a failed run has saved need their znodes too.
  has_missed_records=yes
  [ $status = 1 ] && [ "$(records_checksum)" != "$before" ] && grep -q '^Added ' "$work/tool.output" ||
    stop_rollout "the records were not backed up"
}

save_znodes() { # number
  local sum file folder=$next_run/zookeeper
  progress "$1" "copying the znodes"
  mkdir -p "$folder/version-2"
  { [ -z "$last_run" ] || list_checksums "$last_run/zookeeper"; } > "$work/known" || stop_rollout "$last_run cannot be read"
  call_with_input "$1" pack_znodes < "$work/known" | tar -C "$next_run" -x --no-same-owner zookeeper replicas unchanged ||
    stop_rollout "${names[$1]}: its znodes could not be copied"

  # Some file systems have no hard links.
  while read -r sum file; do
    grep -qxF "$sum  $file" "$next_run/unchanged" || continue
    ln "$last_run/zookeeper/$file" "$folder/$file" 2> /dev/null || cp -p "$last_run/zookeeper/$file" "$folder/$file"
  done < "$work/known"
  rm "$next_run/unchanged"
  verify_znodes "$next_run" || stop_rollout "the copy of the znodes is damaged"
}

# The tool cannot miss a topic that the brokers do not show to it, so ZooKeeper's list decides.
check_saved_topics() { # the topics from before the run...
  local missing
  run_kafka_backup --from "$backup/kafka" --list || stop_rollout "the backup of the records cannot be read"
  missing=$(comm -12 <(printf '%s\n' "$@" | sort) <(list_topics_of "$next_run") |
    comm -23 - <(sed '/ since/d; s/ .*//' "$work/tool.output" | sort))
  [ -n "$missing" ] || return 0
  report records "these topics are missing: ${missing//$'\n'/ }"
  has_missed_records=yes
}

end_backup() { # topic...
  local number=${last_run##*/}
  check_saved_topics "$@"
  [ $has_missed_records = no ] || : > "$next_run/incomplete"
  records_checksum > "$next_run/records"
  list_topic_ids "$backup/kafka/logs" > "$next_run/topics"
  date '+%F %T %z' > "$next_run/time"
  list_checksums "$next_run" > "$work/checksums"
  cp "$work/checksums" "$next_run/checksums"

  find "$next_run" -exec sync {} +
  printf -v last_run '%s/runs/%06d' "$backup" $((10#${number:-0} + 1))
  mv -T "$next_run" "$last_run"
  sync "$backup/runs" "$backup"
  [ $has_missed_records = no ] ||
    fail "the backup in $backup is incomplete, for the reasons above. See \"When a run fails\" in docs/reference/backup.md"
}
