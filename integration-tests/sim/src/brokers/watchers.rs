//! The controller's watch on each broker, and each broker's on the controller. The decisions are those of `broker_cluster::lease`,
//! and the loops mirror `service/leadership/broker_watch.rs`.

use std::time::Duration;

use broker::membership::controller_watch::DeadController;
use broker_cluster::controller::LiveBroker;
use broker_cluster::lease::{self, FailureDetector};
use broker_common::ids::{BrokerEpoch, BrokerId};
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use tokio::sync::watch;

use super::asks::Ask;
use super::net::{ConnectOutcome, Party, Purpose};
use super::plan::MS;
use super::session::{Input, Shared};
use super::task::Task;
use super::world::{Event, World, id_of, node_of};

/// Wait before the next attempt to connect.
const RECONNECT_BACKOFF: u64 = 50 * MS;
/// Wait after an objection.
const SUSPICION_BACKOFF: Duration = Duration::from_secs(2);

/// The watch on one registration.
pub(super) struct Watcher {
    /// the last connection; the next attempt or ping is planned for that one
    conn: u64,
    is_connected: bool,
    detector: watch::Sender<FailureDetector>,
    pub(super) task: Task,
    pub(super) is_of_controller: bool,
}

/// Ends when the registration is marked as replaced.
async fn replace_when_suspected(
    shared: &Shared,
    client: &ZkClient,
    (id, epoch): (BrokerId, BrokerEpoch),
    mut observed: watch::Receiver<FailureDetector>,
) {
    let latest = observed.clone();
    let required_wait_ms = || latest.borrow().required_wait_ms(shared.uptime_ms());
    loop {
        let silent_at_ms = observed.borrow_and_update().silent_at_ms();
        if required_wait_ms().is_none() {
            let left_ms = silent_at_ms.unwrap_or(0).saturating_sub(shared.uptime_ms());
            tokio::select! {
                biased;
                _ = observed.changed() => {}
                () = pause(Duration::from_millis(left_ms)), if silent_at_ms.is_some() => {}
            }
            continue;
        }
        if let Ok(true) = lease::replace(client, id, epoch, &required_wait_ms).await {
            return;
        }
        pause(SUSPICION_BACKOFF).await;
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
        let LiveBroker { id, epoch, .. } = *watched;
        self.unwatch(node, |of, _| of == id);
        let now_ms = self.now / MS;
        let Some(process) = self.at(node).filter(|_| id != id_of(node)) else {
            return;
        };
        let (Some(terms), Some(client)) = (watched.info.lease, process.shared.client()) else {
            return;
        };
        let (detector, observed) = watch::channel(FailureDetector::new(terms.ms, now_ms));
        let shared = process.shared.clone();
        let task = Task::new(async move {
            replace_when_suspected(&shared, &client, (id, epoch), observed).await;
            if let Some(controller) = controller {
                shared.push(Input::ControllerDied(controller));
            }
        });
        let watcher = Watcher {
            conn: 0,
            is_connected: false,
            detector,
            task,
            is_of_controller: controller.is_some(),
        };
        process.watchers.insert(id, watcher);
        self.continue_watch(node, id, 0);
    }

    /// Ends the watches that `is_meant` selects by the id of their broker.
    pub(super) fn unwatch(&mut self, node: usize, is_meant: impl Fn(BrokerId, &Watcher) -> bool) {
        let Some(process) = self.at(node) else { return };
        let mut conns = Vec::new();
        process.watchers.retain(|id, watcher| {
            let ends = is_meant(*id, watcher);
            conns.extend(ends.then_some(watcher.conn));
            !ends
        });
        for conn in conns {
            self.hang_up(conn);
        }
    }

    fn watcher(&mut self, node: usize, id: BrokerId, conn: u64) -> Option<&mut Watcher> {
        let watcher = self.at(node)?.watchers.get_mut(&id);
        watcher.filter(|watcher| watcher.conn == conn)
    }

    fn plan_watch(&mut self, node: usize, id: BrokerId, conn: u64, after: u64) {
        let life = self.nodes[node].lives;
        let event = Event::Watch { node, life, id, conn };
        self.schedule(self.now + after, event);
    }

    /// Sends the next ping over `conn`, or makes a new connection in its place.
    pub(super) fn continue_watch(&mut self, node: usize, id: BrokerId, conn: u64) {
        let Some(watcher) = self.watcher(node, id, conn) else {
            return;
        };
        if watcher.is_connected {
            self.ask(conn, Ask::Ping);
            return;
        }
        let client =
            Party::Broker { node, life: self.nodes[node].lives, purpose: Purpose::Watch(id) };
        let next = self.dial(client, node_of(id));
        if let Some(watcher) = self.watcher(node, id, conn) {
            watcher.conn = next;
        }
    }

    pub(super) fn watch_dialled(
        &mut self,
        node: usize,
        id: BrokerId,
        conn: u64,
        tried: ConnectOutcome,
    ) {
        let Some(watcher) = self.watcher(node, id, conn) else {
            return;
        };
        match tried {
            // the connection counts once the first request is answered
            ConnectOutcome::Connected => {
                self.ask(conn, Ask::Ping);
                return;
            }
            ConnectOutcome::Refused => watcher.detector.send_modify(FailureDetector::on_refused),
            ConnectOutcome::Failed => {}
        }
        self.plan_watch(node, id, conn, RECONNECT_BACKOFF);
    }

    pub(super) fn ping_answered(&mut self, node: usize, id: BrokerId, conn: u64) {
        let now_ms = self.now / MS;
        let Some(watcher) = self.watcher(node, id, conn) else {
            return;
        };
        watcher.is_connected = true;
        watcher.detector.send_modify(|one| one.on_answer(now_ms));
        let interval_ms = watcher.detector.borrow().ping_interval_ms();
        self.plan_watch(node, id, conn, interval_ms * MS);
    }

    pub(super) fn watch_broken(&mut self, node: usize, id: BrokerId, conn: u64, is_orderly: bool) {
        let now_ms = self.now / MS;
        let Some(watcher) = self.watcher(node, id, conn) else {
            return;
        };
        if std::mem::take(&mut watcher.is_connected) {
            let detector = &watcher.detector;
            detector.send_modify(|one| one.on_closed(is_orderly, now_ms));
        }
        self.plan_watch(node, id, conn, RECONNECT_BACKOFF);
    }

    /// A broker sees the end of a connection that another has made.
    pub(super) fn server_saw_close(&mut self, node: usize, conn: u64) {
        let now = self.now;
        let Some(process) = self.at(node) else { return };
        if process.watched_over.remove(&conn) {
            process.lease.on_watcher_lost(now / MS);
            self.settle(node);
        } else if process.shares.on_disconnect(now, conn) {
            self.settle(node);
        }
    }
}
