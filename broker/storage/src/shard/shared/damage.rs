//! The list of damaged partitions, which the repairs work through.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use broker_common::names::TopicPartition;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The numbers of findings and of repairs since the broker's start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DamageCounts {
    pub findings: u64,
    pub repairs: u64,
}

/// The partitions of all shards that have damage.
#[derive(Debug, Default)]
pub struct DamageBoard {
    /// For each partition, whether its damage has changed since [`Self::take_partitions`].
    partitions: Mutex<BTreeMap<TopicPartition, bool>>,
    news: Notify,
    pub(in crate::shard) findings: AtomicU64,
    pub(in crate::shard) repairs: AtomicU64,
    /// The uptime until which some leader wants to hand over.
    pub(in crate::shard) handovers_until_ms: AtomicI64,
}

impl DamageBoard {
    pub(in crate::shard) fn lock(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, bool>> {
        self.partitions.lock()
    }

    pub(in crate::shard) fn add(&self, partition: &TopicPartition) {
        self.lock().insert(partition.clone(), true);
        self.news.notify_one();
    }

    pub(in crate::shard) fn remove(&self, partition: &TopicPartition) {
        self.lock().remove(partition);
    }

    /// Returns the damaged partitions, each with whether its damage has changed since the last call.
    pub fn take_partitions(&self) -> Vec<(TopicPartition, bool)> {
        let mut partitions = self.lock();
        partitions.iter_mut().map(|(name, is_new)| (name.clone(), std::mem::take(is_new))).collect()
    }

    /// Whether a damaged leader may still wait for its handover.
    pub(in crate::shard) fn has_handover(&self, now_ms: i64) -> bool {
        now_ms < self.handovers_until_ms.load(Ordering::Acquire)
    }

    /// Waits until the damage of a partition changes.
    pub async fn wait_for_change(&self) {
        self.news.notified().await;
    }

    pub fn counts(&self) -> DamageCounts {
        DamageCounts {
            findings: self.findings.load(Ordering::Acquire),
            repairs: self.repairs.load(Ordering::Acquire),
        }
    }
}
