# shellcheck shell=bash
# Describes a machine. Only the planner's temporary copy and its note in /run are written.

installed_version() { # package
  { dpkg-query --show --showformat '${Status} ${Version}\n' "$1" 2> /dev/null || true; } | sed -n 's/.* ok installed //p'
}

# Prints lines of KEY=VALUE that choose the package. A "problem" means that its programs cannot run here.
print_system() {
  local version
  if ! command -v dpkg > /dev/null || [ ! -d /run/systemd/system ] || ! command -v ss > /dev/null; then
    echo "problem=it needs dpkg, ss and a running systemd, as Debian and Raspberry Pi OS have. For other systems see docs/reference/install.md"
    return
  fi
  # A step of an interrupted run may still be at work.
  [ ! -e $lock ] || flock --shared $lock true
  echo "architecture=$(dpkg --print-architecture)"
  [[ $(uname -m) != armv6* ]] || echo "problem=its processor is an ARMv6, and the programs need a Raspberry Pi 2 or later"
  version=$(getconf GNU_LIBC_VERSION)
  dpkg --compare-versions "${version#* }" ge 2.31 || echo "problem=it has $version, and the programs need 2.31 (Debian 11) or later"
  [ -z "$(installed_version zookeeperd)" ] ||
    echo "problem=Debian's package zookeeperd conflicts with ours. Follow \"Debian's zookeeperd\" in docs/reference/migration.md"
  echo "version=$(installed_version $package)"
  echo "checksum=$(cat "$state/package.sha256" 2> /dev/null)"
}

# Stores the planner of standard input, or the installed one, and prints its path. The copy outlasts a change of the package.
receive_planner() { # protocol, sent|installed
  planner=$(mktemp /var/lib/deploy-planner.XXXXXX)
  if [ "$2" = sent ]; then cat; else find /opt/kafka/libs/deploy-planner -type f -user root -exec cat {} + 2> /dev/null; fi > "$planner" &&
    chmod 700 "$planner" && [ "$("$planner" protocol "$1" 2> /dev/null || "$planner" protocol)" = "$1" ] && echo "$planner" && return
  remove_planner "$planner"
  return 1
}

remove_planner() { rm "${1:-$planner}"; }

print_facts() { # the names of all machines
  local service path why
  find_servers
  run_planner facts "$@"
  for service in zookeeper kafka; do
    while IFS= read -r path; do
      why=$(resolve_path "$path" 2>&1) || echo "obstacle $why"
    done < <(printf '%s\n' "${server[$service.folders]}" "${server[$service.config]}" "${tls[$service]}" "/opt/$service/logs")
  done
}

# An older planner has no such command. A newer one takes a missing line for unknown records.
print_holdings() { find_servers; run_planner holdings 2> /dev/null || true; }

# Prints the files that add-client.sh needs. It works with each version of the package, so it has no planner.
print_secured_lines() {
  read_file "$(cat $state/kafka.config 2> /dev/null || echo "${default_config[kafka]}")" | tr -d ' \t\r' |
    grep -E '^(advertised.listeners|super.users|authorizer.(class.name|dry.run)|ssl.keystore.location)='
}

print_authorities() { read_file "${tls[$1]}/authority.pem"; }
print_revocations() { [ ! -e "${tls[kafka]}/revoked.pem" ] || read_file "${tls[kafka]}/revoked.pem"; }
