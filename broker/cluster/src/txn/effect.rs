//! Inputs and effects of the transaction coordinator.

use std::sync::Arc;

use proto::kafka::ErrorCode;

use super::coordinator::TransactionCoordinator;
pub use crate::coordinator::{AppendId, Content, Now, Producer, Token};
use broker_common::names::TopicPartition;

pub type Effect = crate::coordinator::Effect<TransactionCoordinator>;

/// Limits and intervals (Java: `TransactionConfig`), each named as the broker's key.
#[derive(Debug, Clone)]
pub struct Config {
    pub transaction_max_timeout_ms: i32,
    pub transactional_id_expiration_ms: i64,
    pub transaction_abort_timed_out_transaction_cleanup_interval_ms: u64,
    pub transaction_remove_expired_transaction_cleanup_interval_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            transaction_max_timeout_ms: 900_000,
            transactional_id_expiration_ms: 7 * 24 * 3_600_000,
            transaction_abort_timed_out_transaction_cleanup_interval_ms: 10_000,
            transaction_remove_expired_transaction_cleanup_interval_ms: 3_600_000,
        }
    }
}

#[derive(Debug, Clone)]
pub struct InitRequest {
    pub transactional_id: Arc<str>,
    pub timeout_ms: i32,
    /// the requesting producer, if it continues after an error instead of starting over (KIP-360)
    pub goes_on: Option<Producer>,
}

/// The answer to a request that may have to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    /// of `InitProducerId`
    Producer(Result<Producer, ErrorCode>),
    /// of all others
    Done(ErrorCode),
}

/// Ends of one transaction that are to be written into these partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: Arc<str>,
    /// of `__transaction_state`
    pub coordinator_epoch: i32,
    pub producer: Producer,
    pub commit: bool,
    pub partitions: Vec<TopicPartition>,
    /// how often these have failed
    pub(super) failed: u32,
    /// when the first of this transaction were sent
    pub(super) since_ms: u64,
}

/// Result of a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkerResult {
    /// the partition's leader has answered
    Answered(ErrorCode),
    /// no leader, or no answer
    Unanswered,
    /// the cluster has no such partition
    NoPartition,
}

/// Results of several markers.
pub type Results = Vec<(TopicPartition, MarkerResult)>;

/// Effects other than replies and appends.
#[derive(Debug)]
pub enum Order {
    /// Have the partitions' leaders write markers, and report each with `TransactionCoordinator::on_markers_written`.
    Mark(Markers),
    /// Something that an operator wants to know.
    Log(String),
}

/// A transaction as `DescribeTransactions` shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub status: &'static str,
    pub producer: Producer,
    pub timeout_ms: i32,
    /// milliseconds since 1970, -1 before the first
    pub started_ms: i64,
    pub partitions: Vec<TopicPartition>,
}

/// Which transactions `ListTransactions` is to name; what is empty or negative filters nothing.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    pub states: Vec<String>,
    pub producer_ids: Vec<i64>,
    /// only those that have been open for longer
    pub duration_ms: i64,
}

/// One line of `ListTransactions`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing {
    pub transactional_id: Arc<str>,
    pub producer_id: i64,
    pub status: &'static str,
}
