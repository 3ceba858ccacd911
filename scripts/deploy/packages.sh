# shellcheck shell=bash
# Finds or builds the package of each architecture. Sourced by deploy.sh, never run.

# The version of the lines between these scripts and the planner.
planner_protocol=2
# The steps that these scripts know in addition. An older planner ignores these versions.
planner_additions=(2.1 2.2 2.3 2.4)

problem() { problems+=("$*"); }

# By architecture. A package that has to be built has no checksum yet.
declare -A package_file package_version package_checksum

# The version that package.sh gives a package of this checkout.
checkout_version() {
  local changed
  changed=$(TZ=UTC git -C "$root" log -1 --date=format-local:%Y%m%d.%H%M%S --format=+%cd.%h 2> /dev/null) || changed=
  echo "$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | sed -n 1p)$changed"
}

read_package() { # architecture
  local file=${package_file[$1]}
  [ "$(dpkg-deb --field "$file" Package Architecture 2> /dev/null | tr '\n' ' ')" = "Package: zookeeper-kafka Architecture: $1 " ] || return 1
  package_version[$1]=$(dpkg-deb --field "$file" Version)
  package_checksum[$1]=$(sha256sum < "$file")
}

# Users edit the files of conf/monitoring for their own Prometheus, which may keep its data there too.
has_newer_source() { # package
  [ -n "$(find "$root"/{proto,zk-server,broker,scripts,conf,Cargo.lock} -path '*/conf/monitoring' -prune -o -type f -newer "$1" -print -quit)" ]
}

find_packages() {
  local n architecture file installed
  command -v dpkg-deb > /dev/null || fail "dpkg-deb is missing: install the package dpkg, or run this on Debian, Ubuntu or Raspberry Pi OS"
  for n in "${!names[@]}"; do
    architecture=${fact[$n.architecture]:-} installed=${fact[$n.version]:-}
    case $architecture in
      '') continue ;;
      amd64 | arm64 | armhf) ;;
      *) problem "${names[n]}: there are packages for amd64, arm64 and armhf, and none for $architecture"; continue ;;
    esac
    if [ -z "${package_file[$architecture]:-}" ]; then
      file=${packages:-$root/target/packages}/zookeeper-kafka_$architecture.deb
      package_file[$architecture]=$file
      if [ -n "$packages" ]; then
        read_package "$architecture" || problem "$file is missing, or is not the package for $architecture. Build it with: scripts/package.sh $architecture"
      elif ! read_package "$architecture" || [ "${package_version[$architecture]}" != "$(checkout_version)" ] || has_newer_source "$file"; then
        package_version[$architecture]=$(checkout_version) package_checksum[$architecture]=
      fi
    fi
    if [ -z "$packages" ] && dpkg --compare-versions "${package_version[$architecture]}" lt "$installed"; then
      problem "${names[n]} has $installed, which is newer than this checkout. Run git pull. To go back, name a folder with --packages"
    fi
  done
}

needs_package() { # number
  local architecture=${fact[$1.architecture]:-}
  [ -n "$architecture" ] || return 1
  [ "${fact[$1.version]:-}" != "${package_version[$architecture]}" ] ||
    [ "${fact[$1.checksum]:-${package_checksum[$architecture]}}" != "${package_checksum[$architecture]}" ]
}

# Prints the architectures whose package is needed and missing.
missing_packages() {
  local n
  for n in "${!names[@]}"; do
    ! needs_package "$n" || [ -n "${package_checksum[${fact[$n.architecture]}]}" ] || echo "${fact[$n.architecture]}"
  done | sort -u
}

# A build overwrites the package, which the way back needs if the machines have it.
keep_installed_package() { # architecture
  local n checksum file=${package_file[$1]} folder=$root/target/packages/previous
  [ -e "$file" ] || return 0
  checksum=$(sha256sum < "$file")
  for n in "${!names[@]}"; do
    [ "${fact[$n.checksum]:-}" = "$checksum" ] || continue
    mkdir -p "$folder" && cp -p "$file" "$folder" || fail "$folder cannot keep the installed package. No machine was changed"
    say "To go back to the installed version, add: --packages $(realpath --relative-base=. "$folder")"
    return
  done
}

build_packages() {
  local architecture
  for architecture in $(missing_packages); do
    keep_installed_package "$architecture"
    heading "Building the package for $architecture (the first time takes many minutes)"
    PACKAGE_DIR=$root/target/packages "$root/scripts/package.sh" "$architecture" || fail "the build failed. No machine was changed"
    read_package "$architecture" || fail "package.sh has not written ${package_file[$architecture]}"
  done
}

