//! Findings that a cluster gets long after its first start.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::certificates::Authority;
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::ZkConfig;
use proto_security::tls::{Connector, Password, Settings, StoreSettings};

use crate::doctor::{assert_contains, doctor};

#[test]
fn new_disk_is_named_with_its_lost_topic_and_its_other_retention() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = |disk: &str, id, line: &str| {
        BrokerConfig::new(&dir.path().join(disk), id, &zookeeper.connect_string(), &[line])
    };
    let (old, other) =
        (config("old", 1, "log.retention.hours=-1"), config("other", 2, "log.retention.ms=-1"));
    let mut broker = old.start();
    RawKafka::connect(old.addr()).unwrap().await_leaders("alone");
    let _other = other.start();
    RawKafka::connect(other.addr()).unwrap().await_leaders("alone");
    // Without a file the doctor would also compare the brokers of other tests.
    let file = dir.path().join("other/server.properties").display().to_string();
    let look = || doctor(&["--config", &file, "--bootstrap-server", &other.bootstrap()]).stdout;
    assert!(!look().contains("[differs]"));
    broker.stop();
    assert!(!look().contains("runs without its records"));

    let new = config("new", 1, "");
    let mut broker = new.start();
    wait_until("the remedy", || look().contains("lost for good: kafka-recover.sh"));
    assert_contains(
        &look(),
        &["alone-0. Broker 1 has the only", "is -1 for broker 2; 604800000 for broker 1"],
    );
    broker.stop();
    let cured = config("new", 1, "lost.partitions.start.empty=true");
    let _broker = cured.start();
    wait_until("a leader", || !look().contains("[leaderless]"));
}

#[test]
fn rights_of_the_service_count_and_not_those_of_the_doctor() {
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let [data, zoo, program] = ["data", "zoo.cfg", "zk-server"].map(|name| dir.path().join(name));
    fs::create_dir(&data).unwrap();
    if chown(&data, Some(60_001), None).is_err() {
        return harness::proc::skipped("only root can act as other users");
    }
    let port = Port::reserve();
    let text = format!(
        "dataDir={}\nclientPort={}\nadmin.enableServer=false\n",
        data.display(),
        port.number()
    );
    fs::write(&zoo, text).unwrap();
    // Other users may not reach the folder of the build.
    let mut copy = Command::new("install");
    copy.arg(binary("zk-server")).arg(&program);
    run(copy, b"").success();
    let set_mode =
        |path: &Path, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    let look = |user| {
        let mut command = Command::new(&program);
        command.arg0("zk-doctor").arg("--config").arg(&zoo).uid(user).gid(user).current_dir("/");
        run(command, b"").stdout
    };
    set_mode(dir.path(), 0o755);
    set_mode(&data, 0o700);
    set_mode(&zoo, 0o600);
    assert_contains(&look(0), &["zoo.cfg, which its next start needs [unreadable]"]);
    set_mode(&zoo, 0o644);
    let found = look(60_002);
    assert!(
        found.lines().any(|line| line.starts_with("warning") && line.ends_with("[rights]")),
        "{found}"
    );
    assert!(!found.contains("[config]") && !found.contains("[unreadable]"), "{found}");
}

/// Sends a request to a port with TLS, and waits for the answer.
fn call_with(key_store: &Path, port: &Port, request: &[u8]) {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let store = |path: &Path| Some(StoreSettings::file(path.display().to_string(), Password::None));
    let (key_store, trust_store) = (store(key_store), store(&key_store.with_file_name("ca.pem")));
    let connector =
        Connector::new("test", Settings { key_store, trust_store, ..Settings::default() }).unwrap();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let stream = tokio::net::TcpStream::connect(port.addr()).await.unwrap();
        let mut stream = connector.connect("localhost", stream).await.unwrap();
        stream.write_all(request).await.unwrap();
        stream.read_u8().await.unwrap();
    });
}

fn get(port: &Port, path: &str) -> String {
    wait_until("the port for HTTP", || std::net::TcpStream::connect(port.addr()).is_ok());
    let (mut stream, mut text) =
        (std::net::TcpStream::connect(port.addr()).unwrap(), String::new());
    write!(stream, "GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn ending_certificates_are_named_until_they_are_renewed() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    let own =
        ca.certify("own", "/CN=own", "DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth", 4);
    let [zk_tls, zk_page, tls, page] = [(); 4].map(|()| Port::reserve());
    let stores = format!(
        "ssl.keyStore.location={}\nssl.trustStore.location={}",
        own.display(),
        ca.path("ca.pem").display()
    );
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}\n{stores}", zk_tls.number()))
        .line(&format!(
            "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={}",
            zk_page.number()
        ))
        .start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let lines = format!(
        "listeners=PLAINTEXT://{},SSL://{}\nssl.client.auth=required\nmetrics.http.port={}\n{}",
        config.addr(),
        tls.addr(),
        page.number(),
        stores.replace("Store.", "store.")
    );
    let file = dir.path().join("b/server.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap() + &lines).unwrap();
    let broker = config.start();
    let call = |store: &Path| {
        call_with(store, &zk_tls, b"srvr");
        call_with(store, &tls, b"\0\0\0\x0a\0\x12\0\0ping\xff\xff");
    };
    let look = || {
        // Without --config, the doctor also reads the files of other tests, which can vanish.
        let own = file.to_str().unwrap();
        let found = doctor(&["--config", own, "--bootstrap-server", &config.bootstrap()]).stdout;
        [get(&zk_page, "/status.json"), get(&page, "/status.json"), found]
    };
    call(&own);
    call(&ca.certify("app", "/CN=app", "", 20));
    wait_until("the warning", || {
        broker.log().contains("the certificate of the client CN=app ends on ")
    });
    let texts = look();
    texts.iter().for_each(|text| assert_contains(text, &["certificates: CN=app expires within 2"]));
    texts[..2].iter().for_each(|text| assert_contains(text, &["of this server expires within"]));
    for metrics in [get(&zk_page, "/commands/monitor"), get(&page, "/metrics")] {
        assert_contains(&metrics, &["tls_client_certificate_days_left"]);
    }
    call(&ca.certify("app", "/CN=app", "", 90));
    wait_until("the end of the findings", || !look().concat().contains("client-cert"));
}
