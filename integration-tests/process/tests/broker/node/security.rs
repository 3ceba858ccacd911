//! The controller's port applies its listener's TLS and users to clients, elections and ZAB alike.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use harness::broker::node::{COMBINED, NodeConfig, await_started};
use harness::certificates::Authority;
use harness::proc::{TEST_TIMEOUT, binary, run, wait_until};
use harness::zk::{RawConn, Received, four_letter, plain_connect};
use proto::jute::Jute;
use proto::quorum::{AuthPacket, AuthStatus};
use proto::sasl::digest_md5::{DigestClient, Service};
use proto::zk::request::ConnectRequest;
use proto::zk::response::ConnectResponse;
use proto_client::zk_client::{ClientConfig, Login, ZkClient};
use proto_security::tls::{Connector, Duplex, Password, Settings, StoreSettings};
use zk_service::ids::SessionId;

use super::quorum::{CONTROLLERS, await_line, format_cluster, start_all};
use super::{read_tree, tool, write_first_record};

pub(super) const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    allow.everyone.if.no.acl.found=true";
pub(super) const PLAIN: &str = "sasl.mechanism.controller.protocol=PLAIN\n\
    listener.name.controller.sasl.enabled.mechanisms=PLAIN\n\
    listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username=\"admin\" password=\" hush-1\" user_admin=\" hush-1\" user_alice=\"hush-2\";";
const ADMIN: (&str, &str) = ("admin", " hush-1");
pub(super) const SUPER_ADMIN: &str = "super.users=User:admin";

const ALL: [&str; 3] = ["client", "election", "zab"];
const NONE: [&str; 0] = [];

pub(super) fn protocol(name: &str) -> String {
    format!("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:{name}")
}

/// Makes the certificate of the nodes, and returns their lines.
fn tls_lines(authority: &Authority, names: &str) -> String {
    authority.certify("admin", "/CN=admin", names, 9);
    format!(
        "ssl.keystore.location=/no/such/store\nlistener.name.controller.ssl.keystore.location={}\n\
         ssl.keystore.password=hush-3\nssl.truststore.location={}\n\
         ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
        authority.pkcs12("admin", "hush-3", "").display(),
        authority.path("ca.pem").display()
    )
}

/// A program that connects to a controller's port.
#[derive(Clone, Default)]
struct Peer {
    tls: Option<Arc<Connector>>,
    login: Option<Login>,
}

impl Peer {
    fn with_tls(authority: &Authority, certificate: Option<&Path>) -> Self {
        let store = |path: &Path| StoreSettings::file(path, Password::None);
        let settings = Settings {
            key_store: certificate.map(store),
            trust_store: Some(store(&authority.path("ca.pem"))),
            ..Settings::default()
        };
        Self { tls: Some(Arc::new(Connector::new("a test", settings).unwrap())), login: None }
    }

    fn with_login(&self, (user, password): (&str, &str)) -> Self {
        let login = Login { user: user.to_owned(), password: password.to_owned() };
        Self { tls: self.tls.clone(), login: Some(login) }
    }

    /// Returns the channels on which the voter serves this peer.
    fn open_channels(&self, node: &NodeConfig) -> Vec<&'static str> {
        let addr = node.controller_addr();
        let is_open = |channel: &&str| match *channel {
            "client" => block_on(self.read_cluster_id(addr)).is_some(),
            _ => block_on(self.greet(addr, channel)).is_some(),
        };
        ALL.into_iter().filter(is_open).collect()
    }

    /// Sends the first bytes of a connection, and waits for the first bytes of an answer.
    async fn begin(&self, addr: SocketAddr, bytes: &[u8]) -> Option<(Duplex, BytesMut)> {
        let socket = tokio::net::TcpStream::connect(addr).await.unwrap();
        let mut stream = match &self.tls {
            Some(tls) => tls.connect_member("127.0.0.1", socket, TEST_TIMEOUT).await.ok()?,
            None => Duplex::plain(socket),
        };
        stream.write_all(bytes).await.ok()?;
        let mut answer = BytesMut::new();
        read_more(&mut stream, &mut answer).await?;
        Some((stream, answer))
    }

    async fn read_cluster_id(&self, addr: SocketAddr) -> Option<()> {
        // The client would retry a refused handshake without end.
        let (_, answer) = self.begin(addr, b"srvr").await?;
        answer.starts_with(b"Zookeeper").then_some(())?;

        let mut config = ClientConfig::new(&addr.to_string(), Duration::from_mins(1));
        config.tls = self.tls.clone();
        config.login = self.login.clone();
        let (client, _events) = ZkClient::connect(config).unwrap();
        client.get_data("/cluster/id", false).await.ok().map(drop)
    }

    /// Succeeds if the voter answers a greeting with its own, which it does after all checks of access.
    async fn greet(&self, addr: SocketAddr, channel: &str) -> Option<()> {
        let (mut stream, answer) =
            self.begin(addr, b"\0\0\0\x14\0\x12\0\0vote\0\x0azk-voter-1").await?;
        answer.starts_with(b"zk-voter").then_some(())?;
        if let Some(Login { user, password }) = &self.login {
            let challenge = exchange_token(&mut stream, b"").await?;
            let client = DigestClient { service: Service::QUORUM };
            let (_, response) = client.answer_challenge(&challenge, user, password, "n").unwrap();
            // The greeting follows even a refusal.
            exchange_token(&mut stream, &response).await;
        }

        let json = format!(
            r#"{{"channel":"{channel}","node":9,"cluster_id":"x","voters":{{}},"epoch":0}}"#
        );
        let greeting = [&(json.len() as u32).to_be_bytes(), json.as_bytes()].concat();
        stream.write_all(&greeting).await.ok()?;
        let mut answer = BytesMut::new();
        while !String::from_utf8_lossy(&answer).contains("cluster_id") {
            read_more(&mut stream, &mut answer).await?;
        }
        Some(())
    }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TEST_TIMEOUT, work).await.unwrap() })
}

