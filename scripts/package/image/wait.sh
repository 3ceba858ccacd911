# shellcheck shell=bash
# Sourced by cub, dub and wait-for-port, never run.

fail() {
  echo "$*" >&2
  exit 1
}

# Repeats a command until it succeeds. `left` has the remaining seconds. The output of the last failure is printed.
wait_for() { # seconds what command...
  local end left output
  [[ $1 =~ ^[0-9]+(\.[0-9]*)?$ ]] || fail "The timeout must be a number of seconds, not $1."
  # SECONDS counts whole seconds, so the first one may be short.
  end=$((SECONDS + 10#${1%.*} + 1))
  while left=$((end - SECONDS)) && [ $left -gt 0 ]; do
    output=$("${@:3}" 2>&1) && return
    sleep 0.3
  done
  [ -z "$output" ] || tail -n 3 <<< "$output" >&2
  fail "Waited $1 s without success for $2."
}

is_open() { timeout "$left" nc -z -- "$1" "$2"; }
