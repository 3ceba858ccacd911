//! The right to lead, and what a leader does with its ISR.
//!
//! | file | what |
//! | --- | --- |
//! | `shared_lease`, `broker_watch` | this broker's lease, and the watch on another broker's |
//! | `isr/` | ISR changes of leaders here, sent to the controller, and their log lines |
//! | `full_disk` | replicas on a full disk leave their ISRs |

pub mod broker_watch;
pub mod full_disk;
pub mod isr;
pub(crate) mod shared_lease;

use std::sync::Arc;

use broker_common::ids::BrokerId;
use broker_storage::metadata::{MetadataCache, PartitionImage};

use self::shared_lease::SharedLease;
use super::cluster::ClusterView;
use super::settings::LiveSettings;

/// Judges by the lease and the metadata whether this broker may act as a leader.
pub struct Leadership {
    id: i32,
    pub(crate) lease: Arc<SharedLease>,
    metadata: Arc<MetadataCache>,
    settings: Arc<LiveSettings>,
}

impl Leadership {
    pub(super) fn new(cluster: &ClusterView, settings: Arc<LiveSettings>) -> Self {
        let lease = Arc::new(SharedLease::new(settings.config().lease_ms().unwrap_or(0)));
        Self { id: cluster.id, lease, metadata: cluster.metadata.clone(), settings }
    }

    /// Whether this broker can be sure that no other has replaced it as the partition's leader.
    pub(crate) fn may_lead(&self, topic: &str, partition: &PartitionImage) -> bool {
        if self.lease.is_valid() {
            return true;
        }

        let min_isr =
            usize::try_from(self.settings.topic_config(topic).min_insync_replicas).unwrap_or(1);
        self.lease
            .with(|lease, now| lease.may_lead(BrokerId(self.id), topic, partition, min_isr, now))
    }

    /// As [`Self::may_lead`], for a partition by its index.
    pub(crate) fn may_acknowledge(&self, topic: &str, index: i32) -> bool {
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
