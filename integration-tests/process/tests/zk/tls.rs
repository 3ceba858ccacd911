//! Clients with TLS: ours and Apache's on our server, ours on Apache's.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: writes its files, starts programs"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use harness::certificates::{Authority, openssl};
use harness::java_or_skip;
use harness::peers::first_or_all;
use harness::proc::{Port, TEST_TIMEOUT, binary, run, wait_until};
use harness::zk::{ZkConfig, four_letter};
use proto::zk::ErrorCode;
use proto_client::four_letter::{Limits, send};
use proto_client::zk_client::{ClientConfig, CreateMode, OwnedAcl, ZkClient};
use proto_security::tls::{Connector, HostRule, Password, Settings, StoreSettings};

/// A server with TLS, its authority, and the certificates `server`, `client` and `other`.
struct Secure {
    dir: tempfile::TempDir,
    ca: Authority,
    port: Port,
    config: ZkConfig,
}

impl Secure {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = Authority::new(&dir.path().join("tls"));
        let server = ca.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 99);
        ca.certify("client", "/C=DE/O=lab/CN=client", "DNS:client", 99);
        // Of version 1, as tutorials make them.
        ca.certify("other", "/CN=other", "", 99);
        let port = Port::reserve();
        let config = ZkConfig::new(dir.path())
            .line(&format!("secureClientPort={}", port.number()))
            .line(&format!("ssl.keyStore.location={}", server.display()))
            .line(&format!("ssl.trustStore.location={}", ca.path("ca.pem").display()));
        Self { dir, ca, port, config }
    }

    fn with(mut self, line: &str) -> Self {
        self.config = self.config.line(line);
        self
    }

    fn name(&self) -> String {
        format!("localhost:{}", self.port.number())
    }

    /// The properties of a client with this certificate, as Java spells them.
    fn properties(&self, who: &str) -> Vec<String> {
        let path = |name: &str| self.ca.path(name).display().to_string();
        vec![
            "zookeeper.client.secure=true".to_owned(),
            "zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty".to_owned(),
            format!("zookeeper.ssl.keyStore.location={}", path(&format!("{who}.pem"))),
            format!("zookeeper.ssl.trustStore.location={}", path("ca.pem")),
        ]
    }

    fn settings(&self, who: Option<&str>) -> Settings {
        let file = |name: String| StoreSettings::file(self.ca.path(&name), Password::None);
        Settings {
            key_store: who.map(|who| file(format!("{who}.pem"))),
            trust_store: Some(file("ca.pem".to_owned())),
            ..Settings::default()
        }
    }

    fn client(&self, who: Option<&str>) -> ZkClient {
        connect(&self.name(), self.settings(who))
    }
}

