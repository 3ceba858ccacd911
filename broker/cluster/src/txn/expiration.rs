//! Timed work of the coordinator: it aborts transactions that have been open for too long, and expires unused transactional
//! ids. Part of its machine.

use std::sync::Arc;

use super::coordinator::{Asker, Then, Timer, TransactionCoordinator};
use super::effect::Content;
use super::state::{Record, Status, Transaction};
use crate::coordinator::AgeSource;

/// Bytes of names in one batch of tombstones, as in Java.
const TOMBSTONES: usize = 16 << 10;

impl TransactionCoordinator {
    pub(super) fn schedule_timeout_check(&mut self) {
        let interval = self.config.transaction_abort_timed_out_transaction_cleanup_interval_ms;
        let due = self.now.mono_ms.saturating_add(interval.max(1));
        self.timers.set(due, Timer::TimedOut);
    }

    pub(super) fn schedule_expiry_check(&mut self) {
        let interval = self.config.transaction_remove_expired_transaction_cleanup_interval_ms;
        let due = self.now.mono_ms.saturating_add(interval.max(1));
        self.timers.set(due, Timer::Expired);
    }

    /// The transactional ids that match `which` and have no change in progress.
    fn idle_ids(&self, which: impl Fn(&Transaction) -> bool) -> Vec<Arc<str>> {
        self.transactions
            .iter()
            .filter(|(_, transaction)| !transaction.is_busy() && which(transaction))
            .map(|(id, _)| id.clone())
            .collect()
    }

    pub(super) fn abort_timed_out(&mut self) {
        let now_ms = self.now.wall_ms;
        let timed_out = self.idle_ids(|transaction| {
            let state = &transaction.state;
            let ends_ms = state.started_ms.saturating_add(state.timeout_ms.into());
            state.status == Status::Ongoing && ends_ms < now_ms
        });
        for id in timed_out {
            self.fence_and_abort(&id, Asker::Clock);
        }
        self.schedule_timeout_check();
    }

    /// Sets the clock by which transactional ids expire. Without it the time of day is believed.
    pub fn set_age_source(&mut self, ages: AgeSource) {
        self.ages = ages;
    }

    /// Premise: an id has no open transaction, and has been unused for long enough by the earliest time that may be right.
    pub(super) fn remove_expired(&mut self) {
        let clock = (self.ages)(self.now.wall_ms);
        let kept_ms = self.config.transactional_id_expiration_ms;
        let expired = self.idle_ids(|transaction| {
            let state = &transaction.state;
            state.status != Status::Ongoing && clock.age_ms(state.updated_ms) >= kept_ms
        });

        let mut batch = Vec::new();
        let mut size = 0;
        let mut of_partition = -1;
        let mut sorted: Vec<(i32, Arc<str>)> = expired
            .into_iter()
            .filter_map(|id| Some((self.transactions.get(&id)?.partition, id)))
            .collect();
        sorted.sort();

        for (partition, id) in sorted {
            if partition != of_partition || size + id.len() > TOMBSTONES {
                self.write_tombstones(of_partition, std::mem::take(&mut batch));
                of_partition = partition;
                size = 0;
            }
            size += id.len();
            batch.push(id);
        }

        self.write_tombstones(of_partition, batch);
        self.schedule_expiry_check();
    }

    fn write_tombstones(&mut self, partition: i32, ids: Vec<Arc<str>>) {
        if ids.is_empty() {
            return;
        }
        for id in &ids {
            if let Some(transaction) = self.transactions.get_mut(id) {
                transaction.is_writing = true;
            }
        }
        let tombstones = ids.iter().map(|id| Record { transactional_id: id.clone(), state: None });
        let content = Content::Records(tombstones.collect());
        self.out.append(partition, content, Then::Removed(ids));
    }

    /// The tombstones are committed, or will never be.
    pub(super) fn on_tombstones_written(&mut self, ids: &[Arc<str>], is_committed: bool) {
        for id in ids {
            if is_committed {
                self.transactions.remove(id);
            } else if let Some(transaction) = self.transactions.get_mut(id) {
                transaction.is_writing = false;
            }
        }
    }
}
