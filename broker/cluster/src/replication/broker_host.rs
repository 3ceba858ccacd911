//! The [`ReplicaHost`] of a real broker, and the methods of its [`ReplicaManager`] that need real shards and folders.

use std::sync::{Arc, OnceLock};

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::{LogError, file};
use broker_storage::shard::{Inventory, LogManager, Partition, ShardGone, Shards};
use proto::kafka::{ErrorCode, Uuid};
use tokio::sync::{Notify, RwLock, RwLockReadGuard};
use tracing::{error, warn};

use super::fence::{AssignedRole, StopOrder};
use super::fetchers::{Fetchers, Following};
use super::host::{InventoryChange, OpenOutcome, ReplicaHost};
use super::replica_manager::{ConfigOf, LeadershipListener, ReplicaManager};
use super::strays::KeptIds;

/// The shards, logs, coordinators and fetchers of this broker.
pub struct BrokerHost {
    shards: Shards,
    /// gone after [`ReplicaManager::take_logs`]
    logs: RwLock<Option<LogManager>>,
    listeners: OnceLock<Vec<Box<dyn LeadershipListener>>>,
    fetchers: OnceLock<Fetchers>,
    inventory: OnceLock<Arc<Inventory>>,
    /// a full disk has refused the log of a partition, whose assignment is deferred
    out_of_space: Notify,
}

impl ReplicaManager {
    pub fn new(id: BrokerId, shards: Shards, logs: Option<LogManager>) -> Self {
        let host = BrokerHost {
            shards,
            logs: RwLock::new(logs),
            listeners: OnceLock::new(),
            fetchers: OnceLock::new(),
            inventory: OnceLock::new(),
            out_of_space: Notify::new(),
        };
        Self::with_host(id, host)
    }

    /// Sets the fetchers for the partitions that other brokers lead. Called once, before requests are served.
    pub fn fetch_with(&self, fetchers: Fetchers) {
        let _ = self.host.fetchers.set(fetchers);
    }

    /// Records the logs in this inventory from now on. Called once, before requests are served.
    pub fn set_inventory(&self, inventory: Arc<Inventory>) {
        let _ = self.host.inventory.set(inventory);
    }

    pub fn inventory(&self) -> Option<&Arc<Inventory>> {
        self.host.inventory.get()
    }

    /// None where this broker fetches nothing: in tests of other parts.
    pub fn fetchers(&self) -> Option<&Fetchers> {
        self.host.fetchers.get()
    }

    /// Sets the listeners for changes of leadership. Called once, before requests are served.
    pub fn set_listeners(&self, listeners: Vec<Box<dyn LeadershipListener>>) {
        let _ = self.host.listeners.set(listeners);
    }

    pub fn shards(&self) -> &Shards {
        &self.host.shards
    }

    /// The logs, to be closed; nothing is created or deleted from now on.
    pub async fn take_logs(&self) -> Option<LogManager> {
        self.host.logs.write().await.take()
    }

