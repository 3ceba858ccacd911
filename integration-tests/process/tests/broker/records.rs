//! Records through our broker with Apache's own clients of every age: what one writes, all read.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::broker::{BrokerConfig, RawKafka};
use harness::java_or_skip;
use harness::peers::{MEASURED, is_full_run};
use harness::proc::{repo_root, run};
use harness::zk::ZkConfig;

/// The peer that has each version. That of 0.8 has the clients that were written in Scala too.
const CLIENTS: [(&str, &str); 8] = [
    ("0.8.2.1", "kafka-0.8.2.1"),
    ("0.9.0.1", "kafka-clients-0.9.0.1"),
    ("0.10.2.2", "kafka-clients-0.10.2.2"),
    ("0.11.0.3", "kafka-clients-0.11.0.3"),
    ("1.1.1", "kafka-clients-1.1.1"),
    ("2.7.0", "kafka-2.7.0"),
    ("3.9.2", "kafka-clients-3.9.2"),
    ("4.4.0", "kafka-clients-4.4.0"),
];

/// The clients of the default run: one for each format of records.
const DEFAULT_VERSIONS: [&str; 3] = ["0.8.2.1", "0.10.2.2", "4.4.0"];

/// Each of the codecs, with 30 records.
#[test]
fn all_client_versions_read_each_others_records() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let zk = zk.start_ours();
    // some records have timestamps of long ago
    let settings = ["log.retention.ms=-1"];
    let broker = BrokerConfig::new(&dir.path().join("kafka"), 0, &zk.connect_string(), &settings);
    let _process = broker.start();
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    for topic in ["all", "zstd"] {
        client.await_leaders(topic);
    }
    let source = repo_root().join("integration-tests/scenarios/kafka/Codecs.java");
    let mut chosen = CLIENTS.to_vec();
    chosen.retain(|(version, _)| is_full_run() || DEFAULT_VERSIONS.contains(version));
    // `MEASURED` keeps no classes. With those of all versions, that delays the program's end for long.
    let options = [MEASURED, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
    let mut clients = java.program_with("kafka-clients-3.9.2", &options, &source);
    clients.args([broker.bootstrap(), zk.connect_string()]);
    for (version, peer) in &chosen {
        clients.arg(format!("{version}={}", java.class_path(peer)));
    }
    let output = run(clients, b"").success();
    assert!(!output.contains("misses"), "{output}");
    // the ninth producer is Scala's
    let all = (chosen.len() + 1) * 4 * 30;
    for (version, _) in &chosen {
        assert!(output.contains(&format!("{version}: {all}\n")), "{output}");
    }
    chosen.retain(|(version, _)| ["2.7.0", "3.9.2", "4.4.0"].contains(version));
    for (version, _) in &chosen {
        let read = format!("{version} zstd: {}\n", chosen.len() * 30);
        assert!(output.contains(&read), "{output}");
    }
}
