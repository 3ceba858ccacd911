//! Lag of the groups that this broker coordinates. Computed for Prometheus and for the curves: the leaders of the partitions
//! are asked for the ends of their logs, one request each.
#![allow(
    clippy::disallowed_methods,
    reason = "starts a task for each leader that is asked"
)]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use broker_common::names::TopicPartition;
use broker_storage::log::Isolation;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{OffsetQuery, OffsetsFound};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::Connection;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::group::progress::Progress;
use crate::service::{Broker, Connections};

/// Groups beyond this many partitions are exported without offsets and lag.
const MAX_GROUP_PARTITIONS: usize = 10_000;

/// Prometheus waits 10 s for everything.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// Callers within this interval share one measurement.
const SHARED_MS: u64 = 1000;

/// `ListOffsetsRequest.LATEST_TIMESTAMP`, and the replica id of a consumer.
const LATEST: i64 = -1;
const CONSUMER: i32 = -1;

type Ends = HashMap<TopicPartition, i64>;

/// One group, with the partitions of each topic of which it has committed an offset.
#[derive(Debug)]
pub(super) struct GroupLag {
    pub(super) group_id: Arc<str>,
    pub(super) members: usize,
    pub(super) topics: BTreeMap<Arc<str>, Vec<PartitionLag>>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct PartitionLag {
    pub(super) partition: i32,
    /// `None`: the group has committed offsets of other partitions of the topic alone
    pub(super) committed: Option<i64>,
    /// `None`: the partition's leader has not answered
    pub(super) end: Option<i64>,
}

pub(super) struct LagReader {
    connections: Arc<Connections>,
    /// when it was computed, in milliseconds since the broker began
    last: Mutex<Option<(u64, Arc<Vec<GroupLag>>)>>,
}

impl Default for LagReader {
    fn default() -> Self {
        Self {
            connections: Arc::new(Connections::new("metrics")),
            last: Mutex::default(),
        }
    }
}

impl LagReader {
    pub(super) async fn read(&self, broker: &Arc<Broker>) -> Arc<Vec<GroupLag>> {
        let mut last = self.last.lock().await;
        if let Some((at_ms, lags)) = &*last {
            if broker.uptime_ms().saturating_sub(*at_ms) < SHARED_MS {
                return lags.clone();
            }
        }
        let lags = Arc::new(self.measure(broker).await);
        *last = Some((broker.uptime_ms(), lags.clone()));
        lags
    }

    pub(super) async fn measure(&self, broker: &Arc<Broker>) -> Vec<GroupLag> {
        let Some(groups) = broker.groups.get() else {
            return Vec::new();
        };
        // offsets before ends: no group is ahead of its topic
        let progress =
            groups.with_machine(|coordinator, _| coordinator.progress(MAX_GROUP_PARTITIONS));
        let image = broker.metadata.load_full();
        let mut lags = lag_partitions(progress, &image, MAX_GROUP_PARTITIONS);
        let ends = self.fetch_end_offsets(broker, &image, &lags).await;
        for group in &mut lags {
            for (topic, partitions) in &mut group.topics {
                for one in partitions {
                    let at = TopicPartition {
                        topic: topic.clone(),
                        partition: one.partition,
                    };
                    one.end = ends.get(&at).copied();
                }
            }
        }
        lags
    }

