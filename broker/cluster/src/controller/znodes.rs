//! Reads of the controller in ZooKeeper, with the watches that report changes. Nonsense in a znode is logged and
//! passed over, and so is one that may not be read. Mirrors the reading half of kafka.zk.KafkaZkClient.

use std::collections::BTreeMap;

use broker_common::ids::{BrokerEpoch, BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{self, children, get, get_all, get_readable};
use broker_common::zk::eligible::OtherControllers;
use broker_common::zk::json::{self, BrokerInfo};
use broker_common::zk::paths;
use proto_client::zk_client::{Error, ZkClient};
use tracing::error;

use super::{LeaderAndIsr, LiveBroker, Loaded, Reassignments, TopicAssignment};

/// Everything in ZooKeeper that a controller needs, every watch set.
pub(super) async fn load(client: &ZkClient) -> Result<Loaded, Error> {
    let names = children(client, paths::TOPICS, true).await?;
    let topics: Vec<(String, TopicAssignment, i32)> = read_topics(client, names)
        .await?
        .into_iter()
        .filter_map(|(name, topic)| topic.map(|(assignment, version)| (name, assignment, version)))
        .collect();
    let partitions = topics.iter().flat_map(|(name, topic, _)| {
        topic.partitions.keys().map(|partition| (name.clone(), *partition))
    });
    let states = read_states(client, partitions.collect()).await?;
    let brokers = read_brokers(client).await?;

    Ok(Loaded {
        other_controllers: OtherControllers::read(client).await?,
        brokers,
        states,
        topics,
        deletions: children(client, paths::DELETE_TOPICS, true).await?,
        preferred_election: read_preferred(client).await?,
        reassignments: read_reassignments(client).await?,
    })
}

pub(super) async fn read_brokers(client: &ZkClient) -> Result<Vec<LiveBroker>, Error> {
    let ids = children(client, paths::BROKER_IDS, true).await?;
    let ids: Vec<BrokerId> = ids.iter().filter_map(|id| id.parse().ok()).collect();
    let nodes =
        get_all(client, ids.iter().map(|id| paths::broker_id(id.get())).collect(), true).await?;
    let mut brokers = Vec::new();
    for (id, node) in ids.into_iter().zip(nodes) {
        let Some((data, stat)) = node else { continue };
        match BrokerInfo::decode(&data) {
            Ok(info) => {
                let epoch = BrokerEpoch(stat.czxid);
                brokers.push(LiveBroker { id, epoch, session: stat.ephemeral_owner, info });
            }
            Err(e) => error!("{}: {e}", paths::broker_id(id.get())),
        }
    }
    Ok(brokers)
}

pub(super) type TopicNode = Option<(TopicAssignment, i32)>;

pub(super) async fn read_topics(
    client: &ZkClient,
    names: Vec<String>,
) -> Result<Vec<(String, TopicNode)>, Error> {
    let nodes =
        get_all(client, names.iter().map(|name| paths::topic(name)).collect(), true).await?;
    Ok(names
        .into_iter()
        .zip(nodes)
        .filter_map(|(name, node)| Some((name.clone(), decode_topic_node(&name, node)?)))
        .collect())
}

pub(super) async fn read_topic(client: &ZkClient, name: &str) -> Result<TopicNode, Error> {
    let node = get_readable(client, &paths::topic(name), true).await?;
    Ok(decode_topic_node(name, node).flatten())
}

/// `None`: its content is nonsense, and the topic is left as it was.
fn decode_topic_node(name: &str, node: Option<access::Node>) -> Option<TopicNode> {
    let Some((data, stat)) = node else {
        return Some(None);
    };
    match json::TopicAssignment::decode(&data) {
        Ok(assignment) => Some(Some((assignment.into_typed(), stat.version))),
        Err(e) => {
            error!("{}: {e}", paths::topic(name));
            None
        }
    }
}

pub(super) fn decode_state(data: &[u8]) -> Result<LeaderAndIsr, json::JsonError> {
    json::LeaderAndIsr::decode(data).map(json::LeaderAndIsr::into_typed)
}

pub async fn read_states(
    client: &ZkClient,
    partitions: Vec<(String, i32)>,
) -> Result<Vec<(TopicPartition, LeaderAndIsr, PartitionEpoch)>, Error> {
    let paths =
        partitions.iter().map(|(topic, partition)| paths::partition_state(topic, *partition));
    let nodes = get_all(client, paths.collect(), false).await?;
    let mut states = Vec::new();
    for ((topic, partition), node) in partitions.into_iter().zip(nodes) {
        let Some((data, stat)) = node else { continue };
        let tp = TopicPartition::new(&topic, partition);
        match decode_state(&data) {
            Ok(state) => states.push((tp, state, PartitionEpoch(stat.version))),
            Err(e) => error!("state of {tp}: {e}"),
        }
    }
    Ok(states)
}

pub(super) async fn read_preferred(client: &ZkClient) -> Result<Option<Vec<(String, i32)>>, Error> {
    let node = read_and_watch(client, paths::PREFERRED_ELECTION).await?;
    Ok(node.map(|(data, _)| {
        json::decode_partitions(&data).unwrap_or_else(|e| {
            error!("{}: {e}", paths::PREFERRED_ELECTION);
            Vec::new()
        })
    }))
}

/// Reads the requested reassignments. A plan that cannot be parsed requests nothing, and is
/// deleted.
pub(super) async fn read_reassignments(client: &ZkClient) -> Result<Reassignments, Error> {
    let node = read_and_watch(client, paths::REASSIGN_PARTITIONS).await?;
    Ok(node.map(|(data, stat)| {
        let wanted = json::decode_reassignment(&data).unwrap_or_else(|e| {
            error!("{}: {e}", paths::REASSIGN_PARTITIONS);
            BTreeMap::new()
        });
        let typed = |(tp, replicas): (_, Vec<i32>)| (tp, BrokerId::list(&replicas));
        (wanted.into_iter().map(typed).collect(), stat.version)
    }))
}

/// A znode that comes and goes: the watch has to be set before it is there.
async fn read_and_watch(client: &ZkClient, path: &str) -> Result<Option<access::Node>, Error> {
    let there = access::retry(|| client.exists(path, true)).await?;
    match there {
        Some(_) => get(client, path, true).await,
        None => Ok(None),
    }
}
