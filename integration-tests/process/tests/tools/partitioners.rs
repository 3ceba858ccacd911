//! The partitioners of the tools that produce.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::proc::{binary, run};
use harness::zk::ZkConfig;

#[test]
fn console_producer_has_the_partitioners_of_kafkas_jar() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let _broker = broker.start();
    let mut client = RawKafka::connect(broker.addr()).unwrap();
    let class =
        |name| format!("partitioner.class=org.apache.kafka.clients.producer.{name}Partitioner");
    // All 60 records have one key. The range is for the partition that gets most of them.
    for (topic, setting, expected) in [
        ("turns", class("RoundRobin"), 20..=20),
        ("keys", class("internals.Default"), 60..=60),
        ("sticky", class("UniformSticky"), 20..=59),
        ("ignored", "partitioner.ignore.keys=true".to_owned(), 20..=59),
        ("keyless", "batch.size=16384 --property null.marker=k".to_owned(), 60..=60),
    ] {
        client.call(5, &create_on(topic, vec![vec![0]; 3])).unwrap();
        client.await_leaders(topic);
        let tool = |line: &str, input: &str| {
            let mut command = Command::new(binary("kafka-tools"));
            command.args(line.split(' '));
            command.args(["--topic", topic, "--bootstrap-server", &broker.bootstrap()]);
            run(command, input.as_bytes()).success()
        };
        let producer =
            "kafka-console-producer --sync --property parse.key=true --producer-property";
        tool(&format!("{producer} {setting}"), &"k\tv\n".repeat(60));
        let ends = tool("kafka-get-offsets", "");
        let most =
            ends.lines().filter_map(|line| line.rsplit(':').next()?.parse::<u32>().ok()).max();
        assert!(expected.contains(&most.unwrap()), "{setting}: {ends}");
    }
}