fn connect(to: &str, settings: Settings) -> ZkClient {
    let mut config = ClientConfig::new(to, Duration::from_secs(30));
    config.tls = Some(Arc::new(Connector::new("test", settings).unwrap()));
    ZkClient::connect(config).unwrap().0
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

/// Waits until the client is connected, or has failed to connect for this reason.
async fn failure(client: &ZkClient, part: &str) {
    let begun = std::time::Instant::now();
    while !client.reach().describe_failures().contains(part) {
        let failures = client.reach().describe_failures();
        assert!(begun.elapsed() < TEST_TIMEOUT, "waited for {part:?}: {failures}");
        assert!(!client.state().is_connected(), "it was let in");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn connected(client: &ZkClient) {
    let result = client.wait_connected(TEST_TIMEOUT).await;
    assert!(result.is_ok(), "{result:?}: {}", client.reach().describe_failures());
}

fn zkcli(secure: &Secure, who: &str, command: &[&str]) -> String {
    let file = secure.dir.path().join("client.cfg");
    std::fs::write(&file, secure.properties(who).join("\n")).unwrap();
    let mut program = Command::new(binary("zk-cli"));
    program.env_remove("CLIENT_JVMFLAGS").env_remove("JVMFLAGS");
    program.args(["-server", &secure.name(), "-client-configuration"]);
    program.arg(file).args(command);
    let finished = run(program, b"");
    finished.clone().success();
    // What was created is reported on stderr.
    finished.stdout + &finished.stderr
}

#[test]
fn client_needs_a_certificate_for_its_host_on_request() {
    let verified = "ssl.clientHostnameVerification=true";
    let mut secure = Secure::new().with(verified);
    secure.ca.certify("named", "/CN=named", "DNS:localhost", 9);
    let runtime = runtime();
    for (line, admitted, refused) in [
        (verified, "server", Some("named")),
        ("ssl.allowReverseDnsLookup=true", "named", Some("client")),
        ("ssl.hostnameVerification=false", "client", None),
    ] {
        secure = secure.with(line);
        let server = secure.config.start_ours();
        let _runtime = runtime.enter();
        runtime.block_on(connected(&secure.client(Some(admitted))));
        if let Some(who) = refused {
            let client = secure.client(Some(who));
            wait_until("the refusal", || {
                let log = server.process.log();
                let mut lines = log.lines().filter(|line| line.contains("is not for 127.0.0.1"));
                lines.any(|line| line.contains(&format!("CN={who}")))
            });
            assert!(!client.state().is_connected());
        }
    }
}

#[test]
fn client_accepts_the_address_or_its_name() {
    let secure = Secure::new();
    let runtime = runtime();
    for (host, names, allows_lookups, is_accepted) in [
        ("127.0.0.1", "DNS:localhost", true, true),
        ("localhost", "IP:127.0.0.1", false, true),
        ("127.0.0.1", "DNS:localhost", false, false),
        ("localhost", "DNS:elsewhere.invalid", true, false),
    ] {
        secure.ca.certify("server", "/CN=server", names, 9);
        let _server = secure.config.start_ours();
        let server = format!("{host}:{}", secure.port.number());
        let mut config = ClientConfig::new(&server, Duration::from_secs(30));
        let (settings, rule) = (secure.settings(Some("client")), HostRule::apache(allows_lookups));
        config.tls = Some(Arc::new(Connector::for_zookeeper("test", settings, rule).unwrap()));
        runtime.block_on(async {
            let client = ZkClient::connect(config).unwrap().0;
            match is_accepted {
                true => connected(&client).await,
                false => failure(&client, &format!("CN=server is not for {host}")).await,
            }
        });
    }
}

#[test]
fn clients_connect_with_tls() {
    let secure = Secure::new();
    let server = secure.config.start_ours();
    let runtime = runtime();
    runtime.block_on(async {
        for who in ["client", "other"] {
            let client = secure.client(Some(who));
            connected(&client).await;
            // More than a record, and more than a socket takes at once.
            let data = vec![b'x'; 900_000];
            let path = format!("/{who}");
            let open = [OwnedAcl::OPEN];
            client.create(&path, Some(&data), &open, CreateMode::Persistent).await.unwrap();
            // Replies that wait for each other.
            let reads = (0..20).map(|_| {
                let (client, path) = (client.clone(), path.clone());
                tokio::spawn(async move { client.get_data(&path, false).await })
            });
            for read in reads.collect::<Vec<_>>() {
                assert!(read.await.unwrap().unwrap().0.unwrap() == data);
            }
            client.close().await;
        }
    });
    assert!(zkcli(&secure, "client", &["get", "-s", "/client"]).contains("dataLength = 900000"));
    let conf = server.four_letter("conf");
    assert!(conf.contains(&format!("secureClientPort={}", secure.port.number())), "{conf}");
    assert_eq!(through_openssl(&secure, "ruok"), "imok");
}

/// Answer to a monitor that asks through TLS.
fn through_openssl(secure: &Secure, word: &str) -> String {
    let client = secure.ca.path("client.pem").display().to_string();
    let mut openssl = Command::new("openssl");
    openssl.args([
        "s_client",
        "-quiet",
        "-ign_eof",
        "-connect",
        &secure.name(),
        "-cert",
        &client,
        "-key",
        &client,
    ]);
    openssl.args([
        "-CAfile",
        &secure.ca.path("ca.pem").display().to_string(),
        "-verify_return_error",
    ]);
    run(openssl, word.as_bytes()).success()
}

#[test]
fn apaches_clients_connect_with_tls() {
    let java = java_or_skip!();
    let secure = Secure::new();
    let _server = secure.config.start_ours();
    for version in first_or_all(["3.9.5", "3.6.2"]) {
        let options: Vec<String> =
            secure.properties("client").iter().map(|p| format!("-D{p}")).collect();
        let options: Vec<&str> = options.iter().map(String::as_str).collect();
        let peer = format!("zookeeper-{version}");
        let mut main = java.command(&peer, &options, "org.apache.zookeeper.ZooKeeperMain");
        let path = format!("/java-{version}");
        main.args(["-server", &secure.name(), "create", &path, "data", "auth::cdrwa"]);
        run(main, b"").success();
        let acl = zkcli(&secure, "client", &["getAcl", &path]);
        assert!(acl.contains("'x509,'CN=client,O=lab,C=DE"), "{acl}");
    }
}

#[test]
fn our_client_connects_to_apaches_server_with_tls() {
    let java = java_or_skip!();
    for version in first_or_all(["3.9.5", "3.6.2"]) {
        let mut secure = Secure::new();
        let factory = "org.apache.zookeeper.server.NettyServerCnxnFactory";
        secure.config = secure.config.property("zookeeper.serverCnxnFactory", factory);
        let _server = secure.config.start_java(java, version);
        let acl = ["create", "/ours", "data", "auth::cdrwa"];
        assert!(zkcli(&secure, "client", &acl).contains("Created /ours"));
        let acl = zkcli(&secure, "client", &["getAcl", "/ours"]);
        assert!(acl.contains("'x509,'CN=client,O=lab,C=DE"), "{acl}");
    }
}

#[test]
fn certificates_are_identities_of_access_control_lists() {
    let secure = Secure::new().with("X509AuthenticationProvider.superUser=CN=root");
    secure.ca.certify("root", "/CN=root", "DNS:root", 9);
    let server = secure.config.start_ours();
    runtime().block_on(async {
        let [client, other, root] = ["client", "other", "root"].map(|who| secure.client(Some(who)));
        for client in [&client, &other, &root] {
            connected(client).await;
        }
        let own = [OwnedAcl::new(31, "x509", "CN=client,O=lab,C=DE")];
        client.create("/own", Some(b"1"), &own, CreateMode::Persistent).await.unwrap();
        assert!(client.get_data("/own", false).await.is_ok());
        assert!(root.get_data("/own", false).await.is_ok());
        let refused = other.get_data("/own", false).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::NoAuth));
        let plain = ClientConfig::new(&server.connect_string(), Duration::from_secs(30));
        let (plain, _events) = ZkClient::connect(plain).unwrap();
        let refused = plain.get_data("/own", false).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::NoAuth));
        let no_name = [OwnedAcl::new(31, "x509", "nobody")];
        let refused = client.create("/x", None, &no_name, CreateMode::Persistent).await;
        assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::InvalidAcl));
        let names = client.who_am_i().await.unwrap();
        assert!(
            names.contains(&("x509".to_owned(), "CN=client,O=lab,C=DE".to_owned())),
            "{names:?}"
        );
    });
}

