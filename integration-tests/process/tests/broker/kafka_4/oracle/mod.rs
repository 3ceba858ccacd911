//! Compares the answers of Apache's 4.4 in KRaft mode and ours to equal requests. Apache's answers are recorded.
//!
//! Codes and all fields that clients act on are compared. The texts of errors are not, nor the numbers of epochs, nor which
//! of several equal partitions an assignor chooses.

mod acls;
mod configs;
mod consumers;
mod delivery;
mod late_settings;
mod offsets;
mod shares;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::peers::{Java, JavaBroker, recorded};
use harness::proc::wait_until;
use harness::zk::ZkConfig;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::list_groups::ListGroupsRequest;
use proto::kafka::{ErrorCode, Request, Str, Uuid};
use proto::records::{BatchBuilder, BatchOptions};

use crate::transcript::Transcript;

/// Both brokers' server.properties, after `super::SETTINGS`. No session and no lock ends by itself.
const SETTINGS: [&str; 12] = [
    "allow.everyone.if.no.acl.found=true",
    "auto.create.topics.enable=false",
    "group.consumer.max.size=3",
    "group.consumer.session.timeout.ms=600000",
    "group.consumer.max.session.timeout.ms=600000",
    "group.share.max.size=3",
    "group.share.session.timeout.ms=600000",
    "group.share.max.session.timeout.ms=600000",
    "group.share.max.share.sessions=3",
    "group.share.record.lock.duration.ms=60000",
    "group.share.partition.max.record.locks=100",
    "group.share.delivery.count.limit=3",
];
const OUR_SETTINGS: [&str; 1] = ["authorizer.class.name=kafka.security.authorizer.AclAuthorizer"];
/// Apache's broker so assigns before it answers.
const APACHES_SETTINGS: [&str; 5] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "group.consumer.assignment.interval.ms=0",
    "group.consumer.assignor.offload.enable=false",
    "group.share.assignment.interval.ms=0",
    "group.share.assignor.offload.enable=false",
];

/// Questions that this broker answers differently on purpose, with its answer.
#[rustfmt::skip]
const DIFFERENCES: &[(&str, &str)] = &[
    // GROUP_ID_NOT_FOUND ends librdkafka's consumer. With this code it joins again.
    ("consumer, epoch 5 in a missing group", "UNKNOWN_MEMBER_ID(25)"),
    ("consumer, leave of a missing group", "UNKNOWN_MEMBER_ID(25)"),
    ("share, epoch 5 in a missing group", "UNKNOWN_MEMBER_ID(25)"),
    ("share, leave of a missing group", "UNKNOWN_MEMBER_ID(25)"),
    // A new epoch always has its assignment with it, because an earlier answer may have been lost.
    ("a has revoked", "(higher epoch, true, Some(200), Some({four: 2}))"),
    ("a repeats that after a lost answer", "(higher epoch, true, Some(200), Some({four: 2}))"),
    ("b chooses range", "(higher epoch, true, Some(200), Some({four: 4}))"),
    ("b has revoked all", "(higher epoch, true, Some(200), Some({}))"),
    // The group becomes classic with the next heartbeat of a classic member.
    (
        "after the last new member: ConsumerGroupDescribe v1",
        "(Assigning, uniform, false, [((None, None, None, tests, /127.0.0.1), ([four], Some()), ([(four, 2)], [(four, 2)]), false, 0)])",
    ),
    // Apache's 3.9 answers so, and its clients must see no change.
    ("OffsetCommit v9, member of a missing group", "ILLEGAL_GENERATION(22)"),
    // Only STALE_MEMBER_EPOCH needs version 9.
    ("OffsetCommit v8, own partition", "NONE(0)"),
    // Apache's broker fails with UNKNOWN_SERVER_ERROR for the whole request.
    ("ShareFetch, unknown topic id", "NONE(0) [UNKNOWN_TOPIC_ID(100), NONE(0)]"),
];

type Story = fn(&mut Side);

const STORIES: [(&str, Story); 7] = [
    ("versions", versions),
    ("consumers", consumers::story),
    ("offsets", offsets::story),
    ("configs", configs::story),
    ("shares", shares::story),
    ("delivery", delivery::story),
    ("acls", acls::story),
];

/// One broker, and what it answered.
struct Side {
    addr: SocketAddr,
    broker: RawKafka,
    notes: Vec<(String, String)>,
    topics: BTreeMap<Uuid, String>,
}

impl Side {
    fn new(addr: SocketAddr) -> Self {
        let mut side = Self {
            addr,
            broker: RawKafka::connect(addr).unwrap(),
            notes: Vec::new(),
            topics: BTreeMap::new(),
        };
        offsets::await_coordinator(&mut side);
        side
    }

    fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.broker.call(version, request).unwrap()
    }

    fn note(&mut self, question: impl Into<String>, answer: impl Debug) {
        let answer = format!("{answer:?}").replace(['"', '\\'], "");
        self.notes.push((question.into(), answer));
    }

    fn create(&mut self, topic: &str, partitions: usize) -> Uuid {
        let request = create_on(topic, vec![vec![0]; partitions]);
        wait_until("the deletion of a former topic to end", || {
            let code = self.call(5, &request).topics[0].error_code;
            assert!(code.is_none() || code == ErrorCode::TOPIC_ALREADY_EXISTS, "{topic}: {code}");
            code.is_none()
        });
        self.broker.await_leaders(topic);
        let id = self.call(12, &metadata(topic, false)).topics[0].topic_id;
        self.topics.insert(id, topic.to_owned());
        id
    }

    fn delete(&mut self, topic: &str) {
        let request = DeleteTopicsRequest {
            topic_names: vec![topic.into()],
            timeout_ms: 60_000,
            ..Default::default()
        };
        let deleted = self.call(5, &request);
        assert_eq!(deleted.responses[0].error_code, ErrorCode::NONE);
    }

    /// Appends a batch to partition 0.
    fn append(&mut self, topic: &str, records: usize) {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for _ in 0..records {
            let timestamp = i64::try_from(now).unwrap();
            batch.append(timestamp, None, Some(b"value"), std::iter::empty());
        }
        let batch = batch.build().unwrap();
        wait_until("the leader to take records", || {
            self.broker.append(topic, batch.clone()).error_code == ErrorCode::NONE
        });
    }

    /// Returns the number of partitions of each topic.
    fn count<'a>(
        &self,
        topics: impl IntoIterator<Item = (Uuid, &'a Vec<i32>)>,
    ) -> BTreeMap<String, usize> {
        let name = |id| self.topics.get(&id).cloned().unwrap_or_default();
        let topics = topics.into_iter();
        topics.map(|(id, all)| (name(id), all.len())).collect()
    }

    /// Notes the entry of a group in ListGroups with these types.
    fn note_listed(&mut self, question: &str, group: &str, types: &[&str]) {
        let request = ListGroupsRequest { types_filter: texts(types), ..Default::default() };
        let listed = self.call(5, &request).groups;
        let found = listed.iter().find(|one| one.group_id.as_str() == group);
        let found = found.map(|one| (&one.protocol_type, &one.group_state, &one.group_type));
        self.note(format!("{question}: listed among {types:?}"), found);
    }

    fn note_deletion(&mut self, question: &str, group: &str) {
        let request = DeleteGroupsRequest { groups_names: texts(&[group]), ..Default::default() };
        let code = self.call(2, &request).results[0].error_code;
        self.note(format!("{question}: DeleteGroups"), code);
    }
}

fn texts(all: &[&str]) -> Vec<Str> {
    all.iter().map(|one| Str::from(*one)).collect()
}

/// Describes the epoch in an answer by the one in the request.
fn describe_epoch(sent: i32, answered: i32) -> String {
    match answered {
        ..=0 => format!("epoch {answered}"),
        _ if answered == sent => "same epoch".to_owned(),
        _ if answered > sent => "higher epoch".to_owned(),
        _ => "lower epoch".to_owned(),
    }
}

fn versions(side: &mut Side) {
    let listed = side.call(2, &ApiVersionsRequest::default()).api_keys;
    for key in [68, 69, 76, 77, 78, 79, 84, 85, 90, 91, 92] {
        let api = listed.iter().find(|api| api.api_key == key);
        let api = api.unwrap_or_else(|| panic!("API {key} is not listed"));
        let versions = api.min_version..=api.max_version;
        side.note(format!("versions of API {key}"), versions);
    }
}

fn transcript(addr: SocketAddr, story: Story) -> Transcript {
    let mut side = Side::new(addr);
    story(&mut side);
    Transcript::new(&side.notes)
}

#[test]
fn same_requests_get_the_answers_of_kafka_4_4() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let settings = |own: &[&'static str]| [&super::SETTINGS[..], &SETTINGS, own].concat();
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &settings(&OUR_SETTINGS));
    let (broker, folder) = (OnceCell::new(), dir.path().join("theirs"));
    let lines = settings(&APACHES_SETTINGS);
    let apaches = |java: Java| {
        let start = || JavaBroker::start_kraft(java, &folder, &lines);
        broker.get_or_init(start).addr()
    };
    let theirs = STORIES.map(|(name, story)| {
        let file = format!("requests-{name}-kafka-4.4.0");
        recorded(&file, &lines.join("\n"), |java| transcript(apaches(java), story))
    });
    let _ours = ours.start();
    let mut wrong = Vec::new();
    for ((_, story), theirs) in STORIES.iter().zip(&theirs) {
        wrong.extend(transcript(ours.addr(), *story).differences(theirs));
    }
    for (question, answer) in DIFFERENCES {
        let expected = format!("{question}\n  ours   {answer}\n");
        match wrong.iter().position(|one| one.starts_with(&expected)) {
            Some(at) => drop(wrong.remove(at)),
            None => wrong.push(format!("this difference is missing: {expected}")),
        }
    }
    let count = wrong.len();
    assert!(wrong.is_empty(), "{count} answers differ:\n{}", wrong.join("\n"));
}
