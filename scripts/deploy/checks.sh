# shellcheck shell=bash
# Compares the machines' facts before any change. Sourced by deploy.sh, never run.

max_clock_difference_ms=10000
notes=()
# The ids of each machine, the lines server.N, and a machine that has data. A new cluster has none.
zookeeper_ids=() broker_ids=() members=() founder=

problem() { problems+=("$*"); }

is_loopback() { [[ $1 == 127.* || $1 == ::1 ]]; }

check_distinct() { # fact, end of the sentence
  local n m
  for n in "${!names[@]}"; do
    for ((m = 0; m < n; m++)); do
      [ "${fact[$n.$1]:-$n}" != "${fact[$m.$1]:-none}" ] || problem "${names[m]} and ${names[n]} $2"
    done
  done
}

check_names() {
  local n m name address seen own
  for n in "${!names[@]}"; do
    name=${names[n]} seen='' own=" ${fact[$n.addresses]:-} "
    for m in "${!names[@]}"; do
      address=${fact[$m.address.$name]:-}
      if [ -z "$address" ] || { [ "$m" != "$n" ] && is_loopback "$address"; }; then
        read -r seen _ <<< "$own"
        problem "${names[m]}: $name has ${address:+the address }${address:-no address} there. Write into its /etc/hosts: ${seen:-ADDRESS} $name"
        seen=
      elif is_loopback "$address"; then
        [ ${#names[@]} = 1 ] || notes+=("$name calls itself $address, so its servers listen on all addresses.")
      elif [ -n "$seen" ] && [ "$address" != "$seen" ] && [[ $own != *" $address "* || $own != *" $seen "* ]]; then
        problem "${names[m]}: $name is $address there, and $seen on another machine. Correct /etc/hosts"
      else
        seen=$address
      fi
    done
    [ -z "$seen" ] || [[ $own == *" $seen "* ]] || notes+=("The other machines know $name as $seen, which is not among its addresses.")
  done
}

# The time of a command is uncertain, so this finds the difference that the clocks have at least.
check_clocks() {
  local n before clock after ahead behind most_ahead most_behind
  for n in "${!names[@]}"; do
    before=$(date +%s%3N) clock=$(call "$n" print_clock | tail -n 1) after=$(date +%s%3N)
    [[ $clock =~ ^[0-9]+$ ]] || fail "${names[n]} does not print its time"
    if [ "$n" = 0 ] || [ $((clock - after)) -gt "$most_ahead" ]; then most_ahead=$((clock - after)) ahead=${names[n]}; fi
    if [ "$n" = 0 ] || [ $((clock - before)) -lt "$most_behind" ]; then most_behind=$((clock - before)) behind=${names[n]}; fi
  done
  clock=$((most_ahead - most_behind))
  after="The clock of $ahead is $((clock / 1000)) s ahead of that of $behind. Run on both: sudo timedatectl set-ntp true"
  if [ $clock -gt $max_clock_difference_ms ]; then problem "$after"; elif [ $clock -gt 1000 ]; then notes+=("$after"); fi
}

member_host() { # line server.N=...
  local host=${1#*=}
  if [[ $host == \[* ]]; then echo "${host%%]*}]"; else echo "${host%%:*}"; fi
}

check_data() {
  local n
  for n in "${!names[@]}"; do [ -z "${fact[$n.zookeeper.data]:-}" ] || founder=${founder:-$n}; done
  if [ -n "$founder" ]; then check_existing_cluster; else check_new_cluster; fi
}

check_new_cluster() {
  local n data
  for n in "${!names[@]}"; do
    data=${fact[$n.kafka.data]:-${fact[$n.kafka.default_data]:-${fact[$n.zookeeper.default_data]:-}}}
    [ -z "$data" ] || problem "${names[n]}: $data is data of an earlier cluster, and no dataDir of these machines has its znodes." \
      "Restore that cluster's configuration, or move the folder away"
    [ "${fact[$n.kafka.chroot]:-}" = "${fact[0.kafka.chroot]:-}" ] ||
      problem "${names[0]} and ${names[n]} have different paths in zookeeper.connect"
    zookeeper_ids[n]=$((n + 1)) broker_ids[n]=$((n + 1))
    [ ${#names[@]} = 1 ] || members+=("server.$((n + 1))=${names[n]}:2888:3888")
  done
}

check_existing_cluster() {
  local n service empty=() count
  read -ra members <<< "${fact[$founder.zookeeper.members]:-}"
  count=$((${#members[@]} > 1 ? ${#members[@]} : 1))
  if [ $count = 1 ] && [ ${#names[@]} -gt 1 ]; then
    problem "${names[founder]}: ${fact[$founder.zookeeper.data]} is data of a single server, and ${fact[$founder.zookeeper.config]} lists no" \
      "others. To keep the data, follow \"From one machine to three\" in docs/migrate.md"
    return
  elif [ $count != ${#names[@]} ]; then
    problem "${names[founder]} is in an ensemble of $count: ${members[*]}. Name all of its machines, and no others"
    return
  fi
  for n in "${!names[@]}"; do
    [ -n "${fact[$n.zookeeper.data]:-}" ] || empty+=("${names[n]}")
    for service in zookeeper kafka; do
      [ $count -gt 1 ] && [ -n "${fact[$n.$service.unconfigured]:-}" ] && [ -n "${fact[$n.$service.data]:-}" ] || continue
      problem "${names[n]}: ${fact[$n.$service.data]} is data, and ${fact[$n.$service.config]} is missing or a sample. Restore that file"
    done
    [ $count = 1 ] || check_member "$n"
    check_broker "$n"
    check_hidden_servers "$n"
  done
  # Empty servers with a majority would elect one of themselves, and the others would drop their znodes.
  [ $((2 * ${#empty[@]})) -lt $count ] ||
    problem "${empty[*]} have no znodes, and would outvote ${names[founder]}. Follow \"From one machine to three\" in docs/migrate.md"
  check_distinct zookeeper.id "have the same myid"
  check_distinct kafka.id "have the same broker.id"
}

apache_runs() {
  local n
  for n in "${!names[@]}"; do [[ ${fact[$n.zookeeper.runs]:-} != apache && ${fact[$n.kafka.runs]:-} != apache ]] || return 0; done
  return 1
}

# Only its process shows where a server of Apache has its files. A stopped one must not be set up again beside its data.
check_hidden_servers() { # number
  local n=$1 service
  if ! apache_runs; then
    # The package is installed before any server, so an interrupted run does not get here.
    [ -z "${fact[$n.version]:-}" ] && [ -n "${fact[$n.zookeeper.data]:-}${fact[$n.kafka.data]:-}" ] || return 0
  fi
  for service in zookeeper kafka; do
    is_new "$n" $service || continue
    problem "${names[n]}: no server of $service runs, and ${fact[$n.$service.config]} is missing or a sample." \
      "Start that server, or write its configuration to that file"
  done
}

# Finds the id of a member. One with a new disk gets that of the line with its name.
check_member() { # number
  local n=$1 line id=${fact[$1.zookeeper.id]:-}
  for line in "${members[@]}"; do
    [ -n "$id" ] || [ "$(member_host "$line")" != "${names[n]}" ] || { id=${line%%=*}; id=${id#server.}; }
  done
  zookeeper_ids[n]=$id fact[$n.zookeeper.id]=$id
  if [[ " ${members[*]}" != *" server.$id="* ]]; then
    problem "${names[n]} is not a member of the ensemble of ${names[founder]}: ${members[*]}"
  elif [ -z "${fact[$n.zookeeper.unconfigured]:-}" ]; then
    # A server may call itself 0.0.0.0.
    for line in ${fact[$n.zookeeper.members]:-none}; do
      [[ " ${members[*]} " == *" $line "* || $line == "server.$id="* || $line == "server.${fact[$founder.zookeeper.id]:-}="* ]] && continue
      problem "${names[founder]} and ${names[n]} list different members in ${fact[$n.zookeeper.config]}"
      break
    done
  fi
}

check_broker() { # number
  local n=$1 m
  for m in "${!names[@]}"; do
    if [ "$m" -lt "$n" ] && [ "${fact[$m.kafka.cluster]:-${fact[$n.kafka.cluster]:-}}" != "${fact[$n.kafka.cluster]:-${fact[$m.kafka.cluster]:-}}" ]; then
      problem "${names[m]} and ${names[n]} have data of different Kafka clusters: see cluster.id in meta.properties"
    fi
  done
  broker_ids[n]=${fact[$n.kafka.id]:-}
  [ -n "${fact[$n.kafka.unconfigured]:-}" ] && [ -z "${fact[$n.kafka.data]:-}" ] || return 0
  broker_ids[n]=${zookeeper_ids[n]:-1} fact[$n.kafka.id]=${zookeeper_ids[n]:-1}
  for m in "${!names[@]}"; do
    [ -z "${fact[$m.kafka.unconfigured]:-}" ] || continue
    fact[$n.kafka.chroot]=${fact[$m.kafka.chroot]:-}
    [ "${fact[$m.kafka.id]:-}" != "${fact[$m.zookeeper.id]:-}" ] || continue
    problem "${names[n]}: its broker.id does not follow from the others. Write ${fact[$n.kafka.config]} there"
    break
  done
}

# Whether a machine gets a file from the templates, or lines for a new cluster.
is_new() { # number service
  [ -z "$founder" ] || { [ -n "${fact[$1.$2.unconfigured]:-}" ] && [ -z "${fact[$1.$2.data]:-}" ]; }
}

has_new_machine() {
  local n
  for n in "${!names[@]}"; do ! is_new "$n" zookeeper && ! is_new "$n" kafka || return 0; done
  return 1
}

# Sets lowest_stage, and uses_keys if certificates have to be copied.
check_security() {
  local n service stage highest=0 own=
  lowest_stage=3 uses_keys=$secure
  for n in "${!names[@]}"; do
    for service in zookeeper kafka; do
      stage=${fact[$n.$service.stage]:-0}
      if [ "$stage" = own ]; then
        own=${own:-"${names[n]}: ${fact[$n.$service.config]} has ${fact[$n.$service.own_key]}"}
        stage=0
      fi
      highest=$((stage > highest ? stage : highest))
      is_new "$n" $service || lowest_stage=$((stage < lowest_stage ? stage : lowest_stage))
    done
  done
  # A new cluster begins with the last stage, also if that was the wish of an interrupted run.
  [ -n "$founder" ] || [ "$secure" = yes ] || [ $highest != 0 ] || lowest_stage=0
  if [ $((lowest_stage + highest)) != 0 ] && has_new_machine; then uses_keys=yes; fi
  if [ -n "$own" ] && [ "$secure" = yes ]; then
    problem "$own, which --secure does not change. Follow docs/tls.md and docs/acls.md, or leave out --secure"
  elif [ -n "$own" ] && [ -n "$founder" ] && has_new_machine; then
    problem "$own, which deploy.sh cannot repeat on a new machine. Copy both configuration files and the keys there"
  elif [ "$uses_keys" = yes ]; then
    for n in "${!names[@]}"; do check_keys "$n"; done
  fi
}

# Another authority, or a certificate for another name, would lock the machine out.
check_keys() { # number
  local name=${names[$1]} service
  [[ $name != client && $name != users ]] || problem "$name is the name of a folder in $keys. Use another name of that machine"
  for service in zookeeper kafka; do
    [ "${fact[$1.$service.stage]:-0}" != 0 ] || continue
    trusts_keys "$1" $service && continue
    problem "$name trusts another authority than that in $keys. Name the folder that secured this cluster with --keys"
    return
  done
  [ "${fact[$1.kafka.stage]:-0}" = 0 ] || [[ ";${fact[$1.kafka.super_users]:-};" == *";User:CN=$name;"* ]] ||
    problem "$name was secured under another name. Use the names of super.users: ${fact[$1.kafka.super_users]:-}"
}

trusts_keys() { # number service
  local trusted=${fact[$1.$2.trusts]:-}
  [ -s "$keys/authority.pem" ] || return 1
  [ "$trusted" = "$(sha256sum < "$keys/authority.pem")" ] ||
    [ "$trusted" = "$(cat "$keys"/{,users/}authority.pem 2> /dev/null | sha256sum)" ]
}

check_cluster() {
  check_distinct identity "are the same machine"
  check_clocks
  check_data
  check_security
  if [ "$uses_keys" = yes ] || has_new_machine; then check_names; fi
}