#[test]
fn certificate_is_an_identity_for_protected_roots() {
    let secure = Secure::new().with("kafka.protectedRoots=/").with("ssl.clientAuth=want");
    let _server = secure.config.start_ours();
    runtime().block_on(async {
        for (who, expected) in [(None, Some(ErrorCode::NoAuth)), (Some("client"), None)] {
            let client = secure.client(who);
            connected(&client).await;
            let open = [OwnedAcl::OPEN];
            let created = client.create("/brokers", None, &open, CreateMode::Persistent).await;
            assert_eq!(created.err().and_then(|error| error.code()), expected);
        }
    });
}

#[test]
fn separate_trust_store_decides_which_clients_connect() {
    let java = java_or_skip!();
    for is_ours in [true, false] {
        let mut secure = Secure::new();
        let clients = Authority::new(&secure.dir.path().join("clients"));
        let application = clients.certify("application", "/CN=application", "DNS:app", 9);
        let trusted = clients.path("ca.pem");
        secure = secure
            .with("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory")
            .with(&format!("ssl.server.trustStore.location={}", trusted.display()));
        let _server = if is_ours {
            secure.config.start_ours()
        } else {
            secure.config.start_java(java, "3.10.0")
        };

        // The key store for clients replaces the other one, whose authority the server does not trust.
        let mut properties = secure.properties("client");
        properties
            .push(format!("zookeeper.ssl.client.keyStore.location={}", application.display()));
        let options = Vec::from_iter(properties.iter().map(|property| format!("-D{property}")));
        let mut client = if is_ours {
            let options = Vec::from_iter(options.iter().map(String::as_str));
            java.command("zookeeper-3.10.0", &options, "org.apache.zookeeper.ZooKeeperMain")
        } else {
            Command::new(binary("zk-cli"))
        };
        client.env("CLIENT_JVMFLAGS", options.join(" "));
        client.args(["-server", &secure.name(), "whoami"]);
        let names = run(client, b"").success();
        assert!(names.contains("CN=application"), "{names}");

        let connector = Connector::new("test", secure.settings(Some("client"))).unwrap();
        let port = secure.port.number();
        let asked = send("localhost", port, Some(&connector), "srvr", Limits::ANY_WORD);
        assert_eq!(runtime().block_on(asked).unwrap_or_default(), "");
    }
}

