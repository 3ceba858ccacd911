# shellcheck shell=bash
# Stops and starts a machine's servers. Units take the place of servers that were started in another way.

units=/etc/systemd/system

# Gives the package's unit the user, the file and the folders of this machine's server.
write_drop_in() { # service
  local user folders file=$units/$1.service.d/deploy.conf text=
  [ ! -e "$file" ] && [ ! -e "$units/$1.service" ] || return 0
  user=$(user_of "$1")
  folders=$(data_folders "$1" | paste -sd ' ')
  # With "-" the unit also starts if a folder is gone, as one in /tmp is after a boot.
  [ "$folders" = "/opt/$1_data" ] || text+=$'[Unit]\n'"RequiresMountsFor=$folders"$'\n[Service]\n'"ReadWritePaths=-${folders// / -}"$'\n'
  [ "$user" = "$1" ] || text+=$'[Service]\n'"User=$user"$'\n'
  [ "$user" != root ] || text+=$'CapabilityBoundingSet=~\n'
  if [ "${config[$1]}" != "${default_config[$1]}" ]; then
    text+=$'[Service]\nExecStart=\n'
    case $1 in
      zookeeper) text+="ExecStart=/opt/zookeeper/bin/zkServer.sh --config ${config[$1]%/*} start-foreground ${config[$1]}"$'\n' ;;
      kafka) text+="ExecStart=/opt/kafka/bin/kafka-server-start.sh ${config[$1]}"$'\n' ;;
    esac
  fi
  [ -n "$text" ] || return 0
  mkdir -p "${file%/*}"
  printf '%s\n%s' "# Written by deploy.sh, which keeps later changes." "$text" | replace_file "$file"
  systemctl daemon-reload
}

# Records the running units that systemd stops together with this one. It does not start them again with it.
record_dependents() { # unit
  local unit dependents
  read -ra dependents <<< "$(systemctl show --property=RequiredBy,RequisiteOf,BoundBy,ConsistsOf --value "$1" | tr '\n' ' ')"
  for unit in "${dependents[@]}"; do
    [[ $(systemctl is-active "$unit") =~ ^(activ|reloading) ]] && ! grep -qsxF "$unit" $state/dependents || continue
    echo "$unit" >> $state/dependents
    record_dependents "$unit"
  done
}

# Starts them only if both servers run, because a dependent unit would start them too early. Its failure is not that of the cluster.
start_dependents() {
  [ -e $state/dependents ] && systemctl is-active --quiet zookeeper && systemctl is-active --quiet kafka || return 0
  xargs -r -d '\n' -n 1 systemctl start --no-block < $state/dependents || true
  rm $state/dependents
}

# Prints the files that keep the package's unit from running this server. Drop-ins stay unless they are those of a former unit.
find_replaced_files() { # service, the unit of its process
  if [ -e "$units/$1.service" ] || [ "$2" = "$1.service" ]; then
    printf '%s\n' "$units/$1".service{,.d}
  elif [ "$(systemctl show --property=User --value "$1")" != "$(user_of "$1")" ] ||
    [ "$(cat "$state/$1.config" 2> /dev/null || echo "${default_config[$1]}")" != "${config[$1]}" ]; then
    echo "$units/$1.service.d/deploy.conf"
  else
    echo
  fi
}

start_service() { # service
  local file
  [ -z "${pid[$1]}" ] || return 0
  if [ -e "$state/$1.replaced" ]; then
    # An interrupted run of an earlier version has left an empty record.
    [ -s "$state/$1.replaced" ] || printf '%s\n' "$units/$1".service{,.d} > "$state/$1.replaced"
    for file in $(< "$state/$1.replaced"); do
      [ ! -e "$file" ] || mv -T --backup=numbered "$file" "$file.before-deploy"
    done
    systemctl daemon-reload
    rm "$state/$1.replaced"
  fi
  make_folders "$1"
  write_drop_in "$1"
  systemctl is-enabled --quiet "$1" || systemctl enable --quiet "$1"
  systemctl reset-failed "$1" 2> /dev/null || true
  config_checksum "$1" | replace_file "$state/$1.started"
  systemctl restart "$1"
  # From here on the data shows its user.
  rm -f "$state/$1.user"
  start_dependents
}

# Ends a server that its unit does not run: one of Apache's, or one that was started by hand.
stop_other_server() { # service
  local number=${pid[$1]} unit end=$((SECONDS + 300))
  unit=$(sed -n 's|.*/system\.slice/\([^/]*\.service\)$|\1|p' "/proc/$number/cgroup" | sed -n 1p)
  [ -e "$state/$1.replaced" ] || find_replaced_files "$1" "$unit" | replace_file "$state/$1.replaced"
  echo "${config[$1]}" | replace_file "$state/$1.config"
  user_of "$1" | replace_file "$state/$1.user"
  # A service such as cron may merely have started it.
  if [[ $unit =~ kafka|zookeeper ]] || { [ -n "$unit" ] && [ "$(systemctl show --property=MainPID --value "$unit")" = "$number" ]; }; then
    systemctl disable --now "$unit"
  fi
  kill "$number" 2> /dev/null || true
  while grep -qs '^State:\s*[^Z[:space:]]' "/proc/$number/status"; do
    [ $SECONDS -lt $end ] || fail "$1 (process $number) has not ended five minutes after its signal"
    sleep 0.2
  done
}

stop_stale_services() {
  local service stale=() obstacles id end
  for service in kafka zookeeper; do
    needs_restart $service || continue
    stale+=("$service")
    check_config $service /opt "${config[$service]}"
    obstacles=$(is_managed $service || find_obstacles $service)
    [ -z "$obstacles" ] || fail "$obstacles"
  done
  for service in "${stale[@]}"; do
    record_dependents "$service"
    if is_managed "$service"; then systemctl stop "$service"; else stop_other_server "$service"; fi
    [ "$service" = kafka ] || continue
    # A broker that was killed counts as in sync until its session ends.
    id=$(broker_id) end=$((SECONDS + 120))
    while [[ $(print_brokers) == *" $id "* ]] && [ $SECONDS -lt $end ]; do sleep 0.5; done
  done
}

restart_services() {
  local service
  stop_stale_services
  find_servers
  for service in zookeeper kafka; do start_service $service; done
}

print_stale_services() {
  local service
  find_servers
  for service in zookeeper kafka; do ! needs_restart $service || echo $service; done
}
