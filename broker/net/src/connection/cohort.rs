//! Keeps the requests of a producer together, if its limit of five unanswered requests is all that holds it back. Pure.
//!
//! Such a producer sends a request for each answer. Without help, its five requests drift apart into groups. Each group then just
//! misses the fetch and the sync of the group before it, and needs two or three rounds of replication instead of one.
//!
//! So the answers to five requests that are in progress together, a *cohort*, leave together. The next five requests then arrive
//! in a row, and form one burst. Each wait has a bound. If a wait times out, the connection backs off.

use std::time::{Duration, Instant};

/// The most unanswered requests of an idempotent producer, and the default of Java's.
const SIZE: usize = 5;

/// Larger requests keep the network and the disk busy by themselves.
const MAX_COHORT_BYTES: u64 = 512 << 10;

/// The longest wait of an answer for the rest of its cohort.
const MAX_ANSWER_HOLD: Duration = Duration::from_millis(50);
/// Requests that come this long after the answers were not prompted by them.
const MAX_ROUND_TRIP: Duration = Duration::from_millis(100);
/// The longest wait of a request for the rest of its cohort.
const MAX_SPREAD: Duration = Duration::from_millis(5);

/// The longest backoff after a failed wait, in cohorts that do not wait.
const MAX_PAUSE: u32 = 1024;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Apart,
    /// A cohort is in progress, and has no answer yet.
    Full {
        since: Instant,
    },
    /// Its first answers wait for the others.
    Answering {
        since: Instant,
        until: Instant,
    },
    /// Its answers have left. The next requests may wait this long for each other.
    Answered {
        at: Instant,
        max_spread: Duration,
    },
    Arriving {
        until: Instant,
    },
}

#[derive(Debug, Default)]
pub(super) struct Cohort {
    phase: Phase,
    /// The length of the last pause, in cohorts.
    pause: u32,
    pause_left: u32,
}

impl Cohort {
    /// Takes a produce request. With it, so many requests and bytes have no answer.
    pub(super) fn on_request(&mut self, unanswered: usize, bytes: u64, now: Instant) {
        self.expire(now);
        let is_full = unanswered == SIZE && bytes <= MAX_COHORT_BYTES;
        match self.phase {
            Phase::Apart if !is_full => {}
            Phase::Apart if self.pause_left > 0 => self.pause_left -= 1,
            Phase::Apart => self.phase = Phase::Full { since: now },
            // The producer has a higher limit.
            Phase::Full { .. } | Phase::Answering { .. } => self.give_up(),
            Phase::Answered { at, .. } if now > at + MAX_ROUND_TRIP => self.phase = Phase::Apart,
            Phase::Answered { max_spread, .. } => {
                self.phase = Phase::Arriving { until: now + max_spread }
            }
            Phase::Arriving { .. } if is_full => {
                self.pause /= 2;
                self.phase = Phase::Full { since: now };
            }
            Phase::Arriving { .. } if unanswered >= SIZE => self.give_up(),
            Phase::Arriving { .. } => {}
        }
    }

    /// Returns whether the oldest answer, which is ready, has to wait for later ones. Its request has arrived at `read_at`.
    pub(super) fn holds_answer(
        &mut self,
        read_at: Instant,
        are_all_ready: bool,
        now: Instant,
    ) -> bool {
        self.expire(now);
        match self.phase {
            Phase::Full { since } | Phase::Answering { since, .. } if are_all_ready => {
                // A longer wait for the next requests would cost as much as the round that it saves.
                let max_spread = ((now - since) / 2).min(MAX_SPREAD);
                self.phase = Phase::Answered { at: now, max_spread };
                false
            }
            Phase::Full { since } => {
                // The others need one more round. If they take longer, they wait for something else.
                let hold = ((now - read_at) * 2).min(MAX_ANSWER_HOLD);
                self.phase = Phase::Answering { since, until: now + hold };
                true
            }
            Phase::Answering { .. } => true,
            // Other records have taken the first requests along, so the wait gains nothing.
            Phase::Arriving { .. } => {
                self.give_up();
                false
            }
            Phase::Apart | Phase::Answered { .. } => false,
        }
    }

    /// Whether the requests so far wait for further ones.
    pub(super) fn is_arriving(&self) -> bool {
        matches!(self.phase, Phase::Arriving { .. })
    }

