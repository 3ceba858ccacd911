//! The images of `scripts/package.sh image`, run as containers: with `conf/compose.yaml`, and with the variables and paths
//! of other images. `TEST_IMAGES` names a folder with the two images. Without it they are made of the programs under test.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test: starts real processes, prints its progress"
)]

mod added_volume;
mod compose;
mod docker;
mod dockerfile;
mod engine;
mod folders;
mod images;
mod nodes;
mod other_images;
mod testcontainers;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use harness::certificates::Authority;
use harness::proc::{repo_root, wait_until};
use proto::java::properties::escape_value;

use engine::{Container, Engine, HOSTS, Service};

/// A password with everything that a shell, a properties file or a JAAS file could change.
const PASSWORD: &str = r#"hunter2 "a" 'b' \n \\ $HOME `id` * & é 世 🔑"#;
/// A password of a key store. The helper that calls openssl takes no blanks.
const STORE_PASSWORD: &str = r#"hunter2"'\t$x"#;
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
const ZOO_CFG: &[u8] = b"dataDir=/data\nclientPort=12181\n";

fn service(hostname: &str, variables: &str) -> Service {
    let is_zookeeper = hostname.starts_with("zoo");
    let program = if is_zookeeper { "zk-server" } else { "broker" };
    let service = Service {
        image: format!("localhost/{program}:latest"),
        hostname: hostname.to_owned(),
        ..Service::default()
    };
    service.with(variables)
}

fn compose_file() -> serde_yaml::Value {
    let text = fs::read_to_string(repo_root().join("conf/compose.yaml")).unwrap();
    let mut file: serde_yaml::Value = serde_yaml::from_str(&text).unwrap();
    file.apply_merge().unwrap();
    file
}

fn with_command(service: Service, words: &[&str]) -> Service {
    let command = words.iter().map(|word| (*word).to_owned()).collect();
    Service { command, ..service }
}

/// Writes a record to a new topic, and reads it in a group.
#[track_caller]
fn pass_record(broker: &Container, server: &str) {
    let topic = format!("--bootstrap-server {server} --topic t");
    broker.exec(&format!("kafka-topics --create {topic}"), "").success();
    broker.exec(&format!("kafka-console-producer {topic} --sync"), "kept\n").success();
    assert_eq!(read_in_group(broker, server, "g"), "kept\n");
}

#[track_caller]
fn read_in_group(broker: &Container, server: &str, group: &str) -> String {
    let consume =
        format!("kafka-console-consumer --bootstrap-server {server} --topic t --group {group}");
    let consumed = broker.exec(&format!("{consume} --from-beginning --max-messages 1"), "");
    consumed.success()
}

fn start_healthy(engine: &Engine, services: &[Service]) -> Vec<Container> {
    let mut containers: Vec<Container> = services.iter().map(|one| engine.start(one)).collect();
    containers.iter_mut().for_each(Container::wait_healthy);
    containers
}

/// Stops containers, none of which may have printed a password.
#[track_caller]
fn stop_all(containers: impl IntoIterator<Item = Container>) {
    for container in containers {
        let log = container.stop();
        assert!(!log.contains("hunter2"), "{log}");
    }
}

/// Writes files that the user of the images can read into a volume.
fn fill(folder: &Path, files: &[(&str, &[u8])]) {
    fs::create_dir_all(folder).unwrap();
    for (name, bytes) in files {
        fs::write(folder.join(name), bytes).unwrap();
        fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o644)).unwrap();
    }
}

fn jaas_quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// The file of a client that logs in as alice.
fn client_file(protocol: &str, mechanism: &str, password: &str) -> String {
    let module = match mechanism {
        "PLAIN" => "plain.PlainLoginModule",
        _ => "scram.ScramLoginModule",
    };
    let login = format!(
        "org.apache.kafka.common.security.{module} required username=\"alice\" password={};",
        jaas_quoted(password)
    );
    let login = escape_value(&login);
    format!("security.protocol={protocol}\nsasl.mechanism={mechanism}\nsasl.jaas.config={login}\n")
}

