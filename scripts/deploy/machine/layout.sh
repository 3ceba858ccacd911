# shellcheck shell=bash
# Gives a new server the layout of the others, and lets the owner stop and start the units with Apache's scripts.

# sudo obeys the last rule that matches, so this name sorts after the usual ones. The planner and postrm have it too.
sudo_rules=/etc/sudoers.d/zzzz-zookeeper-kafka

find_existing_folder() { # path
  local folder=$1
  while [ ! -d "$folder" ]; do folder=$(dirname "$folder"); done
  echo "$folder"
}

# Prints a sentence for each need that this machine does not meet.
list_unmet_needs() { # service user KIND:VALUE...
  local need value folder user=$2
  if ! id -- "$user" &> /dev/null; then
    [[ $user =~ ^(zookeeper|kafka)$ ]] || echo "the cluster's servers run as $user. Create that user there: sudo adduser $user"
    # The package creates its accounts later.
    user=nobody
  fi

  for need in "${@:3}"; do
    value=${need#*:}
    case $need in
      path:*)
        folder=$(find_existing_folder "$(dirname "$value")")
        runuser -u "$user" -- test -x "$folder" || echo "$1 would run as $2, who cannot reach $value. Let that user enter $folder"
        ;;
      disk:*)
        [ "$(stat -L -c %d "$(find_existing_folder "$value")")" != "$(stat -c %d /)" ] ||
          echo "the cluster has $value on a separate disk, and here it is on that of the system. Mount its disk, or add --accept-system-disk"
        ;;
      host:*) getent ahosts -- "$value" > /dev/null || echo "the servers use the name $value, which has no address there. Write it into /etc/hosts" ;;
      rules:*) [ -e "$value" ] || echo "the JMX exporter of $1 needs $value. Copy that file there" ;;
      vacant:*) is_sample "$value" || echo "$1 gets a new $value. Move that file away, or to ${default_config[$1]} to keep its lines" ;;
    esac
  done
}

adopt_layout() { # service, user, configuration file, the exporter's option or "none", script...
  local former=${server[$1.config]} drop_in=$units/$1.service.d/deploy.conf
  [[ $1 =~ ^(zookeeper|kafka)$ && $2$3$4 =~ ^[][A-Za-z0-9/._+:=@-]+$ && $3 == /* ]] || fail "a unit cannot have this layout: $*"
  [ -z "${server[$1.pid]}" ] || fail "a server has started since the plan was made"

  # A folder in the user's home must be the user's. Root creates any other one with its first file.
  runuser -u "$2" -- mkdir -p "${3%/*}" 2> /dev/null || true
  # The plan builds on the lines that the user has prepared. Premise: only a missing file or an unchanged sample is replaced.
  if is_sample "$3" && ! is_sample "$former"; then
    read_file "$former" | replace_file "$3" '' "$2"
  fi
  if [ -e "$drop_in" ] && [ "$2 $3" != "${server[$1.user]} $former" ]; then
    mv -T --backup=numbered "$drop_in" "$drop_in.before-deploy"
    systemctl daemon-reload
  fi

  # ZooKeeper reads its options from the folder of its file.
  for former in "${former%/*}"/{java.env,zookeeper-env.sh}; do
    [ ! -e "$former" ] || [ -e "${3%/*}/${former##*/}" ] || (umask 077; read_file "$former" | replace_file "${3%/*}/${former##*/}" "$2:")
  done

  forward_scripts "${@:5}"
  echo "${4#none}" | replace_file "$state/$1.exporter"
  echo "$3" | replace_file "$state/$1.config"
  echo "$2" | replace_file "$state/$1.user"
}

# Replaces start and stop scripts, which would run Apache's servers next to the units. postrm gives the former ones back.
forward_scripts() { # script...
  local script name ours owner folder
  for script; do
    name=${script##*/} ours=/opt/kafka/bin/${script##*/}
    [[ $script =~ ^/[A-Za-z0-9/._+-]+/bin/(zkServer|(kafka|zookeeper)-server-(start|stop))(\.sh)?$ ]] || fail "$script is not a script of a server"
    [ "$name" != zkServer.sh ] || ours=/opt/zookeeper/bin/$name
    ! grep -qs '^# Written by deploy.sh' "$script" || continue

    printf '%s\n' '#!/bin/sh' '# Written by deploy.sh. The removal of the package undoes this.' \
      "[ -e /opt/kafka/libs/broker ] || exec $script.before-deploy \"\$@\"" > "$given/script"
    # Apache's script looks for a name such as zoo.cfg in its own installation.
    folder=${script%/bin/*}/conf
    [ "$name" != zkServer.sh ] || [ ! -d "$folder" ] || echo "export ZOOCFGDIR=\"\${ZOOCFGDIR:-$folder}\"" >> "$given/script"
    echo "exec $ours \"\$@\"" >> "$given/script"

    owner=$(stat -c %U "$(find_existing_folder "$script")")
    chmod 755 "$given/script"
    [ "$owner" = UNKNOWN ] || { chown "$owner:" "$given/script" && runuser -u "$owner" -- mkdir -p "${script%/*}"; }
    echo "$script" >> $state/forwarded
    (
      enter_folder "${script%/*}" || exit
      # Premise: a script that is replaced has a copy.
      [ ! -e "$name" ] || cp -pPT --backup=numbered "./$name" "./$name.before-deploy"
      put_file "$given/script" "./$name"
    )
  done
}

# The rules follow from this machine's own units and users, and not from the plan. An older planner knows no administrators.
permit_units() { # [administrators]
  local service user users systemctl administrators=
  systemctl=$(PATH=/usr/bin:/bin command -v systemctl)
  [ $# = 0 ] || administrators=$("$planner" administrators)

  echo '# Written by deploy.sh for the start and stop scripts, and removed with the package.' > "$given/rules"
  for service in zookeeper kafka; do
    users=$administrators user=${server[$service.operator]}
    [ "$(systemctl show --property=User --value $service)" != "$user" ] || users+=$'\n'$user
    for user in $(sort -u <<< "$users"); do
      echo "$user ALL=(root) NOPASSWD: $systemctl start $service, $systemctl stop $service" >> "$given/rules"
    done
  done

  chmod 440 "$given/rules"
  visudo -cqf "$given/rules" || fail "visudo refuses the rule for the units"
  # sudo skips the temporary copy, because its name has a period.
  (cd ${sudo_rules%/*} && put_file "$given/rules" ${sudo_rules##*/})
}
