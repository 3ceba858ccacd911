//! A log whose disk has no room for an append. What could not be written is cut off again, so the log is as it was before; it
//! takes appends again once its owner allows that. Any other failure of a write stops all appends for good.

use std::io;

use broker_common::ids::BrokerId;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;

#[derive(Debug, Default)]
pub(super) struct FreeSpace {
    /// The broker that errors name. With `None`, a full disk counts as a failed disk.
    pub(super) broker: Option<BrokerId>,
    /// no appends are taken for now
    pub(super) is_full: bool,
    /// the file of leader epochs may name records that were cut off
    pub(super) is_epoch_file_stale: bool,
    /// the log's end without what is not written yet
    pub(super) written_end: i64,
}

impl Log {
    /// Treats a full disk as a temporary state from now on, and not as a failure.
    pub fn tolerate_full_disk(&mut self, broker: BrokerId) {
        self.free_space.broker = Some(broker);
    }

    pub fn is_disk_full(&self) -> bool {
        self.free_space.is_full
    }

    /// Allows appends again after the disk was full, unless an outdated file of leader epochs still cannot be written.
    pub fn try_room(&mut self) {
        self.free_space.is_full = false;
        if self.free_space.is_epoch_file_stale {
            // the log itself remembers a failure
            let _ = self.write_epochs_after_cut();
        }
    }

    /// Writes the file of leader epochs after a truncation. Without room no append is taken until that has succeeded: a
    /// start drops entries beyond the log's end, but would apply them to new records.
    pub(super) fn write_epochs_after_cut(&mut self) -> Result<(), LogError> {
        let written = self.state.epoch_file.write(&self.state.epochs);
        self.free_space.is_epoch_file_stale = self.is_out_of_room(&written);
        if self.free_space.is_epoch_file_stale {
            self.free_space.is_full = true;
            return Ok(());
        }
        self.poison_on_error(written)
    }

    /// Whether an operation has failed for want of room, and that is no failure of the disk.
    pub(super) fn is_out_of_room<T>(&self, result: &io::Result<T>) -> bool {
        self.free_space.broker.is_some() && result.as_ref().is_err_and(file::is_full)
    }

    pub(in crate::log) fn check_room(&self) -> Result<(), LogError> {
        match self.free_space.broker {
            Some(broker) if self.free_space.is_full => Err(LogError::DiskFull { broker }),
            _ => Ok(()),
        }
    }

    /// Passes the result of an append on, as [`Self::poison_on_error`] does. Without room, what was not written is cut off.
    pub(super) fn check_append_result<T>(
        &mut self,
        result: io::Result<T>,
        now_ms: i64,
    ) -> Result<T, LogError> {
        let broker = match (&result, self.free_space.broker) {
            (Err(error), Some(broker)) if file::is_full(error) => broker,
            _ => return self.poison_on_error(result),
        };
        self.free_space.is_full = true;
        self.state.segments.active_mut().drop_unwritten();
        // a segment may have been rolled without its flush
        self.flush_asked = self.flush_asked.min(self.recovery_point);
        self.discard_unwritten(now_ms)?;
        Err(LogError::DiskFull { broker })
    }

    /// The error of a flush that could not write the file of leader epochs. Its data is still to be flushed.
    pub(super) fn disk_full_flush_error(&mut self, result: &io::Result<()>) -> Option<LogError> {
        let broker = self.free_space.broker?;
        if !result.as_ref().is_err_and(file::is_full) {
            return None;
        }
        self.free_space.is_full = true;
        self.flush_asked = self.flush_asked.min(self.recovery_point);
        Some(LogError::DiskFull { broker })
    }

    /// Returns the log's end without the batches that are only staged.
    pub(in crate::log) fn written_end(&self) -> i64 {
        self.free_space.written_end
    }
}
