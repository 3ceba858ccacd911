//! Tools whose settings name no trust store.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::BrokerConfig;
use harness::certificates::Authority;
use harness::proc::{Port, behind, binary, run, skipped};
use harness::zk::ZkConfig;

#[test]
fn tools_trust_the_store_of_java_or_else_the_systems() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("own"));
    Authority::new(&dir.path().join("other"));
    let key = authority.certify("server", "/CN=server", "IP:127.0.0.1", 90);
    let (zk_port, kafka_port) = (Port::reserve(), Port::reserve());
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}", zk_port.number()))
        .line("secureClientPortAddress=127.0.0.1")
        .line(&format!("ssl.keyStore.location={}", key.display()))
        .line("ssl.clientAuth=none")
        .start_ours();
    let broker = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let lines = std::fs::read_to_string(dir.path().join("b/server.properties")).unwrap();
    let listeners = format!("listeners=PLAINTEXT://{},SSL://{}", broker.addr(), kafka_port.addr());
    let store = format!("ssl.keystore.type=PEM\nssl.keystore.location={}", key.display());
    write(
        "b/server.properties",
        &format!("{lines}\n{listeners}\nadvertised.{listeners}\n{store}\n"),
    );
    let _broker = broker.start();

    write("client", "security.protocol=SSL");
    write("strict", "security.protocol=SSL\nssl.truststore.location=other/ca.pem");
    write("secure", "zookeeper.client.secure=true\nzookeeper.ssl.client.enable=true");
    let tool = |line: &str, options: &str| {
        let mut words = line.split(' ');
        let mut command = Command::new(binary(words.next().unwrap()));
        command.args(words).current_dir(dir.path());
        command.env("KAFKA_OPTS", options).env("CLIENT_JVMFLAGS", options);
        command
    };
    let (topics, zk) = ("kafka-tools kafka-topics --list", zk_port.addr());
    let list =
        |file| format!("{topics} --bootstrap-server {} --command-config {file}", kafka_port.addr());
    let configs = "kafka-tools kafka-configs --describe --entity-type users";
    let lines = [
        list("client"),
        format!("{configs} --zookeeper {zk} --zk-tls-config-file secure"),
        format!("zk-cli -server {zk} -client-configuration secure ls /"),
    ];
    let own = "-Djavax.net.ssl.trustStore=own/ca.pem";
    for line in &lines {
        run(tool(line, own), b"").success();
    }
    for command in [tool(&list("strict"), own), tool(&list("client"), "")] {
        assert_eq!(run(command, b"").status.code(), Some(1));
    }

    let with_system_store = |command: Command| {
        let script = "mount --bind own/ca.pem /etc/ssl/certs/ca-certificates.crt && exec \"$@\"";
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", script, "sh"]).current_dir(dir.path());
        run(behind(unshare, &command), b"")
    };
    if !with_system_store(Command::new("true")).status.success() {
        return skipped("this user cannot mount a file over the system's authorities");
    }
    for line in &lines {
        with_system_store(tool(line, "")).success();
    }
    let other = tool(&lines[0], "-Djavax.net.ssl.trustStore=other/ca.pem");
    assert_eq!(with_system_store(other).status.code(), Some(1));
}
