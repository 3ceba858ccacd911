//! Decides when a partition's records count only after a sync. `shard/disk/sync.rs` has the rule.
//!
//! A reassignment deletes the old replicas as soon as the new ones are in the ISR. So a new replica syncs its log before each
//! fetch that could add it to the ISR, until it has caught up once with all records from before its leader's epoch.

use broker_common::ids::LeaderEpoch;

use super::{Partition, Role};
use crate::log::FlushJob;

impl Partition {
    /// Notes that a reassignment adds this follower, which is not in the ISR yet.
    pub fn sync_before_joining(&mut self) {
        self.joins_at = Some(-1);
    }

    /// Returns whether this new replica must not fetch until the flusher has synced it.
    pub fn awaits_sync_to_join(&self) -> bool {
        let end = self.log.log_end();
        self.joins_at.is_some_and(|at| at <= end && self.log.offsets().recovery_point < end)
    }

    /// Takes the high watermark of a leader's answer, before its batches are appended.
    pub(super) fn note_joining(&mut self, high_watermark: i64, epoch: LeaderEpoch) {
        let Some(former) = self.joins_at else { return };
        let has_caught_up = (0..=self.log.offsets().recovery_point).contains(&former);
        // The high watermark of a new leader, or of a small ISR, may lie below old records.
        let is_done = has_caught_up && self.log.last_record_epoch() >= Some(epoch);
        self.joins_at = (!is_done).then_some(high_watermark);
    }

    /// Returns whether this replica has records that count only after a sync.
    pub fn needs_sync(&self) -> bool {
        let end = self.log.log_end();
        let has_unsynced = || self.log.offsets().recovery_point < end;
        (self.context.syncs_first && has_unsynced()) || self.log.needs_sync_before(end)
    }

    /// Returns whether `log.flush.before.ack` or `flush.messages=1` is in force.
    pub(super) fn syncs_each_write(&self) -> bool {
        self.context.syncs_first || self.log.config().flush_messages == 1
    }

    /// Lets the log's note of synced records follow the keys.
    pub(in crate::shard) fn update_sync_note(&mut self) {
        // A log that has failed says so itself.
        let _ = self.log.update_sync_note(self.syncs_each_write());
    }

    /// Where this replica ends for the high watermark.
    pub(in crate::shard) fn local_end_offset(&self) -> i64 {
        if self.needs_sync() { self.log.offsets().recovery_point } else { self.log.log_end() }
    }

    /// Returns the flush job that a leader or a new replica needs before its records count. One at a time.
    pub(in crate::shard) fn sync_due(&mut self) -> Option<FlushJob> {
        let leads = matches!(self.role(), Role::Leader(_));
        let is_due = if leads { self.needs_sync() } else { self.awaits_sync_to_join() };
        if !is_due || self.is_syncing || self.log.is_disk_full() {
            return None;
        }
        // a log that has failed says so itself
        let job = self.log.flush_job().ok().flatten();
        self.is_syncing = job.is_some();
        if leads { job } else { job.map(|job| job.with_folder(self.log.dir())) }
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
