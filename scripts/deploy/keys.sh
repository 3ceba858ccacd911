# shellcheck shell=bash
# Handles the folder of the keys, whose authorities never leave the user's computer. Sourced by deploy.sh, never run.
# Its file .clusters has one line for each cluster. users/.revoked has the certificates of removed clients.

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

record_cluster() {
  { grep -svF "$(printf ' %s \n' "${names[@]}")" "$keys/.clusters" || true; echo " ${remaining[*]} "; } > "$work/clusters"
  (umask 077; mkdir -p "$keys" && cp "$work/clusters" "$keys/.clusters") ||
    echo "$keys cannot record the machines of this cluster. Take care to name all of them in each later run." >&2
}

make_keys() { # the names of a machine, separated by commas...
  command -v openssl > /dev/null || install_packages "openssl is missing." openssl || exit 1
  "$root/scripts/secure.sh" "$keys" "$@" > /dev/null
  "$root/scripts/secure.sh" --users "$keys"
}

is_known_client() { [ -e "$keys/users/$1/client.pem" ] || [ -d "$keys/users/.revoked/$1" ]; }

print_serial() { openssl x509 -in "$1" -noout -serial | cut -d= -f2; }

# Writes a list of revoked certificates for each authority, because a broker refuses a peer whose authority has none.
make_revocations() {
  local folder file serial start=() client=$keys/users/$removed_client
  if [ -n "$removed_client" ] && [ -e "$client/client.pem" ]; then
    serial=$(print_serial "$client/client.pem")
    mkdir -p "$keys/users/.revoked/$removed_client"
    mv -T --backup=numbered "$client" "$keys/users/.revoked/$removed_client/$serial"
  fi
  # Lists begin in 1970 like the certificates, for a machine whose clock is behind. OpenSSL 1.1 has no option for that.
  [[ $(openssl ca -help 2>&1) != *-crl_lastupdate* ]] || start=(-crl_lastupdate 700101000000Z)
  printf '%s\n' '[ca]' 'default_ca = own' '[own]' "database = $work/index" 'default_md = sha256' 'unique_subject = no' \
    'crl_extensions = extensions' '[extensions]' 'authorityKeyIdentifier = keyid' > "$work/openssl.cnf"
  for folder in "$keys" "$keys/users"; do
    for file in "$folder"/.revoked/*/*/client.pem; do
      [ ! -e "$file" ] || printf 'R\t491231235959Z\t700101000000Z\t%s\tunknown\t/CN=client\n' "$(print_serial "$file")"
    done | sort -u > "$work/index"
    openssl ca -gencrl -config "$work/openssl.cnf" -cert "$folder/authority.pem" -keyfile "$folder/authority.key" -crldays 7300 \
      "${start[@]}" 2> "$work/errors" || fail "openssl cannot list the revoked certificates: $(< "$work/errors")"
  done > "$work/revoked.pem"
  has_revocations=yes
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
