//! Writes the ends of transactions into partitions that this broker leads. Those of committed offsets go through the group
//! coordinator, for which they count from then on. Mirrors kafka.server.KafkaApis.handleWriteTxnMarkersRequest.

use std::time::Duration;

use broker_cluster::coordinator::Producer;
use broker_cluster::group::effect::Reply;
use broker_cluster::txn::effect::Markers;
use broker_common::names::TopicPartition;
use broker_storage::metadata::OFFSETS_TOPIC;
use broker_storage::shard::{AppendCondition, AppendItem, Appended, Submitted, Urgency};
use bytes::Bytes;
use indexmap::IndexMap;
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
};
use proto::kafka::{ErrorCode, Str};
use proto::records::{EndTxnMarker, Origin, control_batch};
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use crate::service::coordinators::Coordinators;

/// Where in the answer a result belongs: marker, topic, partition.
type Place = (usize, usize, usize);

/// The answer, with one result for each producer id. It comes once the markers are committed.
pub(crate) async fn write_markers(
    coordinators: &Coordinators,
    markers: &[WritableTxnMarker],
) -> Vec<WritableTxnMarkerResult> {
    let mut results = Vec::with_capacity(markers.len());
    let mut items = Vec::new();
    let mut places = Vec::new();
    let mut of_groups: Vec<(Place, oneshot::Receiver<Reply>)> = Vec::new();
    for (m, wanted) in markers.iter().enumerate() {
        let producer = Producer { id: wanted.producer_id, epoch: wanted.producer_epoch };
        let marker = EndTxnMarker {
            commit: wanted.transaction_result,
            coordinator_epoch: wanted.coordinator_epoch,
        };
        let batch = control_batch(marker, now_ms(), producer.id, producer.epoch).map(Bytes::from);
        let mut topics = Vec::with_capacity(wanted.topics.len());

        for (t, topic) in wanted.topics.iter().enumerate() {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for (p, &partition_index) in topic.partition_indexes.iter().enumerate() {
                let at = TopicPartition::new(&topic.name, partition_index);
                let mut error_code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
                let is_known = coordinators
                    .cluster
                    .metadata
                    .load()
                    .partition(&topic.name, partition_index)
                    .is_some();
                match (&batch, coordinators.groups.get()) {
                    _ if !is_known => {}
                    (Err(_), _) => error_code = ErrorCode::UNKNOWN_SERVER_ERROR,
                    (_, Some(groups)) if &*topic.name == OFFSETS_TOPIC => {
                        let ended = groups.submit_request(|machine, now, token| {
                            machine.end_transaction(now, token, partition_index, producer, marker);
                        });
                        of_groups.push(((m, t, p), ended));
                    }
                    (Ok(batch), _) => {
                        places.push((m, t, p));
                        items.push(AppendItem {
                            partition: at,
                            records: batch.clone(),
                            checked: None,
                            provided: AppendCondition::Nothing,
                        });
                    }
                }

                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index,
                    error_code,
                    ..WritableTxnMarkerPartitionResult::default()
                });
            }

            topics.push(WritableTxnMarkerTopicResult {
                name: topic.name.clone(),
                partitions,
                ..WritableTxnMarkerTopicResult::default()
            });
        }

        results.push(WritableTxnMarkerResult {
            producer_id: wanted.producer_id,
            topics,
            ..WritableTxnMarkerResult::default()
        });
    }

    let mut fill = |(m, t, p): Place, code: ErrorCode| {
        results[m].topics[t].partitions[p].error_code = code;
    };
    let appended = append(coordinators, items).await;
    for (i, place) in places.into_iter().enumerate() {
        // without an answer the broker is shutting down
        let code = appended.get(i).map(code_of);
        let code = code.unwrap_or(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        fill(place, coordinator_safe_code(code));
    }

    for (place, ended) in of_groups {
        let code = match ended.await {
            Ok(Reply::Ended(code)) => code,
            _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        };
        fill(place, coordinator_safe_code(code));
    }
    group_by_producer(results)
}

