# shellcheck shell=bash
# Carries out the steps of --restore. Sourced by deploy.sh after backup.sh, never run.
# kafka-backup.sh restores the logs into a temporary folder of this computer, so a machine needs room only for its own partitions.

# Checks the chosen run, and sets restored_id and the options that select its records.
open_backup() {
  local number
  [ -n "$last_run" ] ||
    fail "$backup has no finished run of deploy.sh --backup. For other backups see \"Restore a cluster by hand\" in docs/reference/backup.md"
  (cd "$last_run" && sha256sum --check --strict --quiet checksums >&2) ||
    fail "$last_run is damaged. Use another copy of the backup, or choose another run with --run"

  number=$(find_records_of "$last_run")
  records_file=$backup/kafka/manifest.json records_options=(--from "$backup/kafka")
  [ -z "$number" ] || records_file=$backup/kafka/runs/$number.json records_options+=(--run "$number")
  [ -e "$records_file" ] || fail "$backup/kafka has no backup of the records"
  restored_id=$({ cat "$last_run/checksums"; sha256sum < "$records_file"; } | sha256sum | cut -c1-32)
}

verify_backup() { # the brokers' defaults for topics...
  local warnings
  find_local_tools
  [ ! -e "$backup/runs/lock" ] || lock_backup --shared
  verify_znodes "$last_run" || stop_rollout "the backup of the znodes is damaged"

  staging=$(mktemp -d "${TMPDIR:-/var/tmp}/deploy-restore.XXXXXX")
  show_progress records "verifying them, and unpacking them into $staging"
  # The tool also fails after it has restored all records of an incomplete backup.
  run_kafka_backup "${records_options[@]}" --restore-logs "$staging" "${@/#/--broker-default=}" --execute || has_missed_records=yes
  detail "$(< "$work/tool.output")"
  grep -q '^Restored ' "$work/tool.output" ||
    stop_rollout "the records cannot be restored. If ${staging%/*} has no room for them, set TMPDIR to another folder"
  [ ! -e "$last_run/incomplete" ] || has_missed_records=yes
  list_checksums "$staging" > "$work/records"

  say "The backup is of $(< "$last_run/time")."
  [ ! -s "$last_run/skipped" ] || say "Warning: $(describe_skipped "$last_run")"
  [ ! -e "$last_run/unsaved" ] ||
    say "Warning: It does not have these files. If one turns logins on, put it back before the servers start:" "$(< "$last_run/unsaved")"
  has_records_of "$last_run" "$records_file" || compare_topics

  ! warnings=$(grep '^Warning: The group' "$work/tool.output") ||
    say "${warnings//start the brokers with/interrupt this before the servers start, and add --set}"

  warnings=$(grep '^Warning: Retention' "$work/tool.output") || return 0
  say "$warnings" "The backup keeps them. To keep them in the cluster, interrupt this before the servers start, and add --set log.retention.ms=-1 or --set log.retention.bytes=-1." \
    "For a topic with its own limit, see \"Retention after a restore\" in docs/reference/deploy.md"
}

# Names the topics in which records and znodes differ, if the folder has only the records of a later run.
compare_topics() {
  local topic unknown
  if [ -e "$last_run/number" ]; then
    say "Warning: This run's list of records is damaged or missing, so the restore takes the newest records."
    has_missed_records=yes
  fi
  while read -r topic; do
    say "Warning: Records of $topic that this run may have had are left out. Get them with: kafka-backup.sh --restore $topic --include-deleted --as NAME"
    has_missed_records=yes
  done < <(sed -n 's/^leave out the deleted records of \([^ ]*\) .*/\1/p' "$work/tool.output")

  while read -r topic; do
    say "Warning: The topic $topic was deleted after this backup, and starts empty. Get its records with: kafka-backup.sh --restore $topic --as NAME"
    has_missed_records=yes
    # The logs of a later topic with this name do not fit the znodes.
    sed -i "\\#  [.]/${topic//./[.]}-[0-9]*/#d" "$work/records"
  done < <(list_topic_ids "$staging" | comm -13 - "$last_run/topics" | cut -d' ' -f1 | sort | comm -12 - <(list_topics_of "$last_run"))

  say "Note: A later backup has added records. Topics, settings and ACLs are those of $(< "$last_run/time")."
  unknown=$(comm -23 <(awk -F/ 'NF == 3 { print $2 }' "$work/records" | sort -u) <(cut -d' ' -f2 "$last_run/replicas" | sort) |
    sed 's/-[0-9]*$//' | sort -u)
  [ -z "$unknown" ] || say "Note: Newer partitions of ${unknown//$'\n'/ } are left out. kafka-backup.sh --restore brings such a topic back."
}

