//! Runs the broker's own loops of session, registration and controller. This file is their simulated host.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use broker::membership::announcements::read_announcements;
use broker::membership::controller_watch::{DeadController, wait_for_controller_death};
use broker::membership::host::{Follow, Host, QueuedTransport, Registrant};
use broker::membership::lifecycle::{Obstacle, Seen};
use broker::membership::session::Inbox;
use broker::membership::session_task::ClusterMembership;
use broker_cluster::controller::request::{ControllerRequest, QueueMarks};
use broker_cluster::controller::{
    BrokerTransport, ControlRequest, Copies, Event, LiveBroker, Rules,
};
use broker_cluster::log_election::{LogElections, Settings};
use broker_common::clock::Clock;
use broker_common::config::{EndPoint, SecurityProtocol};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{create_all, get, retry};
use broker_common::zk::json::{self, BrokerInfo, LeaseMark, LeaseTerms};
use broker_common::zk::paths;
use broker_service::service::leadership::Leadership;
use broker_service::service::leadership::overlap::Overlap;
use broker_storage::metrics::Metrics;
use broker_storage::shard::{IdNotes, LogDirs};
use proto::kafka::Uuid;
use proto_client::zk_client::{Credentials, Error, ZkClient};
use tokio::sync::{mpsc, oneshot, watch::Receiver};
use tokio::time::Interval;

use super::local_logs::SimLogs;
use super::retention::read_settings;
use super::session::{Output, Shared};
use super::task::Spawned;
use super::watchers::watch;

pub(super) struct Member {
    pub(super) id: BrokerId,
    pub(super) seed: u64,
    pub(super) session_ms: u64,
    /// `failover.lease.ms`
    pub(super) lease_ms: u64,
    pub(super) leadership: Arc<Leadership>,
    pub(super) clock: Clock,
    /// of its registration
    pub(super) epoch: Cell<BrokerEpoch>,
    pub(super) is_registered: Rc<Cell<bool>>,
    /// the session that a former run has left
    pub(super) former: Option<Credentials>,
    pub(super) logs: Arc<SimLogs>,
    pub(super) dirs: LogDirs,
    /// set once ZooKeeper is known to have the cluster of the disk
    pub(super) ids: OnceCell<IdNotes>,
    /// `unclean.recovery.timeout.ms`
    pub(super) recovery_timeout_ms: u64,
    pub(super) is_node: bool,
    /// `lost.partitions.start.empty`
    pub(super) accepts_loss: bool,
    /// the topic whose settings are in ZooKeeper
    pub(super) stored_topic: Option<&'static str>,
    pub(super) searches_retries: bool,
    /// It is `None` if no producer has several requests in flight, so the run needs no announcements.
    pub(super) overlap: Option<Rc<Overlap>>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) shared: Shared,
}

impl Member {
    /// Runs until a clean stop, or until the start is refused.
    pub(super) async fn run(
        self,
        commands: mpsc::Receiver<ControllerRequest>,
        mut stop: Receiver<bool>,
    ) {
        let shared = self.shared.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => return shared.out(Output::Left),
            () = self.close_former_session() => {}
        }

