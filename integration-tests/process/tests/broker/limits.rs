//! Effects of many or large requests on a broker and its other clients: large groups, thousands of topics that do not
//! exist, memory that comes back. And what is on the disk when it is acknowledged, and the smallest limits.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use broker_common::config::def::{Status, ValueRule};
use broker_common::config::keys::broker_keys;
use bytes::Bytes;
use harness::broker::{BrokerConfig, Cluster, Load, RawKafka, produce};
use harness::proc::wait_until;
use harness::zk::{Kind, ZkConfig};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use proto::kafka::{ErrorCode, Str};
use proto::records::{BatchBuilder, BatchOptions, Compression};

fn record() -> Bytes {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(1000, None, Some(b"v"), std::iter::empty());
    batch.build().unwrap().into()
}

/// Together they are one record of two megabytes in `__consumer_offsets`.
#[test]
fn a_group_of_two_thousand_members_becomes_stable() {
    const MEMBERS: usize = 2000;
    proto_runtime::process::limits::raise_open_files().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let settings = ["group.initial.rebalance.delay.ms=3000"];
    let connect = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &settings);
    let _broker = config.start();
    let mut first = RawKafka::connect(config.addr()).unwrap();
    first.await_leaders("__consumer_offsets");

    let join = JoinGroupRequest {
        group_id: "large".into(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".into(),
            metadata: vec![7; 500].into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let connect = |_| RawKafka::connect(config.addr()).unwrap();
    let mut members: Vec<RawKafka> = (0..MEMBERS).map(connect).collect();
    for member in &mut members {
        member.send(3, &join).unwrap();
    }
    let answers = members.iter_mut();
    let joined: Vec<_> =
        answers.map(|member| member.receive::<JoinGroupRequest>(3).unwrap()).collect();
    assert!(joined.iter().all(|one| one.error_code == ErrorCode::NONE));
    let leader = joined.iter().find(|one| one.leader == one.member_id);
    let all = &leader.unwrap().members;
    assert_eq!(all.len(), MEMBERS);
    for (member, own) in members.iter_mut().zip(&joined) {
        let is_leader = own.leader == own.member_id;
        let assignments = all.iter().filter(|_| is_leader);
        let sync = SyncGroupRequest {
            group_id: "large".into(),
            generation_id: own.generation_id,
            member_id: own.member_id.clone(),
            assignments: assignments
                .map(|one| SyncGroupRequestAssignment {
                    member_id: one.member_id.clone(),
                    assignment: vec![8; 500].into(),
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        };
        member.send(3, &sync).unwrap();
    }
    for member in &mut members {
        let synced = member.receive::<SyncGroupRequest>(3).unwrap();
        assert_eq!(synced.error_code, ErrorCode::NONE);
        assert_eq!(synced.assignment.len(), 500);
    }
}

fn create_topics(count: usize, num_partitions: i32) -> CreateTopicsRequest {
    let topics = (0..count).map(|number| CreatableTopic {
        name: format!("new-{number}").into(),
        num_partitions,
        replication_factor: 1,
        ..Default::default()
    });
    CreateTopicsRequest { topics: topics.collect(), timeout_ms: 600_000, ..Default::default() }
}

#[test]
fn limit_is_named_in_each_answer_and_once_in_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &["num.partitions=101"]);
    let broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    wait_until("the controller", || {
        client.call(5, &create_topics(1, 1)).unwrap().topics[0].error_code == ErrorCode::NONE
    });

    let mut too_large = create_topics(1, 100_001);
    too_large.topics[0].name = "large".into();
    let refusals = [
        (create_topics(10_001, 1), ErrorCode::POLICY_VIOLATION, "at most 10000 topics"),
        (create_topics(10_000, -1), ErrorCode::POLICY_VIOLATION, "at most 1000000 partitions"),
        (too_large, ErrorCode::INVALID_PARTITIONS, "at most 100000 partitions"),
    ];
    for (request, code, reason) in refusals.iter().chain(&refusals) {
        for topic in client.call(5, request).unwrap().topics {
            assert_eq!(topic.error_code, *code, "{topic:?}");
            assert!(topic.error_message.unwrap().contains(reason));
        }
    }

    let options = BatchOptions { compression: Compression::Zstd, ..BatchOptions::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(1000, None, Some(&vec![0; 129 << 20]), std::iter::empty());
    let request = produce("new-0", 1, batch.build().unwrap());
    for _ in 0..2 {
        let answer =
            client.call(8, &request).unwrap().responses.remove(0).partition_responses.remove(0);
        assert_eq!(answer.error_code, ErrorCode::MESSAGE_TOO_LARGE);
        assert!(answer.error_message.unwrap().contains("may decompress to at most"));
    }

    // The log keeps the order of its lines.
    let mut last = request.clone();
    last.acks = 0;
    client.send(8, &last).unwrap();
    wait_until("the last line", || broker.log().contains("acks=0"));
    let log = broker.log();
    for reason in refusals.iter().map(|(.., reason)| *reason).chain(["may decompress to at most"]) {
        assert_eq!(log.matches(reason).count(), 1, "{reason}: {log}");
    }
}

#[test]
fn topics_that_do_not_exist_are_made_a_few_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &[]);
    let _broker = config.start();
    let names = (0..20_000).map(|n| Str::from(format!("unknown-{n}").as_str()));
    let request = MetadataRequest {
        topics: Some(
            names
                .map(|name| MetadataRequestTopic { name: Some(name), ..Default::default() })
                .collect(),
        ),
        allow_auto_topic_creation: true,
        ..Default::default()
    };
    let mut client = RawKafka::connect(config.addr()).unwrap();
    let answer = client.call(9, &request).unwrap();
    let count = |code| {
        let topics = answer.topics.iter();
        topics.filter(|topic| topic.error_code == code).count()
    };
    assert_eq!(count(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), 19_900);
    assert_eq!(count(ErrorCode::LEADER_NOT_AVAILABLE), 100);
}