#[test]
fn client_certificates_are_needed_wanted_or_not_asked_for() {
    for (line, without, with_stranger) in [
        ("ssl.clientAuth=need", false, false),
        ("ssl.clientAuth=want", true, false),
        ("ssl.clientAuth=none", true, true),
    ] {
        let secure = Secure::new().with(line);
        let stranger = Authority::new(&secure.dir.path().join("stranger"));
        let pem = stranger.certify("client", "/CN=client", "DNS:client", 9);
        std::fs::copy(pem, secure.ca.path("stranger.pem")).unwrap();
        let server = secure.config.start_ours();
        runtime().block_on(async {
            for (who, is_served, why) in [
                (None, without, "it showed no certificate"),
                (
                    Some("stranger"),
                    with_stranger,
                    "its certificate CN=client was signed by another CN=ca than",
                ),
            ] {
                let client = secure.client(who);
                match is_served {
                    true => connected(&client).await,
                    false => {
                        failure(&client, "").await;
                        wait_until("the reason in the log", || server.process.log().contains(why));
                        assert!(!client.state().is_connected());
                    }
                }
            }
        });
    }
}

#[test]
fn one_port_serves_tls_and_plain_text() {
    let secure = Secure::new().with("secureClientPort").with("client.portUnification=true");
    let server = secure.config.start_ours();
    assert_eq!(four_letter(server.addr(), "ruok"), "imok");
    runtime().block_on(async {
        let to = format!("localhost:{}", server.addr().port());
        let client = connect(&to, secure.settings(Some("client")));
        connected(&client).await;
        let names = client.who_am_i().await.unwrap();
        assert!(names.iter().any(|(scheme, _)| scheme == "x509"), "{names:?}");
        let plain = ClientConfig::new(&server.connect_string(), Duration::from_secs(30));
        let (plain, _events) = ZkClient::connect(plain).unwrap();
        connected(&plain).await;
    });
}

#[test]
fn secure_port_address_is_listened_on() {
    let secure = Secure::new().with("secureClientPortAddress=127.0.0.1");
    let _server = secure.config.start_ours();
    let port = secure.port.number();
    assert!(TcpStream::connect(("127.0.0.1", port)).is_ok());
    assert!(TcpStream::connect(("127.0.0.2", port)).is_err());
}

#[test]
fn protocols_and_cipher_suites_follow_their_keys() {
    let secure = Secure::new()
        .with("ssl.enabledProtocols=TLSv1.2")
        .with("ssl.ciphersuites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_OLD");
    let server = secure.config.start_ours();
    runtime().block_on(async {
        let client = secure.client(Some("client"));
        connected(&client).await;
        let only_13 = Settings { tls12: false, ..secure.settings(Some("client")) };
        let refused = connect(&secure.name(), only_13);
        failure(&refused, "the server refused the connection").await;
        let another = Settings {
            ciphers: vec!["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256".to_owned()],
            tls13: false,
            ..secure.settings(Some("client"))
        };
        let refused = connect(&secure.name(), another);
        failure(&refused, "the server refused the connection").await;
    });
    for why in ["served here, which is TLSv1.2 only", "it offers no cipher suite that is served"] {
        wait_until(why, || server.process.log().contains(why));
    }
}

/// Sends bytes to the port and gives what comes back until the end.
fn exchange(addr: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(addr).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    answer
}

#[test]
fn refused_handshakes_are_logged_once() {
    let secure = Secure::new().with("ssl.handshakeDetectionTimeoutMillis=300");
    let server = secure.config.start_ours();
    let addr = SocketAddr::from(([127, 0, 0, 1], secure.port.number()));
    let count = |part: &str| server.process.log().matches(part).count();
    for _ in 0..3 {
        assert!(exchange(addr, b"ruok").is_empty());
        assert!(exchange(addr, b"GET / HTTP/1.1\r\n\r\n").is_empty());
        // A hello that is cut short, and an invalid one.
        exchange(addr, &[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc]);
        exchange(addr, &[0x16, 3, 1, 0, 4, 1, 0, 0, 0]);
        assert!(exchange(addr, &[0x16, 3, 1]).is_empty());
    }
    for part in ["it sent plain text", "it sent an HTTP request", "it sent nothing for 300ms"] {
        wait_until(part, || count(part) > 0);
        assert_eq!(count(part), 1, "{part}");
    }
    // All others are served meanwhile.
    runtime().block_on(async {
        let silent: Vec<_> = (0..50).map(|_| TcpStream::connect(addr).unwrap()).collect();
        connected(&secure.client(Some("client"))).await;
        drop(silent);
    });
}

