//! LeaveGroup (Java: `KafkaApis.handleLeaveGroupRequest`): one member up to version 2, several
//! since.

use broker_common::security::{Operation, ResourceType};
use proto::kafka::ErrorCode;
use proto::kafka::messages::leave_group::{
    LeaveGroupRequest, LeaveGroupResponse, MemberIdentity, MemberResponse,
};

use super::{group_coordinator, identity};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: LeaveGroupRequest) -> Handled {
    let members = match call.api_version {
        0..=2 => vec![MemberIdentity {
            member_id: request.member_id.clone(),
            ..MemberIdentity::default()
        }],
        _ => request.members.clone(),
    };

    let is_allowed = call.authorize(Operation::Read, ResourceType::Group, &request.group_id);
    let left = match group_coordinator(&call) {
        _ if !is_allowed => Err(ErrorCode::GROUP_AUTHORIZATION_FAILED),
        None => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        Some(groups) => {
            let who: Vec<_> = members
                .iter()
                .map(|m| {
                    let reason = m.reason.as_ref().map(|r| r.to_string());
                    (identity(&m.member_id, m.group_instance_id.as_ref()), reason)
                })
                .collect();
            groups.with_machine(|coordinator, now| coordinator.leave(now, &request.group_id, &who))
        }
    };

    let response = match left {
        Err(error_code) => LeaveGroupResponse { error_code, ..LeaveGroupResponse::default() },
        Ok(codes) if call.api_version <= 2 => LeaveGroupResponse {
            error_code: codes.first().copied().unwrap_or(ErrorCode::NONE),
            ..LeaveGroupResponse::default()
        },
        Ok(codes) => LeaveGroupResponse {
            members: members
                .into_iter()
                .zip(codes)
                .map(|(member, code)| member_response(member, code))
                .collect(),
            ..LeaveGroupResponse::default()
        },
    };
    call.answer_now(&response)
}

fn member_response(member: MemberIdentity, error_code: ErrorCode) -> MemberResponse {
    MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code,
        ..MemberResponse::default()
    }
}
