//! Kafka 4's consumer groups and share groups, judged by Apache's 4.4: its clients, and the answers of its broker.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod clients;
mod older_brokers;
mod oracle;

use std::process::Command;

use harness::peers::Java;
use harness::proc::repo_root;

/// Settings that make rebalances quick, and that allow short locks and transactions on one broker.
const SETTINGS: [&str; 9] = [
    "group.consumer.heartbeat.interval.ms=200",
    "group.consumer.min.heartbeat.interval.ms=200",
    "group.share.heartbeat.interval.ms=200",
    "group.share.min.heartbeat.interval.ms=200",
    "group.share.min.record.lock.duration.ms=1000",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
];

/// Returns the command of a program in `scenarios/kafka`, with the clients of 4.4.
fn program(java: Java, name: &str, bootstrap: &str) -> Command {
    let source = repo_root().join(format!("integration-tests/scenarios/kafka/{name}.java"));
    let mut command = java.program("kafka-clients-4.4.0", &source);
    command.arg(bootstrap);
    command
}
