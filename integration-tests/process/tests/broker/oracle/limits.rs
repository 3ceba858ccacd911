//! Limits on answers, segments and fetch sessions, and the configuration of the offsets topic.

use harness::broker::fetch;
use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::{BatchBuilder, BatchHeader, BatchOptions, Batches};

use super::configs::describe;
use super::{Side, batch};

/// For all stories: none comes near the limits but this.
pub(crate) const SETTINGS: [&str; 5] = [
    "fetch.max.bytes=20000",
    "max.incremental.fetch.session.cache.slots=16",
    "offsets.topic.compression.codec=1",
    "offsets.topic.segment.bytes=2000000",
    "transaction.state.log.segment.bytes=3000000",
];

pub(crate) fn story(side: &mut Side) {
    sessions(side);
    answers(side);
    segments(side);
    offsets_topic(side);
}

/// Number of sessions for twenty readers.
fn sessions(side: &mut Side) {
    side.create("limits-read", 1, &[]);
    let ask = |side: &mut Side, session_id, session_epoch| {
        let request =
            FetchRequest { session_id, session_epoch, max_wait_ms: 0, ..fetch("limits-read", 0) };
        side.broker.call(11, &request).unwrap().session_id
    };
    let mut given: Vec<i32> = (0..20).map(|_| ask(side, 0, 0)).collect();
    given.retain(|id| *id != 0);
    side.note("sessions", given.len());
    for id in given {
        ask(side, id, -1); // ends it
    }
}

/// Number of batches out of ten in one answer.
fn answers(side: &mut Side) {
    side.create("limits-large", 1, &[]);
    for _ in 0..10 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1, None, Some(&[b'x'; 5000]), std::iter::empty());
        side.append("limits-large", builder.build().unwrap());
    }
    for version in [4, 11] {
        let count = headers(side, version, "limits-large").len();
        side.note(format!("batches in v{version}"), count);
    }
}

/// Of the batches in an answer.
fn headers(side: &mut Side, version: i16, topic: &str) -> Vec<BatchHeader> {
    let answer = side.broker.call(version, &fetch(topic, 0)).unwrap();
    let records = answer.responses[0].partitions[0].records.bytes();
    let batches = Batches::new(records.unwrap()).map_while(Result::ok);
    batches.map(|batch| batch.header).collect()
}

/// Where segments begin whose indexes have little room; version 0 of ListOffsets lists them.
fn segments(side: &mut Side) {
    let little = [("segment.index.bytes", "64"), ("index.interval.bytes", "100")];
    side.create("limits-indexed", 1, &little);
    for n in 0..60 {
        let records = batch(BatchOptions::default(), &[1_700_000_000_000 + n; 2]);
        side.append("limits-indexed", records);
    }
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: "limits-indexed".into(),
            partitions: vec![ListOffsetsPartition {
                timestamp: -1,
                max_num_offsets: 100,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let answer = side.broker.call(0, &request).unwrap();
    let offsets = &answer.topics[0].partitions[0].old_style_offsets;
    assert!(offsets.len() > 4, "{offsets:?}");
    side.note("segments", offsets);
}

fn offsets_topic(side: &mut Side) {
    const OFFSETS: &str = "__consumer_offsets";
    side.broker.await_leaders(OFFSETS);
    describe(side, 4, 2, OFFSETS, None);
    let commit = OffsetCommitRequest {
        group_id: "limits".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: "limits-read".into(),
            partitions: vec![OffsetCommitRequestPartition::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_until("a commit", || {
        let answer = side.broker.call(8, &commit).unwrap();
        answer.topics[0].partitions[0].error_code == ErrorCode::NONE
    });
    let batches = headers(side, 11, OFFSETS);
    side.note("codec of offsets", batches[0].compression());
}
