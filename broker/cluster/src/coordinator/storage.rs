//! Where a coordinator meets the logs: its records go to the shards of its topic, and come back when this broker begins
//! to lead a partition of it. Mirrors the I/O of `GroupMetadataManager` and `TransactionStateManager`.
//!
//! An append is refused where another broker may have led the partition since its coordinator has read it.
#![allow(clippy::disallowed_methods, reason = "starts tasks, reads regions of log files")]

use std::collections::VecDeque;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::{Isolation, LogError, RepairState};
use broker_storage::metadata::MetadataCache;
use broker_storage::metrics::{Metrics, ProduceOutcome};
use broker_storage::shard::{Appended, CoordinatorAppend, ReadItem, ReadWait, Shards};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto_runtime::sync::Mutex;
use tokio::runtime::Handle;
use tracing::{error, info, warn};

use super::batches::{self, warn_of_damage};
use super::machine::Machine;
use super::runtime::{Coordinator, CoordinatorLog, Done, LedPartition};
use crate::replication::replica_manager::LeadershipListener;

/// A load waits this long for a repair that needs an absent replica or free space.
const MAX_REPAIR_WAIT: Duration = Duration::from_mins(1);
const REPAIR_POLL: Duration = Duration::from_millis(50);

/// Reads a coordinator's partitions when this broker begins to lead them.
pub struct Loader<M: Machine> {
    pub coordinator: Arc<Coordinator<M>>,
    pub shards: Shards,
    /// Runs the loads. The thread of the controller's request may end before they do.
    pub runtime: Handle,
    /// bytes that are read at once ([`Machine::LOAD_BUFFER`])
    pub buffer: usize,
}

impl<M: Machine> LeadershipListener for Loader<M> {
    fn leads(&self, topic: &str, partition: i32, leader_epoch: LeaderEpoch) {
        if topic == M::TOPIC {
            self.spawn_load(partition, leader_epoch);
        }
    }

    fn leadership_lost(&self, topic: &str, partition: i32, _leader_epoch: LeaderEpoch) {
        if topic == M::TOPIC {
            self.coordinator.with_machine(|machine, _| machine.unload(partition));
        }
    }
}

impl<M: Machine> Loader<M> {
    fn spawn_load(&self, partition: i32, epoch: LeaderEpoch) {
        self.coordinator.with_machine(|machine, _| machine.begin_load(partition, epoch));
        let coordinator = self.coordinator.clone();
        let shards = self.shards.clone();
        let buffer = self.buffer;
        self.runtime.spawn(async move {
            match load(&coordinator, &shards, partition, epoch, buffer).await {
                Ok(()) => {
                    coordinator.with_machine(|machine, now| machine.finish_load(now, partition, epoch));
                    info!(
                        "Finished loading {} from {}-{partition} for epoch {epoch}",
                        M::CONTENT,
                        M::TOPIC
                    );
                }
                Err(e) => {
                    let was_wanted = coordinator.with_machine(|machine, _| {
                        let is_wanted = machine.epoch_of(partition) == Some(epoch);
                        if is_wanted {
                            machine.unload(partition);
                        }
                        is_wanted
                    });

                    // A stop is no failure, and the next leader loads the partition.
                    if was_wanted && !matches!(e, LoadError::Gone) {
                        error!(
                            "Error loading {} from {}-{partition}: {e}; what belongs there has no coordinator",
                            M::CONTENT,
                            M::TOPIC
                        );
                    }
                }
            }
        });
    }
}

/// Passes each change of the topic's partition count to the coordinator, as long as the broker runs. Names are spread over
/// the actual partitions, whose number may differ from the configured one.
pub async fn follow_partition_count<M: Machine>(
    coordinator: Arc<Coordinator<M>>,
    metadata: &MetadataCache,
) {
    let mut current = 0;
    loop {
        let mut found = current;
        let differs = |image: &broker_storage::metadata::ClusterImage| {
            if let Some(topic) = image.topic(M::TOPIC) {
                found = i32::try_from(topic.partitions.len()).unwrap_or(0);
            }
            found != current
        };
        metadata.wait_for(differs).await;
        if found == current {
            return; // the broker is gone
        }

        current = found;
        coordinator.with_machine(|machine, _| machine.set_partition_count(current));
    }
}

