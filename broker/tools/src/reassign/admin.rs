//! `kafka-reassign-partitions --bootstrap-server`: through the brokers' admin requests.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::assign::Candidate;
use broker_common::names::TopicPartition;
use broker_common::zk::json::Assignment;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::{self, CallError};

use super::plan::{Replicas, plural_suffix};
use super::{Changes, Cluster, End, Entity};
use crate::configs::resource::{Resource, alter};
use crate::errors::{self, Failure};
use crate::shared::options::AdminClient;

/// Milliseconds that a broker may take for a change.
pub(super) const TIMEOUT_MS: i32 = 60_000;

/// A request without an answer, or the error code and the message of its answer.
pub(super) enum RequestError {
    Call(CallError),
    Code(ErrorCode, Option<Str>),
}

impl From<CallError> for RequestError {
    fn from(error: CallError) -> Self {
        Self::Call(error)
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Call(error) => error.into(),
            RequestError::Code(code, why) => Self::from_code(code, why.as_ref()),
        }
    }
}

pub(super) fn check_code(code: ErrorCode, why: Option<Str>) -> Result<(), RequestError> {
    match code {
        ErrorCode::NONE => Ok(()),
        code => Err(RequestError::Code(code, why)),
    }
}

pub(super) struct Admin {
    pub(super) cluster: kafka_client::Cluster,
}

impl Admin {
    pub(super) async fn connect(client: AdminClient) -> Result<Self, Failure> {
        let cluster = client.connect().await?;
        Ok(Self { cluster })
    }

    /// Sends the reassignments, and returns a line for each refused partition.
    async fn alter(
        &mut self,
        partitions: impl Iterator<Item = (&TopicPartition, Option<Vec<i32>>)>,
    ) -> Result<Vec<String>, Failure> {
        let refused = self.send_reassignments(partitions).await?.into_iter();
        let lines =
            refused.map(|(tp, code, why)| format!("{tp}: {}", errors::message(code, why.as_ref())));
        Ok(lines.collect())
    }

    /// Sends the reassignments, and returns the error of each refused partition.
    pub(super) async fn send_reassignments(
        &mut self,
        partitions: impl Iterator<Item = (&TopicPartition, Option<Vec<i32>>)>,
    ) -> Result<Vec<(TopicPartition, ErrorCode, Option<Str>)>, RequestError> {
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
        let called = self.cluster.call_controller(&request, |r| moved(r.error_code));
        let response = called.await?;
        check_code(response.error_code, response.error_message)?;
        let mut refused = Vec::new();
        for topic in &response.responses {
            let failed = topic.partitions.iter();
            for partition in failed.filter(|p| p.error_code != ErrorCode::NONE) {
                let tp = TopicPartition::new(&topic.name, partition.partition_index);
                refused.push((tp, partition.error_code, partition.error_message.clone()));
            }
        }
        refused.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(refused)
    }

    pub(super) async fn list_reassignments(
        &mut self,
    ) -> Result<BTreeMap<TopicPartition, Assignment>, RequestError> {
        let request = ListPartitionReassignmentsRequest {
            timeout_ms: TIMEOUT_MS,
            topics: None,
            ..ListPartitionReassignmentsRequest::default()
        };
        let moved = |code| code == ErrorCode::NOT_CONTROLLER;
        let called = self.cluster.call_controller(&request, |r| moved(r.error_code));
        let response = called.await?;
        check_code(response.error_code, response.error_message)?;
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
        &mut self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<(), End> {
        let refused = self.alter(partitions.iter().map(|tp| (tp, None))).await?;
        if refused.is_empty() {
            return Ok(());
        }
        Err(End::Refused(format!(
            "Error cancelling partition reassignment{} for:\n{}",
            plural_suffix(refused.len()),
            refused.join("\n")
        )))
    }
}

impl Cluster for Admin {
    async fn brokers(&mut self) -> Result<Vec<Candidate>, Failure> {
        self.cluster.fetch_metadata(Some(&[])).await?;
        let brokers = self.cluster.brokers().iter().map(|broker| Candidate {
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
        let metadata = self.cluster.fetch_metadata(Some(&names)).await?;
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
        Ok(self.list_reassignments().await?)
    }

    async fn begin(&mut self, proposed: &Replicas) -> Result<(), End> {
        let partitions = proposed.iter();
        let partitions = partitions.map(|(tp, replicas)| (tp, Some(replicas.clone())));
        let refused = self.alter(partitions).await?;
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
            alter(&mut self.cluster, resource, &name, changes).await?;
        }
        Ok(())
    }
}