fn is_served(broker: &Container, port: u16, client_file: &str) -> bool {
    broker.exec("tee /dev/shm/client", client_file).success();
    let list = "kafka-topics --list --command-config /dev/shm/client --bootstrap-server";
    let listed = broker.exec(&format!("{list} kafka1:{port}"), "");
    print!("{}", listed.stderr);
    listed.status.success()
}

/// Creates an authority, and the key `host` for all hosts that use TLS.
fn certify_hosts(engine: &Engine) -> Authority {
    let authority = Authority::new(&engine.dir().join("authority"));
    let names = "DNS:kafka1,DNS:zoo1,DNS:zoo2,IP:10.77.0.1,IP:10.77.0.2";
    authority.certify("host", "/CN=host", names, 99);
    authority
}

#[test]
fn servers_are_process_1_reap_orphans_and_have_their_files() {
    let Some(engine) = Engine::new() else { return };
    let servers = start_healthy(&engine, &[service("zoo1", "")]);
    let broker = service("kafka1", "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181");
    let brokers = start_healthy(&engine, &[broker]);
    for (container, program) in [(&servers[0], "/zk-server"), (&brokers[0], "/broker")] {
        let first = container.exec("cat /proc/1/cmdline", "").success();
        assert!(first.contains(program), "{first}");
        let orphan = container.shell("sleep 0.1 & echo /proc/$!").success();
        wait_until("the orphan to be reaped", || {
            container.shell(&format!("test ! -e {orphan}")).status.success()
        });
        container.exec("grep -q BEGIN /etc/ssl/certs/ca-certificates.crt", "").success();
        container.exec("zkBackup.sh --help", "").success();
        let status = container.exec("cat /proc/1/status", "").success();
        assert!(status.contains("Uid:\t1000\t"), "{status}");
        // The dynamic linker reports a library that it cannot load, with those that this one needs.
        let kerberos = container.exec("LD_PRELOAD=libgssapi_krb5.so.2 true", "");
        assert_eq!((kerberos.status.code(), &*kerberos.stderr), (Some(0), ""));
        let notice = container.exec("cat /usr/share/doc/zookeeper-kafka/NOTICE", "");
        assert!(notice.success().contains("Rust standard library"));
    }
    let srvr = servers[0].exec("nc localhost 2181", "srvr").success();
    assert!(srvr.contains("Mode: "), "{srvr}");
    stop_all(brokers.into_iter().chain(servers));
}

#[test]
fn server_without_quorum_is_unhealthy() {
    let Some(engine) = Engine::new() else { return };
    let members = "ZOO_SERVERS=server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181";
    let member = |id| service(&format!("zoo{id}"), members).with(&format!("ZOO_MY_ID={id}"));
    let mut servers = start_healthy(&engine, &[member(1), member(2)]);
    stop_all(servers.pop());
    wait_until("a server without a quorum to be unhealthy", || !servers[0].is_healthy());
    stop_all(servers);
}

