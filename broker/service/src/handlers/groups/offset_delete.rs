//! OffsetDelete (Java: `KafkaApis.handleOffsetDeleteRequest`, KIP-496).

use broker_cluster::group::effect::Reply;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};

use super::{answer_when_ready, group_coordinator};
use crate::handlers::records::check_allowed;
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: OffsetDeleteRequest) -> Handled {
    let failed =
        |error_code| OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() };
    if !call.authorize(Operation::Delete, ResourceType::Group, &request.group_id) {
        return call.answer_now(&failed(ErrorCode::GROUP_AUTHORIZATION_FAILED));
    }
    let Some(groups) = group_coordinator(&call) else {
        return call.answer_now(&failed(ErrorCode::COORDINATOR_NOT_AVAILABLE));
    };

    let names = request.topics.iter().map(|topic| &topic.name);
    let denied = call.denied_names(Operation::Read, ResourceType::Topic, names);
    let metadata = call.broker.metadata.load_full();
    let all: Vec<TopicPartition> = request
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| TopicPartition::new(&t.name, p.partition_index)))
        .collect();
    let checked: Vec<Result<(), ErrorCode>> =
        all.iter().map(|at| check_allowed(&denied, &metadata, &at.topic, at.partition)).collect();
    let deletable: Vec<TopicPartition> = all
        .iter()
        .zip(&checked)
        .filter(|(_, checked)| checked.is_ok())
        .map(|(at, _)| at.clone())
        .collect();

    let mut codes = Vec::new();
    let reply = groups.submit_request(|coordinator, now, token| {
        codes = coordinator.delete_offsets(now, token, &request.group_id, &deletable);
    });
    answer_when_ready(call, OFFSETS_TOPIC, reply, move |_, reply| {
        let group_error = match reply {
            Some(Reply::Deleted(error)) => error,
            _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        };
        if group_error != ErrorCode::NONE {
            return failed(group_error);
        }

        let mut codes = codes.into_iter();
        let mut checked = checked.into_iter();
        let topics = request.topics.iter().map(|topic| OffsetDeleteResponseTopic {
            name: topic.name.clone(),
            partitions: topic
                .partitions
                .iter()
                .map(|p| OffsetDeleteResponsePartition {
                    partition_index: p.partition_index,
                    error_code: match checked.next() {
                        Some(Err(code)) => code,
                        _ => codes.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR),
                    },
                    ..OffsetDeleteResponsePartition::default()
                })
                .collect(),
            ..OffsetDeleteResponseTopic::default()
        });
        OffsetDeleteResponse { topics: topics.collect(), ..OffsetDeleteResponse::default() }
    })
}
