//! Offers of the replicas on a full disk to leave their ISRs.

use broker_common::names::TopicPartition;
use broker_storage::partition::Withdrawal;

use super::replica_manager::ReplicaManager;

impl ReplicaManager {
    /// See [`broker_storage::shard::Partition::offer_withdrawal`].
    pub async fn offer_withdrawals(&self) -> Vec<(TopicPartition, Withdrawal)> {
        let hosted = self.hosted_partitions().into_iter();
        let items = hosted.map(|partition| (partition, ())).collect();
        let offers = self.shards().run_on_each(items, |partition, ()| {
            let offer = partition.offer_withdrawal();
            Ok(offer.map(|offer| (partition.name.clone(), offer)))
        });
        let offers = offers.await.unwrap_or_default().into_iter();
        offers.filter_map(|offer| offer.ok()?).collect()
    }

    /// Returns the offers of replicas whose logs a full disk has refused.
    pub fn withdrawals_without_log(&self) -> Vec<(TopicPartition, Withdrawal)> {
        let fence = self.lock();
        let refused = fence.refused_logs().iter();
        refused
            .map(|(partition, &epoch)| (partition.clone(), Withdrawal::WithoutLog { epoch }))
            .collect()
    }
}
