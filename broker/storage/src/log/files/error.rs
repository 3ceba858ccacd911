//! Why the log refused, by the answer that a client gets.

use std::io;

use broker_common::ids::{BrokerId, LeaderEpoch};
use proto::kafka::ErrorCode;
use proto::records::{Fault, RecordError, RecordsError};

use super::decompression_cost::Search;
use super::file::NotCached;
use super::missing::{MissingRecords, RepairState};
use crate::limits::Limit;

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(transparent)]
    Records(#[from] RecordsError),
    /// RECORD_LIST_TOO_LARGE
    #[error(
        "Message batch size is {size} bytes in append to partition {partition}, which exceeds the maximum configured segment size of {max}."
    )]
    LargerThanSegment { partition: String, size: usize, max: u64 },
    /// OUT_OF_ORDER_SEQUENCE_NUMBER
    #[error("{0}")]
    OutOfOrderSequence(String),
    /// INVALID_PRODUCER_EPOCH
    #[error("{0}")]
    InvalidProducerEpoch(String),
    /// INVALID_TXN_STATE
    #[error("{0}")]
    InvalidTxnState(String),
    /// TRANSACTION_COORDINATOR_FENCED
    #[error("{0}")]
    CoordinatorFenced(String),
    /// OFFSET_OUT_OF_RANGE
    #[error(
        "Received request for offset {offset} for partition {partition}, but we only have log segments from {start} to {end}."
    )]
    OffsetOutOfRange {
        partition: String,
        offset: i64,
        start: i64,
        end: i64,
        /// Users have asked to delete the records below this offset.
        requested_start: i64,
    },
    /// CORRUPT_MESSAGE if no replica has the records. Until that is known KAFKA_STORAGE_ERROR, with which clients retry.
    #[error("This replica of {partition} is damaged at offset {}", missing.offsets.start)]
    Missing { partition: String, missing: Box<MissingRecords> },
    /// A follower was given records that don't continue its log.
    #[error(
        "Unexpected offset in append to {partition}: {offset} is less than the next offset {next}"
    )]
    UnexpectedOffset { partition: String, offset: i64, next: i64 },
    /// NOT_LEADER_OR_FOLLOWER
    #[error("There is no log of {partition} on this broker")]
    NotHere { partition: String },
    /// NOT_ENOUGH_REPLICAS
    #[error(
        "{in_sync} of {replicas} replicas of {partition} in sync, and min.insync.replicas asks for {least}"
    )]
    NotEnoughReplicas { partition: String, replicas: usize, in_sync: usize, least: usize },
    /// NOT_ENOUGH_REPLICAS, with which all clients try again: nothing was written, and there may be room again
    #[error("the disk of broker {broker} is full")]
    DiskFull { broker: BrokerId },
    /// NOT_ENOUGH_REPLICAS, with which all clients try again: nothing was written, and others expire
    #[error("{}", Limit::ProducerIds(*limit))]
    TooManyProducers { limit: usize },
    /// A follower's fetch of a broker that has no replica, as far as this one knows: UNKNOWN_LEADER_EPOCH where
    /// the follower may know more, else NOT_LEADER_OR_FOLLOWER
    #[error("Broker {broker} fetches {partition} and is not one of its replicas")]
    NotAReplica { partition: String, broker: BrokerId, is_ahead: bool },
    /// OFFSET_NOT_AVAILABLE
    #[error("The new leader of {partition} does not know yet where its committed records end")]
    OffsetNotAvailable { partition: String },
    /// FENCED_LEADER_EPOCH
    #[error(
        "The leader epoch {epoch} of the request for {partition} is older than the current {current}"
    )]
    FencedEpoch { partition: String, epoch: LeaderEpoch, current: LeaderEpoch },
    /// UNKNOWN_LEADER_EPOCH
    #[error(
        "The leader epoch {epoch} of the request for {partition} is newer than the current {current}"
    )]
    UnknownEpoch { partition: String, epoch: LeaderEpoch, current: LeaderEpoch },
    /// KAFKA_STORAGE_ERROR
    #[error("the disk failed: {0}")]
    Io(#[from] io::Error),
    /// KAFKA_STORAGE_ERROR; an earlier append or fsync failed, so the end of the log is not known
    #[error(
        "{partition} takes no appends since an earlier write to {dir} failed; restart the broker after the disk is repaired"
    )]
    Poisoned { partition: String, dir: String },
    /// KAFKA_STORAGE_ERROR; its log lies where the disk has failed, or may do so
    #[error(
        "a log directory has failed, and {partition} is there or may be: repair the disk and restart the broker"
    )]
    Offline { partition: String },
    /// Not an error for the client: the caller has to search that batch
    #[error("the batch takes long to be searched")]
    DeferredSearch(Box<Search>),
    /// Damage that must not be repaired silently.
    #[error("{0}")]
    Damaged(String),
}

