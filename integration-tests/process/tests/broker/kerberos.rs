//! Kafka with Kerberos: Apache's clients and our tools on our listeners, and brokers of both kinds among themselves.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, Cluster, RawKafka};
use harness::java_or_skip;
use harness::kdc::Kdc;
use harness::proc::{Finished, Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{Kind, ZkConfig};
use proto::kafka::ErrorCode;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;

const BROKER: &str = "kafka/localhost";
const ZOOKEEPER: &str = "zookeeper/localhost";

fn tool(options: &str, arguments: &str, stdin: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.env("KAFKA_OPTS", options).args(arguments.split(' '));
    run(command, stdin.as_bytes())
}

/// Writes a client's properties, and returns their path.
fn client(dir: &Path, name: &str, server: SocketAddr, lines: &str) -> String {
    let text = format!(
        "bootstrap.servers={server}\nclient.id={name}\nsecurity.protocol=SASL_PLAINTEXT\n\
         sasl.kerberos.service.name=kafka\n{lines}\n"
    );
    let file = dir.join(format!("{name}.properties"));
    std::fs::write(&file, text).unwrap();
    file.display().to_string()
}

fn append(file: &Path, lines: &str) {
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, format!("{text}{lines}\n")).unwrap();
}

#[test]
fn clients_log_in_to_the_broker_with_kerberos() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let principals = [BROKER, "zookeeper/localhost", "Alice", "bob", "eve/web1"];
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &principals) else {
        return;
    };
    let (own, bob) = (kdc.module(BROKER), kdc.module("bob"));
    let sections = format!(
        "Server {{ {} }};\nClient {{ {own} }};\nKafkaServer {{ {own} }};\n",
        kdc.module("zookeeper/localhost")
    );
    let [(jaas, file), (krb5, path)] = kdc.properties("servers", &sections);
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .line("sessionRequireClientSASLAuth=true")
        .property(jaas, &file)
        .property(krb5, &path);
    let zookeeper = zookeeper.start_ours();
    let lines = [
        "zookeeper.set.acl=true",
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users=User:ANONYMOUS;User:alice",
        "sasl.kerberos.principal.to.local.rules=RULE:[1:$1](A.*)/L, RULE:[1:$1]",
    ];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let (port, file) = (Port::reserve(), dir.path().join("b/server.properties"));
    let server = port.addr();
    append(&file, &format!("listeners=PLAINTEXT://{},SASL_PLAINTEXT://{server}", config.addr()));
    let options = kdc.options("servers", &sections);
    let check = |options: &str| {
        let mut check = Command::new(binary("broker"));
        check.env("KAFKA_OPTS", options).arg("--check").arg(&file);
        run(check, b"")
    };
    let checked = check(&options).success();
    assert!(
        checked.contains("GSSAPI (those with a ticket for kafka/localhost@LAB.TEST)"),
        "{checked}"
    );
    let refused = check(&kdc.options("none", &format!("Client {{ {own} }};"))).stderr;
    assert!(refused.contains("GSSAPI of listener SASL_PLAINTEXT needs a keytab"), "{refused}");
    let broker = config.start_with(&[("KAFKA_OPTS", Path::new(&options))]);
    let mut plain = RawKafka::connect(config.addr()).unwrap();
    plain.await_leaders("t");

    let alice = kdc.options("alice", &format!("KafkaClient {{ {} }};", kdc.module("Alice")));
    let client = |name, lines: &str| client(dir.path(), name, server, lines);
    let files = [
        client("alice", ""),
        client("bob", &format!("sasl.jaas.config={bob}")),
        client("eve", &format!("sasl.jaas.config={}", kdc.module("eve/web1"))),
    ];
    let source = repo_root().join("integration-tests/scenarios/kafka/Senders.java");
    let send = |peer, files: &[String]| {
        let options: Vec<&str> = alice.split(' ').collect();
        let mut program = java.program_with(peer, &options, &source);
        program.arg("t").args(files);
        run(program, b"").success()
    };
    assert_eq!(
        send("kafka-clients-3.9.2", &files),
        "sent\nTopicAuthorizationException\nSaslAuthenticationException\n"
    );
    // Tokens without a header, after a handshake and without one.
    for peer in ["kafka-clients-0.10.2.2", "kafka-clients-0.9.0.1"] {
        assert_eq!(send(peer, &files[..1]), "sent\n", "{peer}");
    }
    let cached = client("cached", &format!("sasl.jaas.config={}", kdc.kinit("Alice").1));
    let read = format!(
        "kafka-console-consumer --bootstrap-server {server} --topic t --from-beginning --max-messages 3 \
         --consumer.config {cached}"
    );
    assert_eq!(tool(&alice, &read, "").success(), "from alice\n".repeat(3));
    let wrong = client("wrong", "sasl.kerberos.service.name=missing");
    let list = format!("kafka-topics --bootstrap-server {server} --list --command-config {wrong}");
    let refused = tool(&alice, &list, "").stdout;
    assert!(refused.contains("no ticket for missing/localhost@LAB.TEST"), "{refused}");

    let mut raw = RawKafka::connect(server).unwrap();
    let handshake = SaslHandshakeRequest { mechanism: "GSSAPI".into(), ..Default::default() };
    assert_eq!(raw.call(1, &handshake).unwrap().error_code, ErrorCode::NONE);
    let garbage =
        SaslAuthenticateRequest { auth_bytes: vec![0x60; 1000].into(), ..Default::default() };
    let answer = raw.call(1, &garbage).unwrap();
    assert_eq!(answer.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    for line in [
        "GSSAPI user \"eve/web1@LAB.TEST\": no rule applies to the principal",
        "User:bob",
        "GSSAPI: its ticket is refused",
    ] {
        wait_until(line, || broker.log().contains(line));
    }
    assert!(!broker.log().contains("options for a JVM"));
}

