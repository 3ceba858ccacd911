//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (Java: `KafkaApis`,
//! `GroupCoordinatorService`).

use std::collections::{BTreeMap, BTreeSet};

use broker_cluster::group::effect::Reply;
use broker_common::config::group::GroupProtocol;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_common::share_format::ShareState;
use broker_storage::metadata::{ClusterImage, OFFSETS_TOPIC};
use proto::kafka::messages::alter_share_group_offsets::{
    self as alter, AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
};
use proto::kafka::messages::delete_share_group_offsets::{
    self as delete, DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
};
use proto::kafka::messages::describe_share_group_offsets::{
    self as describe, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use proto::kafka::{ErrorCode, Str, Uuid};

use crate::handlers::groups::{answer_when_ready, await_reply, group_coordinator};
use crate::handlers::records::check_allowed;
use crate::handlers::{Call, Handled, unique_by};
use crate::service::cluster::end_offsets::fetch_end_offsets;

/// Bytes of one append: half of the default of `max.message.bytes`.
const MAX_RESET_BYTES: usize = 512 << 10;
/// A record of a start offset, without the names of its group and its topic.
const RESET_RECORD_BYTES: usize = 400;

/// Returns the message for an error of a whole group.
fn explain(code: ErrorCode, group: &str) -> Option<Str> {
    let text = match code {
        ErrorCode::GROUP_ID_NOT_FOUND => format!("Group {group} is not a share group."),
        ErrorCode::NON_EMPTY_GROUP => format!("Share group {group} has members. Stop them first."),
        _ => return None,
    };
    Some(text.as_str().into())
}

fn reply_code(reply: Option<Reply>) -> ErrorCode {
    match reply {
        Some(Reply::ShareStates(code)) => code,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    }
}

pub(in crate::handlers) fn describe(
    call: Call,
    request: DescribeShareGroupOffsetsRequest,
) -> Handled {
    let image = call.broker.metadata.load_full();
    let describe_one = |asked: &describe::RequestGroup| {
        let (topics, error_code) = match describe_group(&call, &image, asked) {
            Ok(topics) => (topics, ErrorCode::NONE),
            Err(code) => (Vec::new(), code),
        };
        describe::ResponseGroup {
            group_id: asked.group_id.clone(),
            topics,
            error_code,
            ..Default::default()
        }
    };

    let groups = unique_by(&request.groups, |group| &group.group_id);
    let mut response = DescribeShareGroupOffsetsResponse {
        groups: groups.map(describe_one).collect(),
        ..Default::default()
    };
    if call.api_version == 0 {
        return call.answer_now(&response);
    }

    Handled::pending(async move {
        let wanted = started_partitions(&mut response).map(|(at, _)| at);
        let wanted = wanted.collect();
        let connections = &call.broker.coordinators.shares().connections;
        let ends = fetch_end_offsets(&call.broker.cluster, connections, wanted).await;
        for (at, one) in started_partitions(&mut response) {
            let lag = |end: &i64| (end.saturating_sub(one.start_offset) - one.lag).max(0);
            one.lag = ends.get(&at).map_or(-1, lag);
        }
        call.answer(&response)
    })
}

fn started_partitions(
    response: &mut DescribeShareGroupOffsetsResponse,
) -> impl Iterator<Item = (TopicPartition, &mut describe::ResponsePartition)> {
    let topics = response.groups.iter_mut().flat_map(|one| &mut one.topics);
    topics.flat_map(|topic| {
        let name = &topic.topic_name;
        let started = topic.partitions.iter_mut().filter(|one| one.start_offset >= 0);
        started.map(move |one| (TopicPartition::new(name, one.partition_index), one))
    })
}

/// The field `lag` of a partition with a start offset has the number of later offsets that have ended.
fn describe_group(
    call: &Call,
    image: &ClusterImage,
    asked: &describe::RequestGroup,
) -> Result<Vec<describe::ResponseTopic>, ErrorCode> {
    if !call.authorize(Operation::Describe, ResourceType::Group, &asked.group_id) {
        return Err(ErrorCode::GROUP_AUTHORIZATION_FAILED);
    }

    let groups = group_coordinator(call).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let states = groups.with_machine(|coordinator, _| {
        coordinator.describe_share_states(&asked.group_id, |name| image.topic_id(name))
    })?;
    let states: BTreeMap<_, _> =
        states.into_iter().map(|(at, by, state)| (at, (by, state))).collect();
    let mut wanted: BTreeMap<Str, BTreeSet<i32>> = BTreeMap::new();
    for topic in asked.topics.iter().flatten() {
        let partitions = wanted.entry(topic.topic_name.clone()).or_default();
        partitions.extend(&topic.partitions);
    }

    if asked.topics.is_none() {
        for at in states.keys() {
            let partitions = wanted.entry((&*at.topic).into()).or_default();
            partitions.insert(at.partition);
        }
        wanted.retain(|name, _| {
            image.topic(name).is_some()
                && call.may_list(Operation::Describe, ResourceType::Topic, name)
        });
    }

    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, wanted.keys());
    let absent = (LeaderEpoch(0), ShareState::WITHOUT_START);
    let topic = |(name, partitions): (&Str, &BTreeSet<i32>)| {
        let is_denied = denied.contains(name);
        let partition = |&partition_index: &i32| {
            let found = states.get(&TopicPartition::new(name, partition_index));
            let (leader_epoch, state) = if is_denied { &absent } else { found.unwrap_or(&absent) };
            describe::ResponsePartition {
                partition_index,
                start_offset: state.start_offset,
                leader_epoch: leader_epoch.get().max(0),
                lag: match state.start_offset {
                    0.. => state.ended_count(),
                    _ => -1,
                },
                error_code: if is_denied {
                    ErrorCode::TOPIC_AUTHORIZATION_FAILED
                } else {
                    ErrorCode::NONE
                },
                ..Default::default()
            }
        };

        describe::ResponseTopic {
            topic_name: name.clone(),
            topic_id: visible_id(image, name, is_denied),
            partitions: partitions.iter().map(partition).collect(),
            ..Default::default()
        }
    };
    Ok(wanted.iter().map(topic).collect())
}