#[test]
fn variables_of_confluent_and_apache_work() {
    let Some(engine) = Engine::new() else { return };
    let authority = certify_hosts(&engine);
    let store = fs::read(authority.pkcs12("host", STORE_PASSWORD, "")).unwrap();
    let ca = fs::read(authority.path("ca.pem")).unwrap();
    let credentials = format!("{STORE_PASSWORD}\r\n");
    let secrets =
        [("host.p12", &store[..]), ("ca.pem", &ca), ("credentials", credentials.as_bytes())];
    fill(&engine.volume("secrets"), &secrets);
    let mounted = ("server.properties", &b"num.partitions=7\nbroker.id=8"[..]);
    fill(&engine.volume("shared"), &[mounted]);
    let zookeeper = service(
        "zoo1",
        "ZOOKEEPER_CLIENT_PORT=22181
         ZOOKEEPER_SERVER_ID=1
         ZOOKEEPER_SERVERS=zoo1:2888:3888
         ZOOKEEPER_TICK_TIME=1234
         ZOOKEEPER_PORT=tcp://10.77.0.1:2181",
    );
    let zookeeper = zookeeper.mount("cp-data:/var/lib/zookeeper/data");
    let zookeeper = zookeeper.mount("cp-log:/var/lib/zookeeper/log");
    let plain = format!(
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice={};",
        jaas_quoted(PASSWORD)
    );
    let broker = service(
        "kafka1",
        &format!(
            "KAFKA_BROKER_ID=4
             KAFKA_ZOOKEEPER_CONNECT=zoo1:22181
             KAFKA_ADVERTISED_LISTENERS=SSL://kafka1:9093,PLAINTEXT://kafka1:9092,MY_LOGIN://kafka1:9094
             KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,PLAINTEXT:PLAINTEXT,MY_LOGIN:SASL_PLAINTEXT
             KAFKA_SASL_ENABLED_MECHANISMS=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
             KAFKA_LISTENER_NAME_MY__LOGIN_PLAIN_SASL_JAAS_CONFIG={plain}
             KAFKA_LISTENER_NAME_MY__LOGIN_SCRAM-SHA-256_SASL_JAAS_CONFIG={SCRAM}
             KAFKA_LISTENER_NAME_MY__LOGIN_SCRAM___SHA___512_SASL_JAAS_CONFIG={SCRAM}
             KAFKA_SSL_KEYSTORE_FILENAME=host.p12
             KAFKA_SSL_KEYSTORE_CREDENTIALS=credentials
             KAFKA_SSL_KEY_CREDENTIALS=credentials
             KAFKA_UNKNOWN_PASSWORD={PASSWORD}
             KAFKA_LOG4J_ROOT_LOGLEVEL=DEBUG
             KAFKA_HEAP_OPTS=-Xmx1G
             KAFKA_PORT=tcp://10.77.0.4:9092
             KAFKA_SERVICE_HOST=10.77.0.4"
        ),
    );
    let broker = broker.mount("secrets:/etc/kafka/secrets");
    let mut broker = broker.mount("shared:/mnt/shared/config");
    broker.command = vec!["/etc/confluent/docker/run".to_owned()];
    let servers = start_healthy(&engine, &[zookeeper]);
    let brokers = start_healthy(&engine, &[broker]);

    let settings = servers[0].exec("zkServer.sh --check", "").success();
    assert!(settings.contains("tickTime=1234 "), "{settings}");
    assert!(engine.volume("cp-data/version-2").exists());
    assert!(engine.volume("cp-log/version-2/log.1").exists());
    let describe = "kafka-configs --bootstrap-server kafka1:9092 --describe --all --broker 4";
    let described = brokers[0].exec(describe, "").success();
    assert!(described.contains(" num.partitions=7 "), "{described}");
    let tls = "security.protocol=SSL\nssl.truststore.location=/etc/kafka/secrets/ca.pem";
    assert!(is_served(&brokers[0], 9093, tls));
    let login = |password| client_file("SASL_PLAINTEXT", "PLAIN", password);
    assert!(is_served(&brokers[0], 9094, &login(PASSWORD)));
    assert!(!is_served(&brokers[0], 9094, &login("another")));
    assert!(brokers[0].process.log().contains(" DEBUG "));
    stop_all(brokers.into_iter().chain(servers));
}