#[test]
fn brokers_of_both_kinds_log_in_with_kerberos() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[BROKER, "alice"]) else {
        return;
    };
    let sections = format!(
        "KafkaServer {{ {} }};\nKafkaClient {{ {} }};\n",
        kdc.module(BROKER),
        kdc.module("alice")
    );
    let options = kdc.options("all", &sections);
    let lines = [
        "security.inter.broker.protocol=SASL_PLAINTEXT",
        "sasl.kerberos.service.name=kafka",
        "connections.max.reauth.ms=3000",
    ];
    let mut cluster = Cluster::local(dir.path(), &lines).java(java).options(&options);
    let ports = [(); 3].map(|()| Port::reserve());
    for ((id, plain), port) in cluster.addrs().into_iter().zip(&ports) {
        let file = dir.path().join(format!("broker{id}/server.properties"));
        append(&file, &format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{}", port.addr()));
    }
    cluster.start_all([Kind::Java("3.9.2"), Kind::Ours, Kind::Ours]);
    // Each kind leads one topic, and fetches the other.
    cluster.create("apache", &[&[1, 2, 3]]);
    cluster.create("ours", &[&[2, 1, 3]]);
    let file = client(dir.path(), "alice", ports[0].addr(), "acks=all");
    let produce = |port: &Port, topic: &str, line: &str| {
        let arguments = format!(
            "kafka-console-producer --bootstrap-server {} --topic {topic} --producer.config {file}",
            port.addr()
        );
        tool(&options, &arguments, line).success();
    };
    for topic in ["apache", "ours"] {
        produce(&ports[0], topic, "before\n");
        cluster.check_files(topic, 0);
    }
    cluster.kill(1);
    produce(&ports[1], "apache", "after\n");
    let read = format!(
        "kafka-console-consumer --bootstrap-server {} --topic apache --from-beginning --max-messages 2 \
         --consumer.config {file}",
        ports[2].addr()
    );
    assert_eq!(tool(&options, &read, "").stdout, "before\nafter\n");
    for id in cluster.ids() {
        let log = cluster.log(id);
        assert!(!log.contains("Failed authentication"), "{log}");
        assert!(!log.contains("Failed re-authentication"), "{log}");
    }
}

