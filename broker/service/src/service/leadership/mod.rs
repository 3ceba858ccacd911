//! The right to lead, and what a leader does with its ISR.
//!
//! | file | what |
//! | --- | --- |
//! | `shared_lease`, `broker_watch` | this broker's lease, and the watch on another broker's |
//! | `isr/` | ISR changes of leaders here, sent to the controller, and their log lines |
//! | `full_disk` | replicas on a full disk leave their ISRs |
//! | `overlap` | whether several batches of a producer may wait for their answers |

pub mod broker_watch;
pub mod full_disk;
pub mod isr;
pub mod overlap;
pub mod shared_lease;

use std::sync::Arc;

use broker_common::ids::BrokerId;
use broker_storage::metadata::{MetadataCache, PartitionImage};

use self::shared_lease::SharedLease;

/// Returns a topic's `min.insync.replicas`.
type MinIsr = Box<dyn Fn(&str) -> usize + Send + Sync>;

/// Judges by the lease and the metadata whether this broker may act as a leader.
pub struct Leadership {
    pub id: i32,
    pub lease: Arc<SharedLease>,
    pub metadata: Arc<MetadataCache>,
    pub min_isr: MinIsr,
}

impl Leadership {
    /// Whether this broker can be sure that no other has replaced it as the partition's leader.
    pub fn may_lead(&self, topic: &str, partition: &PartitionImage) -> bool {
        if self.lease.is_valid() {
            return true;
        }

        let min_isr = (self.min_isr)(topic);
        self.lease
            .with(|lease, now| lease.may_lead(BrokerId(self.id), topic, partition, min_isr, now))
    }

    /// As [`Self::may_lead`], for a partition by its index.
    pub fn may_acknowledge(&self, topic: &str, index: i32) -> bool {
        if self.lease.is_valid() {
            return true;
        }
        let image = self.metadata.load();
        let partition = image.partition(topic, index);
        partition.is_some_and(|p| p.leader == self.id && self.may_lead(topic, p))
    }

    /// As [`Self::may_lead`], for all partitions that are led here.
    pub(crate) fn may_lead_all(&self) -> bool {
        let image = self.metadata.load();
        image.topics.keys().all(|topic| self.may_coordinate(topic))
    }

    /// As `may_lead`, for all partitions of a coordinator's topic that are led here.
    pub fn may_coordinate(&self, topic: &str) -> bool {
        if self.lease.is_valid() {
            return true;
        }
        let image = self.metadata.load();
        if self.lease.with(|lease, _| lease.has_unlisted_role(BrokerId(self.id), topic, &image)) {
            return false;
        }

        let partitions = image.topic(topic).into_iter();
        let partitions = partitions.flat_map(|topic| topic.partitions.values());
        // after a loss the metadata names the successors before the coordinator has unloaded their partitions
        let is_lost = self.lease.is_lost();
        let mut loaded = partitions
            .filter(|one| one.leader == self.id || is_lost && one.replicas.contains(&self.id));
        loaded.all(|one| one.leader == self.id && self.may_lead(topic, one))
    }
}
