# shellcheck shell=bash
# Sourced after common.sh by the suites of Kafka's clients: three brokers on three zk-servers.
#
# BROKER_CMD runs one broker in the foreground, given the path of a server.properties. The default is our own build; any
# other broker can be put there for comparison.

export BROKER_CMD=${BROKER_CMD:-$programs/broker}

# start_cluster FROM LINE...: starts it on free ports from FROM on, with these lines in each server.properties, and waits
# until a topic can have three replicas. Sets `brokers` and `zookeeper` to the addresses for clients. Its processes end with
# the suite, whatever ends that.
#
# The brokers have an authorizer, which allows all that has no ACL, and two more listeners: `tls_brokers` with the
# certificates in the folder `keys`, and `sasl_brokers` for the user alice with the password alice-secret.
start_cluster() {
  local port folder=$work/cluster id number lines
  local security=org.apache.kafka.common.security
  port=$(free_ports "$1")
  shift
  lines=("$@")
  rm -rf "$folder"
  zookeeper=127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))
  brokers=127.0.0.1:$((port + 9)),127.0.0.1:$((port + 10)),127.0.0.1:$((port + 11))
  tls_brokers=127.0.0.1:$((port + 12)),127.0.0.1:$((port + 13)),127.0.0.1:$((port + 14))
  sasl_brokers=127.0.0.1:$((port + 15)),127.0.0.1:$((port + 16)),127.0.0.1:$((port + 17))
  keys=$folder/keys
  "$root/scripts/secure.sh" "$keys" localhost > /dev/null
  for id in 0 1 2; do
    mkdir -p "$folder/zk$id"
    echo "$id" > "$folder/zk$id/myid"
    {
      printf 'tickTime=500\ninitLimit=20\nsyncLimit=10\ndataDir=%s\nadmin.enableServer=false\n' "$folder/zk$id"
      printf 'clientPort=%s\nclientPortAddress=127.0.0.1\nmaxClientCnxns=0\n' $((port + id))
      for number in 0 1 2; do
        printf 'server.%s=127.0.0.1:%s:%s\n' $number $((port + 3 + number)) $((port + 6 + number))
      done
    } > "$folder/zk$id.cfg"
    # shellcheck disable=SC2086 # the command may have arguments of its own
    setpriv --pdeathsig KILL $ZK_SERVER_CMD "$folder/zk$id.cfg" > "$folder/zk$id.log" 2>&1 < /dev/null &
  done
  for id in 0 1 2; do
    {
      printf 'broker.id=%s\nlisteners=PLAINTEXT://127.0.0.1:%s,SSL://127.0.0.1:%s,SASL_PLAINTEXT://127.0.0.1:%s\n' $id \
        $((port + 9 + id)) $((port + 12 + id)) $((port + 15 + id))
      printf '%s\n' ssl.keystore.type=PEM "ssl.keystore.location=$keys/localhost/server.pem" ssl.truststore.type=PEM \
        "ssl.truststore.location=$keys/authority.pem" ssl.client.auth=requested \
        authorizer.class.name=kafka.security.authorizer.AclAuthorizer allow.everyone.if.no.acl.found=true \
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
      printf 'listener.name.sasl_plaintext.%s.sasl.jaas.config=%s;\n' \
        plain "$security.plain.PlainLoginModule required user_alice=\"alice-secret\"" \
        scram-sha-256 "$security.scram.ScramLoginModule required" scram-sha-512 "$security.scram.ScramLoginModule required"
      printf 'log.dirs=%s\nzookeeper.connect=%s\n' "$folder/broker$id" "$zookeeper"
      # in a rack of its own each, whose consumers may read from it
      printf 'broker.rack=RACK%s\nreplica.selector.class=%s\n' $id \
        org.apache.kafka.common.replica.RackAwareReplicaSelector
      printf '%s\n' num.partitions=4 default.replication.factor=3 offsets.topic.num.partitions=10 \
        offsets.topic.replication.factor=3 transaction.state.log.num.partitions=10 \
        transaction.state.log.replication.factor=3 transaction.state.log.min.isr=2 "${lines[@]}"
    } > "$folder/broker$id.properties"
    # shellcheck disable=SC2086 # the command may have arguments of its own
    setpriv --pdeathsig KILL $BROKER_CMD "$folder/broker$id.properties" > "$folder/broker$id.log" 2>&1 < /dev/null &
  done
  for ((number = 0; number < 600; number++)); do
    "$programs/kafka-tools" kafka-topics --bootstrap-server "$brokers" --create --if-not-exists --topic three-replicas \
      --partitions 1 --replication-factor 3 > "$folder/log" 2>&1 &&
      "$programs/kafka-tools" kafka-configs --bootstrap-server "$brokers" --alter --entity-type users --entity-name alice \
        --add-config 'SCRAM-SHA-256=[password=alice-secret],SCRAM-SHA-512=[password=alice-secret]' > "$folder/log" 2>&1 &&
      return
    sleep 0.2
  done
  cat "$folder"/*.log >> "$folder/log"
  did_not_run "$folder/log"
}
