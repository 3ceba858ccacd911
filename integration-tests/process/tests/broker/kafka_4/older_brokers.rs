//! Kafka 4's groups and Apache's brokers on ZooKeeper: next to ours, and in its place.

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker, broker_count};
use harness::proc::{run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::extensions::CHANGES_TOPIC;
use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;
use proto::kafka::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use proto::records::{BatchBuilder, BatchOptions};

use super::{SETTINGS, program};

const FIRST_FIVE: &str = "[0, 1, 2, 3, 4]";
const SECOND_FIVE: &str = "[5, 6, 7, 8, 9]";
const THIRD_FIVE: &str = "[10, 11, 12, 13, 14]";
const REFUSED: &str = "UnsupportedVersionException";

/// Runs the steps of `ReadFive.java`, and compares the result of each.
#[track_caller]
fn read_five(java: Java, bootstrap: &str, steps: &[(&str, &str)]) {
    let mut command = program(java, "ReadFive", bootstrap);
    command.args(steps.iter().map(|(step, _)| step));
    let output = run(command, b"").success();
    let results = steps.iter().map(|(step, _)| *step).zip(output.lines());
    assert_eq!(results.collect::<Vec<_>>(), steps);
}

/// Creates the topic `t` on broker 0, with 20 records.
fn fill(broker: &mut RawKafka) {
    let created = broker.call(5, &create_on("t", [vec![0]])).unwrap();
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let mut batch = BatchBuilder::new(BatchOptions::default());
    for _ in 0..20 {
        let timestamp = i64::try_from(now).unwrap();
        batch.append(timestamp, None, Some(b"value"), std::iter::empty());
    }
    let batch = batch.build().unwrap();
    wait_until("the leader to take records", || {
        broker.append("t", batch.clone()).error_code == ErrorCode::NONE
    });
}

/// Joins a new group of each kind. Returns the codes and the messages.
fn join_new_groups(broker: &mut RawKafka, name: &str) -> [(ErrorCode, String); 2] {
    let consumer = ConsumerGroupHeartbeatRequest {
        group_id: format!("{name}-consumer").into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let share = ShareGroupHeartbeatRequest {
        group_id: format!("{name}-share").into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec!["t".into()]),
        ..Default::default()
    };
    let consumer = broker.call(1, &consumer).unwrap();
    let share = broker.call(1, &share).unwrap();
    [(consumer.error_code, consumer.error_message), (share.error_code, share.error_message)]
        .map(|(code, message)| (code, message.unwrap_or_default().to_string()))
}

#[test]
fn cluster_with_apaches_broker_refuses_both_protocols_and_names_it() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &SETTINGS);
    let _ours = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    fill(&mut broker);
    // Our broker so coordinates all groups.
    broker.await_leaders("__consumer_offsets");
    let await_joins = |broker: &mut RawKafka, name: &str| {
        wait_until("new groups to be accepted", || {
            let answers = join_new_groups(broker, name);
            answers.iter().all(|(code, _)| *code == ErrorCode::NONE)
        });
    };
    await_joins(&mut broker, "before");

    let folder = dir.path().join("theirs");
    let mut theirs = JavaBroker::start(java, "3.9.2", &folder, 739, &connect, &[]);
    wait_until("both brokers to be known", || broker_count(config.addr()) == Some(2));
    for (code, message) in join_new_groups(&mut broker, "during") {
        assert_eq!(code, ErrorCode::UNSUPPORTED_VERSION, "{message}");
        assert!(message.contains("739"), "{message}");
    }
    let steps = [("consumer:a", REFUSED), ("share:b", REFUSED), ("classic:a", FIRST_FIVE)];
    read_five(java, &config.bootstrap(), &steps);

    theirs.process.stop();
    await_joins(&mut broker, "during");
}

/// Adds members to the group `unchanged`, until it stores each name once and writes only its changes.
fn enlarge_group(config: &BrokerConfig) {
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    for member in 0..3 {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: "unchanged".into(),
            member_id: format!("member-{member}").into(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some((0..100).map(|n| format!("{n:0200}").into()).collect()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        assert_eq!(broker.call(1, &request).unwrap().error_code, ErrorCode::NONE);
    }
    let segment = config.log_dir().join("__consumer_offsets-0/00000000000000000000.log");
    assert!(String::from_utf8_lossy(&std::fs::read(segment).unwrap()).contains(CHANGES_TOPIC));
}

/// The clients of the group `changed` become classic before the broker is replaced. The other groups still have members then.
fn swap_back(version: &str) {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &SETTINGS);
    let mut ours = config.start();
    fill(&mut RawKafka::connect(config.addr()).unwrap());
    let steps = [
        ("consumer:changed", FIRST_FIVE),
        ("classic:changed", SECOND_FIVE),
        ("consumer:unchanged", FIRST_FIVE),
        ("share:queue", FIRST_FIVE),
    ];
    read_five(java, &config.bootstrap(), &steps);
    enlarge_group(&config);
    assert!(ours.stop().success());

    let logs = format!("log.dirs={}", config.log_dir().display());
    let lines = [&SETTINGS[5..], &[&logs]].concat();
    let folder = dir.path().join("theirs");
    let theirs = JavaBroker::start(java, version, &folder, 0, &connect, &lines);
    let request = DescribeGroupsRequest {
        groups: vec!["unchanged".into(), "queue".into()],
        ..Default::default()
    };
    wait_until("Apache's broker to expire the stored members", || {
        let described = RawKafka::connect(theirs.addr()).and_then(|mut raw| raw.call(0, &request));
        described.is_ok_and(|answer| answer.groups.iter().all(|one| one.group_state == "Empty"))
    });
    let steps = [
        ("classic:changed", THIRD_FIVE),
        ("consumer:unchanged", REFUSED),
        ("classic:unchanged", SECOND_FIVE),
        ("classic:queue", SECOND_FIVE),
    ];
    read_five(java, &theirs.bootstrap(), &steps);
}

#[test]
fn classic_consumers_continue_on_apaches_2_7() {
    swap_back("2.7.0");
}

#[test]
#[ignore = "a further version of classic_consumers_continue_on_apaches_2_7"]
fn classic_consumers_continue_on_apaches_3_9() {
    swap_back("3.9.2");
}
