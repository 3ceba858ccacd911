//! Kafka with SASL: Apache's clients and our tools on our listeners, our tools on Apache's broker, brokers of both among
//! themselves, and clients that get it wrong.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, Cluster, RawKafka, produce};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::proc::{Finished, Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{Kind, ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::kafka::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use proto::kafka::messages::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use proto::records::{BatchBuilder, BatchOptions};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// Time before a refused client is answered.
const DELAY: Duration = Duration::from_millis(300);

fn tool(name: &str, arguments: &str, stdin: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg(name).args(arguments.split(' '));
    run(command, stdin.as_bytes())
}

/// Makes a user through a broker or through ZooKeeper.
#[track_caller]
fn make_user(server: &str, user: &str, password: &str) {
    let credentials = ["256", "512"]
        .map(|bits| format!("SCRAM-SHA-{bits}=[iterations=4096,password={password}]"))
        .join(",");
    let arguments = format!(
        "{server} --alter --add-config {credentials} --entity-type users --entity-name {user}"
    );
    tool("kafka-configs", &arguments, "").success();
}

/// A client's settings, in a file of their own.
struct Client<'a> {
    dir: &'a Path,
    server: SocketAddr,
    protocol: &'a str,
    lines: &'a str,
}

impl Client<'_> {
    fn file(&self, name: &str, mechanism: &str, user: &str, password: &str) -> String {
        let module = if mechanism == "PLAIN" { PLAIN } else { SCRAM };
        let text = format!(
            "bootstrap.servers={}\nclient.id={name}\nsecurity.protocol={}\nsasl.mechanism={mechanism}\n{}\n\
             sasl.jaas.config={module} username=\"{user}\" password=\"{password}\";\nmax.block.ms=20000\n",
            self.server, self.protocol, self.lines
        );
        let file = self.dir.join(format!("{name}.properties"));
        std::fs::write(&file, text).unwrap();
        file.display().to_string()
    }
}

/// A broker with listeners of all kinds, and users of PLAIN.
struct Served {
    process: Process,
    config: BrokerConfig,
    /// of SASL_PLAINTEXT and SASL_SSL
    ports: [Port; 2],
    zookeeper: ZkServer,
}

impl Served {
    fn start(dir: &Path) -> Self {
        let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
        let ca = Authority::new(dir);
        ca.certify("server", "/CN=server", "IP:127.0.0.1", 99);
        let config = BrokerConfig::new(&dir.join("b"), 0, &zookeeper.connect_string(), &[]);
        let ports = [(); 2].map(|()| Port::reserve());
        let file = dir.join("b/server.properties");
        let text = std::fs::read_to_string(&file).unwrap();
        let own = format!(
            "listeners=PLAINTEXT://{},SASL_PLAINTEXT://{},SASL_SSL://{}\n\
             sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n\
             listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512\n\
             ssl.keystore.type=PEM\nssl.keystore.location={}\nssl.client.auth=required\n\
             sasl.server.max.receive.size=1000\nconnection.failed.authentication.delay.ms={}\n",
            config.addr(),
            ports[0].addr(),
            ports[1].addr(),
            ca.path("server.pem").display(),
            DELAY.as_millis(),
        );
        std::fs::write(&file, format!("{text}{own}")).unwrap();
        let jaas = dir.join("jaas.conf");
        let sections = format!(
            "KafkaServer {{ {PLAIN} user_nobody=\"x\"; }};\n\
             sasl_plaintext.KafkaServer {{ {PLAIN} user_alice=\"in wonderland\" user_bob=\"b\"; }};\n"
        );
        std::fs::write(&jaas, sections).unwrap();
        let options = format!("-Djava.security.auth.login.config={}", jaas.display());
        Self {
            process: config.start_with(&[("KAFKA_OPTS", Path::new(&options))]),
            config,
            ports,
            zookeeper,
        }
    }

    fn plain(&self) -> SocketAddr {
        self.ports[0].addr()
    }
}

