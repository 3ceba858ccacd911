//! Tells a producer that waits for its answers from one that sends at its own pace. Only the second may wait for a shared sync. Pure.
//!
//! | the connection | its records |
//! | --- | --- |
//! | has 32 KiB without an answer, as a bulk load has | are hurried |
//! | sends after a pause, as a sensor does | are unhurried |
//! | has lately sent a request that no answer prompted, as a gateway does | are unhurried |
//! | sends again soon after its answer, as a loop does | are hurried |
//!
//! A gateway whose answers are quick looks like a loop, and would stay hurried for good. So a *probe* sometimes lets such a
//! connection wait. A gateway then sends again without its answer, and a loop does not. Each probe comes much later than the last.

use broker_storage::shard::{MAX_GATHERED_BYTES, Urgency};

/// A shorter pause is part of a loop, which may work or write to other brokers meanwhile. A sensor that sends once a second has a
/// longer one, even after the slowest answer.
const MIN_PAUSE_MS: u64 = 600;

/// A request that comes this soon after an answer, or after the first request of its burst, was prompted by it.
const MAX_PROMPT_MS: u64 = 20;

/// A connection counts as a gateway for this long after a request that nothing has prompted.
const GATEWAY_MS: u64 = 2000;

const FIRST_PROBE_AFTER_MS: u64 = 2000;
const PROBE_BACKOFF_FACTOR: u64 = 8;
const MAX_PROBE_INTERVAL_MS: u64 = 64_000;

/// The recent requests of one connection with `acks=all`.
#[derive(Debug, Default)]
pub(in crate::handlers) struct Pace {
    unanswered: usize,
    unanswered_bytes: usize,
    /// The time of the last answer.
    answered_ms: Option<u64>,
    /// The time of the last answer, or of a later request that found no other one in progress.
    prompted_ms: u64,
    gateway_until_ms: u64,
    /// No answer has come since a pause.
    is_after_pause: bool,
    /// The time at which the next probe is due.
    probe_due_ms: u64,
    probe_interval_ms: u64,
    /// The arrival of the running probe's first request.
    probing_since_ms: Option<u64>,
}

impl Pace {
    pub(in crate::handlers) fn on_request(&mut self, bytes: usize, now_ms: u64) -> Urgency {
        if self.unanswered == 0 {
            self.prompted_ms = now_ms;
            self.is_after_pause = self.answered_ms.is_none_or(|at| now_ms >= at + MIN_PAUSE_MS);
        } else if now_ms >= self.prompted_ms + MAX_PROMPT_MS {
            self.gateway_until_ms = now_ms + GATEWAY_MS;
        }
        self.unanswered += 1;
        self.unanswered_bytes += bytes;

        let has_own_pace = self.is_after_pause || now_ms < self.gateway_until_ms;
        if has_own_pace {
            self.schedule_probe(now_ms, FIRST_PROBE_AFTER_MS);
        }
        if self.unanswered_bytes >= MAX_GATHERED_BYTES {
            // The requests of a bulk load overlap too, and the first one of its next burst is small.
            self.gateway_until_ms = 0;
            self.schedule_probe(now_ms, FIRST_PROBE_AFTER_MS);
            return Urgency::Hurried;
        }

        if now_ms >= self.probe_due_ms {
            self.probing_since_ms.get_or_insert(now_ms);
        }
        let may_wait = has_own_pace || self.probing_since_ms.is_some();
        if may_wait { Urgency::Unhurried } else { Urgency::Hurried }
    }

    /// Takes the end of a request with this many bytes. `interval_ms` is `log.flush.gather.ms`.
    pub(in crate::handlers) fn on_answer(&mut self, bytes: usize, now_ms: u64, interval_ms: u64) {
        self.unanswered -= 1;
        self.unanswered_bytes -= bytes;
        self.answered_ms = Some(now_ms);
        self.prompted_ms = now_ms;
        self.is_after_pause = false;

        // A probe that began just before a tick has shown nothing yet.
        if self.probing_since_ms.is_some_and(|since| now_ms >= since + interval_ms / 2) {
            let interval_ms = self.probe_interval_ms * PROBE_BACKOFF_FACTOR;
            self.schedule_probe(now_ms, interval_ms.min(MAX_PROBE_INTERVAL_MS));
        }
    }

    fn schedule_probe(&mut self, now_ms: u64, interval_ms: u64) {
        self.probing_since_ms = None;
        self.probe_interval_ms = interval_ms;
        self.probe_due_ms = now_ms + interval_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL_MS: u64 = 200;
    const SYNC_MS: u64 = 10;
    const RUN_MS: u64 = 60_000;

    /// The requests of a minute.
    #[derive(Debug, Default)]
    struct Counts {
        all: u64,
        hurried: u64,
    }

    /// Runs a client against a busy broker. `sends` gets the time, the unanswered requests and the time of the last answer.
    fn run(bytes: usize, mut sends: impl FnMut(u64, usize, u64) -> bool) -> Counts {
        let mut pace = Pace::default();
        let mut counts = Counts::default();
        let mut answers_due_ms: Vec<u64> = Vec::new();
        let mut answered_ms = 0;
        for now_ms in 1..RUN_MS {
            for _ in answers_due_ms.extract_if(.., |due_ms| *due_ms <= now_ms) {
                pace.on_answer(bytes, now_ms, INTERVAL_MS);
                answered_ms = now_ms;
            }
            if !sends(now_ms, answers_due_ms.len(), answered_ms) {
                continue;
            }

            counts.all += 1;
            answers_due_ms.push(now_ms.next_multiple_of(INTERVAL_MS) + SYNC_MS);
            if pace.on_request(bytes, now_ms) == Urgency::Hurried {
                counts.hurried += 1;
                answers_due_ms.iter_mut().for_each(|due| *due = (*due).min(now_ms + SYNC_MS));
            }
        }
        counts
    }

    #[test]
    fn loop_keeps_its_speed_whatever_it_does_between_two_sends() {
        for work_ms in [0, 5, 50, 400] {
            let counts =
                run(100, |now, unanswered, answered| unanswered == 0 && now >= answered + work_ms);
            let without_gathering = RUN_MS / (SYNC_MS + work_ms);
            assert!(counts.all * 100 >= without_gathering * 97, "{work_ms} ms: {counts:?}");
        }
    }

    #[test]
    fn bulk_load_keeps_its_speed() {
        for bytes in [100, 16_000, 1_000_000] {
            let counts = run(bytes, |_, unanswered, _| unanswered < 5);
            assert!(counts.all * 100 >= 5 * RUN_MS / SYNC_MS * 97, "{bytes} bytes: {counts:?}");
        }
    }

    #[test]
    fn sensor_is_never_hurried() {
        assert_eq!(run(100, |now, _, _| now % 1000 == 1).hurried, 0);
    }

    #[test]
    fn gateway_that_began_with_quick_answers_is_found_by_a_probe() {
        for period_ms in [20, 60] {
            // Its first request comes at a tick, so it gets its answer before the second one.
            let counts = run(100, |now, unanswered, _| {
                unanswered < 5
                    && now >= INTERVAL_MS
                    && (now - INTERVAL_MS).is_multiple_of(period_ms)
            });
            assert!(counts.hurried > 0, "{period_ms} ms: {counts:?}");
            assert!(
                counts.hurried <= FIRST_PROBE_AFTER_MS / period_ms,
                "{period_ms} ms: {counts:?}"
            );
        }
    }
}
