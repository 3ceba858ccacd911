//! Decides when a watcher suspects a broker, and how long the suspicion must stand. Pure.

use broker_storage::mutants::{self, Mutant};

use super::{SHORT_LEASE_MS, SHORT_PHASE_MS};

/// Added to a lease, since the clocks of two machines run at different rates.
const CLOCK_MARGIN_MS: u64 = 100;

/// Age up to which a close counts. The broker may have seen its own side close earlier.
const MAX_CLOSE_AGE_MS: u64 = SHORT_PHASE_MS - 1000;

/// Interval of pings that only keep the connection from being closed as idle.
const IDLE_PING_MS: u64 = 60_000;

/// A watcher's view of one registration.
#[derive(Debug, Clone)]
pub struct FailureDetector {
    /// as the broker has announced it; 0: the lease lasts as long as the session
    lease_ms: u64,
    answered_ms: u64,
    /// when the broker's side closed the last connection in order
    closed_ms: Option<u64>,
    /// its port has refused since the last answer
    is_refused: bool,
}

impl FailureDetector {
    pub fn new(lease_ms: u64, now_ms: u64) -> Self {
        Self { lease_ms, answered_ms: now_ms, closed_ms: None, is_refused: false }
    }

    /// The broker has answered a request.
    pub fn on_answer(&mut self, now_ms: u64) {
        *self = Self::new(self.lease_ms, now_ms);
    }

    /// The connection has ended. `is_orderly`: by the other side's FIN, not by a reset or a timeout.
    pub fn on_closed(&mut self, is_orderly: bool, now_ms: u64) {
        let counts = is_orderly || mutants::is_active(Mutant::RefusalIsDeath);
        self.closed_ms = counts.then_some(now_ms);
    }

    /// The broker's port has refused a connection.
    pub fn on_refused(&mut self) {
        self.is_refused = true;
    }

    pub fn ping_interval_ms(&self) -> u64 {
        match self.lease_ms {
            0 => IDLE_PING_MS,
            ms => (ms / 6).min(IDLE_PING_MS),
        }
    }

    /// The moment from which silence alone is suspicious.
    pub fn silent_at_ms(&self) -> Option<u64> {
        (self.lease_ms > 0).then(|| self.answered_ms.saturating_add(self.lease_ms / 2))
    }

    /// Time after which the broker's lease has ended, if its registration is marked now. `None`: it is not suspected.
    pub fn required_wait_ms(&self, now_ms: u64) -> Option<u64> {
        let is_recent = |closed_ms: u64| now_ms.saturating_sub(closed_ms) < MAX_CLOSE_AGE_MS;
        let has_ended = self.is_refused && self.closed_ms.is_some_and(is_recent);
        let is_silent = self.silent_at_ms().is_some_and(|at| now_ms >= at);
        if has_ended || (is_silent && mutants::is_active(Mutant::SilenceIsDeath)) {
            return Some(SHORT_LEASE_MS + CLOCK_MARGIN_MS);
        }
        is_silent.then(|| self.lease_ms.saturating_add(CLOCK_MARGIN_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_process_is_suspected_until_its_short_leases_end() {
        let mut detector = FailureDetector::new(0, 0);
        detector.on_closed(true, 1000);
        assert_eq!(detector.required_wait_ms(1000), None, "an idle connection");
        detector.on_refused();
        assert_eq!(detector.required_wait_ms(1001), Some(600));
        assert_eq!(detector.required_wait_ms(5000), None);
        detector.on_answer(1100);
        assert_eq!(detector.required_wait_ms(1100), None);
    }

    #[test]
    fn refusals_without_an_orderly_close_are_silence() {
        for (lease_ms, wait) in [(0, None), (3000, Some(3100))] {
            let mut detector = FailureDetector::new(lease_ms, 0);
            detector.on_refused();
            detector.on_closed(false, 10);
            detector.on_refused();
            assert_eq!(detector.required_wait_ms(1499), None);
            assert_eq!(detector.required_wait_ms(1500), wait);
            assert_eq!(detector.required_wait_ms(u64::MAX), wait);
        }
    }
}
