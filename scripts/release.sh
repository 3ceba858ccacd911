#!/usr/bin/env bash
# Builds a release in target/packages/VERSION: the .deb, the .tar.gz and both container images of each machine, the NOTICE
# with the licences of the linked code, and SHA256SUMS. The version is that of Cargo.toml.
#
#   scripts/release.sh [--allow-dirty] [amd64|arm64|armhf]...
#
# Without a machine it builds all three. --allow-dirty accepts changes that are not committed.
#
# PACKAGE_DIR=DIR names another folder. For trials, PACKAGE_PROFILE=quickstart builds faster, and RELEASE_BINARIES=DIR packs the
# programs in DIR/MACHINE for each machine that has such a folder.
set -euo pipefail

root=$(cd "$(dirname "$(readlink -f "$0")")/.." && pwd)
cd "$root"
# shellcheck source=scripts/setup.sh
. scripts/setup.sh
# shellcheck source=scripts/package/toolchain.sh
. scripts/package/toolchain.sh

allow_dirty=
machines=()
for argument; do
  case $argument in
    -h | --help)
      sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
      exit 0
      ;;
    --allow-dirty) allow_dirty=yes ;;
    *)
      if ! name_machine "$argument"; then
        echo "usage: scripts/release.sh [--allow-dirty] [amd64|arm64|armhf]..." >&2
        exit 2
      fi
      machines+=("$machine")
      ;;
  esac
done
[ ${#machines[@]} -gt 0 ] || machines=("${all_machines[@]}")

# Programs and packages name their commit, so they must have its content.
if [ -z "$allow_dirty" ]; then
  if ! changes=$(git status --porcelain --untracked-files=normal 2> /dev/null); then
    echo "release.sh: $root is not a git checkout. Use a clone, or pass --allow-dirty." >&2
    exit 1
  elif [ -n "$changes" ]; then
    printf '%s\n' "release.sh: these changes are not committed. Commit them, or pass --allow-dirty." "$changes" >&2
    exit 1
  fi
fi
if ! command -v dpkg-deb > /dev/null; then
  echo "release.sh: dpkg-deb is missing. Run this on Debian." >&2
  exit 1
fi

out=$(realpath -m "${PACKAGE_DIR:-target/packages/$(workspace_version)}")
mkdir -p "$out"
# Only a complete release has checksums.
rm -f "$out/SHA256SUMS"
write_notice "$out/NOTICE"
files=(NOTICE)
for machine in "${machines[@]}"; do
  binaries=
  [ -z "${RELEASE_BINARIES:-}" ] || [ ! -d "$RELEASE_BINARIES/$machine" ] || binaries=$RELEASE_BINARIES/$machine
  PACKAGE_DIR=$out PACKAGE_BINARIES=$binaries scripts/package.sh all "$machine"
  files+=("zookeeper-kafka_$machine".{deb,tar.gz} {zk-server,broker}"_$machine.oci.tar")
done
sums=$(cd "$out" && sha256sum "${files[@]}")
echo "$sums" > "$out/SHA256SUMS"
printf '%s\n' "$out"/{NOTICE,SHA256SUMS}
