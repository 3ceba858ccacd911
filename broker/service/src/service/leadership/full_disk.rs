//! Collects the offers of replicas on a full disk to leave their ISRs, and of damaged leaders to hand over, and has them written.
#![allow(clippy::disallowed_methods, reason = "a driver: starts its task, waits between rounds")]

use std::sync::Arc;
use std::time::Duration;

use broker_cluster::log_election::full_disk::withdraw;
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::partition::Withdrawal;
use broker_storage::threads::spawn_task;
use tracing::debug;

use crate::service::cluster::ClusterView;

const ROUND_INTERVAL: Duration = Duration::from_millis(250);

/// Once, within a tokio runtime.
pub fn start(cluster: Arc<ClusterView>, replicas: Arc<ReplicaManager>) {
    spawn_task(run(cluster, replicas));
}

async fn run(cluster: Arc<ClusterView>, replicas: Arc<ReplicaManager>) {
    let shards = replicas.shards();
    // a leader's offer has to be settled, even if its disk has room again
    let mut has_offers = false;
    loop {
        tokio::time::sleep(ROUND_INTERVAL).await;
        // an offer stops a leader's producers until ZooKeeper has answered
        let Ok(client) = cluster.zk.client() else { continue };
        if !cluster.zk.is_connected() {
            continue;
        }

        let mut offers = Vec::new();
        if shards.tolerates_full_disks() {
            offers = replicas.withdrawals_without_log();
        }
        if has_offers || shards.has_full_dir() || shards.has_damage_handover() {
            offers.extend(replicas.offer_withdrawals().await);
        }

        offers.retain(|(partition, offer)| may_apply(&cluster, partition, offer));
        has_offers = !offers.is_empty();
        match withdraw(&client, BrokerId(cluster.id), offers).await {
            Ok(kept) => {
                let cancelled = shards.run_on_each(kept, |partition, epoch| {
                    partition.cancel_handover(epoch);
                    Ok(())
                });
                if cancelled.await.is_err() {
                    return;
                }
            }
            // the session's owner logs its end
            Err(error) => debug!("Replicas on a full disk cannot leave their ISRs: {error}"),
        }
    }
}

/// Whether ZooKeeper has to be asked. A follower repeats its offer for as long as it has no room.
fn may_apply(cluster: &ClusterView, partition: &TopicPartition, offer: &Withdrawal) -> bool {
    let image = cluster.metadata.load();
    let topic = image.topic(&partition.topic);
    let known = topic.and_then(|topic| topic.partitions.get(&partition.partition));
    let is_in_isr =
        known.is_some_and(|known| known.isr.len() > 1 && known.isr.contains(&cluster.id));
    is_in_isr || offer.is_of_leader()
}
