//! Kafka with TLS: Apache's clients and our tools on our listener, our tools on Apache's broker, and brokers of ours
//! among themselves.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::{BrokerConfig, Cluster};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::peers::first_or_all;
use harness::proc::{Finished, Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{Kind, ZkConfig};

/// Certificates of brokers and of a client, and the properties for both.
struct Stores(Authority);

impl Stores {
    fn new(dir: &Path) -> Self {
        let ca = Authority::new(&dir.join("tls"));
        for name in ["server", "client"] {
            ca.certify(name, &format!("/O=lab/CN={name}"), "DNS:localhost,IP:127.0.0.1", 99);
            ca.pkcs12(name, "secret", "");
        }
        Self(ca)
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let path = |file: &str| self.0.path(file).display().to_string();
        vec![
            format!("ssl.keystore.location={}", path(&format!("{name}.p12"))),
            "ssl.keystore.password=secret".to_owned(),
            "ssl.key.password=secret".to_owned(),
            "ssl.keystore.type=PKCS12".to_owned(),
            format!("ssl.truststore.location={}", path("ca.pem")),
            "ssl.truststore.type=PEM".to_owned(),
        ]
    }

    fn client(&self) -> PathBuf {
        let file = self.0.path("client.properties");
        let lines = self.lines("client").join("\n");
        std::fs::write(&file, format!("security.protocol=SSL\n{lines}\n")).unwrap();
        file
    }
}

fn tool(name: &str, server: &str, arguments: &str, stdin: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.args([name, "--bootstrap-server", server]);
    command.args(arguments.split(' '));
    run(command, stdin.as_bytes())
}

#[test]
fn apaches_clients_and_our_tools_use_a_listener_with_tls() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::new(dir.path());
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let tls = Port::reserve();
    let mut lines = stores.lines("server");
    lines.push("ssl.client.auth=required".to_owned());
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    lines.push(format!("listeners=PLAINTEXT://{},SSL://127.0.0.1:{}", config.addr(), tls.number()));
    let file = dir.path().join("b/server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{text}{}\n", lines.join("\n"))).unwrap();
    let broker = config.start();
    let server = format!("localhost:{}", tls.number());
    let client = stores.client().display().to_string();
    let produced = tool(
        "kafka-console-producer",
        &server,
        &format!("--topic t --producer.config {client}"),
        "ours\n",
    );
    produced.success();
    for (release, consumer) in first_or_all([
        ("kafka-3.9.2", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
        ("kafka-2.7.0", "kafka.tools.ConsoleConsumer"),
    ]) {
        let to = ["--bootstrap-server", &server, "--topic", "t"];
        let producing = [&to[..], &["--producer.config", &client]].concat();
        let sent = java.tool(release, "kafka.tools.ConsoleProducer", &producing, release);
        sent.success();
        let consuming = ["--consumer.config", &client, "--from-beginning", "--max-messages", "2"];
        let read = java.tool(release, consumer, &[&to[..], &consuming].concat(), "");
        assert!(read.stdout.contains("ours\nkafka-3.9.2"), "{}", read.stdout);
    }
    let plain = tool("kafka-topics", &server, "--list", "");
    assert_ne!(plain.status.code(), Some(0));
    wait_until("a line that names the right protocol", || {
        broker.log().contains("for clients with security.protocol=SSL")
    });
}

/// Three brokers with TLS among themselves, not started yet, and their addresses with TLS.
fn cluster(dir: &Path, stores: &Stores) -> (Cluster, Vec<Port>) {
    let mut lines = stores.lines("server");
    lines.push("ssl.client.auth=required".to_owned());
    lines.push("security.inter.broker.protocol=SSL".to_owned());
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let cluster = Cluster::local(dir, &lines);
    let ports: Vec<Port> = cluster.ids().iter().map(|_| Port::reserve()).collect();
    for ((id, plain), tls) in cluster.addrs().into_iter().zip(&ports) {
        let file = dir.join(format!("broker{id}/server.properties"));
        let text = std::fs::read_to_string(&file).unwrap();
        let tls = tls.number();
        let own = format!("listeners=PLAINTEXT://{plain},SSL://127.0.0.1:{tls}");
        std::fs::write(&file, format!("{text}{own}\n")).unwrap();
    }
    (cluster, ports)
}

fn produce(servers: &str, client: &str, text: &str) {
    let arguments = format!("--topic t --producer.config {client}");
    tool("kafka-console-producer", servers, &arguments, text).success();
}

fn consume(servers: &str, client: &str, count: u32) -> String {
    let arguments =
        format!("--topic t --consumer.config {client} --from-beginning --max-messages {count}");
    tool("kafka-console-consumer", servers, &arguments, "").stdout
}

