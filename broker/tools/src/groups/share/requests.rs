//! Requests of `kafka-share-groups` to a group's coordinator. Prints nothing.

use std::collections::BTreeMap;

use kafka_record_tools::errors::{Failure, message};
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_share_group_offsets::{
    self as delete, DeleteShareGroupOffsetsRequest,
};
use proto::kafka::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, RequestGroup, ResponsePartition,
};
use proto::kafka::messages::share_group_describe::{DescribedGroup, ShareGroupDescribeRequest};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::offsets::TopicPartition;

/// Returns `None` if there is no share group of this name.
pub(super) async fn describe(
    cluster: &Cluster,
    group: &str,
) -> Result<Option<DescribedGroup>, Failure> {
    let request = ShareGroupDescribeRequest { group_ids: vec![group.into()], ..Default::default() };
    let response =
        cluster.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
    match response.await?.groups.pop() {
        Some(found) if found.error_code != ErrorCode::GROUP_ID_NOT_FOUND => {
            found.error_code.check(found.error_message.clone())?;
            Ok(Some(found).filter(|found| found.group_state != "Dead"))
        }
        _ => Ok(None),
    }
}

pub(super) async fn offsets(
    cluster: &Cluster,
    group: &str,
) -> Result<BTreeMap<TopicPartition, ResponsePartition>, Failure> {
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![RequestGroup { group_id: group.into(), topics: None, ..Default::default() }],
        ..Default::default()
    };
    let response =
        cluster.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
    let mut offsets = BTreeMap::new();

    for found in response.await?.groups {
        found.error_code.check(found.error_message.clone())?;
        for topic in found.topics {
            for one in topic.partitions {
                one.error_code.check(one.error_message.clone())?;
                offsets.insert((topic.topic_name.clone(), one.partition_index), one);
            }
        }
    }
    Ok(offsets)
}

/// Returns the result for each topic.
pub(super) async fn delete_offsets(
    cluster: &Cluster,
    group: &str,
    topics: &[String],
) -> Result<BTreeMap<String, Result<(), String>>, Failure> {
    let unanswered = |topic: &String| {
        (topic.clone(), Err("The broker has not answered for this topic.".to_owned()))
    };
    let mut results: BTreeMap<_, _> = topics.iter().map(unanswered).collect();
    let topics = results
        .keys()
        .map(|name| delete::RequestTopic { topic_name: name.into(), ..Default::default() });
    let request = DeleteShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: topics.collect(),
        ..Default::default()
    };
    let response = cluster.call_coordinator(group, &request, |r| Some(r.error_code)).await?;
    response.error_code.check(response.error_message)?;

    for topic in response.responses {
        let result = match topic.error_code {
            ErrorCode::NONE => Ok(()),
            error => Err(message(error, topic.error_message.as_ref())),
        };
        results.insert(topic.topic_name.to_string(), result);
    }
    Ok(results)
}
