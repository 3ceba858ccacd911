# shellcheck shell=bash
# Turns a machine with a cloned card into a blank one.

# The folder itself stays, because a disk may be mounted there. The broker's id moves last, because it shows that this is a clone.
move_content_aside() ( # folder
  [ -e "$1" ] || exit 0
  enter_folder "$1"
  aside=$(mktemp -d "$PWD.clone.XXXXXX")
  find . -mindepth 1 -maxdepth 1 ! -name lost+found ! -name meta.properties -exec mv -t "$aside" {} +
  [ ! -e meta.properties ] || mv -t "$aside" meta.properties
)

set_clone_aside() {
  local service folder file
  # stop_service would wait for the end of the original's session.
  for service in kafka zookeeper; do record_dependents $service; done
  systemctl disable --quiet --now kafka zookeeper
  find_servers
  [ -z "${server[zookeeper.pid]}${server[kafka.pid]}" ] || fail "a server runs outside of its unit. Stop it"

  # Premise: the plan has found the machine that owns these ids and this data. Nothing is deleted.
  for service in zookeeper kafka; do
    while IFS= read -r folder; do move_content_aside "$folder"; done <<< "${tls[$service]}"$'\n'"${server[$service.folders]}"
    file=${server[$service.config]}
    [ ! -e "$file" ] || (enter_folder "${file%/*}" && mv -T --backup=numbered "./${file##*/}" "./${file##*/}.clone")
  done
}
