//! Requests to a shard, and their results.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::extensions::NO_ROOM_MAX_BYTES;
use proto::records::{RecordsError, Validated};
use tokio::sync::oneshot;

use crate::log::{
    AppendInfo, Disk, Isolation, LogError, Offsets, ProducerTxnStatus, ReadPlan, TimestampAndOffset,
};
use crate::partition::leader::Position;

/// Records to append to one partition.
#[derive(Debug, Clone)]
pub struct AppendItem {
    pub partition: TopicPartition,
    /// as the producer sent them
    pub records: Bytes,
    /// the result of their validation, if that is done already
    pub checked: Option<Checked>,
    pub provided: AppendCondition,
}

/// Condition that must hold when the log takes the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AppendCondition {
    #[default]
    Nothing,
    /// The broker has led without interruption since this epoch: a coordinator decides by what it has read
    /// then.
    LedSince(LeaderEpoch),
    /// The producer's transaction is open, or none has ended since this status was read and the coordinator verified
    /// it.
    InTransaction(i64, ProducerTxnStatus),
}

/// Records that were validated, and rewritten if necessary, outside the shard's thread.
#[derive(Debug, Clone)]
pub struct Checked {
    pub result: Result<Option<Validated>, RecordsError>,
    pub took: Duration,
}

#[derive(Debug)]
pub struct Appended {
    pub result: Result<AppendInfo, LogError>,
    /// The error for records that are in the log, but are not known to be on enough replicas or on the disk.
    pub uncommitted: Option<ErrorCode>,
    /// after the append; zeros if the partition is not here
    pub offsets: Offsets,
    /// what the shard's thread spent on it
    pub took: Duration,
    /// for other replicas
    pub waited: Duration,
}

impl Appended {
    /// Returns whether the append still waits for other replicas.
    pub(in crate::shard) fn is_open(&self) -> bool {
        self.uncommitted == Some(ErrorCode::REQUEST_TIMED_OUT)
    }
}

/// Called on the shard's thread: it must not block.
pub type WhenAppended = Box<dyn FnOnce(Vec<Appended>) + Send>;

/// Where the results of appends go.
pub(in crate::shard) enum AppendReply {
    Task(oneshot::Sender<Vec<Appended>>),
    Call(WhenAppended),
}

impl AppendReply {
    pub(in crate::shard) fn send(self, appended: Vec<Appended>) {
        match self {
            // it may have gone away
            Self::Task(task) => drop(task.send(appended)),
            Self::Call(call) => call(appended),
        }
    }

    pub(in crate::shard) fn is_closed(&self) -> bool {
        matches!(self, Self::Task(task) if task.is_closed())
    }
}

impl Appended {
    /// The duration and bytes of an append that rewrote its records. The rewrite takes nearly all of that time.
    pub fn conversion_cost(&self) -> Option<(Duration, usize)> {
        let bytes = self.result.as_ref().ok()?.converted?;
        Some((self.took, bytes))
    }
}

/// One partition of a fetch.
#[derive(Debug, Clone)]
pub struct ReadItem {
    pub partition: TopicPartition,
    pub offset: i64,
    pub max_bytes: usize,
    pub isolation: Isolation,
    /// the leader epoch that the reader knows; checked if given
    pub leader_epoch: Option<LeaderEpoch>,
    /// of the record before `offset`, where the reader gives it: its log may be another one
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// the follower, if the fetch is for replication
    pub follower: Option<FollowerFetch>,
    /// a follower may answer too, with what it knows to be committed (KIP-392)
    pub any_replica: bool,
    /// brokers that are nearer to the reader than this one
    pub near: Option<Arc<[BrokerId]>>,
    /// give the first batch even if it is larger than `max_bytes`
    pub min_one_batch: bool,
}

/// Part of a follower's fetch that concerns its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowerFetch {
    pub broker: BrokerId,
    /// -1 where the request's version has none
    pub broker_epoch: BrokerEpoch,
    pub log_start: i64,
    /// the leader has recorded it
    pub(in crate::shard) is_recorded: bool,
}

impl FollowerFetch {
    pub fn new(broker: BrokerId, broker_epoch: BrokerEpoch, log_start: i64) -> Self {
        Self { broker, broker_epoch, log_start, is_recorded: false }
    }

    pub(in crate::shard) fn position(&self, offset: i64, max_bytes: usize) -> Position {
        Position {
            replica: self.broker,
            broker_epoch: self.broker_epoch,
            offset,
            log_start: self.log_start,
            has_room: max_bytes != NO_ROOM_MAX_BYTES as usize,
        }
    }
}

/// A fetch waits until this many bytes are there, an item fails, or time is over.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReadWait {
    pub min_bytes: usize,
    pub max_wait: Duration,
}

pub type ReadResults = Vec<Result<ReadPlan, LogError>>;

/// One partition of a ListOffsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetQuery {
    Earliest,
    Latest(Isolation),
    /// the record with the newest timestamp (KIP-734)
    MaxTimestamp(Isolation),
    /// the first record at or after this time
    At(i64, Isolation),
    /// v0: segment starts before this time
    Before {
        timestamp: i64,
        max: usize,
        is_consumer: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OffsetsFound {
    One(Option<TimestampAndOffset>),
    /// v0
    Many(Vec<i64>),
}

/// Offsets for a directory's checkpoints.
#[derive(Debug, Clone)]
pub(in crate::shard) struct LogCheckpoint {
    pub(in crate::shard) partition: TopicPartition,
    pub(in crate::shard) dir: PathBuf,
    pub(in crate::shard) offsets: Offsets,
    pub(in crate::shard) first_segment: i64,
    pub(in crate::shard) cleaned_to: Option<i64>,
    pub(in crate::shard) sole_isr_epoch: Option<LeaderEpoch>,
    /// bytes of its segments
    pub(in crate::shard) size: u64,
    /// bytes that a resume point would spare its next recovery
    pub(in crate::shard) bytes_to_recover: u64,
    /// it has a role here
    pub(in crate::shard) is_assigned: bool,
    /// all is flushed and closed, as far as asked for
    pub(in crate::shard) sound: bool,
}

/// Number of attempts of a command that found uncached data, and was repeated once it was read.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::shard) struct Tries(u32);

impl Tries {
    /// Where memory is so short that what was read is gone again, the shard reads by itself.
    const MAX_COLD_RETRIES: u32 = 64;
    /// The attempt that waits for the disk.
    pub(in crate::shard) const LAST: Self = Self(Self::MAX_COLD_RETRIES);

    pub(in crate::shard) fn disk_access(self) -> Disk {
        match self.0 {
            Self::MAX_COLD_RETRIES.. => Disk::Wait,
            _ => Disk::Never,
        }
    }

    pub(in crate::shard) fn incremented(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The broker is shutting down: the shard's thread has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the log is closed, the broker is shutting down")]
pub struct ShardGone;

pub(in crate::shard) fn not_here_error(partition: &TopicPartition) -> LogError {
    LogError::NotHere { partition: partition.to_string() }
}

/// Waits for the disk on a thread that may: the threads of connections and of the session with ZooKeeper continue.
pub(in crate::shard) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ShardGone> {
    let work = tokio::task::spawn_blocking(work);
    work.await.map_err(|_| ShardGone)
}
