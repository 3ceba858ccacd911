//! Deleted partitions whose offsets a later load may still find: their tombstones have failed, or no coordinator wrote any.
//!
//! An offset has no topic id. So a partition stays here only while this broker knows that it was not created again.

use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use indexmap::IndexMap;

use super::offsets::Offsets;

const MAX_PARTITIONS: usize = 10_000;

/// The time of each deletion, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Deletions(IndexMap<TopicPartition, i64>);

impl Deletions {
    pub(super) fn add(&mut self, gone: impl Iterator<Item = TopicPartition>, wall_ms: i64) {
        self.0.extend(gone.map(|at| (at, wall_ms)));
        self.0.drain(..self.0.len().saturating_sub(MAX_PARTITIONS));
    }

    /// Forgets the partitions that may exist again. The last requests of a former controller may be lost.
    pub(super) fn on_metadata(&mut self, before: &ClusterImage, after: &ClusterImage) {
        let is_same_controller = before.controller_epoch == after.controller_epoch;
        self.0.retain(|at, _| is_same_controller && after.topic(&at.topic).is_none());
    }

    pub(super) fn forget_before(&mut self, wall_ms: i64) {
        self.0.retain(|_, deleted_ms| *deleted_ms >= wall_ms);
    }

    /// Returns the partitions whose offsets were committed before their deletion.
    pub(super) fn find_outdated(&self, offsets: &Offsets) -> Vec<TopicPartition> {
        let outdated = offsets.committed.iter().filter(|(at, entry)| {
            self.0.get(*at).is_some_and(|deleted_ms| entry.value.commit_timestamp <= *deleted_ms)
                && !offsets.is_unstable(at)
        });
        outdated.map(|(at, _)| at.clone()).collect()
    }
}
