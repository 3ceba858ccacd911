//! ConsumerGroupDescribe and ShareGroupDescribe (Java: `KafkaApis.handleConsumerGroupDescribe`,
//! `handleShareGroupDescribe`).

use broker_cluster::group::effect::GroupKind;
use broker_cluster::group::server_assigned::describe::{
    AnswerBudget, Description, MemberDescription,
};
use broker_cluster::group::server_assigned::requests::{Partitions, Refusal, by_topic};
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::{consumer_group_describe as consumer, share_group_describe as share};
use proto::kafka::{ErrorCode, Str};

use super::{group_coordinator, to_wire_str};
use crate::handlers::security::access::NOT_ASKED;
use crate::handlers::{Call, Handled, unique_by};

/// Needs Describe on the group, and on all topics that its members have or are about to get.
fn describe(
    call: &Call,
    group_id: &str,
    kind: GroupKind,
    metadata: &ClusterImage,
    budget: &mut AnswerBudget,
) -> Result<Description, Refusal> {
    if !call.broker.config().new_group_protocols_enable {
        return Err(ErrorCode::UNSUPPORTED_VERSION.into());
    }
    if !call.authorize(Operation::Describe, ResourceType::Group, group_id) {
        return Err(ErrorCode::GROUP_AUTHORIZATION_FAILED.into());
    }

    // Kafka 3.9's admin client then sends DescribeGroups, which accepts this id.
    if group_id.is_empty() && call.api_version == 0 {
        return Err(ErrorCode::GROUP_ID_NOT_FOUND.into());
    }

    let groups = group_coordinator(call).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let description = groups.with_machine(|coordinator, _| {
        coordinator.reserve_answer(group_id, budget)?;
        coordinator.describe_server_assigned(group_id, kind)
    })?;
    let partitions =
        description.members.iter().flat_map(|one| one.assigned.iter().chain(&one.target));
    let mut names = partitions.filter_map(|partition| metadata.topic_name(&partition.topic));
    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, names.clone());
    if names.any(|name| denied.contains(name)) {
        let message = "The group has topics that the client is not authorized to describe.";
        return Err(Refusal::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, message));
    }
    Ok(description)
}

/// Defines the handler for a module's request, and the function that builds its assignments.
macro_rules! handler {
    ($handle:ident, $module:ident, $request:ident, $response:ident, $kind:ident, $member:ident, $assignment:ident) => {
        pub(in crate::handlers) fn $handle(call: Call, request: $module::$request) -> Handled {
            let metadata = call.broker.metadata.load();
            let (kind, mut budget) = (GroupKind::$kind, AnswerBudget::SERVER_ASSIGNED);
            let one = |group_id: &Str| match describe(&call, group_id, kind, &metadata, &mut budget)
            {
                Ok(group) => $module::DescribedGroup {
                    group_id: group_id.clone(),
                    group_state: Str::from_static(group.state),
                    group_epoch: group.epoch,
                    assignment_epoch: group.target_epoch,
                    assignor_name: Str::from_static(group.assignor),
                    members: group.members.iter().map(|one| $member(one, &metadata)).collect(),
                    authorized_operations: if request.include_authorized_operations {
                        call.authorized_operations(ResourceType::Group, group_id)
                    } else {
                        NOT_ASKED
                    },
                    ..Default::default()
                },
                Err(refusal) => $module::DescribedGroup {
                    error_code: refusal.code,
                    error_message: refusal.message,
                    group_id: group_id.clone(),
                    ..Default::default()
                },
            };
            let groups = unique_by(&request.group_ids, |id| id).map(one).collect();
            call.answer_now(&$module::$response { groups, ..Default::default() })
        }

        /// Leaves out the topics that are deleted.
        fn $assignment(partitions: &Partitions, metadata: &ClusterImage) -> $module::Assignment {
            let topics = by_topic(partitions.iter().copied()).into_iter();
            let topics = topics.filter_map(|(topic_id, partitions)| {
                let topic_name = metadata.topic_name(&topic_id)?.clone();
                Some($module::TopicPartitions {
                    topic_id,
                    topic_name,
                    partitions,
                    ..Default::default()
                })
            });
            $module::Assignment { topic_partitions: topics.collect(), ..Default::default() }
        }
    };
}

handler!(
    handle_consumer,
    consumer,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    Consumer,
    consumer_member,
    consumer_assignment
);
handler!(
    handle_share,
    share,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    Share,
    share_member,
    share_assignment
);

fn consumer_member(member: &MemberDescription, metadata: &ClusterImage) -> consumer::Member {
    consumer::Member {
        member_id: to_wire_str(&member.id),
        instance_id: member.instance_id.as_deref().map(to_wire_str),
        rack_id: member.rack.as_deref().map(to_wire_str),
        member_epoch: member.epoch,
        client_id: to_wire_str(&member.client_id),
        client_host: to_wire_str(&member.client_host),
        subscribed_topic_names: member.named_topics.iter().map(|name| to_wire_str(name)).collect(),
        subscribed_topic_regex: Some(to_wire_str(&member.pattern)),
        assignment: consumer_assignment(&member.assigned, metadata),
        target_assignment: consumer_assignment(&member.target, metadata),
        member_type: i8::from(!member.is_classic),
        ..consumer::Member::default()
    }
}

fn share_member(member: &MemberDescription, metadata: &ClusterImage) -> share::Member {
    share::Member {
        member_id: to_wire_str(&member.id),
        rack_id: member.rack.as_deref().map(to_wire_str),
        member_epoch: member.epoch,
        client_id: to_wire_str(&member.client_id),
        client_host: to_wire_str(&member.client_host),
        subscribed_topic_names: member.named_topics.iter().map(|name| to_wire_str(name)).collect(),
        assignment: share_assignment(&member.assigned, metadata),
        ..share::Member::default()
    }
}
