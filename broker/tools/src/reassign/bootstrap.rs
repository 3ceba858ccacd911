//! `kafka-reassign-partitions --bootstrap-server`: through the brokers' admin requests.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::assign::Candidate;
use broker_common::names::TopicPartition;
use broker_common::zk::json::Assignment;
use kafka_record_tools::errors::{self, Failure};
use kafka_record_tools::shared::configs::alter_config;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use proto::kafka::{ErrorCode, Refusal};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::admin::{AdminError, Resource, UNANSWERED};

use super::plan::{Replicas, plural_suffix};
use super::{Changes, End, Entity};

/// Milliseconds that a broker may take for a change.
pub(super) const TIMEOUT_MS: i32 = 30_000;

/// Gives an error the broker's message without Java's exception, as Apache's tool prints it.
fn to_failure(error: AdminError) -> Failure {
    match error {
        AdminError::Call(error) => error.into(),
        AdminError::Refused(why) => Failure::from_code(why.code, why.message.as_ref()),
    }
}

/// Sends the reassignments, and returns a line for each refused partition.
async fn alter(
    cluster: &Cluster,
    partitions: impl Iterator<Item = (&TopicPartition, Option<Vec<i32>>)>,
) -> Result<Vec<String>, Failure> {
    let refused = send_reassignments(cluster, partitions).await.map_err(to_failure)?.into_iter();
    let lines = refused
        .map(|(tp, why)| format!("{tp}: {}", errors::message(why.code, why.message.as_ref())));
    Ok(lines.collect())
}

/// Sends the reassignments, and returns the error of each refused partition.
pub(super) async fn send_reassignments(
    cluster: &Cluster,
    partitions: impl Iterator<Item = (&TopicPartition, Option<Vec<i32>>)>,
) -> Result<Vec<(TopicPartition, Refusal)>, AdminError> {
    let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
    for (tp, replicas) in partitions {
        let partition = ReassignablePartition {
            partition_index: tp.partition,
            replicas,
            ..ReassignablePartition::default()
        };
        topics.entry(&tp.topic).or_default().push(partition);
    }

    let topics = topics.into_iter().map(|(name, partitions)| ReassignableTopic {
        name: name.into(),
        partitions,
        ..ReassignableTopic::default()
    });
    let request = AlterPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        topics: topics.collect(),
        ..AlterPartitionReassignmentsRequest::default()
    };

    let moved = |code| code == ErrorCode::NOT_CONTROLLER;
    let called = cluster.call_controller(&request, |r| moved(r.error_code));
    let response = called.await?;
    response.error_code.check(response.error_message)?;

    let asked: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if response.responses.iter().map(|topic| topic.partitions.len()).sum::<usize>() < asked {
        return Err(UNANSWERED.into());
    }

    let mut refused = Vec::new();
    for topic in response.responses {
        for one in topic.partitions {
            if let Err(refusal) = one.error_code.check(one.error_message) {
                refused.push((TopicPartition::new(&topic.name, one.partition_index), refusal));
            }
        }
    }

    refused.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(refused)
}

pub(super) async fn list_reassignments(
    cluster: &Cluster,
) -> Result<BTreeMap<TopicPartition, Assignment>, AdminError> {
    let request = ListPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        topics: None,
        ..ListPartitionReassignmentsRequest::default()
    };
    let moved = |code| code == ErrorCode::NOT_CONTROLLER;
    let called = cluster.call_controller(&request, |r| moved(r.error_code));
    let response = called.await?;
    response.error_code.check(response.error_message)?;

    let mut under_way = BTreeMap::new();
    for topic in response.topics {
        for partition in topic.partitions {
            let tp = TopicPartition::new(&topic.name, partition.partition_index);
            let assignment = Assignment {
                replicas: partition.replicas,
                adding: partition.adding_replicas,
                removing: partition.removing_replicas,
            };
            under_way.insert(tp, assignment);
        }
    }
    Ok(under_way)
}

pub(super) async fn cancel(
    cluster: &Cluster,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<(), End> {
    let refused = alter(cluster, partitions.iter().map(|tp| (tp, None))).await?;
    if refused.is_empty() {
        return Ok(());
    }
    Err(End::Refused(format!(
        "Error cancelling partition reassignment{} for:\n{}",
        plural_suffix(refused.len()),
        refused.join("\n")
    )))
}

impl super::Cluster for Cluster {
    async fn brokers(&mut self) -> Result<Vec<Candidate>, Failure> {
        let metadata = self.fetch_metadata(Some(&[])).await?;
        let brokers = metadata.brokers.iter().map(|broker| Candidate {
            id: broker.node_id,
            rack: broker.rack.as_deref().map(str::to_owned),
        });
        let mut brokers: Vec<Candidate> = brokers.collect();
        brokers.sort_by_key(|broker| broker.id);
        Ok(brokers)
    }

    async fn replicas(&mut self, topics: &BTreeSet<String>) -> Result<Replicas, Failure> {
        if topics.is_empty() {
            return Ok(Replicas::new());
        }

        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let metadata = self.fetch_metadata(Some(&names)).await?;
        let mut replicas = Replicas::new();
        for topic in metadata.topics {
            let name = topic.name.unwrap_or_default();
            for partition in topic.partitions {
                let tp = TopicPartition::new(&name, partition.partition_index);
                replicas.insert(tp, partition.replica_nodes);
            }
        }
        Ok(replicas)
    }

    async fn under_way(&mut self) -> Result<BTreeMap<TopicPartition, Assignment>, Failure> {
        list_reassignments(self).await.map_err(to_failure)
    }

    async fn begin(&mut self, proposed: &Replicas) -> Result<(), End> {
        let partitions = proposed.iter().map(|(tp, replicas)| (tp, Some(replicas.clone())));
        let refused = alter(self, partitions).await?;
        if refused.is_empty() {
            return Ok(());
        }
        let refused = refused.join("\n");
        Err(End::Refused(format!("Error reassigning partition(s):\n{refused}")))
    }

    async fn change(
        &mut self,
        entity: Entity,
        changes: BTreeMap<String, Changes>,
    ) -> Result<(), Failure> {
        let resource = match entity {
            Entity::Topic => Resource::Topic,
            Entity::Broker => Resource::Broker,
        };
        for (name, changes) in changes {
            alter_config(self, resource, &name, changes).await?;
        }
        Ok(())
    }
}
