//! Requests with which a placement reads and changes a cluster. Prints nothing.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::extensions::Extension;
use broker_common::names::TopicPartition;
use broker_common::zk::json::Assignment;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use proto::kafka::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use proto::kafka::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use proto::kafka::types::Tags;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::admin::{AdminError, Keys, Resource, election_request};
use proto_client::kafka_client::{Cluster, Target};
use proto_runtime::process::disk_space::Volume;

use crate::reassign::Changes;
use crate::reassign::bootstrap::{TIMEOUT_MS, list_reassignments};
use crate::reassign::planner::{Obstacle, Partition};

/// Java: `ElectionType.PREFERRED`.
const PREFERRED: i8 = 0;
/// Log directories of one size whose free bytes differ by less are on one disk.
const SAME_DISK_BYTES: u64 = 16 << 20;

/// The cluster as its controller describes it.
pub(super) struct Snapshot {
    /// the rack of each running broker
    pub(super) brokers: BTreeMap<i32, Option<String>>,
    /// without sizes, and with the old and the new replicas of a reassignment
    pub(super) partitions: BTreeMap<TopicPartition, Partition>,
    pub(super) reassignments: BTreeMap<TopicPartition, Assignment>,
}

/// The replicas at the end of a reassignment.
pub(super) fn target_of(assignment: &Assignment) -> Vec<i32> {
    let replicas = assignment.replicas.iter().copied();
    replicas.filter(|id| !assignment.removing.contains(id)).collect()
}

impl Snapshot {
    /// Returns the reason why a partition cannot get in sync on the brokers of `target`.
    pub(super) fn obstacle(&self, name: &TopicPartition, target: &[i32]) -> Option<Obstacle> {
        let partition = self.partitions.get(name)?;
        let is_offline =
            |id: &&i32| !self.brokers.contains_key(id) || partition.offline.contains(id);
        match partition.leader {
            None => Some(Obstacle::NoLeader),
            Some(_) => target.iter().find(is_offline).copied().map(Obstacle::Offline),
        }
    }
}

/// The log directories of a broker that have not failed.
pub(super) struct Logs(Vec<DescribeLogDirsResult>);

impl Logs {
    pub(super) fn sizes(&self) -> impl Iterator<Item = (TopicPartition, u64)> {
        let topics = self.0.iter().flat_map(|dir| &dir.topics);
        topics.flat_map(|topic| {
            let current = topic.partitions.iter().filter(|one| !one.is_future_key);
            current.map(|one| {
                let name = TopicPartition::new(&topic.name, one.partition_index);
                (name, u64::try_from(one.partition_size).unwrap_or(0))
            })
        })
    }

    /// Returns the free bytes above `min_free` on all disks, or `None` for a broker before 3.3.
    pub(super) fn spare_bytes(&self, min_free: Option<u64>) -> Option<u64> {
        let mut disks: Vec<Volume> = Vec::new();
        for dir in &self.0 {
            let disk = Volume {
                total_bytes: u64::try_from(dir.total_bytes).ok()?,
                free_bytes: u64::try_from(dir.usable_bytes).ok()?,
                free_inodes: None,
            };
            let is_same = |other: &Volume| {
                other.total_bytes == disk.total_bytes
                    && other.free_bytes.abs_diff(disk.free_bytes) < SAME_DISK_BYTES
            };
            if !disks.iter().any(is_same) {
                disks.push(disk);
            }
        }

        let spare = |disk: &Volume| disk.free_bytes.saturating_sub(disk.min_free_bytes(min_free));
        disks.iter().map(spare).reduce(u64::saturating_add)
    }
}

/// Values of keys, by the name of a topic or a broker.
pub(super) type Configs = BTreeMap<String, BTreeMap<String, String>>;