        let (client, inbox) = self.reconnect().await;
        let (started, mut is_started) = oneshot::channel();
        let membership = ClusterMembership {
            client,
            session_timeout: Duration::from_millis(self.session_ms),
            info: self.info(),
            logs: self.logs.clone(),
            elections: LogElections::new(Settings {
                id: self.id,
                session_timeout_ms: self.session_ms,
                timeout_ms: Some(self.recovery_timeout_ms),
                is_timeout_set: false,
                accepts_loss: self.accepts_loss,
                is_node: self.is_node,
            }),
            commands,
            stop,
            started: Some(started),
            host: self,
        };
        membership.run(inbox).await;
        shared.out(match is_started.try_recv() {
            Ok(Err(why)) => Output::GaveUp(why),
            _ => Output::Left,
        });
    }

    async fn close_former_session(&self) {
        if self.former.is_none() {
            return;
        }
        let old = self.shared.open(self.seed, self.session_ms, self.former.clone());
        // one that has expired is over
        if retry(|| old.exists("/", false)).await.is_ok() {
            old.close().await;
        }
    }

    fn info(&self) -> BrokerInfo {
        let (ms, mark) = (self.lease_ms, LeaseMark::Held);
        BrokerInfo {
            end_points: vec![EndPoint {
                name: "PLAINTEXT".into(),
                host: format!("broker{}", self.id),
                port: 9092,
                protocol: SecurityProtocol::Plaintext,
            }],
            jmx_port: -1,
            rack: None,
            timestamp_ms: 0,
            lease: Some(LeaseTerms { ms, mark }),
            group_protocols: Vec::new(),
            reports_logs: true,
            knows_eligible: true,
            searches_retries: self.searches_retries,
        }
    }

    /// Compares the cluster ids of ZooKeeper and of the disk, once for each process. Returns whether they agree.
    async fn identify(&self, client: &ZkClient) -> Result<bool, Error> {
        if self.ids.get().is_some() {
            return Ok(true);
        }
        let new = json::encode_cluster_id(&format!("{:x}", self.seed));
        create_all(client, paths::CLUSTER_ID, Some(&new)).await?;
        let node = get(client, paths::CLUSTER_ID, false).await?;
        let cluster = node.and_then(|(data, _)| json::decode_cluster_id(&data).ok());
        let cluster = cluster.filter(|cluster| self.dirs.check_cluster_id(cluster, 0).is_ok());
        cluster.iter().for_each(|cluster| self.logs.inventory.join_cluster(cluster));
        let ids = cluster.map(|cluster| self.dirs.ids_to_store(&cluster, self.id.get()));
        Ok(ids.is_some_and(|ids| self.ids.set(ids).is_ok()))
    }
}

impl Registrant for Member {
    async fn reconnect(&self) -> (ZkClient, Arc<Inbox>) {
        let client = self.shared.open(self.seed, self.session_ms, None);
        (client, self.shared.inbox())
    }

    async fn prepare(&self, client: &ZkClient) -> Option<Seen> {
        match self.identify(client).await {
            Ok(true) => None,
            Ok(false) => {
                self.shared.out(Output::WrongCluster);
                Some(Seen::Failed("its disk belongs to another cluster".into()))
            }
            Err(e) if client.state().is_alive() => Some(Seen::Refused(e.to_string())),
            Err(_) => Some(Seen::Ended),
        }
    }

    async fn on_surveyed(&mut self, _: &[TopicPartition], _: &[TopicPartition]) {
        self.shared.out(Output::Surveyed { accepts_loss: self.accepts_loss });
    }

    fn store_session(&mut self, client: &ZkClient) {
        self.shared.out(Output::Registers(client.session()));
    }

    async fn has_running_twin(&self, _: &[EndPoint], _: &BrokerInfo) -> bool {
        false
    }

    fn log_obstacle(&self, _: &Obstacle) {}

    async fn write_ids(&self) -> io::Result<()> {
        self.ids.get().map_or(Ok(()), IdNotes::write)
    }

    fn on_registered(&mut self, client: &ZkClient) {
        self.is_registered.set(true);
        self.shared.out(Output::Registered(self.epoch.get(), client.session()));
    }

    fn is_connected(&self) -> bool {
        self.is_registered.get()
    }

    fn on_unregistered(&self) {
        self.is_registered.set(false);
    }

    /// The world closes the session, after the broker's ports.
    async fn close(&self, _: &ZkClient) {}
}

impl Host for Member {
    type Follower = SimFollower;
    type Transport = SimWays;
    type ControllerWatch = Pin<Box<dyn Future<Output = DeadController>>>;

    fn wall_ms(&self) -> i64 {
        self.shared.wall_ms()
    }

    fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    async fn follow(&self, client: &ZkClient, _: &Arc<Inbox>) -> SimFollower {
        if let Some(topic) = self.stored_topic {
            read_settings(&self.shared, client, topic).await;
        }
        if let Some(overlap) = &self.overlap {
            read_announcements(client, overlap).await;
        }
        SimFollower {
            overlap: self.overlap.clone(),
            shared: self.shared.clone(),
            client: client.clone(),
            topic: self.stored_topic,
        }
    }

    fn mark_joined(&self) {}

    fn watch_controller(&self, client: &ZkClient) -> Self::ControllerWatch {
        let (shared, client, clock) = (self.shared.clone(), client.clone(), self.clock.clone());
        Box::pin(async move {
            wait_for_controller_death(&client, |watched| watch(&shared, &client, watched, &clock))
                .await
        })
    }

