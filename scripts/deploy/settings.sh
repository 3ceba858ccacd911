# shellcheck shell=bash
# Writes the files that machine/install.sh applies. Sourced by deploy.sh, never run.
#
# A running cluster moves to TLS in stages. A server of one stage works with those of the stage before.
#   1  all servers also accept TLS; ACLs are only logged
#   2  servers connect to each other with TLS
#   3  ports without TLS are closed; ACLs are enforced

stage_titles=('' 'accept TLS too' 'use TLS between the servers' 'close the ports without TLS, and enforce ACLs')

join() { # separator word...
  local IFS=$1
  echo "${*:2}"
}

# Prints the host of a machine in the lines server.N.
zookeeper_host() { # number
  local line host=
  for line in "${members[@]}"; do [[ $line != "server.${zookeeper_ids[$1]:-}="* ]] || host=$(member_host "$line"); done
  case $host in '' | 0.0.0.0) echo "${names[$1]}" ;; *) echo "$host" ;; esac
}

zookeeper_connect() { # number, and a port unless it is the plain one
  local m hosts=()
  for m in "${!names[@]}"; do hosts+=("$(zookeeper_host "$m"):${2:-${fact[$m.zookeeper.port]}}"); done
  echo "$(join , "${hosts[@]}")${fact[$1.kafka.chroot]:-}"
}

# Prints HOST:PORT as clients without TLS reach the broker.
plain_address() { # number
  local address=${fact[$1.kafka.advertised]:-${fact[$1.kafka.plain]:-:9092}}
  case ${address%:*} in '' | 0.0.0.0 | '[::]') echo "${names[$1]}:${address##*:}" ;; *) echo "$address" ;; esac
}

tls_address() { # number
  local address
  address=$(plain_address "$1")
  echo "${fact[$1.kafka.advertised_tls]:-${address%:*}:9093}"
}

