//! Checks of the invariants in the header of [`super`], for builds with debug assertions. A state from the log may have any
//! content, so the checks cover only the coordinator's own steps.

use super::coordinator::{Then, TransactionCoordinator};
use super::state::{State, Status, Transaction};
use crate::coordinator::MAX_CHECKED_ITEMS;

impl TransactionCoordinator {
    pub(super) fn check_invariants(&self) {
        if self.transactions.len() > MAX_CHECKED_ITEMS {
            return;
        }

        for (id, transaction) in &self.transactions {
            debug_assert!(
                self.partitions.check(transaction.partition).is_ok(),
                "this broker coordinates {id}"
            );

            let is_own = |then: &Then| match then {
                Then::Written { transactional_id, .. } => transactional_id == id,
                Then::Removed(ids) => ids.contains(id),
            };
            debug_assert!(
                !transaction.is_writing || self.out.continuations().any(is_own),
                "{id} waits only for an append that is in flight"
            );
        }
    }
}

impl Transaction {
    /// Checks a state that the coordinator is about to write.
    pub(super) fn check_transition(&self, next: &State) {
        let now = &self.state;
        debug_assert!(!self.is_writing, "one write is in flight at a time");
        let is_allowed = match (now.status, next.status) {
            (
                Status::Empty | Status::CompleteCommit | Status::CompleteAbort,
                Status::Empty | Status::Ongoing,
            ) => true,
            (Status::Ongoing, Status::Ongoing | Status::PrepareCommit | Status::PrepareAbort) => {
                now.partitions.is_subset(&next.partitions)
            }
            (Status::PrepareCommit, Status::CompleteCommit)
            | (Status::PrepareAbort, Status::CompleteAbort) => now.partitions.is_empty(),
            _ => false,
        };
        debug_assert!(is_allowed, "{next:?} cannot follow {now:?}");
        debug_assert!(next.status == Status::Empty || next.producer == now.producer);
    }
}