give_package() { ln -s "$(realpath "${package_file[${fact[$1.architecture]}]}")" "$work/given/package.deb"; }

send_package() { # number
  local file=${package_file[${fact[$1.architecture]}]}
  progress "$1" "copying ${file##*/}"
  give_package "$1"
  change "$1" receive_package
}

# Prints the path of the planner on the machine.
send_planner() { # number, a package or "installed", [protocol]
  local copy
  [ "$2" != installed ] || { call "$1" receive_planner $planner_protocol installed; return; }
  copy=$work/planner.$(md5sum <<< "$2" | cut -c1-32)
  [ -s "$copy" ] || { dpkg-deb --fsys-tarfile "$2" | tar -xO --occurrence ./opt/kafka/libs/deploy-planner; } > "$copy" 2> /dev/null || true
  [ -s "$copy" ] && call_with_input "$1" receive_planner "${3:-$planner_protocol}" sent < "$copy"
}

# Whether a machine's package has no planner, or one of the first protocol. A build would not help a planner that does not run.
has_old_planner() { # number
  local file=${package_file[${fact[$1.architecture]}]} path
  dpkg-deb --contents "$file" | grep /deploy-planner > /dev/null || return 0
  path=$(send_planner "$1" "$file" 1) && call "$1" remove_planner "$path"
}

# An older package has no planner for this script. Then the installed one serves, or that of this checkout's package.
send_planners() {
  local n architecture source sources path
  for n in "${!names[@]}"; do
    architecture=${fact[$n.architecture]:-}
    [ -n "$architecture" ] || continue
    sources=("${package_file[$architecture]}" installed {"$root/target/packages","$work"}"/zookeeper-kafka_$architecture.deb")
    needs_package "$n" || sources=(installed "${sources[@]}")
    for source in "${sources[@]}"; do
      if path=$(send_planner "$n" "$source"); then planners[n]=$path; continue 2; fi
    done
    # A planner of the first protocol has no short output, and does not know the later options.
    if [ -z "$backup${changes[*]}" ] && ! is_wished --reset-clones && path=$(send_planner "$n" "${package_file[$architecture]}" 1); then
      planners[n]=$path planner_protocol=1 is_verbose=yes
      continue
    fi
    if [ -n "$packages" ] && has_old_planner "$n"; then
      heading "The given package has no deploy-planner for this script. Building one for $architecture (the first time takes many minutes)"
      PACKAGE_DIR=$work "$root/scripts/package.sh" "$architecture" || fail "the build failed. No machine was changed"
      if path=$(send_planner "$n" "$work/zookeeper-kafka_$architecture.deb"); then planners[n]=$path; continue; fi
    fi
    problem "${names[n]}: no package has a deploy-planner that runs there and fits this script. Build one with: scripts/package.sh $architecture"
  done
  stop_for_problems
}

# An older planner refuses --open, and founds an open cluster without it.
send_open_option() {
  local answering=("${!planners[@]}")
  [ $wants_open = yes ] && [ "$(call "${answering[0]}" run_planner protocol 2.4 2> /dev/null)" = 2.4 ] || return 0
  choices=(--open)
}

# Older tools keep no runs.
use_tools_in() { # folder of Kafka's scripts, folder of ZooKeeper's
  tools_of_kafka=$1 tools_of_zookeeper=$2
  [[ $("$1/kafka-backup.sh" --help 2>&1) == *--list-runs* ]] && "$2/zkBackup.sh" --version > /dev/null 2>&1
}

use_tools_of() { # package
  [ -e "$1" ] && dpkg-deb --fsys-tarfile "$1" | tar -C "$work" -x --exclude={broker,deploy-planner} ./opt &&
    use_tools_in "$work"/opt/{kafka,zookeeper}/bin
}

# Finds the backup tools for this computer, whose architecture may not be that of the machines.
find_local_tools() {
  local architecture
  architecture=$(dpkg --print-architecture)
  ! use_tools_of "${packages:-$root/target/packages}/zookeeper-kafka_$architecture.deb" || return 0
  ! use_tools_in "$root/scripts" "$root/scripts" || return 0

  heading "Building the backup tools for this computer (the first time takes some minutes)"
  PACKAGE_PROFILE=quickstart "$root/scripts/package.sh" tools || fail "the build failed. No machine was changed"

  # In the checkout, the scripts would prefer an outdated build in target/release.
  mkdir -p "$work/tools/bin"
  cp "$root"/scripts/{kafka-,zk}*.sh "$work/tools/bin"
  ln -sfn "$root/target/quickstart" "$work/tools/libs"
  use_tools_in "$work/tools/bin" "$work/tools/bin" || fail "the backup tools do not run on this computer"
}
