#!/usr/bin/env bash
# Builds a release in target/packages/VERSION: the .deb, the .tar.gz and both container images of each machine, the wheel
# of each 64-bit machine, the NOTICE with the licences of the linked code, and SHA256SUMS. The version is that of Cargo.toml.
# The script refuses a version that was released before, and dependencies with a known vulnerability.
#
#   scripts/release.sh [--allow-dirty] [--trial] [amd64|arm64|armhf]...
#
# Without a machine it builds all three. --allow-dirty accepts changes that are not committed. --trial also skips the
# checks of the version and of the dependencies, for a build that is not published.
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

# Each later release has the tag vVERSION.
last_untagged_release=1.1.0

refuse() {
  echo "release.sh: $1" >&2
  exit 1
}

# A version names one commit, so that the notes on upgrades can say whom they concern.
check_version() {
  local tag tagged
  if at_least "$last_untagged_release" "$version"; then
    refuse "the versions up to $last_untagged_release were released before. Raise the version $version in Cargo.toml."
  fi

  tagged=$(git rev-parse --quiet --verify "refs/tags/v$version^{commit}" 2> /dev/null || true)
  if [ -n "$tagged" ] && { [ "$tagged" != "$(git rev-parse HEAD)" ] || ! git diff --quiet HEAD; }; then
    refuse "version $version was released before, from commit ${tagged:0:8}. Raise the version in Cargo.toml."
  fi

  for tag in $(git tag --points-at HEAD --list 'v[0-9]*' 2> /dev/null); do
    [ "$tag" = "v$version" ] || refuse "this commit has the tag $tag, but Cargo.toml has the version $version."
  done
}

# Refuses dependencies with an advisory. If it cannot check them, it sets `unchecked` to the reason.
check_advisories() {
  need_rust
  if ! need_linter cargo-deny >&2; then
    unchecked='cargo-deny is not installed'
  elif ! cargo-deny fetch db >&2; then
    unchecked='their database could not be fetched'
  elif ! cargo-deny --locked check advisories >&2; then
    refuse "the check of the advisories has failed. Update the dependency, or give a reason to ignore it in deny.toml."
  fi
}

allow_dirty=
is_trial=
unchecked=
machines=()
for argument; do
  case $argument in
    -h | --help)
      sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$0"
      exit 0
      ;;
    --allow-dirty) allow_dirty=yes ;;
    --trial) allow_dirty=yes is_trial=yes ;;
    *)
      if ! name_machine "$argument"; then
        echo "usage: scripts/release.sh [--allow-dirty] [--trial] [amd64|arm64|armhf]..." >&2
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
    refuse "$root is not a git checkout. Use a clone, or pass --allow-dirty."
  elif [ -n "$changes" ]; then
    refuse "these changes are not committed. Commit them, or pass --allow-dirty."$'\n'"$changes"
  fi
fi
command -v dpkg-deb > /dev/null || refuse "dpkg-deb is missing. Run this on Debian."

version=$(workspace_version)
if [ -z "$is_trial" ]; then
  check_version
  check_advisories
fi

out=$(realpath -m "${PACKAGE_DIR:-target/packages/$version}")
mkdir -p "$out"
# Only a complete release has checksums.
rm -f "$out/SHA256SUMS"
write_notice "$out/NOTICE"
files=(NOTICE)
for machine in "${machines[@]}"; do
  binaries=
  [ -z "${RELEASE_BINARIES:-}" ] || [ ! -d "$RELEASE_BINARIES/$machine" ] || binaries=$RELEASE_BINARIES/$machine
  PACKAGE_PROFILE=${PACKAGE_PROFILE:-packaged} PACKAGE_DIR=$out PACKAGE_BINARIES=$binaries scripts/package.sh all "$machine"
  files+=("zookeeper-kafka_$machine".{deb,tar.gz} {zk-server,broker}"_$machine.oci.tar")

  name_machine "$machine"
  [ "$machine" = armhf ] || files+=("zookeeper_kafka-$(python3 scripts/python/build_wheel.py --version)-py3-none-manylinux_${libc/./_}_${target%%-*}.whl")
done
sums=$(cd "$out" && sha256sum "${files[@]}")
echo "$sums" > "$out/SHA256SUMS"
printf '%s\n' "$out"/{NOTICE,SHA256SUMS}
[ -z "$unchecked" ] || echo "release.sh: the advisories of the dependencies were not checked, because $unchecked." >&2
