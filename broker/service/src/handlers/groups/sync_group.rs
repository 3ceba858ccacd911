//! SyncGroup (Java: `KafkaApis.handleSyncGroupRequest`, `GroupCoordinatorAdapter.syncGroup`).

use broker_cluster::group::effect::{Reply, SyncReply, SyncRequest};
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::OFFSETS_TOPIC;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::messages::sync_group::{SyncGroupRequest, SyncGroupResponse};

use super::{answer_when_ready, group_coordinator, to_wire_str};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: SyncGroupRequest) -> Handled {
    // From version 5 on both names have to be there (KIP-559).
    let incomplete = call.api_version >= 5
        && (request.protocol_type.is_none() || request.protocol_name.is_none());
    if incomplete {
        return call
            .answer_now(&response(SyncReply::error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)));
    }
    if !call.authorize(Operation::Read, ResourceType::Group, &request.group_id) {
        return call.answer_now(&response(SyncReply::error(ErrorCode::GROUP_AUTHORIZATION_FAILED)));
    }
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&response(SyncReply::error(ErrorCode::COORDINATOR_NOT_AVAILABLE)));
    };

    let request = SyncRequest {
        group_id: request.group_id.to_string(),
        generation: request.generation_id,
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        protocol_type: request.protocol_type.map(|p| p.to_string()),
        protocol: request.protocol_name.map(|p| p.to_string()),
        assignments: request
            .assignments
            .iter()
            .map(|a| (a.member_id.to_string(), Bytes::copy_from_slice(&a.assignment)))
            .collect(),
    };

    let reply =
        groups.submit_request(|coordinator, now, token| coordinator.sync(now, token, request));
    answer_when_ready(call, OFFSETS_TOPIC, reply, |_, reply| match reply {
        Some(Reply::Sync(reply)) => response(reply),
        _ => response(SyncReply::error(ErrorCode::COORDINATOR_NOT_AVAILABLE)),
    })
}

fn response(reply: SyncReply) -> SyncGroupResponse {
    SyncGroupResponse {
        error_code: reply.error,
        protocol_type: reply.protocol_type.as_deref().map(to_wire_str),
        protocol_name: reply.protocol.as_deref().map(to_wire_str),
        assignment: reply.assignment,
        ..SyncGroupResponse::default()
    }
}
