//! Finds the *orphans* of two replicas: values that only one of them has, and that no later record of either supersedes. Pure.
//!
//! Compaction alone leaves no orphan. Either the replica with the value has not seen its tombstone, or the other one has lost it.

use std::collections::{BTreeMap, HashMap};

use super::stretches::Side;

/// A record with the hash of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyAt {
    pub(super) key: u64,
    pub(super) offset: i64,
}

/// The batch of a value that only one replica has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) side: Side,
    pub(super) last_offset: i64,
    pub(super) timestamp: i64,
    /// Set if the batch belongs to a transaction.
    pub(super) producer: Option<i64>,
    /// The other replica has the batch without this value, so its cleaner has removed it.
    pub(super) is_compacted_away: bool,
}

#[derive(Debug, Default)]
pub(super) struct Orphans {
    candidates: BTreeMap<KeyAt, Origin>,
    /// The records of each open transaction that are candidates, or would supersede one.
    undecided: HashMap<i64, Vec<KeyAt>>,
    /// The highest offset of a record that has superseded a candidate of this replica.
    pub(super) last_superseding: Option<i64>,
}

impl Orphans {
    pub(super) fn candidate_count(&self) -> usize {
        self.candidates.len()
    }

    /// Passes the next record of either replica. `origin` is set if it is a value that the other one should have too.
    pub(super) fn on_record(
        &mut self,
        record: KeyAt,
        producer: Option<i64>,
        origin: Option<Origin>,
    ) {
        self.candidates.extend(origin.map(|origin| (record, origin)));
        let Some(producer) = producer else {
            return self.supersede(record);
        };
        if origin.is_some() || self.find_older(record).is_some() {
            self.undecided.entry(producer).or_default().push(record);
        }
    }

    pub(super) fn on_marker(&mut self, producer: i64, is_commit: bool) {
        for record in self.undecided.remove(&producer).unwrap_or_default() {
            if is_commit {
                self.supersede(record);
            } else {
                self.candidates.remove(&record);
            }
        }
    }

    fn find_older(&self, record: KeyAt) -> Option<KeyAt> {
        let oldest = KeyAt { offset: i64::MIN, ..record };
        self.candidates.range(oldest..record).next().map(|(older, _)| *older)
    }

    fn supersede(&mut self, record: KeyAt) {
        while let Some(older) = self.find_older(record) {
            let origin = self.candidates.remove(&older);
            if origin.is_some_and(|origin| origin.side == Side::Own) {
                self.last_superseding = self.last_superseding.max(Some(record.offset));
            }
        }
    }

    /// Ends a walk, and returns the origin of each orphan.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Origin> + use<> {
        std::mem::take(self).candidates.into_values()
    }
}
