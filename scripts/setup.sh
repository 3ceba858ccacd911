# shellcheck shell=bash
# Sourced by quickstart.sh, test.sh and others, never run: what is missing on a fresh Debian is installed with apt where the
# user is root or has sudo, and named with the exact command otherwise. Debian's Rust, Python and Go are too old, so the
# functions need_* fetch newer ones for this run's PATH. They change no shell profile. All scripts compile through run_cargo.
# shellcheck disable=SC2154 # the sourcing script sets root

# Cargo.toml has the version of Rust. The functions accept each later release too.
python_version=3.15
go_version=1.27.5
uv_version=0.14

# Whether this user may install packages. Asks for the password of sudo if the input is a terminal.
may_install() {
  [ "$(id -u)" = 0 ] && return
  command -v sudo > /dev/null || return
  sudo -n true 2> /dev/null || { [ -t 0 ] && sudo -v; }
}

# install_packages REASON PACKAGE...
install_packages() {
  local reason=$1 sudo=sudo
  shift
  if ! command -v apt-get > /dev/null; then
    echo "$reason There is no apt-get here; install by hand what Debian calls: $*" >&2
    return 1
  fi
  if ! may_install; then
    local command="apt-get update && apt-get install -y $*"
    # Debian sets up no sudo where root got a password.
    if command -v sudo > /dev/null; then
      command="sudo apt-get update && sudo apt-get install -y $*"
    else
      command="su -l -c '$command'"
    fi
    echo "$reason Install it with: $command" >&2
    return 1
  fi
  [ "$(id -u)" = 0 ] && sudo=
  echo "$reason Installing $*"
  $sudo apt-get update -q && $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -q "$@"
}

# Prints the folder for the fetched program $1.
tool_folder() { (cd "$root" && realpath -m "${CARGO_TARGET_DIR:-target}/$1"); }

# Puts the program $1 on the PATH, or fails. Debian 12 has no package of cargo-deny or actionlint.
need_linter() {
  local prefix
  prefix=$(tool_folder "$1")
  PATH=$PATH:$prefix/bin
  command -v "$1" > /dev/null && return

  if apt-cache show "$1" &> /dev/null; then
    install_packages "$1 is missing." "$1"
  elif command -v micromamba > /dev/null; then
    echo "$1 is missing. Installing it from conda-forge into $prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "$1"
  elif [ "${CI:-}" = true ]; then
    # Only continuous integration waits for these builds. That of cargo-deny takes longer than the whole workspace's.
    echo "$1 is missing. Building it in $prefix"
    case $1 in
      cargo-deny) run_cargo install --locked --root "$prefix" cargo-deny ;;
      actionlint) need_go && GOBIN=$prefix/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 ;;
    esac
  fi
  command -v "$1" > /dev/null
}

# Whether the version $1 is at least $2.
at_least() { [ "$(printf '%s\n' "$2" "$1" | sort -V | head -n 1)" = "$2" ]; }

is_ubuntu() { grep -qsE '^ID(_LIKE)?=.*ubuntu' /etc/os-release; }

# Prints the version of rustc, or nothing if it is not installed.
rust_version() { { rustc --version 2> /dev/null || true; } | cut -d' ' -f2; }

required_rust() { sed -n 's/^rust-version = "\(.*\)"/\1/p' "$root/Cargo.toml"; }

has_rust() { command -v cargo > /dev/null && at_least "$(rust_version)" "$(required_rust)"; }

# Whether rustup manages the compiler on the PATH.
is_rust_from_rustup() { [ "$(rustup which rustc 2> /dev/null)" -ef "$(rustc --print sysroot 2> /dev/null)/bin/rustc" ]; }

# The user's shell may not have rustup's folder on its PATH, or only after Debian's compiler.
add_cargo_folder() {
  local folder=${CARGO_HOME:-$HOME/.cargo}/bin
  if [[ :$PATH: = *":$folder:"* ]]; then
    has_rust || PATH=$folder:$PATH
  elif ! PATH=$folder:$PATH has_rust && has_rust; then
    # An outdated Rust in that folder must not hide the user's.
    PATH=$PATH:$folder
  else
    PATH=$folder:$PATH
  fi
}

