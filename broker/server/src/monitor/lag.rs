//! Lag of the groups that this broker coordinates. Computed for Prometheus and for the curves: the leaders of the partitions
//! are asked for the ends of their logs, one request each.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use broker_cluster::group::progress::Progress;
use broker_common::names::TopicPartition;
use broker_service::service::Broker;
use broker_service::service::cluster::Connections;
use broker_service::service::cluster::end_offsets::{Ends, fetch_end_offsets};
use broker_storage::metadata::ClusterImage;
use tokio::sync::Mutex;

/// Groups beyond this many partitions are exported without offsets and lag.
const MAX_GROUP_PARTITIONS: usize = 100_000;

/// Callers within this interval share one measurement.
const SHARED_MS: u64 = 1000;

/// One group, with the partitions of each topic of which it has committed an offset.
#[derive(Debug)]
pub(super) struct GroupLag {
    pub(super) group_id: Arc<str>,
    pub(super) members: usize,
    pub(super) topics: BTreeMap<Arc<str>, Vec<PartitionLag>>,
    /// `topics` is empty because of [`MAX_GROUP_PARTITIONS`]
    pub(super) is_omitted: bool,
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
        Self { connections: Arc::new(Connections::new("metrics")), last: Mutex::default() }
    }
}

impl LagReader {
    pub(super) async fn read(&self, broker: &Arc<Broker>) -> Arc<Vec<GroupLag>> {
        let mut last = self.last.lock().await;
        if let Some((at_ms, lags)) = &*last
            && broker.uptime_ms().saturating_sub(*at_ms) < SHARED_MS
        {
            return lags.clone();
        }
        let lags = Arc::new(self.measure(broker).await);
        *last = Some((broker.uptime_ms(), lags.clone()));
        lags
    }

    pub(super) async fn measure(&self, broker: &Arc<Broker>) -> Vec<GroupLag> {
        let Some(groups) = broker.coordinators.groups.get() else {
            return Vec::new();
        };

        // offsets before ends: no group is ahead of its topic
        let progress =
            groups.with_machine(|coordinator, _| coordinator.progress(MAX_GROUP_PARTITIONS));
        let image = broker.metadata.load_full();
        let mut lags = lag_partitions(progress, &image, MAX_GROUP_PARTITIONS);
        let ends = self.fetch_ends(broker, &lags).await;
        for group in &mut lags {
            for (topic, partitions) in &mut group.topics {
                for one in partitions {
                    let at = TopicPartition { topic: topic.clone(), partition: one.partition };
                    one.end = ends.get(&at).copied();
                }
            }
        }
        lags
    }

    /// The ends of all partitions of these groups whose leaders answer.
    async fn fetch_ends(&self, broker: &Arc<Broker>, lags: &[GroupLag]) -> Ends {
        let mut wanted = HashSet::new();
        for group in lags {
            for (topic, partitions) in &group.topics {
                wanted.extend(
                    partitions.iter().map(|one| TopicPartition {
                        topic: topic.clone(),
                        partition: one.partition,
                    }),
                );
            }
        }
        fetch_end_offsets(&broker.cluster, &self.connections, wanted).await
    }
}

/// The partitions of which lag is exported: all of each topic that a group has committed an offset of.
fn lag_partitions(progress: Vec<Progress>, image: &ClusterImage, mut room: usize) -> Vec<GroupLag> {
    let group = |progress: Progress| {
        let has_offsets = progress.committed.is_some();
        let committed: HashMap<TopicPartition, i64> =
            progress.committed.into_iter().flatten().collect();
        let topics: HashSet<&Arc<str>> = committed.keys().map(|at| &at.topic).collect();
        let known = topics.into_iter().filter_map(|topic| Some((topic, image.topic(topic)?)));
        let mut topics: Vec<_> = known.collect();
        let count: usize = topics.iter().map(|(_, known)| known.partitions.len()).sum();
        let fits = count <= room;
        if fits {
            room -= count;
        } else {
            topics.clear();
        }

        let topics = topics.into_iter().map(|(topic, known)| {
            let partitions = known.partitions.keys().map(|&partition| PartitionLag {
                partition,
                committed: committed
                    .get(&TopicPartition { topic: topic.clone(), partition })
                    .copied(),
                end: None,
            });
            (topic.clone(), partitions.collect())
        });

        GroupLag {
            group_id: progress.group_id,
            members: progress.members,
            topics: topics.collect(),
            is_omitted: !(has_offsets && fits),
        }
    };
    progress.into_iter().map(group).collect()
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
            committed: Some(vec![
                (TopicPartition::new("t", 1), 7),
                (TopicPartition::new("deleted", 0), 9),
            ]),
        };
        let lags = lag_partitions(vec![group("a"), group("b")], &image, 5);
        let committed = |group: &GroupLag| {
            let topics = group.topics.values().flatten();
            topics.map(|one| one.committed).collect::<Vec<_>>()
        };
        assert_eq!(committed(&lags[0]), [None, Some(7), None]);
        assert_eq!((lags[1].members, committed(&lags[1])), (2, Vec::new()));
        assert_eq!((lags[0].is_omitted, lags[1].is_omitted), (false, true));
    }
}