    /// The ends of all partitions of these groups whose leaders answer.
    async fn fetch_end_offsets(
        &self,
        broker: &Arc<Broker>,
        image: &ClusterImage,
        lags: &[GroupLag],
    ) -> Ends {
        let mut wanted = HashSet::new();
        for group in lags {
            for (topic, partitions) in &group.topics {
                wanted.extend(partitions.iter().map(|one| TopicPartition {
                    topic: topic.clone(),
                    partition: one.partition,
                }));
            }
        }
        let mut by_leader: BTreeMap<i32, Vec<TopicPartition>> = BTreeMap::new();
        for at in wanted {
            let known = image.partition(&at.topic, at.partition);
            if let Some(state) = known.filter(|state| state.leader >= 0) {
                by_leader.entry(state.leader).or_default().push(at);
            }
        }
        let mut answers = JoinSet::new();
        for (leader, partitions) in by_leader {
            let (broker, connections) = (broker.clone(), self.connections.clone());
            answers.spawn(async move {
                let answered = async {
                    if leader == broker.id {
                        return local_end_offsets(&broker, partitions).await;
                    }
                    match connections.get_or_connect(&broker, leader).await {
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
}

/// The partitions of which lag is exported: all of each topic that a group has committed an offset of.
fn lag_partitions(progress: Vec<Progress>, image: &ClusterImage, mut room: usize) -> Vec<GroupLag> {
    let group = |progress: Progress| {
        let committed: HashMap<TopicPartition, i64> = progress.committed.into_iter().collect();
        let topics: HashSet<&Arc<str>> = committed.keys().map(|at| &at.topic).collect();
        let known = topics
            .into_iter()
            .filter_map(|topic| Some((topic, image.topic(topic)?)));
        let topics: Vec<_> = known.collect();
        let count = topics.iter().map(|(_, known)| known.partitions.len()).sum();
        let fits = count <= room;
        room -= if fits { count } else { 0 };
        let topics = topics.into_iter().filter(|_| fits).map(|(topic, known)| {
            let partitions = known.partitions.keys().map(|&partition| PartitionLag {
                partition,
                committed: committed
                    .get(&TopicPartition {
                        topic: topic.clone(),
                        partition,
                    })
                    .copied(),
                end: None,
            });
            (topic.clone(), partitions.collect())
        });
        GroupLag {
            group_id: progress.group_id,
            members: progress.members,
            topics: topics.collect(),
        }
    };
    progress.into_iter().map(group).collect()
}

async fn local_end_offsets(
    broker: &Broker,
    partitions: Vec<TopicPartition>,
) -> Vec<(TopicPartition, i64)> {
    let latest = || OffsetQuery::Latest(Isolation::HighWatermark);
    let asked = partitions.iter().map(|at| (at.clone(), latest(), None));
    let found = broker.shards().list_offsets(asked.collect()).await;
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
pub(super) async fn list_offsets(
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
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| ListOffsetsTopic {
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
        let sound = topic.partitions.iter();
        let sound = sound.filter(|found| found.error_code == ErrorCode::NONE);
        ends.extend(sound.map(|found| {
            let at = TopicPartition {
                topic: name.clone(),
                partition: found.partition_index,
            };
            // version 0 answers with a list
            let first = found.old_style_offsets.first();
            (
                at,
                (first.copied().unwrap_or(found.offset), found.timestamp),
            )
        }));
    }
    ends
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::update_metadata::{
        UpdateMetadataPartitionState, UpdateMetadataRequest, UpdateMetadataTopicState,
    };

    use super::*;

    #[test]
    fn groups_beyond_the_limit_have_members_alone() {
        let partition = |partition_index| UpdateMetadataPartitionState {
            partition_index,
            ..Default::default()
        };
        let request = UpdateMetadataRequest {
            topic_states: vec![UpdateMetadataTopicState {
                topic_name: "t".into(),
                partition_states: (0..3).map(partition).collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let (image, _) = ClusterImage::default().with_update(&request);
        let group = |name: &str| Progress {
            group_id: name.into(),
            members: 2,
            committed: vec![
                (TopicPartition::new("t", 1), 7),
                (TopicPartition::new("deleted", 0), 9),
            ],
        };
        let lags = lag_partitions(vec![group("a"), group("b")], &image, 5);
        let committed = |group: &GroupLag| {
            let topics = group.topics.values().flatten();
            topics.map(|one| one.committed).collect::<Vec<_>>()
        };
        assert_eq!(committed(&lags[0]), [None, Some(7), None]);
        assert_eq!((lags[1].members, committed(&lags[1])), (2, Vec::new()));
    }
}
