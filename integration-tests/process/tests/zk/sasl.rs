//! Clients that log in by SASL: ours and Apache's at our server, ours at Apache's.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: writes its files, starts programs"
)]

use std::assert_matches;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::java_or_skip;
use harness::peers::{first_or_all, with_apache};
use harness::proc::{Finished, TEST_TIMEOUT, binary, install, run, wait_until};
use harness::zk::{RawConn, Received, ZkConfig, ZkServer, frame, plain_connect};
use proto::buf::Reader;
use proto::jute::Jute;
use proto::sasl::digest_md5::{DigestClient, Service};
use proto::zk::request::ConnectRequest;
use proto::zk::response::ReplyHeader;
use proto::zk::{ErrorCode, OpCode};
use proto_client::zk_client::{ClientConfig, CreateMode, Login, OwnedAcl, States, ZkClient};

const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

/// A server with the users bob, eve and super.
fn config(dir: &Path) -> ZkConfig {
    let users = "user_bob=\"builder\" user_eve=\"apple\" user_super=\"weak\"";
    let file = dir.join("server.jaas");
    std::fs::write(
        &file,
        format!("Server {{ {MODULE} {users}; }};\nOther {{ {MODULE} {users}; }};\n"),
    )
    .unwrap();
    ZkConfig::new(dir)
        .line(PROVIDER)
        .property("java.security.auth.login.config", file.to_str().unwrap())
}

/// Options of a client with this user.
fn options(dir: &Path, user: &str, password: &str) -> Vec<String> {
    let file = dir.join(format!("{user}.jaas"));
    let text = format!("Client {{ {MODULE} username=\"{user}\" password=\"{password}\"; }};\n");
    std::fs::write(&file, text).unwrap();
    vec![
        format!("-Djava.security.auth.login.config={}", file.display()),
        "-Dzookeeper.fips-mode=false".to_owned(),
    ]
}

fn zkcli(server: &ZkServer, options: &[String], command: &[&str]) -> Finished {
    let mut program = Command::new(binary("zk-cli"));
    program.env_remove("JVMFLAGS");
    program.env("CLIENT_JVMFLAGS", options.join(" "));
    program.args(["-server", &server.connect_string()]);
    program.args(command);
    run(program, b"")
}

fn client(server: &ZkServer, user: &str, password: &str) -> ZkClient {
    let mut config = ClientConfig::new(&server.connect_string(), Duration::from_secs(30));
    if !user.is_empty() {
        config.login = Some(Login { user: user.to_owned(), password: password.to_owned() });
    }
    ZkClient::connect(config).unwrap().0
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

#[test]
fn clients_log_in_and_their_names_stand_in_acls() {
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path()).line("letAnySaslUserDoX=any").start_ours();
    runtime().block_on(async {
        let bob = client(&server, "bob", "builder");
        let eve = client(&server, "eve", "apple");
        let anonymous = client(&server, "", "");
        let acl = |perms, scheme, id| [OwnedAcl::new(perms, scheme, id)];
        let (own, any, malformed) =
            (acl(31, "auth", ""), acl(1, "sasl", "any"), acl(1, "sasl", "a@b@c"));
        let create = |path, acl| bob.create(path, Some(b"1"), acl, CreateMode::Persistent);
        create("/own", &own).await.unwrap();
        create("/any", &any).await.unwrap();
        let wrong = create("/x", &malformed).await;
        assert_eq!(wrong.unwrap_err().code(), Some(ErrorCode::InvalidAcl));
        let (acl, _) = bob.get_acl("/own").await.unwrap();
        assert_eq!(acl, [OwnedAcl::new(31, "sasl", "bob")]);
        for (client, path, is_allowed) in [
            (&bob, "/own", true),
            (&eve, "/own", false),
            (&anonymous, "/own", false),
            (&eve, "/any", true),
            (&anonymous, "/any", false),
        ] {
            let read = client.get_data(path, false).await;
            let expected = (!is_allowed).then_some(ErrorCode::NoAuth);
            assert_eq!(read.err().and_then(|error| error.code()), expected, "{path}");
        }
        let names = bob.who_am_i().await.unwrap();
        assert!(names.contains(&("sasl".to_owned(), "bob".to_owned())), "{names:?}");
    });
    let bob = options(dir.path(), "bob", "builder");
    assert!(zkcli(&server, &bob, &["get", "/own"]).stdout.contains('1'));
    let refused = zkcli(&server, &[], &["get", "/own"]);
    assert!(refused.stderr.contains("Insufficient permission"), "{}", refused.stderr);
}

