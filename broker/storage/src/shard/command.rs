//! Commands to a shard, and their results.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use hashbrown::HashMap;
use proto::kafka::ErrorCode;
use proto::kafka::extensions::NO_ROOM_MAX_BYTES;
use proto::records::{Origin, RecordsError, Validated};
use tokio::sync::oneshot;

use super::partition::Partition;
use super::serve::subscription::{PendingShard, StandingRead};
use crate::log::{
    AppendInfo, Disk, FlushTicket, Isolation, LoadOptions, Log, LogError, LogSummary, Offsets,
    ProducerTxnStatus, ReadPlan, TimestampAndOffset,
};
use crate::partition::leader::Position;
use crate::threads::ThreadSlot;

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
    pub(super) fn is_open(&self) -> bool {
        self.uncommitted == Some(ErrorCode::REQUEST_TIMED_OUT)
    }
}

/// Called on the shard's thread: it must not block.
pub type WhenAppended = Box<dyn FnOnce(Vec<Appended>) + Send>;

/// Where the results of appends go.
pub(super) enum AppendReply {
    Task(oneshot::Sender<Vec<Appended>>),
    Call(WhenAppended),
}

impl AppendReply {
    pub(super) fn send(self, appended: Vec<Appended>) {
        match self {
            // it may have gone away
            Self::Task(task) => drop(task.send(appended)),
            Self::Call(call) => call(appended),
        }
    }

    pub(super) fn is_closed(&self) -> bool {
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
    pub(super) is_recorded: bool,
}

impl FollowerFetch {
    pub fn new(broker: BrokerId, broker_epoch: BrokerEpoch, log_start: i64) -> Self {
        Self { broker, broker_epoch, log_start, is_recorded: false }
    }

    pub(super) fn position(&self, offset: i64, max_bytes: usize) -> Position {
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
pub(super) struct LogCheckpoint {
    pub(super) partition: TopicPartition,
    pub(super) dir: PathBuf,
    pub(super) offsets: Offsets,
    pub(super) first_segment: i64,
    pub(super) cleaned_to: Option<i64>,
    pub(super) sole_isr_epoch: Option<LeaderEpoch>,
    /// bytes of its segments
    pub(super) size: u64,
    /// bytes that a resume point would spare its next recovery
    pub(super) bytes_to_recover: u64,
    /// it has a role here
    pub(super) is_assigned: bool,
    /// all is flushed and closed, as far as asked for
    pub(super) sound: bool,
}

/// Task for one partition, run on its shard's thread; gets an error if the partition is not
/// available.
pub(super) type Work = Box<dyn FnOnce(Result<&mut Partition, LogError>) + Send>;

pub(super) type Inspection = Box<dyn FnOnce(&HashMap<TopicPartition, Partition>) + Send>;

/// Number of attempts of a command that found uncached data, and was repeated once it was read.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tries(u32);

impl Tries {
    /// Where memory is so short that what was read is gone again, the shard reads by itself.
    const MAX_COLD_RETRIES: u32 = 64;
    /// The attempt that waits for the disk.
    pub(super) const LAST: Self = Self(Self::MAX_COLD_RETRIES);

    pub(super) fn disk_access(self) -> Disk {
        match self.0 {
            Self::MAX_COLD_RETRIES.. => Disk::Wait,
            _ => Disk::Never,
        }
    }

    pub(super) fn incremented(self) -> Self {
        Self(self.0 + 1)
    }
}

pub(super) enum Command {
    Append {
        items: Vec<AppendItem>,
        origin: Origin,
        /// answer once the whole ISR has them (acks=all), or after this timeout
        commit_within: Option<Duration>,
        reply: AppendReply,
    },
    Read {
        items: Vec<ReadItem>,
        reply: oneshot::Sender<ReadResults>,
        tries: Tries,
    },
    /// Reads for a subscription, now and whenever the partitions change.
    Subscribe {
        reads: Vec<StandingRead>,
        pending: Option<PendingShard>,
        tries: Tries,
    },
    ListOffsets {
        items: Vec<(TopicPartition, OffsetQuery, Option<LeaderEpoch>)>,
        reply: oneshot::Sender<Vec<Result<OffsetsFound, LogError>>>,
        tries: Tries,
    },
    /// Anything else that is done to one partition.
    Run {
        partition: TopicPartition,
        work: Work,
    },
    /// Looks at partitions. Unlike `Run`, it wakes no fetch that waits for them.
    Inspect(Inspection),
    /// A log that was loaded elsewhere moves in.
    Host {
        partition: TopicPartition,
        log: Box<Log>,
        high_watermark: i64,
    },
    /// Opens a log here, unless it is hosted already.
    Open {
        partition: TopicPartition,
        dir: PathBuf,
        options: Box<LoadOptions>,
        reply: oneshot::Sender<Result<(), LogError>>,
    },
    /// Moves a log out.
    Evict {
        partition: TopicPartition,
        reply: oneshot::Sender<Option<Box<Log>>>,
    },
    Flushed {
        partition: TopicPartition,
        ticket: FlushTicket,
        result: std::io::Result<()>,
    },
    /// A directory has failed: none of its logs takes appends any more.
    FailDir(PathBuf),
    /// There may be room again for appends that found none.
    TryRoom,
    /// Looks for followers that are behind for too long.
    CheckFollowers,
    /// Retention on all partitions.
    Retain,
    /// Flushes those whose `flush.ms` is over.
    FlushDue,
    ExpireProducers,
    /// Runs on this thread from now on.
    Move(ThreadSlot),
    /// Describes the logs with `cleanup.policy=compact`.
    LogSummary {
        reply: std::sync::mpsc::Sender<Vec<(TopicPartition, LogSummary)>>,
    },
    /// Shows each partition to a function that changes no offset.
    Survey(Box<dyn FnMut(&mut Partition) + Send>),
    Collect {
        reply: std::sync::mpsc::Sender<Vec<LogCheckpoint>>,
    },
    /// Closes all logs and ends the thread.
    Close {
        reply: std::sync::mpsc::Sender<Vec<LogCheckpoint>>,
    },
}
