# shellcheck shell=bash
# Prints the plan, the progress and the result, and writes all else to the log. Sourced by deploy.sh, never run.

is_verbose=no

open_log() {
  log=${LOG_DIR:-$root/logs}/deploy.log
  # The clone may be read-only.
  { mkdir -p "${log%/*}" && (umask 077; : >> "$log"); } 2> /dev/null || log=$(mktemp --suffix=.deploy.log)
  printf '\n#### %(%F %T)T\n' -1 >> "$log"
}

say() { # line...
  erase_status
  write_log "$@"
  printf '%s\n' "$@"
}

detail() { # line...
  if [ $is_verbose = yes ]; then say "$@"; else write_log "$@"; fi
}

heading() { detail ''; say "== $*"; }

timed_line() { printf '%3d:%02d  %s: %s' $((SECONDS / 60)) $((SECONDS % 60)) "$1" "$2"; }

# On a terminal, each line of progress replaces the previous one.
show_progress() { # subject text
  local line
  line=$(timed_line "$1" "$2")
  detail "$line"
  [ $is_verbose = yes ] || [ ! -t 2 ] || printf '\r\033[K%.79s\r' "$line" >&2
}

progress() { show_progress "${names[$1]}" "$2"; }
report() { say "$(timed_line "$1" "$2")"; }

# Runs a command whose output is progress. If it fails, its last lines are the reason.
run_logged() { # subject command...
  local line
  "${@:2}" 2>&1 | tee "$work/output" | while IFS= read -r line; do show_progress "$1" "$line"; done && return
  erase_status
  [ $is_verbose = yes ] || tail -n 20 "$work/output" >&2
  return 1
}
