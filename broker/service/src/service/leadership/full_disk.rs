//! Collects the offers of replicas on a full disk to leave their ISRs, and of damaged leaders to hand over, and has them written.

use std::sync::Arc;
use std::time::Duration;

use broker_cluster::log_election::full_disk::withdraw;
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::mutants::{self, Mutant};
use broker_storage::partition::Withdrawal;
use broker_storage::threads::spawn_task;
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use tracing::debug;

use super::Leadership;
use crate::service::cluster::ClusterView;

const ROUND_INTERVAL: Duration = Duration::from_millis(250);

pub type Offers = Vec<(TopicPartition, Withdrawal)>;

/// The replicas of a real or a simulated broker.
pub trait Offering {
    /// Returns the broker's session, if it has a connection.
    fn connected_client(&self) -> Option<ZkClient>;

    /// Returns the offers of replicas whose logs found no room to be created.
    fn offers_without_log(&self) -> Offers;

    fn has_full_dir(&self) -> bool;

    fn has_damage_handover(&self) -> bool;

    fn collect_offers(&self) -> impl Future<Output = Offers>;

    /// Lets these leaders continue. Returns false if the shards have stopped.
    fn cancel_handovers(
        &self,
        kept: Vec<(TopicPartition, LeaderEpoch)>,
    ) -> impl Future<Output = bool>;
}

struct BrokerReplicas {
    cluster: Arc<ClusterView>,
    replicas: Arc<ReplicaManager>,
}

impl Offering for BrokerReplicas {
    fn connected_client(&self) -> Option<ZkClient> {
        self.cluster.zk.client().ok().filter(|_| self.cluster.zk.is_connected())
    }

    fn offers_without_log(&self) -> Offers {
        if !self.replicas.shards().tolerates_full_disks() {
            return Offers::new();
        }
        self.replicas.withdrawals_without_log()
    }

    fn has_full_dir(&self) -> bool {
        self.replicas.shards().has_full_dir()
    }

    fn has_damage_handover(&self) -> bool {
        self.replicas.shards().has_damage_handover()
    }

    async fn collect_offers(&self) -> Offers {
        self.replicas.offer_withdrawals().await
    }

    async fn cancel_handovers(&self, kept: Vec<(TopicPartition, LeaderEpoch)>) -> bool {
        let cancelled = self.replicas.shards().run_on_each(kept, |partition, epoch| {
            partition.cancel_handover(epoch);
            Ok(())
        });
        cancelled.await.is_ok()
    }
}

/// Once, within a tokio runtime.
pub fn start(
    leadership: Arc<Leadership>,
    cluster: Arc<ClusterView>,
    replicas: Arc<ReplicaManager>,
) {
    spawn_task(run(leadership, BrokerReplicas { cluster, replicas }));
}

/// Runs one round after another, until the shards stop.
pub async fn run(leadership: Arc<Leadership>, replicas: impl Offering) {
    // a leader's offer has to be settled, even if its disk has room again
    let mut has_offers = false;
    loop {
        pause(ROUND_INTERVAL).await;
        // an offer stops a leader's producers until ZooKeeper has answered
        let Some(client) = replicas.connected_client() else { continue };

        let mut offers = replicas.offers_without_log();
        let is_full = replicas.has_full_dir() && !mutants::is_active(Mutant::OfferOnlyForDamage);
        if has_offers || is_full || replicas.has_damage_handover() {
            offers.extend(replicas.collect_offers().await);
        }

        offers.retain(|(partition, offer)| may_apply(&leadership, partition, offer));
        has_offers = !offers.is_empty();
        match withdraw(&client, BrokerId(leadership.id), offers).await {
            Ok(kept) => {
                if !replicas.cancel_handovers(kept).await {
                    return;
                }
            }
            // the session's owner logs its end
            Err(error) => debug!("Replicas on a full disk cannot leave their ISRs: {error}"),
        }
    }
}

/// Whether ZooKeeper has to be asked. A follower repeats its offer for as long as it has no room.
fn may_apply(leadership: &Leadership, partition: &TopicPartition, offer: &Withdrawal) -> bool {
    let image = leadership.metadata.load();
    let topic = image.topic(&partition.topic);
    let known = topic.and_then(|topic| topic.partitions.get(&partition.partition));
    let is_in_isr =
        known.is_some_and(|known| known.isr.len() > 1 && known.isr.contains(&leadership.id));
    is_in_isr || offer.is_of_leader()
}
