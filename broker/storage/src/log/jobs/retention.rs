//! Chooses the old segments to delete: by the log's start, by size and by time. Mirrors `deleteOldSegments` of Java's `UnifiedLog`.
//!
//! Java takes the age of a segment only from its timestamps, so it deletes imported records at once. Here the segment's last
//! append must be as old too. The time of the data file shows that, also after a restart, a compaction or a repair.

use broker_common::clock::AgeClock;

use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

/// An arrival that is this much later than the newest timestamp is named as the reason why a segment stays.
const MIN_REPORTED_DELAY_MS: i64 = 60_000;

/// Limit beyond which segments are deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::log) enum Limit {
    LogStart,
    /// `retention.bytes`
    Bytes(u64),
    /// `retention.ms`
    Age(i64),
}

/// Reason why the oldest segment is still there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Kept {
    /// the next pass deletes it
    Due,
    /// due, but not wholly below the high watermark
    Unreplicated,
    Empty,
    /// `cleanup.policy` is without `delete`
    Policy,
    /// `retention.ms` is -1
    Unlimited,
    Young {
        newest_ms: i64,
    },
    /// Its last append is young, and is later than its timestamps.
    Arrived {
        arrival_ms: i64,
    },
}

/// Applies retention at a time that is known to be right; returns how many segments went.
pub fn delete_old_segments(log: &mut Log, now_ms: i64) -> Result<usize, LogError> {
    let limits = retention_limits(log).into_iter();
    let clock = AgeClock::trusted(now_ms);
    limits.map(|limit| delete_beyond(log, limit, &clock)).sum()
}

/// Deletes all segments of a log whose records are all below its start. Java keeps the active one, which a full disk
/// cannot afford.
///
/// Premise: the log starts at its end, so no reader can get any of these records.
pub fn delete_emptied_segments(log: &mut Log, now_ms: i64) -> Result<(), LogError> {
    log.check_usable()?;
    if log.log_start() == log.log_end() && log.state().segments.active().size() > 0 {
        log.delete_first(log.state().segments.len(), now_ms, "log start offset")?;
    }
    Ok(())
}

/// Limits in force, in the order in which they are applied.
pub(super) fn retention_limits(log: &Log) -> Vec<Limit> {
    let config = log.config();
    let mut limits = vec![Limit::LogStart];
    if config.delete {
        limits.extend(u64::try_from(config.retention_bytes).ok().map(Limit::Bytes));
        limits.extend((config.retention_ms >= 0).then_some(Limit::Age(config.retention_ms)));
    }
    limits
}

/// Deletes the oldest segments that are beyond a limit.
///
/// Premise: each segment is committed as a whole, and is beyond the limit by the earliest time that may be right.
pub(super) fn delete_beyond(
    log: &mut Log,
    limit: Limit,
    clock: &AgeClock,
) -> Result<usize, LogError> {
    log.check_usable()?;
    let mut count = 0;
    let mut size = log.size();
    while count < log.state().segments.len()
        && log.is_replicated(count)
        && is_beyond_limit(log, limit, count, size, clock)?
    {
        size -= log.state().segments[count].size();
        count += 1;
    }

    let reason = match limit {
        Limit::LogStart => "log start offset",
        Limit::Bytes(_) => "log retention size",
        Limit::Age(_) => "log retention time",
    };
    log.delete_first(count, clock.wall_ms(), reason)
}

/// Whether segment `i` is beyond a limit. `size`: of the log from that segment on.
fn is_beyond_limit(
    log: &mut Log,
    limit: Limit,
    i: usize,
    size: u64,
    clock: &AgeClock,
) -> Result<bool, LogError> {
    Ok(match limit {
        _ if log.state().segments.is_active_and_empty(i) => false,
        Limit::LogStart => {
            let next = log.state().segments.get(i + 1);
            next.is_some_and(|next| next.base_offset <= log.log_start())
        }
        Limit::Bytes(max) => size - log.state().segments[i].size() >= max,
        Limit::Age(ms) => {
            let newest_ms = log.newest_ms(i)?;
            let stored_at_ms = log.stored_at_ms(i, clock.mono_ms());
            clock.stored_age_ms(newest_ms, stored_at_ms) > ms
                && (!log.config().retains_from_arrival
                    || time_since_arrival(log, i, stored_at_ms, clock) > ms)
        }
    })
}

/// Returns the time that has at least passed since the last append to segment `i`.
fn time_since_arrival(log: &Log, i: usize, stored_at_ms: i64, clock: &AgeClock) -> i64 {
    // The running time also counts if the file's time is unknown, or lies in the future.
    let running_ms = clock.mono_ms().saturating_sub(stored_at_ms);
    match log.state().segments[i].modified_ms() {
        0 => running_ms,
        arrival_ms => clock.age_ms(arrival_ms).max(running_ms),
    }
}

/// Judges the oldest segment by the rules of [`delete_old_segments`].
pub(in crate::log) fn retention_reason(log: &mut Log, clock: &AgeClock) -> Result<Kept, LogError> {
    log.check_usable()?;
    for limit in retention_limits(log) {
        if is_beyond_limit(log, limit, 0, log.size(), clock)? {
            let is_replicated = log.is_replicated(0);
            return Ok(if is_replicated { Kept::Due } else { Kept::Unreplicated });
        }
    }

    Ok(if log.state().segments.is_active_and_empty(0) {
        Kept::Empty
    } else if !log.config().delete {
        Kept::Policy
    } else if log.config().retention_ms < 0 {
        Kept::Unlimited
    } else {
        let newest_ms = log.newest_ms(0)?;
        let arrival_ms = log.state().segments[0].modified_ms();
        let is_late = arrival_ms.saturating_sub(newest_ms) > MIN_REPORTED_DELAY_MS;
        if log.config().retains_from_arrival && is_late {
            Kept::Arrived { arrival_ms }
        } else {
            Kept::Young { newest_ms }
        }
    })
}
