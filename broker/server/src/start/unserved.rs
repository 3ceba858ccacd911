//! Refuses a start in a cluster whose znodes ask for something that this broker does not implement.

use std::collections::BTreeMap;

use broker_common::config::{TopicOverrides, unserved_topic_key};
use broker_common::zk::json::{self, TopicAssignment};
use broker_common::zk::{access, paths};
use proto_client::zk_client::ZkClient;

use crate::start_error::{StartError, to_start_error};

/// `overrides` has the stored settings of all topics.
pub(super) async fn check(
    client: &ZkClient,
    id: i32,
    overrides: &BTreeMap<String, TopicOverrides>,
) -> Result<(), StartError> {
    // A KRaft controller overwrites what a broker writes to ZooKeeper, or no longer reads it.
    let controller = read(client, paths::CONTROLLER).await?;
    if json::is_kraft_controller(&controller) {
        return Err(StartError(format!(
            "{} names a KRaft controller, and this broker cannot take part in a migration to KRaft: start Apache's broker, or \
             go back from KRaft as the manual describes",
            paths::CONTROLLER
        )));
    }

    let features = json::finalized_features(&read(client, paths::FEATURE).await?);
    if !features.is_empty() {
        return Err(StartError(format!(
            "{} has finalized features that this broker does not have ({}): keep the broker that has them",
            paths::FEATURE,
            features.join(", ")
        )));
    }

    for (topic, overrides) in overrides {
        let Some(key) = unserved_topic_key(overrides) else {
            continue;
        };
        if has_replica(&read(client, &paths::topic(topic)).await?, id) {
            return Err(StartError(format!(
                "topic {topic} has {key}=true and a replica on broker {id}, but this broker has no tiered storage: start the \
                 former broker again, and reassign the topic to other brokers before you replace it"
            )));
        }
    }
    Ok(())
}

/// Returns the data of a znode, which is empty if the znode is missing.
async fn read(client: &ZkClient, path: &str) -> Result<Vec<u8>, StartError> {
    let node = access::get_readable(client, path, false).await.map_err(to_start_error)?;
    Ok(node.map(|(data, _)| data.to_vec()).unwrap_or_default())
}

/// No controller assigns the partitions of a znode that cannot be read. Later they stop by themselves.
fn has_replica(topic_znode: &[u8], id: i32) -> bool {
    let decoded: Result<TopicAssignment, _> = TopicAssignment::decode(topic_znode);
    decoded.is_ok_and(|topic| topic.partitions.values().any(|one| one.replicas.contains(&id)))
}
