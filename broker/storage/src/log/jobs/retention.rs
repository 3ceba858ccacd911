//! Chooses the old segments to delete: by the log's start, by size and by time. Mirrors `deleteOldSegments` of Java's `UnifiedLog`.

use broker_common::clock::AgeClock;

use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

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
}

impl Log {
    /// Applies retention at a time that is known to be right; returns how many segments went.
    pub fn delete_old_segments(&mut self, now_ms: i64) -> Result<usize, LogError> {
        let limits = self.retention_limits().into_iter();
        let clock = AgeClock::trusted(now_ms);
        limits.map(|limit| self.delete_beyond(limit, &clock)).sum()
    }

    /// Deletes all segments of a log whose records are all below its start. Java keeps the active one, which a full disk
    /// cannot afford.
    ///
    /// Premise: the log starts at its end, so no reader can get any of these records.
    pub fn delete_emptied_segments(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        if self.log_start() == self.state.log_end && self.state.segments.active().size() > 0 {
            self.delete_first(self.state.segments.len(), now_ms, "log start offset")?;
        }
        Ok(())
    }

    /// Limits in force, in the order in which they are applied.
    pub(super) fn retention_limits(&self) -> Vec<Limit> {
        let config = &self.state.config;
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
        &mut self,
        limit: Limit,
        clock: &AgeClock,
    ) -> Result<usize, LogError> {
        self.check_usable()?;
        let mut count = 0;
        let mut size = self.size();
        while count < self.state.segments.len()
            && self.is_replicated(count)
            && self.is_beyond_limit(limit, count, size, clock)?
        {
            size -= self.state.segments[count].size();
            count += 1;
        }

        let reason = match limit {
            Limit::LogStart => "log start offset",
            Limit::Bytes(_) => "log retention size",
            Limit::Age(_) => "log retention time",
        };
        self.delete_first(count, clock.wall_ms(), reason)
    }

    /// Whether segment `i` is beyond a limit. `size`: of the log from that segment on.
    fn is_beyond_limit(
        &mut self,
        limit: Limit,
        i: usize,
        size: u64,
        clock: &AgeClock,
    ) -> Result<bool, LogError> {
        Ok(match limit {
            _ if self.state.segments.is_active_and_empty(i) => false,
            Limit::LogStart => {
                let next = self.state.segments.get(i + 1);
                next.is_some_and(|next| next.base_offset <= self.log_start())
            }
            Limit::Bytes(max) => size - self.state.segments[i].size() >= max,
            Limit::Age(ms) => {
                let newest_ms = self.newest_ms(i)?;
                clock.stored_age_ms(newest_ms, self.state.segments[i].stored_at_ms(clock.mono_ms()))
                    > ms
            }
        })
    }

    /// Judges the oldest segment by the rules of [`Self::delete_old_segments`].
    pub(in crate::log) fn retention_reason(&mut self, clock: &AgeClock) -> Result<Kept, LogError> {
        self.check_usable()?;
        for limit in self.retention_limits() {
            if self.is_beyond_limit(limit, 0, self.size(), clock)? {
                let is_replicated = self.is_replicated(0);
                return Ok(if is_replicated { Kept::Due } else { Kept::Unreplicated });
            }
        }

        Ok(if self.state.segments.is_active_and_empty(0) {
            Kept::Empty
        } else if !self.state.config.delete {
            Kept::Policy
        } else if self.state.config.retention_ms < 0 {
            Kept::Unlimited
        } else {
            let newest_ms = self.newest_ms(0)?;
            Kept::Young { newest_ms }
        })
    }
}
