//! The whole broker, as the handlers and the program see it. It builds the rooms, and has the state that only handlers use.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64};

use arc_swap::Guard;
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::quota::rate::Window;
use broker_cluster::quota::{Quotas, Table, Windows};
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_common::clock::Clock;
use broker_common::config::KafkaConfig;
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::zk::ZkAccess;
use broker_storage::fetch::convert::Conversions;
use broker_storage::fetch::session::FetchSessions;
use broker_storage::metadata::MetadataCache;
use broker_storage::metrics::Metrics;
use broker_storage::shard::{LogManager, Shards};
use proto_status::findings::problems::Problem;
use tokio::sync::{Semaphore, mpsc};

use super::access::{Access, AccessControl, TokenStore};
use super::cluster::ClusterView;
use super::coordinators::Coordinators;
use super::inquiry::Observations;
use super::leadership::Leadership;
use super::leadership::overlap::{Overlap, ReplicaFacts};
use super::leadership::shared_lease::SharedLease;
use super::recovery::Recovery;
use super::roles::Roles;
use super::settings::LiveSettings;

pub struct Broker {
    pub id: i32,
    pub cluster_id: String,

    pub settings: Arc<LiveSettings>,
    pub access: Access,
    pub cluster: Arc<ClusterView>,
    pub leadership: Arc<Leadership>,
    pub coordinators: Arc<Coordinators>,
    pub recovery: Arc<Recovery>,
    pub observations: Arc<Observations>,
    pub roles: Arc<Roles>,

    // The rooms share these parts, and most requests use them.
    pub zk: Arc<ZkAccess>,
    pub metadata: Arc<MetadataCache>,
    pub lease: Arc<SharedLease>,
    pub replicas: Arc<ReplicaManager>,
    pub metrics: Arc<Metrics>,
    clock: Clock,

    pub overlap: Overlap,
    pub fetch_sessions: FetchSessions,
    pub(crate) conversions: Conversions,
    pub quotas: Quotas,
    /// permits for slow record validations, one for each core: decompressed records take memory
    pub(crate) checkers: Arc<Semaphore>,
    pub(crate) logged: Logged,
}

/// What the handlers have logged already, so that a repeated request does not repeat the line.
pub(crate) struct Logged {
    /// why clients are disconnected before the cluster is known
    pub(crate) unknown_cluster: AtomicBool,
    /// The last broker epoch above its own that a log line has named.
    pub(crate) later_epoch: AtomicI64,
    /// why groups wait for their topic
    pub(crate) why_groups_wait: AtomicBool,
    /// why transactions wait for their topic
    pub(crate) why_transactions_wait: AtomicBool,
    /// why topics that clients ask for are not created yet
    pub(crate) why_topics_wait: AtomicBool,
}

impl Default for Logged {
    fn default() -> Self {
        Self {
            unknown_cluster: AtomicBool::new(false),
            later_epoch: AtomicI64::new(-1),
            why_groups_wait: AtomicBool::new(false),
            why_transactions_wait: AtomicBool::new(false),
            why_topics_wait: AtomicBool::new(false),
        }
    }
}

impl Broker {
    pub fn new(
        id: i32,
        cluster_id: String,
        config: KafkaConfig,
        shards: Shards,
        logs: Option<LogManager>,
        membership: mpsc::Sender<ControllerRequest>,
    ) -> Self {
        let slots = config.max_incremental_fetch_session_cache_slots;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let quotas = initial_quotas(&config);
        let access = Access::new(&config);

        let clock = Clock::start();
        let zk = Arc::<ZkAccess>::default();
        let metrics = Arc::<Metrics>::default();
        let replicas = Arc::new(ReplicaManager::new(BrokerId(id), shards.clone(), logs));

        let settings = Arc::new(LiveSettings::new(id, config, zk.clone(), replicas.clone()));
        let cluster = Arc::new(ClusterView::new(
            id,
            zk.clone(),
            membership,
            settings.clone(),
            replicas.clone(),
            metrics.clone(),
        ));
        let lease_ms = settings.config().lease_ms().unwrap_or(0);
        let lease = Arc::new(SharedLease::new(lease_ms, Clock::start()));
        let topics = settings.clone();
        let leadership = Arc::new(Leadership {
            id: cluster.id,
            lease: lease.clone(),
            metadata: cluster.metadata.clone(),
            min_isr: Box::new(move |topic| {
                usize::try_from(topics.topic_config(topic).min_insync_replicas).unwrap_or(1)
            }),
        });
        let coordinators = Arc::new(Coordinators::new(
            cluster.clone(),
            settings.clone(),
            leadership.clone(),
            shards.clone(),
            metrics.clone(),
        ));
        let recovery = Arc::new(Recovery::new(
            cluster.clone(),
            settings.clone(),
            replicas.clone(),
            coordinators.clone(),
            clock.clone(),
        ));
        let observations = Arc::new(Observations::new(
            cluster.clone(),
            settings.clone(),
            coordinators.clone(),
            shards,
            clock.clone(),
        ));
        let roles = Arc::new(Roles::new(
            cluster.clone(),
            settings.clone(),
            replicas.clone(),
            lease.clone(),
            coordinators.clone(),
            recovery.clone(),
            metrics.clone(),
        ));

        Self {
            id,
            cluster_id,
            metadata: cluster.metadata.clone(),
            settings,
            access,
            cluster,
            leadership,
            coordinators,
            recovery,
            observations,
            roles,
            zk,
            lease,
            replicas,
            metrics,
            clock,
            overlap: Overlap::default(),
            fetch_sessions: FetchSessions::new(usize::try_from(slots).unwrap_or(0), random),
            conversions: Conversions::default(),
            quotas,
            checkers: Arc::new(Semaphore::new(cores.max(2))),
            logged: Logged::default(),
        }
    }