#[test]
fn super_users_may_do_everything() {
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path())
        .line("sasl.serverconfig=Other")
        .line("superUser=eve")
        .line("superUser.2=super")
        .line("SASLAuthenticationProvider.superPassword=strong")
        .start_ours();
    runtime().block_on(async {
        let bob = client(&server, "bob", "builder");
        let own = [OwnedAcl::new(31, "auth", "")];
        let created = bob.create("/own", None, &own, CreateMode::Persistent).await;
        created.unwrap();
        for (user, password) in [("eve", "apple"), ("super", "strong")] {
            let client = client(&server, user, password);
            client.set_data("/own", Some(b"x"), -1).await.unwrap();
        }
        let former = client(&server, "super", "weak");
        let refused = former.get_data("/own", false).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::AuthFailed));
    });
}

#[test]
fn only_clients_that_log_in_are_served() {
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path()).line("sessionRequireClientSASLAuth=true").start_ours();
    runtime().block_on(async {
        let bob = client(&server, "bob", "builder");
        assert!(bob.exists("/", false).await.unwrap().is_some());
        let anonymous = client(&server, "", "");
        let refused = anonymous.exists("/", false).await.unwrap_err();
        let code = Some(ErrorCode::SessionClosedRequireSaslAuth);
        assert_eq!(refused.code(), code);
    });
    let prefix = dir.path().join("opt");
    install(&prefix);
    let shell = |options: &[String]| {
        let mut shell = Command::new(prefix.join("kafka/bin/zookeeper-shell.sh"));
        shell.env("KAFKA_OPTS", options.join(" "));
        shell.args([&server.connect_string(), "ls", "/"]);
        run(shell, b"")
    };
    assert!(!shell(&[]).status.success());
    let listed = shell(&options(dir.path(), "bob", "builder")).success();
    assert!(listed.contains("[zookeeper]"), "{listed}");
    let log = server.process.log();
    assert_eq!(log.matches("it has not logged in").count(), 1, "{log}");
}

#[test]
fn a_failed_login_is_logged_once_and_named_by_zkcli() {
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path()).start_ours();
    let wrong = options(dir.path(), "bob", "destroyer");
    for _ in 0..2 {
        let refused = zkcli(&server, &wrong, &["ls", "/"]);
        let why = "the server refuses the user bob or its password";
        assert!(refused.stderr.contains(why), "{}", refused.stderr);
        assert!(!refused.status.success());
    }
    let part = "failed to SASL authenticate as \"bob\": DIGEST-MD5: the password is wrong";
    wait_until("the reason", || server.process.log().contains(part));
    let log = server.process.log();
    assert_eq!(log.matches(part).count(), 1, "{log}");
    assert!(!log.contains("destroyer") && !log.contains("builder"));
    runtime().block_on(async {
        let client = client(&server, "eve", "pear");
        assert!(client.wait_connected(TEST_TIMEOUT).await.is_err());
        assert_eq!(client.state(), States::AuthFailed);
    });
}

/// Answer to a request, as far as servers have to agree.
#[derive(Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
enum Answer {
    /// the error code, and the beginning of the token
    Reply(i32, Option<String>),
    Closed,
}

/// A connection with a session, on which logins are tried.
struct Try(RawConn);

impl Try {
    fn new(server: &ZkServer) -> Self {
        let mut conn = RawConn::open(server.addr()).unwrap();
        conn.send(&plain_connect(&ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout: 30_000,
            session_id: 0,
            password: Some(&[0; 16]),
            read_only: false,
        }));
        assert_matches!(conn.receive(), Received::Frame(_));
        Self(conn)
    }

    /// Sends a token. Returns the answer, and the server's token.
    fn send(&mut self, token: &[u8]) -> (Answer, Vec<u8>) {
        let body = Some(token).to_vec();
        self.0.send(&frame(1, OpCode::Sasl.code(), &body));
        self.receive()
    }

    fn receive(&mut self) -> (Answer, Vec<u8>) {
        let Received::Frame(frame) = self.0.receive() else {
            return (Answer::Closed, Vec::new());
        };
        let mut reader = Reader::new(&frame);
        let header = ReplyHeader::read(&mut reader).unwrap();
        let token = Option::<&[u8]>::read(&mut reader).unwrap();
        let bytes = token.unwrap_or_default().to_vec();
        let begin = token.map(|token| String::from_utf8_lossy(&token[..token.len().min(8)]).into());
        (Answer::Reply(header.err, begin), bytes)
    }

    fn log_in(&mut self, user: &str, password: &str) -> Vec<Answer> {
        let (first, challenge) = self.send(b"");
        let service = Service::CLIENTS;
        let answer = DigestClient { service }.answer_challenge(&challenge, user, password, "nonce");
        let response = answer.map(|(_, response)| response).unwrap_or_default();
        vec![first, self.send(&response).0]
    }
}

