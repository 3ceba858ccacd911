//! Standing reads of one shard: fetches that wait for records, and the idle partitions of fetch sessions. A read is repeated
//! when its partition changes, so its cost does not depend on the other partitions of its fetch. Part of the shard's thread.
//! Mirrors kafka.server.DelayedFetch.

use super::command::Command;
use super::state::{MAX_CHECKED_BYTES, Worker};
use crate::log::{LogError, ReadPlan};
use crate::shard::partition::Partition;
use crate::shard::shared::requests::{ReadItem, Tries, not_here_error};
use crate::shard::shared::subscription::{Found, PendingShard, StandingRead};

/// Reads that a fetch does on its connection's thread: its own, and those that it completes. Other connections wait meanwhile.
const MAX_INLINE_READS: usize = 64;

impl Partition {
    /// Whether another read would give the same result and have no effect, until this partition changes. A follower outside
    /// of the ISR is never idle: each of its fetches may add it.
    fn is_idle(&self, item: &ReadItem, result: &Result<ReadPlan, LogError>) -> bool {
        let Ok(plan) = result else { return false };
        let is_in_sync = |broker| {
            let leader = self.leader();
            leader.is_ok_and(|leader| leader.is_in_sync_at(broker, item.offset))
        };
        item.offset >= self.visible_end(item.isolation)
            && plan.diverging.is_none()
            && item.near.is_none()
            && item.follower.is_none_or(|fetch| is_in_sync(fetch.broker))
    }
}

impl Worker {
    /// Whether these are reads of a few partitions that need no file. A consumer has to be at the end for that. A follower may
    /// also lack the last appends, as it does in each round while a producer's batches overlap.
    pub(in crate::shard) fn need_no_file(&self, reads: &[StandingRead]) -> bool {
        let mut count = 0;
        reads.iter().all(|StandingRead { item, .. }| {
            let Some(partition) = self.partitions.get(&item.partition) else {
                return false;
            };
            if item.follower.is_none() {
                count += 1;
                return count <= MAX_INLINE_READS
                    && item.offset >= partition.visible_end(item.isolation);
            }

            // a follower's position may commit records, and the waiting reads are repeated then
            count += 1 + partition.reads.len();
            count <= MAX_INLINE_READS
                && partition.log.remembers_position_of(item.offset)
                && partition.reads.need_no_file(&partition.log)
        })
    }

    /// Empties `reads`: each one delivers its result, and returns to its partition if it continues. Reads of what is not in
    /// memory come back as a command.
    pub(in crate::shard) fn read_standing(
        &mut self,
        reads: &mut Vec<StandingRead>,
        pending: Option<PendingShard>,
        tries: Tries,
    ) {
        let mut cold = Vec::new();
        let mut again = Vec::new();
        let mut budget = MAX_CHECKED_BYTES;
        for mut read in reads.drain(..) {
            let Some(partition) = self.partitions.get_mut(&read.item.partition) else {
                let found =
                    Found::new(&read.item, Err(not_here_error(&read.item.partition)), false);
                read.deliver(found, None, &mut self.ready_fetches);
                continue;
            };

            let result = partition.read(
                &mut read.item,
                tries.disk_access(),
                &mut budget,
                read.gauge.as_mut(),
            );
            // the position of a follower may have committed records
            if partition.should_wake_waiters() {
                self.to_wake.push(partition.name.clone());
            }

            if let Some(range) = result.as_ref().err().and_then(LogError::not_cached) {
                cold.push(range.clone());
                again.push(read);
                continue;
            }

            let is_idle = partition.is_idle(&read.item, &result);
            let found = Found::new(&read.item, result, is_idle);
            let is_follower = read.item.follower.is_some();
            let burst = if is_follower { self.written_burst.as_ref() } else { None };
            if read.deliver(found, burst, &mut self.ready_fetches) {
                partition.reads.push(read);
            }
        }

        if again.is_empty() {
            let waker = pending.and_then(PendingShard::finish);
            return self.ready_fetches.extend(waker);
        }

        let again = Command::Subscribe { reads: again, pending, tries: tries.incremented() };
        self.load_first(cold, again);
    }

    /// Repeats the reads and answers the appends of all partitions that have changed.
    pub(in crate::shard) fn wake_waiters(&mut self) {
        let mut reads = std::mem::take(&mut self.concerned_reads);
        while let Some(partition) = self.to_wake.pop() {
            if let Some(hosted) = self.partitions.get_mut(&partition) {
                self.waiting_appends.resolve_committed(hosted, &mut self.finished_appends);
                hosted.take_concerned_reads(&mut reads);
                let has_copy = hosted.last_write.is_some();
                self.repeat_reads(&mut reads);

                // The copy of the last write was only for the followers that were waiting.
                if has_copy && let Some(hosted) = self.partitions.get_mut(&partition) {
                    hosted.last_write = None;
                }
            }
        }

        self.concerned_reads = reads;
        // Sessions know of an append before its producer does: a fetch that follows the answer finds the records.
        for (reply, appended) in self.finished_appends.drain(..) {
            reply.send(appended);
        }

        // one answer has all partitions that were written together
        self.ready_fetches.drain(..).for_each(|fetch| fetch.wake());
    }

    /// Repeats the reads that a request waits for, and ends the others.
    pub(in crate::shard) fn repeat_reads(&mut self, reads: &mut Vec<StandingRead>) {
        reads.retain(StandingRead::report_change);
        self.read_standing(reads, None, self.first_try);
    }

    /// Has all waiting fetches answered, as the shard ends.
    pub(in crate::shard) fn dismiss_reads(&mut self) {
        let mut reads = Vec::new();
        for hosted in self.partitions.values_mut() {
            hosted.reads.move_to(&mut reads, true);
        }
        let fetches = reads.into_iter().filter_map(StandingRead::dismiss);
        fetches.for_each(|fetch| fetch.wake());
    }
}
