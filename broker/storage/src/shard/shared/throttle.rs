//! Limits on what replication may take: for which replicas they are, and how much went in the last seconds. Mirrors
//! kafka.server.ReplicationQuotaManager and SimpleRate.
//!
//! A replica in sync is never held back, though what it takes counts: one that left the ISR by a throttle would be behind
//! for ever.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use proto_runtime::sync::Mutex;

use crate::metadata::SharedMap;

/// No limit.
const NONE: i64 = i64::MAX;

/// The period over which a rate is measured: `samples` samples of `length` each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    pub samples: usize,
    pub length: Duration,
}

impl Default for Window {
    fn default() -> Self {
        Self { samples: 11, length: Duration::from_secs(1) }
    }
}

impl Window {
    /// From the configuration, which has at least 1 of each.
    pub fn new(samples: i32, seconds: i32) -> Self {
        Self {
            samples: usize::try_from(samples).unwrap_or(1),
            length: Duration::from_secs(u64::try_from(seconds).unwrap_or(1)),
        }
    }
}

/// Bytes by the time at which their sample began.
#[derive(Debug)]
struct Rate {
    window: Window,
    samples: VecDeque<(i64, u64)>,
}

impl Rate {
    fn length_ms(&self) -> i64 {
        i64::try_from(self.window.length.as_millis()).map_or(i64::MAX, |length| length.max(1))
    }

    fn forget_old(&mut self, now_ms: i64) {
        let samples = i64::try_from(self.window.samples).unwrap_or(i64::MAX);
        let kept_ms = self.length_ms().saturating_mul(samples);
        let is_old = |sample: &(i64, u64)| now_ms - sample.0 >= kept_ms;
        while self.samples.front().is_some_and(is_old) {
            self.samples.pop_front();
        }
    }

    fn record(&mut self, bytes: u64, now_ms: i64) {
        self.forget_old(now_ms);
        let length_ms = self.length_ms();
        match self.samples.back_mut() {
            Some((begun, sum)) if now_ms - *begun < length_ms => *sum = sum.saturating_add(bytes),
            _ => self.samples.push_back((now_ms, bytes)),
        }
    }

    /// Bytes a second since the oldest sample began, and over one sample's length at least.
    fn rate_at(&mut self, now_ms: i64) -> f64 {
        self.forget_old(now_ms);
        let Some((begun, _)) = self.samples.front() else {
            return 0.0;
        };
        let passed_ms = (now_ms - begun).max(self.length_ms());
        let bytes: u64 = self.samples.iter().map(|(_, bytes)| bytes).sum();
        bytes as f64 * 1000.0 / passed_ms as f64
    }
}

/// Partitions of a topic whose replicas here are throttled.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Throttled {
    All,
    Some(BTreeSet<i32>),
}

impl Throttled {
    /// `*`, or pairs of partition and broker; none of this broker: `None`.
    fn parse(text: &str, broker: BrokerId) -> Option<Self> {
        if text.trim() == "*" {
            return Some(Self::All);
        }
        let pairs = text.split(',').filter_map(|pair| pair.split_once(':'));
        let here = pairs.filter_map(|(partition, of)| {
            let of: BrokerId = of.trim().parse().ok()?;
            if of == broker { partition.trim().parse().ok() } else { None }
        });
        let partitions: BTreeSet<i32> = here.collect();
        (!partitions.is_empty()).then_some(Self::Some(partitions))
    }
}

/// One of a broker's limits. Shared by all tasks that copy.
#[derive(Debug)]
pub struct Throttle {
    clock: Clock,
    /// bytes a second
    limit: AtomicI64,
    topics: ArcSwap<SharedMap<Box<str>, Throttled>>,
    rate: Mutex<Rate>,
}

impl Throttle {
    pub fn new(window: Window) -> Self {
        Self {
            clock: Clock::start(),
            limit: AtomicI64::new(NONE),
            topics: ArcSwap::default(),
            rate: Mutex::new(Rate { window, samples: VecDeque::new() }),
        }
    }

    pub fn set_limit(&self, bytes_a_second: Option<i64>) {
        let limit = bytes_a_second.unwrap_or(NONE);
        self.limit.store(limit, Ordering::Release);
    }

