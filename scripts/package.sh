#!/usr/bin/env bash
# Builds both services as a package for this or another machine, in target/packages: zookeeper-kafka_MACHINE.deb for Debian
# and Raspberry Pi OS, 11 or later, and a .tar.gz with an install.sh for other systems with glibc 2.28 or later.
# The 64-bit machines also get a wheel for pip.
#
#   scripts/package.sh [amd64|arm64|armhf]
#   scripts/package.sh image [amd64|arm64|armhf]    container images instead: zk-server_MACHINE.oci.tar, broker_MACHINE.oci.tar
#   scripts/package.sh wheel [amd64|arm64]          only the wheel
#   scripts/package.sh all [amd64|arm64|armhf]      packages and images
#   scripts/package.sh tools                        no package, but only the programs of the tools in scripts/, for this machine
#
# arm64 is a Raspberry Pi with a 64-bit system, armhf one with a 32-bit system (Pi 2 or later). Without a word it is this
# machine. What the build lacks is fetched to target/packages/tools.
#
# PACKAGE_DIR=DIR puts them elsewhere. PACKAGE_PROFILE=packaged optimizes as for a release, which takes much longer. For trials,
# PACKAGE_PROFILE=quickstart builds sooner what runs slower, and PACKAGE_BINARIES=DIR packs the programs of that folder.
set -euo pipefail

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
cd "$root"
# shellcheck source=scripts/setup.sh
. scripts/setup.sh
# shellcheck source=scripts/package/toolchain.sh
. scripts/package/toolchain.sh
# shellcheck source=scripts/package/apt.sh
. scripts/package/apt.sh
# shellcheck source=scripts/package/image.sh
. scripts/package/image.sh

if [ "$*" = tools ]; then
  need_rust
  # Tools mostly wait for servers, and this profile optimizes their work on records.
  profile=quickstart
  # The scripts prefer the programs in target/release, so those must not stay outdated.
  if [ -x target/release/kafka-tools ] || [ -x target/release/zk-server ]; then profile=release; fi

  # The crate zk-server has ZooKeeper's tools.
  build_programs "${PACKAGE_PROFILE:-$profile}" -p zk-server -p kafka-tools
  echo "The tools in $root/scripts are ready."
  exit 0
fi

wanted=packages
case ${1:-} in
  image | wheel | all)
    wanted=$1
    shift
    ;;
esac
case ${1:-} in
  -h | --help)
    sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
    exit 0
    ;;
