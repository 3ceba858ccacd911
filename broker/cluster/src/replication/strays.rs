//! Decides whether the folder with a partition's name holds the log that the controller means. Names are reused, and
//! ZooKeeper may be older than the logs, so either side can be wrong. A folder in doubt is never served, and its records stay.
//!
//! A new replica, or one outside the ISR, sets another topic's folder aside. A member of the ISR refuses its role instead,
//! because an empty log must not lead.

use std::collections::HashMap;
use std::sync::Arc;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::recover_orders::COMMAND;
use broker_storage::log::LogConfig;
use broker_storage::partition::Assignment;
use broker_storage::shard::{LogManager, ShardGone, StoredLog};
use proto::kafka::{ErrorCode, Uuid};
use tracing::{error, info};

use super::fence::{AssignedRole, HostedReplica, StopOrder};
use super::replica_manager::ReplicaManager;
use super::topic_ids::is_late_topic_id;

/// The ids of the deleted topics whose logs are kept, by their names.
pub type KeptIds = HashMap<Arc<str>, Uuid>;

/// The relation of the folder with a partition's name to the topic in ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// The folder has the topic's id, or there is no folder.
    Same,
    /// The folder has no id, or one that ZooKeeper may have lost.
    WithoutId,
    /// The assignment has yet to decide which folder is the log: the one with its name is of another topic, or its own was set
    /// aside.
    InDoubt,
}

/// The verdict on the folder that has the name of an assigned partition.
enum FolderVerdict {
    /// The folder is the topic's log.
    Matches,
    /// The folder is the topic's log, but has an id that ZooKeeper has lost.
    NeedsNewId,
    OtherTopic {
        why: String,
    },
}

/// Whether ZooKeeper relies on this broker for the partition's committed records.
fn is_relied_on(state: &Assignment, broker: BrokerId) -> bool {
    !state.is_new && state.isr.contains(&broker)
}

/// Returns why a log that has no role yet is not the log of an assigned topic, if it is not.
fn find_mismatch(
    stored: &StoredLog,
    topic_id: &str,
    state: &Assignment,
    broker: BrokerId,
) -> Option<String> {
    match &stored.topic_id {
        Some(id) if id == topic_id => None,
        Some(id) => Some(format!("has topic id {id}, but the controller says {topic_id}")),
        None if stored.latest_epoch > Some(state.leader_epoch) => {
            Some("has no topic id, and has a later leader epoch than this topic".to_owned())
        }
        // A replica that is added fetches everything from its leader. Any other one adopts a log without an id: it was
        // written under a controller of 2.7.
        None => {
            let is_added = state.is_new || state.adding.contains(&broker);
            (is_added && !state.isr.contains(&broker) && stored.latest_epoch.is_some())
                .then(|| "has no topic id, and is older than this new replica".to_owned())
        }
    }
}

/// Returns why a log may not be the one that the controller deletes. `listed`: the topic id that the controller gave.
fn find_reason_to_keep(
    stored: &StoredLog,
    listed: Option<Uuid>,
    epoch: LeaderEpoch,
) -> Option<String> {
    match (&stored.topic_id, listed) {
        (Some(id), Some(listed)) if !listed.is_zero() && *id != listed.to_string() => {
            Some(format!("has topic id {id}, but the controller deletes {listed}"))
        }
        (Some(id), None) => {
            Some(format!("has topic id {id}, and the controller deletes a topic of unknown id"))
        }
        _ => {
            let epoch = epoch.known()?;
            let latest = stored.latest_epoch?;
            (latest > epoch).then(|| {
                format!("has leader epoch {latest}, but the controller deletes it in epoch {epoch}")
            })
        }
    }
}

/// Logs the failure of a step, and returns the code for the controller.
fn or_storage_error<T>(
    partition: &TopicPartition,
    step: &str,
    result: Result<Result<T, impl std::fmt::Display>, ShardGone>,
) -> Result<T, ErrorCode> {
    result.map_err(|ShardGone| ErrorCode::KAFKA_STORAGE_ERROR)?.map_err(|error| {
        error!("{partition} cannot be {step}: {error}");
        ErrorCode::KAFKA_STORAGE_ERROR
    })
}