/// Describes these topics, or all. The controller answers: another broker may have old metadata for any time.
pub(super) async fn fetch_snapshot(
    cluster: &Cluster,
    topics: Option<&BTreeSet<&str>>,
) -> Result<Snapshot, AdminError> {
    let controller = cluster.fetch_metadata(Some(&[])).await?.controller_id;
    if controller < 0 {
        return Err(ErrorCode::NOT_CONTROLLER.into());
    }

    let reassignments = list_reassignments(cluster).await?;
    let topic = |name: &&str| MetadataRequestTopic {
        name: Some(Str::from(*name)),
        ..MetadataRequestTopic::default()
    };
    let request = MetadataRequest {
        topics: topics.map(|names| names.iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let metadata = cluster.call(Target::Controller, &request).await?;
    let brokers: BTreeMap<i32, Option<String>> = metadata
        .brokers
        .iter()
        .map(|one| (one.node_id, one.rack.as_deref().map(str::to_owned)))
        .collect();

    let mut partitions = BTreeMap::new();
    for topic in metadata.topics {
        let name = topic.name.unwrap_or_default();
        for one in topic.partitions {
            let mut offline = one.replica_nodes.clone();
            offline.retain(|id| !brokers.contains_key(id) || one.offline_replicas.contains(id));
            let partition = Partition {
                replicas: one.replica_nodes,
                in_sync: one.isr_nodes,
                offline,
                leader: Some(one.leader_id).filter(|id| brokers.contains_key(id)),
                bytes: 0,
            };
            partitions.insert(TopicPartition::new(&name, one.partition_index), partition);
        }
    }
    Ok(Snapshot { brokers, partitions, reassignments })
}

/// Returns the brokers of each topic that is being deleted, or `None` if the controller does not report them.
pub(super) async fn list_deletions(
    cluster: &Cluster,
) -> Result<Option<BTreeMap<String, Vec<i32>>>, AdminError> {
    let request = ListPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        topics: Some(Vec::new()),
        unknown_tags: Extension::Deletions.to_tags(&[]),
    };
    let response = cluster.call(Target::Controller, &request).await?;
    response.error_code.check(response.error_message)?;

    let parse = |line: &str| {
        let (topic, ids) = line.split_once(' ')?;
        Some((topic.to_owned(), ids.split(' ').filter_map(|id| id.parse().ok()).collect()))
    };
    let text = Extension::Deletions.read(&response.unknown_tags);
    Ok(text.map(|text| text.lines().filter_map(parse).collect()))
}

/// Returns the handle for requests about a resource. The command's own loop waits for a broker that has stopped, because it
/// can plan without that broker.
fn handle_for(cluster: &Cluster, resource: Resource) -> Cluster {
    if resource == Resource::Broker { cluster.without_retries() } else { cluster.clone() }
}

pub(super) async fn fetch_logs(cluster: &Cluster, broker: i32) -> Result<Logs, AdminError> {
    let mut dirs = handle_for(cluster, Resource::Broker).describe_log_dirs(broker).await?;
    dirs.retain(|dir| dir.error_code == ErrorCode::NONE);
    Ok(Logs(dirs))
}

/// Returns the keys that are not empty, of several topics or of one broker. Leaves out topics that do not exist.
pub(super) async fn fetch_configs(
    cluster: &Cluster,
    resource: Resource,
    names: &[&str],
    keys: &[&str],
) -> Result<Configs, AdminError> {
    let mut configs = Configs::new();
    if names.is_empty() {
        return Ok(configs);
    }

    let cluster = handle_for(cluster, resource);
    for result in cluster.describe_configs(resource, names, Keys::Only(keys)).await? {
        if result.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            result.error_code.check(result.error_message)?;
        }
        let values = result.configs.iter().filter_map(|entry| {
            let value = entry.value.as_ref().filter(|value| !value.is_empty())?;
            Some((entry.name.to_string(), value.to_string()))
        });
        configs.insert(result.resource_name.to_string(), values.collect());
    }
    Ok(configs)
}

/// Changes keys of a topic or a broker. A topic that does not exist is no error.
pub(super) async fn configure(
    cluster: &Cluster,
    resource: Resource,
    name: &str,
    changes: Changes,
) -> Result<(), AdminError> {
    let cluster = handle_for(cluster, resource);
    let response = cluster.alter_configs(resource, name, changes, Tags::default()).await?;
    let mut results = response
        .responses
        .into_iter()
        .filter(|one| one.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    Ok(results.try_for_each(|one| one.error_code.check(one.error_message))?)
}

/// Elects the preferred leaders, and returns the partitions that keep another one.
pub(super) async fn elect_preferred(
    cluster: &Cluster,
    partitions: &[&TopicPartition],
) -> Result<Vec<TopicPartition>, AdminError> {
    let partitions = partitions.iter().map(|one| (&*one.topic, one.partition));
    let request = election_request(PREFERRED, Some(partitions), TIMEOUT_MS);
    let response = cluster.call(Target::Controller, &request).await?;
    response.error_code.check(None)?;

    let mut failed = Vec::new();
    for topic in response.replica_election_results {
        for one in topic.partition_result {
            match one.error_code {
                ErrorCode::NONE | ErrorCode::ELECTION_NOT_NEEDED => {}
                ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE => {
                    failed.push(TopicPartition::new(&topic.topic, one.partition_id));
                }
                code => code.check(one.error_message)?,
            }
        }
    }
    Ok(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_on_one_disk_count_once() {
        let dir = |total_bytes, usable_bytes| DescribeLogDirsResult {
            total_bytes,
            usable_bytes,
            ..DescribeLogDirsResult::default()
        };
        let logs = Logs(vec![dir(9000, 5000), dir(9000, 4990), dir(8000, 3000), dir(7000, 10)]);
        assert_eq!(logs.spare_bytes(Some(1000)), Some(6000));
        assert_eq!(Logs(vec![dir(-1, -1)]).spare_bytes(None), None);
    }
}
