//! Decides when a broker that has started knows its cluster. It answers no client before that.
//!
//! A new controller first sends the brokers alone, then the roles, and then the partitions. So metadata without topics is
//! complete only if ZooKeeper has no topic that the controller is going to send. Apache's controller may send the partitions
//! without a live replica a moment after the others.
#![allow(clippy::disallowed_methods, reason = "a driver: starts a task")]

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use broker_common::zk::json::{LeaderAndIsr, TopicAssignment};
use broker_common::zk::{access, paths};
use broker_storage::threads::spawn_task;
use proto_client::zk_client::{Error, ZkClient};

use super::ClusterView;

/// Pause between two reads of the topics in ZooKeeper.
const REREAD_PAUSE: Duration = Duration::from_secs(1);

/// Starts the task that opens [`ClusterView::known`].
pub fn start(cluster: &Arc<ClusterView>) {
    let cluster = cluster.clone();
    spawn_task(async move {
        cluster.joined.wait().await;
        cluster.metadata.wait_for(|image| image.nodes.contains_key(&cluster.id)).await;
        tokio::select! {
            biased;
            () = cluster.metadata.wait_for(|image| !image.topics.is_empty()) => {}
            () = wait_for_empty_cluster(&cluster) => {}
        }
        cluster.known.open();
    });
}

async fn wait_for_empty_cluster(cluster: &ClusterView) {
    loop {
        if let Ok(client) = cluster.zk.client()
            && matches!(has_served_topic(&client).await, Ok(false))
        {
            return;
        }
        tokio::time::sleep(REREAD_PAUSE).await;
    }
}

/// Whether any topic belongs in the metadata: it is not being deleted, and one of its partitions has a valid state.
async fn has_served_topic(client: &ZkClient) -> Result<bool, Error> {
    let deleted = access::children(client, paths::DELETE_TOPICS, false).await?;
    let deleted: HashSet<String> = deleted.into_iter().collect();
    let mut topics = access::children(client, paths::TOPICS, false).await?;
    topics.retain(|topic| !deleted.contains(topic));

    for topic in topics {
        let node = access::get_readable(client, &paths::topic(&topic), false).await?;
        let Some(Ok(assignment)) = node.map(|(data, _)| TopicAssignment::decode(&data)) else {
            continue;
        };
        for index in assignment.partitions.into_keys() {
            let path = paths::partition_state(&topic, index);
            let state = access::get_readable(client, &path, false).await?;
            if state.is_some_and(|(data, _)| LeaderAndIsr::decode(&data).is_ok()) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
