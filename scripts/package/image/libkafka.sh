# shellcheck shell=bash
# The functions that the init containers and the provisioning job of Bitnami's chart take from that image.

# The last line of a key counts, so a new value is appended.
kafka_common_conf_set() { # file key value
  printf '\n%s=%s\n' "$2" "$3" >> "$1"
}

kafka_server_conf_set() { kafka_common_conf_set "$KAFKA_CONF_FILE" "$@"; } # key value

# The chart fills in passwords, so no character of the replacement is special.
replace_in_file() { # file placeholder replacement
  local text
  text=$(< "$1") || return
  printf '%s\n' "${text//"$2"/"$3"}" > "$1"
}

is_boolean_yes() { [[ ${1,,} =~ ^(1|yes|true)$ ]]; }
is_empty_value() { [ -z "${1:-}" ]; }

info() { echo "INFO $*" >&2; }
warn() { echo "WARN $*" >&2; }
error() { echo "ERROR $*" >&2; }

retry_while() { # command [attempts] [seconds]
  local words attempt
  read -r -a words <<< "$1"
  for ((attempt = 0; attempt < ${2:-12}; attempt++)); do
    "${words[@]}" && return
    sleep "${3:-5}"
  done
  return 1
}
