//! Which partitions of its topic a coordinator owns, and which partition a name belongs to.

use std::collections::HashMap;

use broker_common::ids::LeaderEpoch;
use broker_common::names::partition_for;
use proto::kafka::ErrorCode;

enum Ownership<L> {
    /// with what was read so far
    Loading {
        epoch: LeaderEpoch,
        loading: Box<L>,
    },
    Owned {
        epoch: LeaderEpoch,
        since_ms: u64,
    },
}

pub struct Partitions<L> {
    /// 0 until the topic exists
    count: i32,
    ours: HashMap<i32, Ownership<L>>,
}

impl<L> Default for Partitions<L> {
    fn default() -> Self {
        Self { count: 0, ours: HashMap::new() }
    }
}

impl<L: Default> Partitions<L> {
    pub(crate) fn set_count(&mut self, count: i32) {
        self.count = count;
    }

    /// Returns the partition of a group or transactional id, once the topic exists.
    pub(crate) fn partition_for(&self, name: &str) -> Option<i32> {
        (self.count > 0).then(|| partition_for(name, self.count))
    }

    /// The partition for a name, if this broker is its coordinator.
    pub(crate) fn owned_partition_for(&self, name: &str) -> Result<i32, ErrorCode> {
        let partition = self.partition_for(name).ok_or(ErrorCode::NOT_COORDINATOR)?;
        self.check(partition).map(|_| partition)
    }

    /// The epoch in which this broker is the partition's coordinator.
    pub(crate) fn check(&self, partition: i32) -> Result<LeaderEpoch, ErrorCode> {
        match self.ours.get(&partition) {
            Some(Ownership::Owned { epoch, .. }) => Ok(*epoch),
            Some(Ownership::Loading { .. }) => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            None => Err(ErrorCode::NOT_COORDINATOR),
        }
    }

    pub(crate) fn begin_load(&mut self, partition: i32, epoch: LeaderEpoch) {
        let loading = Box::default();
        self.ours.insert(partition, Ownership::Loading { epoch, loading });
    }

    /// Returns the state that was loaded so far, if a load is running in this epoch.
    pub(crate) fn load_in_progress(
        &mut self,
        partition: i32,
        epoch: LeaderEpoch,
    ) -> Option<&mut L> {
        match self.ours.get_mut(&partition)? {
            Ownership::Loading { epoch: e, loading } if *e == epoch => Some(loading),
            _ => None,
        }
    }

    /// Owns the partition from now on, if it was loaded in this epoch. Gives what was read.
    pub(crate) fn finish_load(
        &mut self,
        partition: i32,
        epoch: LeaderEpoch,
        now_ms: u64,
    ) -> Option<L> {
        self.load_in_progress(partition, epoch)?;
        match self.ours.insert(partition, Ownership::Owned { epoch, since_ms: now_ms })? {
            Ownership::Loading { loading, .. } => Some(*loading),
            Ownership::Owned { .. } => None,
        }
    }

    /// Whether another broker may have coordinated this name within the last `period_ms`.
    pub(crate) fn has_loaded_within(&self, name: &str, period_ms: u64, now_ms: u64) -> bool {
        let ownership = self.partition_for(name).and_then(|partition| self.ours.get(&partition));
        let Some(Ownership::Owned { epoch, since_ms }) = ownership else {
            return false;
        };
        *epoch > LeaderEpoch(0) && now_ms.saturating_sub(*since_ms) < period_ms
    }

    pub(crate) fn remove(&mut self, partition: i32) {
        self.ours.remove(&partition);
    }

    /// The epoch in which this broker owns or loads the partition.
    pub(crate) fn epoch_of(&self, partition: i32) -> Option<LeaderEpoch> {
        self.ours.get(&partition).map(|o| match o {
            Ownership::Loading { epoch, .. } | Ownership::Owned { epoch, .. } => *epoch,
        })
    }

    /// Whether any partition is still being loaded.
    pub(crate) fn is_loading(&self) -> bool {
        let mut ours = self.ours.values();
        ours.any(|o| matches!(o, Ownership::Loading { .. }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_takeover_during_the_period_counts() {
        for (epoch, period_ms, expected) in [(1, 51, true), (1, 50, false), (0, 51, false)] {
            let mut partitions = Partitions::<()>::default();
            partitions.set_count(1);
            partitions.begin_load(0, LeaderEpoch(epoch));
            partitions.finish_load(0, LeaderEpoch(epoch), 100);
            assert_eq!(partitions.has_loaded_within("bank", period_ms, 150), expected);
        }
    }

    #[test]
    fn names_have_the_partitions_that_java_gives_them() {
        // "test".hashCode() is 3556498; "polygenelubricants".hashCode() is Integer.MIN_VALUE.
        assert_eq!(partition_for("test", 50), 48);
        assert_eq!(partition_for("polygenelubricants", 50), 0);
    }
}
