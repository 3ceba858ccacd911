# shellcheck shell=bash
# Changes a machine's programs and files. No function here stops or starts a server.

make_given_folder() {
  given=$(mktemp -d /var/tmp/zookeeper-kafka.XXXXXX)
  trap 'rm -rf "$given"' EXIT
}

# Runs a function that changes nothing, with the files of the tar on standard input in $given.
check() { # function, arguments
  make_given_folder
  tar -C "$given" -x --no-same-owner --no-overwrite-dir
  find_servers
  "$@"
}

# Runs a step under the machine's lock, with the files of the tar on standard input in $given. The step writes nothing to the
# connection, so it also ends if that is lost.
change() { # function, arguments
  local status
  make_given_folder
  hold_planner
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
run_config_check() { # service, folder with zookeeper/ and kafka/, file
  local command=("$2/kafka/bin/kafka-server-start.sh") folder=$2/zookeeper/conf
  # The script runs the java.env of its --config folder as root, so no other user may own it.
  [ -z "$(find -H "$folder"{,/java.env,/zookeeper-env.sh} -maxdepth 0 ! -user root 2> /dev/null)" ] || folder=$given
  [ "$1" = kafka ] || command=("$2/zookeeper/bin/zkServer.sh" --config "$folder")
  with_options_of "$1" "${command[@]}" --check "$3" 2>&1 | sed '/^Using config: /d'
}

check_config() { # as run_config_check
  local output
  output=$(run_config_check "$@") || fail "$1 would not start with ${server[$1.config]}: $(tail -n 3 <<< "$output")"
}

# Reads the output of a check, and prints its sentences about unknown keys.
list_unknown_keys() { sed -nE 's/.*line [0-9]+: (.* (is not a key|has no key) of .*)/\1/p' | sort; }

# Prints the doctor's findings in a file, without their places. The plan has those about the retention.
list_findings() { # as run_config_check
  local copy=$given/${default_config[$1]##*/}
  cp "$3" "$copy"
  { "$2/kafka/bin/kafka-doctor.sh" --files "$copy" 2> /dev/null || true; } |
    sed -nE "/\[retention\]$/d; s/ in line [0-9]+//; s#^(error|warning) +($copy(, line [0-9]+)?: )?##p" | sort
}

# Checks the planner's changes with the programs that will read them. A server only warns of an unknown key.
check_settings() {
  local service output former unknown programs=/opt
  if [ -e "$given/package.deb" ]; then
    dpkg-deb --extract "$given/package.deb" "$given/tree"
    programs=$given/tree/opt
  fi

  for service in zookeeper kafka; do
    [ -e "$given/$service" ] || continue
    read_file "${server[$service.config]}" > "$given/now"
    "$planner" edit "$given/now" < "$given/$service" > "$given/next"
    output=$(run_config_check $service "$programs" "$given/next") ||
      fail "$service would not start: $(tail -n 3 <<< "${output//"$given/next"/"${server[$service.config]}"}")"

    # The change may repair a file that the server refuses. Such a check lists no unknown keys.
    former=$(run_config_check $service "$programs" "$given/now") || continue
    unknown=$(comm -23 <(list_unknown_keys <<< "$output") <(list_unknown_keys <<< "$former"))
    [ -z "$unknown" ] || fail "neither server knows a key of --set: ${unknown%%;*}"

    former=$(list_findings $service "$programs" "$given/now")
    list_findings $service "$programs" "$given/next" | comm -23 - <(echo "$former") | sed 's/^/Note: The doctor warns of this change: /'
  done
}

# Keeps the package for install_package, if its programs accept the files of the running cluster.
receive_package() {
  local service
  for service in zookeeper kafka; do
    [ -n "${server[$service.data]}" ] || continue
    [ -d "$given/tree" ] || dpkg-deb --extract "$given/package.deb" "$given/tree"
    check_config $service "$given/tree/opt" "${server[$service.config]}"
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

run_dpkg() {
  local end=$((SECONDS + 600))
  # SYSTEMD_OFFLINE keeps the package from restarting the services. Updates of the system may hold dpkg's lock.
  until SYSTEMD_OFFLINE=1 DEBIAN_FRONTEND=noninteractive dpkg "$@" 2> "$given/errors"; do
    grep -q 'lock.* by another process\|locked by' "$given/errors" && [ $SECONDS -lt $end ] || fail "$(cat "$given/errors")"
    sleep 2
  done
  systemctl daemon-reload
}

install_package() {
  run_dpkg --force-confold --install $state/package.deb
  link_tools
  sha256sum < $state/package.deb | replace_file $state/package.sha256
  rm $state/package.deb
}

remove_package() {
  local service link
  for service in zookeeper kafka; do echo "${server[$service.user]}" | replace_file $state/$service.user; done
  run_dpkg --remove $package
  rm -f $sudo_rules $state/{package.sha256,package.deb,zookeeper.started,kafka.started}
  # Apache's scripts do not work through the links of link_tools.
  for link in /usr/local/bin/{zk,kafka-}*.sh; do
    case $(readlink "$link") in /opt/zookeeper/bin/* | /opt/kafka/bin/*) rm "$link" ;; esac
  done
}

# Whether the file is missing, or is the unchanged sample of the package.
is_sample() { # file
  local sum
  [ -e "$1" ] || return 0
  sum=$(md5sum < "$1")
  [[ $(dpkg-query --show --showformat '${Conffiles}' $package 2> /dev/null) == *" $1 ${sum%% *}"* ]]
}

# Applies the planner's files: SERVICE.new has all settings of a new file, SERVICE the changes of an existing one.
configure() { # [joins]
  local service file foreign owner own_id=
  [ $# != 0 ] || [ ! -e "$given/myid" ] || own_id=$(< "$given/myid")
  for service in zookeeper kafka; do
    file=${server[$service.config]}
    if [ -e "$given/$service.new" ]; then
      # Premise: only an unchanged sample is replaced. Any other file keeps each of its lines.
      is_sample "$file" || fail "$file has changed since the plan was made"
      "$planner" write $service < "$given/$service.new" > "$given/next"
    elif [ -e "$given/$service" ]; then
      read_file "$file" > "$given/now"
      "$planner" edit "$given/now" < "$given/$service" > "$given/next"
    else
      continue
    fi
    if [ $service = zookeeper ] && [ -z "${server[zookeeper.data]}" ]; then
      # The plan has not seen the folders that come from another machine's file. Znodes in them could win the election.
      foreign=$("$planner" foreign-znodes "$given/next" "$own_id")
      [ -z "$foreign" ] || fail "$foreign is data of another ZooKeeper server. Move its folder away"
    fi
    if [ -n "${server[$service.pid]}" ]; then
      # A single server needs its id before its file lists members.
      [ $service = kafka ] || write_myid
      [ -z "${server[$service.data]}" ] || check_config $service /opt "$given/next"
      [ -e "$state/$service.started" ] || config_checksum $service | replace_file "$state/$service.started"
    fi
    # The user who runs both the server and this script has edited the file without sudo on the other machines.
    owner=
    [ ! -e "$given/$service.new" ] || [ "${server[$service.user]}" != "${SUDO_USER:-}" ] || owner=$SUDO_USER:
    replace_file "$file" "$owner" "${server[$service.user]}" < "$given/next"
  done
  find_servers
  write_myid
}

write_myid() {
  local folder=${server[zookeeper.folders]%%$'\n'*} id=${server[zookeeper.id]}
  [ -e "$given/myid" ] && [ "$id" != "$(< "$given/myid")" ] || return 0
  # Premise: no znodes belong to the id that is overwritten.
  [ -z "$id" ] || [ -z "${server[zookeeper.data]}" ] || fail "$folder has the data of server $id"
  make_folders zookeeper
  replace_file "$folder/myid" "${server[zookeeper.user]}:" < "$given/myid"
}

# The servers read changed certificates without a restart. With Trust, the given files are added to the former ones.
install_keys() { # Trust|Certificate|All
  local service file former
  for service in zookeeper kafka; do
    for file in "$given/$service.tls"/*; do
      [ "$1" = Trust ] && [ -e "${tls[$service]}/${file##*/}" ] || continue
      former=$(read_file "${tls[$service]}/${file##*/}")
      [[ $former != *"$(< "$file")"* ]] || : > "$file"
      echo "$former" >> "$file"
    done
    copy_keys "${tls[$service]}" "${server[$service.user]}:" .before-deploy "$given/$service.tls"/*
  done
}

# Deletes the private keys of a machine that has left its cluster, with their copies. Prints the number of these files.
delete_keys() {
  local service folder
  find_servers
  [ -z "${server[zookeeper.pid]}${server[kafka.pid]}" ] || fail "a server still runs there"
  for service in zookeeper kafka; do
    for folder in "${tls[$service]}" "${tls[$service]}".clone.*; do
      [ ! -e "$folder" ] || delete_keys_in "$folder" || exit
    done
  done | wc -l
}

delete_keys_in() ( # folder
  enter_folder "$1" || exit
  for file in ./server.pem*; do
    [ -f "$file" ] && [ ! -L "$file" ] || continue
    # Premise: an authority of secure.sh has issued the certificate, so that script can replace it. No server uses it.
    [[ $(sed -n '/BEGIN CERT/,/END CERT/ { /-----/!p }' "$file" | base64 -di 2> /dev/null | tr -d '\0') == *'authority of '* ]] || continue
    rm -v "$file" || exit
  done
  sync .
)

close_data_folders() {
  local service folder
  find_servers
  for service in zookeeper kafka; do
    while IFS= read -r folder; do
      close_data_folder $service "$folder" "${server[$service.user]}"
    done <<< "${server[$service.folders]}"
  done
}

is_empty_folder() { [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name myid ! -name lost+found -print -quit)" ]; }

# The mount point of a new disk is open to all users. A folder that will contain another data folder must stay so.
close_empty_folders() { # service
  local folder all=$'\n'${server[zookeeper.folders]}$'\n'${server[kafka.folders]}
  while IFS= read -r folder; do
    is_empty_folder "$folder" && [[ $all != *$'\n'"${folder%/}"/[!$'\n']* ]] || continue
    runuser -u "${server[$1.user]}" -- chmod -f o= "$folder" || true
  done <<< "${server[$1.folders]}"
}

# Creates the folders of data and logs. A folder with files keeps its owner.
make_folders() { # service
  local folder user
  user=${server[$1.user]}
  while IFS= read -r folder; do
    # A user who can rewrite the configuration must not get any folder of the system by naming it there.
    if [[ $folder != /opt/$1_data && $folder != /opt/$1/logs && $user != "${SUDO_USER:-root}" ]] &&
      [ "$(stat -c %U "${server[$1.config]}")" = "$user" ]; then
      runuser -u "$user" -- mkdir -p "$folder" && runuser -u "$user" -- test -w "$folder" ||
        fail "${server[$1.config]} belongs to $user, who cannot write $folder. If that folder is right, run: sudo install -d -o $user $folder"
      continue
    fi
    [ -e "$folder" ] || runuser -u "$user" -- mkdir -p "${folder%/*}" 2> /dev/null || true
    [ -e "$folder" ] || (enter_folder "$folder" && chmod 750 .)
    (
      enter_folder "$folder" || exit
      ! is_empty_folder . || chown "$user:" .
    )
  done < <(echo "${server[$1.folders]}"; echo "/opt/$1/logs")
  close_empty_folders "$1"
}
