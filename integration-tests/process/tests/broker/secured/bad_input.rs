//! Bad input on the secured ports of both services: their memory stays bounded, and other clients continue.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::certificates::Authority;
use harness::proc::{Port, Process, TEST_TIMEOUT, exchange, skipped, wait_until};
use harness::zk::{ZkConfig, frame as zk_frame, plain_connect};
use nix::libc::linger;
use nix::sys::socket::{setsockopt, sockopt};
use proto::jute::Jute;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::{Request, frame};
use proto::zk::OpCode;
use proto::zk::request::ConnectRequest;
use proto_client::zk_client::{ClientConfig, Login, ZkClient};
use proto_security::tls::Connector;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;

use crate::secured::tunnel::{self, Route, password};
use crate::secured::{append, connector, runtime, tool};

const HALF_OPEN: usize = 10_000;
const TOKEN_BYTES: usize = 1_000_000;
/// Growth of memory over all input. Each of the broker's unfinished logins has a task and a buffer.
const MAX_ZOOKEEPER_GROWTH_KB: u64 = 48 << 10;
const MAX_BROKER_GROWTH_KB: u64 = 150 << 10;

/// The first bytes of a client with TLS.
pub(crate) fn client_hello(runtime: &Runtime, tls: &Arc<Connector>) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (addr, tls) = (listener.local_addr().unwrap(), tls.clone());
    runtime.spawn(async move {
        let socket = tokio::net::TcpStream::connect(addr).await.unwrap();
        let _ = tls.connect("localhost", socket).await;
    });
    let (mut client, _) = listener.accept().unwrap();
    let mut header = [0; 5];
    client.read_exact(&mut header).unwrap();
    let mut body = vec![0; usize::from(u16::from_be_bytes([header[3], header[4]]))];
    client.read_exact(&mut body).unwrap();
    [&header[..], &body].concat()
}

fn kafka_frame<R: Request>(request: &R) -> Vec<u8> {
    let frame = frame::encode_request(1, 0, None, request).unwrap();
    frame.into_bytes().unwrap_or_default().to_vec()
}

fn kafka_handshake() -> Vec<u8> {
    kafka_frame(&SaslHandshakeRequest { mechanism: "SCRAM-SHA-256".into(), ..Default::default() })
}

fn kafka_login(token_bytes: usize) -> Vec<u8> {
    let token = SaslAuthenticateRequest {
        auth_bytes: vec![b'n'; token_bytes].into(),
        ..Default::default()
    };
    [kafka_handshake(), kafka_frame(&token)].concat()
}

fn zk_connect() -> Vec<u8> {
    plain_connect(&ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout: 30_000,
        session_id: 0,
        password: Some(&[0; 16]),
        read_only: false,
    })
}

/// Sends a port with TLS cut and damaged hellos, and other protocols. The server has to close each connection.
pub(crate) fn send_bad_hellos(addr: SocketAddr, hello: &[u8]) {
    let cut = (0..hello.len()).step_by(7).map(|end| hello[..end].to_vec());
    let damaged = (0..hello.len()).step_by(5).map(|at| {
        let mut bytes = hello.to_vec();
        bytes[at] ^= 0xff;
        bytes
    });
    for bytes in cut.chain(damaged) {
        let mut socket = TcpStream::connect(addr).unwrap();
        socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let _ = socket.write_all(&bytes);
        let _ = socket.shutdown(Shutdown::Write);
        let end = socket.read_to_end(&mut Vec::new());
        assert!(!end.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock));
    }
    let http = b"GET / HTTP/1.1\r\n\r\n".to_vec();
    for bytes in [http, kafka_handshake(), zk_connect(), vec![0x16; 70_000]] {
        let answer = exchange(addr, &bytes);
        // nothing, or an alert
        assert_matches!(answer[..], [] | [0x15, ..], "{answer:?}");
    }
}

/// Sends bytes behind TLS, and waits until the server closes.
fn exchange_with_tls(runtime: &Runtime, tls: &Connector, addr: SocketAddr, bytes: &[u8]) {
    runtime.block_on(async {
        let socket = tokio::net::TcpStream::connect(addr).await.unwrap();
        let mut stream = tls.connect("127.0.0.1", socket).await.unwrap();
        let exchange = async {
            let _ = stream.write_all(bytes).await;
            let _ = stream.flush().await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        };
        tokio::time::timeout(TEST_TIMEOUT, exchange).await.unwrap();
    });
}

/// Connections that have sent these bytes, or as many of them as their sockets take, and stay silent.
fn hold(addr: SocketAddr, count: usize, bytes: &[u8]) -> Vec<TcpStream> {
    let open = |_| {
        let mut socket = TcpStream::connect(addr).unwrap();
        // a reset at the end frees the port at once for other tests
        let reset = linger { l_onoff: 1, l_linger: 0 };
        setsockopt(&socket, sockopt::Linger, &reset).unwrap();
        let limit = Duration::from_millis(20);
        socket.set_write_timeout(Some(limit)).unwrap();
        let _ = socket.write_all(bytes);
        socket
    };
    (0..count).map(open).collect()
}

/// Checks that the server runs, and that its memory has stayed near `before_kb` at all times.
#[track_caller]
fn assert_bounded(name: &str, process: &mut Process, before_kb: u64, growth_kb: u64) {
    process.assert_running();
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak: u64 = peak.unwrap().trim_end_matches("kB").trim().parse().unwrap();
    let lines = process.log().lines().count();
    println!("{name}: {before_kb} kB before, {peak} kB at most, {lines} lines in its log");
    assert!(peak < before_kb + growth_kb);
    assert!(lines < 1000);
}

