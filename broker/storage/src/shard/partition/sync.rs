//! Decides when a partition's records count only after a sync. `shard/disk/sync.rs` has the rule.
//!
//! A reassignment deletes the old replicas as soon as the new ones are in the ISR. So a new replica syncs its log before each
//! fetch that could add it to the ISR, until it has caught up once with all records from before its leader's epoch.

use std::sync::Arc;

use broker_common::ids::LeaderEpoch;

use super::{Partition, Role};
use crate::log::{FlushJob, LogError, ReadPlan, TailPoint};
use crate::shard::shared::sync_queue::{SyncQueue, Urgency};

#[derive(Debug, Default)]
pub(super) struct SyncState {
    /// A flush of the whole log is in progress, and more may have been appended since it began.
    is_flushing: bool,
    /// The end of the last tail that this leader has queued.
    queued_tail: Option<TailPoint>,
    /// A client waits for a record below this offset, and continues as soon as it has its answer.
    hurried_end: i64,
    /// The end of the records whose answers may not have waited for the high watermark.
    answered_end: i64,
}

impl SyncState {
    /// Takes the end of a new leader's log. A former run may have acknowledged all of it.
    pub(super) fn on_leadership(&mut self, end: i64) {
        self.hurried_end = end;
        self.answered_end = end;
    }
}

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
        let has_unsynced = || self.log.durable_end() < end;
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
        if self.needs_sync() { self.log.durable_end() } else { self.log.log_end() }
    }

    pub(in crate::shard) fn sync_queue(&self) -> Option<&Arc<SyncQueue>> {
        self.context.sync_queues.of(self.log.dir())
    }

    /// Returns the job that makes all records durable, or `None` if they are.
    pub(in crate::shard) fn sync_job(&mut self) -> Result<Option<FlushJob>, LogError> {
        let has_journal = self.context.syncs_first && self.sync_queue().is_some();
        if has_journal { self.log.journal_job() } else { self.log.flush_job() }
    }

    /// Returns the job that a leader or a new replica needs before its records count. Tails may overlap, and flushes do not.
    pub(in crate::shard) fn sync_due(&mut self) -> Option<FlushJob> {
        let leads = matches!(self.role(), Role::Leader(_));
        let is_due = if leads { self.needs_sync() } else { self.awaits_sync_to_join() };
        if !is_due || self.syncs.is_flushing || self.log.is_disk_full() {
            return None;
        }

        // A log that has failed says so itself.
        if !leads {
            let job = self.log.flush_job().ok().flatten()?;
            self.syncs.is_flushing = true;
            return Some(job.with_folder(self.log.dir()));
        }

        let tail = self.log.tail_end();
        if tail.is_some() && tail == self.syncs.queued_tail {
            return None;
        }
        let job = self.sync_job().ok().flatten()?;
        self.syncs.queued_tail = tail;
        self.syncs.is_flushing = tail.is_none();
        Some(job)
    }

    /// Records an append that ends at `end`. `needs_all`: its answer waits for the high watermark.
    pub(in crate::shard) fn note_append(&mut self, end: i64, needs_all: bool, urgency: Urgency) {
        if !needs_all {
            self.syncs.answered_end = end;
        }

        // With `flush.messages`, a producer that asks only for the leader's answer waits for the sync too.
        let may_wait = urgency == Urgency::Unhurried
            && (needs_all || !self.log.needs_sync_before(end))
            && self.sync_queue().is_some_and(|queue| queue.is_gathering());
        if !may_wait {
            self.syncs.hurried_end = self.syncs.hurried_end.max(end);
        }
    }

    /// Returns the urgency of the records that are not durable yet.
    pub(in crate::shard) fn urgency(&self) -> Urgency {
        let is_awaited = self.log.durable_end() < self.syncs.hurried_end;
        if is_awaited { Urgency::Hurried } else { Urgency::Unhurried }
    }

    /// Returns [`ReadPlan::is_hurried`] for a follower's read from `offset` on.
    pub(super) fn is_hurried_for_follower(&self, offset: i64, plan: &ReadPlan) -> Option<bool> {
        let gathers = !self.context.sync_queues.interval().is_zero();
        (gathers && plan.len > 0).then_some(offset < self.syncs.hurried_end)
    }

    /// Whether only its own sync hides records of this leader that a producer has got its answer for.
    pub(in crate::shard) fn hides_answered_records(&self) -> bool {
        let is_alone = self.leader().is_ok_and(|leader| !leader.has_followers());
        is_alone && self.log.high_watermark() < self.syncs.answered_end
    }

    /// Handles the end of a sync, whatever requested it.
    pub(in crate::shard) fn on_sync_ended(&mut self) {
        self.syncs.is_flushing = false;
        self.raise_high_watermark();
        if !self.unsynced.is_empty() {
            self.mark_changed();
        }
    }
}
