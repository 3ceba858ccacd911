//! Compares the answers of Apache's broker and ours to equal requests: offsets by time, producers with and without ids,
//! transactions, retention, groups and their members, configurations, and every version of everything that is served.
//! What differs by its nature (ids by first appearance, ports, folders) is masked.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod configs;
mod groups;
mod keys;
mod limits;
mod listed;
mod offsets;
mod operators;
mod producers;
mod quotas;
mod retention;
mod texts;
mod transactions;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::SocketAddr;

use harness::broker::{BrokerConfig, RawKafka, asked, metadata};
use harness::java_or_skip;
use harness::peers::JavaBroker;
use harness::proc::wait_until;
use harness::zk::ZkConfig;
use proto::kafka::messages::api_versions::{ApiVersion, ApiVersionsRequest};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::kafka::{ApiKey, ErrorCode};
use proto::records::{BatchBuilder, BatchOptions};

/// Both brokers' server.properties, beyond what the helpers write and `limits::SETTINGS`.
const SETTINGS: &[&str] = &[
    "num.partitions=1",
    "offsets.topic.replication.factor=1",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "transaction.state.log.num.partitions=5",
    "group.initial.rebalance.delay.ms=0",
    "delete.topic.enable=true",
    "group.min.session.timeout.ms=100",
    "group.max.session.timeout.ms=60000",
    "group.max.size=3",
    "log.retention.hours=48",
    "log.retention.ms=-1",
    "log.retention.check.interval.ms=1000",
    "log.initial.task.delay.ms=500",
    "offset.metadata.max.bytes=20",
];

/// One broker, and what it answered.
struct Side {
    addr: SocketAddr,
    broker: RawKafka,
    notes: Vec<String>,
    /// what has a name of its own here: member ids, producer ids
    names: BTreeMap<String, String>,
}

impl Side {
    fn new(addr: SocketAddr) -> Self {
        Self {
            addr,
            broker: RawKafka::connect(addr).unwrap(),
            notes: Vec::new(),
            names: BTreeMap::new(),
        }
    }

    fn connect(&self) -> RawKafka {
        RawKafka::connect(self.addr).unwrap()
    }

    /// Gives something a name that is the same on both sides.
    fn name(&mut self, kind: &str, id: &str) {
        if !id.is_empty() && !self.names.contains_key(id) {
            let count = self.names.values().filter(|n| n.starts_with(kind)).count();
            self.names.insert(id.to_owned(), format!("{kind}{count}"));
        }
    }

    /// Notes an answer, or anything else.
    fn note(&mut self, what: impl Into<String>, answer: impl Debug) {
        let mut line = format!("{} => {answer:?}", what.into());
        for (id, name) in &self.names {
            line = line.replace(id, name);
        }
        self.notes.push(line);
    }

    fn create(&mut self, topic: &str, partitions: i32, configs: &[(&str, &str)]) {
        let made = self.try_create(topic, partitions, configs);
        assert_eq!(made, ErrorCode::NONE, "{topic}");
        self.broker.await_leaders(topic);
    }

    fn try_create(&mut self, topic: &str, partitions: i32, configs: &[(&str, &str)]) -> ErrorCode {
        let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some((*value).into()),
            ..Default::default()
        };
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: topic.into(),
                num_partitions: partitions,
                replication_factor: 1,
                configs: configs.iter().map(config).collect(),
                ..Default::default()
            }],
            timeout_ms: 30_000,
            ..Default::default()
        };
        let made = self.broker.call(5, &request).unwrap();
        made.topics[0].error_code
    }

    /// Sends records, which must be taken.
    fn append(&mut self, topic: &str, records: Vec<u8>) {
        wait_until("the leader to take records", || {
            let answer = self.broker.append(topic, records.clone());
            assert!(
                [ErrorCode::NONE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&answer.error_code),
                "{answer:?}"
            );
            answer.error_code == ErrorCode::NONE
        });
    }
}

fn produce(topic: &str, index: i32, acks: i16, records: Vec<u8>) -> ProduceRequest {
    let mut request = harness::broker::produce(topic, acks, records);
    request.topic_data[0].partition_data[0].index = index;
    request
}

/// A batch with a record for each timestamp, each with a key.
fn batch(options: BatchOptions, timestamps: &[i64]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(options);
    for timestamp in timestamps {
        builder.append(*timestamp, Some(b"key"), Some(b"value"), std::iter::empty());
    }
    builder.build().unwrap()
}

