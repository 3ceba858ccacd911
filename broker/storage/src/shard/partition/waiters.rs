//! The appends and the reads that wait for one partition.

use broker_common::ids::{BrokerId, LeaderEpoch};

use super::Partition;
use crate::log::{Isolation, Log};
use crate::shard::shared::subscription::StandingRead;

/// An append that waits until the high watermark has passed it.
#[derive(Debug)]
pub(in crate::shard) struct Uncommitted {
    pub(in crate::shard) end: i64,
    /// of the leader that took it
    pub(in crate::shard) epoch: LeaderEpoch,
    pub(in crate::shard) waiter: Waiter,
}

/// One append of a waiting request.
#[derive(Debug, Clone, Copy)]
pub(in crate::shard) struct Waiter {
    pub(in crate::shard) request_id: u64,
    /// The index of the append within its request.
    pub(in crate::shard) item: usize,
    /// The request has acks=all.
    pub(in crate::shard) needs_all: bool,
}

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
    pub(in crate::shard) fn push(&mut self, read: StandingRead) {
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
    pub(in crate::shard) fn need_no_file(&self, log: &Log) -> bool {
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
    /// Returns whether a request waits for the latest changes. If none does, the changes are forgotten.
    pub(in crate::shard) fn should_wake_waiters(&mut self) -> bool {
        let has_waiters = self.reads.len() + self.uncommitted.len() + self.unsynced.len() > 0;
        // Only followers see uncommitted records.
        let has_records_for_followers = self.grown && self.reads.has_followers();
        let waits = (self.newly_committed && has_waiters) || has_records_for_followers;
        if !waits {
            self.newly_committed = false;
            self.grown = false;
        }
        waits
    }

    /// Moves the standing reads that the last changes concern to `out`. Followers are sent the high watermark too.
    pub(in crate::shard) fn take_concerned_reads(&mut self, out: &mut Vec<StandingRead>) {
        if self.newly_committed || self.grown {
            self.record_idle_followers();
            self.reads.move_to(out, self.newly_committed);
        }
        self.newly_committed = false;
        self.grown = false;
    }

    /// Has sessions read this partition with their next request.
    pub(in crate::shard) fn announce_change(&mut self) {
        self.record_idle_followers();
        self.reads.announce_change();
    }
}
