//! Requests of the group tools to brokers: groups and their members, offsets (Java: the
//! group part of `KafkaAdminClient`). Prints nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_common::names::OFFSETS_TOPIC;
use proto::kafka::messages::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use proto::kafka::messages::list_groups::{ListGroupsRequest, ListedGroup};
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::kafka::{ErrorCode, Request, Str};
use proto_client::kafka_client::offsets::{
    Committer, TopicPartition, commit, fetch_committed, list_offsets,
};
use proto_client::kafka_client::{CallError, Cluster, Connection};

use crate::errors::{Failure, format_exception};
use crate::shared::listing::list_coordinators;
use crate::shared::moves::Patience;

pub(crate) struct Admin {
    cluster: Cluster,
    timeout: Duration,
}

/// A group, and where its coordinator is.
pub(super) struct Description {
    pub(super) group: DescribedGroup,
    /// `host:port  (id)`
    pub(super) coordinator: String,
}

fn to_failure(error: ErrorCode) -> Failure {
    Failure::new(format_exception(error))
}

impl Admin {
    pub(crate) fn new(cluster: Cluster, timeout: Duration) -> Self {
        Self { cluster, timeout }
    }

    /// Groups of consumers on all brokers, of these states and types.
    pub(super) async fn list(
        &mut self,
        states: &[String],
        types: &[String],
    ) -> Result<Vec<ListedGroup>, Failure> {
        let mut groups = self.list_all(states, types).await?;
        groups.retain(|g| g.protocol_type.is_empty() || g.protocol_type == "consumer");
        Ok(groups)
    }

    /// Groups of any protocol type on all brokers, of these states and types.
    pub(crate) async fn list_all(
        &mut self,
        states: &[String],
        types: &[String],
    ) -> Result<Vec<ListedGroup>, Failure> {
        let ids = list_coordinators(&mut self.cluster, OFFSETS_TOPIC, "groups").await?;
        let mut groups = Vec::new();
        for id in ids {
            let broker = self.cluster.connect_broker(id).await?;
            groups.extend(self.list_of(&broker, states, types).await?);
        }
        groups.sort_by(|a: &ListedGroup, b| a.group_id.cmp(&b.group_id));
        Ok(groups)
    }

    async fn list_of(
        &self,
        broker: &Connection,
        states: &[String],
        types: &[String],
    ) -> Result<Vec<ListedGroup>, Failure> {
        let version = broker.version_of::<ListGroupsRequest>()?;
        let unsupported = |what: &str| {
            Err(Failure::new(format!(
                "the broker {} does not tell the {what} of groups",
                broker.address()
            )))
        };
        if !states.is_empty() && version < 4 {
            return unsupported("states");
        }
        if !types.is_empty() && version < 5 {
            return unsupported("types");
        }
        let filter = |names: &[String]| names.iter().map(Str::from).collect();
        let request = ListGroupsRequest {
            states_filter: filter(states),
            types_filter: filter(types),
            ..ListGroupsRequest::default()
        };
        let mut waited = Duration::ZERO;
        let step = Duration::from_millis(100);
        loop {
            let response = broker.call_with_version(version, &request).await?;
            match response.error_code {
                ErrorCode::NONE => return Ok(response.groups),
                error if error.is_retriable() && waited < self.timeout => {
                    tokio::time::sleep(step).await;
                    waited += step;
                }
                error => return Err(to_failure(error)),
            }
        }
    }

    pub(super) async fn coordinator(&mut self, group: &str) -> Result<Connection, Failure> {
        match self.cluster.find_coordinator(group, self.timeout).await? {
            Ok(connection) => Ok(connection),
            Err((error, _)) => Err(to_failure(error)),
        }
    }

    pub(super) async fn describe(&mut self, group: &str) -> Result<Description, Failure> {
        let request = DescribeGroupsRequest {
            groups: vec![group.into()],
            ..DescribeGroupsRequest::default()
        };
        let response =
            self.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
        let Some(described) = response.await?.groups.into_iter().next() else {
            return Err(to_failure(ErrorCode::UNKNOWN_SERVER_ERROR));
        };
        if described.error_code.is_some() {
            return Err(to_failure(described.error_code));
        }
        let coordinator = self.coordinator(group).await?;
        Ok(Description { group: described, coordinator: self.describe_broker(&coordinator).await? })
    }

    /// Returns `host:port  (id)`.
    pub(super) async fn describe_broker(
        &mut self,
        coordinator: &Connection,
    ) -> Result<String, Failure> {
        self.cluster.fetch_metadata(Some(&[])).await?;
        let brokers = self.cluster.brokers().iter();
        let id = brokers
            .filter(|b| format!("{}:{}", b.host, b.port) == coordinator.address())
            .map(|b| b.node_id)
            .next();
        Ok(format!("{}  ({})", coordinator.address(), id.unwrap_or(-1)))
    }

    /// Sends a request to a group's coordinator, and again while the answer's `error` is retriable.
    pub(super) async fn call_coordinator<R: Request>(
        &mut self,
        group: &str,
        request: &R,
        error: fn(&R::Response) -> Option<ErrorCode>,
    ) -> Result<R::Response, Failure> {
        let (mut waited, step) = (Duration::ZERO, Duration::from_millis(100));
        loop {
            let response = self.coordinator(group).await?.call(request).await?;
            if waited >= self.timeout || !error(&response).is_some_and(ErrorCode::is_retriable) {
                return Ok(response);
            }
            tokio::time::sleep(step).await;
            waited += step;
        }
    }