    async fn reload_topics(&self, _: &ZkClient) -> Result<(), Error> {
        Ok(())
    }

    fn rules(&self, epoch: ControllerEpoch) -> Rules {
        self.shared.out(Output::Elected(epoch));
        rules(self.id, epoch)
    }

    fn transport(&self, events: mpsc::Sender<Event>) -> SimWays {
        self.shared.out(Output::Listens(events));
        SimWays {
            id: self.id,
            shared: self.shared.clone(),
            clock: self.clock.clone(),
            open: BTreeMap::new(),
        }
    }

    /// The plan's faults decide when the leaders are balanced.
    fn start_balances(&self) -> Option<Interval> {
        None
    }
}

/// Follows the settings of the clients' topic, and the announcements of the brokers.
pub(super) struct SimFollower {
    shared: Shared,
    client: ZkClient,
    topic: Option<&'static str>,
    overlap: Option<Rc<Overlap>>,
}

impl Follow for SimFollower {
    type Due = Infallible;

    async fn before_controller(&mut self, path: &str) -> bool {
        if let (Some(overlap), paths::BROKER_IDS) = (&self.overlap, path) {
            overlap.forget_announcements();
        }
        let Some(topic) = self.topic.filter(|topic| path == paths::topic_config(topic)) else {
            return true;
        };
        read_settings(&self.shared, &self.client, topic).await;
        false
    }

    async fn after_controller(&mut self, path: &str) {
        if let (Some(overlap), paths::BROKER_IDS) = (&self.overlap, path) {
            read_announcements(&self.client, overlap).await;
        }
    }

    async fn wait_until_due(&mut self) -> Infallible {
        std::future::pending().await
    }

    async fn on_due(&mut self, due: Infallible) {
        match due {}
    }
}

/// The controller's ways to brokers are the world's.
pub(super) struct SimWays {
    id: BrokerId,
    shared: Shared,
    clock: Clock,
    /// each with the task that watches its broker
    open: BTreeMap<BrokerId, Spawned>,
}

impl BrokerTransport for SimWays {
    fn check_copies(&mut self, all: Vec<Copies>) -> Option<Event> {
        let answers = all.into_iter().map(|copies| (copies, true));
        Some(Event::CopiesChecked(answers.collect()))
    }

    fn open(&mut self, broker: &LiveBroker) {
        let (shared, clock, watched) = (self.shared.clone(), self.clock.clone(), broker.clone());
        let client = shared.client().filter(|_| broker.id != self.id);
        let task = self.shared.spawn(async move {
            if let Some(client) = client {
                watch(&shared, &client, watched, &clock).await;
            }
        });
        self.open.insert(broker.id, task);
        self.shared.out(Output::Open(broker.clone()));
    }

    fn close(&mut self, id: BrokerId) {
        self.open.remove(&id);
        self.shared.out(Output::Close(id));
    }

    fn send(&mut self, id: BrokerId, request: ControlRequest) -> Option<bool> {
        self.open.contains_key(&id).then(|| {
            self.shared.out(Output::Send(id, request));
            true
        })
    }
}

impl Drop for SimWays {
    fn drop(&mut self) {
        for id in std::mem::take(&mut self.open).into_keys() {
            self.shared.out(Output::Close(id));
        }
        self.shared.out(Output::Resigned);
    }
}

/// The queues are the world's, and no simulated request waits for them.
impl QueuedTransport for SimWays {
    fn queued_counts(&self) -> Vec<(BrokerId, usize)> {
        Vec::new()
    }

    fn mark_queues(&self) -> QueueMarks {
        QueueMarks::new()
    }

    fn own_queue_drained(&self) -> oneshot::Receiver<()> {
        oneshot::channel().1
    }
}

fn rules(id: BrokerId, epoch: ControllerEpoch) -> Rules {
    Rules {
        id,
        epoch,
        inter_broker_listener: "PLAINTEXT".into(),
        delete_topics: true,
        deletes_without_absent_brokers: false,
        members: Box::new(Vec::new),
        imbalance_percentage: 0,
        internal_topics: Vec::new(),
        unclean: Box::new(|topic| topic == super::scenarios::UNCLEAN),
        // Some plans give the leaders a lower minimum.
        min_isr: Box::new(|_| 2),
        topic_id: Box::new(|_, _, _| Uuid([9; 16])),
    }
}
