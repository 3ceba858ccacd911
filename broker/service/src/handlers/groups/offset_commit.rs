//! OffsetCommit: to the group's coordinator, in version 0 to ZooKeeper (Java: `KafkaApis.handleOffsetCommitRequest`,
//! `GroupCoordinatorAdapter.commitOffsets`).
//!
//! Before version 10, a commit names its topic only by name. So a late commit without a member can set an offset in a topic
//! that was deleted and created again.

use std::sync::Arc;

use broker_cluster::group::effect::{CommitRequest, CommittedOffset, Reply};
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_common::zk::consumer_offsets;
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitResponse,
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use proto::kafka::{ErrorCode, Str};
use tracing::warn;

use super::{WITH_TOPIC_IDS, answer_when_ready, group_coordinator, identity, submit_commit};
use crate::handlers::records::check_allowed;
use crate::handlers::{Call, Handled};

/// Whether offsets of a partition may be committed. Those that may not are refused one by one; the rest is committed.
type Checked = Result<(), ErrorCode>;

pub(in crate::handlers) fn handle(call: Call, mut request: OffsetCommitRequest) -> Handled {
    if !call.authorize(Operation::Read, ResourceType::Group, &request.group_id) {
        return call.answer_now(&response(&request, || ErrorCode::GROUP_AUTHORIZATION_FAILED));
    }
    if request.group_instance_id.is_some() && call.api_version < 7 {
        return call.answer_now(&response(&request, || ErrorCode::UNSUPPORTED_VERSION));
    }

    let metadata = call.broker.metadata.load();
    if call.api_version >= WITH_TOPIC_IDS {
        for topic in &mut request.topics {
            topic.name = metadata.topic_name(&topic.topic_id).cloned().unwrap_or_default();
        }
    }

    let checked = check(&call, &request, &metadata);
    if !checked.iter().any(Result::is_ok) {
        return call.answer_now(&merged_response(&request, &checked, Vec::new()));
    }

    match call.api_version {
        0 => commit_to_zookeeper(call, request, checked),
        _ => commit_to_coordinator(call, request, checked, &metadata),
    }
}

/// One result for each partition of the request in its order.
fn check(call: &Call, request: &OffsetCommitRequest, metadata: &ClusterImage) -> Vec<Checked> {
    let has_unknown_id = |name: &Str| call.api_version >= WITH_TOPIC_IDS && name.is_empty();
    let names = request.topics.iter().map(|topic| &topic.name).filter(|name| !has_unknown_id(name));
    let denied = call.denied_names(Operation::Read, ResourceType::Topic, names);
    let checked = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|p| {
            if has_unknown_id(&topic.name) {
                Err(ErrorCode::UNKNOWN_TOPIC_ID)
            } else {
                check_allowed(&denied, metadata, &topic.name, p.partition_index)
            }
        })
    });
    checked.collect()
}

/// The request's partitions whose offsets may be committed, with their topics' names.
fn accepted_partitions<'a>(
    request: &'a OffsetCommitRequest,
    checked: &'a [Checked],
) -> impl Iterator<Item = (&'a Str, &'a OffsetCommitRequestPartition)> {
    request
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|p| (&topic.name, p)))
        .zip(checked)
        .filter_map(|(partition, checked)| checked.is_ok().then_some(partition))
}

/// One code for each partition of the request: of those that may be committed the next of `codes`.
fn merged_response(
    request: &OffsetCommitRequest,
    checked: &[Checked],
    codes: Vec<ErrorCode>,
) -> OffsetCommitResponse {
    let mut checked = checked.iter();
    let mut codes = codes.into_iter();
    response(request, || match checked.next() {
        Some(Err(code)) => *code,
        _ => codes.next().unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE),
    })
}

