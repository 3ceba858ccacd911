//! Lets the batches behind one with an unknown fate be retried like that batch.
//!
//! If this broker has got its leadership, its lease or its ISR back meanwhile, they find a gap in their sequence. librdkafka takes a new
//! epoch for that error, and then writes the first batch again although it may be committed. Java's broker reports the gap.
//!
//! The requests of a connection may end in any order. So one that has found a gap waits for the results of the earlier ones.

use std::collections::{BTreeMap, VecDeque};

use broker_common::names::TopicPartition;
use broker_storage::partition::claims::MAX_IN_FLIGHT;
use proto::kafka::ErrorCode;
use proto::kafka::messages::produce::ProduceResponse;
use proto_runtime::sync::Mutex;
use tokio::sync::Notify;

/// A partition stays listed if its producer has gone to another leader.
const MAX_LISTED_PARTITIONS: usize = 4096;

/// The number of a produce request within its connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestNumber(u64);

/// The produce requests of one connection.
#[derive(Debug, Default)]
pub(in crate::handlers) struct Gaps {
    state: Mutex<State>,
    has_result: Notify,
}

#[derive(Debug, Default)]
struct State {
    last: RequestNumber,
    /// The requests without a result, in their order.
    open: VecDeque<RequestNumber>,
    unacknowledged: BTreeMap<TopicPartition, Unacknowledged>,
}

/// A partition's last batch that may be stored, and was not acknowledged.
#[derive(Debug, Clone, Copy)]
struct Unacknowledged {
    request: RequestNumber,
    /// The later batches that may still be in flight.
    batches_behind: usize,
}

impl Gaps {
    /// Numbers a request. It must reach [`Self::finish`], unless it closes its connection.
    pub(super) fn begin(&self) -> RequestNumber {
        let mut state = self.state.lock();
        let request = RequestNumber(state.last.0 + 1);
        state.last = request;
        state.open.push_back(request);
        request
    }

    /// Waits until all earlier requests have their results.
    pub(super) async fn wait_for_earlier(&self, request: RequestNumber) {
        loop {
            let has_result = self.has_result.notified();
            if self.state.lock().open.front().is_none_or(|oldest| *oldest >= request) {
                return;
            }
            has_result.await;
        }
    }

    /// Records the results of a request, and replaces the errors of the gaps that are to be hidden.
    pub(super) fn finish(&self, request: RequestNumber, response: &mut ProduceResponse) {
        let mut state = self.state.lock();
        if let Ok(index) = state.open.binary_search(&request) {
            state.open.remove(index);
        }
        if state.unacknowledged.len() > MAX_LISTED_PARTITIONS {
            state.unacknowledged.clear();
        }

        for topic in &mut response.responses {
            for answer in &mut topic.partition_responses {
                if !state.unacknowledged.is_empty() || is_fate_unknown(answer.error_code) {
                    let partition = TopicPartition::new(&topic.name, answer.index);
                    answer.error_code = state.judge(request, partition, answer.error_code);
                }
            }
        }

        let has_open_requests = !state.open.is_empty();
        drop(state);
        if has_open_requests {
            self.has_result.notify_waiters();
        }
    }
}

impl State {
    /// Records the result of one batch, and returns the code for its producer.
    fn judge(
        &mut self,
        request: RequestNumber,
        partition: TopicPartition,
        code: ErrorCode,
    ) -> ErrorCode {
        let known = self.unacknowledged.remove(&partition);
        let next = match known {
            Some(later) if later.request > request => Some(later),
            _ if is_fate_unknown(code) => {
                Some(Unacknowledged { request, batches_behind: MAX_IN_FLIGHT - 1 })
            }
            Some(earlier) => {
                Some(Unacknowledged { batches_behind: earlier.batches_behind - 1, ..earlier })
            }
            None => None,
        };
        if let Some(next) = next.filter(|next| next.batches_behind > 0) {
            self.unacknowledged.insert(partition, next);
        }

        let is_hidden = known.is_some() && code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
        if is_hidden { ErrorCode::NOT_LEADER_OR_FOLLOWER } else { code }
    }
}

/// Whether a batch with this answer may be in the log. Even one that was not appended may be the retry of a stored batch.
fn is_fate_unknown(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::KAFKA_STORAGE_ERROR
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const GAP: ErrorCode = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
    const HIDDEN: ErrorCode = ErrorCode::NOT_LEADER_OR_FOLLOWER;

    #[test]
    fn four_gaps_behind_a_batch_are_hidden_although_an_earlier_request_ends_late() {
        let mut state = State::default();
        let mut judge =
            |request, code| state.judge(RequestNumber(request), TopicPartition::new("t", 0), code);
        judge(2, ErrorCode::NOT_ENOUGH_REPLICAS);
        judge(1, ErrorCode::NONE);
        assert_eq!(
            [3, 4, 5, 6, 7].map(|request| judge(request, GAP)),
            [HIDDEN, HIDDEN, HIDDEN, HIDDEN, GAP]
        );
    }
}
