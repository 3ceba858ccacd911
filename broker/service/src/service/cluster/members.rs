//! The members of the cluster: the brokers that get new replicas also while they are down. They correspond to KRaft's registered
//! brokers, of which those that are down are called fenced. A broker enters the list itself, and an operator removes it.

use std::sync::Arc;

use broker_common::zk::access::{children, create_all, retry};
use broker_common::zk::paths;
use proto::kafka::ErrorCode;
use proto::zk::ErrorCode as ZkCode;
use proto_client::zk_client::{Error, ZkClient};
use tracing::{info, warn};

use super::{ClusterView, catch_up};

/// Enters this broker into the list and reads the list, or removes the broker if its configuration has no members.
pub async fn join(client: &ZkClient, cluster: &ClusterView) {
    if let Err(e) = update_own_entry(client, cluster).await {
        warn!("This broker cannot update its entry in {}: {e}", paths::MEMBERS);
    }
    if cluster.settings.config().places_on_absent_brokers() {
        read(client, cluster).await;
    }
}

async fn update_own_entry(client: &ZkClient, cluster: &ClusterView) -> Result<(), Error> {
    // After a change of `broker.id`, no broker returns with the former id.
    let former =
        cluster.replicas.inventory().map_or(cluster.id, |inventory| inventory.owner().get());
    if former != cluster.id && !cluster.joined.is_open() {
        remove(client, former).await?;
    }

    let path = paths::member(cluster.id);
    let is_member = retry(|| client.exists(&path, false)).await?.is_some();
    let is_wanted = cluster.settings.config().places_on_absent_brokers();
    match (is_member, is_wanted) {
        (false, true) => create_all(client, &path, None).await,
        (true, false) => remove(client, cluster.id).await,
        _ => Ok(()),
    }
}

async fn remove(client: &ZkClient, id: i32) -> Result<(), Error> {
    let path = paths::member(id);
    match retry(|| client.delete(&path, -1)).await {
        Err(e) if e.code() == Some(ZkCode::NoNode) => Ok(()),
        done => done,
    }
}

/// Reads the list, and sets the watch for its next change.
pub async fn read(client: &ZkClient, cluster: &ClusterView) {
    match children(client, paths::MEMBERS, true).await {
        Ok(names) => {
            let mut ids: Vec<i32> = names.iter().filter_map(|name| name.parse().ok()).collect();
            ids.sort_unstable();
            ids.dedup();
            cluster.members.store(Arc::new(ids));
        }
        Err(e) => warn!("{} cannot be read, so the known members stay: {e}", paths::MEMBERS),
    }
}

/// Removes the broker with this id from the list, for `kafka-cluster.sh unregister`. Its replicas stay assigned.
pub(crate) async fn unregister(cluster: &Arc<ClusterView>, id: &str) -> Result<(), ErrorCode> {
    if !cluster.settings.config().places_on_absent_brokers() {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let id = id.parse().map_err(|_| ErrorCode::INVALID_REQUEST)?;
    let client = cluster.zk.client().map_err(|_| ErrorCode::BROKER_NOT_AVAILABLE)?;
    if let Err(e) = remove(&client, id).await {
        warn!("Broker {id} cannot be unregistered: {e}");
        return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
    }

    info!("An operator has unregistered broker {id}, so it gets no new replicas while it is down");
    catch_up::wait_for_cluster(cluster).await;
    Ok(())
}
