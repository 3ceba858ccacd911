//! Standing reads of one shard: fetches that wait for records, and the idle partitions of fetch sessions. A read is repeated
//! when its partition changes, so its cost does not depend on the other partitions of its fetch. Part of the shard's thread.
//! Mirrors kafka.server.DelayedFetch.

use broker_common::ids::BrokerId;

use super::subscription::{Found, PendingShard, StandingRead};
use crate::log::{Isolation, Log, LogError, ReadPlan};
use crate::shard::command::{Command, ReadItem, Tries};
use crate::shard::partition::Partition;
use crate::shard::worker::{MAX_CHECKED_BYTES, Worker, not_here_error};

/// Reads that a fetch does on its connection's thread: its own, and those that it completes. Other connections wait meanwhile.
const MAX_INLINE_READS: usize = 64;

/// The standing reads of one partition.
#[derive(Debug, Default)]
pub(in crate::shard) struct StandingReads {
    /// see committed records only
    consumers: Vec<StandingRead>,
    /// see the whole log
    followers: Vec<StandingRead>,
}

impl StandingReads {
    /// Adds a read. Reads that have ended are removed before the list grows.
    fn push(&mut self, read: StandingRead) {
        let reads = match read.item.isolation {
            Isolation::LogEnd => &mut self.followers,
            Isolation::HighWatermark | Isolation::TxnCommitted | Isolation::Repair => {
                &mut self.consumers
            }
        };
        if reads.len() == reads.capacity() {
            reads.retain(StandingRead::is_current);
            reads.reserve_exact(reads.len().max(1));
        }
        reads.push(read);
    }

    pub(in crate::shard) fn len(&self) -> usize {
        self.consumers.len() + self.followers.len()
    }

    pub(in crate::shard) fn has_followers(&self) -> bool {
        !self.followers.is_empty()
    }

    /// Whether all can be repeated from what the log has in memory. That has no aborted transactions.
    fn need_no_file(&self, log: &Log) -> bool {
        let mut reads = self.followers.iter().chain(&self.consumers);
        reads.all(|StandingRead { item, .. }| {
            item.isolation != Isolation::TxnCommitted && log.remembers_position_of(item.offset)
        })
    }

    /// Reports a change that is about to happen to the sessions that have no request waiting.
    pub(in crate::shard) fn announce_change(&mut self) {
        self.followers.retain(StandingRead::report_change);
        self.consumers.retain(StandingRead::report_change);
    }

    /// Moves the reads of followers to `out`, and with `all` those of consumers too.
    pub(in crate::shard) fn move_to(&mut self, out: &mut Vec<StandingRead>, all: bool) {
        out.append(&mut self.followers);
        if all {
            out.append(&mut self.consumers);
        }
    }

    /// Broker, offset and time of the last request of each follower whose session has this partition as idle.
    pub(in crate::shard) fn idle_followers(&self) -> impl Iterator<Item = (BrokerId, i64, i64)> {
        let idle = self.followers.iter().filter(|read| read.is_idle);
        idle.filter_map(|read| {
            let broker = read.item.follower?.broker;
            Some((broker, read.item.offset, read.fetched_ms()?))
        })
    }
}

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
    /// Whether these are reads of a few partitions at their ends, and so need no file.
    pub(in crate::shard) fn reads_only_ends(&self, reads: &[StandingRead]) -> bool {
        let mut count = 0;
        reads.iter().all(|StandingRead { item, .. }| {
            let Some(partition) = self.partitions.get(&item.partition) else {
                return false;
            };
            // a follower's position may commit records, and the waiting reads are repeated then
            let is_follower = item.follower.is_some();
            count += 1 + usize::from(is_follower) * partition.reads.len();
            count <= MAX_INLINE_READS
                && item.offset >= partition.visible_end(item.isolation)
                && (!is_follower || partition.reads.need_no_file(&partition.log))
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
                read.deliver(found, &mut self.ready_fetches);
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
            if read.deliver(found, &mut self.ready_fetches) {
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
                if has_copy {
                    if let Some(hosted) = self.partitions.get_mut(&partition) {
                        hosted.last_write = None;
                    }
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
