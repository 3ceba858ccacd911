//! What the repairs need from the broker around them. The real broker and the simulator both provide it, so both run the same
//! rounds.
#![allow(clippy::disallowed_methods, reason = "a driver: starts tasks")]

use std::ops::Range;
use std::sync::Arc;

use broker_cluster::replication::repair_source::RepairSources;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::log::{LogError, PeerAnswer, Repair, RepairOutcome, Room};
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{DamageBoard, Partition};
use proto_runtime::process::clock::now_ms;
use tokio::task::{JoinSet, spawn_blocking};

use super::{LongRepair, Recovery, RoundError};

pub trait Host: Sized {
    type Sources: Sources;
    /// A task that ends when it is dropped.
    type Task;

    fn id(&self) -> BrokerId;

    fn image(&self) -> Arc<ClusterImage>;

    fn damage(&self) -> &DamageBoard;

    /// Reads a clock that never goes back.
    fn uptime_ms(&self) -> u64;

    /// Returns the time of day.
    fn wall_ms(&self) -> i64;

    /// Returns the room that a repair may use.
    fn room(&self) -> Room;

    /// Returns the connections for one round.
    fn new_sources(&self) -> Self::Sources;

    /// Starts a task that runs [`LongRepair::run`].
    fn start(&self, repair: LongRepair) -> Self::Task;

    fn on_shard<T: Send + 'static>(
        &self,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> impl Future<Output = Result<T, RoundError>>;

    /// Runs `work` on a thread that may wait for the disk.
    fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, RoundError>>;

    /// Reports a repair that is about to begin.
    fn on_planned(&self, _partition: &TopicPartition, _repair: &Repair) {}

    fn on_finished(&self, _partition: &TopicPartition, _outcome: &RepairOutcome) {}
}

/// The other replicas, from which a repair fetches.
pub trait Sources {
    /// Asks for the records at the start of a range. Returns `None` if a quota withholds them.
    fn ask_once(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> impl Future<Output = Option<PeerAnswer>>;

    /// Asks for the same, and waits for a quota, and for a source that is interrupted.
    fn ask_patiently(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> impl Future<Output = PeerAnswer>;
}

impl Host for Arc<Recovery> {
    type Sources = RepairSources;
    type Task = JoinSet<()>;

    fn id(&self) -> BrokerId {
        BrokerId(self.cluster.id)
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.cluster.metadata.load_full()
    }

    fn damage(&self) -> &DamageBoard {
        self.replicas.shards().damage()
    }

    fn uptime_ms(&self) -> u64 {
        self.clock.uptime_ms()
    }

    fn wall_ms(&self) -> i64 {
        now_ms()
    }

    fn room(&self) -> Room {
        Room::AboveMinimum(self.settings.config().log_dir_min_free_bytes)
    }

    fn new_sources(&self) -> RepairSources {
        RepairSources::new(self.id(), self.cluster.clone())
    }

    fn start(&self, repair: LongRepair) -> JoinSet<()> {
        let mut task = JoinSet::new();
        task.spawn(repair.run(self.clone()));
        task
    }

    async fn on_shard<T: Send + 'static>(
        &self,
        partition: &TopicPartition,
        work: impl FnOnce(&mut Partition) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, RoundError> {
        Ok(self.replicas.shards().run_on(partition.clone(), work).await??)
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, RoundError> {
        Ok(spawn_blocking(work).await?)
    }
}

impl Sources for RepairSources {
    async fn ask_once(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> Option<PeerAnswer> {
        self.ask(broker, partition, wanted).await.ok()
    }

    async fn ask_patiently(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> PeerAnswer {
        self.ask_and_wait(broker, partition, wanted).await
    }
}
