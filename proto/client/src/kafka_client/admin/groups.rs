//! Admin requests about groups, their members and their offsets.

use std::collections::BTreeMap;

use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_share_group_offsets as alter;
use proto::kafka::messages::consumer_group_describe::{self, ConsumerGroupDescribeRequest};
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::kafka::messages::describe_groups::{DescribeGroupsRequest, DescribedGroup};
use proto::kafka::messages::list_groups::ListedGroup;
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;

use super::retry::{Patience, ask_for_offsets};
use super::{AdminError, UNANSWERED};
use crate::kafka_client::failover::Failover;
use crate::kafka_client::offsets::{
    Committer, TopicPartition, commit, fetch_committed, group_by_topic,
};
use crate::kafka_client::{Cluster, Connection};

impl Cluster {
    /// Returns the groups of one broker that have these states and types. An empty list allows all.
    pub async fn list_groups(
        &self,
        broker: &Connection,
        states: &[String],
        types: &[String],
    ) -> Result<Vec<ListedGroup>, AdminError> {
        let mut patience = Patience(self.retry_timeout);
        loop {
            let response = broker.list_groups(states, types).await?;
            match response.error_code {
                ErrorCode::NONE => return Ok(response.groups),
                error if error.is_retriable() && patience.pause().await => {}
                error => return Err(error.into()),
            }
        }
    }

    /// Connects to a group's coordinator. A refusal has only its code.
    pub async fn connect_coordinator(&mut self, group: &str) -> Result<Connection, AdminError> {
        let mut failover = Failover::default();
        loop {
            match self.find_coordinator(group, self.retry_timeout).await {
                Ok(found) => return found.map_err(|refusal| refusal.code.into()),
                Err(error) => failover.wait(self, error).await?,
            }
        }
    }

    /// Returns the coordinator's entry for a group, which may have an error code.
    pub async fn describe_group(&mut self, group: &str) -> Result<DescribedGroup, AdminError> {
        let request = DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() };
        let response =
            self.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
        Ok(response.await?.groups.into_iter().next().ok_or(UNANSWERED)?)
    }

    /// Describes a group with `group.protocol=consumer`. Returns `None` for any other group.
    pub async fn describe_incremental(
        &mut self,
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
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i32>, AdminError> {
        /// The last version that asks for one group.
        const VERSION: i16 = 7;

        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        let mut patience = Patience(self.retry_timeout);
        let response = loop {
            let coordinator = self.connect_coordinator(group).await?;
            let response = coordinator.call_with_version(VERSION, &request).await?;
            if !patience.should_retry(response.error_code).await {
                break response;
            }
        };

        let epochs = response.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|one| ((topic.name.clone(), one.partition_index), one.committed_leader_epoch))
        });
        Ok(epochs.collect())
    }

    pub async fn committed_offsets(
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let mut offsets = self.stored_offsets(group).await?;
        offsets.retain(|_, offset| *offset >= 0);
        Ok(offsets)
    }

    /// Returns a group's offsets, including the negative ones that KafkaJS commits for a reset.
    pub async fn stored_offsets(
        &mut self,
        group: &str,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let mut patience = Patience(self.retry_timeout);
        loop {
            match fetch_committed(&self.connect_coordinator(group).await?, group, None, false)
                .await?
            {
                Err(error) if patience.should_retry(error).await => {}
                answer => return Ok(answer?),
            }
        }
    }

    pub async fn commit_offsets(
        &mut self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), AdminError> {
        let mut patience = Patience(self.retry_timeout);
        loop {
            let coordinator = self.connect_coordinator(group).await?;
            let refused = commit(&coordinator, &Committer::non_member(group), offsets).await?;
            match refused.into_iter().next() {
                None => return Ok(()),
                Some((_, error)) if patience.should_retry(error).await => {}
                Some((_, error)) => return Err(error.into()),
            }
        }
    }

    /// Sets the start offsets of a share group, and creates the group if necessary.
    pub async fn set_start_offsets(
        &mut self,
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
        &mut self,
        partitions: impl IntoIterator<Item = &TopicPartition>,
        time: i64,
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let mut wanted: BTreeMap<TopicPartition, i64> =
            partitions.into_iter().map(|p| (p.clone(), time)).collect();
        let mut offsets = BTreeMap::new();
        let mut patience = Patience(self.retry_timeout);
        while !wanted.is_empty() {
            let found = ask_for_offsets(self, &wanted).await?;
            for (partition, offset) in found {
                match offset {
                    Ok(offset) => {
                        wanted.remove(&partition);
                        offsets.insert(partition, offset);
                    }
                    Err(error) if error.is_retriable() && !patience.0.is_zero() => {}
                    Err(error) => return Err(error.into()),
                }
            }

            if !wanted.is_empty() {
                patience.pause().await;
            }
        }
        Ok(offsets)
    }

    pub async fn delete_group(&mut self, group: &str) -> Result<ErrorCode, AdminError> {
        match self.connect_coordinator(group).await {
            Ok(_) => {}
            Err(AdminError::Refused(refusal)) => return Ok(refusal.code),
            Err(error) => return Err(error),
        }

        let request = DeleteGroupsRequest {
            groups_names: vec![group.into()],
            ..DeleteGroupsRequest::default()
        };
        let response = self
            .call_coordinator(group, &request, |r| r.results.first().map(|g| g.error_code))
            .await?;
        let result = response.results.first();
        Ok(result.map_or(UNANSWERED, |r| r.error_code))
    }

    /// Error of the whole, and of each partition.
    pub async fn delete_offsets(
        &mut self,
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