/// A ZooKeeper that demands tickets, and a broker with a keytab for it and for a second listener.
struct Servers {
    zookeeper: ZkConfig,
    broker: BrokerConfig,
    options: String,
    secured: Port,
}

impl Servers {
    fn new(dir: &Path, kdc: &Kdc) -> Self {
        Self::with_client(dir, kdc, &kdc.module(BROKER))
    }

    /// The broker logs in at ZooKeeper with this module.
    fn with_client(dir: &Path, kdc: &Kdc, client: &str) -> Self {
        let (of_zookeeper, own) = (kdc.module(ZOOKEEPER), kdc.module(BROKER));
        let sections = format!(
            "Server {{ {of_zookeeper} }};\nClient {{ {client} }};\nKafkaServer {{ {own} }};\n"
        );
        let [(jaas, file), (krb5, path)] = kdc.properties("servers", &sections);
        let zookeeper = ZkConfig::new(&dir.join("zk"))
            .line("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
            .line("sessionRequireClientSASLAuth=true")
            .property(jaas, &file)
            .property(krb5, &path);

        let lines = ["connections.max.reauth.ms=2000"];
        let broker = BrokerConfig::new(&dir.join("b"), 0, &zookeeper.connect_string(), &lines);
        let secured = Port::reserve();
        let listeners =
            format!("PLAINTEXT://{},SASL_PLAINTEXT://{}", broker.addr(), secured.addr());
        append(&dir.join("b/server.properties"), &format!("listeners={listeners}"));
        Self { zookeeper, broker, options: kdc.options("servers", &sections), secured }
    }

    fn start_broker(&self) -> Process {
        self.broker.start_with(&[("KAFKA_OPTS", Path::new(&self.options))])
    }

    /// Succeeds only when the broker has a session with ZooKeeper.
    fn create_topic(&self, name: &str) {
        let server = self.broker.addr();
        let create = format!(
            "kafka-topics --bootstrap-server {server} --create --if-not-exists --topic {name}"
        );
        wait_until("the broker's session", || tool("", &create, "").status.success());
    }
}

fn count_first_tickets(kdc: &Kdc, principal: &str) -> usize {
    kdc.count_lines(&["AS_REQ", "ISSUE", &format!(" {principal}@")])
}

#[test]
fn ticket_that_zookeeper_refuses_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[BROKER, ZOOKEEPER]) else {
        return;
    };
    let servers = Servers::new(dir.path(), &kdc);
    let zookeeper = servers.zookeeper.start_ours();
    let _broker = servers.start_broker();
    servers.create_topic("before");
    assert_eq!(count_first_tickets(&kdc, BROKER), 1);

    std::fs::rename(kdc.change_key(ZOOKEEPER), kdc.keytab(ZOOKEEPER)).unwrap();
    drop(zookeeper);
    let _zookeeper = servers.zookeeper.start_ours();
    servers.create_topic("after");
    assert_eq!(count_first_tickets(&kdc, BROKER), 2);
}

#[test]
fn refused_ticket_from_a_cache_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[BROKER, ZOOKEEPER]) else {
        return;
    };
    let servers = Servers::with_client(dir.path(), &kdc, &kdc.kinit(BROKER).1);
    let zookeeper = servers.zookeeper.start_ours();
    let _broker = servers.start_broker();
    servers.create_topic("before");

    std::fs::rename(kdc.change_key(ZOOKEEPER), kdc.keytab(ZOOKEEPER)).unwrap();
    drop(zookeeper);
    let _zookeeper = servers.zookeeper.start_ours();
    servers.create_topic("after");
}

#[test]
fn account_that_is_enabled_again_needs_no_new_keytab() {
    let dir = tempfile::tempdir().unwrap();
    let own = format!("-maxlife 6s +requires_preauth {BROKER}");
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[&own, ZOOKEEPER]) else {
        return;
    };
    let servers = Servers::new(dir.path(), &kdc);
    let _zookeeper = servers.zookeeper.start_ours();
    let broker = servers.start_broker();
    servers.create_topic("t");

    kdc.administer(&format!("modprinc -allow_tix {BROKER}\n"));
    wait_until("the broker's warning", || broker.log().contains("revoked; retrying"));
    kdc.administer(&format!("modprinc +allow_tix {BROKER}\n"));
    wait_until("the broker's new ticket", || broker.log().contains("has succeeded"));
}

