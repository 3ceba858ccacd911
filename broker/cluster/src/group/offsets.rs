//! Committed offsets as one group keeps them (Java: the second half of `GroupMetadata`).

use std::collections::{HashMap, HashSet};

use broker_common::names::TopicPartition;
use indexmap::IndexMap;
use proto::kafka::error::ErrorCode;

use super::effect::{AppendId, CommittedOffset, Token};

/// A committed offset and where the log has it: of two commits the later in the log wins.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) value: CommittedOffset,
    pub(super) log_offset: i64,
}

/// A commit whose records are being appended.
#[derive(Debug)]
pub(super) struct PendingCommit {
    pub(super) token: Token,
    pub(super) results: Vec<ErrorCode>,
    pub(super) offsets: IndexMap<TopicPartition, CommittedOffset>,
    /// whose transaction they belong to
    pub(super) producer_id: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Offsets {
    pub(super) committed: HashMap<TopicPartition, Entry>,
    pub(super) pending: HashMap<AppendId, PendingCommit>,
    /// of transactions that have not ended, by producer id
    pub(super) transactional: HashMap<i64, HashMap<TopicPartition, Entry>>,
    /// An append of a share group's states has failed.
    pub(super) has_unstored_states: bool,
}

impl Offsets {
    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.pending.is_empty() && self.transactional.is_empty()
    }

    pub(super) fn is_unstable(&self, at: &TopicPartition) -> bool {
        self.is_pending(at) || self.transactional.values().any(|t| t.contains_key(at))
    }

    /// Whether the client has chosen the retention of this offset, as versions 2 to 4 of `OffsetCommit` can.
    pub(super) fn has_own_retention(&self, at: &TopicPartition) -> bool {
        self.committed.get(at).is_some_and(|entry| entry.value.expire_timestamp.is_some())
    }

    pub(super) fn is_pending(&self, at: &TopicPartition) -> bool {
        self.pending.values().any(|p| p.offsets.contains_key(at))
    }

    /// Partitions among `gone` that have an offset, or are about to get one. A topic may have thousands of
    /// partitions, and each group is asked.
    pub(super) fn committed_among(&self, gone: &HashSet<TopicPartition>) -> Vec<TopicPartition> {
        self.partitions().filter(|at| gone.contains(at)).cloned().collect()
    }

    /// Partitions that have an offset, or are about to get one. A partition may occur several times.
    pub(super) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        let pending = self.pending.values().flat_map(|commit| commit.offsets.keys());
        self.committed.keys().chain(self.in_transactions()).chain(pending)
    }

    pub(super) fn in_transactions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.transactional.values().flat_map(HashMap::keys)
    }

    /// Applies or discards the offsets of the producer's transaction.
    pub(super) fn end_transaction(&mut self, producer_id: i64, commit: bool) {
        let offsets = self.transactional.remove(&producer_id);
        if !commit {
            return;
        }

        for (at, entry) in offsets.into_iter().flatten() {
            self.store(at, entry.value, entry.log_offset);
        }
    }

    pub(super) fn store(&mut self, at: TopicPartition, value: CommittedOffset, log_offset: i64) {
        match self.committed.get(&at) {
            Some(known) if known.log_offset > log_offset => {}
            _ => {
                self.committed.insert(at, Entry { value, log_offset });
            }
        }
    }
}
