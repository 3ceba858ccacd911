#!/usr/bin/env bash
# Lays both services out as their users know them:
#   PREFIX/zookeeper/{bin,conf,lib,logs,share}   PREFIX/kafka/{bin,config,libs,logs,share}
# Kafka's scripts stand under both of their names, with and without .sh, and PREFIX/kafka/etc/kafka is its config
# folder, so that instructions for Confluent's layout work as well. Configuration that is already there is kept.
# New configuration names PREFIX/zookeeper_data, PREFIX/kafka_data and PREFIX/kraft_data for the data.
[ -n "${BASH_VERSION:-}" ] || exec bash "$0" "$@"
set -euo pipefail

usage() {
  cat <<'TEXT'
usage: install.sh [--prefix DIR] [--binaries DIR] [--systemd DIR] [--links DIR]
  --prefix DIR    where zookeeper/ and kafka/ go (default: /opt)
  --binaries DIR  where the built programs are (default: target/release of this checkout, built when missing)
  --systemd DIR   also write zookeeper.service and kafka.service into DIR (/etc/systemd/system, say)
  --links DIR     link the manual pages and completions into DIR (default: /usr/local/share, if root installs in /opt)
TEXT
}

source_dir=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
prefix=/opt
binaries=
units=
links=
while [ $# -gt 0 ]; do
  case $1 in
    --prefix) prefix=${2:-} ;;
    --binaries) binaries=${2:-} ;;
    --systemd) units=${2:-} ;;
    --links) links=${2:-} ;;
    -h | --help) usage; exit 0 ;;
    *) echo "install.sh: unknown option $1" >&2; usage >&2; exit 2 ;;
  esac
  [ -n "${2:-}" ] || { echo "install.sh: $1 needs a folder" >&2; usage >&2; exit 2; }
  shift 2
done

# Before a build of many minutes.
must_write() { # folder option
  if ! mkdir -p "$1" || [ ! -w "$1" ]; then
    echo "install.sh: $1 cannot be written: run this with sudo, or choose another folder with $2" >&2
    exit 1
  fi
}
must_write "$prefix" --prefix
for folder in "$prefix"/{zookeeper,kafka}; do
  [ ! -e "$folder" ] || must_write "$folder" --prefix
done
[ -z "$units" ] || must_write "$units" --systemd
[ -z "$links" ] || must_write "$links" --links
prefix=$(cd "$prefix" && pwd)
if [ -z "$links" ] && [ "$prefix" = /opt ] && [ "$EUID" = 0 ] && [ -w /usr/local/share ]; then links=/usr/local/share; fi
# A package is put together in a folder whose name its units lose again.
if [ -n "$units" ] && [ -z "${STAGED:-}" ]; then
  case $prefix in
    *[!A-Za-z0-9/._+-]*)
      echo "install.sh: units of systemd cannot name $prefix: choose a --prefix of letters, digits and any of . _ + -" >&2
      exit 2
      ;;
  esac
fi
# A comma separates the folders of log.dirs.
if [[ $prefix == *,* && -z ${STAGED:-} && ! -e $prefix/kafka/config/server.properties ]]; then
  echo "install.sh: log.dirs cannot name a folder in $prefix: choose a --prefix without a comma" >&2
  exit 2
fi

# An unpacked package brings its programs along.
if [ -z "$binaries" ] && [ -d "$source_dir/programs" ]; then binaries=$source_dir/programs; fi
if [ -z "$binaries" ]; then
  binaries=$source_dir/target/release
  root=$source_dir
  . "$root/scripts/setup.sh"
  if [ ! -x "$binaries/broker" ] || [ ! -x "$binaries/zk-server" ]; then
    build=yes
  # after a `git pull` they are of yesterday
  elif [ -n "$(find "$root"/{proto,zk-server,broker,scripts} -name '*.rs' -newer "$binaries/broker" -print -quit)" ]; then
    add_cargo_folder
    if ! command -v cargo > /dev/null; then
      echo "install.sh: the programs in $binaries are older than their sources: build them first, as who built them before:" \
        "cargo build --release --locked (add --jobs 1 with less than 8 GB of memory)" >&2
      exit 1
    fi
    build=yes
  fi
  [ -z "${build:-}" ] || (cd "$root" && need_rust && CARGO_TARGET_DIR=target run_cargo build --release --locked)
fi
for name in zk-server zk-cli zk-txnlog zk-snapshot zk-cleanup broker kafka-tools; do
  [ -x "$binaries/$name" ] && continue
  echo "install.sh: $name is not in $binaries; build it with: cargo build --release --locked (add --jobs 1 with less than 8 GB of memory)" >&2
  exit 1
done
zookeeper=$prefix/zookeeper
kafka=$prefix/kafka
scripts=$source_dir/scripts

# Programs are replaced by rename: one that is running keeps its file.
program() { # name folder
  install -m 755 "$binaries/$1" "$2/.$1.new"
  strip "$2/.$1.new" 2> /dev/null || true
  mv -f "$2/.$1.new" "$2/$1"
}
keep() { # source target: configuration is never overwritten
  [ -e "$2" ] || install -m 644 "$1" "$2"
}

# The servers read their files as Java does: in ISO-8859-1, with escapes.
written_prefix=${prefix%/}
if LC_ALL=C grep -q '[^ -~]\|\\' <<< "$prefix"; then
  written_prefix=$(printf %s "$prefix" | iconv -f UTF-8 -t UTF-16BE | od -An -v -tx1 | tr -d ' \n' | sed 's/..../\\u&/g')
fi

