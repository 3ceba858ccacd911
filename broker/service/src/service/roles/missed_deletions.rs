//! Carries out the deletions of topics that this broker has missed while it was down or cut off.
//!
//! The controller of nodes notes the topic's id for each absent broker, in the transaction that frees the name. Only such a note
//! proves a deletion, because a topic may also be missing from a quorum that has lost data. Without it, the old log stays, and
//! [its topic id](broker_cluster::replication::strays) keeps it apart from a new topic.

use std::sync::Arc;

use broker_cluster::replication::missed_deletions::DeletedTopic;
use broker_cluster::replication::versions::Protocol;
use broker_common::config::KafkaConfig;
use broker_common::zk::access::{children, get, retry};
use broker_common::zk::json::TopicAssignment;
use broker_common::zk::{ZkError, paths};
use broker_storage::threads::spawn_task;
use proto::kafka::Uuid;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto_client::zk_client::ZkClient;
use proto_runtime::join_bounded::{join_bounded, try_join_bounded};
use tracing::warn;

use super::Roles;

/// Whether a deletion ends without the brokers that are down. All brokers must tell topics apart by their ids, so none may be
/// Apache's. A topic that is to be kept needs its znodes until each replica has copied them.
pub(crate) fn is_enabled(config: &KafkaConfig) -> bool {
    config.node.is_some()
        && config.deleted_topic_ms() == 0
        && Protocol::from_config(config).fetches_by_topic_id()
}

/// Sets the watch for the next note, and applies the present ones. A task does that, because it may wait for a disk.
#[allow(clippy::disallowed_methods, reason = "a driver: starts a task")]
pub fn watch(client: &ZkClient, roles: &Arc<Roles>) {
    if roles.settings.config().node.is_none() {
        return;
    }

    let client = client.clone();
    let roles = roles.clone();
    spawn_task(async move {
        let folder = paths::missed_deletions(roles.cluster.id);
        if let Ok(Some(_)) = retry(|| client.exists(&folder, true)).await {
            apply(&client, &roles).await;
        }
    });
}

/// Applies the notes if a request has a known name with another id. The new topic must not inherit partitions or offsets.
pub(super) async fn apply_before(roles: &Roles, request: &UpdateMetadataRequest) {
    let image = roles.cluster.metadata.load_full();
    let has_new_id = request.topic_states.iter().any(|topic| {
        image.topic(&topic.topic_name).is_some_and(|known| known.id != topic.topic_id)
    });
    if has_new_id
        && roles.settings.config().node.is_some()
        && let Ok(client) = roles.cluster.zk.client()
    {
        apply(&client, roles).await;
    }
}

/// Removes the noted topics from the metadata and from the disks, and then removes their notes.
pub async fn apply(client: &ZkClient, roles: &Roles) {
    let _applying = roles.applying_missed_deletions.lock().await;
    match try_apply(client, roles).await {
        Err(e) if !e.is_unreachable() => {
            warn!("The logs of topics that were deleted without this broker stay: {e}")
        }
        _ => {}
    }
}

async fn try_apply(client: &ZkClient, roles: &Roles) -> Result<(), ZkError> {
    let folder = paths::missed_deletions(roles.cluster.id);
    retry(|| client.sync("/")).await?;
    let names = children(client, &folder, true).await?;
    let ids = names.iter().filter_map(|name| name.parse().ok());
    let reads: Vec<_> = ids.map(|id| read_note(client, &folder, id)).collect();
    let topics: Vec<DeletedTopic> = try_join_bounded(reads).await?.into_iter().flatten().collect();
    if topics.is_empty() {
        return Ok(());
    }

    for topic in &topics {
        roles.forget_partitions(&roles.cluster.metadata.remove_topic(topic.id));
    }

    // A note that stays is applied again at the next start.
    let keeps_logs = roles.settings.config().deleted_topic_ms() > 0;
    if roles.replicas.delete_missed(&topics, keeps_logs).await {
        let notes: Vec<String> =
            topics.iter().map(|topic| format!("{folder}/{}", topic.id)).collect();
        join_bounded(notes.iter().map(|path| client.delete(path, -1)).collect()).await;
    }
    Ok(())
}

/// Returns `None` if the note is gone, or if an operator has restored the topic with this id. That also removes the note.
async fn read_note(
    client: &ZkClient,
    folder: &str,
    id: Uuid,
) -> Result<Option<DeletedTopic>, ZkError> {
    let path = format!("{folder}/{id}");
    let Some((data, _)) = get(client, &path, false).await? else {
        return Ok(None);
    };
    let name = String::from_utf8_lossy(&data).into_owned();

    if let Some((data, _)) = get(client, &paths::topic(&name), false).await?
        && TopicAssignment::decode(&data)?.id == Some(id)
    {
        let _ = client.delete(&path, -1).await;
        return Ok(None);
    }
    Ok(Some(DeletedTopic { name, id }))
}