fn visible_id(image: &ClusterImage, topic: &str, is_denied: bool) -> Uuid {
    if is_denied { Uuid::ZERO } else { image.topic_id(topic) }
}

pub(in crate::handlers) fn alter(call: Call, request: AlterShareGroupOffsetsRequest) -> Handled {
    let refusal = |error_code, error_message| AlterShareGroupOffsetsResponse {
        error_code,
        error_message,
        ..Default::default()
    };
    let group = request.group_id;
    if !call.authorize(Operation::Read, ResourceType::Group, &group) {
        return call.answer_now(&refusal(ErrorCode::GROUP_AUTHORIZATION_FAILED, None));
    }

    // the request may create the group
    if let Some(why) = call.broker.settings.refusal_of(GroupProtocol::Share) {
        let why = Some(why.as_str().into());
        return call.answer_now(&refusal(ErrorCode::UNSUPPORTED_VERSION, why));
    }
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&refusal(ErrorCode::COORDINATOR_NOT_AVAILABLE, None));
    };

    let image = call.broker.metadata.load_full();
    let names = request.topics.iter().map(|topic| &topic.topic_name);
    let denied = call.denied_names(Operation::Read, ResourceType::Topic, names);
    let mut offsets = BTreeMap::new();
    let mut response = refusal(ErrorCode::NONE, None);
    for topic in &request.topics {
        let name = &topic.topic_name;
        let partition = |one: &alter::RequestPartition| {
            let error_code = match check_allowed(&denied, &image, name, one.partition_index) {
                Err(code) => code,
                // -1 leaves the start to `share.auto.offset.reset`
                Ok(()) if one.start_offset < -1 => ErrorCode::INVALID_REQUEST,
                Ok(()) => {
                    let at = TopicPartition::new(name, one.partition_index);
                    offsets.insert(at, (image.topic_id(name), one.start_offset));
                    ErrorCode::NONE
                }
            };

            alter::ResponsePartition {
                partition_index: one.partition_index,
                error_code,
                ..Default::default()
            }
        };

        response.responses.push(alter::ResponseTopic {
            topic_name: name.clone(),
            topic_id: visible_id(&image, name, denied.contains(name)),
            partitions: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });
    }

    let offsets: Vec<_> = offsets.into_iter().map(|(at, (id, start))| (at, id, start)).collect();
    let count = (MAX_RESET_BYTES / (RESET_RECORD_BYTES + group.len())).max(1);
    // a request without a valid partition still learns the errors of its group
    let parts = offsets.chunks(count);
    let parts = parts.chain(offsets.is_empty().then_some(&offsets[..]));
    let submit = |part| {
        groups.submit_request(|coordinator, now, token| {
            coordinator.reset_share_states(now, token, &group, part);
        })
    };
    let replies: Vec<_> = parts.map(submit).collect();

    Handled::pending(async move {
        for reply in replies {
            let code = reply_code(await_reply(&call, OFFSETS_TOPIC, reply).await);
            if code.is_some() {
                return call.answer(&refusal(code, explain(code, &group)));
            }
        }
        call.answer(&response)
    })
}

pub(in crate::handlers) fn delete(call: Call, request: DeleteShareGroupOffsetsRequest) -> Handled {
    let group = request.group_id;
    let refusal = |error_code, group: &str| DeleteShareGroupOffsetsResponse {
        error_code,
        error_message: explain(error_code, group),
        ..Default::default()
    };
    if !call.authorize(Operation::Delete, ResourceType::Group, &group) {
        return call.answer_now(&refusal(ErrorCode::GROUP_AUTHORIZATION_FAILED, &group));
    }
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&refusal(ErrorCode::COORDINATOR_NOT_AVAILABLE, &group));
    };

    let topics = unique_by(&request.topics, |topic| &topic.topic_name);
    let names: Vec<&Str> = topics.map(|topic| &topic.topic_name).collect();
    let denied = call.denied_names(Operation::Read, ResourceType::Topic, names.iter().copied());
    let allowed = names.iter().filter(|name| !denied.contains(name));
    let allowed: Vec<&str> = allowed.map(|name| name.as_str()).collect();
    let mut had_offsets = Vec::new();
    let reply = groups.submit_request(|coordinator, now, token| {
        had_offsets = coordinator.delete_share_states(now, token, &group, &allowed);
    });
    let image = call.broker.metadata.load_full();
    let mut had_offsets = had_offsets.into_iter();

    let topic = |name: &Str| {
        let is_denied = denied.contains(name);
        let (error_code, message) = if is_denied {
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, None)
        } else if had_offsets.next() == Some(true) {
            (ErrorCode::NONE, None)
        } else {
            let exists = image.topic(name).is_some();
            let why = exists.then_some("There is no offset information to delete.");
            (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why)
        };

        delete::ResponseTopic {
            topic_name: name.clone(),
            topic_id: visible_id(&image, name, is_denied),
            error_code,
            error_message: message.map(Str::from),
            ..Default::default()
        }
    };

    let response = DeleteShareGroupOffsetsResponse {
        responses: names.into_iter().map(topic).collect(),
        ..Default::default()
    };
    answer_when_ready(call, OFFSETS_TOPIC, reply, move |_, reply| match reply_code(reply) {
        ErrorCode::NONE => response,
        code => refusal(code, &group),
    })
}