    /// A broker without ZooKeeper, for tests of what lies in front of it.
    pub fn without_zookeeper(id: i32, config: KafkaConfig, shards: Shards) -> Self {
        let (membership, _) = mpsc::channel(1);
        let this = Self::new(id, "test".into(), config, shards, None, membership);
        this.settings.set_registered_protocols(BTreeMap::new());
        this.cluster.registered.open();
        this.cluster.known.open();
        this
    }

    pub fn shards(&self) -> &Shards {
        self.replicas.shards()
    }

    /// Milliseconds since this broker began, of a clock that never goes back.
    pub fn uptime_ms(&self) -> u64 {
        self.clock.uptime_ms()
    }

    /// The configuration of this moment: dynamic changes replace it.
    pub fn config(&self) -> Guard<Arc<KafkaConfig>> {
        self.settings.config()
    }

    /// Returns whether a producer's batch may begin while an earlier one in this partition has no answer.
    pub fn allows_overlap(&self, partition: &TopicPartition) -> bool {
        let facts = ReplicaFacts {
            may_be_compacted: self.settings.may_be_compacted(&partition.topic),
            is_reassigning: self.replicas.reassigning_partitions().contains_key(partition),
        };
        self.overlap.is_allowed(partition, &self.metadata.load(), facts)
    }

    /// Returns the problems that the doctor can learn only from this process.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        const MAX_NAMED_ZNODES: usize = 20;

        let znodes = self.unreadable_znodes().into_iter().take(MAX_NAMED_ZNODES);
        let authorizer = self.access.voters_guard.is_active().then_some(Problem::MissingAuthorizer);
        let zookeeper = (!self.zk.is_connected()).then_some(Problem::NoZooKeeper);
        let network = self.access.acls.as_ref().and_then(|control| control.network_problem());
        let others = [authorizer, zookeeper, network].into_iter().flatten();
        znodes.map(Problem::UnreadableZnode).chain(others).collect()
    }

    /// Returns the paths of the ACLs, settings and tokens that this broker cannot read.
    pub fn unreadable_znodes(&self) -> Vec<String> {
        let acls = self.access.acls.iter().flat_map(AccessControl::unreadable_paths);
        let tokens = self.access.tokens.iter().flat_map(TokenStore::unreadable_paths);
        acls.chain(self.settings.stored.unreadable_paths()).chain(tokens).collect()
    }

    /// Epoch of the finalized features: none are finalized in ZooKeeper mode.
    pub fn finalized_features_epoch(&self) -> i64 {
        0
    }
}

/// Returns the quotas at startup, which are only those of the configuration file.
fn initial_quotas(config: &KafkaConfig) -> Quotas {
    let windows = Windows {
        clients: Window::new(config.quota_window_num, config.quota_window_size_seconds),
        controller: Window::new(
            config.controller_quota_window_num,
            config.controller_quota_window_size_seconds,
        ),
    };
    let limit = |bytes: i64| (bytes < i64::MAX).then_some(bytes as f64);
    let table =
        Table::new(limit(config.quota_producer_default), limit(config.quota_consumer_default));
    Quotas::new(windows, table)
}

/// Returns an unpredictable number, or 0 if the system cannot supply one. 0 is never a valid id.
fn random() -> i32 {
    getrandom::u32().map_or(0, |n| (n >> 1) as i32)
}
