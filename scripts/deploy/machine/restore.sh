# shellcheck shell=bash
# Puts a backup on a machine without data. The record "restore" has the backup's id until the cluster serves, and "restore.copied"
# has it when all files are there.

# No broker starts next to a folder of this name.
restore_guard=restore.copying
# The space that the package and a start need in addition to the records. The former disk may have been nearly full.
restore_reserve_mb=100

log_dir() { echo "${server[kafka.folders]%%$'\n'*}"; }

# Whether the data of this machine is only a part of this backup, which no server has used.
is_restoring() { # id
  [ "$(cat $state/restore 2> /dev/null)" = "$1" ] && [ ! -e $state/zookeeper.started ] &&
    [ -z "${server[zookeeper.pid]}${server[kafka.pid]}${server[kafka.id]}" ]
}

check_blank() { # id folder...
  local folder found
  ! is_restoring "$1" || return 0
  [ -z "${server[zookeeper.pid]}${server[kafka.pid]}" ] || fail "a server runs there"
  for folder in "${@:2}"; do
    [ -e "$folder" ] || continue
    found=$(find -H "$folder" -name lost+found -prune -o ! -type d ! -name myid -print -quit)
    [ -z "$found" ] || fail "$found is in a data folder of the backup, and a restore overwrites nothing. Move the files of $folder away"
  done
}

check_restore() { # id, MB of records, the log directory, further folders...
  local folder free
  check_blank "$1" "${@:3}"

  folder=$(find_existing_folder "$3")
  free=$(df -Pk "$folder" | awk 'NR == 2 { print $4 }')
  [ ! -e "$3" ] || free=$((free + $(du -sk "$3/" | cut -f1)))
  [ $((free / 1024)) -ge $(($2 + restore_reserve_mb)) ] ||
    fail "the disk of $3 has $((free / 1024)) MB free, and needs $(($2 + restore_reserve_mb)). Is the right disk mounted?"
}

restore_file() ( # service source target
  target=$(resolve_path "$3") && enter_folder "${target%/*}" || exit
  name=./${target##*/}

  # The service may read the files of the former machine's users, and write only its own. Root runs some of the others.
  owner=$(stat -c %U "$2")
  [[ $owner = root && $2 != *.config ]] || [ "$owner" = "${server[$1.user]}" ] || chmod g+r "$2"
  [ "$owner" = "${server[$1.user]}" ] || owner=root
  chown "$owner:$(id -g "${server[$1.user]}")" "$2" && chmod g-w "$2"
  close_secrets "$2" "${server[$1.user]}"

  # Premise: a file of the user that is replaced has a copy.
  is_sample "$target" || cmp -s "$2" "$name" || cp -pPT --backup=numbered "$name" "$name.before-restore"
  put_file "$2" "$name"
)

restore_settings() { # service
  local file target saved=$given/settings/$1
  # As on a new card, the user who runs both the server and this script can edit the file without sudo.
  [ "${server[$1.user]}" != "${SUDO_USER:-}" ] || chown -h "$SUDO_USER" "$saved.config"
  restore_file "$1" "$saved.config" "${server[$1.config]}"
  [ -d "$saved" ] || return 0
  [ ! -d "$saved/tls" ] || (enter_folder "${tls[$1]}" && chmod 700 . && chown -R "${server[$1.user]}:" . "$saved/tls")
  while IFS= read -r -d '' file; do
    target=${default_config[$1]%/*}/$file
    [[ ! $1/$file =~ ^zookeeper/(java.env|zookeeper-env.sh)$ ]] || target=${server[$1.config]%/*}/$file
    # Kafka's folder may have the file of ZooKeeper.
    [[ $target = "${server[zookeeper.config]}" || $target = "${server[kafka.config]}" ]] || restore_file "$1" "$saved/$file" "$target"
  done < <(find "$saved" -type f -printf '%P\0')
}

# Puts the given revocations, which may be later than the backup, into the saved files of the broker.
update_saved_revocations() {
  local saved=$given/settings/kafka
  [ -e "$given/revoked.pem" ] && [ -d "$saved/tls" ] || return 0
  install -m 600 "$given/revoked.pem" "$saved/tls"

  # While the authority changes, the former one has no list, and the broker would refuse all its certificates.
  [ "$(grep -c 'BEGIN CERTIFICATE' "$saved/tls/authority.pem")" = 2 ] || return 0
  grep -q '^\s*ssl.crl.location' "$saved.config" || printf '\n%s\n' "ssl.crl.location=${tls[kafka]}/revoked.pem" >> "$saved.config"
}

begin_restore() { # id folder...
  local service
  # Premise: the data folders are empty, or have only files of an interrupted restore of this backup.
  check_blank "$@"
  # A boot must not start half of a restore.
  systemctl disable --quiet --now kafka zookeeper
  for service in zookeeper kafka; do echo "${server[$service.user]}" | replace_file $state/$service.user; done
  rm -f $state/{zookeeper.started,kafka.started,restore.copied}
  echo "$1" | replace_file $state/restore

  mkdir "$given/settings"
  tar -C "$given/settings" -xf "$given/settings.tar"
  update_saved_revocations
  for service in zookeeper kafka; do restore_settings $service; done
  configure
  for service in zookeeper kafka; do make_folders $service; done
  runuser -u "${server[kafka.user]}" -- mkdir -p "$(log_dir)/$restore_guard"

  run_zk_backup --from "$given/znodes" --restore-data-dir --execute
  for service in zookeeper kafka; do check_config $service /opt "${server[$service.config]}"; done
}

list_restored_records() {
  find_servers
  list_checksums "$(log_dir)"
}

receive_records() { # id
  exec 9> $lock
  flock 9
  find_servers
  # Premise: each file that is replaced is an incomplete copy.
  is_restoring "$1" || fail "a server has started since the plan was made"
  runuser -u "${server[kafka.user]}" -- tar -C "$(log_dir)" -x --record-size=1M --touch
}

complete_records() { # id
  is_restoring "$1" || fail "a server has started since the plan was made"
  sync -f "$(log_dir)"
  list_checksums "$(log_dir)" | diff - "$given/checksums" || fail "the files in $(log_dir) differ from those of the backup"
  rmdir "$(log_dir)/$restore_guard"
  sync "$(log_dir)"
  echo "$1" | replace_file $state/restore.copied
  sync $state
}

end_restore() { rm -f $state/{restore,restore.copied}; }
