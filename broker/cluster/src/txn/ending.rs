//! End of a transaction: the decision is written, each partition gets its marker, and then the log has that all is
//! done. Part of the coordinator's machine. Mirrors the deciding half of `TransactionMarkerChannelManager`.

use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;

use super::coordinator::{Asker, Step, Timer, TransactionCoordinator};
use super::effect::{MarkerResult, Markers, Now, Order, Reply, Token};
use super::state::Added;

/// After a first failure, and twice as long after each further one.
const BACKOFF_MS: u64 = 10;
const LONGEST_BACKOFF_MS: u64 = 1000;
/// A partition that is missing from the metadata for this long counts as deleted. (Java believes the first look. A
/// coordinator that has just taken over may not have heard of a new topic yet.)
const GONE_MS: u64 = 5000;

/// Longest wait for the end of the transaction before.
const PREVIOUS_TXN_WAIT_MS: u64 = 500;

fn backoff_ms(failed: u32) -> u64 {
    (BACKOFF_MS << failed.min(7)).min(LONGEST_BACKOFF_MS)
}

impl TransactionCoordinator {
    /// Fences the producer with the current epoch, and aborts its transaction.
    pub(super) fn fence_and_abort(&mut self, id: &Arc<str>, asker: Asker) {
        if let Some(transaction) = self.transactions.get_mut(id) {
            transaction.bump_epoch();
        }
        self.prepare_end(id, false, asker, true);
    }

    pub(super) fn prepare_end(&mut self, id: &Arc<str>, commit: bool, asker: Asker, fences: bool) {
        let Some(transaction) = self.transactions.get(id) else {
            return;
        };
        let next = transaction.state.prepared(commit, self.now.wall_ms);
        self.write(id, next, Step::Decide { asker, fences });
    }

    /// Asks for markers in all partitions of a transaction that is decided.
    pub(super) fn request_markers(&mut self, id: &Arc<str>) {
        let Some(transaction) = self.transactions.get(id) else {
            return;
        };

        let state = &transaction.state;
        let epoch = self.partitions.check(transaction.partition);
        let (Some(commit), Ok(LeaderEpoch(coordinator_epoch))) =
            (state.status.pending_decision(), epoch)
        else {
            return;
        };

        if state.partitions.is_empty() {
            return self.complete_transaction(id);
        }

        let markers = Markers {
            transactional_id: id.clone(),
            coordinator_epoch,
            producer: state.producer,
            commit,
            partitions: state.partitions.iter().cloned().collect(),
            failed: 0,
            since_ms: self.now.mono_ms,
        };
        self.out.push_effect(Order::Mark(markers));
    }

    pub(super) fn retry_markers(&mut self, markers: Markers) {
        if self.needs_markers(&markers) {
            self.out.push_effect(Order::Mark(markers));
        }
    }

    /// Whether the transaction still needs markers of this decision.
    fn needs_markers(&self, markers: &Markers) -> bool {
        let Some(transaction) = self.transactions.get(&markers.transactional_id) else {
            return false;
        };
        let state = &transaction.state;
        self.partitions.check(transaction.partition) == Ok(LeaderEpoch(markers.coordinator_epoch))
            && state.status.pending_decision() == Some(markers.commit)
            && state.producer == markers.producer
    }

    /// Applies the results of some markers.
    pub fn on_markers_written(
        &mut self,
        now: Now,
        markers: &Markers,
        results: Vec<(TopicPartition, MarkerResult)>,
    ) {
        self.now = now;
        // The answer is late: the transaction has ended, or its partition was loaded again.
        if !self.needs_markers(markers) {
            return;
        }

        let id = &markers.transactional_id;
        let Some(transaction) = self.transactions.get_mut(id) else {
            return;
        };

        let is_gone = now.mono_ms.saturating_sub(markers.since_ms) >= GONE_MS;
        let mut again = Vec::new();
        for (at, result) in results {
            let note = match result {
                MarkerResult::Answered(ErrorCode::NONE) => None,
                // no record of a transaction can be there
                MarkerResult::Answered(
                    ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT | ErrorCode::UNSUPPORTED_VERSION,
                ) => Some("it takes no transactions"),
                // Java leaves the transactional id without use then
                MarkerResult::Answered(ErrorCode::INVALID_PRODUCER_EPOCH) => {
                    Some("it has records of a later epoch of this producer")
                }
                MarkerResult::NoPartition if is_gone => Some("it is deleted"),
                _ => {
                    again.push(at);
                    continue;
                }
            };

            Arc::make_mut(&mut transaction.state.partitions).remove(&at);
            if let Some(why) = note {
                self.out.push_effect(Order::Log(format!(
                    "transactionalId {id}: {at} gets no marker: {why}"
                )));
            }
        }

        let is_done = transaction.state.partitions.is_empty();
        if !again.is_empty() {
            let due = now.mono_ms + backoff_ms(markers.failed);
            let markers =
                Markers { partitions: again, failed: markers.failed + 1, ..markers.clone() };
            self.timers.set(due, Timer::Mark(markers));
        } else if is_done {
            self.complete_transaction(id);
        }
    }

    /// All markers are written.
    pub(super) fn complete_transaction(&mut self, id: &Arc<str>) {
        let Some(transaction) = self.transactions.get(id) else {
            return;
        };
        let state = &transaction.state;
        let is_done = state.partitions.is_empty() && !transaction.is_writing;
        if is_done && let Some(commit) = state.status.pending_decision() {
            let next = state.completed(commit, self.now.wall_ms);
            self.write(id, next, Step::Complete);
        }
    }

    /// A producer begins its next transaction right after it has ended the last one, whose markers take a moment. Java
    /// sends it away, to come back 20 ms later.
    pub(super) fn wait_for_end(&mut self, id: &Arc<str>, added: Added) {
        if let Some(transaction) = self.transactions.get_mut(id) {
            let due = self.now.mono_ms + PREVIOUS_TXN_WAIT_MS;
            self.timers.set(due, Timer::Waited(id.clone(), added.token));
            transaction.added = Some(added);
        }
    }

    pub(super) fn has_waited(&mut self, id: &Arc<str>, token: Token) {
        let transaction = self.transactions.get_mut(id);
        let added = transaction.and_then(|t| t.added.take_if(|added| added.token == token));
        if added.is_some() {
            let busy = ErrorCode::CONCURRENT_TRANSACTIONS;
            self.out.reply(token, Reply::Done(busy));
        }
    }

    /// Schedules a retry when the markers are written but the append to the log has failed. Retries end when another broker
    /// leads.
    pub(super) fn retry_completion(&mut self, id: &Arc<str>) {
        let due = self.now.mono_ms + LONGEST_BACKOFF_MS;
        self.timers.set(due, Timer::Complete(id.clone()));
    }
}
