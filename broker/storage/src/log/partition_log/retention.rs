//! Raises the start of a log, and deletes its oldest segments.
//!
//! **Nothing at or above the high watermark is deleted.** Files are renamed to `.deleted` first and
//! removed after `file.delete.delay.ms`.

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file::Disk;
use crate::log::segment::Segment;
use crate::log::state::segments::FileToDelete;

impl Log {
    /// Moves the start of all replicas up (DeleteRecords, a follower after its leader).
    ///
    /// Premise: the records below `offset` are committed, so no replica still needs them from this log.
    pub fn advance_log_start(&mut self, offset: i64) -> Result<bool, LogError> {
        if offset > self.high_watermark {
            let start = self.log_start();
            let end = self.high_watermark;
            return Err(LogError::OffsetOutOfRange {
                partition: self.state.name.clone(),
                offset,
                start,
                end,
                requested_start: self.state.start.requested(),
            });
        }

        if let Some(first) = self.state.start.shorten_lost(offset) {
            self.record_start(first)?;
        }
        // A power cut can take the records below this start. Recovery then needs to know that the checkpoint is right.
        if offset > self.log_start().max(self.recovery_point) {
            self.record_start(offset)?;
        }
        if self.state.start.stored_shared().is_some_and(|shared| shared < offset) {
            self.store_shared_start((offset < self.log_start()).then_some(offset))?;
            self.state.epochs.truncate_from_start(self.shared_start());
        }
        Ok(self.raise_own_start(offset))
    }

    fn raise_own_start(&mut self, offset: i64) -> bool {
        if !self.state.start.raise(offset) {
            return false;
        }
        self.state.epochs.truncate_from_start(self.shared_start());
        self.state.producers.on_log_start_offset(offset);
        self.assert_offsets();
        true
    }

    /// Notes that the segments have had their latest records since this monotonic time.
    pub(crate) fn note_stored(&mut self, mono_ms: i64) {
        let newest_first = self.state.segments.range_mut(..).rev();
        for segment in newest_first.take_while(|segment| segment.stored_at_ms.is_none()) {
            segment.stored_at_ms = Some(mono_ms);
        }
    }

    /// Returns the timestamp from which the age of segment `i` counts.
    pub(in crate::log) fn newest_ms(&mut self, i: usize) -> Result<i64, LogError> {
        let newest = self.state.segments[i].largest_timestamp(Disk::Wait);
        let newest = self.poison_on_error(newest)?;
        if !self.state.segments[i].damage().is_present() {
            return Ok(newest);
        }

        // The missing records go with this segment, and may be as new as the next one.
        let Some(next) =
            self.state.segments.range_mut(i + 1..).next().filter(|next| next.size() > 0)
        else {
            let last = self.state.segments.get(i + 1).unwrap_or(&self.state.segments[i]);
            return Ok(newest.max(last.modified_ms()));
        };
        let next_newest = next.largest_timestamp(Disk::Wait);
        Ok(newest.max(self.poison_on_error(next_newest)?))
    }

    /// Whether segment `i` lies below the high watermark as a whole.
    pub(in crate::log) fn is_replicated(&self, i: usize) -> bool {
        self.high_watermark >= self.state.end_of_segment(i)
    }

    /// Deletes the oldest `count` segments, and raises the log start. Returns the number of deleted segments, which is one less
    /// if a full disk prevents the roll of the active one.
    pub(in crate::log) fn delete_first(
        &mut self,
        count: usize,
        now_ms: i64,
        reason: &str,
    ) -> Result<usize, LogError> {
        if count == 0 {
            return Ok(0);
        }

        debug_assert!(self.is_replicated(count - 1), "{}: uncommitted", self.state.name);
        if count == self.state.segments.len() {
            self.roll_for_deletion(now_ms)?;
        }

        let count = count.min(self.state.segments.active_index());
        let Some(next) = self.state.segments.get(count) else {
            return Ok(0);
        };

        // The new start is recorded first. After a crash, the deleted segments would otherwise count as lost.
        let start = next.base_offset.min(self.high_watermark);
        // A request may have recorded a later start, within the next segment.
        let confirmed = self.state.start.recorded().unwrap_or(0).min(self.log_start());
        self.record_start(start.max(confirmed))?;
        self.state.start.give_up_lost();
        self.raise_own_start(start);

        for segment in self.state.segments.range(..count) {
            let base = segment.base_offset;
            tracing::info!(
                "[{}] Deleting segment {base} of {} bytes due to {reason}",
                self.state.name,
                segment.size()
            );
        }
        let removed = self.state.segments.remove_first(count, &mut self.state.producers);
        self.poison_on_error(removed)?;
        Ok(count)
    }

    /// Starts a new segment, so that the active one can be deleted. On a full disk that one is not sealed, which would write
    /// its indexes. It stays if even empty files find no room.
    fn roll_for_deletion(&mut self, now_ms: i64) -> Result<(), LogError> {
        let rolled = self.roll(self.state.log_end, now_ms);
        if !self.is_out_of_room(&rolled) {
            return self.poison_on_error(rolled);
        }

        let created = Segment::create(&self.state.dir, self.state.log_end, now_ms);
        if !self.is_out_of_room(&created) {
            let next = self.poison_on_error(created)?;
            self.state.segments.push(next);
            self.state.producers.set_map_end_offset(self.state.log_end);
        }
        Ok(())
    }

    /// Files to be removed when their delay is over.
    pub fn take_files_to_delete(&mut self) -> Vec<FileToDelete> {
        self.state.segments.take_files_to_delete(self.state.config.file_delete_delay_ms)
    }

    /// Returns a monotonic time at which segment `i` had all of its records.
    pub(in crate::log) fn stored_at_ms(&mut self, i: usize, mono_ms: i64) -> i64 {
        self.state.segments[i].stored_at_ms(mono_ms)
    }
}
