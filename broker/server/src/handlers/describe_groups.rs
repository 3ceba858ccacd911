//! DescribeGroups (Java: `KafkaApis.handleDescribeGroupsRequest`).

use broker_common::security::{Operation, ResourceType};
use proto::kafka::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};
use proto::kafka::{ErrorCode, Str};

use super::groups::{group_coordinator, to_wire_str};
use super::{Call, Handled, unique_by};
use crate::group::effect::{DescribedMember, GroupDescription};

pub(super) fn handle(call: Call, request: DescribeGroupsRequest) -> Handled {
    let coordinator = group_coordinator(&call);
    let failed = |error| GroupDescription {
        error,
        state: "",
        protocol_type: "".into(),
        protocol: "".into(),
        members: Vec::new(),
    };
    let one = |group_id: &Str| {
        let is_allowed = call.authorize(Operation::Describe, ResourceType::Group, group_id);
        let description = match &coordinator {
            _ if !is_allowed => failed(ErrorCode::GROUP_AUTHORIZATION_FAILED),
            Some(groups) => groups.with_machine(|coordinator, _| coordinator.describe(group_id)),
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
