//! Serves `kafka-recover`: reports the logs and the copies of this broker, and carries out the operator's orders. The tool
//! decides, and the broker checks the premise of each order.
//!
//! - To accept a loss, the chosen broker writes itself into the state as the leader, if the leader epoch is still the one that
//!   the operator has seen. The other replicas then follow as after an unclean election.
//! - A restore first *holds* the partitions: their states have no leader, an empty ISR and `held` in `log_reports`. No broker
//!   reports or is elected meanwhile. The followers exchange their folders first, so an interrupted restore still finds the most
//!   complete copy.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_cluster::log_election::LogSummary;
use broker_cluster::log_election::decisions::{self, Decision, DecisionError};
use broker_cluster::replication::recover_orders::{Assigned, FolderError};
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::NameState;
use broker_common::recover_orders::{
    BrokerReport, COMMAND, Extent, Order, Receipt, Replica, ReplicaLog,
};
use broker_common::zk::access::{ZkError, retry};
use broker_common::zk::paths;
use broker_storage::log::LogError;
use broker_storage::metadata::ClusterImage;
use proto::kafka::Uuid;
use proto_client::zk_client::{self, ZkClient};
use proto_status::history::{self, Event, Kind, Partitions};
use tracing::warn;

use super::Recovery;
use super::deleted_topics::{self, ReturnError};