# Prints the checksums of the files that a broker gets: those of its partitions, and those of the log directory itself.
list_records_of() { # broker id
  awk -v id="$1" '$2 !~ /\// { if ($1 == id) own[$2]; next } split($2, part, "/") == 2 || part[2] in own' "$last_run/replicas" "$work/records"
}

# Reads checksums of staged files, and prints their size in MB.
measure_records() {
  cut -c67- | (cd "$staging" && xargs -r -d '\n' stat -c %s) | awk '{ sum += $1 } END { printf "%d\n", sum / 1048576 + 1 }'
}

check_folders() { # number, broker id, folder...
  local size
  size=$(list_records_of "$2" | measure_records)
  check "$1" check_restore "$restored_id" "$size" "${@:3}"
}

print_saved_revocations() { # a machine's archive
  local member=./kafka/tls/revoked.pem
  ! tar -tf "$1" $member &> /dev/null || tar -xOf "$1" $member
}

restore_keys() {
  local folder name servers run file
  if [ ! -e "$keys/authority.pem" ]; then
    # The authority is last, so that an interrupted copy is repeated.
    (umask 077; mkdir -p "$keys")
    tar -C "$last_run/keys" -c --mode=go= --exclude=./{authority.pem,.clusters,.targets} . | tar -C "$keys" -x --backup=numbered
    install -m 600 "$last_run/keys/authority.pem" "$keys"
  fi

  for name in "${names[@]}"; do
    print_saved_revocations "$last_run/machines/$name.tar" | import_revocations "the backup" > "$work/$name.other-lists"
  done

  # Later runs, the machines and the folder of the keys may know later revocations. A damaged run must not prevent the restore.
  for run in "${all_runs[@]}"; do
    [[ $run > $last_run ]] || continue
    for file in "$run"/machines/*.tar; do
      tar -tf "$file" &> /dev/null && print_saved_revocations "$file" | import_revocations "$file" &> /dev/null ||
        say "Warning: The revocations in $file cannot be read. If you have removed a client after the restored run, remove it again."
    done
  done
  collect_revocations
  [ -z "$(cat "$keys"/{,users/}.revoked/* 2> /dev/null)" ] || make_revocations

  # The clients' settings have the path of the folder.
  for folder in "$keys"/users/*; do
    [ -e "$folder/client.pem" ] && ! grep -qsF "=$folder/" "$folder/client.properties" || continue
    record_serial "${folder##*/}"
    "$root/scripts/secure.sh" --users "$keys" "${folder##*/}"
    record_serial "${folder##*/}"
    servers=$(grep -s '^bootstrap.servers=' "$folder/librdkafka.conf") || continue
    librdkafka_settings "$folder" "${servers#*=}" > "$folder/librdkafka.conf"
  done
  grep -qsF "=$keys/" "$keys/client/client.properties" || make_keys "${names[@]}"
}

restore_files() { # number folder...
  progress "$1" "restoring the settings and the znodes"
  ln -s "$last_run/machines/${names[$1]}.tar" "$work/given/settings.tar"
  ln -s "$last_run/zookeeper" "$work/given/znodes"
  [ $has_revocations = no ] || cat "$work/revoked.pem" "$work/${names[$1]}.other-lists" > "$work/given/revoked.pem"
  change "$1" begin_restore "$restored_id" "${@:2}"
}

restore_records() { # number, broker id
  local size meter=()
  list_records_of "$2" > "$work/wanted"
  call "$1" list_restored_records > "$work/present" || stop_rollout "${names[$1]} does not list its records"
  comm -23 "$work/wanted" "$work/present" > "$work/missing"

  size=$(measure_records < "$work/missing")
  progress "$1" "copying $size MB of records"
  # tar counts in units of its record size.
  [ ! -t 2 ] || meter=(--checkpoint=1 "--checkpoint-action=ttyout=\033[K        ${names[$1]}: copied %u of $size MB of records\r")
  cut -c67- "$work/missing" | tar -C "$staging" -c --record-size=1M "${meter[@]}" -T - |
    call_with_input "$1" receive_records "$restored_id" ||
    stop_rollout "${names[$1]}: the records could not be copied"

  progress "$1" "verifying the records"
  cp "$work/wanted" "$work/given/checksums"
  change "$1" complete_records "$restored_id"
}