    /// Describes a group with `group.protocol=consumer`. Returns `None` for any other group.
    pub(super) async fn describe_incremental(
        &mut self,
        group: &str,
    ) -> Result<Option<consumer_group_describe::DescribedGroup>, Failure> {
        if self.coordinator(group).await?.version_of::<ConsumerGroupDescribeRequest>().is_err() {
            return Ok(None);
        }
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![group.into()],
            ..ConsumerGroupDescribeRequest::default()
        };
        let response =
            self.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
        let Some(found) = response.await?.groups.pop() else {
            return Ok(None);
        };
        match found.error_code {
            ErrorCode::NONE => Ok(Some(found)),
            // DescribeGroups knows these cases.
            ErrorCode::GROUP_ID_NOT_FOUND
            | ErrorCode::UNSUPPORTED_VERSION
            | ErrorCode::INVALID_GROUP_ID => Ok(None),
            error => Err(to_failure(error)),
        }
    }

    /// The leader epochs of a group's committed offsets.
    pub(super) async fn committed_leader_epochs(
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i32>, Failure> {
        /// The last version that asks for one group.
        const VERSION: i16 = 7;
        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        let mut patience = Patience(self.timeout);
        let response = loop {
            let coordinator = self.coordinator(group).await?;
            let response = coordinator.call_with_version(VERSION, &request).await?;
            if !patience.should_retry(response.error_code).await {
                break response;
            }
        };
        let epochs = response.topics.iter().flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions
                .map(|one| ((topic.name.clone(), one.partition_index), one.committed_leader_epoch))
        });
        Ok(epochs.collect())
    }

    pub(super) async fn committed_offsets(
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut patience = Patience(self.timeout);
        loop {
            match fetch_committed(&self.coordinator(group).await?, group, None, false).await? {
                Err(error) if patience.should_retry(error).await => {}
                answer => return answer.map_err(to_failure),
            }
        }
    }

    pub(super) async fn commit(
        &mut self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), Failure> {
        if offsets.is_empty() {
            return Ok(());
        }
        let mut patience = Patience(self.timeout);
        loop {
            let coordinator = self.coordinator(group).await?;
            let refused = commit(&coordinator, &Committer::non_member(group), offsets).await?;
            match refused.into_iter().next() {
                None => return Ok(()),
                Some((_, error)) if patience.should_retry(error).await => {}
                Some((_, error)) => return Err(to_failure(error)),
            }
        }
    }

    /// The offset of each partition at its time; an error where a leader gives none.
    pub(super) async fn offsets_at(
        &mut self,
        partitions: impl IntoIterator<Item = &TopicPartition>,
        time: i64,
    ) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
        let mut wanted: BTreeMap<TopicPartition, i64> =
            partitions.into_iter().map(|p| (p.clone(), time)).collect();
        let mut offsets = BTreeMap::new();
        let (mut waited, step) = (Duration::ZERO, Duration::from_millis(100));
        while !wanted.is_empty() {
            let found = list_offsets(&mut self.cluster, &wanted, 0).await?;
            for (partition, offset) in found {
                match offset {
                    Ok(offset) => {
                        wanted.remove(&partition);
                        offsets.insert(partition, offset);
                    }
                    Err(error) if error.is_retriable() && waited < self.timeout => {}
                    Err(error) => return Err(to_failure(error)),
                }
            }
            if !wanted.is_empty() {
                tokio::time::sleep(step).await;
                waited += step;
            }
        }
        Ok(offsets)
    }

    /// The partitions of a topic.
    pub(super) async fn partitions(
        &mut self,
        topic: &str,
    ) -> Result<Result<Vec<TopicPartition>, ErrorCode>, CallError> {
        let metadata = self.cluster.fetch_metadata(Some(&[topic])).await?;
        let Some(found) = metadata.topics.into_iter().next() else {
            return Ok(Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        };
        if found.error_code.is_some() {
            return Ok(Err(found.error_code));
        }
        let mut all: Vec<TopicPartition> =
            found.partitions.iter().map(|p| (Str::from(topic), p.partition_index)).collect();
        all.sort();
        Ok(Ok(all))
    }

    pub(super) async fn delete(&mut self, group: &str) -> Result<ErrorCode, Failure> {
        if let Err((error, _)) = self.cluster.find_coordinator(group, self.timeout).await? {
            return Ok(error);
        }
        let request = DeleteGroupsRequest {
            groups_names: vec![group.into()],
            ..DeleteGroupsRequest::default()
        };
        let response = self
            .call_coordinator(group, &request, |r| r.results.first().map(|g| g.error_code))
            .await?;
        let result = response.results.first();
        Ok(result.map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |r| r.error_code))
    }

    /// Error of the whole, and of each partition.
    pub(super) async fn delete_offsets(
        &mut self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<(ErrorCode, BTreeMap<TopicPartition, ErrorCode>), Failure> {
        let mut topics: BTreeMap<&Str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
        for (topic, partition_index) in partitions {
            let one = OffsetDeleteRequestPartition {
                partition_index: *partition_index,
                ..OffsetDeleteRequestPartition::default()
            };
            topics.entry(topic).or_default().push(one);
        }
        let request = OffsetDeleteRequest {
            group_id: group.into(),
            topics: topics
                .into_iter()
                .map(|(name, partitions)| OffsetDeleteRequestTopic {
                    name: name.clone(),
                    partitions,
                    ..OffsetDeleteRequestTopic::default()
                })
                .collect(),
            ..OffsetDeleteRequest::default()
        };
        let response = self.call_coordinator(group, &request, |r| Some(r.error_code)).await?;
        let mut results = BTreeMap::new();
        for topic in &response.topics {
            for p in &topic.partitions {
                results.insert((topic.name.clone(), p.partition_index), p.error_code);
            }
        }
        Ok((response.error_code, results))
    }
}