async fn set_aside(
    logs: &LogManager,
    partition: &TopicPartition,
    why: &str,
) -> Result<(), ErrorCode> {
    if let Some(stray) = or_storage_error(partition, "set aside", logs.set_aside(partition).await)?
    {
        error!(
            "The log of {partition} {why}, so it is set aside as {}. If ZooKeeper has lost data, stop all brokers and bring \
             back ZooKeeper's latest data. Otherwise restore or remove these records with {COMMAND}",
            stray.display()
        );
    }
    Ok(())
}

/// Whether the folder of the assigned topic may have another id, because ZooKeeper has lost that one. A log that was set aside
/// with the assigned id has the better claim.
async fn may_have_former_id(logs: &LogManager, partition: &TopicPartition, id: Uuid) -> bool {
    is_late_topic_id(id)
        && matches!(logs.find_set_aside(partition, &id.to_string()).await, Ok(None))
}

impl ReplicaManager {
    /// Compares the folder of a partition that has no role yet with the topic id in ZooKeeper.
    pub async fn identify_folder(&self, partition: &TopicPartition, topic_id: Uuid) -> Identity {
        let logs = self.logs().await;
        let Some(logs) = logs.as_ref() else {
            return Identity::Same;
        };
        if self.is_hosted(partition) {
            return Identity::Same;
        }

        let id_text = topic_id.to_string();
        match logs.loaded_topic_id(partition) {
            Some(None) => Identity::WithoutId,
            Some(Some(stored)) if stored == id_text => Identity::Same,
            Some(Some(_)) if may_have_former_id(logs, partition, topic_id).await => {
                Identity::WithoutId
            }
            Some(Some(_)) => Identity::InDoubt,
            None => match logs.find_set_aside(partition, &id_text).await {
                Ok(Some(_)) => Identity::InDoubt,
                _ => Identity::Same,
            },
        }
    }

    /// Sets aside another topic's log that the start has opened, and opens the one that was set aside with this id. Returns
    /// whether there were both.
    pub async fn exchange_folders(
        &self,
        partition: &TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
    ) -> Result<bool, ErrorCode> {
        let logs = self.logs().await;
        let topic_id = topic_id.to_string();
        let Some(logs) = logs.as_ref() else { return Ok(false) };
        let other = logs.loaded_topic_id(partition).flatten().filter(|id| *id != topic_id);
        let stray = logs.find_set_aside(partition, &topic_id).await.unwrap_or_default();
        let Some((other, stray)) = other.zip(stray) else { return Ok(false) };

        if let Some(kept) =
            or_storage_error(partition, "set aside", logs.set_aside(partition).await)?
        {
            info!(
                "The log of {partition} with the topic id {other} is set aside as {}",
                kept.display()
            );
        }

        logs.forget_deleted().await;
        or_storage_error(partition, "taken back", logs.take_back(partition, stray).await)?;
        let opened = logs.create(partition.clone(), Some(&topic_id), false, config).await;
        or_storage_error(partition, "opened", opened).map(|()| true)
    }

    /// Decides whether a stored log belongs to the assigned topic. Sets `stored.topic_id` to the id by which it was judged.
    async fn judge_folder(
        &self,
        logs: &LogManager,
        assigned: &AssignedRole,
        topic_id: &str,
        hosted: Option<HostedReplica>,
        stored: &mut StoredLog,
    ) -> FolderVerdict {
        let AssignedRole { partition, state, .. } = assigned;
        let hosted_id = hosted.map(|one| one.topic_id).filter(|id| !id.is_zero());
        if let Some(id) = hosted_id {
            stored.topic_id = Some(id.to_string());
        }

        // The verdict must not depend on the ISR or the leader: after a stop of all brokers, the order of their starts decides those.
        // A deleted topic's folder may pass, so a follower outside the ISR then compares its records with the leader's.
        let trusts_late_id = may_have_former_id(logs, partition, assigned.topic_id).await;

        // ZooKeeper has lost the topic's id if a controller has assigned this log without one, or the id is a late one.
        let has_other_id = stored.topic_id.as_deref().is_some_and(|id| id != topic_id);
        let is_id_lost =
            has_other_id && hosted_id.is_none() && (hosted.is_some() || trusts_late_id);
        if is_id_lost {
            stored.topic_id = None;
        }

        let is_served_without_id = hosted.is_some() && stored.topic_id.is_none();
        match find_mismatch(stored, topic_id, state, self.id()) {
            Some(why) if !is_served_without_id => FolderVerdict::OtherTopic { why },
            _ if is_id_lost => FolderVerdict::NeedsNewId,
            _ => FolderVerdict::Matches,
        }
    }

