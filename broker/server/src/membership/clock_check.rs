//! Compares this machine's clock with ZooKeeper's: at the start, and for as long as the clock is doubted.
#![allow(clippy::disallowed_methods, reason = "starts a task")]

use std::sync::Arc;
use std::time::Duration;

use broker_service::service::Broker;
use broker_storage::threads::spawn_task;
use proto::kafka::extensions::znodes::CLOCK_PROBE_PREFIX;
use proto_client::zk_client::{CreateMode, OwnedAcl, ZkClient};
use proto_runtime::process::clock::now_ms;

const CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Compares the clocks, and starts the task that repeats it. To be called before any log gets a role.
pub(crate) async fn start(broker: &Arc<Broker>, client: &ZkClient) {
    compare(broker, client).await;
    let broker = broker.clone();
    spawn_task(async move {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if !broker.shards().clock().has_doubts() {
                continue;
            }
            if let Ok(client) = broker.zk.client() {
                compare(&broker, &client).await;
            }
        }
    });
}

/// ZooKeeper shows its time only in what it writes. Without an answer the other guards remain: a new cluster has no
/// `/brokers` yet.
async fn compare(broker: &Broker, client: &ZkClient) {
    let prefix = format!("{CLOCK_PROBE_PREFIX}{}-", broker.id);
    // read first, so that a slow answer does not look like a clock that is behind
    let wall_ms = now_ms();

    // ZooKeeper 3.4 has no create2
    let created = client.create(&prefix, None, &[OwnedAcl::OPEN], CreateMode::EphemeralSequential);
    let Ok(path) = created.await else {
        return;
    };

    let found = client.exists(&path, false).await;
    // otherwise it goes with the session
    let _ = client.delete(&path, -1).await;
    let Ok(Some(stat)) = found else {
        return;
    };

    let later_ms = now_ms();
    let zookeeper_ms = stat.ctime.saturating_add(later_ms - wall_ms);
    broker.shards().clock().compare_with_zookeeper(later_ms, zookeeper_ms);
}
