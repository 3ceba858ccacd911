//! What the session's loops need from the broker around them. The real broker and the simulator both provide it, so both run
//! the same loops.

use std::io;
use std::sync::Arc;

use broker_cluster::controller::request::QueueMarks;
use broker_cluster::controller::{BrokerTransport, Event, Rules};
use broker_common::config::EndPoint;
use broker_common::ids::{BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::BrokerInfo;
use broker_storage::metrics::Metrics;
use proto_client::zk_client::{Error, ZkClient};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Interval;

use super::controller_watch::DeadController;
use super::lease_keeper::Holder;
use super::lifecycle::{Obstacle, Seen};
use super::session::Inbox;

/// The steps of a registration that lie outside of ZooKeeper, in the order of their calls.
pub trait Registrant: Holder {
    /// Opens a new session, however long that takes.
    fn reconnect(&self) -> impl Future<Output = (ZkClient, Arc<Inbox>)>;

    /// Compares the disks with this ZooKeeper before their logs are surveyed. Returns the obstacle, if there is one.
    fn prepare(&self, client: &ZkClient) -> impl Future<Output = Option<Seen>>;

    /// Reports that this broker has left the ISRs of logs that may have lost records.
    fn on_surveyed(
        &mut self,
        missing: &[TopicPartition],
        recreated: &[TopicPartition],
    ) -> impl Future<Output = ()>;

    /// Keeps the credentials for the next run, which closes this session.
    fn store_session(&mut self, client: &ZkClient);

    /// Whether another broker answers at these addresses, which are registered under this broker's id.
    fn has_running_twin(&self, points: &[EndPoint], own: &BrokerInfo)
    -> impl Future<Output = bool>;

    fn log_obstacle(&self, obstacle: &Obstacle);

    /// Writes this broker's id into the directories that lack it.
    fn write_ids(&self) -> impl Future<Output = io::Result<()>>;

    /// Gives the registered session to the rest of the broker.
    fn on_registered(&mut self, client: &ZkClient);

    /// Whether the rest of the broker has a session with a connection.
    fn is_connected(&self) -> bool;

    /// Takes the session back.
    fn on_unregistered(&self);

    /// Closes the session at a clean stop.
    fn close(&self, client: &ZkClient) -> impl Future<Output = ()>;
}

/// The broker while it is registered, and while the controller runs in it.
pub trait Host: Registrant {
    type Follower: Follow;
    type Transport: QueuedTransport;
    type ControllerWatch: Future<Output = DeadController> + Unpin;

    /// Returns the time of day.
    fn wall_ms(&self) -> i64;

    fn metrics(&self) -> &Arc<Metrics>;

    /// Reads the znodes that every broker follows, and sets their watches.
    fn follow(&self, client: &ZkClient, inbox: &Arc<Inbox>)
    -> impl Future<Output = Self::Follower>;

    fn mark_joined(&self);

    /// Returns a future that runs [`super::controller_watch::wait_for_controller_death`].
    fn watch_controller(&self, client: &ZkClient) -> Self::ControllerWatch;

    /// Reads the settings of all topics for a new controller.
    fn reload_topics(&self, client: &ZkClient) -> impl Future<Output = Result<(), Error>>;

    fn rules(&self, epoch: ControllerEpoch) -> Rules;

    /// Returns a new controller's ways to the brokers, whose answers go to `events`.
    fn transport(&self, events: mpsc::Sender<Event>) -> Self::Transport;

    /// Returns a new controller's timer for balancing leaders, if that is enabled.
    fn start_balances(&self) -> Option<Interval>;
}

/// Follows the znodes that are not the controller's, for one session.
pub trait Follow {
    /// Work that comes with time.
    type Due;

    /// Handles a watch before the controller does. Returns whether the path may concern the controller too.
    fn before_controller(&mut self, path: &str) -> impl Future<Output = bool>;

    /// Does the rest for that watch, which must not delay the election of leaders.
    fn after_controller(&mut self, _path: &str) -> impl Future<Output = ()> {
        std::future::ready(())
    }

    /// Applies the new notifications of these folders without a listing.
    fn catch_up(&self, _folders: &[&'static str]) -> impl Future<Output = ()> {
        std::future::ready(())
    }

    /// Waits for work, which may be for ever. A wait that is dropped loses none.
    fn wait_until_due(&mut self) -> impl Future<Output = Self::Due>;

    fn on_due(&mut self, due: Self::Due) -> impl Future<Output = ()>;

    /// Whether keys that a controller reads only when it begins have changed since the last call.
    fn take_new_rules(&mut self) -> bool {
        false
    }
}

/// Ways to the brokers that have a queue for each.
pub trait QueuedTransport: BrokerTransport {
    /// Returns the number of queued requests for each broker.
    fn queued_counts(&self) -> Vec<(BrokerId, usize)>;

    /// Puts a mark at the end of each broker's queue.
    fn mark_queues(&self) -> QueueMarks;

    /// Resolves once this broker itself has taken all that it has been sent until now.
    fn own_queue_drained(&self) -> oneshot::Receiver<()>;
}
