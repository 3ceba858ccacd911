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
replace_file() ( # file [new owner]
  file=$(resolve_path "$1") && enter_folder "$(dirname "$file")" && own=$(mktemp -d) || exit
  trap 'rm -r "$own"' EXIT
  file=./${file##*/}
  [ ! -e "$file" ] || cp -pP --attributes-only "$file" "$own/next" || exit
  [ ! -L "$own/next" ] && cat > "$own/next" && chown "${2:-}" "$own/next" && put_file "$own/next" "$file"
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
