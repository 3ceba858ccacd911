//! Heartbeat (Java: `KafkaApis.handleHeartbeatRequest`).

use broker_common::security::{Operation, ResourceType};
use proto::kafka::ErrorCode;
use proto::kafka::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};

use super::{group_coordinator, identity};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: HeartbeatRequest) -> Handled {
    let is_allowed = call.authorize(Operation::Read, ResourceType::Group, &request.group_id);
    let error_code = match group_coordinator(&call) {
        _ if !is_allowed => ErrorCode::GROUP_AUTHORIZATION_FAILED,
        None => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        Some(groups) => {
            let member = identity(&request.member_id, request.group_instance_id.as_ref());
            groups.with_machine(|coordinator, now| {
                coordinator.heartbeat(now, &request.group_id, &member, request.generation_id)
            })
        }
    };
    call.answer_now(&HeartbeatResponse { error_code, ..HeartbeatResponse::default() })
}
