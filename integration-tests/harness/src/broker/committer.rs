//! One that commits offsets without being a member of its group, and looks each time whether they are kept.
#![allow(clippy::disallowed_methods, reason = "drives real brokers")]

use std::sync::atomic::{AtomicBool, Ordering};

use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic};

use super::client::{Client, TIMEOUT};
use super::writer::PAUSE;
use crate::proc::pace_load;
use crate::progress::Progress;

/// The committed offsets of some partitions are asked for.
pub(super) fn committed_of(group: &str, topic: &str, partitions: &[i32]) -> OffsetFetchRequest {
    OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: topic.into(),
            partition_indexes: partitions.to_vec(),
            ..Default::default()
        }]),
        ..Default::default()
    }
}

/// A commit by a client that is not a group member.
pub(super) fn commit(
    group: &str,
    topic: &str,
    offsets: impl IntoIterator<Item = (i32, i64)>,
) -> OffsetCommitRequest {
    let offsets = offsets.into_iter();
    let partitions = offsets.map(|(partition_index, committed_offset)| {
        // the rest as a client has it that knows no leader epochs
        OffsetCommitRequestPartition { partition_index, committed_offset, ..Default::default() }
    });
    OffsetCommitRequest {
        group_id: group.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: partitions.collect(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

const GROUP: &str = "alone";

pub(super) struct Committer {
    client: Client,
    topic: String,
    coordinator: Option<i32>,
    acknowledged: i64,
    attempted: i64,
}

impl Committer {
    pub(super) fn new(client: Client, topic: &str) -> Self {
        Self { client, topic: topic.to_owned(), coordinator: None, acknowledged: -1, attempted: -1 }
    }

    pub(super) fn run(mut self, stop: &AtomicBool, progress: &Progress) {
        loop {
            match self.turn() {
                Some(()) if stop.load(Ordering::Acquire) => return,
                Some(()) => progress.acknowledged(),
                None => self.coordinator = None,
            }
            pace_load(PAUSE);
        }
    }

    /// `None`: to be tried again.
    fn turn(&mut self) -> Option<()> {
        let coordinator = match self.coordinator {
            Some(coordinator) => coordinator,
            None => *self.coordinator.insert(self.client.coordinator(GROUP).ok()?),
        };
        let request = committed_of(GROUP, &self.topic, &[0]);
        let answer = self.client.call(coordinator, 5, &request, TIMEOUT).ok()?;
        let codes = [
            answer.error_code,
            answer.topics.first().map_or(ErrorCode::NONE, |topic| topic.partitions[0].error_code),
        ];
        if !codes.iter().all(|code| is_done(*code)) {
            return None;
        }
        let found = answer.topics[0].partitions[0].committed_offset;
        let possible = self.acknowledged..=self.attempted;
        assert!(
            possible.contains(&found),
            "broker {coordinator} has the committed offset {found}, not one of {possible:?}"
        );
        self.attempted += 1;
        let request = commit(GROUP, &self.topic, [(0, self.attempted)]);
        let answer = self.client.call(coordinator, 6, &request, TIMEOUT).ok()?;
        is_done(answer.topics[0].partitions[0].error_code).then(|| {
            self.acknowledged = self.attempted;
        })
    }
}

/// Not yet, where it may be tried again.
#[track_caller]
fn is_done(code: ErrorCode) -> bool {
    assert!(code == ErrorCode::NONE || code.is_retriable(), "a commit is answered with {code}");
    code == ErrorCode::NONE
}
