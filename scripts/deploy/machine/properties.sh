# shellcheck shell=bash
# Reads and edits files of Java properties, such as zoo.cfg. Runs on the machines, and where deploy.sh runs.

# Functions of awk. A line continues if it ends with an odd number of backslashes.
properties_awk='
  function is_comment(line) { return line ~ /^[ \t\f]*([#!]|\r?$)/ }
  function continues(line) { sub(/\r$/, "", line); return match(line, /\\+$/) && RLENGTH % 2 }
  function key_of(line) { sub(/^[ \t\f]+/, "", line); sub(/[=: \t\f\r].*/, "", line); return line }'

# Prints each setting of a file as KEY=VALUE.
read_properties() { # file
  [ -f "$1" ] || return 0
  awk "$properties_awk"'
    function finish(  key) {
      key = key_of(text)
      text = substr(text, length(key) + 1)
      sub(/^[ \t\f]*[=:]?[ \t\f]*/, "", text); sub(/[ \t\f]+$/, "", text); gsub(/\\:/, ":", text)
      print key "=" text
      text = ""
    }
    text == "" && is_comment($0) { next }
    { sub(/^[ \t\f]+/, ""); sub(/\r$/, "") }
    continues($0) { text = text substr($0, 1, length($0) - 1); next }
    { text = text $0; finish() }
    END { if (text != "") finish() }' "$1"
}

# Prints the file with the changes of standard input. Of several changes of a key the last one counts.
#   KEY=VALUE   sets the key
#   -KEY        removes it
#   ?KEY=VALUE  sets it if it is missing, or has the value of the sample
# A replaced line becomes a comment, unless the second argument is "drop".
edit_properties() { # file keep|drop [sample]
  local -A now=() sample=() wanted=()
  local line key keys=() changes=
  while IFS= read -r line; do now[.${line%%=*}]=$line; done < <(read_properties "$1")
  while IFS= read -r line; do sample[.${line%%=*}]=$line; done < <(read_properties "${3:-}")
  while IFS= read -r line; do
    key=${line#[?-]} key=${key%%=*}
    if [[ $line == \?* && -n ${now[.$key]:-} && ${now[.$key]} != "${sample[.$key]:-}" ]]; then continue; fi
    [ -n "${wanted[.$key]:-}" ] || keys+=("$key")
    wanted[.$key]=${line#\?}
  done
  for key in "${keys[@]}"; do
    [ "${wanted[.$key]}" = "${now[.$key]:--$key}" ] || changes+=${wanted[.$key]}$'\n'
  done
  [ -n "$changes" ] || { cat "$1"; return; }
  changes=$changes replaced=$2 awk "$properties_awk"'
    function emit(key) { if (!(key in done) && change[key] !~ /^-/) print change[key]; done[key] }
    BEGIN {
      count = split(ENVIRON["changes"], lines, "\n") - 1
      for (n = 1; n <= count; n++) { order[n] = lines[n]; sub(/^-/, "", order[n]); order[n] = key_of(order[n]); change[order[n]] = lines[n] }
    }
    $0 == "# added by deploy.sh" { has_heading = 1 }
    !is_inside && is_comment($0) { print; next }
    { if (!is_inside) key = key_of($0); is_inside = continues($0) }
    !(key in change) { print; next }
    { if (ENVIRON["replaced"] != "drop") print "# " $0; if (!is_inside) emit(key) }
    END {
      for (n = 1; n <= count; n++) {
        if (order[n] in done || lines[n] ~ /^-/) continue
        if (!has_heading++) print "\n# added by deploy.sh"; else if (is_inside) print ""
        is_inside = 0
        emit(order[n])
      }
    }' "$1"
}
