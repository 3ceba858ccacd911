//! Delay before this server asks the next leader after a refusal, which may last until an operator corrects a file.
//! Connections are delayed, and votes are not.

use crate::ids::{Now, ServerId};

const FIRST_US: u64 = 100_000;
const LONGEST_US: u64 = 2_000_000;
/// Time that the first leader may take to accept a connection. A lost SYN is sent again after a second.
const FIRST_TAKEOVER_TIMEOUT_US: u64 = 1_500_000;
const MIN_TAKEOVER_TIMEOUT_US: u64 = 200_000;

/// Measures how long this server's disk takes to make a write durable.
#[derive(Debug, Default)]
pub(super) struct WriteTime {
    ordered_us: Option<u64>,
    last_us: u64,
}

impl WriteTime {
    pub(super) fn on_ordered(&mut self, now: Now) {
        self.ordered_us.get_or_insert(now.mono_us);
    }

    pub(super) fn on_durable(&mut self, now: Now) {
        if let Some(ordered_us) = self.ordered_us.take() {
            self.last_us = now.mono_us.saturating_sub(ordered_us);
        }
    }

    /// Returns twice the time that the two syncs of an epoch's file are expected to take.
    pub(super) fn epoch_timeout_us(&self) -> u64 {
        4 * self.last_us
    }
}

/// The failed roles since this server last served.
#[derive(Debug, Default)]
pub(super) struct Retries {
    /// number of learner roles that ended before it served
    ended: u32,
    /// when the last one began to connect, or will
    asked_us: u64,
    /// the next one connects no sooner
    from_us: u64,
    /// the reason was logged
    logged: bool,
    /// Number of roles of any kind that used the whole takeover timeout and ended before this server served.
    fruitless: u32,
    /// a leader that has not accepted a connection yet, and how long it has had for that in all its roles
    unconnected: Option<(ServerId, u64)>,
}

impl Retries {
    /// Records the start of a learner role. Returns the time at which it may connect.
    pub(super) fn begin_attempt(&mut self, now: Now) -> u64 {
        self.asked_us = now.mono_us.max(self.from_us);
        self.asked_us
    }

    /// A role of any kind has ended before this server served.
    pub(super) fn record_fruitless_role(&mut self, lasted_us: u64) {
        if lasted_us >= self.full_timeout_us() {
            self.fruitless = self.fruitless.saturating_add(1);
        }
    }

    /// A learner's role has ended without a connection. The leader may be elected again at once.
    pub(super) fn record_connect_failure(&mut self, leader: ServerId, now: Now) {
        let before = self.unconnected.filter(|(id, _)| *id == leader);
        let had_us = before.map_or(0, |(_, us)| us) + now.mono_us.saturating_sub(self.asked_us);
        self.unconnected = Some((leader, had_us));
    }

    /// Time that a leader may keep this server waiting before another one is tried.
    pub(super) fn takeover_timeout_us(&self, leader: ServerId) -> u64 {
        let had = self.unconnected.filter(|(id, _)| *id == leader);
        let left_us = self.full_timeout_us().saturating_sub(had.map_or(0, |(_, us)| us));
        left_us.max(MIN_TAKEOVER_TIMEOUT_US)
    }

    fn full_timeout_us(&self) -> u64 {
        FIRST_TAKEOVER_TIMEOUT_US << self.fruitless.min(10)
    }

    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }

    /// Notes a refusal. The first may be chance: a leader that has just gone. `limit_us`: the time that a leader waits.
    pub(super) fn schedule_retry(&mut self, now: Now, limit_us: u64) {
        // A server that has not asked yet was not refused.
        if now.mono_us < self.asked_us {
            return;
        }
        let pause = match self.ended {
            0 => 0,
            before => FIRST_US << (before - 1).min(16),
        };
        self.ended = self.ended.saturating_add(1);
        self.from_us = self.asked_us + pause.min(LONGEST_US).min(limit_us / 2);
    }

    /// Whether the reason should be logged: once, and not the first time.
    pub(super) fn should_log(&mut self) -> bool {
        self.ended > 0 && !std::mem::replace(&mut self.logged, true)
    }
}
