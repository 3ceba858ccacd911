# shellcheck shell=bash
# Sourced by package.sh and release.sh, never run: a compiler, Rust's standard library and a linker for another machine,
# unpacked below $tools. Only rustup may get a further target. The system's packages stay as they are, and an ordinary user can do it.

# shellcheck disable=SC2154 # the sourcing script sets root
tools=$root/target/packages/tools
# The C library of RHEL 8, which the wheels of Kafka's clients also need.
libc=2.28
all_machines=(amd64 arm64 armhf)

# Sets how Debian, Rust and zig call the machine $1: machine, target and ZIG_TARGET.
name_machine() {
  case $1 in
    amd64 | x86_64) machine=amd64 target=x86_64-unknown-linux-gnu ZIG_TARGET=x86_64-linux-gnu.$libc ;;
    arm64 | aarch64) machine=arm64 target=aarch64-unknown-linux-gnu ZIG_TARGET=aarch64-linux-gnu.$libc ;;
    armhf) machine=armhf target=armv7-unknown-linux-gnueabihf ZIG_TARGET=arm-linux-gnueabihf.$libc ;;
    *) return 1 ;;
  esac
  export ZIG_TARGET
}

# Prints the version of the workspace.
workspace_version() { sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -n 1; }

# Writes the licences of the linked code to the file $1. All machines have the same file.
write_notice() {
  local name targets=()
  need_rust
  command -v python3 > /dev/null || install_packages "The NOTICE is written with Python." python3 || exit 1
  for name in "${all_machines[@]}"; do targets+=("$(name_machine "$name" && echo "$target")"); done
  python3 "$root/scripts/package/notice.py" "${targets[@]}" > "$1"
}

# Has cargo build for that machine, with --target "$target".
need_toolchain() {
  local variable=${target//-/_}
  need_rust
  mkdir -p "$tools"
  # Another build may be fetching the same.
  exec 9> "$tools/lock"
  flock 9
  need_zig
  need_std "$target" "$machine"
  exec 9>&-
  export "CC_$variable=$root/scripts/package/cc" "AR_$variable=$root/scripts/package/ar"
  export "CARGO_TARGET_${variable^^}_LINKER=$root/scripts/package/cc"
}

# Programs are linked with zig's linker, which knows the symbols of every version of the C library. With a compiler of
# Debian's they would need the library of the machine that builds them. Linked into the programs, the C library could not
# look up names as the system does, for that takes its modules (nsswitch.conf), and musl has rules of its own for it.
zig_version=0.17.1
need_zig() {
  export ZIG=$tools/zig-$zig_version/ziglang/zig ZIG_GLOBAL_CACHE_DIR=$tools/zig-cache
  [ ! -x "$ZIG" ] || return 0
  if ! python3 -m pip --version > /dev/null 2>&1; then
    install_packages "The linker comes with Python's pip." python3-pip || exit 1
  fi
  echo "Fetching the linker (100 MB) ..."
  rm -rf "$tools/zig.new"
  PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --disable-pip-version-check --no-deps --only-binary :all: \
    --target "$tools/zig.new" "ziglang==$zig_version"
  mv "$tools/zig.new" "$tools/zig-$zig_version"
}

# A compiler with the standard library of machine $1, which Debian calls $2: the one on the PATH if it has that
# library or rustup adds it, else Debian's.
need_std() {
  local std
  std=$(rustc --print target-libdir --target "$1" 2> /dev/null || true)
  if compgen -G "$std/libstd-*.rlib" > /dev/null; then return; fi
  if is_rust_from_rustup && rustup target add "$1"; then return; fi

  export RUSTC=$tools/rust-$2/rustc
  # The compiler may use libraries of the system, which an upgrade removes.
  "$RUSTC" --version &> /dev/null || unpack_rust "$2"
}

exit_for_std() {
  local reason="The build needs Rust's standard library for $machine, which this system's packages do not provide."
  is_rust_from_rustup || exit_for_rustup "$reason"
  echo "$reason Run this, and then try again: rustup target add $target" >&2
  exit 1
}

# Debian's compiler of this machine and the standard library of $1, from package lists of our own.
unpack_rust() {
  local work=$tools/rust-$1.new host package
  # Ubuntu keeps its packages for ARM in another archive, which a PC does not list.
  if ! command -v apt-get > /dev/null || is_ubuntu; then exit_for_std; fi

  echo "Fetching a compiler for $1 (200 MB) ..."
  host=$(dpkg --print-architecture)
  rm -rf "$work" "$tools/rust-$1"
  mkdir -p "$work"/{lists/partial,cache/archives/partial}
  cat > "$work/apt.conf" <<CONF
Dir::State::lists "$work/lists";
Dir::Cache "$work/cache";
APT::Architectures { "$host"; "$1"; };
APT::Sandbox::User "root";
Acquire::Languages "none";
Debug::NoLocking "true";
CONF
  # A source that is away may be one that is not needed.
  APT_CONFIG=$work/apt.conf apt-get update -q=2 || true
  package=$(rust_package rustc)
  # Dependencies that are missing on this machine are downloaded too.
  APT_CONFIG=$work/apt.conf apt-get install -y -q=2 --download-only --reinstall --no-install-recommends \
    "$package" "libstd-rust${package#rustc}-dev" "libstd-rust${package#rustc}-dev:$1" > "$work/log" || {
    cat "$work/log" >&2
    exit_for_std
  }
  for package in "$work"/cache/archives/*.deb; do
    case ${package##*/} in
      # The C library of this machine must be the one that runs.
      libc6* | libc-* | locales*) ;;
      libstd-rust*-dev_* | *_"$host".deb) dpkg-deb -x "$package" "$work" ;;
    esac
  done
  rm -r "$work/cache" "$work/lists"
  cat > "$work/rustc" <<RUSTC
#!/bin/sh
LD_LIBRARY_PATH=$tools/rust-$1/usr/lib/$(cc -print-multiarch) exec $tools/rust-$1/usr/bin/rustc --sysroot $tools/rust-$1/usr "\$@"
RUSTC
  chmod 755 "$work/rustc"
  mv "$work" "$tools/rust-$1"
}
