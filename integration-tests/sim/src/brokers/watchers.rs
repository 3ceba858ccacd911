//! Starts the broker's own watches over simulated connections: the controller's on each broker, and each broker's on the
//! controller.

use broker_cluster::controller::LiveBroker;
use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use broker_service::service::leadership::broker_watch::{Dialled, Pinged, watch_over};
use proto_client::zk_client::ZkClient;

use super::asks::Ask;
use super::net::ConnectOutcome;
use super::session::Shared;
use super::wires::Wire;
use super::world::World;

impl Pinged for Wire {
    async fn ping(&mut self) -> bool {
        self.call(Ask::Ping).await.is_some()
    }

    async fn wait_for_end(&mut self) {
        self.receive().await;
    }

    fn has_ended_in_order(&self) -> bool {
        self.end == Some(true)
    }
}

async fn connect(shared: &Shared, id: BrokerId) -> Dialled<Wire> {
    match Wire::dial(shared, id).await {
        Ok(mut wire) => match wire.ping().await {
            true => Dialled::Connected(wire),
            false => Dialled::Failed,
        },
        Err(ConnectOutcome::Refused) => Dialled::Refused,
        Err(_) => Dialled::Failed,
    }
}

/// Resolves when the registration of `watched` is marked as replaced.
pub(super) async fn watch(shared: &Shared, client: &ZkClient, watched: LiveBroker, clock: &Clock) {
    watch_over(|| connect(shared, watched.id), client, &watched, clock).await;
}

impl World {
    /// A broker sees the end of a connection that another has made.
    pub(super) fn server_saw_close(&mut self, node: usize, conn: u64) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        if process.watched_over.remove(&conn).is_some() || process.shares.on_disconnect(now, conn) {
            self.settle(node);
        }
    }
}
