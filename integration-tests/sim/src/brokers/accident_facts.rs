//! Facts about runs with accidents: every record that was ever committed, and the promises that an accident has ended.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;
use broker_common::zk::log_reports::{Condition, Position, Report};

use super::facts::Entry;

/// No run has as many elections. So a larger step of a leader epoch is the repair of an older ZooKeeper.
const MIN_EPOCH_JUMP: i32 = 500;

/// A record with its partition and its offset. After a loss, two records may have had the same offset.
pub type Record = (TopicPartition, i64, Entry);

/// Something that only the invariants of accidents judge.
#[derive(Debug, Clone, Copy)]
pub enum AccidentEvent<'a> {
    /// a start has decided whether a log that is on no disk of the broker is missing
    Surveys { broker: usize, partition: &'a TopicPartition, is_missing: bool, is_new: bool },
    /// a broker begins to lead, with a log that may stand in for a missing one
    Leads { broker: usize, partition: &'a TopicPartition, epoch: LeaderEpoch, is_missing: bool },
    /// the leader that ZooKeeper names begins with the committed records below `kept`
    Elected {
        broker: usize,
        partition: &'a TopicPartition,
        kept: i64,
        /// the first later record that the log of another disk has, and that has not expired
        survivor: Option<&'a Record>,
        /// the brokers with such a disk
        holders: &'a [usize],
        replicas: usize,
        now: u64,
    },
    /// retention has deleted the records below `start` on a broker
    Expires { broker: usize, partition: &'a TopicPartition, start: i64, now_ms: i64 },
    /// all disks together have these, in logs or set aside
    Rests { copies: &'a BTreeSet<Record>, now_ms: i64 },
    /// a replica of a cluster that has recovered has these in its log
    Holds { broker: usize, partition: &'a TopicPartition, log: &'a BTreeSet<Record>, now_ms: i64 },
}

/// The fate of a committed record.
#[derive(Debug, Clone, Copy)]
pub struct Commit {
    /// the true time after which retention may delete it
    pub expires_ms: i64,
    /// an accident has taken its last copy
    pub is_lost: bool,
}

/// The time from the loss of a leader until the next one has begun.
#[derive(Debug, Default)]
pub struct Election {
    pub since: u64,
    /// the ends of the logs that brokers have reported
    pub reported: BTreeMap<usize, Position>,
    /// the members of the last ISR that have reported a recent log
    pub members: BTreeSet<usize>,
}

#[derive(Debug, Default)]
pub struct AccidentFacts {
    /// the run has accidents
    pub is_on: bool,
    pub session_timeout: u64,
    pub commits: BTreeMap<Record, Commit>,
    /// the number of disks that have lost a record because it was not synced
    pub torn: BTreeMap<Record, usize>,
    pub elections: BTreeMap<TopicPartition, Election>,
    /// partitions that have had a leader without all committed records
    pub shortened: BTreeSet<TopicPartition>,
    /// partitions that may have two histories with the same leader epochs
    pub forked: BTreeSet<TopicPartition>,
    pub is_zookeeper_replaced: bool,
    /// partitions whose state in ZooKeeper is outdated and not repaired, with their last leader epochs before that
    pub rewound: BTreeMap<TopicPartition, LeaderEpoch>,
    /// brokers whose disks have no later run number than an older ZooKeeper
    pub unaware: BTreeSet<usize>,
    /// brokers that run since before ZooKeeper was replaced
    pub outdated: BTreeSet<usize>,
    /// the operator has let a partition start empty whose disk was only absent
    pub has_wrong_remedy: bool,
    pub has_unclean_election: bool,
}

/// Whether this change of a state repairs an older ZooKeeper.
pub fn is_epoch_jump(before: &LeaderAndIsr, state: &LeaderAndIsr) -> bool {
    state.leader_epoch.get() - before.leader_epoch.get() >= MIN_EPOCH_JUMP
}

impl AccidentFacts {
    pub fn has_expired(&self, record: &Record, now_ms: i64) -> bool {
        self.commits.get(record).is_some_and(|commit| commit.expires_ms < now_ms)
    }

    /// Whether a record with this content was committed at this offset, in any history.
    pub fn was_committed(&self, partition: &TopicPartition, offset: i64, value: u64) -> bool {
        let mut all = self.commits.keys();
        all.any(|(of, at, entry)| of == partition && *at == offset && entry.value == value)
    }

    /// Whether a broker may act on an outdated state of a partition, and has no means to notice that.
    pub fn is_misled(&self, broker: usize, partition: &TopicPartition) -> bool {
        let cannot_know = self.unaware.contains(&broker) || self.outdated.contains(&broker);
        cannot_know && self.rewound.contains_key(partition)
    }

    pub(super) fn on_state(
        &mut self,
        partition: &TopicPartition,
        before: Option<&LeaderAndIsr>,
        state: &LeaderAndIsr,
        now: u64,
    ) {
        let Some(before) = before.filter(|_| self.is_on) else { return };
        if is_epoch_jump(before, state) {
            self.rewound.remove(partition);
        }
        if before.isr.contains(&state.leader) {
            return;
        }
        let new = || Election { since: now, ..Election::default() };
        let election = self.elections.entry(partition.clone()).or_insert_with(new);
        for (id, report) in &state.reports.logs {
            let end = match report {
                Report::Present(_, position) => *position,
                Report::Missing { .. } => Position::EMPTY,
            };
            election.reported.insert(id.get() as usize - 1, end);
            let is_recent =
                matches!(report, Report::Present(condition, _) if *condition < Condition::Older);
            if is_recent && state.reports.last_isr.contains(id) {
                election.members.insert(id.get() as usize - 1);
            }
        }
    }

    /// Shortens `committed` to the history that a new leader continues.
    pub(super) fn learn(
        &mut self,
        event: &AccidentEvent<'_>,
        committed: &mut BTreeMap<TopicPartition, Vec<Entry>>,
    ) {
        match *event {
            AccidentEvent::Leads { broker, partition, epoch, .. } => {
                let is_reused = self.rewound.get(partition).is_some_and(|last| epoch <= *last);
                if is_reused && self.is_misled(broker, partition) {
                    self.forked.insert(partition.clone());
                }
            }
            AccidentEvent::Elected { broker, partition, kept, .. } => {
                self.elections.remove(partition);
                let committed = committed.entry(partition.clone()).or_default();
                if kept < committed.len() as i64 {
                    committed.truncate(kept as usize);
                    self.shortened.insert(partition.clone());
                    if self.is_misled(broker, partition) {
                        self.forked.insert(partition.clone());
                    }
                }
            }
            _ => {}
        }
    }
}