#[test]
fn apaches_clients_and_our_tools_log_in() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let served = Served::start(dir.path());
    let server = format!("--bootstrap-server {}", served.config.bootstrap());
    make_user(&server, "carol", "c=,d");
    let client = |at: usize, protocol| Client {
        dir: dir.path(),
        server: served.ports[at].addr(),
        protocol,
        lines: "",
    };
    let plain = client(0, "SASL_PLAINTEXT");
    let trusted = format!(
        "ssl.truststore.type=PEM\nssl.truststore.location={}",
        dir.path().join("ca.pem").display()
    );
    let secure = Client { lines: &trusted, ..client(1, "SASL_SSL") };
    let files = [
        plain.file("plain", "PLAIN", "alice", "in wonderland"),
        plain.file("scram", "SCRAM-SHA-256", "carol", "c=,d"),
        secure.file("secure", "SCRAM-SHA-512", "carol", "c=,d"),
        plain.file("wrong", "PLAIN", "alice", "through the looking-glass"),
    ];
    let command_config =
        format!("--bootstrap-server {} --command-config {}", plain.server, files[1]);
    wait_until("the new user to be known", || {
        tool("kafka-topics", &format!("{command_config} --list"), "").status.success()
    });
    let source = repo_root().join("integration-tests/scenarios/kafka/Senders.java");
    let send = |peer, files: &[String]| {
        let mut program = java.program(peer, &source);
        program.arg("t").args(files);
        run(program, b"").success()
    };
    let expected = "sent\nsent\nsent\nSaslAuthenticationException\n";
    assert_eq!(send("kafka-clients-3.9.2", &files), expected);
    // its tokens have no header, and its SCRAM needs a class that newer Java machines lack
    assert_eq!(send("kafka-clients-0.10.2.2", &files[..1]), "sent\n");
    let arguments = format!(
        "--bootstrap-server {} --topic t --from-beginning --max-messages 4 --consumer.config {}",
        secure.server, files[2]
    );
    let read = tool("kafka-console-consumer", &arguments, "").success();
    assert_eq!(read, "from plain\nfrom scram\nfrom secure\nfrom plain\n");
    let arguments =
        format!("--bootstrap-server {} --topic t --producer.config {}", plain.server, files[3]);
    let refused = tool("kafka-console-producer", &arguments, "x\n");
    assert!(refused.stderr.contains("Invalid username or password"), "{}", refused.stderr);
    let log = served.process.log();
    assert!(
        log.contains("PLAIN user \"alice\": Authentication failed: Invalid username or password"),
        "{log}"
    );
    for password in ["looking-glass", "c=,d", "in wonderland"] {
        assert!(!log.contains(password), "{log}");
    }
}

/// A connection that has sent its password, and the broker's answer.
fn log_in(addr: SocketAddr, user: &str, password: &str) -> (RawKafka, SaslAuthenticateResponse) {
    let mut client = RawKafka::connect(addr).unwrap();
    client.call(3, &named_client()).unwrap();
    assert_eq!(shake_hands(&mut client, "PLAIN").error_code, ErrorCode::NONE);
    let request = SaslAuthenticateRequest {
        auth_bytes: format!("\0{user}\0{password}").into(),
        ..Default::default()
    };
    let answer = client.call(1, &request).unwrap();
    (client, answer)
}

fn named_client() -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    }
}

fn shake_hands(client: &mut RawKafka, mechanism: &str) -> SaslHandshakeResponse {
    let request = SaslHandshakeRequest { mechanism: mechanism.into(), ..Default::default() };
    client.call(1, &request).unwrap()
}

/// Whether a producer has to wait.
fn is_limited(client: &mut RawKafka) -> bool {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(&[7; 1000]), std::iter::empty());
    let answer = client.call(9, &produce("t", 1, builder.build().unwrap()));
    answer.unwrap().throttle_time_ms.0 > 0
}

