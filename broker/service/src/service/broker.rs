//! The state that all handlers share: one broker's parts, each with its one owner. No behaviour of
//! its own beyond handing a request to the part that it concerns.
#![allow(clippy::disallowed_methods, reason = "gives handlers the time of day")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, Guard};
use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::group::Groups;
use broker_cluster::quota::rate::Window;
use broker_cluster::quota::{Quotas, Table, Windows};
use broker_cluster::replication::fetcher::Peers;
use broker_cluster::replication::replica_manager::ReplicaManager;
use broker_cluster::txn::connections::ProducerConnections;
use broker_cluster::txn::{ProducerIds, Transactions};
use broker_common::clock::Clock;
use broker_common::config::{
    DiskLimit, KafkaConfig, REPLICATION_RATES, TopicConfig, TopicOverrides, unserved_topic_key,
};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use broker_common::names::TopicPartition;
use broker_common::security::ScramUsers;
use broker_common::zk::settings::Unknown;
use broker_common::zk::{ZkAccess, notifications};
use broker_storage::fetch::convert::Conversions;
use broker_storage::fetch::session::FetchSessions;
use broker_storage::log::LogConfig;
use broker_storage::metadata::{MetadataCache, SharedMap};
use broker_storage::metrics::Metrics;
use broker_storage::shard::{CleanerSettings, LogManager, Shards};
use proto::kafka::messages::leader_and_isr::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use proto::kafka::messages::update_metadata::{UpdateMetadataRequest, UpdateMetadataResponse};
use proto::kafka::{ErrorCode, Str};
use proto::sasl::scram::{Mechanism, ScramCredential};
use proto_page::curves::Curves;
use proto_security::tls::{Acceptor, Connector};
use proto_status::findings::problems::Problem;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tracing::warn;

use super::access_control::AccessControl;
use super::catch_up::CatchUp;
use super::connections::Connections;
use super::deleted_topics::DeletedOffsets;
use super::group_support::GroupSupport;
use super::share::LazyShares;
use super::shared_lease::SharedLease;
use super::stored_settings::StoredSettings;
use super::token_store::TokenStore;
use super::voters_guard::VotersGuard;
use crate::latch::Latch;

