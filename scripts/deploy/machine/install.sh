# shellcheck shell=bash
# Changes a machine's programs and files. No function here stops or starts a server.

# Runs a step under the machine's lock, with the files of the tar on standard input in $given. The step writes nothing to the
# connection, so it also ends if that is lost.
change() { # function, arguments
  local status
  given=$(mktemp -d /var/tmp/zookeeper-kafka.XXXXXX)
  trap 'rm -rf "$given"' EXIT
  tar -C "$given" -x --no-same-owner --no-overwrite-dir
  exec 9> $lock
  flock 9
  mkdir -p $state
  set +e
  (set -e; find_servers; "$@") > $state/last-step.log 2>&1 < /dev/null
  status=$?
  [ $status = 0 ] || tail -n 20 $state/last-step.log >&2
  exit $status
}

# Reads a configuration as a start does, with the options of the running server.
check_config() { # service, folder with zookeeper/ and kafka/, file
  local variables output command=("$2/kafka/bin/kafka-server-start.sh") folder=$2/zookeeper/conf
  # The script runs the java.env of its --config folder as root, so no other user may own it.
  [ -z "$(find -H "$folder"{,/java.env,/zookeeper-env.sh} -maxdepth 0 ! -user root 2> /dev/null)" ] || folder=$given
  [ "$1" = kafka ] || command=("$2/zookeeper/bin/zkServer.sh" --config "$folder")
  mapfile -t variables < <(java_variables "$1")
  output=$(env "${variables[@]}" "${command[@]}" --check "$3" 2>&1) ||
    fail "$1 would not start with ${config[$1]}: $(tail -n 3 <<< "$output")"
}

# Keeps the package for install_package, if its programs accept the files of the running cluster.
receive_package() {
  local service
  for service in zookeeper kafka; do
    [ -n "$(data_folders $service | find_data)" ] || continue
    [ -d "$given/tree" ] || dpkg-deb --extract "$given/package.deb" "$given/tree"
    check_config $service "$given/tree/opt" "${config[$service]}"
  done
  mv -f "$given/package.deb" $state/package.deb
}

# Findings name tools without a folder. sudo and ssh find them in this one. Files of other software stay.
link_tools() {
  local tool
  mkdir -p /usr/local/bin
  for tool in /opt/zookeeper/bin/zk*.sh /opt/kafka/bin/kafka-*.sh; do
    [ ! -x "$tool" ] || [ -e "/usr/local/bin/${tool##*/}" ] || ln -sfn "$tool" "/usr/local/bin/${tool##*/}"
  done
}

install_package() {
  local end=$((SECONDS + 600))
  # SYSTEMD_OFFLINE keeps the package from restarting the services. Updates of the system may hold dpkg's lock.
  until SYSTEMD_OFFLINE=1 DEBIAN_FRONTEND=noninteractive dpkg --force-confold --install $state/package.deb 2> "$given/errors"; do
    grep -q 'lock.* by another process\|locked by' "$given/errors" && [ $SECONDS -lt $end ] || fail "$(cat "$given/errors")"
    sleep 2
  done
  systemctl daemon-reload
  link_tools
  sha256sum < $state/package.deb | replace_file $state/package.sha256
  rm $state/package.deb
}

# Applies the given files of each service: see settings.sh.
configure() {
  local service file
  for service in zookeeper kafka; do
    file=${config[$service]}
    [ ! -d "$given/$service.tls" ] || install_keys $service
    # Premise: only an unchanged sample is replaced. Any other file keeps each of its lines.
    if [ -e "$given/$service.new" ] && is_unconfigured $service; then
      cp "$given/$service.new" "$given/next"
    elif [ -e "$given/$service.changes" ]; then
      read_file "$file" > "$given/now"
      edit_properties "$given/now" keep "$given/$service.sample" < "$given/$service.changes" > "$given/next"
    else
      continue
    fi
    ! cmp -s "$given/next" "$file" || continue
    if [ -n "${pid[$service]}" ]; then
      [ -z "$(data_folders $service | find_data)" ] || check_config $service /opt "$given/next"
      [ -e "$state/$service.started" ] || config_checksum $service | replace_file "$state/$service.started"
    fi
    replace_file "$file" < "$given/next"
  done
  find_servers
  [ -e "$given/myid" ] && [ "$(myid)" != "$(< "$given/myid")" ] || return 0
  # Premise: no znodes belong to the id that is overwritten.
  [ -z "$(myid)" ] || [ -z "$(data_folders zookeeper | find_data)" ] || fail "$(zookeeper_data) has the data of server $(myid)"
  make_folders zookeeper
  replace_file "$(zookeeper_data)/myid" "$(user_of zookeeper):" < "$given/myid"
}

# The servers read changed certificates without a restart.
install_keys() { # service
  copy_keys "${tls[$1]}" "$(user_of "$1"):" .before-deploy "$given/$1.tls"/*
}

# Creates the folders of data and logs. A folder with files keeps its owner.
make_folders() { # service
  local folder user
  user=$(user_of "$1")
  while IFS= read -r folder; do
    [ -e "$folder" ] || (enter_folder "$folder" && chmod 750 .)
    (
      enter_folder "$folder" || exit
      [ -n "$(find . -mindepth 1 -maxdepth 1 ! -name myid ! -name lost+found -print -quit)" ] || chown "$user:" .
    )
  done < <(data_folders "$1"; echo "/opt/$1/logs")
}