esac
if [ $# -gt 1 ] || ! name_machine "${1:-$(dpkg --print-architecture 2> /dev/null || uname -m)}"; then
  echo "usage: scripts/package.sh [image|wheel|all] [amd64|arm64|armhf], or scripts/package.sh tools" >&2
  exit 2
fi
if [ "$wanted" = wheel ] && [ "$machine" = armhf ]; then
  echo "There is no wheel for armhf: choose amd64 or arm64." >&2
  exit 2
fi

name=zookeeper-kafka
out=$(realpath -m "${PACKAGE_DIR:-target/packages}")
version=$(workspace_version)
# Each commit is newer than the one before, for apt.
if changed=$(TZ=UTC git log -1 --date=format-local:%Y%m%d.%H%M%S --format=%cd.%h 2> /dev/null); then
  version=$version+$changed
fi

build() {
  local profile=${PACKAGE_PROFILE:-release}
  need_toolchain
  # This machine's strip cannot do it for another one.
  export "CARGO_PROFILE_${profile^^}_STRIP=symbols"
  # A package runs on boards and in emulators, so the profile quickstart optimizes all crates a little.
  export CARGO_PROFILE_QUICKSTART_OPT_LEVEL=1 CARGO_PROFILE_QUICKSTART_CODEGEN_UNITS=16
  # Standard output has the names of the packages.
  build_programs "$profile" --target "$target" >&2
  binaries=$root/target/$target/${profile/#dev/debug}
}

# What people read, with the folders that its links name.
documents() { # folder
  local part
  install -D -m 644 -t "$1" README.md SECURITY.md LICENSE "$work/NOTICE"
  install -D -m 644 -t "$1/docs" docs/*.png
  for part in guide reference design; do install -D -m 644 -t "$1/docs/$part" "docs/$part"/*; done
  mkdir -p "$1/conf"
  cp -r conf/{cluster,monitoring,compose.yaml} "$1/conf/"
}

manual_name() { # file in docs/
  local page
  page=$(basename "$1" .md)
  case ${1#docs/} in
    guide/start.md) echo "$name" ;;
    reference/backup.md) echo "$name-backup-tools" ;;
    reference/zookeeper.md | reference/kafka.md) echo "$page" ;;
    *) echo "$name-$page" ;;
  esac
}

# Makes a manual page of each page of the guide and the reference. Links lose their targets there, so each page lists the others.
manual() { # folder
  local file page about pages=()
  mkdir -p "$1"
  for file in docs/{guide,reference}/*.md; do pages+=("$(manual_name "$file")"); done
  for file in docs/{guide,reference}/*.md; do
    page=$(manual_name "$file")
    case $page in
      "$name") about='start a cluster of ZooKeeper and Kafka' ;;
      zookeeper) about='ZooKeeper server' ;;
      kafka) about='Kafka broker' ;;
      *) about=$(sed -n '/^# /{s///p;q}' "$file") ;;
    esac
    awk -v name="$page" -v about="$about" -v version="$version" -v pages="${pages[*]}" -f scripts/package/man.awk "$file" |
      gzip -9n > "$1/$page.8.gz"
  done
  ln -s zookeeper.8.gz "$1/zk-server.8.gz"
}

# Moves the tools' manual pages and completions from the installation in $1/opt to Debian's folders in $1/usr/share.
move_shared_files() {
  local share places page
  for share in "$1"/opt/*/share; do
    for places in man/man1:man/man1 bash-completion/completions:bash-completion/completions \
      zsh/site-functions:zsh/vendor-completions; do
      [ -d "$share/${places%:*}" ] || continue
      mkdir -p "$1/usr/share/${places#*:}"
      cp -a --remove-destination "$share/${places%:*}/." "$1/usr/share/${places#*:}"
      rm -r "${share:?}/${places%:*}"
    done
    [ ! -d "$share" ] || find "$share" -type d -empty -delete
  done
  for page in "$1"/usr/share/man/man1/*.1; do
    if [ -L "$page" ]; then
      ln -s "$(basename "$(readlink "$page")").gz" "$page.gz"
      rm "$page"
    elif [ -e "$page" ]; then
      gzip -9nf "$page"
    fi
  done
}

debian() {
  local tree=$work/deb opt=$work/deb/opt program
  mkdir -p "$tree/usr/lib/systemd"
  mv "$work/opt" "$opt"
  mv "$work/units" "$tree/usr/lib/systemd/system"
  # Its users are there, and its manual.
  sed -i -e "s#$work##g" -e 's/^# \([A-Z][A-Za-z]*=\)/\1/' "$tree"/usr/lib/systemd/system/*.service
  # postinst makes what the services write to.
  rmdir "$opt"/{zookeeper,kafka}/logs
  sed -i -e 's#=/tmp/zookeeper$#=/opt/zookeeper_data#; s#=/tmp/kafka-logs$#=/opt/kafka_data#' \
    -e 's#=/tmp/kraft-\(.*\)-logs$#=/opt/kraft_data/\1#; s# /tmp is only an example.*##' \
    "$opt/zookeeper/conf/zoo_sample.cfg" "$opt"/kafka/config/{,kraft/}*.properties
  cp "$opt"/zookeeper/conf/{zoo_sample,zoo}.cfg
  for program in "$opt"/zookeeper/lib/*; do
    [ ! -e "$opt/kafka/libs/${program##*/}" ] || ln -f "$program" "$opt/kafka/libs/"
  done

  documents "$tree/usr/share/doc/$name"
  mv "$tree/usr/share/doc/$name/LICENSE" "$tree/usr/share/doc/$name/copyright"
  manual "$tree/usr/share/man/man8"
  move_shared_files "$tree"

  install -D -m 755 -t "$tree/DEBIAN" scripts/package/{preinst,postinst,prerm,postrm}
  (cd "$tree" && find opt/zookeeper/conf opt/kafka/config -type f | sort | sed 's#^#/#') > "$tree/DEBIAN/conffiles"
  cat > "$tree/DEBIAN/control" <<CONTROL
Package: $name
Version: $version
Architecture: $machine
Maintainer: ${DEBFULLNAME:-$(id -un)} <${DEBEMAIL:-$(id -un)@$(uname -n)}>
Installed-Size: $(du -sk --exclude=DEBIAN "$tree" | cut -f1)
Depends: libc6 (>= $libc), passwd
Suggests: bash-completion, libgssapi-krb5-2
Conflicts: zookeeperd
Section: net
Priority: optional
Description: ZooKeeper and Kafka without a JVM
 Two servers that take the place of Apache ZooKeeper and of Apache Kafka in
 ZooKeeper mode, with their configuration, data, scripts and protocols.
CONTROL
  dpkg-deb --root-owner-group -Zxz "-z$level" --build "$tree" "$out/${name}_$machine.deb" > /dev/null
}

# A checkout without sources: its install.sh finds the programs.
archive() {
  local folder=$name-$version program
  documents "$work/$folder"
  mkdir "$work/$folder/programs"
  for program in "$work"/opt/{zookeeper/lib,kafka/libs}/*; do ln -f "$program" "$work/$folder/programs/"; done
  cp -r conf "$work/$folder/"
  mkdir "$work/$folder/scripts"
  cp -r scripts/{install.sh,package,share,systemd,zk*.sh,kafka-*.sh,zookeeper-*.sh} "$work/$folder/scripts/"
  tar -C "$work" --owner=0 --group=0 --sort=name -c "$folder" | gzip "-$level" > "$out/${name}_$machine.tar.gz"
}

wheel() {
  local platform=manylinux_${libc/./_}_${target%%-*}
  python3 scripts/python/build_wheel.py --prefix "$work/opt" --notice "$work/NOTICE" --platform "$platform" --out "$out"
}

packages() {
  # A trial is not worth the minute.
  level=6
  [ -z "${PACKAGE_BINARIES:-}" ] || level=1

  [ "$machine" = armhf ] || wheel
  archive
  echo "$out/${name}_$machine.tar.gz"
  if command -v dpkg-deb > /dev/null; then
    debian
    echo "$out/${name}_$machine.deb"
  fi
}

mkdir -p "$out"
binaries=${PACKAGE_BINARIES:-}
[ -n "$binaries" ] || build
work=$(mktemp -d "$out/.work.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
umask 022
[ "$wanted" = packages ] || check_programs
write_notice "$work/NOTICE"
# Images, wheel, archive and .deb are made of this one installation. The .deb changes it, and so comes last.
STAGED=yes scripts/install.sh --prefix "$work/opt" --binaries "$binaries" --systemd "$work/units" > /dev/null
case $wanted in
  image) images ;;
  wheel) wheel ;;
  packages) packages ;;
  all)
    images
    packages
    ;;
esac
