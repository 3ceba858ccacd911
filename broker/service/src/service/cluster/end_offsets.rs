//! The ends of logs, for the lag of groups. Each leader gets one request.
#![allow(clippy::disallowed_methods, reason = "starts a task for each leader that is asked")]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use broker_common::names::TopicPartition;
use broker_storage::log::Isolation;
use broker_storage::shard::{OffsetQuery, OffsetsFound};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::Connection;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{ClusterView, Connections};

/// Prometheus waits 10 s for everything.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// `ListOffsetsRequest.LATEST_TIMESTAMP`, and the replica id of a consumer.
const LATEST: i64 = -1;
const CONSUMER: i32 = -1;

pub type Ends = HashMap<TopicPartition, i64>;

/// Returns the high watermarks of the partitions whose leaders answer.
pub async fn fetch_end_offsets(
    cluster: &Arc<ClusterView>,
    connections: &Arc<Connections>,
    wanted: HashSet<TopicPartition>,
) -> Ends {
    let image = cluster.metadata.load_full();
    let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
    for at in wanted {
        let known = image.partition(&at.topic, at.partition);
        if let Some(state) = known.filter(|state| state.leader >= 0) {
            by_leader.entry(state.leader).or_default().push(at);
        }
    }

    let mut answers = JoinSet::new();
    for (leader, partitions) in by_leader {
        let cluster = cluster.clone();
        let connections = connections.clone();
        answers.spawn(async move {
            let answered = async {
                if leader == cluster.id {
                    return local_end_offsets(&cluster, partitions).await;
                }
                match connections.get_or_connect(&cluster, leader).await {
                    Ok(connection) => {
                        let found = list_offsets(&connection, partitions, LATEST).await;
                        found.into_iter().map(|(at, (end, _))| (at, end)).collect()
                    }
                    Err(_) => Vec::new(),
                }
            };
            timeout(LEADER_TIMEOUT, answered).await.unwrap_or_default()
        });
    }
    answers.join_all().await.into_iter().flatten().collect()
}

async fn local_end_offsets(
    cluster: &ClusterView,
    partitions: Vec<TopicPartition>,
) -> Vec<(TopicPartition, i64)> {
    let latest = || OffsetQuery::Latest(Isolation::HighWatermark);
    let asked = partitions.iter().map(|at| (at.clone(), latest(), None));
    let found = cluster.replicas.shards().list_offsets(asked.collect(), false).await;
    let found = found.unwrap_or_default().into_iter();
    let ends = partitions.into_iter().zip(found).filter_map(|(at, found)| {
        let Ok(OffsetsFound::One(Some(found))) = found else {
            return None;
        };
        Some((at, found.offset))
    });
    ends.collect()
}

/// Asks a leader for the offset at `timestamp` of each partition, with the timestamp of that record.
pub async fn list_offsets(
    connection: &Connection,
    partitions: Vec<TopicPartition>,
    timestamp: i64,
) -> Vec<(TopicPartition, (i64, i64))> {
    let mut topics: BTreeMap<Arc<str>, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for at in partitions {
        let of_topic = topics.entry(at.topic).or_default();
        of_topic.push(ListOffsetsPartition {
            partition_index: at.partition,
            timestamp,
            ..ListOffsetsPartition::default()
        });
    }

    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name: Str::from(&*name),
        partitions,
        ..ListOffsetsTopic::default()
    });
    let request = ListOffsetsRequest {
        replica_id: CONSUMER,
        topics: topics.collect(),
        ..ListOffsetsRequest::default()
    };
    let Ok(answer) = connection.call(&request).await else {
        return Vec::new();
    };

    let mut ends = Vec::new();
    for topic in answer.topics {
        let name: Arc<str> = topic.name.as_str().into();
        let sound = topic.partitions.iter().filter(|found| found.error_code == ErrorCode::NONE);
        ends.extend(sound.map(|found| {
            let at = TopicPartition { topic: name.clone(), partition: found.partition_index };
            // version 0 answers with a list
            let first = found.old_style_offsets.first();
            (at, (first.copied().unwrap_or(found.offset), found.timestamp))
        }));
    }
    ends
}
