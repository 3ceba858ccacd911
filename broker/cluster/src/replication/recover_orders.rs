//! The part of the replicas in `kafka-recover`: it describes their logs, exchanges their folders, and removes copies.

use std::io;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::{DeletionNote, KeptTopic, Outages};
use broker_common::recover_orders::{CopyKind, KeptCopy};
use broker_storage::log::{LogConfig, LogError};
use broker_storage::shard::{Inventory, LogManager, ShardGone, StoredLog};
use proto::kafka::Uuid;

use super::fence::StopOrder;
use super::replica_manager::ReplicaManager;
use super::topic_ids::is_late_topic_id;

#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("the broker is stopping")]
    Stopping,
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<ShardGone> for FolderError {
    fn from(_: ShardGone) -> Self {
        Self::Stopping
    }
}

/// A partition, as the controller has described it.
#[derive(Debug, Clone)]
pub struct Assigned {
    pub partition: TopicPartition,
    /// Zero if the controller has given none.
    pub topic_id: Uuid,
    pub leader_epoch: LeaderEpoch,
}

impl Assigned {
    pub fn id_text(&self) -> Option<String> {
        (!self.topic_id.is_zero()).then(|| self.topic_id.to_string())
    }

    /// Whether a stored log belongs to another topic with this name. A late id proves nothing: see [`super::topic_ids`].
    fn is_other_topic(&self, stored: &StoredLog) -> bool {
        if self.topic_id.is_zero() || stored.topic_id == self.id_text() {
            return false;
        }
        let has_other_id = stored.topic_id.is_some() && !is_late_topic_id(self.topic_id);
        has_other_id || stored.latest_epoch > Some(self.leader_epoch)
    }
}