    /// Applies a topic's `...replication.throttled.replicas` to this broker.
    pub fn set_replicas(&self, topic: &str, text: Option<&str>, broker: BrokerId) {
        let throttled = text.and_then(|text| Throttled::parse(text, broker));
        if self.topics.load().get(topic) == throttled.as_ref() {
            return;
        }

        self.topics.rcu(|topics| {
            let mut topics = SharedMap::clone(topics);
            if let Some(throttled) = &throttled {
                topics.insert_mut(topic.into(), throttled.clone());
            } else {
                topics.remove_mut(topic);
            }
            topics
        });
    }

    /// Whether what this replica takes counts.
    pub fn applies_to(&self, topic: &str, partition: i32) -> bool {
        let topics = self.topics.load();
        match topics.get(topic) {
            None => false,
            Some(Throttled::All) => true,
            Some(Throttled::Some(partitions)) => partitions.contains(&partition),
        }
    }

    pub fn record(&self, bytes: usize) {
        let now_ms = self.now_ms();
        self.with_rate(|rate| rate.record(bytes as u64, now_ms));
    }

    /// Whether replicas out of sync have to wait.
    pub fn is_exceeded(&self) -> bool {
        let limit = self.limit.load(Ordering::Acquire);
        limit != NONE && self.bytes_per_second() > limit as f64
    }

    pub fn bytes_per_second(&self) -> f64 {
        let now_ms = self.now_ms();
        self.with_rate(|rate| rate.rate_at(now_ms))
    }

    fn now_ms(&self) -> i64 {
        i64::try_from(self.clock.uptime_ms()).unwrap_or(i64::MAX)
    }

    fn with_rate<T>(&self, with: impl FnOnce(&mut Rate) -> T) -> T {
        with(&mut self.rate.lock())
    }
}

/// All limits of a broker.
#[derive(Debug, Clone)]
pub struct Throttles {
    /// what followers fetch here
    pub leader: Arc<Throttle>,
    /// what is fetched for replicas here
    pub follower: Arc<Throttle>,
    /// what moves between log directories
    pub log_dirs: Arc<Throttle>,
}

impl Throttles {
    pub fn new(replication: Window, log_dirs: Window) -> Self {
        Self {
            leader: Arc::new(Throttle::new(replication)),
            follower: Arc::new(Throttle::new(replication)),
            log_dirs: Arc::new(Throttle::new(log_dirs)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_that_of_the_last_seconds() {
        let mut rate = Rate {
            window: Window { samples: 3, length: Duration::from_secs(1) },
            samples: VecDeque::new(),
        };
        assert_eq!(rate.rate_at(0), 0.0);
        rate.record(500, 0);
        assert_eq!(rate.rate_at(10), 500.0, "as if it had taken a second");
        rate.record(500, 999);
        rate.record(1000, 1000);
        assert_eq!(rate.rate_at(2000), 1000.0);
        assert_eq!(rate.rate_at(2999), 2000.0 * 1000.0 / 2999.0);
        assert_eq!(rate.rate_at(3000), 500.0, "the first second is forgotten");
        assert_eq!(rate.rate_at(9000), 0.0);
    }

    #[test]
    fn replicas_are_pairs_of_partition_and_broker() {
        let throttle = Throttle::new(Window::default());
        let concerned = |text: &str| {
            throttle.set_replicas("t", Some(text), BrokerId(7));
            let of = |n: &i32| throttle.applies_to("t", *n);
            (0..4).filter(of).collect::<Vec<i32>>()
        };
        assert_eq!(concerned("0:7, 1:8,3:7"), [0, 3]);
        assert_eq!(concerned("*"), [0, 1, 2, 3]);
        assert!(concerned("1:8").is_empty());
        assert!(concerned("").is_empty());
        throttle.set_replicas("t", Some("*"), BrokerId(7));
        assert!(!throttle.applies_to("u", 0));
        throttle.set_replicas("t", None, BrokerId(7));
        assert!(!throttle.applies_to("t", 0));
    }

    #[test]
    fn throttled_bytes_count_against_the_quota() {
        let throttle = Throttle::new(Window::default());
        throttle.record(5000);
        assert!(!throttle.is_exceeded(), "there is none");
        throttle.set_limit(Some(100));
        assert!(throttle.is_exceeded());
        throttle.set_limit(Some(1 << 40));
        assert!(!throttle.is_exceeded());
        throttle.set_limit(None);
        assert!(!throttle.is_exceeded());
    }
}
