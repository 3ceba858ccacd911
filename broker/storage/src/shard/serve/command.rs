//! The commands to a shard, and the tasks that it gives to the flusher.

use std::path::PathBuf;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use hashbrown::HashMap;
use proto::records::Origin;
use tokio::sync::oneshot;

use super::flushes::FlushTask;
use crate::log::{FlushTicket, LoadOptions, Log, LogError, LogSummary, WriteBack};
use crate::shard::partition::Partition;
use crate::shard::shared::burst::Burst;
use crate::shard::shared::requests::{
    AppendItem, AppendReply, LogCheckpoint, OffsetQuery, OffsetsFound, ReadItem, ReadResults, Tries,
};
use crate::shard::shared::subscription::{PendingShard, StandingRead};
use crate::shard::shared::sync_queue::Urgency;
use crate::threads::ThreadSlot;

/// Task for one partition, run on its shard's thread; gets an error if the partition is not
/// available.
pub(in crate::shard) type Work = Box<dyn FnOnce(Result<&mut Partition, LogError>) + Send>;

pub(in crate::shard) type Inspection =
    Box<dyn FnOnce(&HashMap<TopicPartition, Box<Partition>>) + Send>;

pub(in crate::shard) enum Command {
    Append {
        items: Vec<AppendItem>,
        origin: Origin,
        /// answer once the whole ISR has them (acks=all), or after this timeout
        commit_within: Option<Duration>,
        burst: Option<Burst>,
        urgency: Urgency,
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
        /// A follower answers too.
        any_replica: bool,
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

pub(in crate::shard) enum DiskTask {
    Flush(Box<FlushTask>),
    WriteBack(WriteBack),
}