async fn read_more(stream: &mut Duplex, buffer: &mut BytesMut) -> Option<()> {
    (stream.read_buf(buffer).await.ok()? > 0).then_some(())
}

async fn exchange_token(stream: &mut Duplex, token: &[u8]) -> Option<bytes::Bytes> {
    stream.write_all(&AuthPacket::encode(AuthStatus::InProgress, token)).await.ok()?;
    let mut buffer = BytesMut::new();
    loop {
        read_more(stream, &mut buffer).await?;
        if let Some(packet) = AuthPacket::decode(&mut buffer).ok()? {
            return Some(packet.token);
        }
    }
}

/// Asserts that no log has a password, and that only their owner can read the files that have one.
#[track_caller]
fn assert_secrets_are_private(node: &NodeConfig, log: &str) {
    assert!(!log.contains("hush"), "{log}");
    for (path, bytes) in read_tree(&node.log_dir()) {
        let text = String::from_utf8_lossy(bytes.as_deref().unwrap_or_default());
        if text.contains("password") || text.contains("session_key") {
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0, "{path:?}");
        }
    }
}

#[test]
fn each_channel_needs_the_password_of_a_super_user() {
    let dir = tempfile::tempdir().unwrap();
    let lines = [&protocol("SASL_PLAINTEXT"), PLAIN, AUTHORIZER, SUPER_ADMIN];
    let nodes = format_cluster(dir.path(), &[&CONTROLLERS[..], &[(4, "broker")]].concat(), &lines);
    let mut processes = start_all(&nodes);
    write_first_record(nodes[3].addr(), 4);

    let plain = Peer::default();
    assert_eq!(plain.with_login(ADMIN).open_channels(&nodes[0]), ALL);
    assert_eq!(plain.open_channels(&nodes[0]), NONE);
    assert_eq!(plain.with_login(("admin", "wrong")).open_channels(&nodes[0]), NONE);
    assert_eq!(plain.with_login(("alice", "hush-2")).open_channels(&nodes[0]), NONE);
    for word in ["dump", "cons", "crst", "conf", "envi", "wchp"] {
        assert!(four_letter(nodes[0].controller_addr(), word).contains("is not executed"));
    }
    assert_secrets_are_private(&nodes[0], &processes[0].log());

    processes[3].stop();
    let wrong = PLAIN.replace("password=\" hush-1\"", "password=\"wrong\"");
    nodes[3].configure(&NodeConfig::voters(&nodes), &[lines[0], &wrong]);
    let log = nodes[3].refusal();
    assert!(log.contains("the quorum refuses this node"), "{log}");
}

