//! Whether a broker's process has died: pure, from tries to connect to it. A dead process's port refuses at once while
//! its machine still answers. Java waits for the end of the ZooKeeper session, 18 s.
//!
//! Machines that are dark are not its business: `remote` notices them, and `second_opinion` asks others.
//!
//! Never taken for dead: one behind a firewall (silence, no refusal), one that is busy (its
//! machine accepts, or drops), one that starts (it was never connected to), one whose listener comes back in a moment.

use crate::mutants::{self, Mutant};

/// Refusals in a row that it takes,
const MAX_REFUSALS_IN_A_ROW: u32 = 5;
/// and the time from the first to the last.
const SPAN_MS: u64 = 300;

/// The result of a try to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectOutcome {
    Connected,
    /// the machine refuses the connection
    Refused,
    /// anything else: no answer, no way, no address
    Failed,
}

/// The tries to connect to one broker.
#[derive(Debug, Default)]
pub struct FailureDetector {
    /// it was there once
    was_connected: bool,
    refusals: u32,
    first_ms: u64,
}

impl FailureDetector {
    /// Takes in a try; returns true once, when it shows that the process has died.
    pub fn record_attempt(&mut self, tried: ConnectOutcome, now_ms: u64) -> bool {
        match tried {
            ConnectOutcome::Connected => {
                *self = Self {
                    was_connected: true,
                    ..Self::default()
                };
                return false;
            }
            ConnectOutcome::Failed if !mutants::is_active(Mutant::SilenceIsDeath) => {
                self.refusals = 0;
                return false;
            }
            ConnectOutcome::Refused | ConnectOutcome::Failed if !self.was_connected => {
                return false;
            }
            ConnectOutcome::Refused | ConnectOutcome::Failed => {}
        }
        if self.refusals == 0 {
            self.first_ms = now_ms;
        }
        self.refusals += 1;
        let has_died = self.refusals >= MAX_REFUSALS_IN_A_ROW
            && now_ms.saturating_sub(self.first_ms) >= SPAN_MS;
        if has_died {
            self.was_connected = false;
        }
        has_died
    }

    /// Time until the next try.
    pub fn pause_ms(&self) -> u64 {
        if self.was_connected && self.refusals > 0 {
            SPAN_MS / u64::from(MAX_REFUSALS_IN_A_ROW - 1)
        } else {
            100
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time at which a broker is declared dead, given the result and the duration of each attempt.
    fn dies(tries: &[(ConnectOutcome, u64)]) -> Option<u64> {
        let (mut detector, mut now) = (FailureDetector::default(), 0);
        for (tried, took) in tries {
            now += took;
            if detector.record_attempt(*tried, now) {
                return Some(now);
            }
            now += detector.pause_ms();
        }
        None
    }

    const CONNECTED: (ConnectOutcome, u64) = (ConnectOutcome::Connected, 1);
    const REFUSED: (ConnectOutcome, u64) = (ConnectOutcome::Refused, 0);
    const SILENT: (ConnectOutcome, u64) = (ConnectOutcome::Failed, 10_000);

    fn story(parts: &[(&[(ConnectOutcome, u64)], usize)]) -> Option<u64> {
        let all = parts.iter().flat_map(|(part, times)| part.repeat(*times));
        dies(&all.collect::<Vec<_>>())
    }

    #[test]
    fn a_process_that_was_killed_is_dead_within_half_a_second() {
        let at = story(&[(&[CONNECTED], 1), (&[REFUSED], 100)]).unwrap();
        assert!((SPAN_MS..500).contains(&at), "{at}");
    }

    #[test]
    fn one_behind_a_firewall_lives() {
        assert_eq!(story(&[(&[CONNECTED], 1), (&[SILENT], 1000)]), None);
        let some = [REFUSED, REFUSED, REFUSED, REFUSED, SILENT];
        assert_eq!(story(&[(&[CONNECTED], 1), (&some, 1000)]), None);
    }

    #[test]
    fn broker_that_starts_slowly_is_not_declared_dead() {
        assert_eq!(story(&[(&[REFUSED], 1000), (&[CONNECTED], 1)]), None);
    }

    #[test]
    fn busy_broker_is_not_declared_dead() {
        // its machine accepts for it, and then nothing comes, or does not even accept
        let busy = [
            (ConnectOutcome::Failed, 30_000),
            CONNECTED,
            (ConnectOutcome::Failed, 1000),
        ];
        assert_eq!(story(&[(&busy, 1000)]), None);
    }

    #[test]
    fn one_whose_listener_restarts_lives() {
        let restart = [CONNECTED, REFUSED, REFUSED, REFUSED, REFUSED];
        assert_eq!(story(&[(&restart, 1000)]), None);
    }

    #[test]
    fn this_process_may_stall_meanwhile() {
        // one refusal, a pause of a minute, another one: that is no row
        let mut detector = FailureDetector::default();
        detector.record_attempt(ConnectOutcome::Connected, 0);
        assert!(!detector.record_attempt(ConnectOutcome::Refused, 1));
        assert!(!detector.record_attempt(ConnectOutcome::Refused, 60_000));
        detector.record_attempt(ConnectOutcome::Connected, 60_001);
        assert!(!detector.record_attempt(ConnectOutcome::Refused, 60_002));
    }

    #[test]
    fn a_death_is_reported_once() {
        let mut detector = FailureDetector::default();
        detector.record_attempt(ConnectOutcome::Connected, 0);
        let reported =
            (1..100).filter(|n| detector.record_attempt(ConnectOutcome::Refused, n * 100));
        assert_eq!(reported.count(), 1);
    }
}
