//! The start of a log, and its record on the disk.
//!
//! **A start that rises without retention, a limit or a request is damage.** Before the log deletes segments, it puts the new
//! start into the name of an empty file, which needs no free block. A log without that file has its start in the first entry of
//! its leader epochs, where Apache's broker keeps it too.

use super::Log;
use crate::log::files::error::LogError;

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
    pub(in crate::log) fn record_start(&mut self, offset: i64) -> Result<(), LogError> {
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
}
