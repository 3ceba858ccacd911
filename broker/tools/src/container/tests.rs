//! The mapping from variables to `server.properties`.

use proto::java::jaas::parse_value;
use proto::java::properties::Properties;
use proto_container::Variables;
use proto_container::host::FakeHost;
use proto_status::check::{Effective, Report};

use super::commands::{Action, choose};
use super::former::Cluster;
use super::listeners::health_address;
use super::mapping::{self, Start};

const CONNECT: &str = "KAFKA_ZOOKEEPER_CONNECT=z:2181";

/// A first line that leaves ZooKeeper out.
const ALONE: &str = "# alone\n";

/// Returns the variables of `lines`, with a ZooKeeper unless they name one or begin with [`ALONE`].
fn variables(lines: &str) -> Variables {
    if lines.starts_with(ALONE)
        || lines.contains("ZOOKEEPER_CONNECT=")
        || lines.contains("_2181_TCP=")
    {
        Variables::from_lines(lines)
    } else {
        Variables::from_lines(&format!("{CONNECT}\n{lines}"))
    }
}

fn map(variables: Variables, host: &FakeHost) -> proto_container::Result<Start> {
    mapping::map(variables, &Cluster::Unknown, host)
}

fn start(lines: &str, host: &FakeHost) -> Start {
    map(variables(lines), host).unwrap()
}

fn file_of(start: &Start) -> Properties {
    let text = start.plan.text_of("server.properties").unwrap();
    Properties::parse("file", text.as_bytes()).unwrap()
}

/// `expected` has `KEY=VALUE`, separated by blanks. A key without a value must be missing.
#[track_caller]
fn assert_keys(lines: &str, host: &FakeHost, expected: &str) {
    let file = file_of(&start(lines, host));
    for wanted in expected.split_whitespace() {
        let (key, value) = wanted.split_once('=').map_or((wanted, None), |(k, v)| (k, Some(v)));
        assert_eq!(file.value(key), value, "{key} for {lines}");
    }
}

#[test]
fn each_image_has_its_variables() {
    for (lines, expected) in [
        (
            "KAFKA_A_B__C___D=1\nKAFKA_ZOOKEEPER_CLIENT_CNXN_SOCKET=n\nKAFKA_HOME=/k\nKAFKA_TOOLS_LOG4J_LOGLEVEL=a
             KAFKA_ADVERTISED_LISTENERS=A://a:1, B://[::1]:2\nKAFKA_LISTENER_NAME_SASL_SSL_KEYSTORE_TYPE=PEM",
            "a.b_c-d=1 zookeeper.clientCnxnSocket=n home tools.log4j.loglevel listeners=A://0.0.0.0:1,B://0.0.0.0:2
             listener.name.sasl.ssl.keystore.type=PEM",
        ),
        (
            "KAFKA_BROKER_ID=1\nKAFKA_CFG_BROKER_ID=2\nKAFKA_MAX_MESSAGE_BYTES=9\nKAFKA_LOG_DIR=/opt/bitnami/kafka/logs
             KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://a:1\nKAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=none",
            "broker.id=2 message.max.bytes=9 log.dir listeners=PLAINTEXT://:9092 listener.name.sasl_ssl.ssl.client.auth=none",
        ),
        (
            "HOSTNAME_COMMAND=echo h\nPORT_COMMAND=echo 7\nBROKER_ID_COMMAND=echo 4\nRACK_COMMAND=echo r
             KAFKA_LISTENERS=A://:1\nKAFKA_ADVERTISED_LISTENERS=A://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}",
            "advertised.listeners=A://h:7 broker.id=4 broker.rack=r advertised.host.name",
        ),
        ("ALLOW_PLAINTEXT_LISTENER=yes\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1", "listeners=PLAINTEXT://0.0.0.0:1"),
        (
            "ZOOKEEPER_CONNECT=z\nKAFKA_BROKER_ID=0\nKAFKA_LOG_DIRS=/l\nKAFKA_DATA=/d\nHOST_NAME=h\nKAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1",
            "broker.id=1 log.dirs=/d/1 listeners=PLAINTEXT://h:9092",
        ),
        ("HOSTNAME_COMMAND=false\nKAFKA_ADVERTISED_LISTENERS=A://a:1", "advertised.host.name"),
        (
            "HOSTNAME_COMMAND=echo h\nKAFKA_LISTENER_SECURITY_PROTOCOL_MAP=I:SSL,O:SSL\nKAFKA_PROTOCOL_NAME=I
             KAFKA_ADVERTISED_PROTOCOL_NAME=O\nKAFKA_ADVERTISED_PORT=1",
            "listeners=O://:1,I://:9092 advertised.listeners=O://h:1,I://:9092 inter.broker.listener.name=I advertised.port",
        ),
        ("HOSTNAME_COMMAND=echo h", "advertised.host.name=h"),
        (
            "ZOOKEEPER_CONNECT=z:1\nBROKER_ID=3\nADVERTISED_HOST_NAME=a\nADVERTISED_PORT=5",
            "zookeeper.connect=z:1 broker.id=3 advertised.host.name=a advertised.port=5",
        ),
        (
            "ZOOKEEPER_PORT_2181_TCP=tcp://z:2181\nZOOKEEPER_NAME=/kafka/zookeeper",
            "zookeeper.connect=z:2181 broker.id=1 advertised.host.name=192.0.2.7",
        ),
    ] {
        assert_keys(lines, &FakeHost::default(), expected);
    }
    let silent = map(variables("HOSTNAME_COMMAND=false"), &FakeHost::default());
    assert!(silent.err().unwrap().0.contains("HOSTNAME_COMMAND"));
}

