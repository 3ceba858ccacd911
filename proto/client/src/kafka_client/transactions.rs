//! A producer's requests to the coordinator of its transactions (Java: `TransactionManager`).

use std::time::Duration;

use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::{ApiKey, ErrorCode, Request, Str};

use super::{CallError, Cluster, Connection, Target};

/// Named as Java's `ProducerConfig`.
#[derive(Debug, Clone)]
pub struct TransactionOptions {
    pub transactional_id: Str,
    /// the coordinator aborts what is open for longer
    pub transaction_timeout: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum TransactionError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("transactional id {id}: {api:?}: {error}")]
    Refused { id: Str, api: ApiKey, error: ErrorCode },
    /// the words of Java's producer come first
    #[error("Timeout expired after {}ms while awaiting {api:?}: {last}", .after.as_millis())]
    TimedOut { after: Duration, api: ApiKey, last: String },
    #[error("the transaction was aborted, as a record was lost: {0}")]
    Aborted(String),
}

#[derive(Debug, Clone)]
pub struct Transactions {
    cluster: Cluster,
    options: TransactionOptions,
    /// producer id and epoch
    identity: (i64, i16),
}

impl Transactions {
    pub fn new(cluster: Cluster, options: TransactionOptions) -> Self {
        Self { cluster, options, identity: (-1, -1) }
    }

    pub(super) fn id(&self) -> &Str {
        &self.options.transactional_id
    }

    /// Gets the producer's id and epoch. What an earlier producer of the same transactional id has left open is aborted.
    pub async fn init(&mut self) -> Result<(i64, i16), TransactionError> {
        let timeout = self.options.transaction_timeout.as_millis();
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id().clone()),
            transaction_timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
            ..InitProducerIdRequest::default()
        };
        let answer = self.call(&request, i16::MAX, |r| r.error_code).await?;
        self.identity = (answer.producer_id, answer.producer_epoch);
        Ok(self.identity)
    }

    /// Adds partitions to the open transaction, or begins one. Records may be sent to them after this only.
    pub(super) async fn add_partitions(
        &self,
        name: Str,
        partitions: Vec<i32>,
    ) -> Result<(), TransactionError> {
        /// Later versions are for brokers.
        const MAX_VERSION: i16 = 3;

        let topic = AddPartitionsToTxnTopic { name, partitions, ..Default::default() };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id().clone(),
            v3_and_below_producer_id: self.identity.0,
            v3_and_below_producer_epoch: self.identity.1,
            v3_and_below_topics: vec![topic],
            ..AddPartitionsToTxnRequest::default()
        };
        self.call(&request, MAX_VERSION, error_of_partitions).await.map(drop)
    }

    /// Commits the open transaction or aborts it.
    pub(super) async fn end(&self, committed: bool) -> Result<(), TransactionError> {
        let request = EndTxnRequest {
            transactional_id: self.id().clone(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            committed,
            ..EndTxnRequest::default()
        };
        self.call(&request, i16::MAX, |r| r.error_code).await.map(drop)
    }

    async fn call<R: Request>(
        &self,
        request: &R,
        max_version: i16,
        code_of: fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, TransactionError> {
        let send = |coordinator: Connection| async move {
            let version = coordinator.version_of::<R>()?.min(max_version);
            coordinator.call_with_version(version, request).await
        };
        let answer =
            self.cluster.repeat(Target::Transaction(self.id()), send, |r| Some(code_of(r)));

        let refused = |api, error| TransactionError::Refused { id: self.id().clone(), api, error };
        let last = match answer.await {
            Ok(answer) => match code_of(&answer) {
                ErrorCode::NONE => return Ok(answer),
                code if code.is_retriable() => code.to_string(),
                code => return Err(refused(R::KEY, code)),
            },
            Err(error) if error.is_retriable() => error.to_string(),
            Err(CallError::NoCoordinator { refusal, .. }) => {
                return Err(refused(ApiKey::FindCoordinator, refusal.code));
            }
            Err(error) => return Err(error.into()),
        };
        Err(TransactionError::TimedOut { after: self.cluster.retry_timeout, api: R::KEY, last })
    }
}

/// Where one partition is refused, the others are not looked at.
fn error_of_partitions(answer: &AddPartitionsToTxnResponse) -> ErrorCode {
    let partitions =
        answer.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let mut errors = partitions.map(|partition| ErrorCode(partition.partition_error_code));
    let is_cause =
        |error: &ErrorCode| error.is_some() && *error != ErrorCode::OPERATION_NOT_ATTEMPTED;
    errors.find(is_cause).unwrap_or(ErrorCode::NONE)
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::add_partitions_to_txn::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
    };

    use super::*;

    #[test]
    fn the_partition_that_was_refused_says_why() {
        let answer = |errors: &[ErrorCode]| {
            let partition = |error: &ErrorCode| AddPartitionsToTxnPartitionResult {
                partition_error_code: error.0,
                ..AddPartitionsToTxnPartitionResult::default()
            };
            let topic = AddPartitionsToTxnTopicResult {
                results_by_partition: errors.iter().map(partition).collect(),
                ..AddPartitionsToTxnTopicResult::default()
            };
            error_of_partitions(&AddPartitionsToTxnResponse {
                results_by_topic_v3_and_below: vec![topic],
                ..AddPartitionsToTxnResponse::default()
            })
        };
        let other = ErrorCode::OPERATION_NOT_ATTEMPTED;
        let cause = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        assert_eq!(answer(&[other, cause, other]), cause);
        assert_eq!(answer(&[ErrorCode::NONE]), ErrorCode::NONE);
    }
}
