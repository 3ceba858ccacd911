//! Shares this broker's [`Lease`] among handlers and tasks. While the lease holds, a check reads one atomic and the clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker_cluster::lease::Lease;
use broker_common::clock::Clock;
use proto_runtime::sync::Mutex;
use tokio::sync::watch;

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
    pub fn new(announced_ms: u64, clock: Clock) -> Self {
        let lease = Lease::new(announced_ms);
        Self {
            valid_until_ms: AtomicU64::new(lease.valid_until_ms()),
            lease: Mutex::new(lease),
            clock,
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
    pub fn is_lost(&self) -> bool {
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
        let mut lease = self.lease.lock();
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
pub struct WatcherGuard(pub Arc<SharedLease>);

impl Drop for WatcherGuard {
    fn drop(&mut self) {
        self.0.with(Lease::on_watcher_lost);
        self.0.shortened.send_replace(());
    }
}