/// One test for both services: two floods at a time would need too many files.
#[test]
fn secured_ports_bear_bad_input() {
    let files = proto_runtime::process::limits::raise_open_files().unwrap();
    if files.soft < 16_000 {
        return skipped("a process may open fewer than 16,000 files");
    }
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let store = ca.certify("server", "/CN=server", "IP:127.0.0.1", 99);
    let (runtime, tls) = (runtime(), connector(&ca.path("ca.pem")));
    let hello = client_hello(&runtime, &tls);
    let half_hello = &hello[..hello.len() / 2];

    let jaas = dir.path().join("server.jaas");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    let users = format!("Server {{ {module} required user_app=\"secret\"; }};");
    std::fs::write(&jaas, users).unwrap();
    let secure = Port::reserve();
    let mut zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}", secure.number()))
        .line("secureClientPortAddress=127.0.0.1")
        .line(&format!("ssl.keyStore.location={}", store.display()))
        .line("ssl.clientAuth=none")
        .line("ssl.handshakeDetectionTimeoutMillis=60000")
        .line("clientPortListenBacklog=4096")
        .line("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .property("java.security.auth.login.config", jaas.to_str().unwrap())
        .start_ours();
    let session = || {
        let mut config = ClientConfig::new(&secure.addr().to_string(), Duration::from_secs(40));
        config.tls = Some(tls.clone());
        config.login = Some(Login { user: "app".to_owned(), password: "secret".to_owned() });
        runtime.block_on(async {
            let client = ZkClient::connect(config).unwrap().0;
            client.wait_connected(TEST_TIMEOUT).await.unwrap();
            client
        })
    };
    let read = |client: &ZkClient| {
        let root = runtime.block_on(client.exists("/", false));
        assert!(root.unwrap().is_some());
    };
    let (earlier, before_kb) = (session(), zookeeper.process.resident_kb());
    send_bad_hellos(secure.addr(), &hello);
    exchange(zookeeper.addr(), &hello);
    let token = |bytes: &[u8]| zk_frame(1, OpCode::Sasl.code(), &Some(bytes).to_vec());
    let login = [zk_connect(), token(b""), token(&vec![b'n'; TOKEN_BYTES])].concat();
    exchange_with_tls(&runtime, &tls, secure.addr(), &login);
    let held = hold(secure.addr(), HALF_OPEN, half_hello);
    read(&earlier);
    read(&session());
    // the new client did not wait for the end of the stalled handshakes
    let log = zookeeper.process.log();
    assert!(!log.contains("handshake took longer"), "{log}");
    drop(held);
    assert_bounded("zk-server", &mut zookeeper.process, before_kb, MAX_ZOOKEEPER_GROWTH_KB);

    let connect = zookeeper.connect_string();
    tool(&format!(
        "kafka-configs --zookeeper {connect} --alter --entity-type users --entity-name app --add-config \
         SCRAM-SHA-256=[password={}]",
        password("app")
    ));
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &connect, &[]);
    let [with_tls, without_tls, from] = [(); 3].map(|()| Port::reserve());
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
    let lines = format!(
        "listeners=PLAINTEXT://{},SASL_SSL://{},SASL_PLAINTEXT://{}\nssl.keystore.location={}\n\
         sasl.enabled.mechanisms=SCRAM-SHA-256\nsocket.listen.backlog.size=4096\n\
         listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={module}\n\
         listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config={module}",
        config.addr(),
        with_tls.addr(),
        without_tls.addr(),
        store.display()
    );
    append(&dir.path().join("broker/server.properties"), &lines);
    let mut broker = config.start();
    let (to, login) = (with_tls.addr(), Some((tls.clone(), "app")));
    let _open = tunnel::open(&runtime, from.addr(), Route { to, login });
    let is_served = |client: &mut RawKafka| client.call(7, &metadata("t", false)).is_ok();
    let new_client = || RawKafka::connect(from.addr()).unwrap();
    let mut earlier = new_client();
    assert!(is_served(&mut earlier));
    let before_kb = broker.resident_kb();
    send_bad_hellos(with_tls.addr(), &hello);
    for bytes in [&hello, &zk_connect()] {
        assert!(exchange(without_tls.addr(), bytes).is_empty());
    }
    // over sasl.server.max.receive.size, and within it
    let (over, within) = (kafka_login(TOKEN_BYTES), kafka_login(TOKEN_BYTES / 2));
    for login in [&over, &within] {
        exchange_with_tls(&runtime, &tls, with_tls.addr(), login);
        exchange(without_tls.addr(), login);
    }
    assert!(broker.log().contains("more than sasl.server.max.receive.size"));
    for (addr, count, bytes) in [
        (with_tls.addr(), HALF_OPEN, half_hello),
        (without_tls.addr(), HALF_OPEN, &kafka_handshake()[..]),
        (without_tls.addr(), 250, &within[..within.len() - 1]),
    ] {
        let held = hold(addr, count, bytes);
        assert!(is_served(&mut earlier));
        wait_until("a new client to be served", || is_served(&mut new_client()));
        drop(held);
        // On a busy machine, the memory of two floods would otherwise add up.
        wait_until("the broker to close the connections", || {
            std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).unwrap().count() < 200
        });
    }
    assert_bounded("broker", &mut broker, before_kb, MAX_BROKER_GROWTH_KB);
}