#[test]
fn handshakes_over_the_limit_are_closed() {
    let secure = Secure::new()
        .with("netty.server.outstandingHandshake.limit=1")
        .with("ssl.handshakeDetectionTimeoutMillis=60000");
    let server = secure.config.start_ours();
    let addr = SocketAddr::from(([127, 0, 0, 1], secure.port.number()));
    let mut first = TcpStream::connect(addr).unwrap();
    first.write_all(&[0x16]).unwrap();
    wait_until("the first handshake to begin", || {
        let mntr = server.four_letter("mntr");
        mntr.contains("zk_outstanding_tls_handshake\t1")
    });
    wait_until("a second one to be closed", || {
        let mut second = TcpStream::connect(addr).unwrap();
        second.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        matches!(second.read(&mut [0]), Ok(0))
    });
    assert!(server.process.log().contains("too many TLS handshakes are under way"));
    drop(first);
    runtime().block_on(async { connected(&secure.client(Some("client"))).await });
}

/// Replaces the server's certificate, and waits until clients see it.
#[test]
fn changed_certificates_are_read_again() {
    let secure = Secure::new();
    let server = secure.config.start_ours();
    let path = secure.ca.path("server.pem");
    let good = std::fs::read(&path).unwrap();
    std::fs::write(&path, &good[..good.len() / 2]).unwrap();
    let kept = "The certificates that were read before stay in use";
    wait_until("the bad file to be named", || server.process.log().contains(kept));
    let runtime = runtime();
    runtime.block_on(async { connected(&secure.client(Some("client"))).await });
    secure.ca.certify("server", "/CN=renewed", "DNS:localhost", 20);
    let renewed = "new certificate CN=renewed";
    wait_until("the new one to be read", || server.process.log().contains(renewed));
    runtime.block_on(async { connected(&secure.client(Some("client"))).await });
    let ends = "the certificate CN=renewed ends in 19 days";
    wait_until("a warning of its end", || server.process.log().contains(ends));
}

#[test]
fn own_tool_reaches_a_server_that_keeps_its_certificate() {
    let secure = Secure::new().with("ssl.clientAuth=none");
    let server = secure.config.start_ours();
    openssl(
        &secure.dir.path().join("tls"),
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout server.pem -out server.pem -subj /CN=interim",
    );
    wait_until("the refusal", || server.process.log().contains("keeps its former certificate"));

    let mut program = Command::new(binary("zk-server"));
    program.arg("--secure-four-letter-word").arg(secure.config.write()).arg("srvr");
    assert!(run(program, b"").success().contains("Mode: standalone"));
}

fn start_fails(secure: &Secure) -> String {
    let config = secure.config.write();
    let mut server = Command::new(binary("zk-server"));
    server.env_remove("SERVER_JVMFLAGS").env_remove("JVMFLAGS").arg(config);
    let finished = run(server, b"");
    assert!(!finished.status.success());
    format!("{}{}", finished.stdout, finished.stderr)
}

#[test]
fn a_start_with_bad_stores_names_the_file() {
    let secure = Secure::new().with("ssl.keyStore.location=/no/such.jks");
    let output = start_fails(&secure);
    assert!(output.contains("/no/such.jks cannot be read"), "{output}");
    let secure = Secure::new().with("ssl.keyStore.location");
    let output = start_fails(&secure);
    assert!(output.contains("set ssl.keyStore.location"), "{output}");
}

#[test]
fn status_uses_the_clients_stores_if_the_server_refuses_its_own_certificate() {
    let secure = Secure::new();
    let clients = Authority::new(&secure.dir.path().join("clients"));
    let key_store = clients.certify("client", "/CN=client", "DNS:client", 99);
    let secure =
        secure.with(&format!("ssl.trustStore.location={}", clients.path("ca.pem").display()));
    let _server = secure.config.start_ours();

    // The command prefers a port without TLS, so its file has none.
    let lines = [
        format!("dataDir={}", secure.dir.path().display()),
        format!("secureClientPort={}", secure.port.number()),
        format!("ssl.keyStore.location={}", secure.ca.path("server.pem").display()),
        format!("ssl.trustStore.location={}", clients.path("ca.pem").display()),
    ];
    std::fs::write(secure.dir.path().join("status.cfg"), lines.join("\n")).unwrap();
    let status = |flags: &str| {
        let mut command = Command::new(binary("zk-server"));
        command.current_dir(secure.dir.path()).env("CLIENT_JVMFLAGS", flags);
        command.args(["--control", "status", ".", "status.cfg", "pid", "out"]);
        run(command, b"")
    };

    let flags = format!(
        "-Dzookeeper.ssl.keyStore.location={} -Dzookeeper.ssl.trustStore.location={}",
        key_store.display(),
        secure.ca.path("ca.pem").display()
    );
    wait_until("the mode", || status(&flags).stdout.contains("Mode: standalone"));
    assert!(!status("").status.success());
}