pub struct Broker {
    pub id: i32,
    pub cluster_id: String,
    config: ArcSwap<KafkaConfig>,
    /// `None`: all clients may do everything that `voters_guard` admits
    pub access: Option<AccessControl>,
    pub voters_guard: VotersGuard,
    /// notified at every change of `config`
    reconfigured: watch::Sender<()>,
    topic_overrides: ArcSwap<SharedMap<String, TopicOverrides>>,
    pub stored_settings: StoredSettings,
    pub applied_notifications: notifications::Applied,
    pub(super) group_support: GroupSupport,
    pub(super) catch_up: CatchUp,
    /// The ids of the [members](super::members), in order. Empty unless absent brokers get replicas.
    pub(crate) members: ArcSwap<Vec<i32>>,
    pub(super) applying_missed_deletions: tokio::sync::Mutex<()>,
    /// czxid of the registration; -1 before the first
    epoch: AtomicI64,
    /// open once there was a registration
    pub(crate) registered: Latch,
    pub lease: Arc<SharedLease>,
    pub metadata: MetadataCache,
    /// open once the controller has sent the metadata of a cluster that this broker belongs to
    pub cluster_known: Latch,
    /// open once registered, and the controller is elected, with all its work done where it is this broker
    pub(super) joined: Latch,
    /// a log line has named why clients are disconnected before `cluster_known`
    pub(crate) logged_unknown_cluster: AtomicBool,
    /// The last broker epoch above its own that a log line has named.
    pub(crate) logged_later_epoch: AtomicI64,
    pub metrics: Arc<Metrics>,
    pub curves: Curves,
    pub(crate) clients: super::clients::Clients,
    pub replicas: ReplicaManager,
    shards: Shards,
    pub fetch_sessions: FetchSessions,
    pub(crate) conversions: Conversions,
    pub quotas: Quotas,
    /// of `/config/users`
    scram_users: Mutex<ScramUsers>,
    /// of the listeners with TLS, by their names in lower case
    acceptors: Mutex<BTreeMap<String, Arc<Acceptor>>>,
    /// `None`: delegation tokens are off
    pub tokens: Option<TokenStore>,
    /// permits for slow record validations, one for each core: decompressed records take memory
    pub(crate) checkers: Arc<Semaphore>,
    /// set once ZooKeeper is there
    pub producer_ids: OnceLock<ProducerIds>,
    clock: Clock,
    pub zk: ZkAccess,
    /// Set at the start, if the sessions with ZooKeeper have TLS.
    pub zookeeper_tls: OnceLock<Arc<Connector>>,
    /// set once the logs are open
    pub groups: OnceLock<Arc<Groups>>,
    /// Set when the logs are open.
    pub transactions: OnceLock<Arc<Transactions>>,
    pub(crate) txn_connections: Connections,
    pub(crate) producer_connections: Mutex<ProducerConnections>,
    pub(super) shares: LazyShares,
    /// a log line has named why groups wait for their topic
    pub(crate) logged_why_groups_wait: AtomicBool,
    /// A log line has named why transactions wait for their topic.
    pub(crate) logged_why_transactions_wait: AtomicBool,
    /// A log line has named why topics that clients ask for are not created yet.
    pub(crate) logged_why_topics_wait: AtomicBool,
    /// brokers that are not alive, and that a log line has named because groups wait for them
    pub(crate) logged_dead_coordinators: Mutex<BTreeSet<i32>>,
    /// notified after each LeaderAndIsr and UpdateMetadata
    pub(super) roles_changed: Notify,
    pub membership: mpsc::Sender<ControllerRequest>,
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
        set_replication_quotas(&shards, &config);
        shards.set_disk_limit(DiskLimit::from_config(&config));
        Self {
            fetch_sessions: FetchSessions::new(usize::try_from(slots).unwrap_or(0), random),
            conversions: Conversions::default(),
            acceptors: Mutex::default(),
            quotas: initial_quotas(&config),
            group_support: GroupSupport::new(&config),
            access: config.access.as_ref().map(AccessControl::new),
            voters_guard: VotersGuard::default(),
            scram_users: Mutex::default(),
            catch_up: CatchUp::new(),
            members: ArcSwap::default(),
            applying_missed_deletions: Default::default(),
            tokens: config.token_rules().map(TokenStore::new),
            checkers: Arc::new(Semaphore::new(cores.max(2))),
            producer_ids: OnceLock::new(),
            clock: Clock::start(),
            lease: Arc::new(SharedLease::new(config.lease_ms().unwrap_or(0))),
            id,
            cluster_id,
            config: ArcSwap::from_pointee(config),
            reconfigured: watch::Sender::new(()),
            topic_overrides: ArcSwap::default(),
            stored_settings: StoredSettings::default(),
            applied_notifications: Default::default(),
            epoch: AtomicI64::new(-1),
            metadata: MetadataCache::default(),
            registered: Latch::default(),
            cluster_known: Latch::default(),
            joined: Latch::default(),
            logged_unknown_cluster: AtomicBool::new(false),
            logged_later_epoch: AtomicI64::new(-1),
            metrics: Arc::default(),
            curves: Curves::default(),
            clients: Default::default(),
            shards: shards.clone(),
            replicas: ReplicaManager::new(BrokerId(id), shards, logs),
            zk: ZkAccess::default(),
            zookeeper_tls: OnceLock::new(),
            groups: OnceLock::new(),
            transactions: OnceLock::new(),
            txn_connections: Connections::default(),
            producer_connections: Mutex::default(),
            shares: LazyShares::new(),
            logged_why_groups_wait: AtomicBool::new(false),
            logged_why_transactions_wait: AtomicBool::new(false),
            logged_why_topics_wait: AtomicBool::new(false),
            logged_dead_coordinators: Mutex::default(),
            roles_changed: Notify::new(),
            membership,
        }
    }

    /// A broker without ZooKeeper, for tests of what lies in front of it.
    pub fn without_zookeeper(id: i32, config: KafkaConfig, shards: Shards) -> Self {
        let (membership, _) = mpsc::channel(1);
        let this = Self::new(id, "test".into(), config, shards, None, membership);
        this.set_registered_protocols(BTreeMap::new());
        this.registered.open();
        this.cluster_known.open();
        this
    }

    /// Marks this broker as registered, and the election of the controller as decided.
    pub fn mark_joined(&self) {
        self.joined.open();
    }

    pub fn shards(&self) -> &Shards {
        &self.shards
    }

    /// Milliseconds since this broker began, of a clock that never goes back.
    pub fn uptime_ms(&self) -> u64 {
        self.clock.uptime_ms()
    }

    pub fn add_acceptor(&self, listener: &str, acceptor: Arc<Acceptor>) {
        let mut acceptors = self.acceptors.lock().unwrap_or_else(PoisonError::into_inner);
        acceptors.insert(listener.to_lowercase(), acceptor);
    }

    /// Returns the TLS of a listener, whose name is in lower case.
    pub(crate) fn acceptor(&self, listener: &str) -> Option<Arc<Acceptor>> {
        self.acceptors.lock().unwrap_or_else(PoisonError::into_inner).get(listener).cloned()
    }

    /// The configuration of this moment: dynamic changes replace it.
    pub fn config(&self) -> Guard<Arc<KafkaConfig>> {
        self.config.load()
    }

    pub fn set_config(&self, config: KafkaConfig) {
        set_replication_quotas(&self.shards, &config);
        self.shards.set_disk_limit(DiskLimit::from_config(&config));
        let cleaner = CleanerSettings::from_config(&config);
        if cleaner != CleanerSettings::from_config(&self.config()) {
            if let Err(e) = self.shards.configure_cleaner(cleaner) {
                warn!("threads of log.cleaner.threads cannot be started: {e}");
            }
        }

        self.config.store(Arc::new(config));
        self.reconfigured.send_replace(());
        if let Some(fetchers) = self.replicas.fetchers() {
            fetchers.resize();
        }
    }

    /// Changes whenever dynamic changes have replaced the configuration.
    pub fn watch_config(&self) -> watch::Receiver<()> {
        self.reconfigured.subscribe()
    }

    pub fn scram_credential(&self, user: &str, mechanism: Mechanism) -> Option<ScramCredential> {
        self.scram_users().get(user, mechanism).cloned()
    }

    /// SCRAM credentials as ZooKeeper had them last.
    pub fn scram_users(&self) -> MutexGuard<'_, ScramUsers> {
        let users = self.scram_users.lock();
        users.unwrap_or_else(PoisonError::into_inner)
    }

    /// The configuration that a topic sets itself.
    pub fn topic_overrides(&self, topic: &str) -> TopicOverrides {
        self.topic_overrides.load().get(topic).cloned().unwrap_or_default()
    }

    pub fn all_topic_overrides(&self) -> Arc<SharedMap<String, TopicOverrides>> {
        self.topic_overrides.load_full()
    }

    pub fn set_all_topic_overrides(&self, all: BTreeMap<String, TopicOverrides>) {
        for (topic, overrides) in &all {
            warn_of_unreadable(topic, overrides);
            self.set_throttled_replicas(topic, overrides);
        }
        self.topic_overrides.store(Arc::new(all.into_iter().collect()));
    }

    /// Which replicas of a topic are held back here where replication takes more than it may.
    fn set_throttled_replicas(&self, topic: &str, overrides: &TopicOverrides) {
        let throttles = self.shards.throttles();
        for (throttle, key) in [
            (&throttles.leader, "leader.replication.throttled.replicas"),
            (&throttles.follower, "follower.replication.throttled.replicas"),
        ] {
            let replicas = overrides.get(key).map(String::as_str);
            throttle.set_replicas(topic, replicas, BrokerId(self.id));
        }
    }

    pub fn set_topic_overrides(&self, topic: &str, overrides: TopicOverrides) {
        self.set_throttled_replicas(topic, &overrides);
        let before = self.topic_overrides.rcu(|all| {
            let mut all = SharedMap::clone(all);
            if overrides.is_empty() {
                all.remove_mut(topic);
            } else {
                all.insert_mut(topic.to_owned(), overrides.clone());
            }
            all
        });
        if before.get(topic) != Some(&overrides) {
            warn_of_unreadable(topic, &overrides);
        }
    }

    /// The effective configuration of a topic.
    pub fn topic_config(&self, topic: &str) -> TopicConfig {
        match self.topic_overrides.load().get(topic) {
            Some(overrides) => self.config().topic_config(overrides),
            None => self.config().topic_defaults.clone(),
        }
    }

    pub fn log_config(&self, topic: &str) -> LogConfig {
        // read first: settings become known after their values are in force
        let unknown = self.stored_settings.describe_unknown(self.id, topic);
        let expiration_ms = self.config().producer_id_expiration_ms.into();
        let unserved_key = self.topic_overrides.load().get(topic).and_then(unserved_topic_key);
        let of_topic = LogConfig::from_topic(topic, &self.topic_config(topic), expiration_ms);
        LogConfig { unknown, unserved_key, ..of_topic }
    }

    /// The broker epoch (KIP-380).
    pub fn epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.epoch.load(Ordering::Acquire))
    }

    pub fn set_epoch(&self, epoch: BrokerEpoch) {
        self.epoch.store(epoch.get(), Ordering::Release);
        self.registered.open();
    }

    /// Returns the problems that the doctor can learn only from this process.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        const MAX_NAMED_ZNODES: usize = 20;

        let znodes = self.unreadable_znodes().into_iter().take(MAX_NAMED_ZNODES);
        let authorizer = self.voters_guard.is_active().then_some(Problem::MissingAuthorizer);
        let zookeeper = (!self.zk.is_connected()).then_some(Problem::NoZooKeeper);
        znodes.map(Problem::UnreadableZnode).chain(authorizer).chain(zookeeper).collect()
    }

    /// Returns the paths of the ACLs, settings and tokens that this broker cannot read.
    pub fn unreadable_znodes(&self) -> Vec<String> {
        let acls = self.access.iter().flat_map(AccessControl::unreadable_paths);
        let tokens = self.tokens.iter().flat_map(TokenStore::unreadable_paths);
        acls.chain(self.stored_settings.unreadable_paths()).chain(tokens).collect()
    }

    /// Whether this broker believes to be the controller.
    pub fn is_controller(&self) -> bool {
        self.metadata.load().controller_id == Some(self.id)
    }

    /// Epoch of the finalized features: none are finalized in ZooKeeper mode.
    pub fn finalized_features_epoch(&self) -> i64 {
        0
    }

    pub(crate) async fn apply_leader_and_isr(
        &self,
        request: &LeaderAndIsrRequest,
    ) -> LeaderAndIsrResponse {
        let lease = &self.lease;
        let wait_ms =
            lease.with(|lease, now| lease.before_leader_and_isr(BrokerId(self.id), request, now));
        if wait_ms > 0 {
            tokio::time::sleep(Duration::from_millis(wait_ms)).await;
        }

        let topics = self.read_settings_for_roles(request).await;
        let response =
            self.replicas.apply_leader_and_isr(request, &|topic| self.log_config(topic)).await;

        // a change of settings during the request has passed these logs by
        topics.iter().for_each(|topic| self.stored_settings.mark_outdated(topic));
        self.roles_changed.notify_one();
        if response.error_code == ErrorCode::NONE {
            lease.with(|lease, _| lease.on_leader_and_isr(BrokerEpoch(request.broker_epoch)));
        }
        response
    }

    /// Serves partitions as their logs get ready: those that the start recovers, and later those that a full disk has refused.
    pub async fn serve_deferred(&self) {
        const RETRY_INTERVAL: Duration = Duration::from_secs(2);
        const PAUSE_PER_LOG: Duration = Duration::from_micros(20);

        let config = |topic: &str| self.log_config(topic);
        let mut left = self.shards.recovery().watch_remaining();
        loop {
            left.mark_unchanged();
            self.replicas.assign_deferred(&config).await;
            self.roles_changed.notify_one();
            tokio::select! {
                Ok(()) = left.changed() => {}
                () = self.replicas.wait_for_refused_log() => tokio::time::sleep(RETRY_INTERVAL).await,
            }

            // Each round visits all logs that wait. With thousands of them, it has to serve more than one.
            let waiting = u32::try_from(*left.borrow()).unwrap_or(u32::MAX);
            tokio::time::sleep(PAUSE_PER_LOG * waiting).await;
        }
    }

    pub(crate) async fn update_metadata(
        &self,
        request: &UpdateMetadataRequest,
    ) -> UpdateMetadataResponse {
        // The note is durable before the groups lose their offsets. Another controller may take over meanwhile.
        let is_current =
            || self.replicas.accept_controller(ControllerEpoch(request.controller_epoch));
        if is_current() {
            super::missed_deletions::apply_before(self, request).await;
            if let Some(offsets) = DeletedOffsets::collect(self, request) {
                offsets.store(self).await;
            }
        }

        if !is_current() {
            let error_code = ErrorCode::STALE_CONTROLLER_EPOCH;
            return UpdateMetadataResponse { error_code, ..UpdateMetadataResponse::default() };
        }

        // The groups may have committed while the note was written.
        let latest = DeletedOffsets::collect(self, request);
        self.adopt_metadata(request);
        if let Some(offsets) = latest {
            offsets.store(self).await;
        }

        self.replicas.give_up_unassigned(request).await;
        let unknown_tags = super::coordinators::report_cleared_offsets(self, request).await;
        UpdateMetadataResponse { unknown_tags, ..UpdateMetadataResponse::default() }
    }

    fn adopt_metadata(&self, request: &UpdateMetadataRequest) {
        self.replicas.record_topic_ids(request);
        let before = self.metadata.load_full();
        // The meters exist before any client can find the topic.
        let names = request.topic_states.iter().map(|topic| &*topic.topic_name);
        let ungrouped = request.ungrouped_partition_states.iter().map(|one| &*one.topic_name);
        let names: BTreeSet<&str> = names.chain(ungrouped).collect();
        self.metrics.topics.add(names.iter().copied());
        let deleted = self.metadata.update(request);
        let image = self.metadata.load_full();
        self.roles_changed.notify_one();
        self.lease.with(|lease, _| {
            lease.on_update_metadata();
            lease.forget_proposals(|tp| {
                Some(image.partition(&tp.topic, tp.partition)?.partition_epoch)
            });
        });
        for event in
            super::inquiry::metadata_report::change_events(self.id, &before, &image, &names)
        {
            proto_status::history::record(event);
        }
        let live = self.metadata.load().nodes.keys().copied().map(BrokerId).collect();
        self.shards.set_live_brokers(live);
        let logged = self.logged_dead_coordinators.lock();
        let mut logged = logged.unwrap_or_else(PoisonError::into_inner);
        logged.retain(|id| !self.metadata.load().nodes.contains_key(id));
        drop(logged);

        self.forget_partitions(&deleted);
    }

    /// Drops the state of the partitions that have left the metadata, and gives the groups the new metadata.
    pub(super) fn forget_partitions(&self, deleted: &[(Str, i32)]) {
        let image = self.metadata.load_full();
        let mut deleted_topics: BTreeSet<&str> =
            deleted.iter().map(|(topic, _)| topic.as_str()).collect();
        deleted_topics.retain(|topic| self.metadata.load().topic(topic).is_none());
        for topic in &deleted_topics {
            // a log that is still here must not get the defaults
            self.adopt_topic_settings(topic, Err(Unknown::NoTopic));
            self.set_topic_overrides(topic, TopicOverrides::new());
        }
        self.metrics.topics.remove(&Vec::from_iter(deleted_topics));

        if let Some(groups) = self.groups.get() {
            if !deleted.is_empty() {
                let gone = deleted.iter().map(|(t, p)| TopicPartition::new(t, *p));
                let gone = gone.collect();
                groups
                    .with_machine(|coordinator, now| coordinator.on_partitions_deleted(now, &gone));
            }
            if self.cluster_known.is_open() {
                groups.with_machine(|coordinator, _| coordinator.set_topics(&image));
            }
        }
        self.shares.on_metadata(&image, self.id);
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

/// Sets the replication quotas of this broker's dynamic configuration.
fn set_replication_quotas(shards: &Shards, config: &KafkaConfig) {
    let throttles = shards.throttles();
    let all = [&throttles.leader, &throttles.follower, &throttles.log_dirs];
    for (throttle, key) in all.into_iter().zip(REPLICATION_RATES) {
        throttle.set_limit(config.replication_rate(key));
    }
}

impl Peers for Broker {
    fn address_of(&self, broker: BrokerId) -> Option<(String, u16)> {
        let image = self.metadata.load();
        let point = image.nodes.get(&broker.get())?;
        let point = point.end_point(&self.config().inter_broker_listener)?;
        Some((point.host.to_string(), u16::try_from(point.port).ok()?))
    }

    fn broker_epoch(&self) -> BrokerEpoch {
        self.epoch()
    }

    fn config(&self) -> Arc<KafkaConfig> {
        self.config.load_full()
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

fn warn_of_unreadable(topic: &str, overrides: &TopicOverrides) {
    for line in TopicConfig::invalid_override_warnings(overrides) {
        warn!("configuration of topic {topic}: {line}");
    }
    if let Some(key) = unserved_topic_key(overrides) {
        warn!(
            "Topic {topic} has {key}=true, and this broker has no tiered storage, so it serves no replica of that topic. If it \
             has one, stop this broker, and reassign the topic to brokers with tiered storage"
        );
    }
}

/// Returns an unpredictable number, or 0 if the system cannot supply one. 0 is never a valid id.
fn random() -> i32 {
    getrandom::u32().map_or(0, |n| (n >> 1) as i32)
}
