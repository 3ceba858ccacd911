//! AddPartitionsToTxn and AddOffsetsToTxn: what a transaction writes to. Brokers send the first in batches, and ask with it
//! whether partitions are in a transaction (KIP-890). Mirrors kafka.server.KafkaApis.handleAddPartitionsToTxnRequest and
//! handleAddOffsetsToTxnRequest.

use std::sync::Arc;

use broker_cluster::txn::connections::Purpose;
use broker_cluster::txn::effect::{Producer, Reply};
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, is_internal};
use proto::kafka::ErrorCode;
use proto::kafka::messages::add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use tokio::sync::oneshot;

use super::{downgrade_fenced_error, txn_coordinator};
use crate::handlers::groups::{answer_when_ready, await_reply, group_coordinator};
use crate::handlers::records::check_allowed;
use crate::handlers::{Answer, Call, Handled};

/// From this version on requests come from brokers.
const OF_BROKERS: i16 = 4;

/// State of the answer for one transaction.
enum Asked {
    /// a code for each partition, in the request's order
    Known(Vec<ErrorCode>),
    /// one code for all of them
    Waits(oneshot::Receiver<Reply>),
    /// the producer has replaced this connection
    Late,
}

pub(in crate::handlers) fn handle(call: Call, mut request: AddPartitionsToTxnRequest) -> Handled {
    if call.api_version >= OF_BROKERS && !call.authorize_on_cluster(&[Operation::ClusterAction]) {
        return call.answer_now(&AddPartitionsToTxnResponse {
            error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ..AddPartitionsToTxnResponse::default()
        });
    }

    if call.api_version < OF_BROKERS {
        request.transactions = vec![AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            topics: request.v3_and_below_topics,
            ..AddPartitionsToTxnTransaction::default()
        }];
    }

    // in the order of the connection's requests
    let asked: Vec<_> =
        request.transactions.into_iter().map(|one| (submit_partitions(&call, &one), one)).collect();
    Handled::pending(async move {
        let mut response = AddPartitionsToTxnResponse::default();
        for (asked, transaction) in asked {
            let mut codes = match asked {
                Asked::Known(codes) => codes,
                Asked::Late => return Answer::Close,
                Asked::Waits(reply) => {
                    let code = match await_reply(&call, TRANSACTIONS_TOPIC, reply).await {
                        Some(Reply::Done(code)) => code,
                        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                    };
                    vec![code; count(&transaction.topics)]
                }
            }
            .into_iter();

            let topics = transaction.topics.iter().map(|topic| {
                let results = topic.partitions.iter().map(|&partition_index| {
                    let code = codes.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR);
                    AddPartitionsToTxnPartitionResult {
                        partition_index,
                        partition_error_code: downgrade_fenced_error(2, call.api_version, code).0,
                        ..AddPartitionsToTxnPartitionResult::default()
                    }
                });

                AddPartitionsToTxnTopicResult {
                    name: topic.name.clone(),
                    results_by_partition: results.collect(),
                    ..AddPartitionsToTxnTopicResult::default()
                }
            });

            let topics = topics.collect();
            if call.api_version < OF_BROKERS {
                response.results_by_topic_v3_and_below = topics;
            } else {
                response.results_by_transaction.push(AddPartitionsToTxnResult {
                    transactional_id: transaction.transactional_id,
                    topic_results: topics,
                    ..AddPartitionsToTxnResult::default()
                });
            }
        }
        call.answer(&response)
    })
    .into_direct()
}

fn count(topics: &[AddPartitionsToTxnTopic]) -> usize {
    topics.iter().map(|topic| topic.partitions.len()).sum()
}