#[test]
fn ticket_stays_in_use_while_its_successor_waits_for_a_silent_kdc() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut kdc) = Kdc::start_or_skip(dir.path(), &[BROKER, ZOOKEEPER]) else {
        return;
    };
    let servers = Servers::new(dir.path(), &kdc);
    let zookeeper = servers.zookeeper.start_ours();
    let _broker = servers.start_broker();
    servers.create_topic("before");

    // A refusal starts the refresh, so the test need not wait for most of a lifetime.
    let former = std::fs::read(kdc.keytab(ZOOKEEPER)).unwrap();
    std::fs::rename(kdc.change_key(ZOOKEEPER), kdc.keytab(ZOOKEEPER)).unwrap();
    let silent = kdc.fall_silent();
    drop(zookeeper);
    let _zookeeper = servers.zookeeper.start_ours();
    silent.set_nonblocking(true).unwrap();
    let mut request = None;
    wait_until("the request for a new ticket", || {
        request = silent.accept().ok();
        request.is_some()
    });

    std::fs::write(kdc.keytab(ZOOKEEPER), former).unwrap();
    servers.create_topic("after");
}

#[test]
fn refused_key_is_tried_once_and_again_when_the_keytab_arrives() {
    let dir = tempfile::tempdir().unwrap();
    let [own, alice] =
        [BROKER, "alice"].map(|name| format!("-maxlife 6s +requires_preauth {name}"));
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[&own, &alice, ZOOKEEPER]) else {
        return;
    };
    let servers = Servers::new(dir.path(), &kdc);
    let _zookeeper = servers.zookeeper.start_ours();
    let broker = servers.start_broker();
    servers.create_topic("t");
    let count_refusals = |name: &str| kdc.count_lines(&["PREAUTH_FAILED", &format!(" {name}@")]);

    // The broker names the cause in its log, and to the doctor.
    let late = kdc.change_key(BROKER);
    let cause = "has failed: Preauthentication failed";
    wait_until("the broker's warning", || broker.log().contains(cause));
    let file = dir.path().join("b/server.properties");
    let doctor = || tool("", &format!("kafka-doctor --config {}", file.display()), "").stdout;
    let report = doctor();
    assert!(report.contains(cause), "{report}");
    std::fs::rename(late, kdc.keytab(BROKER)).unwrap();
    wait_until("the broker's new ticket", || broker.log().contains("has succeeded"));
    assert_eq!(count_refusals(BROKER), 1);
    wait_until("the end of the finding", || !doctor().contains(cause));

    // A consumer outlasts the end of its ticket.
    let (plain, secured) = (servers.broker.addr(), servers.secured.addr());
    let file =
        client(dir.path(), "alice", secured, &format!("sasl.jaas.config={}", kdc.module("alice")));
    let mut command = Command::new(binary("kafka-tools"));
    command
        .env("KAFKA_OPTS", &servers.options)
        .args(["kafka-console-consumer", "--from-beginning"]);
    command.args([
        "--bootstrap-server",
        &secured.to_string(),
        "--topic",
        "t",
        "--consumer.config",
        &file,
    ]);
    let mut consumer = Process::spawn("consumer", command, &dir.path().join("consumer.log"));
    let mut await_output = |part: &str| {
        wait_until(part, || {
            consumer.assert_running();
            consumer.log().contains(part)
        });
    };
    let produce = format!("kafka-console-producer --bootstrap-server {plain} --topic t");
    tool("", &produce, "first record\n").success();
    await_output("first record");

    let late = kdc.change_key("alice");
    await_output("the last ticket is no longer valid: alice@LAB.TEST cannot log in");
    std::fs::rename(late, kdc.keytab("alice")).unwrap();
    tool("", &produce, "second record\n").success();
    await_output("second record");
    assert_eq!(count_refusals("alice"), 1);
}
