//! Full disks and retention. A disk is full as the control thread's look at its free space finds it: writes still succeed.

use broker::names::TopicPartition;
use broker::shard::Partition;

use super::facts::Seen;
use super::plan::{MS, SECOND};
use super::world::{Event, World};
use super::zookeeper::MORNING_MS;

/// Time beyond `retention.ms` in which a full replica deletes its records. It follows its leader's retention, and each of
/// them looks once a second.
const RETAINS_WITHIN: u64 = 6 * SECOND;

/// The room on a machine's disk.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) is_filled: bool,
    pub(super) filled_until: u64,
}

impl World {
    /// `is_alone`: there is no other fault.
    pub(super) fn fill_disk(&mut self, node: usize, until: u64, is_alone: bool) {
        let space = &mut self.nodes[node].space;
        space.is_filled = true;
        space.filled_until = until.max(space.filled_until);
        self.schedule(until, Event::FreeDisk { node });
        if is_alone && self.plan.replicas == 3 {
            let since = self.now;
            self.schedule(since + SECOND, Event::JudgeFullDisk { node, since });
        }
    }

    pub(super) fn free_disk(&mut self, node: usize) {
        let space = &mut self.nodes[node].space;
        if space.is_filled && self.now >= space.filled_until {
            space.is_filled = false;
            self.disturbed_at = self.now;
        }
    }

    /// The control thread's look at the free space, and retention.
    pub(super) fn check_space(&mut self, node: usize) {
        let now_ms = MORNING_MS + (self.now / MS) as i64;
        let expires = self.plan.retention_ms.is_some();
        let Some(process) = self.at(node) else { return };
        if !expires {
            return;
        }
        let mut deleted = 0;
        for partition in process.shard.offsets().into_keys() {
            let retain = move |hosted: &mut Partition| hosted.log.delete_old_segments(now_ms);
            deleted += process.shard.run_on(&partition, retain).unwrap_or(0);
        }
        if deleted > 0 {
            self.coverage.happened("retention deleted segments");
        }
    }

    /// Looks at producers and at the full disk each second, until another fault comes.
    pub(super) fn judge_full_disk(&mut self, node: usize, since: u64) {
        if self.disturbed_at != since {
            return;
        }
        self.schedule(self.now + SECOND, Event::JudgeFullDisk { node, since });
        let producers = self.clients.iter().filter(|client| client.is_producer());
        let producers = producers.map(|client| (client.partition.clone(), client.progress_at));
        for (partition, progress_at) in producers.collect::<Vec<_>>() {
            self.see(&Seen::ProducesBesideFullDisk {
                full: node,
                partition: &partition,
                stalled_for: self.now - progress_at,
            });
        }
        let has_expired = |ms| self.now >= since + ms * MS + RETAINS_WITHIN;
        if !self.plan.retention_ms.is_some_and(has_expired) {
            return;
        }
        for index in 0..self.plan.partitions {
            let partition = TopicPartition::new(self.plan.topic, index);
            let log = self.at(node).and_then(|one| one.shard.log_mut(&partition));
            let bytes = log.map_or(0, |log| log.size());
            self.see(&Seen::RetainsOnFullDisk {
                broker: node,
                partition: &partition,
                bytes,
            });
        }
    }
}
