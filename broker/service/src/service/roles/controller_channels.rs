//! Channels from the controller in this broker to all brokers, itself among them, and the rules that the broker's
//! configuration gives the controller.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: watches and reads of configurations are tasks"
)]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::channel::{
    Channel, Item, cleared_offsets, deletion_results, leader_and_isr_results,
};
use broker_cluster::controller::request::QueueMarks;
use broker_cluster::controller::{
    BrokerTransport, ControlRequest, Copies, Event, LiveBroker, Rules,
};
use broker_cluster::dial::Timeouts;
use broker_cluster::replication::topic_ids::{new_late_topic_id, new_topic_id};
use broker_common::ids::{BrokerId, ControllerEpoch};
use broker_storage::metadata::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use broker_storage::threads::spawn_task;
use proto_runtime::join_bounded::join_bounded;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tracing::error;

use super::{Roles, missed_deletions};
use crate::service::leadership::broker_watch;
use crate::service::recovery::deleted_topics::stop_replicas;
use crate::service::recovery::repair::copy_check::CopyChecker;

/// The logger of the controller, for its level in logging.yaml.
const LOGGER: &str = "broker::controller";

/// A queue and a task for each broker.
pub struct Channels {
    roles: Arc<Roles>,
    channels: HashMap<BrokerId, Channel>,
    /// the watch on each other broker, as a set of one task that ends when it is dropped
    watches: HashMap<BrokerId, JoinSet<()>>,
    copy_checker: Arc<CopyChecker>,
    events: mpsc::Sender<Event>,
}

impl Channels {
    /// `events`: where answers go.
    pub fn new(roles: Arc<Roles>, events: mpsc::Sender<Event>) -> Self {
        let copy_checker = Arc::new(CopyChecker::new(roles.recovery.clone()));
        Self { roles, channels: HashMap::new(), watches: HashMap::new(), copy_checker, events }
    }

    /// Starts the watch on a broker. The controller learns of its replacement from ZooKeeper.
    fn watch(&mut self, watched: LiveBroker) {
        let Ok(client) = self.roles.cluster.zk.client() else {
            return;
        };
        let id = watched.id;
        let config = Arc::clone(&self.roles.settings.config());
        let mut task = JoinSet::new();
        task.spawn(
            async move { broker_watch::wait_until_replaced(&client, &config, &watched).await },
        );
        self.watches.insert(id, task);
    }

    /// Number of queued requests for each broker.
    pub fn queued_counts(&self) -> Vec<(BrokerId, usize)> {
        let mut waiting: Vec<_> =
            self.channels.iter().map(|(id, one)| (*id, one.queued_count())).collect();
        waiting.sort_unstable();
        waiting
    }

    /// Puts a mark at the end of each broker's queue.
    pub fn mark_queues(&self) -> QueueMarks {
        self.channels.keys().map(|id| (*id, self.mark_queue(*id))).collect()
    }

    /// Resolves once this broker itself has taken all that it has been sent until now.
    pub fn own_queue_drained(&self) -> oneshot::Receiver<()> {
        self.mark_queue(BrokerId(self.roles.cluster.id))
    }

    fn mark_queue(&self, id: BrokerId) -> oneshot::Receiver<()> {
        let (reached, when) = oneshot::channel();
        if let Some(channel) = self.channels.get(&id) {
            channel.enqueue_marker(reached);
        }
        when
    }
}

impl BrokerTransport for Channels {
    fn open(&mut self, broker: &LiveBroker) {
        let events = self.events.clone();
        if broker.id == BrokerId(self.roles.cluster.id) {
            let own = || {
                let roles = self.roles.clone();
                Channel::start(|queue| apply(roles, queue, events))
            };
            self.channels.entry(broker.id).or_insert_with(own);
            return;
        }

        let config = self.roles.settings.config();
        let listener = &config.inter_broker_listener;
        let timeouts = Timeouts::from_config(&config);
        self.watch(broker.clone());

        let security = config.peer_security.clone();
        match Channel::open(broker, listener, timeouts, security, events) {
            Some(channel) => drop(self.channels.insert(broker.id, channel)),
            None => error!(
                target: LOGGER,
                "broker {} has no listener {listener}: the controller cannot reach it",
                broker.id
            ),
        }
    }