/// Differences between the answers, by request.
fn differences(ours: &Side, theirs: &Side) -> Vec<String> {
    assert!(ours.notes.len() > 5, "{:?}", ours.notes);
    let by_question = |side: &Side| {
        let mut answers: BTreeMap<(String, usize), String> = BTreeMap::new();
        let mut asked: BTreeMap<&str, usize> = BTreeMap::new();
        for (what, answer) in side.notes.iter().filter_map(|line| line.split_once(" => ")) {
            let times = asked.entry(what).or_default();
            *times += 1;
            answers.insert((what.to_owned(), *times), answer.to_owned());
        }
        answers
    };
    let (ours, mut theirs) = (by_question(ours), by_question(theirs));
    let mut wrong = Vec::new();
    for ((what, times), answer) in ours {
        let wanted = theirs.remove(&(what.clone(), times)).unwrap_or_default();
        if answer != wanted {
            wrong.push(format!(
                "{what} ({times})\n  ours   {answer}\n  Java's {wanted}"
            ));
        }
    }
    let left = theirs.into_iter();
    wrong.extend(left.map(|((what, times), answer)| {
        format!("{what} ({times})\n  ours   is missing\n  Java's {answer}")
    }));
    wrong
}

/// Requests that our broker lists and no test sent to both.
fn never_asked(ours: SocketAddr, theirs: SocketAddr) -> Vec<String> {
    let served = RawKafka::connect(ours).unwrap();
    let served = { served }.call(3, &ApiVersionsRequest::default()).unwrap();
    let of_both: BTreeSet<_> = asked(ours).intersection(&asked(theirs)).copied().collect();
    let mut missing = Vec::new();
    for api in served.api_keys {
        let versions: Vec<i16> = (api.min_version..=api.max_version)
            .filter(|version| !of_both.contains(&(api.api_key, *version)))
            .collect();
        if !versions.is_empty() {
            let key = ApiKey::ALL.iter().find(|key| **key as i16 == api.api_key);
            missing.push(format!(
                "{key:?} is served and was never asked: v{versions:?}"
            ));
        }
    }
    missing
}

/// Requests that our broker lists in fewer or more versions than Java's.
fn other_versions(ours: SocketAddr, theirs: SocketAddr) -> Vec<String> {
    let served = |addr| {
        let mut broker = RawKafka::connect(addr).unwrap();
        let answer = broker.call(3, &ApiVersionsRequest::default()).unwrap();
        let range = |api: &ApiVersion| (api.api_key, api.min_version..=api.max_version);
        answer.api_keys.iter().map(range).collect()
    };
    let (ours, theirs): (BTreeMap<_, _>, BTreeMap<_, _>) = (served(ours), served(theirs));
    let all: BTreeSet<i16> = ours.keys().chain(theirs.keys()).copied().collect();
    let differ = all
        .into_iter()
        .filter(|key| ours.get(key) != theirs.get(key));
    differ
        .map(|key| {
            let (ours, theirs) = (ours.get(&key), theirs.get(&key));
            format!("API {key} is listed in {ours:?}, by Java in {theirs:?}")
        })
        .collect()
}

#[test]
fn the_same_requests_get_the_same_answers() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = |chroot| format!("{}{chroot}", zookeeper.connect_string());
    let settings = [SETTINGS, &limits::SETTINGS].concat();
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect("/ours"), &settings);
    let _ours = ours.start();
    let theirs = dir.path().join("theirs");
    let theirs = JavaBroker::start(java, "3.9.2", &theirs, 0, &connect("/theirs"), &settings);
    let mut wrong = Vec::new();
    for story in [
        limits::story,
        offsets::story,
        producers::story,
        keys::story,
        retention::story,
        groups::story,
        transactions::story,
        configs::story,
        versions::story,
        listed::story,
        operators::story,
        quotas::story,
    ] {
        let (mut ours, mut theirs) = (Side::new(ours.addr()), Side::new(theirs.addr()));
        story(&mut theirs);
        story(&mut ours);
        wrong.extend(differences(&ours, &theirs));
    }
    let mut sides = (Side::new(ours.addr()), Side::new(theirs.addr()));
    wrong.extend(texts::differences(&mut sides.0, &mut sides.1));
    wrong.extend(never_asked(ours.addr(), theirs.addr()));
    wrong.extend(other_versions(ours.addr(), theirs.addr()));
    let count = wrong.len();
    assert!(
        wrong.is_empty(),
        "{count} answers differ:\n{}",
        wrong.join("\n")
    );
}
