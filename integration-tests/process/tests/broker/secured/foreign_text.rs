//! Text of clients begins no line, and sends no escape to a terminal, in any output of a server.

use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, http_get};
use proto::escape::is_unprintable;
use proto::jute::Jute;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{AuthPacket, CreateRequest, PathWatchRequest};

use super::stored::logs_in_as;

const FORGED: &str = "x\nFORGED\r\u{1b}[2J\u{9b}\u{202e}";

#[track_caller]
fn assert_escaped(output: &str) {
    for line in output.split('\n') {
        let is_obeyed = line.contains(|c| c != '\t' && is_unprintable(c));
        assert!(!line.starts_with("FORGED") && !is_obeyed, "{line:?}");
    }
}

#[test]
fn clients_of_zookeeper_write_no_lines() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("logging.yaml"), "level: trace").unwrap();
    let admin = Port::reserve();
    let zookeeper = ZkConfig::new(dir.path())
        .line("audit.enable=true")
        .line("authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider")
        .line("ensembleAuthName=blue")
        .line("admin.enableServer=true")
        .line("admin.serverAddress=127.0.0.1")
        .line(&format!("admin.serverPort={}", admin.number()))
        .start_ours();
    let connect = || ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    for scheme in ["ensemble", FORGED] {
        let packet = AuthPacket { auth_type: 0, scheme, auth: Some(FORGED.as_bytes()) };
        let answer = connect().call(OpCode::Auth, &packet.to_vec());
        assert!(!matches!(answer, Ok((0, _))));
    }
    let (mut client, path) = (connect(), format!("/{FORGED}"));
    client.authenticate("digest", format!("{FORGED}:password").as_bytes());
    assert_ne!(client.create(&path, 0).unwrap(), 0);
    assert_eq!(client.create("/a\u{202e}b", 1).unwrap(), 0);
    let watch = PathWatchRequest { path: &path, watch: true };
    client.call(OpCode::Exists, &watch.to_vec()).unwrap();

    assert!(zookeeper.four_letter("wchp").contains(r"/x\u{a}FORGED"));
    for word in ["wchp", "wchc", "dump", "mntr", "cons"] {
        assert_escaped(&zookeeper.four_letter(word));
    }
    for path in ["/commands/watches", "/commands/dump", "/commands/monitor", "/"] {
        assert_escaped(&String::from_utf8_lossy(&http_get(admin.addr(), path, &[]).body));
    }
    wait_until("the audit line", || zookeeper.process.log().contains(r"znode=/a\u{202e}b"));
    assert_escaped(&zookeeper.process.log());
}

#[test]
fn clients_of_a_broker_write_no_lines() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (sasl, status) = (Port::reserve(), Port::reserve());
    let config = BrokerConfig::new(dir.path(), 1, &zookeeper.connect_string(), &[]);
    let lines = format!(
        "listeners=PLAINTEXT://{},SASL_PLAINTEXT://{}\nsasl.enabled.mechanisms=PLAIN\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
         required user_a=\"b\";\nmetrics.http.host=127.0.0.1\nmetrics.http.port={}",
        config.addr(),
        sasl.addr(),
        status.number()
    );
    let file = dir.path().join("server.properties");
    super::append(&file, &lines);
    std::fs::write(dir.path().join("logging.yaml"), "level: trace").unwrap();
    let broker = config.start();
    assert!(!logs_in_as(sasl.addr(), FORGED, "b"));
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.call(4, &metadata(FORGED, true)).unwrap();
    let find = FindCoordinatorRequest { key: FORGED.into(), ..Default::default() };
    wait_until("a coordinator", || client.call(3, &find).unwrap().error_code.is_none());
    let tool = |arguments: &[&str]| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(arguments);
        let done = run(command, b"");
        done.stdout + &done.stderr
    };
    let (server, id) = (config.bootstrap(), format!("client.id={FORGED}"));
    let consumer = [
        "kafka-console-consumer",
        "--bootstrap-server",
        &server,
        "--topic",
        "t",
        "--timeout-ms",
        "1000",
    ];
    wait_until("the group in the log", || {
        tool(&[&consumer[..], &["--group", FORGED, "--consumer-property", &id]].concat());
        broker.log().contains(r"group x\u{a}FORGED")
    });
    let registration = serde_json::json!({"version": 1, "host": FORGED, "port": 1}).to_string();
    let request = CreateRequest {
        path: "/brokers/ids/0",
        data: Some(registration.as_bytes()),
        acl: vec![Acl::OPEN],
        flags: 0,
    };
    let mut stranger = ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    stranger.must(OpCode::Create, &request);
    wait_until("the new broker", || {
        client.call(4, &metadata("t", false)).unwrap().brokers.len() == 2
    });

    let file = file.to_str().unwrap();
    let findings = tool(&["kafka-doctor", "--config", file]);
    assert!(findings.contains(r"x\u{a}FORGED"), "{findings}");
    assert_escaped(&findings);
    assert_escaped(&tool(&["kafka-why", "--config", file]));
    assert_escaped(&tool(&["kafka-why", "--json", "--config", file]));
    for path in ["/", "/status.json", "/metrics"] {
        assert_escaped(&String::from_utf8_lossy(&http_get(status.addr(), path, &[]).body));
    }
    assert_escaped(&broker.log());
}