fn submit_partitions(call: &Call, request: &AddPartitionsToTxnTransaction) -> Asked {
    let all = request.topics.iter().flat_map(|topic| {
        let name: Arc<str> = topic.name.as_str().into();
        topic
            .partitions
            .iter()
            .map(move |&partition| TopicPartition { topic: name.clone(), partition })
    });

    let partitions: Vec<TopicPartition> = all.collect();
    let is_of_client = call.api_version < OF_BROKERS;
    let id = &request.transactional_id;
    if is_of_client && !call.authorize(Operation::Write, ResourceType::TransactionalId, id) {
        let code = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        return Asked::Known(vec![code; partitions.len()]);
    }

    // clients write to no internal topic themselves
    let is_closed = |topic: &str| is_of_client && is_internal(topic);
    let names = request.topics.iter().map(|topic| &topic.name);
    let names = names.filter(|name| is_of_client && !is_closed(name));
    let denied = call.denied_names(Operation::Write, ResourceType::Topic, names);
    let image = call.broker.metadata.load_full();
    let check = |at: &TopicPartition| {
        if is_closed(&at.topic) {
            Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        } else {
            check_allowed(&denied, &image, &at.topic, at.partition)
        }
    };

    if !partitions.iter().all(|at| check(at).is_ok()) {
        let code = |at| check(at).err().unwrap_or(ErrorCode::OPERATION_NOT_ATTEMPTED);
        return Asked::Known(partitions.iter().map(code).collect());
    }
    let Some(coordinator) = txn_coordinator(call) else {
        return Asked::Known(vec![ErrorCode::COORDINATOR_NOT_AVAILABLE; partitions.len()]);
    };

    let id: Arc<str> = request.transactional_id.as_str().into();
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    if request.verify_only {
        let codes = coordinator
            .with_machine(|machine, _| machine.verify_partitions(&id, producer, &partitions));
        return Asked::Known(codes.unwrap_or_else(|code| vec![code; partitions.len()]));
    }

    call.note_txn_request();
    if is_of_client && !call.admit(&id, producer, Purpose::Add) {
        return Asked::Late;
    }

    Asked::Waits(coordinator.submit_request(|machine, now, token| {
        machine.add_partitions(now, token, &id, producer, partitions);
    }))
}

fn add_offsets_response(call: &Call, reply: Option<Reply>) -> AddOffsetsToTxnResponse {
    let code = match reply {
        Some(Reply::Done(code)) => code,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    };
    AddOffsetsToTxnResponse {
        error_code: downgrade_fenced_error(2, call.api_version, code),
        ..AddOffsetsToTxnResponse::default()
    }
}

/// The partition of `__consumer_offsets` that has the group's offsets enters the transaction.
pub(in crate::handlers) fn handle_offsets(call: Call, request: AddOffsetsToTxnRequest) -> Handled {
    let id = &request.transactional_id;
    let group = &request.group_id;
    if !call.authorize(Operation::Write, ResourceType::TransactionalId, id) {
        let code = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        return call.answer_now(&add_offsets_response(&call, Some(Reply::Done(code))));
    }
    if !call.authorize(Operation::Read, ResourceType::Group, group) {
        let code = ErrorCode::GROUP_AUTHORIZATION_FAILED;
        return call.answer_now(&add_offsets_response(&call, Some(Reply::Done(code))));
    }

    let partition = group_coordinator(&call).and_then(|groups| {
        let group = request.group_id.as_str();
        groups.with_machine(|machine, _| machine.partition_for(group))
    });
    let (Some(coordinator), Some(partition)) = (txn_coordinator(&call), partition) else {
        return call.answer_now(&add_offsets_response(&call, None));
    };

    let id: Arc<str> = request.transactional_id.as_str().into();
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    call.note_txn_request();
    if !call.admit(&id, producer, Purpose::Add) {
        return Handled::Close;
    }

    let offsets = vec![TopicPartition::new(OFFSETS_TOPIC, partition)];
    let reply = coordinator.submit_request(|machine, now, token| {
        machine.add_partitions(now, token, &id, producer, offsets);
    });
    answer_when_ready(call, TRANSACTIONS_TOPIC, reply, add_offsets_response).into_direct()
}