#[test]
fn service_of_kubernetes_does_not_override_the_mounted_file() {
    let host = FakeHost::default()
        .with_file("/mnt/shared/config/server.properties", "zookeeper.connect=a\nbroker.id=5");
    assert_keys("ZOOKEEPER_PORT_2181_TCP=tcp://z:2181", &host, "zookeeper.connect=a broker.id=5");
}

#[test]
fn single_broker_has_groups_and_cluster_keeps_its_replicas() {
    let one = "offsets.topic.replication.factor=1 transaction.state.log.min.isr=1 internal.topics.start.small";
    let growing = "offsets.topic.replication.factor internal.topics.start.small=true";
    let three = "offsets.topic.replication.factor internal.topics.start.small";
    for (lines, expected) in [
        ("KAFKA_CFG_BROKER_ID=1", one),
        ("ALLOW_PLAINTEXT_LISTENER=yes", growing),
        ("ALLOW_PLAINTEXT_LISTENER=yes\nKAFKA_DEFAULT_REPLICATION_FACTOR=3", three),
        ("KAFKA_ADVERTISED_HOST_NAME=a", growing),
        ("ZOOKEEPER_CONNECT=z", growing),
        ("KAFKA_LISTENERS=A://:1\nKAFKA_ADVERTISED_LISTENERS=A://a:1", growing),
        ("KAFKA_DEFAULT_REPLICATION_FACTOR=3", three),
        ("KAFKA_CFG_MIN_INSYNC_REPLICAS=2", three),
        (
            "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3",
            "internal.topics.start.small default.replication.factor=3",
        ),
    ] {
        assert_keys(lines, &FakeHost::default(), expected);
    }
}

