//! Requests of `kafka-share-groups` to a group's coordinator. Prints nothing.

use std::collections::BTreeMap;

use proto::kafka::messages::alter_share_group_offsets::{
    self as alter, AlterShareGroupOffsetsRequest,
};
use proto::kafka::messages::delete_share_group_offsets::{
    self as delete, DeleteShareGroupOffsetsRequest,
};
use proto::kafka::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, RequestGroup, ResponsePartition,
};
use proto::kafka::messages::share_group_describe::{DescribedGroup, ShareGroupDescribeRequest};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::{TopicPartition, group_by_topic};

use crate::errors::{Failure, exception_with_reason, message};
use crate::groups::admin::Admin;

fn check(error: ErrorCode, why: Option<&Str>) -> Result<(), Failure> {
    match error {
        ErrorCode::NONE => Ok(()),
        _ => Err(Failure(exception_with_reason(error, why))),
    }
}

/// Returns `None` if there is no share group of this name.
pub(super) async fn describe(
    admin: &mut Admin,
    group: &str,
) -> Result<Option<DescribedGroup>, Failure> {
    let request = ShareGroupDescribeRequest { group_ids: vec![group.into()], ..Default::default() };
    let response =
        admin.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
    match response.await?.groups.pop() {
        Some(found) if found.error_code != ErrorCode::GROUP_ID_NOT_FOUND => {
            check(found.error_code, found.error_message.as_ref())?;
            Ok(Some(found).filter(|found| found.group_state != "Dead"))
        }
        _ => Ok(None),
    }
}

pub(super) async fn offsets(
    admin: &mut Admin,
    group: &str,
) -> Result<BTreeMap<TopicPartition, ResponsePartition>, Failure> {
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![RequestGroup { group_id: group.into(), topics: None, ..Default::default() }],
        ..Default::default()
    };
    let response =
        admin.call_coordinator(group, &request, |r| r.groups.first().map(|g| g.error_code));
    let mut offsets = BTreeMap::new();
    for found in response.await?.groups {
        check(found.error_code, found.error_message.as_ref())?;
        for topic in found.topics {
            for one in topic.partitions {
                check(one.error_code, one.error_message.as_ref())?;
                offsets.insert((topic.topic_name.clone(), one.partition_index), one);
            }
        }
    }
    Ok(offsets)
}

pub(super) async fn alter_offsets(
    admin: &mut Admin,
    group: &str,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Failure> {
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
    let request = AlterShareGroupOffsetsRequest {
        group_id: group.into(),
        topics: topics.collect(),
        ..Default::default()
    };
    let response = admin.call_coordinator(group, &request, |r| Some(r.error_code)).await?;
    check(response.error_code, response.error_message.as_ref())?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|one| check(one.error_code, one.error_message.as_ref()))
}

/// Returns the result for each topic.
pub(super) async fn delete_offsets(
    admin: &mut Admin,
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
    let response = admin.call_coordinator(group, &request, |r| Some(r.error_code)).await?;
    check(response.error_code, response.error_message.as_ref())?;
    for topic in response.responses {
        let result = match topic.error_code {
            ErrorCode::NONE => Ok(()),
            error => Err(message(error, topic.error_message.as_ref())),
        };
        results.insert(topic.topic_name.to_string(), result);
    }
    Ok(results)
}
