//! The connections that are open, so that the one that did nothing for the longest can be closed
//! when there are too many (KIP-402), and those that keep others from memory. Mirrors
//! Selector.lowestPriorityChannel.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::memory::REPORT_INTERVAL;

/// One connection's last activity, and the signal that closes it.
#[derive(Debug)]
pub(super) struct Activity {
    id: u64,
    /// of the listener between brokers
    protected: bool,
    opened: Instant,
    /// microseconds after `opened`
    last_us: AtomicU64,
    going: AtomicBool,
    evict: Notify,
    /// deadline for the rest of a request that has memory reserved, in microseconds after `opened`; 0: no such request
    due_us: AtomicU64,
    is_slow: AtomicBool,
}

/// Why a connection has to go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Eviction {
    #[error("max.connections is reached, and it did nothing for the longest")]
    TooMany,
    #[error(
        "others wait for memory (queued.max.request.bytes) that is kept for a request which it does not send"
    )]
    TooSlow,
}

/// Minimum rate of a peer whose request holds memory that others wait for.
const MIN_BYTES_PER_SECOND: u64 = 256 * 1024;

impl Activity {
    /// Something was read or written.
    pub(super) fn touch(&self, now: Instant) {
        self.last_us.store(self.age_us(now), Ordering::Release);
    }

    fn last_active(&self) -> Instant {
        let us = self.last_us.load(Ordering::Acquire);
        self.opened + Duration::from_micros(us)
    }

    fn age_us(&self, now: Instant) -> u64 {
        let us = now.saturating_duration_since(self.opened).as_micros();
        u64::try_from(us).unwrap_or(u64::MAX)
    }

    /// Notes that memory is reserved for a request of `bytes` bytes, which have not arrived yet.
    pub(super) fn set_body_deadline(&self, bytes: usize, now: Instant) {
        let time = Duration::from_micros(bytes as u64 * 1_000_000 / MIN_BYTES_PER_SECOND);
        let due = self.age_us(now + REPORT_INTERVAL + time);
        self.due_us.store(due, Ordering::Release);
    }

    /// The awaited bytes are here.
    pub(super) fn clear_body_deadline(&self) {
        self.due_us.store(0, Ordering::Release);
    }

    /// Holds memory without sending what it is for, or sends it drop by drop.
    fn is_stalling(&self, now: Instant) -> bool {
        let due = self.due_us.load(Ordering::Acquire);
        due > 0
            && (now.saturating_duration_since(self.last_active()) >= REPORT_INTERVAL
                || self.age_us(now) > due)
    }

    /// Returns when this connection has to go.
    pub(super) async fn wait_for_eviction(&self) -> Eviction {
        self.evict.notified().await;
        if self.is_slow.load(Ordering::Acquire) { Eviction::TooSlow } else { Eviction::TooMany }
    }
}

#[derive(Debug, Default)]
pub(super) struct OpenConnections {
    next: u64,
    open: HashMap<u64, Arc<Activity>>,
}

impl OpenConnections {
    pub(super) fn insert(&mut self, protected: bool) -> Arc<Activity> {
        self.next += 1;
        let activity = Arc::new(Activity {
            id: self.next,
            protected,
            opened: Instant::now(),
            last_us: AtomicU64::new(0),
            going: AtomicBool::new(false),
            evict: Notify::new(),
            due_us: AtomicU64::new(0),
            is_slow: AtomicBool::new(false),
        });
        self.open.insert(activity.id, activity.clone());
        activity
    }

    pub(super) fn remove(&mut self, activity: &Activity) {
        self.open.remove(&activity.id);
    }

    /// Closes connections that hold memory for requests which they do not send. Other connections wait for that memory.
    pub(super) fn evict_slow(&self, now: Instant) {
        for activity in self.open.values().filter(|a| a.is_stalling(now)) {
            activity.is_slow.store(true, Ordering::Release);
            activity.going.store(true, Ordering::Release);
            activity.evict.notify_one();
        }
    }

    /// Closes `excess` connections, counting those that are already signalled to close.
    pub(super) fn evict(&self, excess: usize) {
        let going = |a: &&Arc<Activity>| a.going.load(Ordering::Acquire);
        let more = excess.saturating_sub(self.open.values().filter(going).count());
        let mut stay: Vec<_> = self.open.values().filter(|a| !a.protected && !going(a)).collect();
        stay.sort_unstable_by_key(|activity| activity.last_active());
        for activity in stay.into_iter().take(more) {
            activity.going.store(true, Ordering::Release);
            activity.evict.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_sender_is_evicted_when_others_need_memory() {
        let mut all = OpenConnections::default();
        let [silent, slow, sends, idle] = [(); 4].map(|()| all.insert(false));
        let now = Instant::now();
        let later = now + 3 * REPORT_INTERVAL;
        for activity in [&silent, &slow, &sends] {
            activity.set_body_deadline(1 << 20, now);
        }
        sends.set_body_deadline(100 << 20, now);
        for activity in [&slow, &sends] {
            activity.touch(later - Duration::from_secs(1));
        }
        let is_slow = |a: &Arc<Activity>| a.is_slow.load(Ordering::Acquire);
        all.evict_slow(now);
        assert!(!is_slow(&silent));
        all.evict_slow(later);
        assert_eq!([&silent, &slow, &sends, &idle].map(is_slow), [true, true, false, false]);
        sends.clear_body_deadline();
        all.evict_slow(later + 1000 * REPORT_INTERVAL);
        assert!(!is_slow(&sends));
    }

    #[test]
    fn longest_idle_connection_is_evicted_first() {
        let mut all = OpenConnections::default();
        let broker = all.insert(true);
        let connections = [(); 4].map(|()| all.insert(false));
        let now = Instant::now();
        for (activity, age) in connections.iter().zip([5, 60, 1, 30]) {
            activity.touch(now + Duration::from_secs(100 - age));
        }
        let going = || -> Vec<bool> {
            connections.iter().map(|a| a.going.load(Ordering::Acquire)).collect()
        };
        all.evict(1);
        assert_eq!(going(), [false, true, false, false]);
        // it is on its way
        all.evict(1);
        assert_eq!(going(), [false, true, false, false]);
        all.remove(&connections[1]);
        all.evict(1);
        assert_eq!(going(), [false, true, false, true]);
        all.evict(99);
        assert!(!broker.going.load(Ordering::Acquire));
    }
}
