//! Sums over the open connections, to which each adds its share until it closes. Mirrors `ResponseQueueSize` of
//! kafka.network.RequestChannel, and the connections by client of org.apache.kafka.common.network.Selector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use proto_runtime::sync::{Mutex, MutexGuard};

/// Clients choose the names of their software. Beyond these limits a connection counts as unknown.
const MAX_SOFTWARE_KINDS: usize = 1000;
const MAX_SOFTWARE_BYTES: usize = 200;

/// A kind of client on one listener.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Software {
    pub listener: Arc<str>,
    pub name: String,
    pub version: String,
}

#[derive(Debug, Default)]
pub struct ConnectionMeters {
    unsent: AtomicUsize,
    software: Mutex<BTreeMap<Software, u64>>,
}

impl ConnectionMeters {
    /// Answers that sockets have not taken yet.
    pub fn unsent_answers(&self) -> usize {
        self.unsent.load(Ordering::Relaxed)
    }

    pub fn track_unsent(self: &Arc<Self>) -> UnsentAnswers {
        UnsentAnswers { meters: self.clone(), count: 0 }
    }

    pub fn count_software(self: &Arc<Self>, software: Software) -> Option<SoftwareCount> {
        let mut all = self.lock();
        let has_room = all.len() < MAX_SOFTWARE_KINDS || all.contains_key(&software);
        if !has_room || software.name.len() + software.version.len() > MAX_SOFTWARE_BYTES {
            return None;
        }
        *all.entry(software.clone()).or_default() += 1;
        Some(SoftwareCount { meters: self.clone(), software })
    }

    pub fn by_software(&self) -> BTreeMap<Software, u64> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Software, u64>> {
        self.software.lock()
    }
}

/// One connection's share of [`ConnectionMeters::unsent_answers`].
#[derive(Debug)]
pub struct UnsentAnswers {
    meters: Arc<ConnectionMeters>,
    count: usize,
}

impl UnsentAnswers {
    /// Touches no shared memory while the socket takes each answer at once.
    #[inline]
    pub fn set(&mut self, count: usize) {
        if count != self.count {
            self.meters.unsent.fetch_add(count.wrapping_sub(self.count), Ordering::Relaxed);
            self.count = count;
        }
    }
}

impl Drop for UnsentAnswers {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// One connection's share of [`ConnectionMeters::by_software`].
#[derive(Debug)]
pub struct SoftwareCount {
    meters: Arc<ConnectionMeters>,
    software: Software,
}

impl Drop for SoftwareCount {
    fn drop(&mut self) {
        let mut all = self.meters.lock();
        match all.get_mut(&self.software) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(all.remove(&self.software)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_bounded_and_end_with_their_connections() {
        let meters = Arc::<ConnectionMeters>::default();
        let mut one = meters.track_unsent();
        let mut two = meters.track_unsent();
        one.set(5);
        two.set(1);
        one.set(2);
        assert_eq!(meters.unsent_answers(), 3);
        let kind =
            |n: usize| Software { listener: "L".into(), name: "a".into(), version: n.to_string() };
        let versions = (0..=MAX_SOFTWARE_KINDS).chain([0]);
        let counts: Vec<_> = versions.map(|n| meters.count_software(kind(n))).collect();
        let all = meters.by_software();
        assert_eq!((all.len(), all[&kind(0)]), (MAX_SOFTWARE_KINDS, 2));
        drop((one, two, counts));
        assert_eq!((meters.unsent_answers(), meters.by_software().len()), (0, 0));
    }
}
