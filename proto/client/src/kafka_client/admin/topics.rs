//! Admin requests about topics, their leaders and their logs.

use std::collections::BTreeSet;

use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest,
};
use proto::kafka::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResult};
use proto::kafka::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use proto::kafka::{ErrorCode, Str};

use super::{AdminError, UNANSWERED};
use crate::kafka_client::offsets::{TopicPartition, group_by_topic};
use crate::kafka_client::{CallError, Cluster, Target};

impl Cluster {
    /// The partitions of a topic.
    pub async fn list_partitions(
        &self,
        topic: &str,
    ) -> Result<Result<Vec<TopicPartition>, ErrorCode>, CallError> {
        let metadata = self.fetch_metadata(Some(&[topic])).await?;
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

    /// Returns those of the topics that this user may not describe.
    pub async fn find_hidden(
        &self,
        topics: &BTreeSet<impl AsRef<str>>,
    ) -> Result<BTreeSet<Str>, CallError> {
        let names: Vec<&str> = topics.iter().map(AsRef::as_ref).collect();
        let answers = self.fetch_metadata(Some(&names)).await?.topics.into_iter();
        let hidden = answers.filter(|one| one.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        Ok(hidden.filter_map(|one| one.name).collect())
    }

    /// Creates a topic, or only validates it. Returns the controller's entry for it, which may have an error code.
    pub async fn create_topic(
        &self,
        topic: CreatableTopic,
        timeout_ms: i32,
        validate_only: bool,
    ) -> Result<CreatableTopicResult, CallError> {
        let unanswered = CreatableTopicResult {
            name: topic.name.clone(),
            error_code: UNANSWERED,
            ..Default::default()
        };
        let topics = vec![topic];
        let request =
            CreateTopicsRequest { topics, timeout_ms, validate_only, ..Default::default() };
        let response = self.call_controller(&request, |response| {
            response.topics.iter().any(|topic| topic.error_code == ErrorCode::NOT_CONTROLLER)
        });
        Ok(response.await?.topics.pop().unwrap_or(unanswered))
    }

    /// Returns a request that deletes topics, in the form that the controller reads.
    pub async fn deletion_request(
        &self,
        topics: &[impl AsRef<str>],
        timeout_ms: i32,
    ) -> Result<DeleteTopicsRequest, CallError> {
        let mut request = DeleteTopicsRequest { timeout_ms, ..Default::default() };
        let names = topics.iter().map(|name| Str::from(name.as_ref()));
        if self.connect(Target::Controller).await?.version_of::<DeleteTopicsRequest>()? >= 6 {
            let state = |name| DeleteTopicState { name: Some(name), ..Default::default() };
            request.topics = names.map(state).collect();
        } else {
            request.topic_names = names.collect();
        }
        Ok(request)
    }

    /// Returns the log directories of a broker, with all their logs.
    pub async fn describe_log_dirs(
        &self,
        broker: i32,
    ) -> Result<Vec<DescribeLogDirsResult>, AdminError> {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let response = self.call(Target::Broker(broker), &request).await?;
        response.error_code.check(None)?;
        Ok(response.results)
    }
}

/// Returns a request that elects the leaders of these partitions, or of all.
pub fn election_request<'a>(
    election_type: i8,
    partitions: Option<impl Iterator<Item = (&'a str, i32)>>,
    timeout_ms: i32,
) -> ElectLeadersRequest {
    let topic_partitions = partitions.map(|partitions| {
        let topics = group_by_topic(partitions.map(|(topic, index)| ((topic.into(), index), ())));
        let topics = topics.into_iter().map(|(topic, partitions)| TopicPartitions {
            topic,
            partitions: partitions.into_iter().map(|(index, ())| index).collect(),
            ..Default::default()
        });
        topics.collect()
    });
    ElectLeadersRequest { election_type, topic_partitions, timeout_ms, ..Default::default() }
}
