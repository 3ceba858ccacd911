//! The start of a log, and its record on the disk.
//!
//! **A start that rises without retention, a limit or a request is damage.** Before the log deletes segments, it puts the new
//! start into the name of an empty file, which needs no free block. A log without that file has its start in the first entry of
//! its leader epochs, where Apache's broker keeps it too.

use std::ops::Range;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::state::cut::Prepared;

impl Log {
    /// Returns the first offset that the log has, or is missing.
    pub fn first_offset(&self) -> i64 {
        self.state.start.first()
    }

    /// Deletes the records below an offset for a user.
    pub fn delete_on_request(&mut self, offset: i64) -> Result<bool, LogError> {
        let has_risen = self.advance_log_start(offset)?;
        self.note_requested(offset);
        Ok(has_risen)
    }

    /// Notes that users have asked to delete the records below an offset.
    pub fn note_requested(&mut self, offset: i64) {
        self.state.start.on_requested(offset);
    }

    /// Records that the segments below an offset are deleted on purpose.
    pub(super) fn record_start(&mut self, offset: i64) -> Result<(), LogError> {
        let stored = self.state.store_start(offset);

        // A deletion has to free a full disk. After a crash the other replicas then show that the records are deleted.
        if self.is_out_of_room(&stored) {
            return Ok(());
        }
        self.poison_on_error(stored)
    }

    /// Gives up the lost start of a log, because no other replica has it.
    pub(crate) fn give_up_lost_start(&mut self) -> Result<(), LogError> {
        let Some(offsets) = self.state.start.give_up_lost() else {
            return Ok(());
        };

        self.state.report_lost_start(&offsets);
        self.state.epochs.truncate_from_start(self.shared_start());
        self.record_start(offsets.end)
    }

    /// Takes the start in a leader's answer, and returns the offset up to which this log may follow it.
    pub(in crate::log) fn on_leaders_start(&mut self, offset: i64) -> i64 {
        self.state.start.on_leaders_answer(offset).min(self.high_watermark)
    }

    /// Moves the segments `kept` into a cut, and deletes those before them. All of them lie below the log's start.
    pub(in crate::log) fn move_first_into(
        &mut self,
        cut: Prepared,
        kept: Range<usize>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        debug_assert!(
            self.state.segments[kept.end].base_offset <= self.log_start(),
            "{}",
            self.state.name
        );

        // The explained segments are deleted. The unexplained ones are then the first of the log, and move into the cut.
        self.delete_first(kept.start, now_ms, "log start offset")?;
        self.record_start(self.state.segments[kept.len()].base_offset)?;
        let moved =
            self.state.segments.range(..kept.len()).try_for_each(|segment| cut.take(segment));
        self.poison_on_error(moved)?;
        self.delete_first(kept.len(), now_ms, "log start offset")?;
        self.finish_set_aside(Some(cut))
    }
}
