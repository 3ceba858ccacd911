//! Shares this broker's [`Lease`] among handlers and tasks. While the lease holds, a check reads one atomic and the clock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use broker_cluster::lease::Lease;
use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use broker_storage::metadata::PartitionImage;
use tokio::sync::watch;

use super::Broker;

#[derive(Debug)]
pub struct SharedLease {
    lease: Mutex<Lease>,
    /// copy of [`Lease::valid_until_ms`]
    valid_until_ms: AtomicU64,
    clock: Clock,
    /// notified when the lease is cut short
    shortened: watch::Sender<()>,
    /// notified when requests that wait for the lease have to look at it again
    news: watch::Sender<()>,
}

impl SharedLease {
    pub(super) fn new(announced_ms: u64) -> Self {
        let lease = Lease::new(announced_ms);
        Self {
            valid_until_ms: AtomicU64::new(lease.valid_until_ms()),
            lease: Mutex::new(lease),
            clock: Clock::start(),
            shortened: watch::Sender::new(()),
            news: watch::Sender::new(()),
        }
    }

    pub fn now_ms(&self) -> u64 {
        self.clock.uptime_ms()
    }

    pub fn is_valid(&self) -> bool {
        self.now_ms() < self.valid_until_ms.load(Ordering::Acquire)
    }

    /// See [`Lease::is_lost`].
    pub(crate) fn is_lost(&self) -> bool {
        !self.is_valid() && self.with(|lease, _| lease.is_lost())
    }

    /// Whether the lease has ended, and a renewal may still come.
    pub fn is_renewal_late(&self) -> bool {
        !self.is_valid() && self.with(|lease, now| lease.may_be_renewed(now))
    }

    /// Returns whether `is_allowed` holds, and waits for it while the lease is in doubt. It needs no timer, so any thread may
    /// poll it.
    pub(crate) async fn wait_until(&self, is_allowed: impl Fn() -> bool) -> bool {
        if self.is_valid() {
            return true;
        }
        let mut news = self.news.subscribe();
        while !is_allowed() {
            if !self.with(|lease, now| lease.may_be_renewed(now)) || news.changed().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Makes the waiting requests look at the lease, the vouches and the metadata again.
    pub fn wake_requests(&self) {
        self.news.send_replace(());
    }

    /// Calls the machine with the present time.
    pub fn with<T>(&self, call: impl FnOnce(&mut Lease, u64) -> T) -> T {
        let mut lease = self.lease.lock().unwrap_or_else(PoisonError::into_inner);
        let result = call(&mut lease, self.now_ms());
        let until_ms = lease.valid_until_ms();
        self.valid_until_ms.store(until_ms, Ordering::Release);
        result
    }

    /// Changes when a renewal is due earlier than planned.
    pub fn watch_shortened(&self) -> watch::Receiver<()> {
        self.shortened.subscribe()
    }
}

/// Lives as long as a watcher's connection to this broker.
#[derive(Debug)]
pub(crate) struct WatcherGuard(pub(crate) Arc<SharedLease>);

impl Drop for WatcherGuard {
    fn drop(&mut self) {
        self.0.with(Lease::on_watcher_lost);
        self.0.shortened.send_replace(());
    }
}

impl Broker {
    /// Whether this broker can be sure that no other has replaced it as the partition's leader.
    pub(crate) fn may_lead(&self, topic: &str, partition: &PartitionImage) -> bool {
        if self.lease.is_valid() {
            return true;
        }

        let min_isr = usize::try_from(self.topic_config(topic).min_insync_replicas).unwrap_or(1);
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
