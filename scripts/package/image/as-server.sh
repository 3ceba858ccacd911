# shellcheck shell=bash
# Sourced by the scripts that inspect the running server, never run. `docker exec` starts them as root, which may not read
# the files in /proc of another user's process.
for folder in /dev/shm/kafka /dev/shm/zookeeper; do
  # The entry point has created it as the server's user.
  owner=$(stat -c %u:%g "$folder" 2> /dev/null) || continue
  [ "$EUID" != 0 ] || [ "${owner%:*}" = 0 ] || exec chroot --userspec="$owner" --groups=0 --skip-chdir / "$0" "$@"
done
# The file in /opt/kafka/config is only a sample.
if [[ $0 =~ kafka-(doctor|why)(\.sh)?$ && ! " $*" =~ \ --(config|files)([\ =]|$) && -f /dev/shm/kafka/server.properties ]]; then
  set -- "$@" --config /dev/shm/kafka/server.properties
fi
unset folder owner
