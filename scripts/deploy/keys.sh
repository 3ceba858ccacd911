# shellcheck shell=bash
# Handles the folder of the keys, whose authorities never leave the user's computer. Sourced by deploy.sh and add-client.sh, never run.
# Its file .clusters has one line for each cluster, and .targets has USER@NAME of each machine that was named with a user.
# users/.issued and users/.revoked have one file of serial numbers for each client. .revoked/@cluster has those of the machines.
# Each further cluster has such a folder of its own, in clusters/NAME.

has_revocations=no

describe_keys() {
  local file name unrecorded=()
  echo "keys $keys"
  [ ! -e "$keys/authority.pem" ] || echo "authority $(tr -d '[:space:]' < "$keys/authority.pem")"
  [ ! -e "$keys/users/authority.pem" ] || echo "users-authority $(tr -d '[:space:]' < "$keys/users/authority.pem")"
  [ ! -e "$keys/.clusters" ] || grep . "$keys/.clusters" | sed 's/^/cluster /' || true
  # secure.sh and earlier versions of deploy.sh leave only the certificates.
  for file in "$keys"/*/server.pem; do
    name=${file%/*} name=${name##*/}
    [ ! -e "$file" ] || grep -qsF " $name " "$keys/.clusters" || unrecorded+=("$name")
  done
  echo "cluster ${unrecorded[*]}"
}

