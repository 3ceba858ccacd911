//! Which transactions a cleaning passes: records of aborted ones go, and a marker goes once nothing is left of its
//! transaction. Mirrors Java's `CleanedTransactionMetadata`. Pure.

use std::collections::{HashMap, HashSet};

use broker_common::log_files::AbortedTxn;
use proto::records::{BatchHeader, EndTxnMarker};

#[derive(Debug, Clone, Default)]
pub(super) struct Transactions {
    /// those still to come, the first at the end
    aborted: Vec<AbortedTxn>,
    /// by producer, with whether a batch of it was met
    aborting: HashMap<i64, (AbortedTxn, bool)>,
    /// producers with a batch of a transaction that is to be committed
    committing: HashSet<i64>,
}

/// Decision on a transaction marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Marker {
    /// batches of its transaction are there; an aborted one stays in the index
    Needed(Option<AbortedTxn>),
    /// it may go when the time of tombstones is over
    MayGo,
}

impl Transactions {
    /// `aborted`: those that touch what is passed, in any order.
    pub(super) fn new(mut aborted: Vec<AbortedTxn>) -> Self {
        aborted.sort_unstable_by_key(|txn| std::cmp::Reverse(txn.first_offset));
        Self { aborted, ..Self::default() }
    }

    fn advance_to(&mut self, offset: i64) {
        while let Some(txn) = self.aborted.last().filter(|t| t.first_offset <= offset) {
            self.aborting.entry(txn.producer_id).or_insert((*txn, false));
            self.aborted.pop();
        }
    }

    /// Passes a batch of data; whether it belongs to an aborted transaction.
    pub(super) fn on_data(&mut self, batch: &BatchHeader) -> bool {
        self.advance_to(batch.last_offset());
        if !batch.is_transactional() {
            return false;
        }

        match self.aborting.get_mut(&batch.producer_id) {
            Some((_, met)) => {
                *met = true;
                true
            }
            None => {
                self.committing.insert(batch.producer_id);
                false
            }
        }
    }

    /// Passes a control batch; `marker` is `None` where it has lost its record, or has one of another kind.
    pub(super) fn on_control(
        &mut self,
        batch: &BatchHeader,
        marker: Option<EndTxnMarker>,
    ) -> Marker {
        self.advance_to(batch.last_offset());
        let Some(marker) = marker else {
            return match batch.count {
                0 => Marker::MayGo,
                _ => Marker::Needed(None),
            };
        };

        if marker.commit {
            return if self.committing.remove(&batch.producer_id) {
                Marker::Needed(None)
            } else {
                Marker::MayGo
            };
        }

        match self.aborting.remove(&batch.producer_id) {
            Some((txn, true)) => Marker::Needed(Some(txn)),
            _ => Marker::MayGo,
        }
    }
}