impl LogError {
    /// The code that a client is answered with.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Records(e) => match e {
                RecordsError::Corrupt(_) => ErrorCode::CORRUPT_MESSAGE,
                RecordsError::Invalid { .. } => ErrorCode::INVALID_RECORD,
                RecordsError::InvalidTimestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
                RecordsError::UnsupportedCompression(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
                RecordsError::UnsupportedForFormat(_) => ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
                RecordsError::BatchTooLarge(_) | RecordsError::TooLarge { .. } => {
                    ErrorCode::MESSAGE_TOO_LARGE
                }
            },
            Self::LargerThanSegment { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
            Self::OutOfOrderSequence(_) => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
            Self::InvalidProducerEpoch(_) => ErrorCode::INVALID_PRODUCER_EPOCH,
            Self::InvalidTxnState(_) => ErrorCode::INVALID_TXN_STATE,
            Self::CoordinatorFenced(_) => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
            Self::OffsetOutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
            Self::Missing { missing, .. } if missing.state == RepairState::Lost => {
                ErrorCode::CORRUPT_MESSAGE
            }
            Self::Missing { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
            Self::UnexpectedOffset { .. } | Self::DeferredSearch(_) => {
                ErrorCode::UNKNOWN_SERVER_ERROR
            }
            Self::FencedEpoch { .. } => ErrorCode::FENCED_LEADER_EPOCH,
            Self::UnknownEpoch { .. } => ErrorCode::UNKNOWN_LEADER_EPOCH,
            Self::NotAReplica { is_ahead: true, .. } => ErrorCode::UNKNOWN_LEADER_EPOCH,
            Self::NotHere { .. } | Self::NotAReplica { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Self::NotEnoughReplicas { .. }
            | Self::TooManyProducers { .. }
            | Self::DiskFull { .. } => ErrorCode::NOT_ENOUGH_REPLICAS,
            Self::OffsetNotAvailable { .. } => ErrorCode::OFFSET_NOT_AVAILABLE,
            Self::Io(_) | Self::Poisoned { .. } | Self::Offline { .. } | Self::Damaged(_) => {
                ErrorCode::KAFKA_STORAGE_ERROR
            }
        }
    }

    /// Returns the broker's own limit that has refused the records, if there is one.
    pub fn limit(&self) -> Option<Limit> {
        match self {
            Self::TooManyProducers { limit } => Some(Limit::ProducerIds(*limit)),
            Self::Records(RecordsError::TooLarge { limit }) => {
                Some(Limit::DecompressedBytes(*limit))
            }
            _ => None,
        }
    }

    /// The reader sees nothing from `bound` on.
    pub(crate) fn with_search_bound(mut self, bound: i64) -> Self {
        if let Self::DeferredSearch(search) = &mut self {
            search.bound = bound;
        }
        self
    }

    /// The bytes to read from the disk first, for a read that must not wait for it.
    pub fn not_cached(&self) -> Option<&NotCached> {
        match self {
            Self::Io(error) => NotCached::from_error(error),
            _ => None,
        }
    }

    /// Kind and number of the invalid records.
    pub fn fault(&self) -> (Fault, usize) {
        match self {
            Self::Records(RecordsError::Invalid { records, fault, .. }) => {
                (*fault, records.len().max(1))
            }
            _ => (Fault::Other, 1),
        }
    }

    /// The records that were refused, for the `record_errors` of a Produce response.
    pub fn record_errors(&self) -> &[RecordError] {
        match self {
            Self::Records(
                RecordsError::Invalid { records, .. }
                | RecordsError::InvalidTimestamp { records, .. },
            ) => records,
            _ => &[],
        }
    }
}
