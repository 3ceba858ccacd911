//! Shows a simulated broker's logs to the broker's own elections by logs. These logs have one directory and no topic ids.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use broker_cluster::log_election::{LocalLog, LocalLogs, LogSummary};
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{Inventory, Partition, SimShard};
use proto::kafka::Uuid;
use tokio::sync::Notify;

use super::roles::SimHost;
use super::session::Shared;

/// The state that the world and the broker's task share.
pub(super) struct SimLogs {
    pub(super) inventory: Rc<Inventory>,
    replicas: Rc<ReplicaManager<SimHost>>,
    shared: Shared,
    image: RefCell<Arc<ClusterImage>>,
    changed: Notify,
}

impl SimLogs {
    pub(super) fn new(
        inventory: Rc<Inventory>,
        replicas: Rc<ReplicaManager<SimHost>>,
        shared: Shared,
    ) -> Self {
        Self { inventory, replicas, shared, image: RefCell::default(), changed: Notify::new() }
    }

    /// To be called after each request of the controller.
    pub(super) fn on_roles_changed(&self, image: &Arc<ClusterImage>) {
        self.image.replace(image.clone());
        self.changed.notify_one();
    }
}

impl LocalLogs for SimLogs {
    fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inventory) -> T + Send + 'static,
    ) -> T {
        work(&self.inventory)
    }

    async fn describe(&self, partitions: Vec<(TopicPartition, Option<Uuid>)>) -> Vec<LocalLog> {
        let partitions: Vec<_> = partitions.into_iter().map(|(partition, _)| partition).collect();
        self.shared.on_shard(move |shard| describe_logs(shard, &partitions)).await
    }

    fn has_failed_dir(&self) -> bool {
        false
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.image.borrow().clone()
    }

    fn withheld(&self) -> Vec<TopicPartition> {
        self.replicas.withheld_partitions()
    }

    async fn changed(&self) {
        self.changed.notified().await;
    }

    fn now_ms(&self) -> u64 {
        self.shared.uptime_ms()
    }
}

fn describe_logs(shard: &mut SimShard, partitions: &[TopicPartition]) -> Vec<LocalLog> {
    let describe = |partition| {
        let summary = shard.run_on(partition, |hosted: &mut Partition| Ok(LogSummary::of(hosted)));
        summary.map_or(LocalLog::Absent, LocalLog::Ready)
    };
    partitions.iter().map(describe).collect()
}
