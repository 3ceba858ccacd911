# shellcheck shell=sh
# Root's access to folders of a service's user, who may put a link there at any time. Each function enters the folder, and then
# uses only calls that follow no link. secure.sh copies this file into its apply.sh.

# Prints a path without links. Fails for a link of another user than root that leads to a file which is not that user's.
resolve_path() ( # path [links so far]
  case $1 in / | .) cd "$1" && pwd -P; exit ;; esac
  # Most paths have no link, and the walk below runs five programs for each part.
  [ "$(realpath -m -- "$1")" != "$1" ] || [ -L "$1" ] || { printf '%s\n' "$1"; exit; }
  parent=$(resolve_path "$(dirname "$1")" "${2:-0}") || exit
  path=$(realpath -ms "${parent%/}/$(basename "$1")")
  link=$(find "$path" -maxdepth 0 -type l -printf '%U %l' 2> /dev/null) || link=
  [ -n "$link" ] || { printf '%s\n' "$path"; exit; }
  owner=${link%% *} target=${link#* }
  case $target in /*) ;; *) target=${parent%/}/$target ;; esac
  [ "${2:-0}" -lt 8 ] || { echo "$path leads through too many links" >&2; exit 1; }
  target=$(resolve_path "$target" $((${2:-0} + 1))) || exit
  [ -e "$target" ] || { echo "$path is a link to $target, which is missing. Is its disk mounted?" >&2; exit 1; }
  if [ "$owner" != 0 ] && [ "$owner" != "$(stat -c %u "$target")" ]; then
    echo "$path is a link of user $owner to a file of another user. Remove it, or accept it with chown -h root" >&2
    exit 1
  fi
  printf '%s\n' "$target"
)

# Changes into a folder, and creates it if it is missing.
enter_folder() { # folder
  entered=$(resolve_path "$1") || return
  [ -e "$entered" ] || (name=${entered##*/}; enter_folder "$(dirname "$entered")" && mkdir "./$name") || return
  cd -P "$entered" && [ "$(pwd -P)" = "$entered" ]
}

read_file() ( # file
  file=$(resolve_path "$1") && enter_folder "$(dirname "$file")" && dd if="${file##*/}" iflag=nofollow status=none
)

# Writes standard input to a file, which a power cut leaves whole. An existing file keeps its owner and mode.
replace_file() ( # file [new owner] [the user of the server whose settings it has]
  file=$(resolve_path "$1") && enter_folder "$(dirname "$file")" && own=$(mktemp -d) || exit
  trap 'rm -r "$own"' EXIT
  file=./${file##*/}
  [ ! -e "$file" ] || cp -pP --attributes-only "$file" "$own/next" || exit
  [ ! -L "$own/next" ] && cat > "$own/next" && chown "${2:-}" "$own/next" || exit
  [ -z "${3:-}" ] || close_secrets "$own/next" "$3" || exit
  put_file "$own/next" "$file"
)

is_in_group_of() { # user file
  id -G "$1" | grep -qw "$(stat -c %g "$2")"
}

# Comments count too, because a changed line stays as one. The words are those of proto/security/src/secrets.rs.
has_secret() { # file
  grep -aiE '(pass(word|wd|phrase)|secret|credential|superdigest|hmac|assertion|(keystore|master|private)\.key|(access|refresh|bearer)\.token)[a-z0-9._-]*[[:blank:]]*[=:]' -q "$1" ||
    grep -aiE '^[[:blank:]]*[a-z0-9._-]*(password|secret)[[:blank:]]+[^[:space:]]|(^|[[:blank:]])user_[^=[:blank:]]+[[:blank:]]*=|://[^/[:blank:]]+:[^/[:blank:]]+@' -q "$1"
}

# Closes a file with a password to other users. The server reads it as its owner, or through its group.
close_secrets() { # a file in a folder of root, the server's user
  [ -n "$(find "$1" -perm /o=rwx)" ] && has_secret "$1" || return 0
  if [ "$(stat -c %u "$1")" != "$(id -u "$2")" ]; then
    is_in_group_of "$2" "$1" || { chgrp "$(id -g "$2")" "$1" && chmod g-w "$1"; } || return
    chmod g+r "$1" || return
  fi
  chmod o= "$1"
}

run_as() { # user -- command...
  if [ "$(id -u "$1")" = "$(id -u)" ]; then (shift 2; "$@"); else runuser -u "$@"; fi
}

# Closes a server's data to other users, and prints a sentence if the folder itself stays open. A folder without that data is left
# alone, because the server's user may name any folder in its configuration.
close_data_folder() ( # zookeeper|kafka, folder, the server's user
  folder=$2 user=$3
  [ -d "$folder" ] || exit 0
  enter_folder "$folder" || exit
  case $1 in
    zookeeper) mark=version-2 names='version-2|myid' ;;
    kafka) mark=meta.properties names='.+-[0-9]+(\..+-(delete|future|stray))?|deleted-topic-.+|.+-checkpoint|sync-journal|partition-inventory|meta\.properties' ;;
  esac
  [ -e $mark ] || exit 0
  set -- -mindepth 1 -maxdepth 1 -regextype posix-extended
  names="\./($names|scrub\.json|\.why-history.*)"

  # A link may lead to another disk, so this runs with the user's rights. The server may remove an entry in the meantime.
  find . "$@" -regex "$names" -print0 | run_as "$user" -- xargs -0r chmod -f o= || :

  others=$(find . "$@" -ignore_readdir_race ! -regex "$names" ! -name lost+found ! \( -type f -user "$user" \) -print -quit)
  if [ -z "$others" ] && [ ! -k . ] && run_as "$user" -- test -w .; then
    # A server that has only the rights of other users there must keep them.
    [ "$(stat -c %u .)" = "$(id -u "$user")" ] || { is_in_group_of "$user" . && [ -n "$(find . -maxdepth 0 -perm -g=rwx)" ]; } ||
      chown -f "$user" . || :
    [ "$(stat -c %u .)" != "$(id -u "$user")" ] && ! is_in_group_of "$user" . || chmod -f o= . || :
  fi

  [ -n "$(find . -maxdepth 0 -perm /o=rwx)" ] || exit 0
  if [ -z "$(find -L . "$@" -ignore_readdir_race -regex "$names" ! -name myid -perm /o=rwx -print -quit)" ]; then
    echo "$folder is not only the server's, so it stays open. The server's data in it is closed."
  else
    echo "Other users can still read the data in $folder. Check its owner, and the options of its mount."
  fi
)

put_file() { # source, name in the current folder
  cp -pT --remove-destination "$1" "$2.deploy" && sync "$2.deploy" && mv -fT "$2.deploy" "$2"
}

# Copies keys and certificates into a folder that only their user can read. A link in the place of one is replaced.
copy_keys() ( # folder, owner, ending of the former files, absolute path...
  enter_folder "$1" && chmod 700 . && chown -R "$2" . && own=$(mktemp -d) || exit
  trap 'rm -r "$own"' EXIT
  owner=$2 ending=$3
  shift 3
  for source; do
    file=./${source##*/}
    [ -L "$file" ] || ! cmp -s "$source" "$file" || continue
    # Premise: a key or a certificate that is replaced has a copy. It may be the user's only one.
    [ ! -e "$file" ] || cp -pPT --backup=numbered "$file" "$file$ending" || exit
    install -m 600 "$source" "$own/next" && chown "$owner" "$own/next" && put_file "$own/next" "$file" || exit
  done
)