    /// Returns the time at which [`Self::expire`] ends the present wait.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self.phase {
            Phase::Answering { until, .. } | Phase::Arriving { until } => Some(until),
            Phase::Apart | Phase::Full { .. } | Phase::Answered { .. } => None,
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        if self.deadline().is_some_and(|until| now >= until) {
            self.give_up();
        }
    }

    fn give_up(&mut self) {
        self.phase = Phase::Apart;
        self.pause_left = self.pause;
        self.pause = (self.pause * 2).clamp(1, MAX_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BATCH_BYTES: u64 = 16 << 10;

    struct Producer {
        cohort: Cohort,
        now: Instant,
        oldest_read_at: Instant,
    }

    impl Producer {
        fn new() -> Self {
            let now = Instant::now();
            Self { cohort: Cohort::default(), now, oldest_read_at: now }
        }

        fn holds_answer(&mut self, are_all_ready: bool) -> bool {
            self.cohort.holds_answer(self.oldest_read_at, are_all_ready, self.now)
        }

        /// Sends requests until this many have no answer.
        fn send(&mut self, unanswered: std::ops::RangeInclusive<usize>) {
            if unanswered.contains(&1) {
                self.oldest_read_at = self.now;
            }
            for count in unanswered {
                self.cohort.on_request(count, count as u64 * BATCH_BYTES, self.now);
            }
        }

        fn wait(&mut self, millis: u64) {
            self.now += Duration::from_millis(millis);
            self.cohort.expire(self.now);
        }

        /// Sends five requests, which get their answers together after this time.
        fn run_round(&mut self, millis: u64) {
            self.send(1..=SIZE);
            self.wait(millis);
            assert!(!self.holds_answer(true));
        }
    }

    #[test]
    fn five_requests_are_answered_together_and_the_next_five_wait_for_each_other() {
        let mut producer = Producer::new();
        producer.send(1..=4);
        assert!(!producer.cohort.is_arriving());
        assert!(!producer.holds_answer(false));

        producer.send(5..=5);
        producer.wait(10);
        assert!(producer.holds_answer(false));
        producer.wait(10);
        assert!(!producer.holds_answer(true));

        producer.wait(3);
        producer.send(1..=4);
        assert!(producer.cohort.is_arriving());
        producer.send(5..=5);
        assert!(!producer.cohort.is_arriving());
        assert_eq!(producer.cohort.deadline(), None);
    }

    #[test]
    fn each_wait_has_a_bound() {
        for (round_ms, spread_ms) in [(2, 1), (1000, 5)] {
            let mut producer = Producer::new();
            producer.run_round(round_ms);
            producer.send(1..=1);
            let until = producer.now + Duration::from_millis(spread_ms);
            assert_eq!(producer.cohort.deadline(), Some(until));
            producer.wait(spread_ms);
            assert!(!producer.cohort.is_arriving());
        }

        for (first_answer_ms, hold_ms) in [(2, 4), (1000, 50)] {
            let mut producer = Producer::new();
            producer.send(1..=SIZE);
            producer.wait(first_answer_ms);
            assert!(producer.holds_answer(false));
            producer.wait(hold_ms - 1);
            assert!(producer.holds_answer(false));
            producer.wait(1);
            assert!(!producer.holds_answer(false));
        }
    }

    #[test]
    fn request_after_a_pause_does_not_wait() {
        let mut producer = Producer::new();
        producer.run_round(10);
        producer.wait(1000);
        producer.send(1..=1);
        assert!(!producer.cohort.is_arriving());
    }

    #[test]
    fn more_or_larger_requests_do_not_wait() {
        let mut producer = Producer::new();
        producer.send(1..=SIZE + 1);
        assert!(!producer.holds_answer(false));

        let mut producer = Producer::new();
        producer.cohort.on_request(SIZE, MAX_COHORT_BYTES + 1, producer.now);
        assert!(!producer.holds_answer(false));
    }

    #[test]
    fn waits_in_vain_become_rare() {
        let mut producer = Producer::new();
        let mut waits = 0;
        for _ in 0..1000 {
            producer.run_round(10);
            producer.send(1..=1);
            waits += usize::from(producer.cohort.is_arriving());
            producer.wait(10);
        }
        assert_eq!(waits, 11);
    }
}
