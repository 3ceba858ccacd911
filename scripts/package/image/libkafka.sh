# shellcheck shell=bash
# The functions that the provisioning job of Bitnami's chart takes from that image.

# The last line of a key counts, so a new value is appended.
kafka_common_conf_set() { # file key value
  printf '\n%s=%s\n' "$2" "$3" >> "$1"
}

retry_while() { # command [attempts] [seconds]
  local words attempt
  read -r -a words <<< "$1"
  for ((attempt = 0; attempt < ${2:-12}; attempt++)); do
    "${words[@]}" && return
    sleep "${3:-5}"
  done
  return 1
}
