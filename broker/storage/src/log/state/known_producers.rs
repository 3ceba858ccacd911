//! Number of producers that the partitions of a broker know, and the expiry that depends on it. Java knows no
//! limit: a program that makes a new producer for each record fills its memory within a day.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::limits::{Limit, LimitLog};

/// A producer that wrote to a partition within this time may still repeat what it has sent there: it is known for as
/// long at least.
pub(in crate::log) const ACTIVE_MS: i64 = 3_600_000;

/// Producers of all partitions together, each counted where it has written.
#[derive(Debug)]
pub struct KnownProducers {
    count: AtomicUsize,
    most: usize,
    limit_log: LimitLog,
}

impl Default for KnownProducers {
    fn default() -> Self {
        Self::new(Self::MAX_PRODUCERS)
    }
}

impl KnownProducers {
    /// About a gigabyte.
    const MAX_PRODUCERS: usize = 4_000_000;

    pub fn new(most: usize) -> Self {
        let count = AtomicUsize::new(0);
        Self { count, most, limit_log: LimitLog::default() }
    }

    fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    pub(in crate::log) fn limit(&self) -> usize {
        self.most
    }

    /// Whether a partition may get to know one more.
    pub fn has_room(&self) -> bool {
        self.count() < self.most
    }

    /// Returns whether more than a quarter of the limit is used. Inactive producers then expire sooner.
    pub fn is_crowded(&self) -> bool {
        self.count() > self.crowded_above()
    }

    fn crowded_above(&self) -> usize {
        self.most / 4
    }

    /// Warns, at most once a minute, that inactive producers expire sooner.
    pub fn report_crowding(&self, now_ms: u64) {
        let limit = Limit::IdleProducerIds(self.crowded_above());
        self.limit_log.report(limit, "idle producers", now_ms);
    }

    /// Expiry of an inactive producer, for a given `producer.id.expiration.ms`.
    pub(in crate::log) fn expiration_ms(&self, configured_ms: i64) -> i64 {
        if self.is_crowded() { configured_ms.min(ACTIVE_MS) } else { configured_ms }
    }
}

/// Number of producers of one partition.
#[derive(Debug, Default)]
pub(in crate::log) struct Share {
    all: Arc<KnownProducers>,
    own: usize,
}

impl Share {
    pub(in crate::log) fn all(&self) -> &Arc<KnownProducers> {
        &self.all
    }

    /// Moves this partition's count to the total `all`.
    pub(in crate::log) fn join(&mut self, all: Arc<KnownProducers>) {
        let own = self.own;
        self.set(0);
        self.all = all;
        self.set(own);
    }

    pub(in crate::log) fn set(&mut self, own: usize) {
        if own > self.own {
            self.all.count.fetch_add(own - self.own, Ordering::AcqRel);
        }
        if own < self.own {
            self.all.count.fetch_sub(self.own - own, Ordering::AcqRel);
        }
        self.own = own;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_the_room() {
        let all = Arc::new(KnownProducers::new(8));
        let mut one = Share::default();
        one.set(2);
        one.join(all.clone());
        assert!(all.has_room() && !all.is_crowded());
        assert_eq!(all.expiration_ms(ACTIVE_MS * 24), ACTIVE_MS * 24);
        let mut two = Share::default();
        two.join(all.clone());
        two.set(6);
        assert!(!all.has_room());
        assert_eq!(all.expiration_ms(ACTIVE_MS * 24), ACTIVE_MS);
        assert_eq!(all.expiration_ms(1000), 1000);
        all.report_crowding(0);
        assert!(all.limit_log.take_line().unwrap().contains("more than 2 producer ids"));
        drop(one);
        two.set(1);
        assert_eq!(all.count(), 1);
    }
}
