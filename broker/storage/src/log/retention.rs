//! Deleting old segments: by the log's start offset, by size, by time. Mirrors `deleteOldSegments` of
//! Java's `UnifiedLog`.
//!
//! **Nothing at or above the high watermark is deleted.** Files are renamed to `.deleted` first and
//! removed after `file.delete.delay.ms`.

use broker_common::clock::AgeClock;

use super::error::LogError;
use super::file::Disk;
use super::partition_log::Log;
use super::segment::Segment;
use super::segments::FileToDelete;

/// Limit beyond which segments are deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limit {
    LogStart,
    /// `retention.bytes`
    Bytes(u64),
    /// `retention.ms`
    Age(i64),
}

/// Reason why the oldest segment is still there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kept {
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
    /// Moves the start of all replicas up (DeleteRecords, a follower after its leader).
    ///
    /// Premise: the records below `offset` are committed, so no replica still needs them from this log.
    pub fn advance_log_start(&mut self, offset: i64) -> Result<bool, LogError> {
        if offset > self.high_watermark {
            let start = self.log_start();
            let end = self.high_watermark;
            return Err(LogError::OffsetOutOfRange {
                partition: self.name.clone(),
                offset,
                start,
                end,
                requested_start: self.start.requested(),
            });
        }

        if let Some(first) = self.start.shorten_lost(offset) {
            self.record_start(first)?;
        }
        // A power cut can take the records below this start. Recovery then needs to know that the checkpoint is right.
        if offset > self.log_start().max(self.recovery_point) {
            self.record_start(offset)?;
        }
        if self.start.stored_shared().is_some_and(|shared| shared < offset) {
            self.store_shared_start((offset < self.log_start()).then_some(offset))?;
            self.epochs.truncate_from_start(self.shared_start());
        }
        Ok(self.raise_own_start(offset))
    }

    fn raise_own_start(&mut self, offset: i64) -> bool {
        if !self.start.raise(offset) {
            return false;
        }
        self.epochs.truncate_from_start(self.shared_start());
        self.producers.on_log_start_offset(offset);
        self.assert_offsets();
        true
    }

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
        if self.log_start() == self.log_end && self.segments.active().size() > 0 {
            self.delete_first(self.segments.len(), now_ms, "log start offset")?;
        }
        Ok(())
    }

    /// Limits in force, in the order in which they are applied.
    pub(super) fn retention_limits(&self) -> Vec<Limit> {
        let config = &self.config;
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
        while count < self.segments.len()
            && self.is_replicated(count)
            && self.is_beyond_limit(limit, count, size, clock)?
        {
            size -= self.segments[count].size();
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
            _ if self.segments.is_active_and_empty(i) => false,
            Limit::LogStart => {
                let next = self.segments.get(i + 1);
                next.is_some_and(|next| next.base_offset <= self.log_start())
            }
            Limit::Bytes(max) => size - self.segments[i].size() >= max,
            Limit::Age(ms) => {
                let newest_ms = self.newest_ms(i)?;
                clock.stored_age_ms(newest_ms, self.segments[i].stored_at_ms(clock.mono_ms())) > ms
            }
        })
    }

    /// Notes that the segments have had their latest records since this monotonic time.
    pub(crate) fn note_stored(&mut self, mono_ms: i64) {
        let newest_first = self.segments.range_mut(..).rev();
        for segment in newest_first.take_while(|segment| segment.stored_at_ms.is_none()) {
            segment.stored_at_ms = Some(mono_ms);
        }
    }

    /// Returns the timestamp from which the age of segment `i` counts.
    pub(super) fn newest_ms(&mut self, i: usize) -> Result<i64, LogError> {
        let newest = self.segments[i].largest_timestamp(Disk::Wait);
        let newest = self.poison_on_error(newest)?;
        if !self.segments[i].damage().is_present() {
            return Ok(newest);
        }

        // The missing records go with this segment, and may be as new as the next one.
        let Some(next) = self.segments.range_mut(i + 1..).next().filter(|next| next.size() > 0)
        else {
            let last = self.segments.get(i + 1).unwrap_or(&self.segments[i]);
            return Ok(newest.max(last.modified_ms()));
        };
        let next_newest = next.largest_timestamp(Disk::Wait);
        Ok(newest.max(self.poison_on_error(next_newest)?))
    }

    /// Judges the oldest segment by the rules of [`Self::delete_old_segments`].
    pub(super) fn retention_reason(&mut self, clock: &AgeClock) -> Result<Kept, LogError> {
        self.check_usable()?;
        for limit in self.retention_limits() {
            if self.is_beyond_limit(limit, 0, self.size(), clock)? {
                let is_replicated = self.is_replicated(0);
                return Ok(if is_replicated { Kept::Due } else { Kept::Unreplicated });
            }
        }

        Ok(if self.segments.is_active_and_empty(0) {
            Kept::Empty
        } else if !self.config.delete {
            Kept::Policy
        } else if self.config.retention_ms < 0 {
            Kept::Unlimited
        } else {
            let newest_ms = self.newest_ms(0)?;
            Kept::Young { newest_ms }
        })
    }

    /// Whether segment `i` lies below the high watermark as a whole.
    fn is_replicated(&self, i: usize) -> bool {
        self.high_watermark >= self.end_of_segment(i)
    }

    /// Deletes the oldest `count` segments, and raises the log start. Returns the number of deleted segments, which is one less
    /// if a full disk prevents the roll of the active one.
    pub(super) fn delete_first(
        &mut self,
        count: usize,
        now_ms: i64,
        reason: &str,
    ) -> Result<usize, LogError> {
        if count == 0 {
            return Ok(0);
        }

        debug_assert!(self.is_replicated(count - 1), "{}: uncommitted", self.name);
        if count == self.segments.len() {
            self.roll_for_deletion(now_ms)?;
        }

        let count = count.min(self.segments.active_index());
        let Some(next) = self.segments.get(count) else {
            return Ok(0);
        };

        // The new start is recorded first. After a crash, the deleted segments would otherwise count as lost.
        let start = next.base_offset.min(self.high_watermark);
        // A request may have recorded a later start, within the next segment.
        let confirmed = self.start.recorded().unwrap_or(0).min(self.log_start());
        self.record_start(start.max(confirmed))?;
        self.start.give_up_lost();
        self.raise_own_start(start);

        for segment in self.segments.range(..count) {
            let base = segment.base_offset;
            tracing::info!(
                "[{}] Deleting segment {base} of {} bytes due to {reason}",
                self.name,
                segment.size()
            );
        }
        let removed = self.segments.remove_first(count, &mut self.producers);
        self.poison_on_error(removed)?;
        Ok(count)
    }

    /// Starts a new segment, so that the active one can be deleted. On a full disk that one is not sealed, which would write
    /// its indexes. It stays if even empty files find no room.
    fn roll_for_deletion(&mut self, now_ms: i64) -> Result<(), LogError> {
        let rolled = self.roll(self.log_end, now_ms);
        if !self.is_out_of_room(&rolled) {
            return self.poison_on_error(rolled);
        }

        let created = Segment::create(&self.dir, self.log_end, now_ms);
        if !self.is_out_of_room(&created) {
            let next = self.poison_on_error(created)?;
            self.segments.push(next);
            self.producers.set_map_end_offset(self.log_end);
        }
        Ok(())
    }

    /// Files to be removed when their delay is over.
    pub fn take_files_to_delete(&mut self) -> Vec<FileToDelete> {
        self.segments.take_files_to_delete(self.config.file_delete_delay_ms)
    }
}