#[test]
fn quotas_are_those_of_the_user_and_wrong_logins_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut served = Served::start(dir.path());
    let addr = served.plain();
    let mut client = RawKafka::connect(served.config.addr()).unwrap();
    client.await_leaders("t");
    let limit = format!(
        "--bootstrap-server {} --alter --add-config producer_byte_rate=1 --entity-type users --entity-name alice",
        served.config.bootstrap()
    );
    tool("kafka-configs", &limit, "").success();
    wait_until("the quota of a user", || is_limited(&mut log_in(addr, "alice", "in wonderland").0));
    assert!(!is_limited(&mut log_in(addr, "bob", "b").0));

    let begun = Instant::now();
    let (mut client, answer) = log_in(addr, "alice", "hush");
    assert!(begun.elapsed() >= DELAY);
    assert_eq!(answer.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert!(client.call(0, &MetadataRequest::default()).is_err());

    let mut client = RawKafka::connect(addr).unwrap();
    let answer = shake_hands(&mut client, "GSSAPI");
    assert_eq!(answer.error_code, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(answer.mechanisms.len(), 3);
    assert!(client.call(0, &MetadataRequest::default()).is_err());

    for attempt in [
        // no login
        |client: &mut RawKafka| drop(client.call(0, &MetadataRequest::default()).unwrap_err()),
        |client: &mut RawKafka| {
            client.call(0, &ApiVersionsRequest::default()).unwrap();
            client.call(0, &MetadataRequest::default()).unwrap_err();
        },
        |client: &mut RawKafka| {
            drop(client.call(1, &SaslAuthenticateRequest::default()).unwrap_err())
        },
        |client: &mut RawKafka| {
            shake_hands(client, "SCRAM-SHA-256");
            client.call(0, &MetadataRequest::default()).unwrap_err();
        },
        |client: &mut RawKafka| {
            shake_hands(client, "PLAIN");
            let auth_bytes = vec![0; 2000].into();
            let request = SaslAuthenticateRequest { auth_bytes, ..Default::default() };
            client.call(1, &request).unwrap_err();
        },
    ] {
        attempt(&mut RawKafka::connect(addr).unwrap());
    }
    // another protocol
    let mut stranger = TcpStream::connect(addr).unwrap();
    stranger.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    assert_eq!(stranger.read(&mut [0; 9]).unwrap_or(0), 0);
    let unknown = || {
        let mut client = RawKafka::connect(addr).unwrap();
        shake_hands(&mut client, "SCRAM-SHA-256");
        let request =
            SaslAuthenticateRequest { auth_bytes: "n,,n=zoe,r=nonce".into(), ..Default::default() };
        client.call(1, &request)
    };
    let refused = unknown().unwrap().error_code;
    assert_eq!(refused, ErrorCode::SASL_AUTHENTICATION_FAILED);
    served.zookeeper.process.kill();
    // that user may be new: no answer, so that the client tries again
    wait_until("logins of unknown users to end without an answer", || unknown().is_err());
    for line in [
        "it sent Metadata without a login",
        "it sent SaslAuthenticate without a login",
        "it sent Metadata before its login was done",
        "more than sasl.server.max.receive.size=1000",
        "an HTTP request",
        "it wants \"GSSAPI\", and the listener has PLAIN, SCRAM-SHA-256, SCRAM-SHA-512",
    ] {
        wait_until(line, || served.process.log().contains(line));
    }
}

#[test]
fn brokers_of_both_kinds_log_in_at_each_other() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let jaas = format!(
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config={SCRAM} username=\"broker\" password=\"between\";"
    );
    let lines = [
        "security.inter.broker.protocol=SASL_PLAINTEXT",
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        &jaas,
    ];
    let mut cluster = Cluster::local(dir.path(), &lines).java(java);
    let ports: Vec<Port> = cluster.ids().iter().map(|_| Port::reserve()).collect();
    let mut zookeeper = String::new();
    for ((id, plain), port) in cluster.addrs().into_iter().zip(&ports) {
        let file = dir.path().join(format!("broker{id}/server.properties"));
        let text = std::fs::read_to_string(&file).unwrap();
        let own = format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{}", port.addr());
        std::fs::write(&file, format!("{text}{own}\n")).unwrap();
        let connect = text.lines().find_map(|line| line.strip_prefix("zookeeper.connect="));
        zookeeper = connect.unwrap().to_owned();
    }
    make_user(&format!("--zookeeper {zookeeper}"), "broker", "between");
    cluster.start_all([Kind::Java("3.9.2"), Kind::Ours, Kind::Ours]);
    cluster.create("t", &[&[1, 2, 3]]);

    // through Apache's broker, with a JAAS file
    let file = dir.path().join("jaas.conf");
    let section = format!("KafkaClient {{ {SCRAM} username=\"broker\" password=\"between\"; }};");
    std::fs::write(&file, section).unwrap();
    let config = dir.path().join("client.properties");
    std::fs::write(&config, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n")
        .unwrap();
    let with_file = |name: &str, port: &Port, arguments: &str, stdin: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        let server = format!("--bootstrap-server={}", port.addr());
        command.arg(name).arg(server).args(arguments.split(' '));
        command.env("KAFKA_OPTS", format!("-Djava.security.auth.login.config={}", file.display()));
        run(command, stdin.as_bytes())
    };
    let config = config.display();
    let arguments = format!("--topic t --producer.config {config}");
    with_file("kafka-console-producer", &ports[0], &arguments, "before\n").success();
    let arguments = format!(
        "--command-config {config} --alter --add-config SCRAM-SHA-256=[password=d] --entity-type users --entity-name dave"
    );
    with_file("kafka-configs", &ports[0], &arguments, "").success();

    // and what that one has stored counts at ours
    let dave =
        Client { dir: dir.path(), server: ports[1].addr(), protocol: "SASL_PLAINTEXT", lines: "" };
    let dave = dave.file("dave", "SCRAM-SHA-256", "dave", "d");
    let list = format!("--bootstrap-server {} --command-config {dave} --list", ports[1].addr());
    wait_until("the user at our broker", || tool("kafka-topics", &list, "").status.success());
    cluster.kill(1);
    let arguments = format!("--topic t --producer.config {dave}");
    with_file("kafka-console-producer", &ports[1], &arguments, "after\n").success();
    let arguments = format!("--topic t --consumer.config {dave} --from-beginning --max-messages 2");
    let read = with_file("kafka-console-consumer", &ports[2], &arguments, "");
    assert_eq!(read.stdout, "before\nafter\n");
}

#[test]
fn mistakes_in_a_scram_credential_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let brokers = format!("--bootstrap-server {}", config.bootstrap());
    let znodes = format!("--zookeeper {}", zookeeper.connect_string());
    for (server, user) in [(&brokers, "alice"), (&znodes, "bob")] {
        let configs = |action: &str| {
            let arguments = format!("{server} --entity-type users --entity-name {user} {action}");
            tool("kafka-configs", &arguments, "")
        };
        let empty = configs("--alter --add-config SCRAM-SHA-512=[password=]");
        assert_eq!(empty.status.code(), Some(1));
        assert!(empty.stderr.contains("Password must not be empty"), "{}", empty.stderr);
        let described = configs("--describe").success();
        assert!(!described.contains("SCRAM"), "{described}");
        let swapped = configs("--alter --add-config SCRAM-SHA-512=[password=hush,iterations=8192]");
        let warning = &swapped.stderr;
        assert!(
            warning.contains("to set the iterations") && !warning.contains("hush"),
            "{warning}"
        );
        swapped.success();
    }
}
