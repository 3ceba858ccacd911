//! A producer's side of transactions: its id and epoch, the partitions that belong to the open one, commit and abort (Java:
//! `TransactionManager`). What may help is asked again, of a new coordinator where it has moved.
#![allow(clippy::disallowed_methods, reason = "a driver measures how long it has been trying")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic,
};
use proto::kafka::messages::end_txn::EndTxnRequest;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::{ApiKey, ErrorCode, Refusal, Request, Str};
use tokio::time::sleep;

use super::cluster::Cluster;
use super::connection::{CallError, Connection};
use super::offsets::TopicPartition;
use super::reports::Reported;

/// A transaction that has just been ended is complete in a moment (Java: `ADD_PARTITIONS_RETRY_BACKOFF_MS`).
const COMPLETES_IN: Duration = Duration::from_millis(20);

/// Named as Java's `ProducerConfig`.
#[derive(Debug, Clone)]
pub struct TransactionOptions {
    pub transactional_id: Str,
    /// the coordinator aborts what is open for longer
    pub transaction_timeout: Duration,
    pub retry_backoff: Duration,
    pub max_block: Duration,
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

#[derive(Debug)]
pub struct Transactions {
    options: TransactionOptions,
    coordinator: Option<Connection>,
    /// producer id and epoch
    identity: (i64, i16),
    /// what belongs to the open transaction; nothing where none is open
    entered: BTreeSet<TopicPartition>,
}

impl Transactions {
    pub fn new(options: TransactionOptions) -> Self {
        Self { options, coordinator: None, identity: (-1, -1), entered: BTreeSet::new() }
    }

    pub fn id(&self) -> &Str {
        &self.options.transactional_id
    }

    /// Gets the producer's id and epoch. What an earlier producer of the same transactional id has left open is aborted.
    pub async fn init(&mut self, cluster: &mut Cluster) -> Result<(i64, i16), TransactionError> {
        let timeout = self.options.transaction_timeout.as_millis();
        let request = InitProducerIdRequest {
            transactional_id: Some(self.id().clone()),
            transaction_timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
            ..InitProducerIdRequest::default()
        };
        let answer = self.call_coordinator(cluster, &request, |r| r.error_code).await?;
        self.entered.clear();
        self.identity = (answer.producer_id, answer.producer_epoch);
        Ok(self.identity)
    }

    /// Adds partitions to the open transaction, or begins one. Records may be sent to them after this only.
    pub async fn add_partitions(
        &mut self,
        cluster: &mut Cluster,
        partitions: impl Iterator<Item = TopicPartition>,
    ) -> Result<(), TransactionError> {
        let new: Vec<TopicPartition> = partitions.filter(|p| !self.entered.contains(p)).collect();
        if new.is_empty() {
            return Ok(());
        }

        let mut topics: BTreeMap<Str, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in new.iter().cloned() {
            topics.entry(topic).or_default().push(partition);
        }

        let topic = |(name, partitions)| AddPartitionsToTxnTopic {
            name,
            partitions,
            ..AddPartitionsToTxnTopic::default()
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.id().clone(),
            v3_and_below_producer_id: self.identity.0,
            v3_and_below_producer_epoch: self.identity.1,
            v3_and_below_topics: topics.into_iter().map(topic).collect(),
            ..AddPartitionsToTxnRequest::default()
        };
        self.call_coordinator(cluster, &request, error_of_partitions).await?;
        self.entered.extend(new);
        Ok(())
    }

    /// Commits the open transaction or aborts it, if there is one.
    pub async fn end(
        &mut self,
        cluster: &mut Cluster,
        committed: bool,
    ) -> Result<(), TransactionError> {
        if self.entered.is_empty() {
            return Ok(());
        }

        let request = EndTxnRequest {
            transactional_id: self.id().clone(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            committed,
            ..EndTxnRequest::default()
        };
        self.call_coordinator(cluster, &request, |r| r.error_code).await?;
        self.entered.clear();
        Ok(())
    }

    async fn call_coordinator<R: Request>(
        &mut self,
        cluster: &mut Cluster,
        request: &R,
        error_of: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, TransactionError> {
        let begun = Instant::now();
        let after = self.options.max_block;
        let mut reported = Reported::default();
        loop {
            let mut pause = self.options.retry_backoff;
            let left = after.saturating_sub(begun.elapsed());
            let last = match self.try_call_coordinator(cluster, request, left).await {
                Ok(Ok(answer)) => match error_of(&answer) {
                    ErrorCode::NONE => return Ok(answer),
                    ErrorCode::CONCURRENT_TRANSACTIONS => {
                        pause = pause.min(COMPLETES_IN);
                        ErrorCode::CONCURRENT_TRANSACTIONS.to_string()
                    }
                    error if error.is_retriable() => {
                        self.coordinator = None;
                        warn_once!(&mut reported, format!("{:?}: {error}", R::KEY));
                        error.to_string()
                    }
                    error => return Err(self.refusal_error(R::KEY, error)),
                },
                Ok(Err(Refusal { code, message })) if code.is_retriable() => {
                    format!("{code} {}", message.unwrap_or_default())
                }
                Ok(Err(refusal)) => {
                    return Err(self.refusal_error(ApiKey::FindCoordinator, refusal.code));
                }
                Err(error) if !error.is_retriable() => return Err(error.into()),
                Err(error) => {
                    self.coordinator = None;
                    warn_once!(&mut reported, error.to_string());
                    error.to_string()
                }
            };

            if begun.elapsed() >= after {
                let api = R::KEY;
                return Err(TransactionError::TimedOut { after, api, last });
            }
            sleep(pause).await;
        }
    }

    /// Asks the coordinator, and looks it up first if it is unknown. Returns an error code if none is found.
    async fn try_call_coordinator<R: Request>(
        &mut self,
        cluster: &mut Cluster,
        request: &R,
        left: Duration,
    ) -> Result<Result<R::Response, Refusal>, CallError> {
        let coordinator = match self.coordinator.take().filter(|c| !c.is_closed()) {
            Some(known) => known,
            None => match cluster.find_txn_coordinator(self.id(), left).await? {
                Ok(found) => found,
                Err(refused) => return Ok(Err(refused)),
            },
        };

        self.coordinator = Some(coordinator.clone());
        let version = coordinator.version_of::<R>()?;
        // later versions are for brokers
        let version = match R::KEY {
            ApiKey::AddPartitionsToTxn => version.min(3),
            _ => version,
        };
        coordinator.call_with_version(version, request).await.map(Ok)
    }

    fn refusal_error(&self, api: ApiKey, error: ErrorCode) -> TransactionError {
        let id = self.id().clone();
        TransactionError::Refused { id, api, error }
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
