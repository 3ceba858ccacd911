//! Truncates a log, and sets the removed records aside first.

use broker_common::log_files::first_offset;
use broker_common::set_aside::Cause;
use bytes::Bytes;
use proto::records::Batch;

use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

impl Log {
    /// Sets everything from `offset` on aside, and removes it; true if that changed the log.
    pub fn truncate_to(&mut self, offset: i64, now_ms: i64) -> Result<bool, LogError> {
        self.check_usable()?;
        if offset >= self.state.log_end {
            // A leader that wrote nothing in its epoch may still have left an entry.
            self.state.epochs.truncate_from_end(self.state.log_end);
            return Ok(false);
        }
        if self.state.segments[0].base_offset > offset {
            self.truncate_fully(offset, now_ms)?;
            return Ok(true);
        }
        self.check_cut_is_known(offset)?;

        // Premise: the records are of no use to the partition. Only the caller's leader says so, so they are kept.
        let aside = self.prepare_set_aside(offset, false, Cause::Truncation, now_ms)?;
        self.remove_from(offset, aside, now_ms)?;
        Ok(true)
    }

    /// Removes everything; the log continues at `offset`. Records from there on are set aside.
    pub fn truncate_fully(&mut self, offset: i64, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        // Premise: the leader has deleted the records below `offset`. All others are kept.
        let aside = self.prepare_set_aside(offset, true, Cause::Truncation, now_ms)?;
        self.remove_all(offset, aside, now_ms)
    }

    /// Removes everything, and continues at the first offset that the leader has.
    pub fn begin_at_leaders_start(&mut self, offset: i64, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        // Premise: the leader has deleted the records below `offset`. All others are kept.
        let aside = self.prepare_set_aside(offset, true, Cause::Truncation, now_ms)?;
        self.begin_again_at(offset, aside, now_ms)
    }

    /// Truncates the log to the start of the first fetched batch, if the log ends inside that batch.
    ///
    /// After DeleteRecords a leader's log may start inside a batch, and the follower gets that batch as a whole. Any records
    /// that the follower has at those offsets are not the leader's.
    ///
    /// Returns false if the log then ends before that batch. The follower has to fetch again from there.
    pub(in crate::log) fn truncate_overlap(
        &mut self,
        records: &Bytes,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        let Some(batch) = Batch::first(records)? else {
            return Ok(true);
        };

        let first = first_offset(&batch.header);
        let overlaps =
            first < self.state.log_end && batch.header.last_offset() >= self.state.log_end;
        if !overlaps {
            return Ok(true);
        }

        if self.log_start() == self.state.log_end {
            self.truncate_fully(first, now_ms)?;
        } else {
            self.truncate_to(first, now_ms)?;
        }
        Ok(self.state.log_end == first)
    }
}
