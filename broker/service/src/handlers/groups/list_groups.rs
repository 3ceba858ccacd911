//! ListGroups (Java: `KafkaApis.handleListGroupsRequest`; filters of KIP-518 and KIP-848).

use broker_cluster::group::effect::GroupKind;
use broker_common::security::{Operation, ResourceType};
use proto::kafka::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use proto::kafka::{ErrorCode, Str};

use super::{group_coordinator, to_wire_str};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: ListGroupsRequest) -> Handled {
    let Some(groups) = group_coordinator(&call) else {
        let error_code = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        return call
            .answer_now(&ListGroupsResponse { error_code, ..ListGroupsResponse::default() });
    };

    let states: Vec<String> = request.states_filter.iter().map(|s| s.to_string()).collect();
    let (error_code, listed) = groups.with_machine(|coordinator, _| coordinator.list(&states));
    let types = &request.types_filter;
    let is_wanted = |kind: GroupKind| {
        types.is_empty() || types.iter().any(|t| t.trim().eq_ignore_ascii_case(kind.name()))
    };
    let sees_all = call.is_allowed_on_cluster(Operation::Describe);
    let is_seen =
        |group: &str| sees_all || call.may_list(Operation::Describe, ResourceType::Group, group);

    let groups = listed
        .iter()
        .filter(|g| is_wanted(g.kind) && is_seen(&g.group_id))
        .map(|g| ListedGroup {
            group_id: to_wire_str(&g.group_id),
            protocol_type: to_wire_str(&g.protocol_type),
            group_state: to_wire_str(g.state),
            group_type: Str::from_static(g.kind.name()),
            ..ListedGroup::default()
        })
        .collect();
    call.answer_now(&ListGroupsResponse { error_code, groups, ..ListGroupsResponse::default() })
}