# Selects for this run an installed release of rustup that is new enough, or fails.
select_toolchain() {
  local name compiler
  for name in $(rustup toolchain list 2> /dev/null | grep -oE '^(stable|[0-9])[^ ]*'); do
    compiler=$(rustup which --toolchain "$name" rustc 2> /dev/null) || continue
    PATH=${compiler%/*}:$PATH has_rust || continue
    export RUSTUP_TOOLCHAIN=$name PATH=${compiler%/*}:$PATH
    return 0
  done
  return 1
}

# Puts an installed Rust that is new enough on the PATH, or fails.
find_rust() {
  add_cargo_folder
  has_rust || select_toolchain
}

# Installs rustup in cargo's folder, from the system's package if there is one. Only curl needs root.
install_rustup_for_user() (
  set -o pipefail
  local options=(-y --quiet --no-modify-path --default-toolchain none) work
  # The package's program uses the library of curl too.
  command -v curl > /dev/null || install_packages "rustup needs curl." curl ca-certificates || exit
  export RUSTUP_INIT_SKIP_PATH_CHECK=yes

  work=$(tool_folder rustup)
  mkdir -p "$work" && cd "$work" || exit
  if apt-get download -q rustup 2> /dev/null && dpkg-deb -x rustup_*.deb . && cp usr/bin/rustup rustup-init; then
    ./rustup-init "${options[@]}" > /dev/null && exit
  fi
  curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- "${options[@]}" > /dev/null
)

install_rustup() {
  # The package also gives the user's own shell a cargo. It conflicts with the packages rustc and cargo, which must stay.
  if ! command -v rustc > /dev/null && [ -n "$(apt-cache show rustup 2> /dev/null)" ] && may_install; then
    install_packages "rustup is missing." --no-remove --no-install-recommends rustup && return
  fi
  echo "rustup is missing. Installing it in ${CARGO_HOME:-$HOME/.cargo}/bin"
  install_rustup_for_user
}

# Selects a toolchain of rustup for this run, and installs what is missing. It becomes the default only if rustup has none.
need_toolchain_of_rustup() {
  local version
  select_toolchain && return

  version=$(required_rust)
  echo "Rust $version or newer is needed. Installing it with rustup for this user."
  if ! command -v rustup > /dev/null && ! install_rustup; then
    echo "rustup could not be installed. Get it from https://rustup.rs, and then try again."
    exit 1
  fi
  if ! rustup toolchain install "$version" --no-self-update --profile minimal --component clippy,rustfmt || ! select_toolchain; then
    echo "Rust $version could not be installed. Check the network, and then try again."
    exit 1
  fi
} >&2

# Puts a Rust that is new enough on the PATH, as cargo and rustc, and a C compiler for its linker.
need_rust() {
  command -v cc > /dev/null || install_packages "A C compiler is needed." gcc libc6-dev || exit 1
  find_rust || need_toolchain_of_rustup
}

# Installs a package of PyPI without its dependencies in a folder.
fetch_wheel() { # requirement folder
  PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --disable-pip-version-check --no-deps --only-binary :all: \
    --upgrade --target "$2" "$1"
}

# Runs uv. If it is missing or too old to know our Python, it comes from PyPI, with the pip of any Python.
run_uv() (
  has_uv() { at_least "$(uv --version 2> /dev/null | cut -d' ' -f2)" "$uv_version"; }
  prefix=$(tool_folder uv)
  PATH=$prefix/bin:$PATH

  if ! has_uv; then
    if ! python3 -m pip --version &> /dev/null; then
      install_packages "uv comes with Python's pip." --no-install-recommends python3-pip || exit
      # A virtual environment would hide that pip.
      PATH=$prefix/bin:/usr/bin:$PATH
    fi
    fetch_wheel "uv>=$uv_version" "$prefix" || exit
    hash -r
  fi
  uv "$@"
)

has_python() {
  python3 -c "import ensurepip, pip, sys, venv; sys.exit(sys.version_info < (${python_version/./, }))" 2> /dev/null
}

# Puts the Python that uv has installed in the folder $1 on the PATH, or fails.
select_python() {
  local folder
  for folder in "$1/cpython-$python_version".*/bin; do
    PATH=$folder:$PATH has_python || continue
    PATH=$folder:$PATH
    return 0
  done
  return 1
}

# Puts a Python that is new enough on the PATH as python3, with venv and pip.
need_python() {
  local prefix
  has_python && return
  prefix=$(tool_folder python)
  select_python "$prefix" && return

  echo "Python $python_version or newer is needed, with venv and pip. Installing it with uv in $prefix"
  if ! run_uv python install --no-bin --install-dir "$prefix" "$python_version" || ! select_python "$prefix"; then
    echo "Python $python_version could not be installed. Try again, or put your own first in the PATH as python3."
    exit 1
  fi
} >&2

has_go() { at_least "$(GOTOOLCHAIN=local go env GOVERSION 2> /dev/null)" "go${go_version%.*}"; }

# Copies Go into the folder $1. Its releases are modules, which any older Go downloads and checks against the database of checksums.
fetch_go() {
  local module
  command -v go > /dev/null || install_packages "Go is missing." golang-go || return
  module=golang.org/toolchain@v0.0.1-go$go_version.linux-$(go env GOHOSTARCH)
  (cd / && go mod download "$module") || return

  # Modules have no file modes. The program go gets its mode last, so an interrupted copy is repeated.
  mkdir -p "$1"
  cp -RT --no-preserve=mode "$(go env GOMODCACHE)/$module" "$1" && chmod -R +x "$1/pkg/tool" "$1/bin"
}

# Puts a Go that is new enough on the PATH, or fails.
need_go() {
  local prefix
  has_go && return

  prefix=$(tool_folder "go-$go_version")
  if [ ! -x "$prefix/bin/go" ]; then
    echo "Go ${go_version%.*} or newer is needed. Installing it in $prefix"
    fetch_go "$prefix" || return
  fi
  PATH=$prefix/bin:$PATH
  unset GOROOT
} >&2

# Prints the memory of the machine in kB, or the lowest limit among this process's cgroups and their parents.
memory_kb() {
  local kb controllers group mount file bytes
  kb=$(cat /proc/meminfo | sed -n 's/^MemTotal: *\([0-9]*\).*/\1/p')

  while IFS=: read -r _ controllers group; do
    case $controllers in
      '') mount=/sys/fs/cgroup file=memory.max ;;
      memory) mount=/sys/fs/cgroup/memory file=memory.limit_in_bytes ;;
      *) continue ;;
    esac
    group=$group/
    while [ -n "$group" ]; do
      group=${group%/*}
      bytes=$(cat "$mount$group/$file" 2> /dev/null) || continue
      [ "$bytes" = max ] || [ $((bytes / 1024)) -ge "$kb" ] || kb=$((bytes / 1024))
    done
  done <<< "$(cat /proc/self/cgroup 2> /dev/null)"
  echo "$kb"
}

# For ARM, LLVM keeps the machine code of a whole crate in memory, to look for repeated instructions. That takes up to 0.8 GB more.
# Only optimized builds need the flag, and with it the tests would not share the build of a plain cargo.
spare_memory_on_arm() { # arguments of cargo
  local flag=-Cllvm-args=-enable-machine-outliner=never
  [[ " $* " =~ \ (--release|--target|--profile)\  && " $* " != *' --profile dev '* || $1 = install ]] || return 0
  export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS=${CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS-$flag}
  export CARGO_TARGET_ARMV7_UNKNOWN_LINUX_GNUEABIHF_RUSTFLAGS=${CARGO_TARGET_ARMV7_UNKNOWN_LINUX_GNUEABIHF_RUSTFLAGS-$flag}
}

# Prints the number of compilers that fit into the memory at once, for a command of cargo with these arguments.
count_jobs() {
  local job_kb jobs cores
  # The largest compiler needs nearly this much.
  case " $* " in
    *' --profile packaged '*) job_kb=3400000 ;;
    *' --release '* | *' --profile release '* | *' --profile quickstart '* | *' --profile dev '*) job_kb=1700000 ;;
    *) job_kb=2500000 ;;
  esac

  cores=$(nproc)
  jobs=$(($(memory_kb) / job_kb))
  [ "$jobs" -le "$cores" ] || jobs=$cores
  [ "$jobs" -ge 1 ] || jobs=1
  echo "$jobs"
}

# With huge pages, the compiler's allocator causes fewer page faults, which are costly in a virtual machine. It then needs more memory.
use_huge_pages() { # jobs
  local modes
  read -r modes 2> /dev/null < /sys/kernel/mm/transparent_hugepage/enabled || return 0
  [[ $modes = *'[madvise]'* && $(memory_kb) -ge $(($1 * 5000000)) ]] || return 0
  export MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always}
}

# Copies cargo's messages. A sentence takes the place of a killed compiler's command line, which fills a screen.
explain_kill() { # jobs
  local line remedy='stop other programs or add swap, and run this again'
  [ "$1" = 1 ] || remedy='run this again with CARGO_BUILD_JOBS=1'
  while IFS= read -r line; do
    case $line in
      *'(signal: 9, SIGKILL'* | *'terminated with signal 9'*) echo "The compiler was killed, probably for lack of memory: $remedy." ;;
      *) printf '%s\n' "$line" ;;
    esac
  done
}

# Runs a command of cargo that compiles. By itself cargo starts a compiler on each core, however small the memory is.
run_cargo() (
  set -o pipefail
  export CARGO_BUILD_JOBS=${CARGO_BUILD_JOBS:-$(count_jobs "$@")}
  spare_memory_on_arm "$@"
  [[ ! $CARGO_BUILD_JOBS =~ ^[1-9][0-9]*$ ]] || use_huge_pages "$CARGO_BUILD_JOBS"
  { cargo "$@" 2>&1 >&3 3>&- | explain_kill "$CARGO_BUILD_JOBS" >&2; } 3>&1
)

# Cargo names a crate when it begins with it. Then it is silent, for minutes where the crate is large.
show_build_progress() { # number of crates
  local begun=0 crate='the programs' since=$SECONDS line status
  while :; do
    status=0
    IFS= read -r -t 10 line || status=$?
    case $status:$line in
      0:*Compiling\ *)
        crate=${line#*Compiling } crate=${crate%% *} since=$SECONDS begun=$((begun + 1))
        printf '%3d of %d: %s\n' "$begun" "$1" "$crate"
        ;;
      0:*) echo "$line" ;;
      1:*) break ;;
      *) echo "            still compiling $crate, for $((SECONDS - since)) s" ;;
    esac
  done
}

# Builds programs for a user who waits. They go below ./target, where the other scripts look for them.
build_programs() ( # profile, cargo's options for packages and the target
  set -o pipefail
  crates=$(cargo tree --locked "${@:2}" -e normal,build --prefix none | cut -d' ' -f1,2 | sort -u | grep -c ' v' || true)
  CARGO_TARGET_DIR=target run_cargo build --profile "$1" --locked --bins "${@:2}" 2>&1 | show_build_progress "$crates"
)
