//! Apache's tools of 4.4 for consumer groups and share groups. They print the same for our broker as for Apache's 4.4 in
//! KRaft mode, whose side is recorded.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, recorded};
use harness::proc::{binary, name_port, repo_root, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use proto::records::{BatchBuilder, BatchOptions};

use crate::kafka_tools_lines::in_one_machine;

/// The two members send no heartbeats while the tools run.
const SETTINGS: [&str; 8] = [
    "group.consumer.session.timeout.ms=600000",
    "group.consumer.max.session.timeout.ms=600000",
    "group.consumer.heartbeat.interval.ms=200",
    "group.consumer.min.heartbeat.interval.ms=200",
    "group.share.session.timeout.ms=600000",
    "group.share.max.session.timeout.ms=600000",
    "group.share.heartbeat.interval.ms=200",
    "group.share.min.heartbeat.interval.ms=200",
];

fn main_class(tool: &str) -> &'static str {
    match tool {
        "kafka-configs" => "org.apache.kafka.tools.ConfigCommand",
        "kafka-console-consumer" => "org.apache.kafka.tools.consumer.ConsoleConsumer",
        "kafka-console-share-consumer" => "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
        "kafka-consumer-groups" => "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
        "kafka-groups" => "org.apache.kafka.tools.GroupsCommand",
        "kafka-share-groups" => "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
        _ => panic!("{tool} is not a known tool"),
    }
}

/// Creates the topic and the members that the command lines expect.
fn prepare(addr: SocketAddr) {
    let mut broker = RawKafka::connect(addr).unwrap();
    broker.call(5, &create_on("t", [vec![0]])).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let mut batch = BatchBuilder::new(BatchOptions::default());
    for value in [b"a", b"b", b"c", b"d", b"e"] {
        let timestamp = i64::try_from(now).unwrap();
        batch.append(timestamp, None, Some(value), std::iter::empty());
    }
    let batch = batch.build().unwrap();
    wait_until("the leader to take records", || {
        broker.append("t", batch.clone()).error_code == ErrorCode::NONE
    });
    let find = FindCoordinatorRequest { key: "readers".into(), ..Default::default() };
    wait_until("a coordinator", || broker.call(2, &find).unwrap().error_code == ErrorCode::NONE);
    let mut reader = ConsumerGroupHeartbeatRequest {
        group_id: "readers".into(),
        member_id: "reader".into(),
        rebalance_timeout_ms: 600_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    wait_until("the reader's partition", || {
        let answer = broker.call(1, &reader).unwrap();
        reader.member_epoch = answer.member_epoch;
        answer.assignment.is_some_and(|one| !one.topic_partitions.is_empty())
    });
    let mut worker = ShareGroupHeartbeatRequest {
        group_id: "workers".into(),
        member_id: "worker".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    wait_until("the worker's partition", || {
        let answer = broker.call(1, &worker).unwrap();
        worker.member_epoch = answer.member_epoch;
        answer.assignment.is_some_and(|one| !one.topic_partitions.is_empty())
    });
}

/// Returns the sorted lines of an output, without traces. Each ends after the class of its last exception, because the
/// brokers' texts differ.
fn compared_lines(text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| !line.starts_with('\t'));
    let lines = lines.map(|line| line.rsplit_once("Exception:").map_or(line, |parts| parts.0));
    let lines = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    let mut lines: Vec<String> = lines.filter(|line| !line.is_empty()).collect();
    lines.sort();
    lines
}

/// Returns each command line with its exit code and its output.
fn run_tools(java: Java, addr: SocketAddr, lines: &[&str]) -> Vec<(String, i32, Vec<String>)> {
    prepare(addr);
    let server = addr.to_string();
    let calls = lines.iter().map(|line| {
        let (tool, args) = line.split_once(' ').unwrap();
        let args = ["--bootstrap-server", &server].into_iter().chain(args.split(' '));
        (main_class(tool), args.collect(), "")
    });
    let outcomes = lines.iter().zip(in_one_machine(java, "kafka-4.4.0", calls));
    let outcomes = outcomes.map(|(line, (code, out, err))| {
        let text = name_port(&format!("{out}\n{err}"), addr.port(), "PORT");
        ((*line).to_owned(), code, compared_lines(&text))
    });
    outcomes.collect()
}

#[test]
fn tools_of_4_4_print_the_same_as_for_apaches_broker() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let script = repo_root().join("integration-tests/scenarios/kafka/lines-4.4.txt");
    let script = std::fs::read_to_string(script).unwrap();
    let lines: Vec<&str> = script.lines().filter(|line| !line.starts_with('#')).collect();
    let questions = [&SETTINGS[..], &lines].concat().join("\n");
    let theirs = recorded("lines-kafka-tools-4.4.0", &questions, |java| {
        let broker = JavaBroker::start_kraft(java, &dir.path().join("theirs"), &SETTINGS);
        run_tools(java, broker.addr(), &lines)
    });
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &SETTINGS);
    let _broker = config.start();
    let ours = run_tools(java, config.addr(), &lines);
    assert_eq!(ours.len(), lines.len());
    let differences = ours.iter().zip(&theirs).filter(|(ours, theirs)| ours != theirs);
    let differences =
        differences.map(|(ours, theirs)| format!("ours   {ours:?}\nJava's {theirs:?}\n"));
    let differences: String = differences.collect();
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn our_list_of_groups_has_the_bytes_of_apaches_tool() {
    const FILTERS: [&str; 9] = [
        "",
        "--consumer",
        "--share",
        "--streams",
        "--group-type Share",
        "--group-type consumer --protocol share",
        "--protocol consumer",
        "--group-type none",
        "--share --protocol share",
    ];

    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &SETTINGS);
    let _broker = config.start();
    prepare(config.addr());

    let lines =
        FILTERS.map(|filter| format!("--bootstrap-server {} --list {filter}", config.addr()));
    let class = main_class("kafka-groups");
    let calls = lines.iter().map(|line| (class, line.split_whitespace().collect(), ""));
    let sorted = |text: &str| text.lines().map(str::to_owned).collect::<BTreeSet<_>>();
    for (line, (code, out, _)) in lines.iter().zip(in_one_machine(java, "kafka-4.4.0", calls)) {
        let mut command = Command::new(binary("kafka-tools"));
        command.arg("kafka-groups").args(line.split_whitespace());
        let ours = run(command, b"");
        assert_eq!(
            (ours.status.code(), sorted(&ours.stdout)),
            (Some(code), sorted(&out)),
            "{line}"
        );
    }
}