# Changes to the folder that has recorded one of the named machines, if there is one. Its own record has precedence.
find_cluster_folder() {
  local record
  while IFS= read -r record; do
    grep -qsF "$(printf ' %s \n' "${names[@]}")" "$record" || continue
    keys=${record%/*}
    return
  done < <(echo "$keys/.clusters"; find "$keys/clusters" -name .clusters 2> /dev/null | sort)
}

use_own_folder() {
  local first=$keys
  keys+=/clusters/${names[0]}
  say "Note: $first belongs to another cluster, which commands without names still address. This one gets the folder $keys."
}

record_cluster() {
  { grep -svF "$(printf ' %s \n' "${names[@]}")" "$keys/.clusters" || true; echo " ${remaining[*]} "; } > "$work/clusters"
  {
    [ ! -e "$keys/.targets" ] || awk -F@ -v names=" ${names[*]} " '!index(names, " " $2 " ")' "$keys/.targets"
    printf '%s\n' "${targets[@]}" | sed -n /@/p
  } > "$work/targets"
  (umask 077; mkdir -p "$keys" && cp "$work/clusters" "$keys/.clusters" && cp "$work/targets" "$keys/.targets") ||
    echo "$keys cannot record the machines of this cluster. Take care to name all of them in each later run." >&2
}

# Prints a machine as it was last named, unless it has a user already.
recall_target() { # [user@]name
  local target=
  [ ! -e "$keys/.targets" ] || target=$(awk -F@ -v name="$1" '$2 == name { print; exit }' "$keys/.targets")
  printf '%s\n' "${target:-$1}"
}

# Adds the machines of the recorded cluster, if there is one.
recall_machines() { # machines to leave out...
  local clusters recorded name
  [ -e "$keys/.clusters" ] || return 0
  mapfile -t clusters < <(grep '[^ ]' "$keys/.clusters")
  [ ${#clusters[@]} -le 1 ] || fail "$keys knows several clusters, so name the machines:$(printf '\n %s' "${clusters[@]}")" 2

  read -ra recorded <<< "${clusters[0]:-}"
  for name in "${recorded[@]}"; do
    [[ " ${*##*@} " == *" $name "* ]] || add_machine "$(recall_target "$name")" stays
  done
}

make_keys() { # the names of a machine, separated by commas...
  command -v openssl > /dev/null || install_packages "openssl is missing." openssl ||
    fail "the certificates need openssl on this computer. Install it, and run the same command again"
  "$root/scripts/secure.sh" "$keys" "$@" > /dev/null
  "$root/scripts/secure.sh" --users "$keys"
}

is_known_client() { [ -e "$keys/users/$1/client.pem" ] || [ -e "$keys/users/.issued/$1" ]; }

# A certificate must be revoked even after a renewal has replaced it, or after the user has moved its folder to the client.
record_serial() { # client
  local serial file=$keys/users/$1/client.pem
  [ -e "$file" ] || return 0
  serial=$(openssl x509 -in "$file" -noout -serial) serial=${serial#*=}
  mkdir -p "$keys/users/.issued"
  grep -qsx "$serial" "$keys/users/.issued/$1" || echo "$serial" >> "$keys/users/.issued/$1"
}

# Keeps add-client.sh from handing a revoked certificate out again.
set_client_aside() { # client
  record_serial "$1"
  mkdir -p "$keys"/users/{.revoked,.removed}
  [ ! -e "$keys/users/$1" ] || mv -T --backup=numbered "$keys/users/$1" "$keys/users/.removed/$1"
}

revoke_client() { # client
  set_client_aside "$1"
  cat "$keys/users/.issued/$1" >> "$keys/users/.revoked/$1"
}

# Reads lists of revoked certificates, and records the serial numbers in those of our two authorities. Prints the other lists.
import_revocations() { # their place
  local line list='' folder text serial
  while IFS= read -r line || [ -n "$line" ]; do
    list+=$line$'\n'
    [[ $line == *'END X509 CRL'* ]] || continue
    text=$(openssl crl -noout -text <<< "$list") || break

    for folder in "$keys" "$keys/users" ''; do
      [ -n "$folder" ] || { printf %s "$list"; break; }
      [[ $(openssl crl -noout -CAfile "$folder/authority.pem" <<< "$list" 2>&1) == *'verify OK'* ]] || continue
      mkdir -p "$folder/.revoked"
      while read -r serial; do
        grep -qsx "$serial" "$folder"/.revoked/* || echo "$serial" >> "$folder/.revoked/@cluster"
      done < <(sed -n 's/^ *Serial Number: //p' <<< "$text")
      break
    done
    list=
  done
  [[ $list != *[![:space:]]* ]] || fail "the file tls/revoked.pem of $1 is damaged. Replace it with that of another machine"
}

# The cluster owns its revocations, because this folder may be an older copy, or that of a second computer.
collect_revocations() {
  local n file serial
  for n in "${!sudo_commands[@]}"; do
    call "$n" print_revocations > "$work/lists" || fail "${names[n]} does not print its revoked certificates"
    import_revocations "${names[n]}" < "$work/lists" > /dev/null
  done

  [ -e "$keys/users/.revoked/@cluster" ] || return 0
  for file in "$keys"/users/*/client.pem; do
    [ -e "$file" ] || continue
    serial=$(openssl x509 -in "$file" -noout -serial) file=${file%/*}
    grep -qx "${serial#*=}" "$keys/users/.revoked/@cluster" || continue
    set_client_aside "${file##*/}"
    echo "Note: The cluster has revoked the certificate in $file, so that folder is now in users/.removed."
  done
}

# Writes a list of revoked certificates for each authority, because a broker refuses a peer whose authority has none.
make_revocations() {
  local folder file start=()
  [ -z "$removed_client" ] || revoke_client "$removed_client"
  # Lists begin in 1970 like the certificates, for a machine whose clock is behind. OpenSSL 1.1 has no option for that.
  [[ $(openssl ca -help 2>&1) != *-crl_lastupdate* ]] || start=(-crl_lastupdate 700101000000Z)
  printf '%s\n' '[ca]' 'default_ca = own' '[own]' "database = $work/index" 'default_md = sha256' 'unique_subject = no' \
    'crl_extensions = extensions' '[extensions]' 'authorityKeyIdentifier = keyid' > "$work/openssl.cnf"
  for folder in "$keys" "$keys/users"; do
    for file in "$folder"/.revoked/*; do
      [ ! -e "$file" ] || sed 's#.*#R\t491231235959Z\t700101000000Z\t&\tunknown\t/CN=client#' "$file"
    done | sort -u > "$work/index"
    openssl ca -gencrl -config "$work/openssl.cnf" -cert "$folder/authority.pem" -keyfile "$folder/authority.key" -crldays 7300 \
      "${start[@]}" 2> "$work/errors" || fail "openssl cannot list the revoked certificates: $(< "$work/errors")"
  done > "$work/revoked.pem"
  has_revocations=yes
}

# ZooKeeper accepts each certificate of the machines' authority, also that of a machine that has left.
withdraw_keys() { # number
  local count=0 name=${names[$1]}
  [ -z "${planners[$1]:-}" ] || count=$(call "$1" delete_keys) || count=0
  if [ "$count" != 0 ]; then
    say "Note: The private keys of deploy.sh are deleted on $name. Its records, znodes and settings are still there."
  elif [[ $(call 0 print_secured_lines) == *ssl.keystore.location=* ]]; then
    say "Warning: This run has deleted no private key on $name. If it still has one, ZooKeeper accepts it: erase that card." \
      "If you no longer have the card, change the authority: see \"Replace lost keys\" in docs/guide/security.md"
  fi
}

# ZooKeeper does not trust the authority of add-client.sh, because its clients can change the ACLs.
give_keys() { # number, Trust|Certificate|All
  local tls=/opt/kafka/config/tls zookeeper=$work/given/zookeeper.tls kafka=$work/given/kafka.tls
  mkdir "$zookeeper" "$kafka"
  if [ "$2" != Trust ]; then
    cp "$keys/${names[$1]}/server.pem" "$zookeeper"
    cp "$keys/${names[$1]}/server.pem" "$kafka"
    printf '%s\n' security.protocol=SSL ssl.{key,trust}store.type=PEM ssl.keystore.location=$tls/server.pem \
      ssl.truststore.location=$tls/authority.pem > "$kafka/client.properties"
  fi
  if [ "$2" != Certificate ]; then
    cp "$keys/authority.pem" "$zookeeper"
    cat "$keys"/{,users/}authority.pem > "$kafka/authority.pem"
    [ $has_revocations = no ] || cp "$work/revoked.pem" "$kafka"
  fi
}
