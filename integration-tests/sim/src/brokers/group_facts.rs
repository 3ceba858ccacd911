//! Observations of the consumer group and of the share group. Both read the clients' topic, so an index names a partition.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use broker_common::share_format::ShareState;

/// Something that has just happened in one of the two groups.
#[derive(Debug, Clone)]
pub enum GroupEvent<'a> {
    /// a member of the consumer group has other partitions, or may rely on them for longer
    Owns { client: usize, claim: &'a Claim, now: u64 },
    /// a member has prepared a commit; its offset is higher than all earlier ones
    PreparesCommit { index: i32, offset: i64 },
    /// a commit has succeeded; `done_before` is the highest that had succeeded when it was sent
    Committed { index: i32, offset: i64, done_before: i64 },
    /// the new owner of a partition has fetched its committed offset
    Resumes { index: i32, offset: Option<i64>, done_before: i64 },
    /// a cluster without faults: the consumer group has to read this many partitions
    Settled { partitions: i32, now: u64 },
    /// a leader may send these records to a worker
    Delivers { index: i32, offsets: &'a [i64], acquired_at: u64 },
    /// a worker sends an accept or a reject for these records
    Finishes { index: i32, offsets: &'a [i64] },
    /// a leader confirms such an acknowledgement
    Confirms { index: i32, offsets: &'a [i64], now: u64 },
    /// a leader begins to write this state
    Stores { partition: &'a TopicPartition, state: &'a ShareState, delivery_count_limit: u8 },
    /// the coordinator has committed a state with this start offset
    Stored { index: i32, start_offset: i64 },
    /// a cluster without faults: the records before `end` were committed when the faults ended
    Drained { index: i32, end: i64, now: u64 },
}

/// The partitions that a member reads, and the time until which no timeout can have removed it.
#[derive(Debug, Clone, Default)]
pub struct Claim {
    pub indexes: BTreeSet<i32>,
    pub until: u64,
}

/// The commits of one partition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Commits {
    pub prepared: i64,
    pub done: i64,
}

/// The history of one record of the queue.
#[derive(Debug, Clone, Copy, Default)]
pub struct Deliveries {
    pub count: u32,
    pub is_finished: bool,
    pub confirmed_at: Option<u64>,
}

#[derive(Debug, Default)]
pub struct GroupFacts {
    /// by client
    pub claims: BTreeMap<usize, Claim>,
    commits: BTreeMap<i32, Commits>,
    deliveries: BTreeMap<(i32, i64), Deliveries>,
    start_offsets: BTreeMap<i32, i64>,
    /// the last time at which a record of each partition was acquired after two or more deliveries
    pub retried_at: BTreeMap<i32, u64>,
}

impl GroupFacts {
    pub fn commits(&self, index: i32) -> Commits {
        self.commits.get(&index).copied().unwrap_or_default()
    }

    pub fn deliveries(&self, index: i32, offset: i64) -> Deliveries {
        let known = self.deliveries.get(&(index, offset));
        known.copied().unwrap_or_default()
    }

    /// The highest start offset of the queue that is committed.
    pub fn start_offset(&self, index: i32) -> i64 {
        self.start_offsets.get(&index).copied().unwrap_or(0)
    }

    fn update(&mut self, index: i32, offsets: &[i64], change: impl Fn(&mut Deliveries)) {
        for offset in offsets {
            change(self.deliveries.entry((index, *offset)).or_default());
        }
    }

    pub(super) fn learn(&mut self, event: &GroupEvent<'_>) {
        match *event {
            GroupEvent::Owns { client, claim, .. } => {
                self.claims.insert(client, claim.clone());
            }
            GroupEvent::PreparesCommit { index, offset } => {
                self.commits.entry(index).or_default().prepared = offset;
            }
            GroupEvent::Committed { index, offset, .. } => {
                let commits = self.commits.entry(index).or_default();
                commits.done = commits.done.max(offset);
            }
            GroupEvent::Delivers { index, offsets, acquired_at } => {
                let is_retried = |offset: &i64| self.deliveries(index, *offset).count >= 2;
                if offsets.iter().any(is_retried) {
                    self.retried_at.insert(index, acquired_at);
                }
                self.update(index, offsets, |record| record.count += 1);
            }
            GroupEvent::Finishes { index, offsets } => {
                self.update(index, offsets, |record| record.is_finished = true);
            }
            GroupEvent::Confirms { index, offsets, now } => self.update(index, offsets, |record| {
                record.confirmed_at.get_or_insert(now);
            }),
            GroupEvent::Stored { index, start_offset } => {
                let highest = self.start_offset(index).max(start_offset);
                self.start_offsets.insert(index, highest);
            }
            _ => {}
        }
    }
}