# Lines that make a server a member. They replace those of the user.
zookeeper_identity() { # number
  local line
  for line in server.{1..3} ${fact[$1.zookeeper.members]:-}; do echo "-${line%%=*}"; done
  [ ${#members[@]} = 0 ] || printf '%s\n' "${members[@]/=0.0.0.0:/=${names[${founder:-0}]}:}" quorumListenOnAllIPs=true
}

kafka_identity() { # number
  echo "broker.id=${broker_ids[$1]}"
  [ "${fact[$1.kafka.stage]:-}" != own ] || return 0
  printf '%s\n' "zookeeper.connect=$(zookeeper_connect "$1")" "advertised.listeners=PLAINTEXT://$(plain_address "$1")"
}

zookeeper_template() { sed '1,2d' "$root/conf/cluster/zoo.cfg"; }

kafka_template() {
  local single=
  [ ${#names[@]} != 1 ] || single='s/\(replication.factor\|min.insync.replicas\|min.isr\)=.*/\1=1/'
  sed -e 1d -e 's/^# the three ZooKeeper servers.*/# the ZooKeeper servers/' -e "$single" "$root/conf/cluster/pi-node13/server.properties"
}

zookeeper_security() { # number stage
  local tls=/opt/zookeeper/conf/tls
  printf '%s\n' secureClientPort=2281 ssl.{,quorum.}keyStore.location=$tls/server.pem ssl.{,quorum.}trustStore.location=$tls/authority.pem
  # Apache's server has TLS only with this class.
  echo serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
  [ "$2" -lt 2 ] || echo sslQuorum=true
  if [ "$2" -lt 3 ]; then
    echo portUnification=true
  else
    printf '%s\n' -portUnification clientPortAddress=127.0.0.1 admin.serverAddress=127.0.0.1
  fi
}

kafka_security() { # number stage
  local tls=/opt/kafka/config/tls plain=${fact[$1.kafka.plain]:-:9092} advertised=${fact[$1.kafka.advertised]:-}
  if [ "$2" -lt 3 ]; then
    # A broker without advertised.listeners keeps the name that its clients use.
    [ -n "$advertised" ] || ! is_new "$1" kafka || advertised=$(plain_address "$1")
    printf '%s\n' "listeners=PLAINTEXT://$plain,SSL://${plain%:*}:9093" authorizer.dry.run=true \
      "advertised.listeners=PLAINTEXT://${advertised:-${plain#0.0.0.0}},SSL://$(tls_address "$1")"
  else
    printf '%s\n' "listeners=SSL://${plain%:*}:9093" -authorizer.dry.run -allow.everyone.if.no.acl.found \
      "advertised.listeners=SSL://$(tls_address "$1")"
  fi
  if [ "${fact[$1.kafka.stage]:-0}" = 0 ]; then
    printf '%s\n' ssl.client.auth=required ssl.{key,trust}store.type=PEM ssl.keystore.location=$tls/server.pem \
      ssl.truststore.location=$tls/authority.pem authorizer.class.name=kafka.security.authorizer.AclAuthorizer \
      "super.users=$(join ';' "${names[@]/#/User:CN=}" User:CN=client)"
  fi
  [ "$2" -lt 2 ] || printf '%s\n' security.inter.broker.protocol=SSL "zookeeper.connect=$(zookeeper_connect "$1" 2281)" \
    zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty zookeeper.ssl.client.enable=true \
    zookeeper.ssl.{key,trust}store.type=PEM zookeeper.ssl.keystore.location=$tls/server.pem zookeeper.ssl.truststore.location=$tls/authority.pem
}

# Makes or renews the certificates, for each name that a machine is reached by.
make_keys() {
  local n address hosts=()
  command -v openssl > /dev/null || install_packages "openssl is missing." openssl || exit 1
  for n in "${!names[@]}"; do
    address=$(tls_address "$n")
    hosts+=("$(join , "${names[n]}" "$(zookeeper_host "$n")" "${address%:*}" | tr -d '[]')")
  done
  "$root/scripts/secure.sh" "$keys" "${hosts[@]}" > /dev/null
  "$root/scripts/secure.sh" --users "$keys"
}

# ZooKeeper does not trust the authority of add-client.sh, because its clients can change the ACLs.
write_keys() { # number folder
  local tls=/opt/kafka/config/tls
  mkdir "$2"/{zookeeper,kafka}.tls
  cp "$keys/${names[$1]}/server.pem" "$keys/authority.pem" "$2/zookeeper.tls"
  cp "$keys/${names[$1]}/server.pem" "$2/kafka.tls"
  cat "$keys"/{,users/}authority.pem > "$2/kafka.tls/authority.pem"
  printf '%s\n' security.protocol=SSL ssl.{key,trust}store.type=PEM ssl.keystore.location=$tls/server.pem \
    ssl.truststore.location=$tls/authority.pem > "$2/kafka.tls/client.properties"
}

# Writes for each service that changes:
#   SERVICE.new      the whole file, for a machine that has none of its own
#   SERVICE.changes  the lines for an existing file, with SERVICE.sample: see edit_properties
write_settings() { # number stage folder
  local n=$1 service lines
  local -A samples=([zookeeper]=zoo_sample.cfg [kafka]=server.properties)
  [ "$uses_keys" = no ] || write_keys "$n" "$3"
  [ ${#members[@]} -le 1 ] || echo "${zookeeper_ids[n]}" > "$3/myid"
  for service in zookeeper kafka; do
    if is_new "$n" $service; then
      lines=$("${service}_identity" "$n"; [ "$2" = 0 ] || "${service}_security" "$n" "$2")
      "${service}_template" > "$3/template"
      edit_properties "$3/template" drop <<< "$lines" > "$3/$service.new"
      cp "$root/conf/${samples[$service]}" "$3/$service.sample"
      {
        read_properties "$3/$service.new" | sed -e "${fact[$n.kafka.log_dir]:+/^log.dirs=/d}" -e 's/^/?/'
        echo "$lines"
      } > "$3/$service.changes"
    elif [ "$2" != 0 ] && [ "${fact[$n.$service.stage]:-0}" -lt "$2" ]; then
      "${service}_security" "$n" "$2" > "$3/$service.changes"
    fi
  done
}
