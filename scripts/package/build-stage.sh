#!/bin/bash
# The build stage of the Dockerfile: builds both images of the sources in /context, and unpacks them in /images.
#   build-stage.sh MACHINE PROFILE
set -euo pipefail

if [ $# != 2 ] || [ "$0" != /context/scripts/package/build-stage.sh ]; then
  echo "Only the Dockerfile runs this script. To build the images without Docker, run: scripts/package.sh image" >&2
  exit 2
fi
machine=$1 profile=$2
[ "$machine" != arm ] || machine=armhf

unpack_image() { # archive folder
  local layers layer
  layers=$(tar -xOf "$1" manifest.json | python3 -c 'import json, sys; print(*json.load(sys.stdin)[0]["Layers"])')
  mkdir -p "$2"
  for layer in $layers; do
    tar -xOf "$1" "$layer" | tar -C "$2" -xp --numeric-owner
  done
}

# Cargo compares times, but the files of another checkout may be older than the cached build. In this copy, a file gets
# a new time exactly if its content has changed. The mode is set, because Windows and ZIP files lose the executable bits.
rsync --recursive --checksum --delete --exclude=/target --perms --chmod=755 /context/ /cache/source/

# The cache keeps Rust too. Python lies in the target folder of the copy.
export CARGO_HOME=/cache/cargo RUSTUP_HOME=/cache/rustup
root=/cache/source
# shellcheck source=scripts/setup.sh
. "$root/scripts/setup.sh"
need_python
PACKAGE_PROFILE=$profile "$root/scripts/package.sh" image "$machine"

for program in zk-server broker; do
  unpack_image "$root/target/packages/${program}_$machine.oci.tar" "/images/$program"
done