#[test]
fn each_channel_needs_the_certificate_of_a_super_user() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("ca"));
    let tls = tls_lines(&authority, "IP:127.0.0.1");
    let lines = [&protocol("SSL"), &tls, "ssl.client.auth=required", AUTHORIZER, SUPER_ADMIN];
    let nodes =
        format_cluster(dir.path(), &[(1, COMBINED), CONTROLLERS[1], CONTROLLERS[2]], &lines);
    let processes = start_all(&nodes);
    write_first_record(nodes[0].addr(), 1);

    let admin = Peer::with_tls(&authority, Some(&authority.path("admin.pem")));
    assert_eq!(admin.open_channels(&nodes[0]), ALL);
    let alice = authority.certify("alice", "/CN=alice", "DNS:alice", 9);
    let foreign =
        Authority::new(&dir.path().join("other")).certify("admin", "/CN=admin", "DNS:a", 9);
    for certificate in [Some(&*alice), Some(&*foreign), None] {
        let channels = Peer::with_tls(&authority, certificate).open_channels(&nodes[0]);
        assert_eq!(channels, NONE, "{certificate:?}");
    }
    assert_eq!(Peer::default().open_channels(&nodes[0]), NONE);
    await_line(&processes[0], &["User:alice is not one of super.users"]);
    assert_secrets_are_private(&nodes[0], &processes[0].log());

    let api_versions = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff";
    assert!(block_on(admin.begin(nodes[1].controller_addr(), api_versions)).is_none());
    await_line(&processes[1], &["sent a Kafka request"]);
}

#[test]
fn login_within_tls_needs_no_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("ca"));
    let tls = tls_lines(&authority, "IP:127.0.0.1");
    let lines = [&protocol("SASL_SSL"), &tls, "ssl.client.auth=required", PLAIN];
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &lines);
    let _processes = start_all(&nodes);

    // Without an authorizer, each user has all rights.
    let peer = Peer::with_tls(&authority, None);
    assert_eq!(peer.with_login(("alice", "hush-2")).open_channels(&nodes[0]), ALL);
    assert_eq!(peer.open_channels(&nodes[0]), NONE);
    assert_eq!(Peer::default().with_login(ADMIN).open_channels(&nodes[0]), NONE);
}

#[test]
fn tool_at_the_controllers_port_needs_the_tls_and_the_password_of_a_super_user() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("ca"));
    let tls = tls_lines(&authority, "IP:127.0.0.1");
    let lines = [&protocol("SASL_SSL"), &tls, PLAIN, AUTHORIZER, SUPER_ADMIN];
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &lines);
    let _processes = start_all(&nodes);

    let file = dir.path().join("client.properties");
    let describe = |protocol: &str, (user, password): (&str, &str)| {
        let text = format!(
            "security.protocol={protocol}\nssl.truststore.location={}\nsasl.mechanism=PLAIN\nsasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{user}\" password=\"{password}\";",
            authority.path("ca.pem").display()
        );
        fs::write(&file, text).unwrap();
        let at = format!("{} --command-config {}", nodes[0].controller_addr(), file.display());
        tool(&format!("kafka-metadata-quorum --bootstrap-controller {at} describe --status"), "")
    };

    assert!(describe("SASL_SSL", ADMIN).success().contains("LeaderId"));
    let others =
        [("SASL_SSL", ("alice", "hush-2")), ("SASL_SSL", ("admin", "hush")), ("SSL", ADMIN)];
    for (protocol, login) in others {
        let refused = describe(protocol, login);
        assert_eq!(refused.status.code(), Some(1));
        assert!(refused.stderr.contains("refuses this client"), "{refused:?}");
        assert!(refused.stdout.is_empty() && !refused.stderr.contains("hush"), "{refused:?}");
    }
}

#[test]
fn certificate_must_name_the_voters_host_unless_that_check_is_off() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("ca"));
    let tls = tls_lines(&authority, "DNS:elsewhere");
    let mut lines = vec![protocol("SSL"), tls];
    let nodes = format_cluster(dir.path(), &CONTROLLERS[..2], &[&lines.join("\n")]);
    let mut processes: Vec<_> = nodes.iter().map(NodeConfig::spawn).collect();
    await_line(&processes[0], &["the server is not trusted"]);

    lines.push("ssl.endpoint.identification.algorithm=".to_owned());
    for (node, process) in nodes.iter().zip(&mut processes) {
        process.stop();
        node.configure(&NodeConfig::voters(&nodes), &[&lines.join("\n")]);
    }
    start_all(&nodes);
}

#[test]
fn lone_node_with_an_authorizer_admits_others_only_as_super_users() {
    let dir = tempfile::tempdir().unwrap();
    let node = NodeConfig::single(dir.path(), &[AUTHORIZER]);
    node.format();
    let mut process = node.start();
    write_first_record(node.addr(), 1);
    assert_eq!(Peer::default().open_channels(&node), NONE);
    assert_secrets_are_private(&node, &process.log());

    process.stop();
    node.configure(&node.voter(), &[AUTHORIZER, "super.users=User:admin;User:ANONYMOUS"]);
    let _process = node.start();
    assert_eq!(Peer::default().open_channels(&node), ALL);
}