#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the broker is shutting down")]
    Gone,
}

/// Whether a load stops waiting for the repair of missing records.
fn is_repair_stalled(state: RepairState, waited: Duration) -> bool {
    match state {
        RepairState::Pending | RepairState::Accepted => false,
        RepairState::Lost => true,
        RepairState::WaitsForReplica | RepairState::WaitsForRoom | RepairState::Failed => {
            waited >= MAX_REPAIR_WAIT
        }
    }
}

/// Replays a partition's log into the machine, up to the end that the log has now.
async fn load<M: Machine>(
    coordinator: &Arc<Coordinator<M>>,
    shards: &Shards,
    partition: i32,
    epoch: LeaderEpoch,
    buffer: usize,
) -> Result<(), LoadError> {
    let name = TopicPartition::new(M::TOPIC, partition);
    let offsets =
        shards.run_on(name.clone(), |hosted| Ok((hosted.log.first_offset(), hosted.log.offsets())));
    let (mut next, offsets) = offsets.await.map_err(|_| LoadError::Gone)??;

    let mut largest = buffer;
    let mut repair_wait = Duration::ZERO;
    while next < offsets.log_end {
        let item = read_item(&name, next, buffer, Isolation::LogEnd);
        let read = shards.read(vec![item], None).await;
        let mut plans = read.map_err(|_| LoadError::Gone)?;
        let plan = match plans.pop().ok_or(LoadError::Gone)? {
            Err(LogError::Missing { missing, .. }) => {
                // Without the missing records the coordinator would serve an older state. So it waits for their repair, unless
                // that may never come: its groups or transactions would have no coordinator.
                if is_repair_stalled(missing.state, repair_wait) {
                    warn_of_damage(
                        M::TOPIC,
                        partition,
                        next,
                        &"no replica has supplied an intact copy",
                    );
                    next = missing.offsets.end.max(next + 1);
                } else {
                    tokio::time::sleep(REPAIR_POLL).await;
                    repair_wait += REPAIR_POLL;
                }
                continue;
            }
            // The missing start of the log was given up meanwhile.
            Err(LogError::OffsetOutOfRange { start, .. }) if next < start => {
                next = start;
                continue;
            }
            plan => plan?,
        };

        let Some(file) = plan.file else {
            break; // Compaction has removed all remaining records.
        };

        let position = plan.position;
        let len = plan.len;
        if len > largest {
            warn!("{name} has a batch of {len} bytes, more than {}={buffer}", M::LOAD_BUFFER);
            largest = len;
        }

        let read = tokio::task::spawn_blocking(move || {
            let mut bytes = vec![0; len];
            file.read_exact_at(&mut bytes, position)?;
            let offsets = next..offsets.log_end;
            Ok::<_, std::io::Error>(batches::decode::<M>(&bytes, partition, offsets))
        });
        let (stored, end) = read.await.map_err(|_| LoadError::Gone)??;
        next = end.max(next + 1);

        if !coordinator.with_machine(|machine, _| machine.load(partition, epoch, stored)) {
            return Ok(()); // The partition was unloaded, or a later epoch has its own load.
        }
    }

    if M::ACTS_ON_RECORDS {
        wait_until_replicated(shards, &name, offsets.log_end).await?;
    }
    Ok(())
}

/// Waits until all in-sync replicas have the log up to `end`. Records that only this broker has may be lost with it. This
/// coordinator would then have committed a transaction that the next one aborts.
///
/// Different from Java on purpose, whose coordinator writes markers at once.
async fn wait_until_replicated(
    shards: &Shards,
    partition: &TopicPartition,
    end: i64,
) -> Result<(), LoadError> {
    loop {
        let ends = shards.run_on(partition.clone(), |hosted| {
            Ok((hosted.replicated_end(), hosted.log.high_watermark()))
        });
        let (replicated, committed) = ends.await.map_err(|_| LoadError::Gone)??;
        if replicated >= end {
            return Ok(());
        }

        // This read only waits for the high watermark to rise.
        let wait = ReadWait { min_bytes: 1, max_wait: Duration::from_secs(1) };
        let next = read_item(partition, committed, 1, Isolation::HighWatermark);
        let read = shards.read(vec![next], Some(wait)).await;
        read.map_err(|_| LoadError::Gone)?.pop().ok_or(LoadError::Gone)??;
    }
}