    /// Ensures that the folder with the partition's name, if there is one, belongs to the assigned topic.
    pub(super) async fn select_folder(
        &self,
        logs: &LogManager,
        assigned: &AssignedRole,
        topic_id: &str,
    ) -> Result<(), ErrorCode> {
        let AssignedRole { partition, state, .. } = assigned;
        let stored = or_storage_error(partition, "read", logs.read_stored_log(partition).await)?;
        let hosted = self.lock().get(partition).copied();
        let is_hosted_with_id = hosted.is_some_and(|one| !one.topic_id.is_zero());

        let other = match stored {
            Some(mut stored) => {
                match self.judge_folder(logs, assigned, topic_id, hosted, &mut stored).await {
                    FolderVerdict::Matches => return Ok(()),
                    FolderVerdict::NeedsNewId => {
                        info!(
                            "ZooKeeper has lost the topic id of {partition}, so its log gets the new id {topic_id}"
                        );
                        // The mark comes first, because the new id hides the folder's past.
                        or_storage_error(partition, "marked", logs.mark_adopted(partition).await)?;
                        let written = logs.set_topic_id(partition, topic_id).await;
                        return or_storage_error(partition, "given its topic id", written);
                    }
                    FolderVerdict::OtherTopic { why } => Some((stored, why)),
                }
            }
            // the folder of an open log was removed by hand
            None if is_hosted_with_id => return Err(ErrorCode::INCONSISTENT_TOPIC_ID),
            None => None,
        };

        // Only a replica that ZooKeeper relies on takes back a log that was set aside. Any other one starts empty: its leader
        // may have written another history since.
        let is_relied_on = is_relied_on(state, self.id());
        let former = if is_relied_on {
            logs.find_set_aside(partition, topic_id).await.unwrap_or_default()
        } else {
            None
        };

        if let Some((stored, why)) = other {
            // An empty log must not stand in for committed records.
            if is_relied_on && former.is_none() {
                error!(
                    "The log in {} {why}, so the broker leaves it unchanged and refuses the replica. {COMMAND} shows how the \
                     partition can continue, with these records or without them",
                    stored.folder.display()
                );
                return Err(ErrorCode::INCONSISTENT_TOPIC_ID);
            }

            self.forget_role(partition);
            set_aside(logs, partition, &why).await?;
            logs.forget_deleted().await;
        }

        match former {
            Some(stray) => {
                or_storage_error(partition, "taken back", logs.take_back(partition, stray).await)
            }
            None => Ok(()),
        }
    }

    /// Deletes the log of a stopped replica, or sets it aside if the controller may mean another log.
    pub(super) async fn delete_or_set_aside(
        &self,
        logs: &LogManager,
        order: &StopOrder,
        kept: &KeptIds,
    ) -> Result<(), ErrorCode> {
        let partition = &order.partition;
        let stored = or_storage_error(partition, "deleted", logs.read_stored_log(partition).await)?;
        let listed = self.lock().listed_topic_id(partition);

        // Premise: the controller means this log. With an older ZooKeeper, it may repeat the deletion or the reassignment of
        // a former topic with this name. The log then has another topic id, or a later leader epoch.
        let reason_to_keep =
            stored.as_ref().and_then(|log| find_reason_to_keep(log, listed, order.leader_epoch));
        match (reason_to_keep, kept.get(&partition.topic)) {
            (Some(why), _) => set_aside(logs, partition, &why).await?,
            (None, Some(id)) => {
                or_storage_error(partition, "deleted", logs.delete_and_keep(partition, *id).await)?;
                info!("{partition} is deleted");
            }
            (None, None) => {
                or_storage_error(partition, "deleted", logs.delete(partition.clone()).await)?;
                info!("{partition} is deleted");
            }
        }

        self.lock().record_deleted(partition);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
