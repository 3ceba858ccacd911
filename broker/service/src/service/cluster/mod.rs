//! This broker's place in its cluster: its registration, its metadata, and its ways to ZooKeeper and to the other brokers.
//!
//! | file | what |
//! | --- | --- |
//! | `first_metadata` | the moment from which a broker that has started knows its cluster |
//! | `members` | the brokers that get replicas while they are down |
//! | `connections` | connections to other brokers |
//! | `catch_up` | the wait of an admin request until all brokers have its change |
//! | `end_offsets` | the ends of logs, from their leaders |
//! | `quorum` | the state of a node's voters, for `kafka-metadata-quorum.sh` |

pub mod catch_up;
mod connections;
pub mod end_offsets;
pub mod first_metadata;
pub mod members;
pub(crate) mod quorum;

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::replication::fetcher::Peers;
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::config::KafkaConfig;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::names::TopicPartition;
use broker_common::zk::ZkAccess;
use broker_storage::metadata::MetadataCache;
use broker_storage::metrics::Metrics;
use proto_security::tls::Connector;
use tokio::sync::mpsc;

use self::catch_up::CatchUp;
pub use self::connections::Connections;
use super::settings::LiveSettings;
use crate::latch::Latch;

pub struct ClusterView {
    pub(crate) id: i32,
    pub(crate) zk: Arc<ZkAccess>,
    /// Set at the start, if the sessions with ZooKeeper have TLS.
    pub zookeeper_tls: OnceLock<Arc<Connector>>,
    pub(crate) metadata: Arc<MetadataCache>,
    /// czxid of the registration; -1 before the first
    epoch: AtomicI64,
    /// open once there was a registration
    pub(crate) registered: Latch,
    /// open once registered, and the controller is elected, with all its work done where it is this broker
    joined: Latch,
    /// open once the controller has sent the metadata of a cluster that this broker belongs to
    pub known: Latch,
    /// The ids of the [members], in order. Empty unless absent brokers get replicas.
    pub(crate) members: ArcSwap<Vec<i32>>,
    pub membership: mpsc::Sender<ControllerRequest>,
    catch_up: CatchUp,
    settings: Arc<LiveSettings>,
    replicas: Arc<ReplicaManager>,
    metrics: Arc<Metrics>,
}

impl ClusterView {
    pub(super) fn new(
        id: i32,
        zk: Arc<ZkAccess>,
        membership: mpsc::Sender<ControllerRequest>,
        settings: Arc<LiveSettings>,
        replicas: Arc<ReplicaManager>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self {
            id,
            zk,
            zookeeper_tls: OnceLock::new(),
            metadata: Arc::default(),
            epoch: AtomicI64::new(-1),
            registered: Latch::default(),
            joined: Latch::default(),
            known: Latch::default(),
            members: ArcSwap::default(),
            membership,
            catch_up: CatchUp::new(),
            settings,
            replicas,
            metrics,
        }
    }

    /// Marks this broker as registered, and the election of the controller as decided.
    pub fn mark_joined(&self) {
        self.joined.open();
    }

    /// The broker epoch (KIP-380).
    pub fn epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.epoch.load(Ordering::Acquire))
    }

    pub fn set_epoch(&self, epoch: BrokerEpoch) {
        self.epoch.store(epoch.get(), Ordering::Release);
        self.registered.open();
    }

    /// Whether this broker believes to be the controller.
    pub fn is_controller(&self) -> bool {
        self.metadata.load().controller_id == Some(self.id)
    }
}

impl Peers for ClusterView {
    fn address_of(&self, broker: BrokerId) -> Option<(String, u16)> {
        let image = self.metadata.load();
        let point = image.nodes.get(&broker.get())?;
        let point = point.end_point(&self.settings.config().inter_broker_listener)?;
        Some((point.host.to_string(), u16::try_from(point.port).ok()?))
    }

    fn broker_epoch(&self) -> BrokerEpoch {
        self.epoch()
    }

    fn config(&self) -> Arc<KafkaConfig> {
        Arc::clone(&self.settings.config())
    }

    fn replicated(&self, partition: &TopicPartition, bytes: usize) {
        let all = self.metrics.topics.all();
        all.replication_bytes_in.add(bytes as u64);
        let reassigned = self.replicas.reassigning_partitions();
        let adding = reassigned.get(partition);
        if adding.is_some_and(|adding| adding.contains(&BrokerId(self.id))) {
            all.reassignment_bytes_in.add(bytes as u64);
        }
    }
}
