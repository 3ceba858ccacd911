//! Knows whether a load could still find an offset that the coordinator no longer has.
//!
//! An offset has no topic id, neither ours nor one that Apache's broker wrote. So the controller frees the name of a deleted topic
//! only when each possible coordinator has the tombstones of its offsets. Until then it repeats the deletion.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::effect::{AppendId, Record};

/// A group and a partition that it reads.
type Key = (Arc<str>, TopicPartition);

/// The state of one loaded partition of `__consumer_offsets`.
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    pending: HashMap<AppendId, Vec<Key>>,
    /// The keys whose append has failed, so that the log may differ from the memory.
    doubtful: BTreeSet<Key>,
    /// The log offset after the last tombstone.
    end: i64,
}

impl Tombstones {
    pub(super) fn loaded(end: i64) -> Self {
        Self { end, ..Self::default() }
    }

    /// Returns the keys of the offsets that these records remove.
    pub(super) fn keys_of(records: &[Record]) -> Vec<Key> {
        let key = |record: &Record| match record {
            Record::Offset { group, at, value: None } => Some((group.clone(), at.clone())),
            _ => None,
        };
        records.iter().filter_map(key).collect()
    }

    pub(super) fn on_append(&mut self, id: AppendId, keys: Vec<Key>) {
        if !keys.is_empty() {
            self.pending.insert(id, keys);
        }
    }

    pub(super) fn on_appended(&mut self, id: AppendId, result: Result<i64, ErrorCode>) {
        let Some(keys) = self.pending.remove(&id) else { return };
        match result {
            // A replica has a batch either whole or not at all.
            Ok(first_offset) => self.end = self.end.max(first_offset + 1),
            Err(_) => self.doubt(keys),
        }
    }

    pub(super) fn doubt(&mut self, keys: impl IntoIterator<Item = Key>) {
        self.doubtful.extend(keys);
    }

    /// Returns tombstones for the doubtful offsets of deleted partitions.
    pub(super) fn take_doubtful(&mut self, gone: &HashSet<TopicPartition>) -> Vec<Record> {
        let (taken, kept) =
            std::mem::take(&mut self.doubtful).into_iter().partition(|(_, at)| gone.contains(at));
        self.doubtful = kept;
        taken.into_iter().map(|(group, at)| Record::Offset { group, at, value: None }).collect()
    }

    /// Returns the end that a log needs to have no offset of these topics. `None`: a tombstone is not written yet.
    pub(super) fn written_end(&self, topics: &BTreeSet<String>) -> Option<i64> {
        let mut unwritten = self.pending.values().flatten().chain(&self.doubtful);
        (!unwritten.any(|(_, at)| topics.contains(&*at.topic))).then_some(self.end)
    }
}
