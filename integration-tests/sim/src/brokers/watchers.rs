//! Starts the broker's own watches over simulated connections: the controller's on each broker, and each broker's on the
//! controller.

use broker::membership::controller_watch::DeadController;
use broker_cluster::controller::LiveBroker;
use broker_common::clock::Clock;
use broker_common::ids::BrokerId;
use broker_service::service::leadership::broker_watch::{Dialled, Pinged, watch_over};

use super::asks::Ask;
use super::net::ConnectOutcome;
use super::session::{Input, Shared};
use super::task::Spawned;
use super::wires::Wire;
use super::world::{World, id_of};

/// The watch on one registration.
pub(super) struct Watcher {
    _task: Spawned,
    pub(super) is_of_controller: bool,
}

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

impl World {
    /// `controller`: the watched broker is that one.
    pub(super) fn watch(
        &mut self,
        node: usize,
        watched: &LiveBroker,
        controller: Option<DeadController>,
    ) {
        let (id, watched) = (watched.id, watched.clone());
        let clock = Clock::manual(self.uptime_ms.clone());
        let Some(process) = self.at(node).filter(|_| id != id_of(node)) else { return };
        let Some(client) = process.shared.client() else { return };
        let shared = process.shared.clone();
        let task = process.shared.spawn(async move {
            watch_over(|| connect(&shared, id), &client, &watched, &clock).await;
            if let Some(controller) = controller {
                shared.push(Input::ControllerDied(controller));
            }
        });
        let watcher = Watcher { _task: task, is_of_controller: controller.is_some() };
        process.watchers.insert(id, watcher);
    }

    /// Ends the watches that `is_meant` selects by the id of their broker.
    pub(super) fn unwatch(&mut self, node: usize, is_meant: impl Fn(BrokerId, &Watcher) -> bool) {
        if let Some(process) = self.at(node) {
            process.watchers.retain(|id, watcher| !is_meant(*id, watcher));
        }
    }

    /// A broker sees the end of a connection that another has made.
    pub(super) fn server_saw_close(&mut self, node: usize, conn: u64) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        if process.watched_over.remove(&conn).is_some() || process.shares.on_disconnect(now, conn) {
            self.settle(node);
        }
    }
}
