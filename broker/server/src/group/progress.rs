//! Members and committed offsets of all groups at one moment, for metrics. Part of the coordinator's machine.

use std::sync::Arc;

use broker_common::names::TopicPartition;

use super::coordinator::GroupCoordinator;

/// One group, and the offsets that it has committed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) group_id: Arc<str>,
    pub(crate) members: usize,
    pub(crate) committed: Vec<(TopicPartition, i64)>,
}

impl GroupCoordinator {
    /// All groups by name. The offsets of a group come whole, or not at all where `max_offsets` are exceeded.
    pub(crate) fn progress(&self, max_offsets: usize) -> Vec<Progress> {
        let mut groups: Vec<_> = self.groups.values().collect();
        groups.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        let mut room = max_offsets;
        let one = |group: &super::state::Group| {
            // A share group has -1 in partitions whose start is not chosen yet.
            let started = group.offsets.committed.iter().filter(|(_, one)| one.value.offset >= 0);
            let offsets: Vec<_> = started.map(|(at, entry)| (at.clone(), entry)).collect();
            let fits = offsets.len() <= room;
            room -= if fits { offsets.len() } else { 0 };
            let committed = offsets.iter().filter(|_| fits);
            Progress {
                group_id: group.id.clone(),
                members: group.member_count(),
                committed: committed.map(|(at, entry)| (at.clone(), entry.value.offset)).collect(),
            }
        };
        groups.into_iter().map(one).collect()
    }
}