/// The broker is started without a script that could set anything.
#[test]
fn memory_of_large_requests_is_given_back() {
    const MAX_KB: u64 = 40_000;
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &[]);
    let broker = config.start();
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.await_leaders("t");
    client.append("t", record());
    let before = broker.resident_kb();
    for megabytes in [95, 95, 30, 20, 10] {
        let mut other = RawKafka::connect(config.addr()).unwrap();
        let answer = other.call(8, &produce("t", -1, vec![0; megabytes << 20]));
        let code = answer.unwrap().responses[0].partition_responses[0].error_code;
        assert_ne!(code, ErrorCode::NONE);
    }
    wait_until("the memory to be given back", || broker.resident_kb() < before + MAX_KB);
}

/// Keys whose smallest legal value asks Apache's broker too to refuse all clients, or to drop what they wrote.
const REFUSING_KEYS: [&str; 17] = [
    "log.message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.difference.max.ms",
    "log.segment.bytes",
    "max.connection.creation.rate",
    "max.connections",
    "max.connections.per.ip",
    "message.max.bytes",
    "group.max.size",
    "offsets.commit.timeout.ms",
    "offsets.topic.segment.bytes",
    "producer.id.expiration.ms",
    "quota.consumer.default",
    "quota.producer.default",
    "reserved.broker.max.id",
    "socket.request.max.bytes",
    "transaction.state.log.segment.bytes",
];

/// Limits without a lower bound in the table of keys, and replicas for the offsets of the killed broker's groups.
const FURTHER_LINES: [&str; 9] = [
    "socket.request.max.bytes=20000",
    "queued.max.request.bytes=20000",
    "socket.receive.buffer.bytes=1",
    "socket.send.buffer.bytes=1",
    "num.replica.fetchers=1",
    "log.segment.bytes=2000",
    "offsets.topic.segment.bytes=2000",
    "offsets.topic.replication.factor=3",
    "log.cleaner.threads=1",
];

#[test]
fn cluster_with_the_smallest_limits_replicates_and_fails_over() {
    let limits = broker_keys().filter(|key| key.status == Status::Effective);
    let smallest = limits.filter_map(|key| match key.valid {
        ValueRule::AtLeast(min) if !REFUSING_KEYS.contains(&key.name) => {
            Some(format!("{}={min}", key.name))
        }
        _ => None,
    });
    let smallest: Vec<String> = smallest.collect();
    assert!(smallest.iter().any(|line| line == "queued.max.requests=1"));
    let lines = smallest.iter().map(String::as_str).chain(FURTHER_LINES);
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &lines.collect::<Vec<_>>());
    cluster.start_all([Kind::Ours; 3]);
    cluster.create("t", &[&[1, 2, 3], &[2, 3, 1]]);
    let load = Load::start(&cluster.addrs(), "t", 2);
    load.wait_for(5);
    cluster.kill(1);
    load.wait_for(5);
    cluster.start(1, Kind::Ours);
    load.finish();
    cluster.wait_in_sync();
}
