//! Asks the coordinator whether a partition belongs to a transaction, before the transaction's first record in it (KIP-890).
//! A late record would otherwise open a transaction that never ends. Mirrors kafka.server.AddPartitionsToTxnManager.
#![allow(clippy::disallowed_methods, reason = "measures how long coordinators take")]

use std::collections::BTreeMap;
use std::time::Instant;

use broker_cluster::coordinator::{Producer, partition_for};
use broker_common::names::TopicPartition;
use broker_storage::metadata::TRANSACTIONS_TOPIC;
use proto::kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use proto::kafka::{ErrorCode, Str};
use tracing::warn;

use crate::service::coordinators::Coordinators;

/// The logger of transactions, for its level in logging.yaml.
const LOGGER: &str = "broker::txn";

/// Brokers ask each other from this version on; older ones are not asked.
const OF_BROKERS: i16 = 4;

/// A code for each partition, as producers know it. `knows_abortable`: the request's version has TRANSACTION_ABORTABLE,
/// after which a producer aborts and continues (`TransactionSupportedOperation`).
pub(crate) async fn verify(
    coordinators: &Coordinators,
    transactional_id: &str,
    producer: Producer,
    partitions: &[TopicPartition],
    knows_abortable: bool,
) -> Vec<ErrorCode> {
    let begun = Instant::now();
    let answer = ask_coordinator(coordinators, transactional_id, producer, partitions).await;
    let codes = answer.unwrap_or_else(|code| vec![code; partitions.len()]);
    let meters = &coordinators.metrics.verification;
    meters.times.record(begun.elapsed());

    let failed = codes.iter().filter(|code| code.is_some()).count();
    meters.failures.add(failed as u64);
    let codes = codes.into_iter().map(|code| match code {
        ErrorCode::PRODUCER_FENCED => ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::TRANSACTION_ABORTABLE if !knows_abortable => ErrorCode::INVALID_TXN_STATE,
        code => code,
    });
    codes.collect()
}

async fn ask_coordinator(
    coordinators: &Coordinators,
    transactional_id: &str,
    producer: Producer,
    partitions: &[TopicPartition],
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let image = coordinators.cluster.metadata.load_full();
    let count = image.topic(TRANSACTIONS_TOPIC).map_or(0, |topic| topic.partitions.len());
    let count = i32::try_from(count).unwrap_or(0);
    let partition = partition_for(transactional_id, count);
    let known = image.partition(TRANSACTIONS_TOPIC, partition);
    let coordinator = known.map_or(-1, |known| known.leader);
    if coordinator < 0 {
        return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }

    if coordinator == coordinators.cluster.id
        && let Some(transactions) = coordinators.transactions.get()
    {
        return transactions.with_machine(|machine, _| {
            machine.verify_partitions(transactional_id, producer, partitions)
        });
    }

    let connection =
        coordinators.txn_connections.get_or_connect(&coordinators.cluster, coordinator).await;
    let connection = connection.map_err(|why| report_no_answer(coordinator, &why))?;
    let version = connection.version_of::<AddPartitionsToTxnRequest>();
    let version = version.map_err(|why| report_no_answer(coordinator, &why))?;
    if version < OF_BROKERS {
        return Ok(vec![ErrorCode::NONE; partitions.len()]);
    }

    let request = verify_request(transactional_id, producer, partitions);
    let answer = connection.call_with_version(version, &request).await;
    let answer = answer.map_err(|why| report_no_answer(coordinator, &why))?;
    if answer.error_code != ErrorCode::NONE {
        return Err(answer.error_code);
    }

    let mut codes = BTreeMap::new();
    for topic in answer.results_by_transaction.into_iter().flat_map(|one| one.topic_results) {
        for one in topic.results_by_partition {
            let at = TopicPartition::new(&topic.name, one.partition_index);
            codes.insert(at, ErrorCode(one.partition_error_code));
        }
    }

    let code = |at| codes.get(at).copied();
    let codes = partitions.iter().map(|at| code(at).unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR));
    Ok(codes.collect())
}

fn report_no_answer(coordinator: i32, why: &dyn std::fmt::Display) -> ErrorCode {
    warn!(
        target: LOGGER,
        "broker {coordinator} does not say whether a transaction is open: {why}"
    );
    ErrorCode::NETWORK_EXCEPTION
}

fn verify_request(
    transactional_id: &str,
    producer: Producer,
    partitions: &[TopicPartition],
) -> AddPartitionsToTxnRequest {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for at in partitions {
        topics.entry(&at.topic).or_default().push(at.partition);
    }

    let topics = topics.into_iter().map(|(name, partitions)| AddPartitionsToTxnTopic {
        name: Str::from(name),
        partitions,
        ..AddPartitionsToTxnTopic::default()
    });
    AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: Str::from(transactional_id),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only: true,
            topics: topics.collect(),
            ..AddPartitionsToTxnTransaction::default()
        }],
        ..AddPartitionsToTxnRequest::default()
    }
}