/// Queues one marker at the shard of a partition that this broker leads. `done` is called on that shard's thread once the
/// marker is committed. Returns false, and never calls `done`, if the marker has to go through [`write_markers`].
pub(super) fn try_append_marker(
    coordinators: &Coordinators,
    markers: &Markers,
    partition: &TopicPartition,
    done: Box<dyn FnOnce(ErrorCode) + Send>,
) -> bool {
    let image = coordinators.cluster.metadata.load();
    let known = image.partition(&partition.topic, partition.partition);
    if known.is_none_or(|known| known.leader != coordinators.cluster.id)
        || &*partition.topic == OFFSETS_TOPIC
    {
        return false;
    }

    let marker =
        EndTxnMarker { commit: markers.commit, coordinator_epoch: markers.coordinator_epoch };
    let Producer { id, epoch } = markers.producer;
    let Ok(batch) = control_batch(marker, now_ms(), id, epoch) else {
        return false;
    };

    let done = Box::new(move |appended: Vec<Appended>| {
        let code = appended.first().map(code_of);
        done(code.unwrap_or(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    });
    let item = AppendItem {
        partition: partition.clone(),
        records: batch.into(),
        checked: None,
        provided: AppendCondition::Nothing,
    };
    coordinators.shards.try_append_marker(item, commit_timeout(coordinators), done)
}

fn commit_timeout(coordinators: &Coordinators) -> Duration {
    Duration::from_millis(
        u64::try_from(coordinators.settings.config().request_timeout_ms).unwrap_or(0),
    )
}

/// Java's coordinators throw at a code that they do not expect, and the transaction stays pending for ever. They send the
/// marker again after this one (`TransactionMarkerRequestCompletionHandler`).
fn coordinator_safe_code(code: ErrorCode) -> ErrorCode {
    match code {
        ErrorCode::NONE
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::NOT_ENOUGH_REPLICAS
        | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | ErrorCode::REQUEST_TIMED_OUT
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::INVALID_PRODUCER_EPOCH
        | ErrorCode::TRANSACTION_COORDINATOR_FENCED
        | ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT => code,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Java's coordinators keep the last result of a producer id, so all of its partitions are in one. The last code of a
/// partition counts.
fn group_by_producer(results: Vec<WritableTxnMarkerResult>) -> Vec<WritableTxnMarkerResult> {
    let mut producers: IndexMap<i64, IndexMap<Str, IndexMap<i32, ErrorCode>>> = IndexMap::new();
    for result in results {
        let topics = producers.entry(result.producer_id).or_default();
        for topic in result.topics {
            let codes = topic.partitions.iter().map(|one| (one.partition_index, one.error_code));
            topics.entry(topic.name).or_default().extend(codes);
        }
    }

    let partition = |(partition_index, error_code)| WritableTxnMarkerPartitionResult {
        partition_index,
        error_code,
        ..WritableTxnMarkerPartitionResult::default()
    };
    let topic = |(name, codes): (Str, IndexMap<i32, ErrorCode>)| WritableTxnMarkerTopicResult {
        name,
        partitions: codes.into_iter().map(partition).collect(),
        ..WritableTxnMarkerTopicResult::default()
    };
    let results = producers.into_iter().map(|(producer_id, topics)| WritableTxnMarkerResult {
        producer_id,
        topics: topics.into_iter().map(topic).collect(),
        ..WritableTxnMarkerResult::default()
    });
    results.collect()
}

async fn append(coordinators: &Coordinators, items: Vec<AppendItem>) -> Vec<Appended> {
    if items.is_empty() {
        return Vec::new();
    }

    let within = Some(commit_timeout(coordinators));
    let shards = &coordinators.shards;
    let pending =
        match shards.submit_append(items, Origin::Coordinator, within, None, Urgency::Hurried) {
            Ok(Submitted::Queued(pending)) => Ok(pending),
            Ok(Submitted::Full(full)) => full.wait_and_submit(shards).await,
            Err(gone) => Err(gone),
        };
    match pending {
        Ok(pending) => pending.wait().await.unwrap_or_default(),
        Err(_) => Vec::new(),
    }
}

fn code_of(appended: &Appended) -> ErrorCode {
    match &appended.result {
        Ok(_) => appended.uncommitted.unwrap_or(ErrorCode::NONE),
        Err(error) => error.code(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(
        producer_id: i64,
        topic: &str,
        codes: &[(i32, ErrorCode)],
    ) -> WritableTxnMarkerResult {
        let partitions = codes.iter().map(|&(partition_index, error_code)| {
            WritableTxnMarkerPartitionResult { partition_index, error_code, ..Default::default() }
        });
        WritableTxnMarkerResult {
            producer_id,
            topics: vec![WritableTxnMarkerTopicResult {
                name: topic.into(),
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    #[test]
    fn producer_id_has_one_result_with_all_partitions() {
        let none = ErrorCode::NONE;
        let moved = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        let results = group_by_producer(vec![
            result(7, "t", &[(0, none)]),
            result(8, "t", &[(0, none)]),
            result(7, "t", &[(1, moved)]),
            result(7, "u", &[(0, none)]),
        ]);
        let mut both = result(7, "t", &[(0, none), (1, moved)]);
        both.topics.extend(result(7, "u", &[(0, none)]).topics);
        assert_eq!(results, [both, result(8, "t", &[(0, none)])]);
    }

    #[test]
    fn coordinators_get_no_code_that_they_do_not_expect() {
        for code in [
            ErrorCode::UNKNOWN_SERVER_ERROR,
            ErrorCode::FENCED_LEADER_EPOCH,
            ErrorCode::NOT_COORDINATOR,
        ] {
            assert_eq!(coordinator_safe_code(code), ErrorCode::NOT_LEADER_OR_FOLLOWER, "{code}");
        }
        let fenced = ErrorCode::TRANSACTION_COORDINATOR_FENCED;
        assert_eq!(coordinator_safe_code(fenced), fenced);
    }
}