    /// Returns the first topic id that the local logs of these partitions have.
    pub fn stored_topic_id<'a>(
        &self,
        topic: &str,
        partitions: impl Iterator<Item = &'a i32>,
    ) -> Option<Uuid> {
        // Only the shutdown takes the write lock.
        let logs = self.host.logs.try_read().ok()?;
        let logs = logs.as_ref()?;
        let mut stored = partitions
            .filter_map(|partition| logs.stored_topic_id(&TopicPartition::new(topic, *partition)));
        stored.find_map(|id| id.parse().ok())
    }

    /// Locks the logs for reading. They are `None` after [`Self::take_logs`].
    pub(super) async fn logs(&self) -> RwLockReadGuard<'_, Option<LogManager>> {
        self.host.logs.read().await
    }

    /// Returns when a full disk has refused a log since the last call.
    pub async fn wait_for_refused_log(&self) {
        self.host.out_of_space.notified().await;
    }

    /// Retries the deferred assignments, except for those whose logs are still being recovered.
    pub async fn assign_deferred(&self, config: &ConfigOf<'_>) {
        let _changing = self.lock_roles().await;
        let recovery = self.host.shards.recovery();
        let due = self.lock().take_due(|partition| !recovery.is_pending(partition));
        if due.is_empty() {
            return;
        }

        let partitions: Vec<_> = due.iter().map(|one| one.partition.clone()).collect();
        self.assign_roles(due, config, true).await;

        // These logs have missed any change of configuration while they were deferred.
        let configs = partitions.into_iter().map(|partition| {
            let config = config(&partition.topic);
            (partition, config)
        });
        let set = self.host.shards.run_on_each(configs.collect(), |hosted, config| {
            hosted.log.set_config(config);
            Ok(())
        });
        let _ = set.await;
    }

    /// Opens or creates the log of an assignment.
    async fn open(
        &self,
        assigned: &AssignedRole,
        config: &ConfigOf<'_>,
        is_retry: bool,
    ) -> Result<OpenOutcome, ErrorCode> {
        let AssignedRole { partition, topic_id, state } = assigned;
        let logs = self.host.logs.read().await;
        let logs = logs.as_ref().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        let id = (!topic_id.is_zero()).then(|| topic_id.to_string());
        if logs.take_loaded(partition, id.as_deref()) {
            return Ok(OpenOutcome::Opened);
        }

        if let Some(id) = &id {
            self.select_folder(logs, assigned, id).await?;
        }

        if self.host.shards.recovery().is_pending(partition) {
            return Ok(OpenOutcome::Deferred);
        }

        let config = config(&partition.topic);
        let opened = logs.create(partition.clone(), id.as_deref(), state.is_new, config);
        match opened.await {
            Ok(Ok(())) => Ok(OpenOutcome::Opened),
            Ok(Err(LogError::Io(e)))
                if file::is_full(&e) && self.host.shards.tolerates_full_disks() =>
            {
                if !is_retry {
                    warn!("The log of {partition} is created when its disk has room again: {e}");
                }
                self.lock().record_refused_log(assigned);
                self.host.out_of_space.notify_one();
                Ok(OpenOutcome::Deferred)
            }
            Ok(Err(e)) => {
                error!("log of {partition} cannot be opened: {e}");
                Err(ErrorCode::KAFKA_STORAGE_ERROR)
            }
            Err(ShardGone) => Err(ErrorCode::KAFKA_STORAGE_ERROR),
        }
    }
}

impl ReplicaHost for BrokerHost {
    async fn run_on_each<I: Send + 'static, T: Send + 'static>(
        &self,
        items: Vec<(TopicPartition, I)>,
        work: impl Fn(&mut Partition, I) -> Result<T, LogError> + Clone + Send + 'static,
    ) -> Result<Vec<Result<T, LogError>>, ShardGone> {
        self.shards.run_on_each(items, work).await
    }

    fn is_log_missing(&self, partition: &TopicPartition) -> bool {
        self.inventory.get().is_some_and(|inventory| inventory.is_missing(partition))
    }

    async fn filter_unloaded(&self, mut partitions: Vec<TopicPartition>) -> Vec<TopicPartition> {
        if let Some(logs) = self.logs.read().await.as_ref() {
            partitions.retain(|partition| logs.loaded_topic_id(partition).is_none());
        }
        partitions
    }

    async fn open_log(
        replicas: &ReplicaManager,
        assigned: &AssignedRole,
        config: &ConfigOf<'_>,
        is_retry: bool,
    ) -> Result<OpenOutcome, ErrorCode> {
        replicas.open(assigned, config, is_retry).await
    }

    async fn delete_log(
        replicas: &ReplicaManager,
        order: &StopOrder,
        kept: &KeptIds,
    ) -> Result<(), ErrorCode> {
        let logs = replicas.logs().await;
        let logs = logs.as_ref().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;
        replicas.delete_or_set_aside(logs, order, kept).await
    }

    async fn forget_deleted(&self) {
        if let Some(logs) = self.logs.read().await.as_ref() {
            logs.forget_deleted().await;
        }
    }

    async fn update_inventory(&self, change: InventoryChange, partitions: Vec<TopicPartition>) {
        if let Some(inventory) = self.inventory.get().cloned() {
            let _ = tokio::task::spawn_blocking(move || change(&inventory, &partitions)).await;
        }
    }

    fn notify_coordinators(&self, partition: &TopicPartition, epoch: LeaderEpoch, leads: bool) {
        for listener in self.listeners.get().into_iter().flatten() {
            if leads {
                listener.leads(&partition.topic, partition.partition, epoch);
            } else {
                listener.leadership_lost(&partition.topic, partition.partition, epoch);
            }
        }
    }

    fn follow(&self, partitions: Vec<(TopicPartition, Following)>) {
        if let Some(fetchers) = self.fetchers.get() {
            fetchers.follow(partitions);
        }
    }

    fn stop_following(&self, partition: &TopicPartition) {
        if let Some(fetchers) = self.fetchers.get() {
            fetchers.leave([partition]);
        }
    }
}
