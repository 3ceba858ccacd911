//! Decides when a partition's records count only after a sync. `shard/disk/sync.rs` has the rule.

use super::{Partition, Role};
use crate::log::FlushJob;

impl Partition {
    /// Returns whether this replica has records that count only after a sync.
    pub fn needs_sync(&self) -> bool {
        let end = self.log.log_end();
        let has_unsynced = || self.log.offsets().recovery_point < end;
        (self.context.syncs_first && has_unsynced()) || self.log.needs_sync_before(end)
    }

    /// Where this replica ends for the high watermark.
    pub(in crate::shard) fn local_end_offset(&self) -> i64 {
        if self.needs_sync() { self.log.offsets().recovery_point } else { self.log.log_end() }
    }

    /// Returns the flush job that a leader needs before its records count. One at a time.
    pub(in crate::shard) fn sync_due(&mut self) -> Option<FlushJob> {
        let leads = matches!(self.role(), Role::Leader(_));
        if !self.needs_sync() || self.is_syncing || !leads || self.log.is_disk_full() {
            return None;
        }
        // a log that has failed says so itself
        let job = self.log.flush_job().ok().flatten();
        self.is_syncing = job.is_some();
        job
    }

    /// Handles the end of a sync, whatever requested it.
    pub(in crate::shard) fn on_sync_ended(&mut self) {
        self.is_syncing = false;
        self.raise_high_watermark();
        if !self.unsynced.is_empty() {
            self.mark_changed();
        }
    }
}
