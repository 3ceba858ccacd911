# shellcheck shell=bash
# Stops and starts a machine's servers. Units take the place of servers that were started in another way.

units=/etc/systemd/system

# Gives the package's unit the user, the file, the folders and the exporter of this machine's server.
write_drop_in() { # service
  local user folders exporter variable=KAFKA_OPTS file=$units/$1.service.d/deploy.conf text=
  [ ! -e "$file" ] && [ ! -e "$units/$1.service" ] || return 0
  user=${server[$1.user]}
  folders=$(echo "${server[$1.folders]}" | paste -sd ' ')
  # With "-" the unit also starts if a folder is gone, as one in /tmp is after a boot.
  [ "$folders" = "/opt/$1_data" ] || text+=$'[Unit]\n'"RequiresMountsFor=$folders"$'\n[Service]\n'"ReadWritePaths=-${folders// / -}"$'\n'
  [ "$user" = "$1" ] || text+=$'[Service]\n'"User=$user"$'\n'
  [ "$user" != root ] || text+=$'CapabilityBoundingSet=~\n'
  if [ "${server[$1.config]}" != "${default_config[$1]}" ]; then
    text+=$'[Service]\nExecStart=\n'
    case $1 in
      zookeeper) text+="ExecStart=/opt/zookeeper/bin/zkServer.sh --config ${server[$1.config]%/*} start-foreground ${server[$1.config]}"$'\n' ;;
      kafka) text+="ExecStart=/opt/kafka/bin/kafka-server-start.sh ${server[$1.config]}"$'\n' ;;
    esac
  fi
  exporter=$(cat "$state/$1.exporter" 2> /dev/null) || exporter=
  [ "$1" = kafka ] || variable=SERVER_JVMFLAGS
  # This line must not replace a variable of the user that has further options.
  ! grep -qs -- "^Environment=.*$variable=.*-javaagent:" "${file%/*}"/*.conf || exporter=
  # The same option in java.env does no harm, because a server opens only one port for it.
  [ -z "$exporter" ] || text+=$'[Service]\n'"Environment=$variable=$exporter"$'\n'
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
  start_recorded_units
}

start_recorded_units() {
  xargs -r -d '\n' -n 1 systemctl start --no-block < $state/dependents || true
  rm $state/dependents
}

# Prints the files that keep the package's unit from running this server. Drop-ins stay unless they are those of a former unit.
find_replaced_files() { # service, the unit of its process
  if [ -e "$units/$1.service" ] || [ "$2" = "$1.service" ]; then
    printf '%s\n' "$units/$1".service{,.d}
  elif [ "$(systemctl show --property=User --value "$1")" != "${server[$1.user]}" ] ||
    [ "$(cat "$state/$1.config" 2> /dev/null || echo "${default_config[$1]}")" != "${server[$1.config]}" ]; then
    echo "$units/$1.service.d/deploy.conf"
  else
    echo
  fi
}

start_service() { # service
  local file
  [ -z "${server[$1.pid]}" ] || return 0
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
  # From here on the unit shows its user.
  rm -f "$state/$1.user"
  start_dependents
}

# Ends a server that its unit does not run: one of Apache's, or one that was started by hand.
stop_other_server() { # service
  local number=${server[$1.pid]} unit=${server[$1.unit]} end=$((SECONDS + 300))
  [ -e "$state/$1.replaced" ] || find_replaced_files "$1" "$unit" | replace_file "$state/$1.replaced"
  echo "${server[$1.config]}" | replace_file "$state/$1.config"
  echo "${server[$1.user]}" | replace_file "$state/$1.user"
  echo "${server[$1.exporter]:-}" | replace_file "$state/$1.exporter"
  [ "$(< "/proc/$number/comm")" != java ] || echo "$unit" | replace_file "$state/$1.unit"
  [ -z "${server[$1.jar]:-}" ] || echo "${server[$1.jar]}" | replace_file "$state/$1.jar"
  [ -z "${server[$1.home]:-}" ] || echo "${server[$1.home]}" | replace_file "$state/$1.home"
  [ -z "$unit" ] || systemctl disable --now "$unit"
  kill "$number" 2> /dev/null || true
  while grep -qs '^State:\s*[^Z[:space:]]' "/proc/$number/status"; do
    [ $SECONDS -lt $end ] || fail "$1 (process $number) has not ended five minutes after its signal"
    sleep 0.2
  done
}

stop_service() { # service
  record_dependents "$1"
  if [ -z "${server[$1.pid]}" ] || [ -n "${server[$1.is_managed]}" ]; then systemctl stop "$1"; else stop_other_server "$1"; fi
  # A broker that was killed counts as in sync until its session ends.
  [ "$1" = zookeeper ] || run_planner missing '"Unregistered"' 120
}

retire_service() { # service
  stop_service "$1"
  ! systemctl is-enabled --quiet "$1" || systemctl disable --quiet "$1"
}

restart_services() { # service...
  local service started=()
  for service in "$@"; do
    [ -z "${server[$service.obstacles]:-}" ] || fail "${server[$service.obstacles]}"
    [ -z "${server[$service.pid]}" ] || check_config "$service" /opt "${server[$service.config]}"
  done
  for service in kafka zookeeper; do
    # A drop-in may let the broker stop together with ZooKeeper.
    [[ $* != *$service* && -z ${server[$service.pid]} ]] || started=("$service" "${started[@]}")
    [[ $* != *$service* ]] || stop_service $service
  done
  find_servers
  for service in "${started[@]}"; do start_service "$service"; done
}

set_members() {
  configure joins
  restart_services zookeeper
}

# Starts Apache's server with its unit, or else with its script. That one runs outside of the ssh session, and as the data's owner.
start_apache() { # service [unit]
  local file=${server[$1.config]} command
  command=(/opt/kafka/bin/kafka-server-start.sh -daemon "$file")
  [ "$1" = kafka ] || command=(/opt/zookeeper/bin/zkServer.sh --config "${file%/*}" start "$file")
  if [ -n "${2:-}" ]; then
    systemctl enable --now "$2"
  else
    systemd-run --quiet --collect --uid "${server[$1.user]}" -p Type=oneshot -p KillMode=process -p LimitNOFILE=100000 \
      bash -lc 'exec "$$0" "$$@"' "${command[@]}"
  fi
  [ "$1" = zookeeper ] || [ ! -e $state/dependents ] || start_recorded_units
}