#[test]
fn variables_of_bitnami_work() {
    let Some(engine) = Engine::new() else { return };
    let authority = certify_hosts(&engine);
    authority.pkcs12("host", STORE_PASSWORD, "");
    let read = |name: &str| fs::read(authority.path(name)).unwrap();
    let files = [
        ("kafka.keystore.key", &read("host.key")[..]),
        ("kafka.keystore.pem", &read("host.crt")),
        ("kafka.truststore.pem", &read("ca.pem")),
        ("host.p12", &read("host.p12")),
        ("password", PASSWORD.as_bytes()),
    ];
    fill(&engine.volume("certs/certs"), &files);
    let certs = "/etc/zookeeper/secrets/certs";
    let zookeepers = [(1, 3), (2, 5)].map(|(host, id)| {
        let mut variables = format!(
            "ZOO_SERVER_ID={id}
             ZOO_SERVERS=zoo1:2888:3888::3,zoo2:2888:3888::5
             ZOO_RECONFIG_ENABLED=yes
             ZOO_CFG_maxClientCnxns=77
             ZOO_ENABLE_PROMETHEUS_METRICS=yes
             ZOO_ENABLE_AUTH=yes
             ZOO_SERVER_USERS=other,kafka
             ZOO_SERVER_PASSWORDS=second,{PASSWORD}
             ZOO_CLIENT_USER=kafka
             ZOO_CLIENT_PASSWORD_FILE={certs}/password
             ZOO_ENABLE_QUORUM_AUTH=yes
             ZOO_QUORUM_SERVER_USERS=peer
             ZOO_QUORUM_SERVER_PASSWORDS={PASSWORD}
             ZOO_QUORUM_LEARNER_USER=peer
             ZOO_QUORUM_LEARNER_PASSWORD={PASSWORD}"
        );
        for kind in ["CLIENT", "QUORUM"] {
            variables += &format!(
                "\nZOO_TLS_{kind}_ENABLE=true
                 ZOO_TLS_{kind}_KEYSTORE_FILE={certs}/host.p12
                 ZOO_TLS_{kind}_KEYSTORE_PASSWORD={STORE_PASSWORD}
                 ZOO_TLS_{kind}_TRUSTSTORE_FILE={certs}/kafka.truststore.pem"
            );
        }
        let mut service = service(HOSTS[host - 1], &variables);
        service.user = Some("1001:0".to_owned());
        let service = service.mount("certs:/etc/zookeeper/secrets");
        service.mount(&format!("bitnami{host}:/bitnami"))
    });
    let mut servers = start_healthy(&engine, &zookeepers);
    let myid = fs::read_to_string(engine.volume("bitnami2/zookeeper/data/myid"));
    assert_eq!(myid.unwrap(), "5\n");
    let settings = servers[0].exec("zkServer.sh --check", "").success();
    for line in ["maxClientCnxns=77 ", "sslQuorum=true "] {
        assert!(settings.contains(line), "{settings}");
    }
    for port in [3181, 7000] {
        let connected = servers[0].exec(&format!("nc -z localhost {port}"), "");
        connected.success();
    }
    servers[0].exec("zkCli.sh ls /", "").success();
    let anonymous = servers[0].exec("/opt/zookeeper/lib/zk-cli ls /", "");
    assert!(!anonymous.status.success());

    // The members that the ensemble has stored win over outdated variables.
    stop_all(servers.pop());
    let outdated = zookeepers[1].clone();
    let outdated = outdated.with("ZOO_SERVERS=zoo2:2888:3888::5,zoo3:2888:3888::6");
    servers.extend(start_healthy(&engine, &[outdated]));
    servers[0].wait_healthy();

    let broker = service(
        "kafka1",
        &format!(
            "KAFKA_ENABLE_KRAFT=no
             KAFKA_CFG_ZOOKEEPER_CONNECT=zoo1:2181,zoo2:2181
             KAFKA_ZOOKEEPER_PROTOCOL=SASL
             KAFKA_ZOOKEEPER_USER=kafka
             KAFKA_ZOOKEEPER_PASSWORD={PASSWORD}
             KAFKA_CFG_LISTENERS=SASL_SSL://:9093
             KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://kafka1:9093
             KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_SSL
             KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256
             KAFKA_INTER_BROKER_USER=broker
             KAFKA_INTER_BROKER_PASSWORD=hunter2
             KAFKA_CLIENT_USERS=alice
             KAFKA_CLIENT_PASSWORDS={PASSWORD}
             KAFKA_TLS_TYPE=PEM
             KAFKA_MOUNTED_CONF_DIR=/etc/kafka/secrets"
        ),
    );
    let broker = broker.mount("certs:/etc/kafka/secrets");
    let brokers = start_healthy(&engine, &[broker.mount("bitnami-kafka:/bitnami/kafka")]);
    for mechanism in ["PLAIN", "SCRAM-SHA-512"] {
        let client = client_file("SASL_SSL", mechanism, PASSWORD)
            + "ssl.truststore.location=/etc/kafka/secrets/certs/kafka.truststore.pem";
        assert!(is_served(&brokers[0], 9093, &client), "{mechanism}");
    }
    assert!(engine.volume("bitnami-kafka/data/meta.properties").exists());
    stop_all(brokers.into_iter().chain(servers));
}