/// Returns the session and the password that a server grants. The session 0 is a refusal.
fn open_session(addr: SocketAddr, session_id: i64, password: &[u8]) -> Option<(i64, Vec<u8>)> {
    let request = ConnectRequest {
        timeout: 120_000,
        session_id,
        password: Some(password),
        ..ConnectRequest::default()
    };
    let mut conn = RawConn::open(addr).ok()?;
    conn.send(&plain_connect(&request));
    let Received::Frame(answer) = conn.receive() else { return None };
    let response = ConnectResponse::from_bytes(&answer).unwrap();
    Some((response.session_id, response.password.unwrap_or_default().to_vec()))
}

#[test]
fn session_cannot_be_taken_with_its_id_alone() {
    for members in [&CONTROLLERS[..1], &CONTROLLERS] {
        let dir = tempfile::tempdir().unwrap();
        let nodes = format_cluster(dir.path(), members, &[&protocol("SASL_PLAINTEXT"), PLAIN]);
        let mut processes = start_all(&nodes);
        let (session, password) = open_session(nodes[0].controller_addr(), 0, &[0; 16]).unwrap();

        // The real password outlives a restart, and counts on each voter.
        let last = nodes.last().unwrap();
        processes.pop().unwrap().stop();
        let _process = last.start();
        let resume = |password: &[u8]| {
            let mut granted = None;
            wait_until("an answer", || {
                granted = open_session(last.controller_addr(), session, password);
                granted.is_some()
            });
            granted.unwrap().0
        };
        assert_eq!(resume(&zk_service::session::id::password(SessionId(session))), 0);
        assert_eq!(resume(&password), session);
    }
}

#[test]
fn protection_that_is_not_built_is_refused_without_a_change() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("ca"));
    let tls = [protocol("SSL"), tls_lines(&authority, "IP:127.0.0.1")].join("\n");
    let sasl = [&protocol("SASL_PLAINTEXT"), PLAIN].join("\n");
    let nodes = format_cluster(dir.path(), &CONTROLLERS, &[]);
    let node = &nodes[0];
    let before = read_tree(&node.log_dir());

    let cases: [(&[&str], &str); 10] = [
        (&[&protocol("SASL_PLAINTEXT")], "only the mechanism PLAIN"),
        (&[&sasl, "sasl.mechanism.controller.protocol=SCRAM-SHA-256"], "only the mechanism PLAIN"),
        (&[&sasl, "sasl.server.callback.handler.class=org.example.Users"], "a Java class decides"),
        (&[&sasl.replace("user_admin", "user_bob")], "must repeat its username"),
        (&[&sasl, AUTHORIZER], "this node is User:admin"),
        (&[AUTHORIZER], "other nodes are User:ANONYMOUS"),
        (&[&tls, AUTHORIZER, SUPER_ADMIN], "other nodes are User:ANONYMOUS"),
        (&[&tls, "ssl.client.auth=required", AUTHORIZER], "this node is User:admin"),
        (&[&tls, "ssl.keystore.password=wrong"], "ssl.keystore.password"),
        (&["principal.builder.class=org.example.Names"], "cannot be loaded"),
    ];
    for (lines, sentence) in cases {
        node.configure(&NodeConfig::voters(&nodes), lines);
        let mut check = Command::new(binary("broker"));
        check.arg("--check").arg(node.file());
        let checked = run(check, b"");
        assert!(!checked.status.success(), "{lines:?}");

        for output in [checked.stdout + &checked.stderr, node.refusal()] {
            assert!(output.contains(sentence) && !output.contains("hush"), "{lines:?}: {output}");
        }
        assert_eq!(read_tree(&node.log_dir()), before);
    }
}

#[test]
fn password_of_the_voters_changes_node_by_node() {
    let dir = tempfile::tempdir().unwrap();
    let protocol = protocol("SASL_PLAINTEXT");
    let members = [(1, COMBINED), CONTROLLERS[1], (3, COMBINED)];
    let nodes = format_cluster(dir.path(), &members, &[&protocol, PLAIN]);
    let mut processes = start_all(&nodes);

    let changed = PLAIN.replace("hush-1", "hush-9");
    for (at, node) in nodes.iter().enumerate() {
        processes[at].stop();
        node.configure(&NodeConfig::voters(&nodes), &[&protocol, &changed]);
        processes[at] = node.spawn();
        match at {
            0 => await_line(&processes[0], &["the quorum refuses this node", "retrying"]),
            _ => await_started(&mut processes[at]),
        }
    }
    processes.iter_mut().for_each(await_started);
}