fn commit_to_coordinator(
    call: Call,
    request: OffsetCommitRequest,
    checked: Vec<Checked>,
    checked_in: &ClusterImage,
) -> Handled {
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&merged_response(&request, &checked, Vec::new()));
    };

    let commit = CommitRequest {
        group_id: request.group_id.to_string(),
        generation: request.generation_id_or_member_epoch,
        member: identity(&request.member_id, request.group_instance_id.as_ref()),
        producer: None,
        offsets: offsets_to_commit(&request, &checked, groups.now().wall_ms),
    };

    let reply = submit_commit(&call, &groups, checked_in, commit);
    answer_when_ready(call, OFFSETS_TOPIC, reply, move |call, reply| {
        // Older versions do not have the errors of consumer groups.
        let known = |code| match code {
            ErrorCode::STALE_MEMBER_EPOCH if call.api_version < 9 => ErrorCode::UNSUPPORTED_VERSION,
            code => code,
        };
        let codes = match reply {
            Some(Reply::Commit(codes)) => codes.into_iter().map(known).collect(),
            _ => Vec::new(),
        };
        merged_response(&request, &checked, codes)
    })
}

/// Version 0 has neither members nor generations: its offsets lie in ZooKeeper
/// (`KafkaApis.commitOffsetsToZookeeper`).
fn commit_to_zookeeper(call: Call, request: OffsetCommitRequest, checked: Vec<Checked>) -> Handled {
    let Ok(client) = call.broker.zk.client() else {
        return call.answer_now(&merged_response(&request, &checked, Vec::new()));
    };

    Handled::pending(async move {
        let most = call.broker.config().offset_metadata_max_bytes;
        let most = usize::try_from(most).unwrap_or(0);
        let fits = |p: &OffsetCommitRequestPartition| {
            let metadata = p.committed_metadata.as_deref().unwrap_or_default();
            metadata.encode_utf16().count() <= most
        };
        let fitting = accepted_partitions(&request, &checked).filter(|(_, p)| fits(p));
        let offsets = fitting.map(|(topic, p)| {
            let path = consumer_offsets::path(&request.group_id, topic, p.partition_index);
            (path, p.committed_offset)
        });
        let mut set = consumer_offsets::set(&client, offsets).await.into_iter();

        let codes = accepted_partitions(&request, &checked).map(|(_, p)| {
            if fits(p) {
                match set.next() {
                    Some(Ok(())) => ErrorCode::NONE,
                    Some(Err(error)) => {
                        warn!("offset of group {}: {error}", request.group_id);
                        ErrorCode::UNKNOWN_SERVER_ERROR
                    }
                    None => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                }
            } else {
                ErrorCode::OFFSET_METADATA_TOO_LARGE
            }
        });
        let codes = codes.collect();
        call.answer(&merged_response(&request, &checked, codes))
    })
}

fn offsets_to_commit(
    request: &OffsetCommitRequest,
    checked: &[Checked],
    now_ms: i64,
) -> Vec<(TopicPartition, CommittedOffset)> {
    // Versions 2 to 4 may give a retention of their own.
    let expire_timestamp = match request.retention_time_ms {
        -1 => None,
        retention => Some(now_ms.saturating_add(retention)),
    };
    let one = |p: &OffsetCommitRequestPartition| CommittedOffset {
        offset: p.committed_offset,
        leader_epoch: p.committed_leader_epoch,
        metadata: p.committed_metadata.as_deref().unwrap_or_default().into(),
        commit_timestamp: match p.commit_timestamp {
            -1 => now_ms,
            given => given,
        },
        expire_timestamp,
    };

    let mut name: Arc<str> = "".into();
    let mut offsets = Vec::new();
    for (topic, partition) in accepted_partitions(request, checked) {
        if *name != **topic {
            name = topic.as_str().into();
        }
        let at = TopicPartition { topic: name.clone(), partition: partition.partition_index };
        offsets.push((at, one(partition)));
    }
    offsets
}

/// A response in the request's order; `code` is asked once for each partition.
fn response(
    request: &OffsetCommitRequest,
    mut code: impl FnMut() -> ErrorCode,
) -> OffsetCommitResponse {
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let partitions = topic
            .partitions
            .iter()
            .map(|p| OffsetCommitResponsePartition {
                partition_index: p.partition_index,
                error_code: code(),
                ..OffsetCommitResponsePartition::default()
            })
            .collect();

        topics.push(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions,
            ..OffsetCommitResponseTopic::default()
        });
    }
    OffsetCommitResponse { topics, ..OffsetCommitResponse::default() }
}