#[test]
fn brokers_replicate_with_tls_and_survive_a_killed_leader() {
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::new(dir.path());
    let (mut cluster, ports) = cluster(dir.path(), &stores);
    cluster.start_all([Kind::Ours; 3]);
    cluster.create("t", &[&[1, 2, 3]]);
    let servers = ports.iter().map(|port| port.addr().to_string());
    let servers = servers.collect::<Vec<_>>().join(",");
    let client = stores.client().display().to_string();
    produce(&servers, &client, "before\n");
    cluster.kill(1);
    produce(&servers, &client, "after\n");
    assert_eq!(consume(&servers, &client, 2), "before\nafter\n");
    cluster.start(1, Kind::Ours);
    cluster.wait_in_sync();
}

#[test]
fn our_brokers_and_tools_use_apaches_broker_with_tls() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let stores = Stores::new(dir.path());
    let (cluster, ports) = cluster(dir.path(), &stores);
    let mut cluster = cluster.java(java);
    cluster.start_all([Kind::Java("3.9.2"), Kind::Ours, Kind::Ours]);
    cluster.create("t", &[&[1, 2, 3]]);
    let apaches = ports[0].addr().to_string();
    let client = stores.client().display().to_string();
    produce(&apaches, &client, "one\n");
    assert_eq!(consume(&apaches, &client, 1), "one\n");
}

/// `scripts/secure.sh` and the script that it makes for a machine, with other ports.
#[test]
fn secure_script_turns_tls_on_in_both_services() {
    let dir = tempfile::tempdir().unwrap();
    let prefix = dir.path().join("opt");
    let files = ["zookeeper/conf/zoo.cfg", "kafka/config/server.properties"];
    let [zoo, kafka] = files.map(|file| prefix.join(file));
    for file in [&zoo, &kafka] {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    }
    let data = dir.path().display();
    let plain = Port::reserve();
    let port = plain.number();
    let lines = format!("dataDir={data}/zk\nclientPort={port}\nadmin.enableServer=false\n");
    std::fs::write(&zoo, lines).unwrap();
    let lines = format!(
        "broker.id=1\nlog.dirs={data}/logs\nzookeeper.connect=localhost:{port}\n\
         offsets.topic.replication.factor=1\n"
    );
    std::fs::write(&kafka, lines).unwrap();

    let keys = dir.path().join("keys");
    let secure = || {
        let mut command = Command::new(repo_root().join("scripts/secure.sh"));
        command.arg("--prefix").args([&prefix, &keys]);
        command.arg("localhost");
        run(command, b"").success()
    };
    let said = secure();
    assert!(said.contains("kafka-topics.sh --bootstrap-server localhost:9093"), "{said}");
    let certificate = std::fs::read(keys.join("localhost/server.pem")).unwrap();
    secure();
    assert_eq!(std::fs::read(keys.join("localhost/server.pem")).unwrap(), certificate);

    let ports = [Port::reserve(), Port::reserve()];
    let [zk_port, kafka_port] = [&ports[0], &ports[1]].map(|port| port.number().to_string());
    for file in ["zoo.cfg.tls", "server.properties.tls"] {
        let file = keys.join("localhost").join(file);
        let text = std::fs::read_to_string(&file).unwrap();
        let text = text.replace("2281", &zk_port).replace("9093", &kafka_port);
        std::fs::write(&file, text).unwrap();
    }
    let mut apply = Command::new("sh");
    apply.arg(keys.join("localhost/apply.sh"));
    run(apply, b"").success();
    let text = std::fs::read_to_string(&kafka).unwrap();
    assert!(text.contains(&format!("# zookeeper.connect=localhost:{port}\n")), "{text}");

    let start = |name: &str, file: &Path| {
        let mut command = Command::new(binary(name));
        command.arg(file);
        Process::spawn(name, command, &dir.path().join(name))
    };
    let _zookeeper = start("zk-server", &zoo);
    let _broker = start("broker", &kafka);
    let server = format!("localhost:{kafka_port}");
    let client = keys.join("client/client.properties").display().to_string();
    wait_until("a topic through both", || {
        let create = format!("--create --topic t --command-config {client}");
        tool("kafka-topics", &server, &create, "").status.success()
    });
    let mut zkcli = Command::new(binary("zk-cli"));
    zkcli.args(["-server", &format!("localhost:{zk_port}"), "-client-configuration"]);
    zkcli.arg(keys.join("client/zookeeper.cfg"));
    zkcli.args(["ls", "/brokers/topics"]);
    let topics = run(zkcli, b"").success();
    assert!(topics.contains("[t]"), "{topics}");
}