# Installs a server's file, with a folder that outlasts a reboot. A package is not installed where it is put together, so it names its own.
keep_with_data() { # source target folder
  local line top=$prefix/${3%%/*}
  [ ! -e "$2" ] || return 0
  keep "$1" "$2"
  [ -z "${STAGED:-}" ] || return 0

  while IFS= read -r line; do
    case $line in dataDir=* | log.dirs=*) line=${line%%=*}=$written_prefix/$3 ;; esac
    printf '%s\n' "${line%% /tmp is only an example*}"
  done < "$1" > "$2"

  # The user who has called sudo could not create the folder at the first start.
  if [ "$EUID" = 0 ] && [ "${SUDO_UID:-0}" != 0 ] && [ ! -e "$top" ] && [ ! -L "$top" ]; then
    install -d -m 750 -o "$SUDO_UID" -g "${SUDO_GID:-0}" "$top"
  fi
}

INSTALL_PREFIX=$prefix "$scripts/package/preinst"

mkdir -p "$zookeeper"/{bin,conf,lib,logs} "$kafka"/{bin,config,libs,logs,etc}
for name in zk-server zk-cli zk-txnlog zk-snapshot zk-cleanup; do
  program "$name" "$zookeeper/lib"
done
for name in broker kafka-tools zk-server zk-cli; do
  program "$name" "$kafka/libs"
done
# Only deploy.sh uses this one.
[ ! -x "$binaries/deploy-planner" ] || program deploy-planner "$kafka/libs"
for script in "$scripts"/zk*.sh; do
  install -m 755 "$script" "$zookeeper/bin/"
done
install -m 644 "$scripts/kafka-env.sh" "$kafka/bin/"
for script in "$scripts"/kafka-*.sh "$scripts"/zookeeper-*.sh; do
  name=$(basename "$script" .sh)
  [ "$name" = kafka-env ] && continue
  install -m 755 "$script" "$kafka/bin/$name.sh"
  ln -sf "$name.sh" "$kafka/bin/$name"
done
keep_with_data "$source_dir/conf/zoo_sample.cfg" "$zookeeper/conf/zoo_sample.cfg" zookeeper_data
keep "$source_dir/conf/logging.yaml" "$zookeeper/conf/logging.yaml"
keep "$source_dir/conf/logging.yaml" "$kafka/config/logging.yaml"
keep_with_data "$source_dir/conf/server.properties" "$kafka/config/server.properties" kafka_data
keep_with_data "$source_dir/conf/zookeeper.properties" "$kafka/config/zookeeper.properties" zookeeper_data
for name in producer consumer; do
  keep "$source_dir/conf/$name.properties" "$kafka/config/$name.properties"
done
mkdir -p "$kafka"/config/{kraft,monitoring}
# Kafka 4 has these two files one folder higher.
for name in broker controller; do
  for folder in config/kraft config; do
    keep_with_data "$source_dir/conf/kraft/$name.properties" "$kafka/$folder/$name.properties" "kraft_data/$name"
  done
done
# The quickstart of Kafka 3.9 names the second file.
for name in server reconfig-server; do
  keep_with_data "$source_dir/conf/kraft/server.properties" "$kafka/config/kraft/$name.properties" kraft_data/combined
done
for file in "$source_dir"/conf/monitoring/*; do
  keep "$file" "$kafka/config/monitoring/$(basename "$file")"
done
[ -e "$kafka/etc/kafka" ] || ln -s ../config "$kafka/etc/kafka"

# Installs the manual page and the completions of each script in bin. A name without .sh gets links.
share() { # folder of a service
  local man=$1/share/man/man1 bash=$1/share/bash-completion/completions zsh=$1/share/zsh/site-functions page name file target
  mkdir -p "$man" "$bash" "$zsh"
  for page in "$scripts"/share/*.1; do
    name=${page##*/}
    name=${name%.1}
    [ -e "$1/bin/$name" ] || continue
    install -m 644 "$page" "$man/"
    install -m 644 "${page%.1}.bash" "$bash/$name"
    install -m 644 "${page%.1}.zsh" "$zsh/_$name"
    [ -L "$1/bin/${name%.sh}" ] || continue
    ln -sf "$name.1" "$man/${name%.sh}.1"
    ln -sf "$name" "$bash/${name%.sh}"
  done
  [ -n "$links" ] || return 0
  mkdir -p "$links"/{man/man1,bash-completion/completions,zsh/site-functions}
  for file in "$man"/* "$bash"/* "$zsh"/*; do
    target=$links/${file#"$1/share/"}
    # A regular file belongs to other software.
    if [ -L "$target" ] || [ ! -e "$target" ]; then ln -sfn "$file" "$target"; fi
  done
}
share "$zookeeper"
share "$kafka"

if [ -n "$units" ]; then
  for unit in zookeeper kafka; do
    file=$units/$unit.service
    text=$(sed -e "/@HARDENING@/{r $scripts/systemd/hardening" -e 'd}' "$scripts/systemd/$unit.service" | sed "s#@PREFIX@#$prefix#g")
    # Premise: a unit that is overwritten has the same text. Any other may be the user's, and is kept.
    if [ -e "$file" ] && [ "$(cat "$file")" != "$text" ]; then
      mv -T --backup=numbered "$file" "$file.before-install"
      echo "The former $file is kept as $file.before-install."
    fi
    printf '%s\n' "$text" > "$file"
  done
  echo "Units are in $units; with conf/zoo.cfg in place start them with: systemctl daemon-reload && systemctl enable --now zookeeper kafka"
fi
first_step=
[ -e "$zookeeper/conf/zoo.cfg" ] || first_step='copy conf/zoo_sample.cfg to conf/zoo.cfg, then '
echo "ZooKeeper is in $zookeeper (${first_step}bin/zkServer.sh start)."
echo "Kafka is in $kafka (bin/kafka-server-start.sh -daemon config/server.properties)."
