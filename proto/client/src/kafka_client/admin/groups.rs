//! Admin requests about groups, their members and their offsets.

use std::collections::BTreeMap;

use proto::kafka::messages::alter_share_group_offsets as alter;
use proto::kafka::messages::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use proto::kafka::messages::list_groups::ListedGroup;
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::kafka::{ErrorCode, Refusal, Request};

use super::{AdminError, UNANSWERED};
use crate::kafka_client::offsets::{
    Committer, GroupOffset, TopicPartition, commit, fetch_committed, group_by_topic, list_offsets,
};
use crate::kafka_client::{Cluster, Connection, Target};

impl Cluster {
    /// Returns the groups of one broker that have these states and types. An empty list allows all.
    pub async fn list_groups(
        &self,
        broker: i32,
        states: &[String],
        types: &[String],
    ) -> Result<Vec<ListedGroup>, AdminError> {
        let ask = |broker: Connection| async move { broker.list_groups(states, types).await };
        let response = self.repeat(Target::Broker(broker), ask, |r| Some(r.error_code)).await?;
        response.error_code.check(None)?;
        Ok(response.groups)
    }

    /// Connects to a group's coordinator. A refusal has only its code.
    pub async fn connect_coordinator(&self, group: &str) -> Result<Connection, AdminError> {
        Ok(self.connect(Target::Group(group)).await?)
    }

    /// Sends a request to a group's coordinator, and again while the answer's `error` is retriable.
    pub async fn call_coordinator<R: Request>(
        &self,
        group: &str,
        request: &R,
        error: fn(&R::Response) -> Option<ErrorCode>,
    ) -> Result<R::Response, AdminError> {
        Ok(self.call_until(Target::Group(group), request, error).await?)
    }

    /// Returns the coordinator's entry for a group, which may have an error code.
    pub async fn describe_group(&self, group: &str) -> Result<DescribedGroup, AdminError> {
        let request = DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() };
        let response =
            self.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
        Ok(response.await?.groups.into_iter().next().ok_or(UNANSWERED)?)
    }

    /// Describes a group with `group.protocol=consumer`. Returns `None` for any other group.
    pub async fn describe_incremental(
        &self,
        group: &str,
    ) -> Result<Option<consumer_group_describe::DescribedGroup>, AdminError> {
        if self
            .connect_coordinator(group)
            .await?
            .version_of::<ConsumerGroupDescribeRequest>()
            .is_err()
        {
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
            error => Err(error.into()),
        }
    }

    /// The leader epochs of a group's committed offsets.
    pub async fn committed_leader_epochs(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i32>, AdminError> {
        /// The last version that asks for one group.
        const VERSION: i16 = 7;

        let request = &OffsetFetchRequest {
            group_id: group.into(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        let ask =
            |broker: Connection| async move { broker.call_with_version(VERSION, request).await };
        let response = self.repeat(Target::Group(group), ask, |r| Some(r.error_code)).await?;

        let epochs = response.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|one| ((topic.name.clone(), one.partition_index), one.committed_leader_epoch))
        });
        Ok(epochs.collect())
    }

    pub async fn committed_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let mut offsets = self.stored_offsets(group).await?;
        offsets.retain(|_, offset| *offset >= 0);
        Ok(offsets)
    }

    /// Returns a group's offsets, including the negative ones that KafkaJS commits for a reset.
    pub async fn stored_offsets(
        &self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let stored = fetch_committed(self, group, None, false).await??;
        Ok(stored.into_iter().map(|(partition, one)| (partition, one.offset)).collect())
    }

    pub async fn commit_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), AdminError> {
        let without_epoch =
            |(partition, offset)| (partition, GroupOffset { offset, leader_epoch: -1 });
        let offsets = offsets.clone().into_iter().map(without_epoch).collect();
        let refused = commit(self, &Committer::non_member(group), &offsets).await?;
        refused.map_or(Ok(()), |(_, error)| Err(error.into()))
    }

    /// Sets the start offsets of a share group, and creates the group if necessary.
    pub async fn set_start_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), AdminError> {
        let partition = |(partition_index, start_offset)| alter::RequestPartition {
            partition_index,
            start_offset,
            ..Default::default()
        };
        let topics = group_by_topic(offsets.clone()).into_iter();
        let topics = topics.map(|(topic_name, partitions)| alter::RequestTopic {
            topic_name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..Default::default()
        });
        let request = alter::AlterShareGroupOffsetsRequest {
            group_id: group.into(),
            topics: topics.collect(),
            ..Default::default()
        };
        let response = self.call_coordinator(group, &request, |r| Some(r.error_code)).await?;
        response.error_code.check(response.error_message)?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.try_for_each(|one| one.error_code.check(one.error_message.clone()))?)
    }

    /// The offset of each partition at its time; an error where a leader gives none.
    pub async fn offsets_at(
        &self,
        partitions: impl IntoIterator<Item = &TopicPartition>,
        time: i64,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let times: BTreeMap<_, _> = partitions.into_iter().map(|p| (p.clone(), time)).collect();
        let mut found = list_offsets(self, times.clone()).await?;
        let mut offsets = BTreeMap::new();
        for partition in times.into_keys() {
            let offset = found.remove(&partition).ok_or(UNANSWERED)?;
            if let Err(code @ ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) = offset {
                let text = format!("The partition {}-{} does not exist.", partition.0, partition.1);
                return Err(Refusal::new(code, text).into());
            }
            offsets.insert(partition, offset?);
        }
        Ok(offsets)
    }

    pub async fn delete_group(&self, group: &str) -> Result<ErrorCode, AdminError> {
        let request = DeleteGroupsRequest {
            groups_names: vec![group.into()],
            ..DeleteGroupsRequest::default()
        };
        let response =
            self.call_coordinator(group, &request, |r| r.results.first().map(|g| g.error_code));
        match response.await {
            Ok(response) => Ok(response.results.first().map_or(UNANSWERED, |r| r.error_code)),
            Err(AdminError::Refused(refusal)) => Ok(refusal.code),
            Err(error) => Err(error),
        }
    }

    /// Error of the whole, and of each partition.
    pub async fn delete_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<(ErrorCode, BTreeMap<TopicPartition, ErrorCode>), AdminError> {
        let partition = |(partition_index, ())| OffsetDeleteRequestPartition {
            partition_index,
            ..Default::default()
        };
        let topics = group_by_topic(partitions.iter().map(|name| (name.clone(), ())));
        let topics = topics.into_iter().map(|(name, partitions)| OffsetDeleteRequestTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
            ..Default::default()
        });
        let request = OffsetDeleteRequest {
            group_id: group.into(),
            topics: topics.collect(),
            ..Default::default()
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