impl ReplicaManager {
    /// Returns the folder with the partition's name, if it belongs to another topic.
    pub async fn find_refused_folder(
        &self,
        assigned: &Assigned,
    ) -> Result<Option<KeptCopy>, FolderError> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        if !self.has_other_topic(logs, assigned).await? {
            return Ok(None);
        }
        Ok(logs.describe_unserved(&assigned.partition, CopyKind::Refused).await??)
    }

    async fn has_other_topic(
        &self,
        logs: &LogManager,
        assigned: &Assigned,
    ) -> Result<bool, FolderError> {
        let hosted = self.lock().get(&assigned.partition).copied();
        if hosted.is_some_and(|one| one.topic_id.is_zero() || one.topic_id == assigned.topic_id) {
            return Ok(false);
        }
        let stored = logs.read_stored_log(&assigned.partition).await??;
        Ok(stored.is_some_and(|stored| assigned.is_other_topic(&stored)))
    }

    /// Lists the partitions that have a folder and no role.
    pub async fn list_unhosted(&self) -> Vec<TopicPartition> {
        let logs = self.logs().await;
        let mut stored = logs.as_ref().map(LogManager::stored_partitions).unwrap_or_default();
        stored.retain(|partition| !self.is_hosted(partition));
        stored
    }

    /// Lists all that is set aside, and the logs of these partitions.
    pub async fn list_copies(
        &self,
        unassigned: &[TopicPartition],
    ) -> Result<Vec<KeptCopy>, FolderError> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        let mut copies = logs.list_set_aside().await??;
        for partition in unassigned {
            copies.extend(logs.describe_unserved(partition, CopyKind::Unassigned).await??);
        }
        Ok(copies)
    }

    /// Opens or creates the partition's log, after it has set aside a folder of another topic.
    /// See [`Order::EnsureLog`](broker_common::recover_orders::Order::EnsureLog).
    pub async fn ensure_log(
        &self,
        assigned: &Assigned,
        config: LogConfig,
    ) -> Result<(), FolderError> {
        let _changing = self.lock_roles().await;
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        if self.has_other_topic(logs, assigned).await? {
            self.put_aside(logs, &assigned.partition).await?;
        }
        self.open_unassigned(logs, assigned, config).await
    }

    /// Makes the folder with the topic id `source` the partition's log, and sets the current folder aside.
    /// See [`Order::UseFolder`](broker_common::recover_orders::Order::UseFolder).
    pub async fn use_folder(
        &self,
        assigned: &Assigned,
        source: Uuid,
        spare_id: Uuid,
        config: LogConfig,
    ) -> Result<(), FolderError> {
        let _changing = self.lock_roles().await;
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;

        let partition = &assigned.partition;
        let stray = logs.find_set_aside(partition, &source.to_string()).await?;
        let stored = logs.read_stored_log(partition).await??;
        let stored_id = stored.map(|stored| {
            let id = stored.topic_id.and_then(|id| id.parse().ok());
            id.unwrap_or(Uuid::ZERO)
        });
        let is_in_place = stray.is_none() && stored_id == Some(source);

        let displaced_id = if is_in_place { None } else { stored_id };
        if let Some(stored_id) = displaced_id {
            // A folder that is set aside with the topic's id would count as this topic's log.
            if stored_id == assigned.topic_id || stored_id == source {
                logs.set_topic_id(partition, &spare_id.to_string()).await??;
            }
            self.put_aside(logs, partition).await?;
        }

        let has_folder = is_in_place || stray.is_some();
        if let Some(stray) = stray {
            logs.take_back(partition, stray).await??;
        }
        if has_folder && let Some(id) = assigned.id_text() {
            self.forget_role(partition);
            logs.set_topic_id(partition, &id).await??;
        }

        self.open_unassigned(logs, assigned, config).await
    }

    /// Removes a `-stray` folder or a cut. Returns false if the path is neither.
    pub async fn remove_set_aside(
        &self,
        partition: &TopicPartition,
        path: &str,
    ) -> Result<bool, FolderError> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        Ok(logs.remove_set_aside(partition, path.into()).await??)
    }

    /// Deletes the log in `path`, which ZooKeeper does not assign to this broker. Returns false if the log is elsewhere, or
    /// has got a role meanwhile.
    pub async fn remove_unassigned(
        &self,
        partition: &TopicPartition,
        path: &str,
    ) -> Result<bool, FolderError> {
        let _changing = self.lock_roles().await;
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;

        // Premise: the operator has named this folder, and no controller has given its log a role.
        let stored = logs.read_stored_log(partition).await??;
        let is_named = stored.is_some_and(|stored| stored.folder.as_os_str() == path);
        if !is_named || self.is_hosted(partition) {
            return Ok(false);
        }

        logs.delete(partition.clone()).await??;
        logs.forget_deleted().await;
        self.update_inventory(Inventory::remove, vec![partition.clone()]).await;
        Ok(true)
    }

    /// See [`LogManager::note_deletion`]. A broker that is stopping deletes no log either.
    pub async fn note_deletion(
        &self,
        topic: &str,
        id: Uuid,
        change: impl Fn(&mut DeletionNote) + Send + 'static,
    ) {
        if let Some(logs) = self.logs().await.as_ref() {
            let _ = logs.note_deletion(topic, id, change).await;
        }
    }

    pub async fn keeps_deleted_topics(&self) -> bool {
        self.logs().await.as_ref().is_some_and(|logs| logs.keeps_deleted_topics())
    }

    pub async fn set_outages(&self, outages: Option<Outages>) {
        if let Some(logs) = self.logs().await.as_ref() {
            logs.set_outages(outages);
        }
    }

    pub async fn list_deleted_topics(&self) -> Result<Vec<KeptTopic>, FolderError> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        Ok(logs.list_deleted_topics().await??)
    }

    pub async fn remove_deleted_topic(&self, topic: &str, id: Uuid) -> Result<(), FolderError> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;
        Ok(logs.remove_deleted_topic(topic, id).await??)
    }

    /// Makes the kept log of the deleted topic `id` the log of a held partition.
    pub async fn reopen_deleted(
        &self,
        partition: &TopicPartition,
        id: Uuid,
        config: LogConfig,
    ) -> Result<(), FolderError> {
        let _changing = self.lock_roles().await;
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(FolderError::Stopping)?;

        self.forget_role(partition);
        logs.reopen_deleted(partition, id, config).await??;
        self.update_inventory(Inventory::add, vec![partition.clone()]).await;
        Ok(())
    }

    pub(super) fn forget_role(&self, partition: &TopicPartition) {
        let hosted = self.lock().get(partition).copied();
        let leader_epoch = LeaderEpoch::DURING_DELETE;
        let order = StopOrder { partition: partition.clone(), leader_epoch, delete: true };
        self.end_role(&order, hosted);
    }

    pub(super) async fn put_aside(
        &self,
        logs: &LogManager,
        partition: &TopicPartition,
    ) -> Result<(), FolderError> {
        self.forget_role(partition);
        if let Some(stray) = logs.set_aside(partition).await?? {
            tracing::warn!("The log of {partition} is set aside as {}", stray.display());
        }
        logs.forget_deleted().await;
        Ok(())
    }

    /// Opens a log before the controller gives it a role.
    async fn open_unassigned(
        &self,
        logs: &LogManager,
        assigned: &Assigned,
        config: LogConfig,
    ) -> Result<(), FolderError> {
        let partition = &assigned.partition;
        let stored = logs.read_stored_log(partition).await??;
        // The assignment decides on the id of a folder that exists.
        let id = if stored.is_none() { assigned.id_text() } else { None };
        logs.create(partition.clone(), id.as_deref(), false, config).await??;
        self.update_inventory(Inventory::add, vec![partition.clone()]).await;
        Ok(())
    }
}