#[test]
fn mounted_file_wins_over_variables() {
    let Some(engine) = Engine::new() else { return };
    fill(&engine.volume("conf"), &[("zoo.cfg", ZOO_CFG)]);
    let mut mounted = service("zoo1", "ZOO_MY_ID=9").mount("conf:/conf");
    mounted.command = ["zkServer.sh", "start-foreground"].map(String::from).into();
    let servers = start_healthy(&engine, &[mounted]);
    let status = servers[0].exec("zkServer.sh status", "").success();
    assert!(status.contains("12181"), "{status}");
    stop_all(servers);
}

#[test]
fn existing_data_is_used_with_variables_of_another_image() {
    let Some(engine) = Engine::new() else { return };
    let start = |variables| {
        let server = service("zoo1", variables).mount("cp-data:/var/lib/zookeeper/data");
        start_healthy(&engine, &[server.mount("cp-log:/var/lib/zookeeper/log")])
    };
    let confluent = start("ZOOKEEPER_CLIENT_PORT=2181");
    confluent[0].exec("zkCli.sh create /kept", "").success();
    stop_all(confluent);

    let official = start("ZOO_CFG_EXTRA=clientPort=2182 maxCnxns=50");
    let listed = official[0].exec("zkCli.sh -server localhost:2182 ls /", "");
    assert!(listed.success().contains("kept"));
    stop_all(official);
}

#[test]
fn failed_starts_end_with_one_sentence() {
    let Some(engine) = Engine::new() else { return };
    let connect = "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181";
    fill(&engine.volume("of-root"), &[]);
    fill(&engine.volume("conf"), &[("zoo.cfg", ZOO_CFG)]);
    for (service, sentence) in [
        (
            service("kafka1", connect).with("KAFKA_PROCESS_ROLES=broker"),
            "The settings ask for both ZooKeeper and KRaft: ",
        ),
        (service("kafka1", "KAFKA_ZOOKEEPER_CONNECT="), "Set KAFKA_ZOOKEEPER_CONNECT "),
        (
            service("kafka1", connect).with("KAFKA_SSL_KEY_CREDENTIALS=none"),
            "KAFKA_SSL_KEY_CREDENTIALS needs the file /etc/kafka/secrets/none",
        ),
        (service("kafka1", connect).with("KAFKA_NUM_PARTITIONS=many"), "num.partitions=many: "),
        (service("zoo1", "ZOO_ENABLE_AUTH=\"on\""), "ZOO_ENABLE_AUTH needs ZOO_SERVER_USERS "),
        (service("zoo1", "ZOO_ENABLE_AUTH=enabled"), "ZOO_ENABLE_AUTH must be yes or no."),
        (
            service("zoo1", "ALLOW_ANONYMOUS_LOGIN=no"),
            "ALLOW_ANONYMOUS_LOGIN=no needs ZOO_ENABLE_AUTH=yes",
        ),
        (
            service("zoo1", "ZOO_TLS_QUORUM_ENABLE=yes").mount("conf:/conf"),
            "ZOO_TLS_QUORUM_ENABLE has no effect with the mounted /conf/zoo.cfg: ",
        ),
        (service("zoo1", "ZOO_LOG_LEVEL=info: x"), "The log level must be one word"),
        (service("zoo1", "").mount("of-root:/data"), "The user 1000 cannot write to /data: "),
    ] {
        let mut container = engine.start(&service);
        assert_eq!(container.process.wait().code(), Some(1));
        let log = container.process.log();
        assert!(log.contains(sentence) && log.lines().count() == 1, "{log}");
    }
}

#[test]
fn broker_without_zookeeper_is_unhealthy_and_ends_at_sigterm() {
    let Some(engine) = Engine::new() else { return };
    let waiting = service("kafka1", "KAFKA_ZOOKEEPER_CONNECT=zoo1:2181");
    let waiting = waiting.with("KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=600000");
    let mut waiting = engine.start(&waiting);
    waiting.wait_for_log("no ZooKeeper server answers yet");
    assert!(!waiting.is_healthy());
    waiting.stop();
}
