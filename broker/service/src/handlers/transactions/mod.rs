//! Common parts of the handlers of transactions: what a write needs to belong to one; DescribeTransactions and
//! ListTransactions. Mirrors the handlers of these names in kafka.server.KafkaApis.

pub(super) mod add_partitions_to_txn;
pub(super) mod describe_producers;
pub(super) mod end_txn;
pub(super) mod init_producer_id;
pub(super) mod late_requests;
pub(super) mod txn_offset_commit;
pub(super) mod write_txn_markers;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_cluster::txn::Transactions;
use broker_cluster::txn::connections::Purpose;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_cluster::txn::effect::{Description, Filter, Producer};
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::log::ProducerTxnStatus;
use broker_storage::metadata::TRANSACTIONS_TOPIC;
use broker_storage::shard::{AppendCondition, AppendItem};
use proto::kafka::messages::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData, TransactionState,
};
use proto::kafka::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState as Listed,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::records::BatchHeader;

use super::{Call, Handled, unique_by};
use crate::service::{self, Broker};

/// The coordinator; `None` while the broker starts or stops, or may have been replaced.
pub(super) fn txn_coordinator(call: &Call) -> Option<Arc<Transactions>> {
    let transactions = call.broker.coordinators.transactions.get()?;
    call.broker.leadership.may_coordinate(TRANSACTIONS_TOPIC).then(|| transactions.clone())
}

/// Clients that are older than PRODUCER_FENCED get the code that it was before.
pub(super) fn downgrade_fenced_error(since: i16, version: i16, code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::PRODUCER_FENCED if version < since => ErrorCode::INVALID_PRODUCER_EPOCH,
        code => code,
    }
}

/// Partitions by their topics, as messages have them.
pub(super) fn group_by_topic(partitions: Vec<TopicPartition>) -> BTreeMap<Arc<str>, Vec<i32>> {
    let mut topics: BTreeMap<Arc<str>, Vec<i32>> = BTreeMap::new();
    for at in partitions {
        topics.entry(at.topic).or_default().push(at.partition);
    }
    topics
}

fn producer_of(item: &AppendItem) -> Option<Producer> {
    let header = BatchHeader::parse(&item.records).ok()??;
    header
        .is_transactional()
        .then_some(Producer { id: header.producer_id, epoch: header.producer_epoch })
}

/// Whether records belong to a transaction, by their first batch.
pub(super) fn is_transactional(records: &[u8]) -> bool {
    let header = BatchHeader::parse(records).ok().flatten();
    header.is_some_and(|header| header.is_transactional())
}

/// Whether some of these records belong to transactions.
pub(super) fn has_any(items: &[AppendItem]) -> bool {
    items.iter().any(|item| producer_of(item).is_some())
}

/// Returns false if the producer of these records has replaced the connection.
pub(super) fn admit_all(call: &Call, transactional_id: &str, items: &[AppendItem]) -> bool {
    items.iter().all(|item| {
        let TopicPartition { topic, partition } = &item.partition;
        let purpose = Purpose::Produce { topic, partition: *partition };
        producer_of(item).is_none_or(|producer| call.admit(transactional_id, producer, purpose))
    })
}

type Verified = Result<AppendItem, Refusal>;

/// Each record of a transaction needs one that is open in its partition. Where none is, the coordinator has to say that the
/// partition was added.
pub(super) async fn verify(
    broker: &Broker,
    transactional_id: &str,
    items: Vec<AppendItem>,
    knows_abortable: bool,
) -> Vec<Verified> {
    let producers: Vec<Option<Producer>> = items.iter().map(producer_of).collect();
    let Some(producer) = producers.iter().flatten().next().copied() else {
        return items.into_iter().map(Ok).collect();
    };

    let wanted = items.iter().map(|item| {
        let header = BatchHeader::parse(&item.records).ok().flatten();
        (item.partition.clone(), header)
    });
    let statuses = broker.shards().run_in_memory(wanted.collect(), move |hosted, header| {
        match header.filter(|header| header.producer_id == producer.id) {
            Some(header) => hosted.log.begin_verification(&header),
            None => hosted.log.txn_status(producer.id),
        }
    });
    let statuses = statuses.await.unwrap_or_default();
    let is_outside = |at: usize| {
        producers[at].is_some()
            && matches!(statuses.get(at), Some(Ok(ProducerTxnStatus::Outside(_))))
    };
    let unknown = items.iter().enumerate().filter(|(at, _)| is_outside(*at));
    let unknown: Vec<TopicPartition> = unknown.map(|(_, item)| item.partition.clone()).collect();
    let codes = if unknown.is_empty() {
        Vec::new()
    } else {
        service::coordinators::txn::verification::verify(
            &broker.coordinators,
            transactional_id,
            producer,
            &unknown,
            knows_abortable,
        )
        .await
    };
    let mut codes = codes.into_iter();

    let one = |(at, mut item): (usize, AppendItem)| {
        match producers[at] {
            None => return Ok(item),
            Some(other) if other != producer => {
                return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING.into());
            }
            Some(_) => {}
        }

        if is_outside(at) {
            check_verified(codes.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR))?;
        }

        // where there is no log, the append says so
        if let Some(Ok(status)) = statuses.get(at) {
            item.provided = AppendCondition::InTransaction(producer.id, *status);
        }
        Ok(item)
    };
    items.into_iter().enumerate().map(one).collect()
}

