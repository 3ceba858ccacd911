# shellcheck shell=bash
# Sourced by package.sh and release.sh, never run: what a build for another machine needs. Rust's standard library comes from
# rustup, and a C compiler and a linker are unpacked below $tools. An ordinary user can do it.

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
  need_python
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
  need_std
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
  need_python
  echo "Fetching the linker (100 MB) ..."
  rm -rf "$tools/zig.new"
  fetch_wheel "ziglang==$zig_version" "$tools/zig.new"
  mv "$tools/zig.new" "$tools/zig-$zig_version"
}

# Puts a compiler with the standard library for $target on the PATH.
need_std() {
  local std
  std=$(rustc --print target-libdir --target "$target" 2> /dev/null || true)
  if compgen -G "$std/libstd-*.rlib" > /dev/null; then return; fi

  is_rust_from_rustup || need_toolchain_of_rustup
  rustup target add "$target" && return
  echo "rustup could not add Rust's standard library for $machine. Check the network, and then try again." >&2
  exit 1
}
