//! Compares the answers of Apache's broker and ours to equal requests: offsets by time, producers with and without ids,
//! transactions, retention, groups and their members, configurations, and every version of everything that is served.
//! What differs by its nature (ids by first appearance, ports, folders) is masked. Apache's answers are recorded.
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

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use harness::broker::{
    AS_KAFKA_3_9, BrokerConfig, RETENTION_BY_TIMESTAMPS, RawKafka, asked, metadata,
};
use harness::peers::{Java, JavaBroker, recorded};
use harness::proc::wait_until;
use harness::zk::ZkConfig;
use proto::kafka::messages::api_versions::{ApiVersion, ApiVersionsRequest};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::kafka::{ApiKey, ErrorCode};
use proto::records::{BatchBuilder, BatchOptions};
use serde::{Deserialize, Serialize};

use crate::transcript::Transcript;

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
    notes: Vec<(String, String)>,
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
        let note = [what.into(), format!("{answer:?}")].map(|mut text| {
            for (id, name) in &self.names {
                text = text.replace(id, name);
            }
            text
        });
        self.notes.push(note.into());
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

type Story = fn(&mut Side);

/// Each story finds the broker as the earlier ones have left it.
const STORIES: [(&str, Story); 12] = [
    ("limits", limits::story),
    ("offsets", offsets::story),
    ("producers", producers::story),
    ("keys", keys::story),
    ("retention", retention::story),
    ("groups", groups::story),
    ("transactions", transactions::story),
    ("configs", configs::story),
    ("versions", versions::story),
    ("listed", listed::story),
    ("operators", operators::story),
    ("quotas", quotas::story),
];

fn transcript(addr: SocketAddr, story: Story) -> Transcript {
    let mut side = Side::new(addr);
    story(&mut side);
    assert!(side.notes.len() > 5, "{:?}", side.notes);
    Transcript::new(&side.notes)
}

/// The versions of each API that a broker lists, and those that it was asked in.
#[derive(Serialize, Deserialize)]
struct Versions {
    listed: BTreeMap<i16, RangeInclusive<i16>>,
    asked: BTreeMap<i16, BTreeSet<i16>>,
}

impl Versions {
    fn of(addr: SocketAddr) -> Self {
        let mut broker = RawKafka::connect(addr).unwrap();
        let answer = broker.call(2, &ApiVersionsRequest::default()).unwrap();
        let range = |api: &ApiVersion| (api.api_key, api.min_version..=api.max_version);
        let mut versions =
            Self { listed: answer.api_keys.iter().map(range).collect(), asked: BTreeMap::new() };
        for (key, version) in asked(addr) {
            versions.asked.entry(key).or_default().insert(version);
        }
        versions
    }

    fn was_asked(&self, key: i16, version: i16) -> bool {
        self.asked.get(&key).is_some_and(|all| all.contains(&version))
    }
}

/// Whether a request has no story here: two that brokers send to their controller, and a commit into ZooKeeper.
fn is_left_out(api: i16, version: i16) -> bool {
    let of_brokers = [ApiKey::AlterPartition, ApiKey::AllocateProducerIds];
    of_brokers.iter().any(|key| *key as i16 == api)
        || (api, version) == (ApiKey::OffsetCommit as i16, 0)
}

/// Requests that our broker lists and no test sent to both.
fn never_asked(ours: &Versions, theirs: &Versions) -> Vec<String> {
    let mut missing = Vec::new();
    for (&api, listed) in &ours.listed {
        let of_both = |version| ours.was_asked(api, version) && theirs.was_asked(api, version);
        let versions: Vec<i16> = listed
            .clone()
            .filter(|version| !of_both(*version) && !is_left_out(api, *version))
            .collect();
        if !versions.is_empty() {
            let key = ApiKey::ALL.iter().find(|key| **key as i16 == api);
            missing.push(format!("{key:?} is served and was never asked: v{versions:?}"));
        }
    }
    missing
}

/// Requests that our broker lists in fewer or more versions than Java's.
fn other_versions(ours: &Versions, theirs: &Versions) -> Vec<String> {
    let (ours, theirs) = (&ours.listed, &theirs.listed);
    let all: BTreeSet<i16> = ours.keys().chain(theirs.keys()).copied().collect();
    let differ = all.into_iter().filter(|key| ours.get(key) != theirs.get(key));
    differ
        .map(|key| {
            let (ours, theirs) = (ours.get(&key), theirs.get(&key));
            format!("API {key} is listed in {ours:?}, by Java in {theirs:?}")
        })
        .collect()
}

#[test]
fn the_same_requests_get_the_same_answers() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = |chroot| format!("{}{chroot}", zookeeper.connect_string());
    let settings = [SETTINGS, &limits::SETTINGS].concat();
    let own = [&settings[..], &[AS_KAFKA_3_9, RETENTION_BY_TIMESTAMPS]].concat();
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect("/ours"), &own);
    let _ours = ours.start();
    let (broker, folder) = (OnceCell::new(), dir.path().join("theirs"));
    let apaches = |java: Java| {
        let start = || JavaBroker::start(java, "3.9.2", &folder, 0, &connect("/theirs"), &settings);
        broker.get_or_init(start).addr()
    };
    // The transcripts name their own requests.
    let questions = settings.join("\n");
    let file = |subject: &str| format!("requests-{subject}-kafka-3.9.2");
    let mut wrong = Vec::new();
    for (name, story) in STORIES {
        let theirs = recorded(&file(name), &questions, |java| transcript(apaches(java), story));
        let differences = transcript(ours.addr(), story).differences(&theirs);
        wrong.extend(differences.into_iter().filter(|one| {
            !configs::is_about_key_of_kafka_4(one) && !configs::is_refused_address(one)
        }));
    }
    quotas::await_no_mutation_quota(ours.addr());
    let theirs = recorded(&file("texts"), &questions, |java| texts::ask(apaches(java)));
    wrong.extend(texts::differences(&texts::ask(ours.addr()), &theirs));
    let theirs = recorded(&file("served"), &questions, |java| Versions::of(apaches(java)));
    let ours = Versions::of(ours.addr());
    wrong.extend(never_asked(&ours, &theirs));
    wrong.extend(other_versions(&ours, &theirs));
    let count = wrong.len();
    assert!(wrong.is_empty(), "{count} answers differ:\n{}", wrong.join("\n"));
}
