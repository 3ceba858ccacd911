//! Decides which segments the limit of one log directory deletes, and which logs begin a new segment. Pure.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A deletion frees one part in this many more than it must, so that the next one does not follow at once.
const SLACK_PART: u64 = 32;
/// The limited topics keep one part in this many of the limit, whatever else fills the disk. Otherwise the broker would
/// acknowledge records, and delete them before any consumer reads them.
const KEPT_PART: u64 = 20;
/// A log has about this many segments at the limit, so a deletion takes only its oldest part.
const SEGMENTS_PER_LOG: u64 = 8;
const MIN_ROLLED_BYTES: u64 = 64 << 10;
/// Segments that were written within this time go last, whatever their timestamps are.
const FRESH_MS: i64 = 60_000;

#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    /// `log.dir.limit`
    pub(super) limit: u64,
    /// the bytes of logs that the disk has room for
    pub(in crate::shard) room: u64,
    pub(super) min_age_ms: i64,
}

impl Budget {
    /// Returns the bytes that all logs may have. A paused log may have the oldest records, so the others make room for it only
    /// if the disk is short.
    pub(super) fn allowed(self, logs: &[LogUsage]) -> u64 {
        let paused = logs.iter().filter(|log| log.is_paused).map(|log| log.bytes).sum();
        self.limit.saturating_add(paused).min(self.room)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate {
    pub(super) end_offset: i64,
    pub(super) bytes: u64,
    /// of its newest record
    pub(super) age_ms: i64,
    /// the time since its last append, or `age_ms` if that is less
    pub(super) stored_ms: i64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct LogUsage {
    pub(super) bytes: u64,
    pub(super) active_bytes: u64,
    /// the log has no role, or unknown settings
    pub(super) is_paused: bool,
    /// its stable segments, oldest first. `None`: the limit does not apply to this log
    pub(super) candidates: Option<Vec<Candidate>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Action {
    pub(super) delete_to: Option<i64>,
    pub(super) should_roll: bool,
}

/// The priority of a segment for deletion. The fields are compared in their order, and the greatest rank is deleted first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The segment was not written within [`FRESH_MS`].
    is_settled: bool,
    pub(super) age_ms: i64,
    log_bytes: u64,
    pub(in crate::shard) log: Reverse<usize>,
    /// The index of the segment among its log's candidates.
    at: usize,
}

/// Without a guaranteed age the clock does not matter, even if it is behind the records.
pub(super) fn is_old_enough(age_ms: i64, min_age_ms: i64) -> bool {
    min_age_ms == 0 || age_ms > min_age_ms
}

/// The sizes of a directory's logs before any deletion.
struct Totals {
    all_bytes: u64,
    /// The bytes of the logs to which the limit applies.
    limited_bytes: u64,
    /// The bytes of their stable segments.
    deletable_bytes: u64,
    /// The bytes that all logs together may have.
    allowed_bytes: u64,
}

impl Totals {
    fn new(budget: Budget, logs: &[LogUsage]) -> Self {
        let limited = logs.iter().filter(|log| log.candidates.is_some());
        let deletable = logs.iter().flat_map(|log| log.candidates.iter().flatten());
        Self {
            all_bytes: logs.iter().map(|log| log.bytes).sum(),
            limited_bytes: limited.map(|log| log.bytes).sum(),
            deletable_bytes: deletable.map(|segment| segment.bytes).sum(),
            allowed_bytes: budget.allowed(logs),
        }
    }

    /// Only whole segments are deleted, so each log rolls at a fraction of its share of the space.
    fn should_roll(&self, log: &LogUsage) -> bool {
        let exempt_bytes = self.all_bytes - self.limited_bytes;
        let shared_bytes = self.allowed_bytes.saturating_sub(exempt_bytes).max(self.limited_bytes);

        let share = log.bytes as f64 / self.limited_bytes.max(1) as f64;
        let segment_bytes = (share * shared_bytes as f64) as u64 / SEGMENTS_PER_LOG;
        log.candidates.is_some() && log.active_bytes >= segment_bytes.max(MIN_ROLLED_BYTES)
    }
}

/// Returns an action for each log, and the bytes that all logs have after them.
pub(super) fn plan(budget: Budget, logs: &[LogUsage]) -> (Vec<Action>, u64) {
    let totals = Totals::new(budget, logs);
    let mut actions = Vec::from_iter(
        logs.iter().map(|log| Action { delete_to: None, should_roll: totals.should_roll(log) }),
    );
    if totals.all_bytes <= totals.allowed_bytes {
        return (actions, totals.all_bytes);
    }

    // The limited topics always keep a part, next to the bytes that cannot be deleted.
    let min_kept_bytes = totals.all_bytes - totals.deletable_bytes + budget.limit / KEPT_PART;
    let slack_bytes = totals.allowed_bytes / SLACK_PART;
    let max_kept_bytes = (totals.allowed_bytes - slack_bytes).max(min_kept_bytes);

    // The heap has the first remaining segment of each log, if that segment is old enough to be deleted.
    let candidates = |log: usize| logs[log].candidates.as_deref().unwrap_or_default();
    let entry = |log: usize, at: usize, log_bytes: u64| {
        let Candidate { age_ms, stored_ms, .. } = *candidates(log).get(at)?;
        let rank =
            Rank { is_settled: stored_ms >= FRESH_MS, age_ms, log_bytes, log: Reverse(log), at };
        is_old_enough(stored_ms, budget.min_age_ms).then_some(rank)
    };
    let mut oldest: BinaryHeap<_> =
        (0..logs.len()).filter_map(|log| entry(log, 0, logs[log].bytes)).collect();

    let mut kept_bytes = totals.all_bytes;
    while kept_bytes > max_kept_bytes {
        let Some(Rank { log_bytes, log: Reverse(log), at, .. }) = oldest.pop() else { break };
        let deleted = candidates(log)[at];
        // a large segment from before the limit waits for enough newer records, while the disk has room
        if kept_bytes - deleted.bytes < min_kept_bytes && kept_bytes <= budget.room {
            break;
        }
        kept_bytes -= deleted.bytes;
        actions[log].delete_to = Some(deleted.end_offset);
        oldest.extend(entry(log, at + 1, log_bytes - deleted.bytes));
    }
    (actions, kept_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// Stable segments of 10 MB with these ages, and further megabytes that are not stable.
    fn log(ages: &[i64], unstable: u64) -> LogUsage {
        let candidates = (1..).zip(ages).map(|(end_offset, &age_ms)| Candidate {
            end_offset,
            bytes: 10 * MB,
            age_ms,
            stored_ms: age_ms,
        });
        LogUsage {
            bytes: (ages.len() as u64 * 10 + unstable) * MB,
            active_bytes: unstable * MB,
            is_paused: false,
            candidates: Some(candidates.collect()),
        }
    }

    fn exempt(megabytes: u64) -> LogUsage {
        LogUsage { candidates: None, ..log(&[], megabytes) }
    }

    /// A log whose segments were all written this long ago.
    fn written(stored_ms: i64, ages: &[i64]) -> LogUsage {
        let mut log = log(ages, 0);
        log.candidates.iter_mut().flatten().for_each(|one| one.stored_ms = stored_ms);
        log
    }

    fn paused(megabytes: u64) -> LogUsage {
        LogUsage { is_paused: true, ..exempt(megabytes) }
    }

    #[test]
    fn oldest_segments_go_until_the_logs_fit() {
        #[rustfmt::skip]
        let table = [
            // name, limit, room, guaranteed age, logs, deleted segments, megabytes left
            ("at the limit", 40, 40, 0, [log(&[9, 1], 0), log(&[8, 2], 0)], [0, 0], 40),
            ("the oldest of all", 35, 35, 0, [log(&[7, 1], 0), log(&[8, 2], 0)], [0, 1], 30),
            ("both logs", 15, 15, 0, [log(&[7, 1], 0), log(&[8, 2], 0)], [1, 2], 10),
            ("some slack", 30, 30, 0, [log(&[7, 1], 0), log(&[8, 2], 0)], [1, 1], 20),
            ("no gap in a log", 35, 35, 0, [log(&[1, 9], 0), log(&[3, 2], 0)], [0, 1], 30),
            ("equal ages", 25, 25, 0, [log(&[5], 0), log(&[5, 5, 5], 0)], [0, 2], 20),
            ("exempt bytes count", 45, 45, 0, [exempt(30), log(&[3, 2], 0)], [0, 1], 40),
            ("a guaranteed age", 15, 15, 7, [log(&[7, 1], 0), log(&[8, 2], 0)], [0, 1], 30),
            ("a clock that is behind", 15, 15, 0, [log(&[-5], 0), log(&[-4], 0)], [0, 1], 10),
            ("the same with an age", 15, 15, 1, [log(&[-5], 0), log(&[-4], 0)], [0, 0], 20),
            ("other files", 99, 25, 0, [log(&[7, 1], 0), log(&[8, 2], 0)], [1, 1], 20),
            ("other files take all", 400, 0, 0, [log(&[7, 1], 0), log(&[8, 2], 0)], [1, 1], 20),
            ("exempt logs take all", 200, 200, 0, [exempt(300), log(&[3, 2], 0)], [0, 1], 310),
            ("the only segment", 5, 99, 0, [log(&[3], 0), log(&[], 0)], [0, 0], 10),
            ("the same on a full disk", 5, 9, 0, [log(&[3], 0), log(&[], 0)], [1, 0], 0),
            ("a sensor without a clock", 15, 15, 0, [written(1, &[999_999]), log(&[70_000], 0)], [0, 1], 10),
            ("its guaranteed age", 15, 15, 7, [written(1, &[99, 99]), log(&[], 0)], [0, 0], 20),
            ("a paused log", 25, 99, 0, [paused(30), log(&[3, 2], 0)], [0, 0], 50),
            ("it needs room", 25, 45, 0, [paused(30), log(&[3, 2], 0)], [0, 1], 40),
            ("a transaction takes all", 200, 200, 0, [log(&[], 300), log(&[3], 0)], [0, 0], 310),
        ];
        for (name, limit, room, min_age_ms, logs, deleted, left) in table {
            let (actions, used) =
                plan(Budget { limit: limit * MB, room: room * MB, min_age_ms }, &logs);
            let found = [0, 1].map(|log| actions[log].delete_to.unwrap_or(0));
            assert_eq!((found, used / MB), (deleted, left), "{name}");
        }
    }

    #[test]
    fn log_rolls_at_an_eighth_of_its_share() {
        for (logs, expected) in [
            ([log(&[], 9), log(&[], 0)], [false, false]),
            ([log(&[], 10), log(&[], 0)], [true, false]),
            ([log(&[], 5), log(&[], 5)], [true, true]),
            ([log(&[1; 7], 2), log(&[], 2)], [false, true]),
            ([exempt(64), log(&[], 2)], [false, true]),
        ] {
            let (actions, _) = plan(Budget { limit: 80 * MB, room: 80 * MB, min_age_ms: 0 }, &logs);
            assert_eq!([0, 1].map(|log| actions[log].should_roll), expected, "{logs:?}");
        }
    }
}