/// Tries all ways in which a login can end.
fn answers(server: &ZkServer) -> Vec<Answer> {
    let mut all = Vec::new();
    let mut good = Try::new(server);
    all.extend(good.log_in("bob", "builder"));
    // a second login, and the end of the connection
    all.push(good.send(b"").0);
    for (user, password) in [("bob", "destroyer"), ("nobody", "builder")] {
        let mut bad = Try::new(server);
        all.extend(bad.log_in(user, password));
        all.push(bad.send(b"").0);
    }
    let mut garbage = Try::new(server);
    garbage.send(b"");
    all.push(garbage.send(b"username=\"bob").0);
    all
}

#[test]
fn a_failed_login_closes_the_connection_or_not() {
    with_apache("logins-zookeeper-3.9.5", |apache| {
        for lines in [
            &[][..],
            &["allowSaslFailedClients=true"],
            &["allowSaslFailedClients=true", "sessionRequireClientSASLAuth=true"],
        ] {
            let configure =
                |dir: &Path| lines.iter().fold(config(dir), |config, line| config.line(line));
            let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let expected = apache.answer(&lines.join(" "), |&java| {
                answers(&configure(dirs[0].path()).start_java(java, "3.9.5"))
            });
            let ours = configure(dirs[1].path()).start_ours();
            assert!(expected.contains(&Answer::Reply(0, Some("rspauth=".to_owned()))));
            assert_eq!(answers(&ours), expected, "{lines:?}");
        }
    });
}

#[test]
fn apaches_clients_log_in() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path()).start_ours();
    let bob = options(dir.path(), "bob", "builder");
    for version in first_or_all(["3.9.5", "3.6.2"]) {
        let options: Vec<&str> = bob.iter().map(String::as_str).collect();
        let peer = format!("zookeeper-{version}");
        let mut main = java.command(&peer, &options, "org.apache.zookeeper.ZooKeeperMain");
        let path = format!("/java-{version}");
        let create = ["create", &path, "data", "auth::cdrwa"];
        main.args(["-server", &server.connect_string()]).args(create);
        run(main, b"").success();
        let acl = zkcli(&server, &bob, &["getAcl", &path]).stdout;
        assert!(acl.contains("'sasl,'bob"), "{acl}");
    }
}

#[test]
fn our_client_logs_in_to_apaches_server() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let server = config(dir.path()).start_java(java, "3.9.5");
    let bob = options(dir.path(), "bob", "builder");
    zkcli(&server, &bob, &["create", "/ours", "data", "auth::cdrwa"]).success();
    let acl = zkcli(&server, &bob, &["getAcl", "/ours"]).stdout;
    assert!(acl.contains("'sasl,'bob"), "{acl}");
    let wrong = options(dir.path(), "bob", "destroyer");
    let refused = zkcli(&server, &wrong, &["ls", "/"]).stderr;
    assert!(refused.contains("refuses the user bob"), "{refused}");
}

#[test]
fn login_is_an_identity_for_protected_roots() {
    let dir = tempfile::tempdir().unwrap();
    let hash = zk_service::auth::digest::generate(Default::default(), "root:secret");
    let server = config(dir.path())
        .line("kafka.protectedRoots=/")
        .line(&format!("DigestAuthenticationProvider.superDigest={hash}"))
        .start_ours();
    let create = ["create", "/brokers"];
    assert!(!zkcli(&server, &[], &create).status.success());
    zkcli(&server, &options(dir.path(), "bob", "builder"), &create).success();

    // A client resumes its session before it logs in. Until then it cannot end that session.
    let mut broker = harness::zk::ZkClient::connect(server.addr(), 30_000).unwrap();
    broker.authenticate("digest", b"root:secret");
    assert_eq!(broker.create("/controller", 1), Ok(0));
    let resumed =
        harness::zk::ZkClient::resume(server.addr(), &broker.ticket(), 30_000, TEST_TIMEOUT);
    let mut resumed = resumed.unwrap();
    assert_eq!(resumed.call(OpCode::CloseSession, &[]).unwrap().0, ErrorCode::NoAuth.code());
    resumed.authenticate("digest", b"root:secret");
    assert_eq!(resumed.call(OpCode::CloseSession, &[]).unwrap().0, 0);
}
