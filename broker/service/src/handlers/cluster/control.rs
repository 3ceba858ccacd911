//! Requests from the controller to brokers, and from brokers to the controller. Mirrors
//! KafkaApis.handleLeaderAndIsrRequest and its sisters.

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use broker_cluster::controller::SubmittedIsrChange;
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::replication::fence::{is_for_former_run, is_for_later_epoch};
use broker_cluster::txn::BLOCK_SIZE;
use broker_common::extensions::Extension;
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use proto::kafka::messages::allocate_producer_ids::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse,
};
use proto::kafka::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionResponse, RequestPartitionData, ResponsePartitionData,
    ResponseTopicData,
};
use proto::kafka::messages::controlled_shutdown::{
    ControlledShutdownRequest, ControlledShutdownResponse, RemainingPartition,
};
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use proto::kafka::messages::stop_replica::{StopReplicaRequest, StopReplicaResponse};
use proto::kafka::messages::update_metadata::{UpdateMetadataRequest, UpdateMetadataResponse};
use proto::kafka::{ErrorCode, Message, Str, Uuid};
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::handlers::{Answer, Call, Handled};
use crate::service::recovery::deleted_topics::stop_replicas;

/// Refuses a request that is not for this broker's present registration, which is known once it has registered. `with_code`
/// builds a response with an error.
async fn refuse_other_epoch<M: Message>(
    call: &Call,
    broker_epoch: i64,
    with_code: impl FnOnce(ErrorCode) -> M,
) -> Option<Answer> {
    call.broker.cluster.registered.wait().await;
    let current = call.broker.cluster.epoch();

    // The controller repeats what the former run has not answered, and this one would lead with what a power cut has left.
    if is_for_former_run(BrokerEpoch(broker_epoch), current) {
        warn!("{} with broker epoch {broker_epoch} ignored, now {current}", call.api_key);
        return Some(call.answer(&with_code(ErrorCode::STALE_BROKER_EPOCH)));
    }

    // Apache's controller never repeats a request that has got an answer.
    if is_for_later_epoch(BrokerEpoch(broker_epoch), current) {
        if call.broker.logged.later_epoch.swap(broker_epoch, Ordering::AcqRel) != broker_epoch {
            info!(
                "The controller has sent {} for broker epoch {broker_epoch}, and this broker has {current}. It closes the \
                 connection, so that the controller looks for the right broker again",
                call.api_key
            );
        }
        return Some(Answer::Close);
    }
    None
}

pub(in crate::handlers) fn leader_and_isr(call: Call, request: LeaderAndIsrRequest) -> Handled {
    Handled::pending(async move {
        let with_code = |error_code| LeaderAndIsrResponse { error_code, ..Default::default() };
        if let Some(refusal) = refuse_other_epoch(&call, request.broker_epoch, with_code).await {
            return refusal;
        }

        let mut response = call.broker.roles.apply_leader_and_isr(&request).await;
        if call.api_version < 5 {
            let topics = std::mem::take(&mut response.topics);
            response
                .partition_errors
                .extend(topics.into_iter().flat_map(|topic| topic.partition_errors));
        }
        call.answer(&response)
    })
}

pub(in crate::handlers) fn update_metadata(call: Call, request: UpdateMetadataRequest) -> Handled {
    Handled::pending(async move {
        let with_code = |error_code| UpdateMetadataResponse { error_code, ..Default::default() };
        if let Some(refusal) = refuse_other_epoch(&call, request.broker_epoch, with_code).await {
            return refusal;
        }
        call.answer(&call.broker.roles.update_metadata(&request).await)
    })
}

pub(in crate::handlers) fn stop_replica(call: Call, request: StopReplicaRequest) -> Handled {
    Handled::pending(async move {
        let with_code = |error_code| StopReplicaResponse { error_code, ..Default::default() };
        if let Some(refusal) = refuse_other_epoch(&call, request.broker_epoch, with_code).await {
            return refusal;
        }
        let response = stop_replicas(&call.broker.recovery, &request).await;
        call.answer(&response)
    })
}

/// Asks the controller in this broker, if it is here.
pub(in crate::handlers) async fn ask_controller<T>(
    call: &Call,
    command: impl FnOnce(oneshot::Sender<Result<T, ErrorCode>>) -> ControllerRequest,
) -> Result<T, ErrorCode> {
    // an unregistered broker processes no commands, and is not the controller
    if call.broker.zk.client().is_err() {
        return Err(ErrorCode::NOT_CONTROLLER);
    }
    let (answer, answered) = oneshot::channel();
    let _ = call.broker.cluster.membership.send(command(answer)).await;
    answered.await.unwrap_or(Err(ErrorCode::NOT_CONTROLLER))
}

pub(in crate::handlers) fn controlled_shutdown(
    call: Call,
    request: ControlledShutdownRequest,
) -> Handled {
    Handled::pending(async move {
        let remaining = ask_controller(&call, |answer| ControllerRequest::ControlledShutdown {
            broker: BrokerId(request.broker_id),
            broker_epoch: BrokerEpoch(request.broker_epoch),
            answer,
        });
        let mut response = ControlledShutdownResponse::default();
        match remaining.await {
            Ok(remaining) => {
                let partitions = remaining.iter().map(|tp| RemainingPartition {
                    topic_name: Str::from(&*tp.topic),
                    partition_index: tp.partition,
                    ..RemainingPartition::default()
                });
                response.remaining_partitions = partitions.collect();
            }
            Err(error_code) => response.error_code = error_code,
        }
        call.answer(&response)
    })
}

