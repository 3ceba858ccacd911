# shellcheck shell=bash
# Reads a machine's part of a backup. It writes only temporary files and its time. deploy.sh also sources this file, for list_checksums.

list_checksums() ( # folder
  cd "$1" && find . -name lost+found -prune -o -type f -exec sha256sum {} + | sort
)

# zkBackup.sh would run the java.env of the service's user as root.
run_zk_backup() (exec -a zk-backup /opt/zookeeper/lib/zk-server --zoo-cfg "${server[zookeeper.config]}" "$@")

enter_temporary_folder() {
  make_given_folder
  cd "$given" || exit
}

# Prints the files that a server may need, and that a backup leaves out.
list_unsaved_files() {
  local service
  for service in zookeeper kafka; do
    find "${default_config[$service]%/*}/" -type l ! -path "${default_config[$service]}"
    find $units -type f -path "$units/$service.service*" ! -name deploy.conf ! -path '*.before-deploy*'
    # A restore writes the lines about folders, user, file and exporter again, but no others.
    grep -lsvE '^(#|\[|$|(RequiresMountsFor|ReadWritePaths|User|CapabilityBoundingSet|ExecStart)=|Environment=\w+=-javaagent:\S*$)' \
      $units/$service.service.d/deploy.conf || true
  done
}

# A file may be private only because of its folder, which a restore does not repeat.
keep_private() { # original copy
  runuser -u nobody -- test -r "$1" || chmod o= "$2"
}

# Prints a tar with SERVICE.config, the file of each server, and SERVICE/, the user's other files in the package's folder.
pack_settings() {
  local service folder file
  find_servers
  enter_temporary_folder
  for service in zookeeper kafka; do
    file=${server[$service.config]} folder=${default_config[$service]%/*}
    read_file "$file" > $service.config
    chmod --reference="$file" $service.config
    keep_private "$file" $service.config

    (enter_folder "$folder" && cp -a . "$given/$service")
    rm -f "$service/${default_config[$service]##*/}"
    while IFS= read -r -d '' file; do
      if is_sample "$folder/$file"; then rm "$service/$file"; else keep_private "$folder/$file" "$service/$file"; fi
    done < <(find $service -type f -printf '%P\0')
  done

  # ZooKeeper reads its options, such as those for logins, from the folder of its file.
  for file in "${server[zookeeper.config]%/*}"/{java.env,zookeeper-env.sh}; do
    rm -f "zookeeper/${file##*/}"
    [ -e "$file" ] || continue
    read_file "$file" > "zookeeper/${file##*/}"
    chown --reference="$file" "zookeeper/${file##*/}"
    keep_private "$file" "zookeeper/${file##*/}"
  done
  find . -type f -print0 | tar -c --hard-dereference --null -T -
}

# Prints a tar with a backup of the znodes, and with the brokers' replicas in these znodes. The standard input has the checksums of the
# files that need no copy.
pack_znodes() {
  local tries=0
  find_servers
  enter_temporary_folder
  cat > known

  until [ -e zookeeper ] && run_planner replicas > later && cmp -s replicas later; do
    [ $((tries += 1)) -le 5 ] || fail "the topics or their replicas keep changing"
    run_planner replicas > replicas
    run_zk_backup --to "$given/zookeeper" > /dev/null
  done

  list_checksums zookeeper | comm -12 - known > unchanged
  cut -c67- unchanged | (cd zookeeper && xargs -r -d '\n' rm)
  tar -c zookeeper replicas unchanged
}

# The doctor and the status page read the times of the last runs.
note_backup() {
  mkdir -p $state
  { tail -n 14 $state/backups 2> /dev/null || true; date +%s; } | replace_file $state/backups
}