/// Time for the controller to send a topic's new id to this broker.
const TOPIC_ID_WAIT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
enum RecoveryError {
    #[error("broker {0} has no replica of this partition")]
    NotAssigned(BrokerId),
    #[error("the partition does not exist")]
    UnknownPartition,
    #[error("the partition is not held: a controller or an earlier version has elected a leader")]
    NotHeld,
    #[error("the partition has got records that the plan has not shown")]
    HasGrown,
    #[error("the broker is still checking the partition's log")]
    Recovering,
    #[error("a log directory has failed, so the end of the partition's log is unknown")]
    FailedLog,
    #[error("the controller has not sent the topic's id")]
    OtherTopicId,
    #[error("the order has an invalid topic id")]
    InvalidId,
    #[error("{0} is not a copy that this broker may remove")]
    NotACopy(String),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Return(#[from] ReturnError),
    #[error(transparent)]
    Decision(#[from] DecisionError),
    #[error(transparent)]
    Access(#[from] ZkError),
    #[error(transparent)]
    ZooKeeper(#[from] zk_client::Error),
}

/// Describes the replicas and the copies of this broker.
pub(crate) async fn report(recovery: &Recovery) -> BrokerReport {
    build_report(recovery).await.unwrap_or_else(|error| BrokerReport {
        error: Some(error.to_string()),
        ..BrokerReport::default()
    })
}

async fn build_report(recovery: &Recovery) -> Result<BrokerReport, RecoveryError> {
    let image = recovery.cluster.metadata.load_full();
    let mut assigned = Vec::new();
    let mut leaderless = Vec::new();
    for topic in image.topics.values() {
        for state in
            topic.partitions.values().filter(|one| one.replicas.contains(&recovery.cluster.id))
        {
            let partition = image.key_of(&topic.name, state.index);
            if state.leader < 0 {
                leaderless.push(partition.clone());
            }
            let leader_epoch = LeaderEpoch(state.leader_epoch);
            assigned.push(Assigned { partition, topic_id: topic.id, leader_epoch });
        }
    }

    let client = recovery.cluster.zk.client()?;
    let facts = decisions::read_election_facts(&client, &leaderless).await?;
    let mut facts = BTreeMap::from_iter(facts);
    let unassigned = filter_unassigned(recovery, recovery.replicas.list_unhosted().await).await?;
    let mut copies = recovery.replicas.list_copies(&unassigned).await?;

    let mut replicas = Vec::new();
    for (one, mut log) in assigned.iter().zip(describe_logs(recovery, &assigned).await?) {
        if let Some(folder) = recovery.replicas.find_refused_folder(one).await? {
            copies.push(folder);
            log = ReplicaLog::Refused;
        }
        replicas.push(Replica {
            name: (&one.partition).into(),
            topic_id: one.id_text(),
            log,
            election: facts.remove(&one.partition),
        });
    }

    let deleted = deleted_topics::list(recovery).await?;
    Ok(BrokerReport { replicas, copies, deleted, error: None })
}

async fn describe_logs(
    recovery: &Recovery,
    assigned: &[Assigned],
) -> Result<Vec<ReplicaLog>, FolderError> {
    // A log that becomes ready after this is found in its shard.
    let recovering = recovery.replicas.shards().recovery().partitions();
    let has_failed_dir =
        recovery.replicas.log_dirs().await.iter().any(|(_, has_failed)| *has_failed);

    let items = assigned.iter().map(|one| (one.partition.clone(), ())).collect();
    let extents = recovery.replicas.shards().run_on_each(items, |partition, ()| {
        partition.log.check_usable()?;
        let position = LogSummary::of(partition).position;
        let start = partition.log.log_start();
        Ok(Extent { start, end: position.end, epoch: position.epoch.get() })
    });

    let logs = assigned.iter().zip(extents.await?).map(|(one, extent)| match extent {
        Ok(extent) => ReplicaLog::Present(extent),
        Err(_) if recovering.contains(&one.partition) => ReplicaLog::Recovering,
        Err(LogError::NotHere { .. }) if !has_failed_dir => ReplicaLog::Missing,
        Err(_) => ReplicaLog::Failed,
    });
    Ok(logs.collect())
}

/// Returns those of these partitions that ZooKeeper does not assign to this broker.
async fn filter_unassigned(
    recovery: &Recovery,
    partitions: Vec<TopicPartition>,
) -> Result<Vec<TopicPartition>, RecoveryError> {
    let mut by_topic: BTreeMap<_, Vec<TopicPartition>> = BTreeMap::new();
    for partition in partitions {
        by_topic.entry(partition.topic.clone()).or_default().push(partition);
    }

    let client = recovery.cluster.zk.client()?;
    retry(|| client.sync(paths::TOPICS)).await?;
    let mut unassigned = Vec::new();
    for (name, mut partitions) in by_topic {
        match recovery.cluster.zk.read_topic(&name).await {
            Ok(Some((topic, _))) => partitions.retain(|partition| {
                let assignment = topic.partitions.get(&partition.partition);
                assignment.is_none_or(|one| !one.replicas.contains(&recovery.cluster.id))
            }),
            Ok(None) => {}
            Err(error) if error.is_unreachable() => return Err(error.into()),
            // A topic whose znode cannot be read may still be assigned to this broker.
            Err(_) => continue,
        }
        unassigned.append(&mut partitions);
    }
    Ok(unassigned)
}

/// Carries out orders, up to the first one that fails.
pub(crate) async fn execute(recovery: &Recovery, orders: &[Order]) -> Receipt {
    let client = match recovery.cluster.zk.client() {
        Ok(client) => client,
        Err(error) => return Receipt { done: 0, error: Some(error.to_string()) },
    };
    let mut execution = Execution { recovery, client, changed: Vec::new() };
    let mut receipt = Receipt::default();
    for order in orders {
        if let Err(error) = execution.run(order).await {
            receipt.error = Some(error.to_string());
            break;
        }
        receipt.done += 1;
    }

    if !execution.changed.is_empty()
        && let Err(error) = decisions::announce(&execution.client, &execution.changed).await
    {
        receipt.error.get_or_insert(error.to_string());
    }
    receipt
}

struct Execution<'a> {
    recovery: &'a Recovery,
    client: ZkClient,
    /// The partitions whose states were written.
    changed: Vec<TopicPartition>,
}

impl Execution<'_> {
    async fn run(&mut self, order: &Order) -> Result<(), RecoveryError> {
        match order {
            Order::Hold { name, leader_epoch } => {
                let partition = name.to_partition();
                let decision = Decision::Hold { replicas: self.replicas_of(&partition)? };
                self.decide(&partition, &decision, *leader_epoch).await?;
                record(
                    &partition,
                    &format!("{name} has no leader until {COMMAND} has restored it."),
                );
            }
            Order::Elect { name, leader_epoch, leader, latest_epoch, is_in_sync } => {
                let partition = name.to_partition();
                let leader = BrokerId(*leader);
                if !self.replicas_of(&partition)?.contains(&leader) {
                    return Err(RecoveryError::NotAssigned(leader));
                }

                let decision = Decision::Elect {
                    leader,
                    latest_epoch: LeaderEpoch(*latest_epoch),
                    is_in_sync: *is_in_sync,
                };
                self.decide(&partition, &decision, *leader_epoch).await?;

                let sentence = format!(
                    "An operator has made broker {leader} the leader of {name} with {COMMAND}."
                );
                record(&partition, &sentence);
            }
            Order::SetTopicId { topic, id } => self.set_topic_id(topic, parse_id(id)?).await?,
            Order::EnsureLog { name, leader_epoch } => {
                self.ensure_log(name.to_partition(), LeaderEpoch(*leader_epoch)).await?;
            }
            Order::UseFolder { name, source, topic_id, spare_id, seen_end } => {
                let topic_id = topic_id.as_deref().map_or(Ok(Uuid::ZERO), parse_id)?;
                let assigned = self.await_held(name.to_partition(), topic_id).await?;
                self.check_end(&assigned, *seen_end).await?;

                let config = self.recovery.settings.log_config(&name.topic);
                let replicas = &self.recovery.replicas;
                replicas
                    .use_folder(&assigned, parse_id(source)?, parse_id(spare_id)?, config)
                    .await?;
            }
            Order::Remove { name, path } => self.remove(name.to_partition(), path).await?,
            Order::RestoreOffsets { topic, id, group, offsets } => {
                deleted_topics::restore_offsets(
                    self.recovery,
                    topic,
                    parse_id(id)?,
                    group,
                    offsets,
                )
                .await?;
            }
            Order::Recreate { topic, id } => {
                deleted_topics::recreate(self.recovery, topic, parse_id(id)?).await?
            }
            Order::ReopenLog { name, id } => {
                let partition = self.await_recreated(name.to_partition(), parse_id(id)?).await?;
                let config = self.recovery.settings.log_config(&name.topic);
                self.recovery.replicas.reopen_deleted(&partition, parse_id(id)?, config).await?;
            }
            Order::EndTransactions { name, id, outcomes } => {
                let partition = self.await_recreated(name.to_partition(), parse_id(id)?).await?;
                deleted_topics::end_transactions(self.recovery, partition, outcomes.clone())
                    .await?;
            }
            Order::RemoveDeleted { topic, id } => {
                self.recovery.replicas.remove_deleted_topic(topic, parse_id(id)?).await?
            }
        }
        Ok(())
    }

    /// Waits until this broker knows a partition of the deleted topic `id` again, and checks that it is held.
    async fn await_recreated(
        &self,
        partition: TopicPartition,
        id: Uuid,
    ) -> Result<TopicPartition, RecoveryError> {
        let is_known =
            |image: &ClusterImage| image.partition(&partition.topic, partition.partition).is_some();
        let waited =
            tokio::time::timeout(TOPIC_ID_WAIT, self.recovery.cluster.metadata.wait_for(is_known));
        waited.await.map_err(|_| RecoveryError::UnknownPartition)?;

        if deleted_topics::read_name_state(self.recovery, &partition.topic, id).await?
            != NameState::Returned
        {
            return Err(ReturnError::NameTaken.into());
        }
        self.check_assigned(&partition)?;
        self.check_held(&partition).await?;
        Ok(partition)
    }

    fn replicas_of(&self, partition: &TopicPartition) -> Result<Vec<BrokerId>, RecoveryError> {
        let image = self.recovery.cluster.metadata.load();
        let state = image.partition(&partition.topic, partition.partition);
        Ok(BrokerId::list(&state.ok_or(RecoveryError::UnknownPartition)?.replicas))
    }

    fn check_assigned(&self, partition: &TopicPartition) -> Result<(), RecoveryError> {
        let id = BrokerId(self.recovery.cluster.id);
        if !self.replicas_of(partition)?.contains(&id) {
            return Err(RecoveryError::NotAssigned(id));
        }
        Ok(())
    }

    async fn decide(
        &mut self,
        partition: &TopicPartition,
        decision: &Decision,
        seen_epoch: i32,
    ) -> Result<(), RecoveryError> {
        decisions::write_decision(&self.client, partition, decision, LeaderEpoch(seen_epoch))
            .await?;
        self.changed.push(partition.clone());
        Ok(())
    }

    async fn ensure_log(
        &self,
        partition: TopicPartition,
        leader_epoch: LeaderEpoch,
    ) -> Result<(), RecoveryError> {
        self.check_assigned(&partition)?;
        let (state, _) = decisions::read_state(&self.client, &partition).await?;
        if state.leader_epoch != leader_epoch {
            return Err(DecisionError::Changed.into());
        }

        let topic_id = self.recovery.cluster.metadata.load().topic_id(&partition.topic);
        let config = self.recovery.settings.log_config(&partition.topic);
        let assigned = Assigned { partition, topic_id, leader_epoch };
        Ok(self.recovery.replicas.ensure_log(&assigned, config).await?)
    }

    /// Waits until this broker has got all assignments with a former id of the topic, and checks that the partition is held.
    async fn await_held(
        &self,
        partition: TopicPartition,
        topic_id: Uuid,
    ) -> Result<Assigned, RecoveryError> {
        let has_id = |image: &ClusterImage| {
            image.topic_id(&partition.topic) == topic_id
                && image.partition(&partition.topic, partition.partition).is_some()
        };
        let waited =
            tokio::time::timeout(TOPIC_ID_WAIT, self.recovery.cluster.metadata.wait_for(has_id));
        waited.await.map_err(|_| RecoveryError::OtherTopicId)?;

        self.check_assigned(&partition)?;
        let leader_epoch = self.check_held(&partition).await?;
        Ok(Assigned { partition, topic_id, leader_epoch })
    }

    /// Fails if producers may have appended records that the operator's plan has not shown.
    async fn check_end(&self, assigned: &Assigned, seen_end: i64) -> Result<(), RecoveryError> {
        let logs = describe_logs(self.recovery, std::slice::from_ref(assigned)).await?;
        logs.into_iter().try_for_each(|log| check_seen(log, seen_end))
    }

    async fn check_held(&self, partition: &TopicPartition) -> Result<LeaderEpoch, RecoveryError> {
        let (state, _) = decisions::read_state(&self.client, partition).await?;
        if !state.reports.is_held {
            return Err(RecoveryError::NotHeld);
        }
        Ok(state.leader_epoch)
    }

    async fn set_topic_id(&self, name: &str, id: Uuid) -> Result<(), RecoveryError> {
        if id.is_zero() {
            return Err(RecoveryError::InvalidId);
        }
        let found = self.recovery.cluster.zk.read_topic(name).await?;
        let (mut topic, version) = found.ok_or(RecoveryError::UnknownPartition)?;
        // A member of an ISR would refuse its folder.
        for index in topic.partitions.keys() {
            self.check_held(&TopicPartition::new(name, *index)).await?;
        }

        topic.id = Some(id);
        self.recovery.cluster.zk.set_topic(name, &topic, version).await?;
        warn!("An operator has given topic {name} its former id {id} with {COMMAND}");
        Ok(())
    }

    async fn remove(&self, partition: TopicPartition, path: &str) -> Result<(), RecoveryError> {
        let replicas = &self.recovery.replicas;
        let mut is_removed = replicas.remove_set_aside(&partition, path).await?;
        if !is_removed
            && !filter_unassigned(self.recovery, vec![partition.clone()]).await?.is_empty()
        {
            is_removed = replicas.remove_unassigned(&partition, path).await?;
        }
        if !is_removed {
            return Err(RecoveryError::NotACopy(path.to_owned()));
        }
        warn!("An operator has removed the copy of {partition} in {path} with {COMMAND}");
        Ok(())
    }
}

/// Fails unless a log is known to have no record from `seen_end` on.
fn check_seen(log: ReplicaLog, seen_end: i64) -> Result<(), RecoveryError> {
    match log {
        ReplicaLog::Present(extent) if extent.end > seen_end => Err(RecoveryError::HasGrown),
        ReplicaLog::Recovering => Err(RecoveryError::Recovering),
        ReplicaLog::Failed => Err(RecoveryError::FailedLog),
        ReplicaLog::Present(_) | ReplicaLog::Missing | ReplicaLog::Refused => Ok(()),
    }
}

fn parse_id(text: &str) -> Result<Uuid, RecoveryError> {
    text.parse().map_err(|_| RecoveryError::InvalidId)
}

/// Logs a change of a leader, and adds it to the history.
fn record(partition: &TopicPartition, sentence: &str) {
    warn!("{sentence}");
    let mut partitions = Partitions::default();
    partitions.add(&partition.topic, partition.partition);
    history::record(Event::new(Kind::Leader, sentence).with_partitions(partitions));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_replaces_only_a_log_whose_end_the_plan_has_shown() {
        let present = |end| ReplicaLog::Present(Extent { start: 0, end, epoch: 0 });
        for log in [present(10), ReplicaLog::Missing] {
            assert!(check_seen(log, 10).is_ok(), "{log:?}");
        }
        for log in [present(11), ReplicaLog::Recovering, ReplicaLog::Failed] {
            assert!(check_seen(log, 10).is_err(), "{log:?}");
        }
    }
}