    fn close(&mut self, id: BrokerId) {
        self.watches.remove(&id);
        self.channels.remove(&id);
    }

    fn expect_stop(&mut self, id: BrokerId) {
        if let Some(channel) = self.channels.get(&id) {
            channel.expect_stop();
        }
    }

    fn send(&mut self, id: BrokerId, request: ControlRequest) -> Option<bool> {
        Some(self.channels.get(&id)?.send(request))
    }

    fn check_copies(&mut self, all: Vec<Copies>) -> Option<Event> {
        spawn_task(self.copy_checker.clone().answer(all, self.events.clone()));
        None
    }

    fn deliver_later(&mut self, event: Event, delay: Duration) {
        let events = self.events.clone();
        spawn_task(async move {
            tokio::time::sleep(delay).await;
            let _ = events.send(event).await;
        });
    }

    fn topics_found(&mut self, names: &[String]) {
        let settings = self.roles.settings.clone();
        let names = names.to_vec();
        spawn_task(async move {
            let reads = names.iter().map(|name| settings.read_topic_overrides(name));
            join_bounded(reads.collect()).await;
        });
    }
}

/// Hands this broker what its own controller has for it, in order.
async fn apply(roles: Arc<Roles>, mut queue: mpsc::Receiver<Item>, events: mpsc::Sender<Event>) {
    let id = BrokerId(roles.cluster.id);
    while let Some(item) = queue.recv().await {
        let event = match item {
            Item::Request(ControlRequest::LeaderAndIsr(request)) => {
                let answer = roles.apply_leader_and_isr(&request).await;
                let results = leader_and_isr_results(&request, answer);
                Event::Assigned { broker: id, results }
            }
            Item::Request(ControlRequest::UpdateMetadata(request)) => {
                let answer = roles.update_metadata(&request).await;
                let Some(event) = cleared_offsets(id, &request, &answer) else { continue };
                event
            }
            Item::Request(ControlRequest::StopReplica(request)) => {
                let answer = stop_replicas(&roles.recovery, &request).await;
                let results = deletion_results(&request, answer);
                Event::Stopped { broker: id, results }
            }
            Item::Mark(reached) => {
                let _ = reached.send(());
                continue;
            }
        };
        let _ = events.send(event).await;
    }
}

pub fn controller_rules(roles: &Roles, epoch: ControllerEpoch) -> Rules {
    let config = roles.settings.config();
    let topics = roles.settings.clone();
    let minimums = roles.settings.clone();
    let replicas = roles.replicas.clone();
    let node = config.node.is_some().then(|| roles.cluster.clone());
    Rules {
        id: BrokerId(roles.cluster.id),
        epoch,
        inter_broker_listener: config.inter_broker_listener.clone(),
        delete_topics: config.delete_topic_enable,
        deletes_without_absent_brokers: missed_deletions::is_enabled(&config),
        members: Box::new(move || {
            node.as_ref().map(|node| BrokerId::list(&node.members.load())).unwrap_or_default()
        }),
        imbalance_percentage: usize::try_from(config.leader_imbalance_per_broker_percentage)
            .unwrap_or(10),
        internal_topics: vec![
            (OFFSETS_TOPIC, usize::try_from(config.offsets_topic_replication_factor).unwrap_or(0)),
            (
                TRANSACTIONS_TOPIC,
                usize::try_from(config.transaction_state_log_replication_factor).unwrap_or(0),
            ),
        ],
        unclean: Box::new(move |topic| topics.topic_config(topic).unclean_leader_election_enable),
        min_isr: Box::new(move |topic| {
            usize::try_from(minimums.topic_config(topic).min_insync_replicas).unwrap_or(1)
        }),
        // a 2.7 controller rewrites znodes without their ids (Java then assigns new ids, and refuses the logs that have the
        // old ones)
        topic_id: Box::new(move |topic, znode, has_logs| {
            let stored = replicas.stored_topic_id(topic, znode.partitions.keys());
            stored.unwrap_or_else(if has_logs { new_late_topic_id } else { new_topic_id })
        }),
    }
}