fn check_verified(code: ErrorCode) -> Result<(), Refusal> {
    match code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::INVALID_TXN_STATE => {
            let why = "Partition was not added to the transaction";
            Err(Refusal::new(code, why))
        }
        // clients that do not know these as answers to a produce try again after this one
        ErrorCode::CONCURRENT_TRANSACTIONS
        | ErrorCode::NETWORK_EXCEPTION
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::NOT_COORDINATOR => {
            let why = format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {code}"
            );
            Err(Refusal::new(ErrorCode::NOT_ENOUGH_REPLICAS, why))
        }
        code => Err(code.into()),
    }
}

pub(super) fn describe(call: Call, request: DescribeTransactionsRequest) -> Handled {
    let coordinator = txn_coordinator(&call);
    let one = |id: &Str| {
        let is_allowed = call.authorize(Operation::Describe, ResourceType::TransactionalId, id);
        let found = match &coordinator {
            _ if !is_allowed => Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
            Some(coordinator) => coordinator.with_machine(|machine, _| machine.describe(id)),
            None => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };
        match found {
            Ok(found) => transaction_state(&call, id, found),
            Err(error_code) => TransactionState {
                error_code,
                transactional_id: id.clone(),
                ..TransactionState::default()
            },
        }
    };

    let ids = unique_by(&request.transactional_ids, |id| id.as_str());
    call.answer_now(&DescribeTransactionsResponse {
        transaction_states: ids.map(one).collect(),
        ..DescribeTransactionsResponse::default()
    })
}

fn transaction_state(call: &Call, id: &Str, found: Description) -> TransactionState {
    let is_seen = |topic: &str| call.may_list(Operation::Describe, ResourceType::Topic, topic);
    let topics = group_by_topic(found.partitions).into_iter();
    let topics = topics.filter(|(topic, _)| is_seen(topic));
    let topics = topics.map(|(topic, partitions)| TopicData {
        topic: Str::from(&*topic),
        partitions,
        ..TopicData::default()
    });

    TransactionState {
        transactional_id: id.clone(),
        transaction_state: Str::from_static(found.status),
        transaction_timeout_ms: found.timeout_ms,
        transaction_start_time_ms: found.started_ms,
        producer_id: found.producer.id,
        producer_epoch: found.producer.epoch,
        topics: topics.collect(),
        ..TransactionState::default()
    }
}

pub(super) fn list(call: Call, request: ListTransactionsRequest) -> Handled {
    let filter = Filter {
        states: request.state_filters.iter().map(Str::to_string).collect(),
        producer_ids: request.producer_id_filters,
        duration_ms: request.duration_filter,
    };
    let found = match txn_coordinator(&call) {
        Some(coordinator) => coordinator.with_machine(|machine, now| machine.list(now, &filter)),
        None => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
    };

    let mut response = ListTransactionsResponse::default();
    match found {
        Err(code) => response.error_code = code,
        Ok(found) => {
            let unknown = unique_by(&request.state_filters, |name| name.as_str());
            let unknown = unknown.filter(|name| !TransactionCoordinator::is_state(name));
            response.unknown_state_filters = unknown.cloned().collect();
            let is_seen =
                |id: &str| call.may_list(Operation::Describe, ResourceType::TransactionalId, id);
            let found = found.into_iter().filter(|one| is_seen(&one.transactional_id));
            let listed = found.map(|one| Listed {
                transactional_id: Str::from(&*one.transactional_id),
                producer_id: one.producer_id,
                transaction_state: Str::from_static(one.status),
                ..Listed::default()
            });
            response.transaction_states = listed.collect();
        }
    }
    call.answer_now(&response)
}
