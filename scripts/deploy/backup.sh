# shellcheck shell=bash
# Carries out the steps of --backup. Sourced by deploy.sh, never run.
# The folder $backup has the records in kafka, and all else in runs/NUMBER. A run grows in runs/next, and counts when it is renamed.

has_missed_records=no has_found_damage=no absent_machines=()

is_off() { # number
  ! run_ssh "$1" true < /dev/null 2> "$work/ssh.errors" || return 1
  cat "$work/ssh.errors" >&2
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

# Prints the name and the id of each topic of a log directory. An old topic has no id.
list_topic_ids() { # folder
  local partition name id
  for partition in "$1"/{,.}*-0; do
    [ -d "$partition" ] || continue
    name=${partition##*/}
    id=
    [ ! -e "$partition/partition.metadata" ] || { read -r _ && read -r id; } < "$partition/partition.metadata" || true
    echo "${name%-0} $id"
  done | sort
}

# Prints the topics that the znodes of a run have.
list_topics_of() { sed 's/.* //; s/-[0-9]*$//' "$1/replicas" | sort -u; }

# The tool draws its own progress. It runs in the background, so that the end of this script ends it too.
run_kafka_backup() { # option...
  local status=0
  erase_status
  DEPLOY_FORMER_BROKERS=${former_brokers[*]} "$tools_of_kafka/kafka-backup.sh" "$@" > "$work/tool.output" &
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
  make_room

  # Premise: no restore reads this folder, and the run that has left it no longer holds the lock.
  next_run=$backup/runs/next
  rm -rf "$next_run"
  mkdir "$next_run" "$next_run/machines"
  [[ $(stat -c %a "$next_run") == *00 ]] || say "Warning: The disk of $backup keeps no permissions, so other users can read the keys and records."
  printf '%s\n' "$1" > "$next_run/cluster.json"
  printf '%s\n' "${targets[@]}" > "$next_run/targets"
}

# The folder clusters has the keys of other clusters.
save_keys() {
  mkdir "$next_run/keys"
  tar -C "$keys" -ch --exclude=./clusters . | tar -C "$next_run/keys" -x --no-same-owner || stop_rollout "$keys could not be copied"
}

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

reuse_files() { # number
  local file=machines/${names[$1]}.tar
  is_finished[$1]=yes
  (cd "$last_run" && grep -F "  ./$file" checksums | sha256sum --check --quiet >&2) && cp -p "$last_run/$file" "$next_run/$file" ||
    stop_rollout "$last_run/$file is damaged. Move that run away"
  [ ! -e "$last_run/unsaved" ] || awk -v name="${names[$1]}:" -v file="$next_run/unsaved" '$1 == name { print >> file }' "$last_run/unsaved"
}

save_records() { # addresses, whether they have TLS
  local line saved previous=${last_run##*/} status=0 options=()
  if [ "$2" = true ]; then
    # The administrator's file has the path that the folder had when it was made.
    ln -sfn "$keys" "$work/keys"
    sed -E "s#^(ssl.(key|trust)store.location=).*/(client/client|authority).pem#\1$work/keys/\3.pem#" "$keys/client/client.properties" > "$work/client.properties"
    options=(--command-config "$work/client.properties")
  fi
  [ -z "$skipped_topics" ] || options+=(--skip-records "$skipped_topics")

  show_progress records "fetching from $1"
  run_kafka_backup --bootstrap-server "$1" "${options[@]}" --to "$backup/kafka" --run $((10#${previous:-0} + 1)) || status=$?
  while IFS= read -r line; do report records "$line"; done < "$work/tool.output"

  # The records that a failed run has saved need their znodes too.
  saved=$(grep '^Saved run ' "$work/tool.output") || stop_rollout "the records were not backed up"
  printf '%06d\n' "${saved//[!0-9]/}" > "$next_run/number"
  if [[ $saved == *incomplete* ]]; then has_missed_records=yes; elif [ $status != 0 ]; then has_found_damage=yes; fi
}

# Prints a checksum of the snapshots, epochs and transactions, whichever files have the transactions.
hash_znodes() ( # folder
  cd "$1/version-2" || exit
  {
    find . -type f ! -name 'log.*' ! -name backup.json -exec sha256sum {} + | sort
    # A log has a header of 16 bytes, and a name with a hexadecimal number.
    find . -name 'log.*' | awk '{ print length, $0 }' | sort -n | cut -d' ' -f2 | xargs -r tail -qc +17
  } | sha256sum
)

# Replaces the new copy of the znodes with the previous run's files and a log of the later transactions, if that is the same.
share_znodes() {
  local file fresh=$next_run/zookeeper continued=$next_run/continued
  if cp -a "$last_run/zookeeper" "$continued" && "$tools_of_zookeeper/zkBackup.sh" --from "$fresh" --to "$continued" &> /dev/null &&
    [ "$(hash_znodes "$continued")" = "$(hash_znodes "$fresh")" ]; then
    rm -r "$fresh"
    mv "$continued" "$fresh"
    while read -r _ file; do
      ln -f "$last_run/zookeeper/$file" "$fresh/$file" 2> /dev/null || true
    done < <(list_checksums "$fresh" | comm -12 - "$work/known")
  fi
  rm -rf "$continued"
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
  [ -z "$last_run" ] || share_znodes
  verify_znodes "$next_run" || stop_rollout "the copy of the znodes is damaged"
}

# The tool cannot miss a topic that the brokers do not show to it, so ZooKeeper's list decides.
check_saved_topics() { # the topics from before the run...
  local missing
  run_kafka_backup --from "$backup/kafka" --list || stop_rollout "the backup of the records cannot be read"
  sed -n '/ since/d; s/ .*WITHOUT RECORDS.*//p' "$work/tool.output" > "$next_run/skipped"
  missing=$(comm -12 <(printf '%s\n' "$@" | sort) <(list_topics_of "$next_run") |
    comm -23 - <(sed '/ since/d; s/ .*//' "$work/tool.output" | sort))
  [ -n "$missing" ] || return 0
  report records "these topics are missing: ${missing//$'\n'/ }"
  has_missed_records=yes
}

end_backup() { # topic...
  local n number
  number=$(< "$next_run/number")
  check_saved_topics "$@"
  [ $has_missed_records = no ] || : > "$next_run/incomplete"
  sha256sum < "$backup/kafka/runs/$number.json" > "$next_run/records"
  list_topic_ids "$backup/kafka/logs" > "$next_run/topics"
  date '+%F %T %z' > "$next_run/time"
  list_checksums "$next_run" > "$work/checksums"
  cp "$work/checksums" "$next_run/checksums"

  find "$next_run" -exec sync {} +
  last_run=$backup/runs/$number
  mv -T "$next_run" "$last_run"
  sync "$backup/runs" "$backup"

  [ $has_missed_records = no ] || return 0
  for n in "${!planners[@]}"; do call "$n" note_backup || say "Warning: ${names[n]} has not noted the time of this backup."; done
}

report_backup() {
  [ $has_missed_records = no ] ||
    fail "the backup in $backup is incomplete, for the reasons above. See \"When a run fails\" in docs/reference/backup.md"
  [ $has_found_damage = no ] || fail "the new run in $backup has all records and znodes, but earlier runs are damaged: see above"
  [ ${#absent_machines[@]} = 0 ] ||
    fail "the new run in $backup has all records and znodes, but not the present settings of ${absent_machines[*]}"
  # Nothing tells a former broker from one that is switched off on a machine that this run does not name.
  if [ ${#former_brokers[@]} != 0 ]; then
    heading "The backup in $backup has all records of these machines, but none of the absent broker(s) ${former_brokers[*]}"
    return
  fi
  heading "The backup in $backup is complete"
}