pub(in crate::handlers) fn allocate_producer_ids(
    call: Call,
    request: AllocateProducerIdsRequest,
) -> Handled {
    Handled::pending(async move {
        let block = ask_controller(&call, |answer| ControllerRequest::ProducerIds {
            broker: BrokerId(request.broker_id),
            broker_epoch: BrokerEpoch(request.broker_epoch),
            answer,
        });
        let mut response = AllocateProducerIdsResponse::default();
        match block.await {
            Ok(block) => {
                response.producer_id_start = *block.start();
                response.producer_id_len = i32::try_from(BLOCK_SIZE).unwrap_or(i32::MAX);
            }
            Err(error_code) => response.error_code = error_code,
        }
        call.answer(&response)
    })
}

/// Names of the topics with these ids. A new controller knows topics that its broker has not received yet, and a leader does
/// not ask again about an unknown topic.
async fn resolve_topic_names(call: &Call, mut ids: Vec<Uuid>) -> HashMap<Uuid, Str> {
    let mut names = HashMap::new();
    {
        let image = call.broker.metadata.load();
        ids.retain(|id| {
            let name = image.topic_name(id);
            names.extend(name.map(|name| (*id, name.clone())));
            name.is_none()
        });
    }

    if !ids.is_empty() {
        let found = ask_controller(call, |answer| ControllerRequest::TopicNames { ids, answer });
        names.extend(found.await.unwrap_or_default());
    }
    names
}

/// A leader wants other replicas in sync. From version 2 on topics have ids alone.
pub(in crate::handlers) fn alter_partition(call: Call, request: AlterPartitionRequest) -> Handled {
    Handled::pending(async move {
        let mut response = AlterPartitionResponse::default();
        let mut proposals = Vec::new();

        // where the answer to each proposal goes
        let mut places = Vec::new();
        let ids = request.topics.iter().map(|topic| topic.topic_id);
        let names = match call.api_version {
            0..=1 => HashMap::new(),
            _ => resolve_topic_names(&call, ids.collect()).await,
        };

        for topic in request.topics {
            let known = match call.api_version {
                0..=1 => Some(topic.topic_name.clone()),
                _ => names.get(&topic.topic_id).cloned(),
            };
            let mut partitions = Vec::new();
            for partition in topic.partitions {
                let mut answer = ResponsePartitionData {
                    partition_index: partition.partition_index,
                    ..ResponsePartitionData::default()
                };
                match &known {
                    Some(name) => {
                        proposals.push(parse_isr_change(name, partition, call.api_version));
                        places.push((response.topics.len(), partitions.len()));
                    }
                    None => answer.error_code = ErrorCode::UNKNOWN_TOPIC_ID,
                }
                partitions.push(answer);
            }

            response.topics.push(ResponseTopicData {
                topic_name: topic.topic_name,
                topic_id: topic.topic_id,
                partitions,
                ..ResponseTopicData::default()
            });
        }

        let answers = ask_controller(&call, |answer| ControllerRequest::ChangeIsr {
            leader: BrokerId(request.broker_id),
            broker_epoch: BrokerEpoch(request.broker_epoch),
            proposals,
            answer,
        });

        // Kafka 2.7 retries after an error of the whole request, but never after one of a partition.
        let answers = answers.await.and_then(|answers| {
            let is_replaced = answers.contains(&Err(ErrorCode::NOT_CONTROLLER));
            if is_replaced && call.api_version == 0 {
                Err(ErrorCode::NOT_CONTROLLER)
            } else {
                Ok(answers)
            }
        });

        match answers {
            Ok(answers) => {
                for ((topic, partition), answer) in places.into_iter().zip(answers) {
                    let place = &mut response.topics[topic].partitions[partition];
                    match answer {
                        Ok((state, version)) => {
                            place.leader_id = state.leader.get();
                            place.leader_epoch = state.leader_epoch.get();
                            place.isr = BrokerId::numbers(&state.isr);
                            place.leader_recovery_state = state.recovery;
                            place.partition_epoch = version.get();
                            place.unknown_tags =
                                Extension::ConfirmedEligible.to_flag(state.eligible.is_some());
                        }
                        Err(ErrorCode::INELIGIBLE_REPLICA) if call.api_version < 2 => {
                            place.error_code = ErrorCode::OPERATION_NOT_ATTEMPTED;
                        }
                        Err(ErrorCode::NEW_LEADER_ELECTED) if call.api_version < 2 => {
                            place.error_code = ErrorCode::FENCED_LEADER_EPOCH;
                        }
                        Err(code) => place.error_code = code,
                    }
                }
            }
            Err(error_code) => {
                response.topics.clear();
                response.error_code = error_code;
            }
        }
        call.answer(&response)
    })
}

fn parse_isr_change(
    topic: &str,
    partition: RequestPartitionData,
    api_version: i16,
) -> SubmittedIsrChange {
    let with_epochs = &partition.new_isr_with_epochs;
    let mut isr = partition.new_isr;
    isr.extend(with_epochs.iter().map(|replica| replica.broker_id));
    let isr_epochs = with_epochs.iter().map(|replica| BrokerEpoch(replica.broker_epoch));
    SubmittedIsrChange {
        tp: TopicPartition::new(topic, partition.partition_index),
        leader_epoch: LeaderEpoch(partition.leader_epoch),
        isr: BrokerId::list(&isr),
        isr_epochs: isr_epochs.collect(),
        recovery: partition.leader_recovery_state,
        version: PartitionEpoch(partition.partition_epoch),
        keeps_refused: api_version == 0,
    }
}
