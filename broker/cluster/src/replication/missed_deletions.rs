//! Deletes the logs of topics that were deleted while this broker was absent.

use std::collections::HashMap;

use broker_common::names::TopicPartition;
use broker_storage::shard::{Inventory, LogManager};
use proto::kafka::Uuid;
use tracing::{info, warn};

use super::recover_orders::FolderError;
use super::replica_manager::ReplicaManager;

/// A topic whose deletion the controller has noted for this broker.
pub struct DeletedTopic {
    pub name: String,
    pub id: Uuid,
}

impl ReplicaManager {
    /// Deletes the logs of these topics. Returns false if one may be left.
    pub async fn delete_missed(&self, topics: &[DeletedTopic], keeps_logs: bool) -> bool {
        let mut ids: HashMap<&str, Vec<Uuid>> = HashMap::new();
        for topic in topics {
            ids.entry(&topic.name).or_default().push(topic.id);
        }
        let mut is_complete = self.log_dirs().await.iter().all(|(_, has_failed)| !has_failed);

        let _changing = self.lock_roles().await;
        let logs = self.logs().await;
        let Some(logs) = logs.as_ref() else { return false };
        let mut gone = Vec::new();
        for partition in logs.stored_partitions() {
            let Some(ids) = ids.get(&*partition.topic) else { continue };
            match self.delete_if_among(logs, &partition, ids, keeps_logs).await {
                Ok(true) => gone.push(partition),
                Ok(false) => {}
                Err(e) => {
                    warn!("{partition} may belong to a deleted topic, and cannot be deleted: {e}");
                    is_complete = false;
                }
            }
        }

        logs.forget_deleted().await;
        self.update_inventory(Inventory::remove, gone).await;
        is_complete
    }

    /// Deletes a log that has one of these topic ids. Returns whether the partition has lost its folder.
    async fn delete_if_among(
        &self,
        logs: &LogManager,
        partition: &TopicPartition,
        ids: &[Uuid],
        keeps_logs: bool,
    ) -> Result<bool, FolderError> {
        let Some(stored) = logs.read_stored_log(partition).await?? else {
            return Ok(false);
        };
        let hosted_id = self.lock().get(partition).map(|hosted| hosted.topic_id);
        let stored_id = stored.topic_id.and_then(|id| id.parse().ok());

        // A folder without an id proves nothing, but a new topic would adopt its records.
        let Some(id) = stored_id.or(hosted_id) else {
            self.put_aside(logs, partition).await?;
            return Ok(true);
        };

        // Premise: the controller has noted the deletion of the topic id that this log has.
        if !ids.contains(&id) {
            return Ok(false);
        }

        self.forget_role(partition);
        if keeps_logs {
            logs.note_deletion(&partition.topic, id, |_| {}).await?;
            logs.delete_and_keep(partition, id).await??;
        } else {
            logs.delete(partition.clone()).await??;
        }
        self.withheld().remove(partition);
        info!(
            "{partition} is deleted, because its topic {id} was deleted while this broker was absent"
        );
        Ok(true)
    }
}
