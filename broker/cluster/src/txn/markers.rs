//! Markers as requests to the leaders of their partitions, and the answers as results for the coordinator. Pure.
//! Mirrors `TxnMarkerQueue` and the request of `TransactionMarkerChannelManager`.

use std::collections::{BTreeMap, HashMap};

use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use proto::kafka::{ErrorCode, Str};

use super::effect::{MarkerResult, Markers, Results};

/// Groups markers by leader, and returns the partitions without one separately, for the
/// coordinator.
pub fn group_by_leader(image: &ClusterImage, markers: &Markers) -> (Vec<(i32, Markers)>, Results) {
    let mut leaders: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    let mut failed = Vec::new();
    for at in &markers.partitions {
        match image.partition(&at.topic, at.partition) {
            None => failed.push((at.clone(), MarkerResult::NoPartition)),
            Some(known) if known.leader < 0 => failed.push((at.clone(), MarkerResult::Unanswered)),
            Some(known) => leaders.entry(known.leader).or_default().push(at.clone()),
        }
    }

    let part = |partitions| Markers { partitions, ..markers.clone() };
    let leaders = leaders.into_iter().map(|(id, of_it)| (id, part(of_it)));
    (leaders.collect(), failed)
}

/// One request with the markers of several transactions.
pub fn build_request(all: &[Markers]) -> WriteTxnMarkersRequest {
    let markers = all.iter().map(|markers| {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for at in &markers.partitions {
            topics.entry(&at.topic).or_default().push(at.partition);
        }

        let topics = topics.into_iter().map(|(name, partition_indexes)| WritableTxnMarkerTopic {
            name: Str::from(name),
            partition_indexes,
            ..WritableTxnMarkerTopic::default()
        });
        WritableTxnMarker {
            producer_id: markers.producer.id,
            producer_epoch: markers.producer.epoch,
            transaction_result: markers.commit,
            topics: topics.collect(),
            coordinator_epoch: markers.coordinator_epoch,
            ..WritableTxnMarker::default()
        }
    });
    WriteTxnMarkersRequest { markers: markers.collect(), ..WriteTxnMarkersRequest::default() }
}

/// Results of the markers of each transaction, from the answers to [`build_request`]. `None`: there is no answer.
pub fn results_of(all: &[Markers], answers: Option<Vec<WritableTxnMarkerResult>>) -> Vec<Results> {
    // Java's brokers put all that a producer id has into one result
    let mut codes: HashMap<(i64, TopicPartition), ErrorCode> = HashMap::new();
    for marker in answers.into_iter().flatten() {
        for topic in marker.topics {
            for one in topic.partitions {
                let at = TopicPartition::new(&topic.name, one.partition_index);
                codes.insert((marker.producer_id, at), one.error_code);
            }
        }
    }

    let results = all.iter().map(|markers| {
        let results = markers.partitions.iter().map(|at| {
            let code = codes.get(&(markers.producer.id, at.clone()));
            let marked =
                code.map_or(MarkerResult::Unanswered, |code| MarkerResult::Answered(*code));
            (at.clone(), marked)
        });
        results.collect()
    });
    results.collect()
}
