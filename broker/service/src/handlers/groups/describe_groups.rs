//! DescribeGroups (Java: `KafkaApis.handleDescribeGroupsRequest`).

use broker_cluster::group::effect::{DescribedMember, GroupDescription, GroupKind};
use broker_cluster::group::server_assigned::describe::AnswerBudget;
use broker_common::security::{Operation, ResourceType};
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use proto::kafka::internal::from_versioned;
use proto::kafka::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use proto::kafka::{ErrorCode, Str};

use super::{group_coordinator, to_wire_str};
use crate::handlers::{Call, Handled, unique_by};

pub(in crate::handlers) fn handle(call: Call, request: DescribeGroupsRequest) -> Handled {
    let coordinator = group_coordinator(&call);
    let failed = |error| GroupDescription {
        error,
        state: "",
        protocol_type: "".into(),
        protocol: "".into(),
        members: Vec::new(),
    };

    let mut budget = AnswerBudget::CLASSIC;
    let one = |group_id: &Str| {
        let is_allowed = call.authorize(Operation::Describe, ResourceType::Group, group_id);
        let description = match &coordinator {
            _ if !is_allowed => failed(ErrorCode::GROUP_AUTHORIZATION_FAILED),
            Some(groups) => {
                let (description, is_guarded) = groups.with_machine(|coordinator, _| {
                    if let Err(refusal) = coordinator.reserve_answer(group_id, &mut budget) {
                        return (failed(refusal.code), false);
                    }
                    let is_of = |kind| coordinator.describe_server_assigned(group_id, kind).is_ok();
                    let is_guarded = call.broker.access.acls.is_some()
                        && (is_of(GroupKind::Consumer) || is_of(GroupKind::Share));
                    (coordinator.describe(group_id), is_guarded)
                });

                let mut members = description.members.iter();
                if is_guarded && !members.all(|member| may_describe_topics(&call, member)) {
                    failed(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
                } else {
                    description
                }
            }
            None => failed(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };

        let mut group = described_group(group_id, description);
        if request.include_authorized_operations && group.error_code == ErrorCode::NONE {
            group.authorized_operations = call.authorized_operations(ResourceType::Group, group_id);
        }
        group
    };
    let groups = unique_by(&request.groups, |id| id).map(one).collect();
    call.answer_now(&DescribeGroupsResponse { groups, ..DescribeGroupsResponse::default() })
}

/// Whether the client may describe each topic that the answer names for a member. Consumer groups and share groups need
/// that, as with their own requests. Classic groups do not, as in Java.
fn may_describe_topics(call: &Call, member: &DescribedMember) -> bool {
    let subscription = from_versioned::<ConsumerProtocolSubscription>(&member.metadata);
    let assignment = from_versioned::<ConsumerProtocolAssignment>(&member.assignment);
    let (Ok(subscription), Ok(assignment)) = (subscription, assignment) else {
        return false;
    };
    let assigned = assignment.assigned_partitions.iter().map(|one| &one.topic);
    let mut names = subscription.topics.iter().chain(assigned);
    let denied = call.denied_names(Operation::Describe, ResourceType::Topic, names.clone());
    !names.any(|name| denied.contains(name))
}

fn described_group(group_id: &Str, description: GroupDescription) -> DescribedGroup {
    let member = |m: DescribedMember| DescribedGroupMember {
        member_id: to_wire_str(&m.member_id),
        group_instance_id: m.group_instance_id.as_deref().map(to_wire_str),
        client_id: to_wire_str(&m.client_id),
        client_host: to_wire_str(&m.client_host),
        member_metadata: m.metadata,
        member_assignment: m.assignment,
        ..DescribedGroupMember::default()
    };

    DescribedGroup {
        error_code: description.error,
        group_id: group_id.clone(),
        group_state: to_wire_str(description.state),
        protocol_type: to_wire_str(&description.protocol_type),
        protocol_data: to_wire_str(&description.protocol),
        members: description.members.into_iter().map(member).collect(),
        ..DescribedGroup::default()
    }
}
