# shellcheck shell=bash
# Sourced, never run: downloads and unpacks Debian's packages of any machine. They come from this machine's sources, with
# package lists of our own. Nothing is installed, and no program of the packages runs.

# Makes the folder $1 the state of an apt for machine $2, on which nothing is installed. Downloads go to $1/cache/archives.
init_apt() {
  if ! command -v apt-get > /dev/null; then
    echo "There is no apt-get here to fetch Debian's packages: run this on Debian." >&2
    exit 1
  fi
  mkdir -p "$1"/{lists/partial,cache/archives/partial}
  : > "$1/status"
  cat > "$1/apt.conf" <<CONF
Dir::State::lists "$1/lists";
Dir::State::status "$1/status";
Dir::State::extended_states "$1/extended_states";
Dir::Cache "$1/cache";
APT::Architecture "$2";
APT::Architectures { "$2"; };
APT::Sandbox::User "root";
Acquire::Languages "none";
Debug::NoLocking "true";
CONF
  # An unreachable source may be one that is not needed.
  run_apt "$1" apt-get update >&2 || true
}

run_apt() { # folder apt-get|apt-cache argument...
  # The options override files in apt.conf.d, which are read later: one cache serves all commands.
  env -C "$1/cache/archives" "APT_CONFIG=$1/apt.conf" "$2" -q=2 -o Dir::Cache::pkgcache=pkgcache.bin \
    -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false "${@:3}"
}

# Downloads packages with their dependencies.
download_packages() { # folder package...
  run_apt "$1" apt-get install -y --download-only --no-install-recommends "${@:2}" > "$1/log" || {
    cat "$1/log" >&2
    exit 1
  }
}

# Creates a root folder with a merged /usr.
make_root() { # tree
  local folder
  for folder in bin sbin lib lib64; do
    mkdir -p "$1/usr/$folder"
    ln -s "usr/$folder" "$1/$folder"
  done
}

unpack_package() { # file tree option-of-tar...
  dpkg-deb --fsys-tarfile "$1" | tar -C "$2" -xp --keep-directory-symlink "${@:3}"
}
