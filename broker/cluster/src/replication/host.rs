//! The parts of a broker that a change of roles needs: its shards, the folders of its logs, its coordinators and its fetchers.
//! `broker_host.rs` has those of a real broker, and the simulator has its own.

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::LogError;
use broker_storage::shard::{Inventory, Partition, ShardGone};
use proto::kafka::ErrorCode;

use super::fence::{AssignedRole, StopOrder};
use super::fetchers::Following;
use super::replica_manager::{ConfigOf, ReplicaManager};
use super::strays::KeptIds;

/// [`Inventory::add`] or [`Inventory::remove`].
pub type InventoryChange = fn(&Inventory, &[TopicPartition]);

/// Result of [`ReplicaHost::open_log`].
pub enum OpenOutcome {
    Opened,
    /// The log is still being recovered, or its disk is full.
    Deferred,
}

/// Carries out the steps of a [`ReplicaManager`], which decides on their order.
pub trait ReplicaHost: Sized + 'static {
    /// Does `work` to each partition, on its shard. The results are in the order of the items.
    fn run_on_each<I: Send + 'static, T: Send + 'static>(
        &self,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> Result<T, LogError> + Clone + Send + 'static,
    ) -> impl Future<Output = Result<Vec<Result<T, LogError>>, ShardGone>>;

    /// Whether this broker has had a log of the partition, and has it on no disk now.
    fn is_log_missing(&self, partition: &TopicPartition) -> bool;

    /// Returns those of these partitions whose logs the start has not opened.
    fn filter_unloaded(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> impl Future<Output = Vec<TopicPartition>>;

    /// Opens or creates the log of an assignment. If its folder belongs to another topic, that one loses its role in `replicas`.
    fn open_log(
        replicas: &ReplicaManager<Self>,
        assigned: &AssignedRole,
        config: &ConfigOf<'_>,
        is_retry: bool,
    ) -> impl Future<Output = Result<OpenOutcome, ErrorCode>>;

    /// Deletes the log of a stopped replica, or sets it aside if `replicas` shows that the controller may mean another log.
    fn delete_log(
        replicas: &ReplicaManager<Self>,
        order: &StopOrder,
        kept: &KeptIds,
    ) -> impl Future<Output = Result<(), ErrorCode>>;

    /// Takes the deleted logs out of the checkpoints.
    fn forget_deleted(&self) -> impl Future<Output = ()>;

    /// Changes the inventory, and waits for the disk.
    fn update_inventory(
        &self,
        change: InventoryChange,
        partitions: Vec<TopicPartition>,
    ) -> impl Future<Output = ()>;

    /// Notifies the coordinators that this broker begins or ceases to lead a partition.
    fn notify_coordinators(&self, partition: &TopicPartition, epoch: LeaderEpoch, leads: bool);

    /// Sets the leaders that these partitions follow.
    fn follow(&self, partitions: Vec<(TopicPartition, Following)>);

    /// Stops fetching a partition.
    fn stop_following(&self, partition: &TopicPartition);
}
