//! DeleteGroups (Java: `KafkaApis.handleDeleteGroupsRequest`).

use broker_cluster::group::effect::Reply;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::messages::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};
use proto::kafka::{ErrorCode, Str};

use super::{await_reply, group_coordinator};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: DeleteGroupsRequest) -> Handled {
    let Some(groups) = group_coordinator(&call) else {
        let refused = request
            .groups_names
            .into_iter()
            .map(|name| (name, ErrorCode::COORDINATOR_NOT_AVAILABLE))
            .collect();
        return call.answer_now(&response(refused));
    };

    let denied = call.denied_names(Operation::Delete, ResourceType::Group, &request.groups_names);
    let begun: Vec<_> = request
        .groups_names
        .into_iter()
        .map(|name| {
            let reply = (!denied.contains(&name)).then(|| {
                groups.submit_request(|coordinator, now, token| {
                    coordinator.delete_group(now, token, &name)
                })
            });
            (name, reply)
        })
        .collect();

    Handled::pending(async move {
        let mut results = Vec::with_capacity(begun.len());
        for (name, reply) in begun {
            let error = match reply {
                None => ErrorCode::GROUP_AUTHORIZATION_FAILED,
                Some(reply) => match await_reply(&call, OFFSETS_TOPIC, reply).await {
                    Some(Reply::Deleted(error)) => error,
                    _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                },
            };
            results.push((name, error));
        }
        call.answer(&response(results))
    })
}

fn response(results: Vec<(Str, ErrorCode)>) -> DeleteGroupsResponse {
    let one = |(group_id, error_code)| DeletableGroupResult {
        group_id,
        error_code,
        ..DeletableGroupResult::default()
    };
    DeleteGroupsResponse {
        results: results.into_iter().map(one).collect(),
        ..DeleteGroupsResponse::default()
    }
}
