//! Partitions that the controller assigns to this broker, and that no log directory has.

use broker_common::names::TopicPartition;
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;

use super::replica_manager::ReplicaManager;

/// A partition without a log here.
#[derive(Debug, Clone)]
pub(crate) struct MissingLog {
    pub(crate) partition: TopicPartition,
    /// the controller has just made this replica
    pub(crate) is_new: bool,
    /// this broker is to lead it, or may be elected next
    pub(crate) leads: bool,
    /// no other broker is in its ISR
    pub(crate) is_sole: bool,
    /// no other broker has a replica
    pub(crate) has_one_replica: bool,
}

impl ReplicaManager {
    /// Partitions that are to be here and have no log yet. A partition in use has a log, even if its folder has been
    /// removed.
    pub(crate) async fn missing_logs(&self, request: &LeaderAndIsrRequest) -> Vec<MissingLog> {
        let logs = self.logs().await;
        let grouped = request.topic_states.iter().flat_map(|topic| {
            let states = topic.partition_states.iter();
            states.map(move |state| (&topic.topic_name, state))
        });
        let all = request.ungrouped_partition_states.iter();
        let all = all.map(|state| (&state.topic_name, state)).chain(grouped);
        let id = self.id().get();
        let all = all.map(|(topic, state)| MissingLog {
            partition: TopicPartition::new(topic, state.partition_index),
            is_new: state.is_new,
            leads: state.leader == id || state.leader < 0 && state.isr.contains(&id),
            is_sole: state.isr == [id],
            has_one_replica: state.replicas == [id],
        });
        let unused = all.filter(|one| self.lock().get(&one.partition).is_none());
        let unused = unused.map(|one| (one.partition.clone(), one)).collect();
        let missing = match logs.as_ref() {
            Some(logs) => logs.filter_without_log(unused).await.unwrap_or_default(),
            None => Vec::new(),
        };
        missing.into_iter().map(|(_, one)| one).collect()
    }

    /// Whether a log directory had no partition when this broker started: its disk may not be mounted, or it belongs to
    /// another broker.
    pub(crate) async fn has_begun_with_empty_dir(&self) -> bool {
        let logs = self.logs().await;
        logs.as_ref().is_some_and(|logs| logs.has_begun_with_empty_dir())
    }
}