#[test]
fn escapes_are_read_where_they_can_mean_nothing_else() {
    let value_of = |name: &str, key: &str, value: &str| {
        let mut variables = variables("");
        variables.set(name, value);
        let file = file_of(&map(variables, &FakeHost::default()).unwrap());
        file.value(key).unwrap().to_owned()
    };
    for (entry, password) in [
        ("M required \\\n  a=\"b\" \\\r\n  p=\"c\";\n", "c"),
        (r#"M required \ a="b" \ p="c";"#, "c"),
        (r#"M required p=\"c\";"#, "c"),
        (r#"M required p="c\\d\"";"#, "c\\d\""),
    ] {
        let entry = value_of("KAFKA_SASL_JAAS_CONFIG", "sasl.jaas.config", entry);
        assert_eq!(parse_value("key", &entry).unwrap().option("p"), Some(password));
    }
    assert_eq!(value_of("KAFKA_SUPER_USERS", "super.users", "a;\\\n  b\\c"), "a;b\\c");
    assert_eq!(value_of("KAFKA_SSL_KEYSTORE_KEY", "ssl.keystore.key", "a\\n\\\nb\nc"), "a\nb\nc");
    assert_eq!(value_of("KAFKA_SSL_KEY_PASSWORD", "ssl.key.password", "a\\\nb"), "a\\\nb");
}

#[test]
fn data_goes_to_the_volume_of_any_image() {
    for (lines, volume, folder) in [
        ("", "/bitnami", "/bitnami/kafka/data"),
        ("", "/var/lib/kafka", "/var/lib/kafka/data"),
        ("", "/kafka", "/kafka/kafka-logs-box"),
        ("ZOOKEEPER_CONNECT=z\nNODE_ID=2", "/kafka/data", "/kafka/data/2"),
        ("KAFKA_LOG_DIR=/d", "/var/lib/kafka/data", "/var/lib/kafka/data"),
        ("KAFKA_LOG_DIR=/d", "/d", "/d"),
    ] {
        let host = if volume.starts_with("/var/lib/kafka") {
            FakeHost::default()
        } else {
            FakeHost::default().with_anonymous_volume("/var/lib/kafka/data")
        };
        let plan = start(lines, &host.with_volume(volume)).plan;
        assert_eq!(plan.data_folders, [folder]);
        assert_eq!(plan.notes, [""; 0]);
    }
    let plan = start("", &FakeHost::default().with_volume("/tmp/kafka-logs")).plan;
    assert!(plan.notes[0].starts_with("/var/lib/kafka/data is not on a volume"));
    let host = FakeHost::default().with_volume("/bitnami");
    let host = host.with_file("/var/lib/kafka/data/meta.properties", "");
    assert_keys("KAFKA_LOG_DIR=/d", &host, "log.dirs=/var/lib/kafka/data");
}

#[test]
fn new_container_finds_the_folder_of_the_former_one() {
    let host = FakeHost::default().with_volume("/kafka");
    let host = host.with_file("/kafka/kafka-logs-a/meta.properties", "broker.id=1");
    assert_keys("", &host, "log.dirs=/kafka/kafka-logs-a");
    assert_keys("KAFKA_BROKER_ID=1", &host, "log.dirs=/kafka/kafka-logs-a");
    assert_keys("KAFKA_BROKER_ID=2", &host, "log.dirs=/kafka/kafka-logs-box");
    let host = host.with_file("/kafka/kafka-logs-a/.lock", FakeHost::LOCKED);
    assert_keys("", &host, "log.dirs=/kafka/kafka-logs-box");
    let host = host.with_file("/kafka/kafka-logs-b/meta.properties", "broker.id=1");
    let refusal = map(variables("KAFKA_BROKER_ID=1"), &host).err().unwrap();
    assert!(refusal.0.contains("of /kafka/kafka-logs-a, /kafka/kafka-logs-b in"));
    let notes = start("KAFKA_BROKER_ID=2", &host).plan.notes;
    assert_eq!(
        notes,
        ["This broker starts without data, and does not use that in /kafka/kafka-logs-b."]
    );
}

#[test]
fn folder_of_another_cluster_is_not_continued() {
    let host = FakeHost::default().with_volume("/kafka");
    let host = host.with_file("/kafka/kafka-logs-a/meta.properties", "broker.id=1\ncluster.id=A");
    let host = host.with_file("/kafka/kafka-logs-b/meta.properties", "broker.id=1\ncluster.id=B");
    for (cluster, name) in [
        (Cluster::Id("B".into()), "b"),
        (Cluster::Id("C".into()), "box"),
        (Cluster::Missing, "box"),
    ] {
        let plan = mapping::map(variables("KAFKA_BROKER_ID=1"), &cluster, &host).unwrap().plan;
        assert_eq!(plan.data_folders, [format!("/kafka/kafka-logs-{name}")]);
    }
}

#[test]
fn stale_folders_do_not_hide_the_live_one() {
    let stale = |host: FakeHost, name| {
        host.with_file(&format!("/kafka/kafka-logs-{name}/meta.properties"), "broker.id=1")
    };
    let host = || ["a", "b"].into_iter().fold(FakeHost::default(), stale);
    let folder = |lines, host: &FakeHost| {
        let started = mapping::map(variables(lines), &Cluster::Id("C".into()), host);
        started.unwrap().plan.data_folders.concat()
    };
    for live in ["/kafka/kafka-logs-c", "/var/lib/kafka/data"] {
        let host =
            host().with_file(&format!("{live}/meta.properties"), "broker.id=1\ncluster.id=C");
        assert_eq!([folder("", &host), folder("KAFKA_BROKER_ID=1", &host)], [live; 2]);
    }
    let host = FakeHost::default().with_file("/kafka/data/2/meta.properties", "");
    let both = "ZOOKEEPER_CONNECT=z\nKAFKA_ZOOKEEPER_CONNECT=z\nBROKER_ID=2";
    assert_eq!(folder(both, &host), "/kafka/data/2");
}

#[test]
fn edited_sample_applies_and_hides_no_data() {
    let sample = "broker.id=0\nlog.dirs=/tmp/kafka-logs\nzookeeper.connect=s\nlisteners=A://:1";
    let with = |path: &str, text: &str| {
        let host = FakeHost::default().with_file("/opt/container/server.properties", sample);
        let host = host.with_file("/var/lib/kafka/data/meta.properties", "");
        host.with_file(&format!("{path}/server.properties"), text)
    };
    assert_keys("", &with("/opt/kafka/config", &format!("# old\n{sample}")), "listeners");
    let edited = format!("{sample}\nlog.retention.hours=-1");
    let kept = "log.retention.hours=-1 log.dirs=/var/lib/kafka/data";
    let host = with("/opt/kafka/config", &edited);
    assert_keys("", &host, &format!("{kept} broker.id listeners=A://:1"));
    let host = with("/kafka/config", &edited);
    assert_keys("ZOOKEEPER_CONNECT=z", &host, &format!("{kept} broker.id=1 listeners"));
    // Without variables the file is the whole configuration.
    assert_keys("KAFKA_ZOOKEEPER_CONNECT=", &host, "broker.id=0 log.dirs=/tmp/kafka-logs");
}

#[test]
fn extra_flags_of_bitnami_reach_the_broker() {
    let options = start("KAFKA_EXTRA_FLAGS=--override a=b", &FakeHost::default()).options;
    assert_eq!(options, ["--override", "a=b"]);
}

#[test]
fn mounted_jaas_file_is_named_and_gets_the_login_to_zookeeper() {
    let path = "/bitnami/kafka/config/kafka_jaas.conf";
    let host = FakeHost::default().with_file(path, "KafkaServer { M required; };");
    assert_eq!(start("", &host).java_options, "");
    let options =
        start("KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1\nKAFKA_OPTS=-Da=b", &host).java_options;
    assert_eq!(options, format!("-Djava.security.auth.login.config={path} -Da=b"));
    let lines = "KAFKA_ZOOKEEPER_PROTOCOL=SASL\nKAFKA_ZOOKEEPER_USER=a\nKAFKA_ZOOKEEPER_PASSWORD=b";
    let jaas = start(lines, &host).plan.text_of("jaas.conf").unwrap();
    assert!(jaas.starts_with("KafkaServer {") && jaas.contains("\nClient {"), "{jaas}");
    let generated =
        "KAFKA_OPTS=-Djava.security.auth.login.config=/opt/bitnami/kafka/config/kafka_jaas.conf";
    assert_eq!(start(generated, &FakeHost::default()).java_options, "");
}

#[test]
fn users_of_bitnami_get_entries_and_credentials() {
    let users = "KAFKA_CLIENT_USERS=a\nKAFKA_CLIENT_PASSWORDS=b";
    let of_variables =
        start(&format!("{users}\nKAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:1"), &FakeHost::default());
    let file = file_of(&of_variables);
    let entry = file.value("listener.name.sasl_plaintext.plain.sasl.jaas.config").unwrap();
    assert!(entry.ends_with(r#" required username="a" password="b" user_a="b";"#), "{entry}");
    assert_eq!((of_variables.scram.logins.len(), of_variables.scram.mechanisms.len()), (1, 2));

    // Bitnami's chart mounts the whole file.
    let text = "listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=SCRAM-SHA-512";
    let host = FakeHost::default().with_file("/opt/bitnami/kafka/config/server.properties", text);
    assert!(start(users, &host).scram.logins.is_empty());
    let lines = format!("{users}\nKAFKA_ZOOKEEPER_BOOTSTRAP_SCRAM_USERS=true");
    assert_eq!(start(&lines, &host).scram.logins.len(), 1);
    assert_keys(&lines, &host, "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config");
}

#[test]
fn stores_of_bitnami_are_found() {
    let store = |name: &str| format!("/bitnami/kafka/config/certs/{name}.jks");
    let host = FakeHost::default().with_file(&store("kafka.keystore"), "");
    let lines =
        "KAFKA_CFG_LISTENERS=SSL://:1\nKAFKA_CERTIFICATE_PASSWORD=p\nKAFKA_ZOOKEEPER_PROTOCOL=SSL";
    assert!(map(variables(lines), &host).err().unwrap().0.contains("needs a trust store"));
    let host = host.with_file(&store("kafka.truststore"), "");
    let host = host.with_file(&store("zookeeper.truststore"), "");
    let expected = format!(
        "ssl.keystore.location={} ssl.truststore.password=p ssl.client.auth=required zookeeper.ssl.client.enable=true
         zookeeper.ssl.truststore.location={} zookeeper.ssl.keystore.location zookeeper.ssl.endpoint.identification.algorithm",
        store("kafka.keystore"),
        store("zookeeper.truststore")
    );
    assert_keys(lines, &host, &expected);
}

#[test]
fn invalid_topics_get_a_note() {
    let lines = "KAFKA_CREATE_TOPICS=a:1:1, b:2:1:compact,c,\nKAFKA_LOG_DIRS=d";
    let started = start(lines, &FakeHost::default());
    assert_eq!(started.topics, ["a:1:1", "b:2:1:compact"]);
    assert!(started.plan.notes[0].starts_with("The topic c is not created"));
    let lines = "KAFKA_CREATE_TOPICS=a:1:1:compact,delete b:1:1\nKAFKA_CREATE_TOPICS_SEPARATOR= ";
    assert_eq!(start(lines, &FakeHost::default()).topics, ["a:1:1:compact,delete", "b:1:1"]);
}

#[test]
fn commands_of_debezium_run_the_tools() {
    let run = |line: &str| {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        match choose(&words, &Variables::from_lines("KAFKA_BROKER=k:1")) {
            Ok(Action::Run(words)) => words.join(" "),
            other => format!("{other:?}"),
        }
    };
    assert_eq!(run("start"), "Ok(Serve([]))");
    assert_eq!(run("sleep 1"), "sleep 1");
    assert!(run("watch-topic -a").contains("Usage: watch-topic"));
    assert!(run("watch-topic -ak t").ends_with(
        "k:1 --property print.key=true --consumer-property fetch.min.bytes=1 --from-beginning --topic t"
    ));
    assert!(run("create-topic -p3 -r 2 t").ends_with(
        "--partitions 3 --replication-factor 2 --config=cleanup.policy=delete --topic t"
    ));
}

#[test]
fn health_check_prefers_a_listener_without_tls() {
    let address = |values: &[(&str, &str)]| {
        let values = values.iter().map(|(key, value)| Effective::new(key, value, "f"));
        health_address(&Report { values: values.collect(), ..Report::default() })
    };
    assert_eq!(address(&[("port", "7")]), "PLAINTEXT localhost 7\n");
    let map = ("listener.security.protocol.map", "A:SSL, B:SASL_PLAINTEXT");
    assert_eq!(address(&[("listeners", "A://:1,b://[::1]:2"), map]), "SASL_PLAINTEXT ::1 2\n");

    let roles = ("process.roles", "controller");
    let names = ("controller.listener.names", "C");
    assert_eq!(address(&[roles, names, ("listeners", "C://:1,SSL://:2")]), "SSL localhost 2\n");
    assert_eq!(address(&[roles, names, ("listeners", "C://:1")]), "QUORUM localhost 1\n");
    assert_eq!(address(&[names, ("listeners", "C://:1")]), "C localhost 1\n");
}

#[test]
fn node_gets_the_keys_that_its_image_would_set() {
    for (lines, expected) in [
        (
            "",
            "process.roles=broker,controller node.id=1 listeners=PLAINTEXT://:9092,CONTROLLER://localhost:9093
             advertised.listeners=PLAINTEXT://localhost:9092 controller.quorum.voters=1@localhost:9093",
        ),
        (
            "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:9093,PLAINTEXT_HOST://localhost:1,\nKAFKA_REST_HOST_NAME=r",
            "listeners=PLAINTEXT://0.0.0.0:9093,PLAINTEXT_HOST://0.0.0.0:1,CONTROLLER://localhost:9094 rest.host.name
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        ),
        (
            "KAFKA_PROCESS_ROLES=controller\nKAFKA_BROKER_ID=2\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:2\nKAFKA_PORT=3",
            "node.id=2 listeners=CONTROLLER://:2 advertised.listeners port",
        ),
        ("KAFKA_PROCESS_ROLES=broker,controller", "controller.quorum.voters"),
        ("KAFKA_PROCESS_ROLES=broker\nKAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:2", "node.id listeners=PLAINTEXT://:9092"),
        ("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1", "controller.quorum.voters"),
        ("KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1", "controller.quorum.voters"),
        (
            "KAFKA_CFG_PROCESS_ROLES=controller\nKAFKA_NODE_ID_COMMAND=echo 0\nKAFKA_CFG_LISTENERS=CONTROLLER://a:1
             KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1\nKAFKA_CLUSTER_ID=c",
            "node.id=0 controller.quorum.voters=0@a:1 cluster.id",
        ),
        (
            "KAFKA_CFG_NODE_ID=1\nKAFKA_INITIAL_CONTROLLERS=1@a:1:x,2@b:2:y",
            "controller.quorum.voters=1@a:1,2@b:2 initial.controllers",
        ),
        (
            "NODE_ID=2\nCLUSTER_ID=c\nKAFKA_CONTROLLER_QUORUM_VOTERS=2@k:9093\nKAFKA_LOG_DIRS=/l\nKAFKA_DATA=/d",
            "process.roles=broker,controller node.id=2 log.dirs=/d/2 listeners=PLAINTEXT://:9092,CONTROLLER://:9093
             advertised.listeners=PLAINTEXT://192.0.2.7:9092 advertised.host.name",
        ),
        ("NODE_ROLE=controller\nCONTROLLER_PORT=5", "process.roles=controller listeners=CONTROLLER://:5"),
    ] {
        assert_keys(&format!("{ALONE}{lines}"), &FakeHost::default(), expected);
    }
}

#[test]
fn variables_for_zookeeper_never_start_a_quorum() {
    let host = FakeHost::default();
    for (lines, sentence) in [
        ("KAFKA_ZOOKEEPER_CONNECT=", "Set KAFKA_ZOOKEEPER_CONNECT"),
        ("KAFKA_ZOOKEPER_CONNECT=z", "Set KAFKA_ZOOKEEPER_CONNECT"),
        ("KAFKA_ENABLE_KRAFT=no", "Set KAFKA_ZOOKEEPER_CONNECT"),
        ("KAFKA_ADVERTISED_HOST_NAME=a", "Set KAFKA_ZOOKEEPER_CONNECT"),
        ("KAFKA_ZOOKEEPER_CONNECT=z\nKAFKA_PROCESS_ROLES=broker", "both ZooKeeper and KRaft"),
        ("KAFKA_ZOOKEEPER_CONNECT=z\nKAFKA_ENABLE_KRAFT=yes", "both ZooKeeper and KRaft"),
        ("ZOOKEEPER_CONNECT=z\nCLUSTER_ID=c", "both ZooKeeper and KRaft"),
    ] {
        let refusal = map(Variables::from_lines(lines), &host).err().unwrap();
        assert!(refusal.0.contains(sentence), "{lines}: {refusal}");
    }

    let file = "zookeeper.connect=z\nbroker.id=5";
    let host = host.with_file("/mnt/shared/config/server.properties", file);
    assert_keys(&format!("{ALONE}BROKER_ID=1"), &host, "broker.id=5 process.roles");
}

#[test]
fn each_image_has_its_variable_for_the_cluster_id() {
    let read = |lines: &str| {
        let format = start(&format!("{ALONE}{lines}"), &FakeHost::default()).format.unwrap();
        (format.cluster_id.unwrap_or_default(), format.is_strict)
    };
    assert_eq!(read("CLUSTER_ID=a\nKAFKA_CLUSTER_ID=b"), ("a".to_owned(), true));
    assert_eq!(read("KAFKA_CLUSTER_ID=b"), (String::new(), true));
    assert_eq!(read("KAFKA_CFG_NODE_ID=1\nKAFKA_KRAFT_CLUSTER_ID=c"), ("c".to_owned(), false));
}

#[test]
fn node_finds_the_volumes_of_all_images() {
    for folder in
        ["/tmp/kraft-combined-logs", "/tmp/kafka-logs", "/bitnami/kafka/data", "/kafka/data/1"]
    {
        let anonymous = || FakeHost::default().with_anonymous_volume("/var/lib/kafka/data");
        let with_data = anonymous().with_file(&format!("{folder}/meta.properties"), "");
        for host in [anonymous().with_volume(folder), with_data] {
            assert_eq!(start(ALONE, &host).plan.data_folders, [folder]);
        }
    }

    let lines = format!("{ALONE}KAFKA_LOG_DIRS=/a\nKAFKA_METADATA_LOG_DIR=/b");
    assert_eq!(start(&lines, &FakeHost::default()).plan.data_folders, ["/a", "/b"]);
}

#[test]
fn listener_of_the_quorum_accepts_no_clients() {
    for (roles, listeners) in
        [("broker,controller", "A://:1,CONTROLLER://:2"), ("broker", "A://:1")]
    {
        let lines = format!(
            "{ALONE}KAFKA_CFG_PROCESS_ROLES={roles}\nKAFKA_CFG_LISTENERS={listeners}
             KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
             KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN\nKAFKA_CONTROLLER_USER=c\nKAFKA_CONTROLLER_PASSWORD=d
             KAFKA_CLIENT_USERS=a\nKAFKA_CLIENT_PASSWORDS=b"
        );
        let file = file_of(&start(&lines, &FakeHost::default()));
        let entry = file.value("listener.name.controller.plain.sasl.jaas.config").unwrap();
        assert!(entry.ends_with(r#" required username="c" password="d" user_c="d";"#), "{entry}");
        assert_eq!(file.value("listener.name.controller.sasl.enabled.mechanisms"), Some("PLAIN"));
    }
}

#[test]
fn edited_sample_does_not_give_a_node_a_zookeeper() {
    let edited = format!("{}num.partitions=2", include_str!("../../../../conf/server.properties"));
    let host = FakeHost::default().with_file("/opt/kafka/config/server.properties", &edited);
    assert_keys(ALONE, &host, "process.roles=broker,controller zookeeper.connect num.partitions");
    assert_keys("", &host, "process.roles num.partitions=2");
}

#[test]
fn added_volume_ends_the_start_until_a_variable_chooses() {
    const ANONYMOUS: &str = "/var/lib/kafka/data";
    let used = || {
        let host = FakeHost::default().with_anonymous_volume(ANONYMOUS);
        host.with_file(&format!("{ANONYMOUS}/meta.properties"), "")
    };
    assert_eq!(start("", &used().with_volume("/secrets")).plan.data_folders, [ANONYMOUS]);

    for (lines, volume, folder) in [
        ("KAFKA_CFG_BROKER_ID=1\n", "/bitnami/kafka", "/bitnami/kafka/data"),
        ("", "/kafka", "/kafka/kafka-logs-box"),
        ("ZOOKEEPER_CONNECT=z\nNODE_ID=2\n", "/kafka/data", "/kafka/data/2"),
        ("KAFKA_LOG_DIR=/d\n", "/d", "/d"),
        (ALONE, "/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
    ] {
        let host = used().with_volume(volume);
        let refusal = map(variables(lines), &host).err().unwrap().0;
        assert!(refusal.contains(&format!("cp -aT {ANONYMOUS} {folder} ")), "{refusal}");

        let host = host.with_file(&format!("{folder}/meta.properties"), "");
        let refusal = map(variables(lines), &host).err().unwrap().0;
        assert!(refusal.ends_with("has data too: name the right folder in KAFKA_LOG_DIRS."));
        for named in [ANONYMOUS, folder] {
            let lines = format!("{lines}KAFKA_LOG_DIRS={named}");
            assert_eq!(start(&lines, &host).plan.data_folders, [named], "{lines}");
        }
    }
}
