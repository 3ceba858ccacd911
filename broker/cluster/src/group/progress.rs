//! Members and committed offsets of all groups at one moment, for metrics. Part of the coordinator's machine.

use std::cmp::Reverse;
use std::sync::Arc;

use broker_common::names::TopicPartition;

use super::coordinator::GroupCoordinator;

/// One group, and the offsets that it has committed.
#[derive(Debug, PartialEq, Eq)]
pub struct Progress {
    pub group_id: Arc<str>,
    pub members: usize,
    /// `None`: the offsets exceed the limit
    pub committed: Option<Vec<(TopicPartition, i64)>>,
}

impl GroupCoordinator {
    /// Returns all groups: first those with members, then the others from the latest commit to the oldest.
    /// The offsets of a group come whole, or not at all where `max_offsets` are exceeded.
    pub fn progress(&self, max_offsets: usize) -> Vec<Progress> {
        let mut groups: Vec<_> = self.groups.values().collect();
        groups.sort_by_cached_key(|group| {
            let commits = group.offsets.committed.values().map(|one| one.value.commit_timestamp);
            let active_ms = if group.member_count() > 0 { Some(i64::MAX) } else { commits.max() };
            (Reverse(active_ms), group.id.clone())
        });

        let mut room = max_offsets;
        let one = |group: &super::state::Group| {
            // A share group has -1 in partitions whose start is not chosen yet.
            let started = group.offsets.committed.iter().filter(|(_, one)| one.value.offset >= 0);
            let offsets: Vec<_> = started.map(|(at, entry)| (at.clone(), entry)).collect();
            let fits = offsets.len() <= room;
            room -= if fits { offsets.len() } else { 0 };
            let committed = offsets.iter().map(|(at, entry)| (at.clone(), entry.value.offset));
            Progress {
                group_id: group.id.clone(),
                members: group.member_count(),
                committed: fits.then(|| committed.collect()),
            }
        };
        groups.into_iter().map(one).collect()
    }
}
