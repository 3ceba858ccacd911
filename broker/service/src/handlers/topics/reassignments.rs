//! AlterPartitionReassignments and ListPartitionReassignments: both are the controller's. Mirrors
//! KafkaApis.handleAlterPartitionReassignmentsRequest and handleListPartitionReassignmentsRequest.

use std::collections::BTreeSet;

use broker_cluster::controller::request::ControllerRequest;
use broker_common::extensions::Extension;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::{ZkAccess, ZkError, access, paths};
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use proto::kafka::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use proto::kafka::{ErrorCode, Str};
use proto_runtime::join_bounded::try_join_bounded;

use crate::handlers::cluster::control::ask_controller;
use crate::handlers::{Call, Handled, topics, unique_by};

pub(in crate::handlers) fn alter(
    call: Call,
    request: AlterPartitionReassignmentsRequest,
) -> Handled {
    Handled::pending(async move {
        let mut response = AlterPartitionReassignmentsResponse {
            error_message: Some(Str::EMPTY),
            ..AlterPartitionReassignmentsResponse::default()
        };
        let mut requests = Vec::new();
        for topic in unique_by(&request.topics, |topic| &topic.name) {
            for partition in unique_by(&topic.partitions, |partition| partition.partition_index) {
                let tp = TopicPartition::new(&topic.name, partition.partition_index);
                requests.push((tp, partition.replicas.as_deref().map(BrokerId::list)));
            }
        }

        let partitions: Vec<TopicPartition> = requests.iter().map(|(tp, _)| tp.clone()).collect();
        let answers =
            ask_controller(&call, |answer| ControllerRequest::Reassign { requests, answer }).await;
        match answers {
            Err(code) => response.error_code = code,
            Ok(answers) => {
                for (tp, answer) in partitions.iter().zip(answers) {
                    let outcome = answer.err().unwrap_or(ErrorCode::NONE.into());
                    let partition = ReassignablePartitionResponse {
                        partition_index: tp.partition,
                        error_code: outcome.code,
                        error_message: outcome.message,
                        ..ReassignablePartitionResponse::default()
                    };

                    match response.responses.last_mut() {
                        Some(last) if *last.name == *tp.topic => last.partitions.push(partition),
                        _ => response.responses.push(ReassignableTopicResponse {
                            name: Str::from(&*tp.topic),
                            partitions: vec![partition],
                            ..ReassignableTopicResponse::default()
                        }),
                    }
                }
            }
        }
        call.answer(&response)
    })
}

pub(in crate::handlers) fn list(call: Call, request: ListPartitionReassignmentsRequest) -> Handled {
    Handled::pending(async move {
        let mut response = ListPartitionReassignmentsResponse {
            error_message: Some(Str::EMPTY),
            ..ListPartitionReassignmentsResponse::default()
        };
        if Extension::Deletions.read(&request.unknown_tags).is_some() {
            match describe_deletions(&call.broker.zk).await {
                Ok(lines) => response.unknown_tags = Extension::Deletions.to_tags(&lines),
                Err(error) => {
                    let refusal = topics::zk_refusal(&error);
                    response.error_code = refusal.code;
                    response.error_message = refusal.message;
                    return call.answer(&response);
                }
            }
        }

        let wanted = request.topics.as_ref().map(|topics| {
            let all = topics.iter().flat_map(|topic| {
                topic.partition_indexes.iter().map(|index| TopicPartition::new(&topic.name, *index))
            });
            let all: Vec<TopicPartition> = all.collect();
            unique_by(&all, |tp| tp).cloned().collect()
        });

        match ask_controller(&call, |answer| ControllerRequest::Reassignments { wanted, answer })
            .await
        {
            Err(code) => response.error_code = code,
            Ok(under_way) => {
                for (tp, assignment) in under_way {
                    let partition = OngoingPartitionReassignment {
                        partition_index: tp.partition,
                        replicas: BrokerId::numbers(&assignment.replicas),
                        adding_replicas: BrokerId::numbers(&assignment.adding),
                        removing_replicas: BrokerId::numbers(&assignment.removing),
                        ..OngoingPartitionReassignment::default()
                    };

                    match response.topics.last_mut() {
                        Some(last) if *last.name == *tp.topic => last.partitions.push(partition),
                        _ => response.topics.push(OngoingTopicReassignment {
                            name: Str::from(&*tp.topic),
                            partitions: vec![partition],
                            ..OngoingTopicReassignment::default()
                        }),
                    }
                }
            }
        }
        call.answer(&response)
    })
}

/// Returns the lines of [`Extension::Deletions`]. The metadata no longer has these topics.
async fn describe_deletions(zk: &ZkAccess) -> Result<Vec<String>, ZkError> {
    let names = access::children(&zk.client()?, paths::DELETE_TOPICS, false).await?;
    let topics = try_join_bounded(names.iter().map(|name| zk.read_topic(name)).collect()).await?;

    let mut lines = Vec::new();
    for (name, topic) in names.into_iter().zip(topics) {
        if let Some((topic, _)) = topic {
            let ids: BTreeSet<i32> =
                topic.partitions.into_values().flat_map(|one| one.replicas).collect();
            lines.push(ids.iter().fold(name, |line, id| format!("{line} {id}")));
        }
    }
    Ok(lines)
}