fn read_item(
    partition: &TopicPartition,
    offset: i64,
    max_bytes: usize,
    isolation: Isolation,
) -> ReadItem {
    ReadItem {
        partition: partition.clone(),
        offset,
        max_bytes,
        isolation,
        leader_epoch: None,
        last_fetched_epoch: None,
        follower: None,
        any_replica: false,
        near: None,
        min_one_batch: true,
    }
}

/// Appends that wait for space in a shard's queue, oldest first. The first entry is `None` while its append is being
/// submitted, so that later appends still queue behind it.
type Backlog = Arc<Mutex<VecDeque<Option<CoordinatorAppend>>>>;

/// Appends through the shards, which answer once a batch is committed.
pub struct ShardLog {
    topic: &'static str,
    shards: Shards,
    runtime: Handle,
    /// longest wait for the replicas that are in sync
    commit_timeout: Duration,
    /// later appends queue up here while an earlier one waits
    backlog: Backlog,
    metrics: Arc<Metrics>,
}

impl ShardLog {
    /// Must be called within a tokio runtime, which then submits the backlog.
    pub fn new(
        topic: &'static str,
        shards: Shards,
        commit_timeout: Duration,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            topic,
            shards,
            runtime: Handle::current(),
            commit_timeout,
            backlog: Arc::default(),
            metrics,
        }
    }
}

impl CoordinatorLog for ShardLog {
    fn append(&self, led: LedPartition, batch: Bytes, awaits_commit: bool, done: Done) {
        let partition = TopicPartition::new(self.topic, led.partition);
        let name = partition.clone();
        let metrics = self.metrics.clone();
        let bytes = batch.len() as u64;
        let done = Box::new(move |appended: Vec<Appended>| {
            count_append(&metrics, &name, &appended, bytes);
            done(committed_offset(&name, appended));
        });

        let commit_within = awaits_commit.then_some(self.commit_timeout);
        let append = CoordinatorAppend::new(partition, led.epoch, batch, commit_within, done);
        let mut backlog = self.backlog.lock();
        if !backlog.is_empty() {
            backlog.push_back(Some(append));
            return;
        }

        if let Err(full) = self.shards.try_append(append) {
            backlog.push_back(Some(full));
            self.runtime.spawn(drain_backlog(self.shards.clone(), self.backlog.clone()));
        }
    }
}

/// Submits the waiting appends in order.
async fn drain_backlog(shards: Shards, backlog: Backlog) {
    while let Some(append) = take_first_append(&backlog) {
        shards.append_for_coordinator(append).await;
        // only now, so that no later append overtakes this one
        backlog.lock().pop_front();
    }
}

/// Counts a coordinator's batch like that of a producer, as Apache's broker does.
fn count_append(metrics: &Metrics, partition: &TopicPartition, appended: &[Appended], bytes: u64) {
    let Some(Appended { result: Ok(info), .. }) = appended.first() else {
        return;
    };

    let messages = u64::try_from(info.last_offset - info.first_offset + 1).unwrap_or(0);
    let outcome = ProduceOutcome::Appended { messages, bytes, converted: false };
    metrics.topics.record_produce(&partition.topic, outcome);
}

/// Takes the oldest append, and leaves `None` in its place.
fn take_first_append(backlog: &Backlog) -> Option<CoordinatorAppend> {
    backlog.lock().front_mut()?.take()
}

/// Returns the first offset of an appended batch if it is committed, or else the error for the coordinator.
fn committed_offset(
    partition: &TopicPartition,
    mut appended: Vec<Appended>,
) -> Result<i64, ErrorCode> {
    // without an answer the broker is shutting down, and another one leads next: clients and Java's coordinators retry
    let appended = appended.pop().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    match (appended.result, appended.uncommitted) {
        (Ok(info), None) => Ok(info.first_offset),
        (Ok(_), Some(why)) => Err(why),
        (Err(e), _) => {
            // The partition logs a shortage of replicas itself, and a new leader is no fault.
            if !matches!(e, LogError::NotEnoughReplicas { .. } | LogError::NotHere { .. }) {
                warn!("[{partition}] append failed: {e}");
            }
            Err(e.code())
        }
    }
}
