//! The values of one broker in use: typed, defaulted and checked against each other. The values are built again when a
//! dynamic configuration changes. Mirrors kafka.server.KafkaConfig.

use std::time::Duration;

use proto::java::text::trim;
use proto_client::kafka_client::Security;

use super::authorizer::AccessRules;
use super::def::{Key, Value, VersionSpan};
use super::keys;
use super::listeners::{EndPoint, Listeners};
use super::locations::{log_dirs, zookeeper_connect};
use super::node::Node;
use super::settings::{ConfigError, Settings, Source, strip_listener_prefix};
use super::stored::LISTENER_KEYS;
use super::topic::{TopicConfig, TopicOverrides, safe_value};
use super::unserved;

/// Replication quotas of leaders, of followers and of moves between log directories, in bytes a second: set while a
/// broker runs, and in no file (Java: `DynamicConfig.Broker`).
pub const REPLICATION_RATES: [&str; 3] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// Conversion of a key's text into a field.
trait Field: Sized {
    fn from_value(value: Option<Value>) -> Option<Self>;
}

macro_rules! number_fields {
    ($($ty:ty),*) => {$(
        impl Field for $ty {
            fn from_value(value: Option<Value>) -> Option<Self> {
                match value { Some(Value::Number(n)) => n.try_into().ok(), _ => None }
            }
        }
    )*};
}
number_fields!(i16, i32, i64, u32, u64, usize);

impl Field for f64 {
    fn from_value(value: Option<Value>) -> Option<Self> {
        match value {
            Some(Value::Double(value)) => Some(value),
            _ => None,
        }
    }
}

impl Field for bool {
    fn from_value(value: Option<Value>) -> Option<Self> {
        match value {
            Some(Value::Bool(value)) => Some(value),
            _ => None,
        }
    }
}

impl Field for String {
    fn from_value(value: Option<Value>) -> Option<Self> {
        match value {
            Some(Value::Text(text)) => Some(text),
            None => Some(Self::new()),
            _ => None,
        }
    }
}

impl Field for Vec<String> {
    fn from_value(value: Option<Value>) -> Option<Self> {
        match value {
            Some(Value::List(list)) => Some(list),
            None => Some(Self::new()),
            _ => None,
        }
    }
}

impl<T: Field> Field for Option<T> {
    fn from_value(value: Option<Value>) -> Option<Self> {
        match value {
            None => Some(None),
            value => T::from_value(value).map(Some),
        }
    }
}

macro_rules! fields {
    ($($field:ident: $ty:ty = $key:literal),* $(,)?) => {
        /// The values in use, by the names of their keys.
        #[derive(Debug, Clone)]
        pub struct KafkaConfig {
            pub settings: Settings,
            /// what to bind
            pub listeners: Vec<EndPoint>,
            /// what to publish; an empty host stands for this host's name, port 0 for the bound one
            pub advertised_listeners: Vec<EndPoint>,
            pub inter_broker_listener: String,
            /// for connections to other brokers; set at the start, and kept when dynamic values change
            pub peer_security: Security,
            /// log.dirs, or log.dir
            pub log_dirs: Vec<String>,
            /// `None` for a file without `process.roles`
            pub node: Option<Node>,
            /// servers and chroot, blanks removed; the addresses of a node's voters
            pub zookeeper_connect: String,
            /// what a topic without configuration of its own gets
            pub topic_defaults: TopicConfig,
            /// `None`: all clients may do everything
            pub access: Option<AccessRules>,
            $(pub $field: $ty,)*
        }

        impl KafkaConfig {
            fn from_settings(settings: Settings, derived: Derived) -> Result<Self, ConfigError> {
                Ok(Self {
                    $($field: read(&settings, $key)?,)*
                    listeners: derived.listeners.bound,
                    advertised_listeners: derived.listeners.advertised,
                    inter_broker_listener: derived.listeners.inter_broker,
                    peer_security: Security::default(),
                    log_dirs: derived.log_dirs,
                    node: derived.node,
                    zookeeper_connect: derived.zookeeper_connect,
                    topic_defaults: derived.topic_defaults,
                    access: derived.access,
                    settings,
                })
            }
        }
    };
}

fields! {
    alter_log_dirs_replication_quota_window_num: i32 = "alter.log.dirs.replication.quota.window.num",
    alter_log_dirs_replication_quota_window_size_seconds: i32 = "alter.log.dirs.replication.quota.window.size.seconds",
    auto_create_topics_enable: bool = "auto.create.topics.enable",
    auto_leader_rebalance_enable: bool = "auto.leader.rebalance.enable",
    background_threads: i32 = "background.threads",
    broker_id: i32 = "broker.id",
    broker_id_former: i32 = "broker.id.former",
    broker_id_generation_enable: bool = "broker.id.generation.enable",
    broker_rack: Option<String> = "broker.rack",
    broker_session_timeout_ms: i32 = "broker.session.timeout.ms",
    connections_max_idle_ms: i64 = "connections.max.idle.ms",
    connection_failed_authentication_delay_ms: i32 = "connection.failed.authentication.delay.ms",
    controlled_shutdown_enable: bool = "controlled.shutdown.enable",
    controlled_shutdown_max_retries: i32 = "controlled.shutdown.max.retries",
    controlled_shutdown_retry_backoff_ms: i64 = "controlled.shutdown.retry.backoff.ms",
    controller_quorum_fetch_timeout_ms: i32 = "controller.quorum.fetch.timeout.ms",
    controller_quota_window_num: i32 = "controller.quota.window.num",
    controller_quota_window_size_seconds: i32 = "controller.quota.window.size.seconds",
    controller_socket_timeout_ms: i32 = "controller.socket.timeout.ms",
    default_replication_factor: i32 = "default.replication.factor",
    delete_topic_enable: bool = "delete.topic.enable",
    fetch_max_bytes: i32 = "fetch.max.bytes",
    group_consumer_max_size: i32 = "group.consumer.max.size",
    group_initial_rebalance_delay_ms: i32 = "group.initial.rebalance.delay.ms",
    group_max_session_timeout_ms: i32 = "group.max.session.timeout.ms",
    group_max_size: i32 = "group.max.size",
    group_min_session_timeout_ms: i32 = "group.min.session.timeout.ms",
    group_share_max_share_sessions: i32 = "group.share.max.share.sessions",
    group_share_max_size: i32 = "group.share.max.size",
    initial_broker_registration_timeout_ms: i32 = "initial.broker.registration.timeout.ms",
    internal_topics_start_small: bool = "internal.topics.start.small",
    absent_brokers_get_replicas: bool = "absent.brokers.get.replicas",
    leader_imbalance_check_interval_seconds: i64 = "leader.imbalance.check.interval.seconds",
    leader_imbalance_per_broker_percentage: i32 = "leader.imbalance.per.broker.percentage",
    log_cleaner_backoff_ms: i64 = "log.cleaner.backoff.ms",
    log_cleaner_dedupe_buffer_size: i64 = "log.cleaner.dedupe.buffer.size",
    log_cleaner_enable: bool = "log.cleaner.enable",
    log_cleaner_io_buffer_load_factor: f64 = "log.cleaner.io.buffer.load.factor",
    log_cleaner_io_buffer_size: i32 = "log.cleaner.io.buffer.size",
    log_cleaner_io_max_bytes_per_second: f64 = "log.cleaner.io.max.bytes.per.second",
    log_cleaner_threads: i32 = "log.cleaner.threads",
    log_dir_limit: String = "log.dir.limit",
    log_dir_limit_exempt_topics: Vec<String> = "log.dir.limit.exempt.topics",
    log_dir_limit_min_age_ms: i64 = "log.dir.limit.min.age.ms",
    log_dir_min_free_bytes: Option<u64> = "log.dir.min.free.bytes",
    log_flush_before_ack: bool = "log.flush.before.ack",
    log_flush_gather_ms: Option<u64> = "log.flush.gather.ms",
    log_flush_offset_checkpoint_interval_ms: i32 = "log.flush.offset.checkpoint.interval.ms",
    log_flush_scheduler_interval_ms: i64 = "log.flush.scheduler.interval.ms",
    log_flush_start_offset_checkpoint_interval_ms: i32 = "log.flush.start.offset.checkpoint.interval.ms",
    log_initial_task_delay_ms: i64 = "log.initial.task.delay.ms",
    log_retention_check_interval_ms: i64 = "log.retention.check.interval.ms",
    log_scrub_bytes_per_second: u64 = "log.scrub.bytes.per.second",
    log_scrub_interval_ms: i64 = "log.scrub.interval.ms",
    log_set_aside_bytes: Option<u64> = "log.set.aside.bytes",
    log_set_aside_ms: u64 = "log.set.aside.ms",
    deleted_topic_retention_ms: u64 = "deleted.topic.retention.ms",
    lost_partitions_start_empty: bool = "lost.partitions.start.empty",
    unclean_recovery_timeout_ms: i64 = "unclean.recovery.timeout.ms",
    max_connection_creation_rate: i32 = "max.connection.creation.rate",
    max_connections: i32 = "max.connections",
    max_connections_per_ip: i32 = "max.connections.per.ip",
    max_connections_per_ip_overrides: String = "max.connections.per.ip.overrides",
    max_incremental_fetch_session_cache_slots: i32 = "max.incremental.fetch.session.cache.slots",
    metrics_http_host: String = "metrics.http.host",
    metrics_http_port: Option<i32> = "metrics.http.port",
    metrics_http_records: String = "metrics.http.records",
    metrics_http_status: String = "metrics.http.status",
    new_group_protocols_enable: bool = "new.group.protocols.enable",
    num_io_threads: i32 = "num.io.threads",
    num_network_threads: i32 = "num.network.threads",
    num_partitions: i32 = "num.partitions",
    num_recovery_threads_per_data_dir: i32 = "num.recovery.threads.per.data.dir",
    num_replica_alter_log_dirs_threads: Option<i32> = "num.replica.alter.log.dirs.threads",
    num_replica_fetchers: i32 = "num.replica.fetchers",
    offset_metadata_max_bytes: i32 = "offset.metadata.max.bytes",
    offsets_commit_required_acks: i16 = "offsets.commit.required.acks",
    offsets_commit_timeout_ms: i32 = "offsets.commit.timeout.ms",
    offsets_load_buffer_size: i32 = "offsets.load.buffer.size",
    offsets_retention_check_interval_ms: i64 = "offsets.retention.check.interval.ms",
    offsets_retention_minutes: i32 = "offsets.retention.minutes",
    offsets_topic_compression_codec: i32 = "offsets.topic.compression.codec",
    offsets_topic_num_partitions: i32 = "offsets.topic.num.partitions",
    offsets_topic_replication_factor: i16 = "offsets.topic.replication.factor",
    offsets_topic_segment_bytes: i32 = "offsets.topic.segment.bytes",
    producer_id_expiration_check_interval_ms: i32 = "producer.id.expiration.check.interval.ms",
    producer_id_expiration_ms: i32 = "producer.id.expiration.ms",
    queued_max_request_bytes: i64 = "queued.max.request.bytes",
    queued_max_requests: i32 = "queued.max.requests",
    quota_consumer_default: i64 = "quota.consumer.default",
    quota_producer_default: i64 = "quota.producer.default",
    quota_window_num: i32 = "quota.window.num",
    quota_window_size_seconds: i32 = "quota.window.size.seconds",
    replica_fetch_backoff_ms: i32 = "replica.fetch.backoff.ms",
    replica_fetch_max_bytes: i32 = "replica.fetch.max.bytes",
    replica_fetch_min_bytes: i32 = "replica.fetch.min.bytes",
    replica_fetch_response_max_bytes: i32 = "replica.fetch.response.max.bytes",
    replica_fetch_wait_max_ms: i32 = "replica.fetch.wait.max.ms",
    replica_high_watermark_checkpoint_interval_ms: i64 = "replica.high.watermark.checkpoint.interval.ms",
    replica_lag_time_max_ms: i64 = "replica.lag.time.max.ms",
    replica_selector_class: Option<String> = "replica.selector.class",
    replica_socket_timeout_ms: i32 = "replica.socket.timeout.ms",
    replication_quota_window_num: i32 = "replication.quota.window.num",
    replication_quota_window_size_seconds: i32 = "replication.quota.window.size.seconds",
    request_timeout_ms: i32 = "request.timeout.ms",
    reserved_broker_max_id: i32 = "reserved.broker.max.id",
    sasl_server_max_receive_size: i32 = "sasl.server.max.receive.size",
    socket_connection_setup_timeout_max_ms: i64 = "socket.connection.setup.timeout.max.ms",
    socket_connection_setup_timeout_ms: i64 = "socket.connection.setup.timeout.ms",
    socket_listen_backlog_size: i32 = "socket.listen.backlog.size",
    socket_receive_buffer_bytes: i32 = "socket.receive.buffer.bytes",
    socket_request_max_bytes: i32 = "socket.request.max.bytes",
    socket_send_buffer_bytes: i32 = "socket.send.buffer.bytes",
    transaction_abort_timed_out_transaction_cleanup_interval_ms: i32 = "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    transaction_max_timeout_ms: i32 = "transaction.max.timeout.ms",
    transaction_partition_verification_enable: bool = "transaction.partition.verification.enable",
    transaction_remove_expired_transaction_cleanup_interval_ms: i32 = "transaction.remove.expired.transaction.cleanup.interval.ms",
    transaction_state_log_load_buffer_size: i32 = "transaction.state.log.load.buffer.size",
    transaction_state_log_min_isr: i32 = "transaction.state.log.min.isr",
    transaction_state_log_num_partitions: i32 = "transaction.state.log.num.partitions",
    transaction_state_log_replication_factor: i16 = "transaction.state.log.replication.factor",
    transaction_state_log_segment_bytes: i32 = "transaction.state.log.segment.bytes",
    transactional_id_expiration_ms: i32 = "transactional.id.expiration.ms",
    zookeeper_connection_timeout_ms: Option<i32> = "zookeeper.connection.timeout.ms",
    zookeeper_session_timeout_ms: i32 = "zookeeper.session.timeout.ms",
    failover_lease_ms: i32 = "failover.lease.ms",
    zookeeper_set_acl: bool = "zookeeper.set.acl",
    zookeeper_ssl_client_enable: bool = "zookeeper.ssl.client.enable",
}

/// Fields that depend on several keys, or take several steps.
struct Derived {
    listeners: Listeners,
    log_dirs: Vec<String>,
    node: Option<Node>,
    zookeeper_connect: String,
    topic_defaults: TopicConfig,
    access: Option<AccessRules>,
}

/// The value of a key. Released versions ignore the keys of Kafka 4, so a wrong value of one ends no start.
pub(super) fn value_in_force(settings: &Settings, key: &Key) -> Result<Option<Value>, ConfigError> {
    settings.value(key).or_else(|error| match key.age {
        VersionSpan::Kafka4 => Ok(key.default.and_then(|text| key.parse(text).ok())),
        _ => Err(error),
    })
}

fn read<T: Field>(settings: &Settings, name: &str) -> Result<T, ConfigError> {
    let value = match keys::broker_key(name) {
        Some(key) => value_in_force(settings, key)?,
        None => None,
    };
    T::from_value(value).ok_or_else(|| settings.invalid_value_error(name, "the value does not fit"))
}

/// The class that replica.selector.class may name.
const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
const BY_LEADER: &str = "org.apache.kafka.common.replica.LeaderReplicaSelector";

impl KafkaConfig {
    /// Returns the time for which a deleted topic is kept, or 0 if it is not kept.
    pub fn deleted_topic_ms(&self) -> u64 {
        if self.log_set_aside_bytes == Some(0) {
            return 0;
        }
        self.deleted_topic_retention_ms
    }

    /// Whether new partitions may get replicas on brokers that are down.
    pub fn places_on_absent_brokers(&self) -> bool {
        self.absent_brokers_get_replicas || self.node.is_some()
    }

    /// The key that names the log directories, where one does.
    pub fn key_of_log_dirs(&self) -> Option<&'static str> {
        super::locations::view(&self.settings).log_dirs_key()
    }

    /// Consumers are sent to a follower in their own rack (KIP-392).
    pub fn has_rack_aware_selector(&self) -> bool {
        self.replica_selector_class.as_deref() == Some(BY_RACK)
    }

    /// Why replica.selector.class has no effect.
    pub fn selector_warning(&self) -> Option<String> {
        let class = self.replica_selector_class.as_deref()?;
        (![BY_RACK, BY_LEADER].contains(&class)).then(|| {
            format!(
                "{}: replica.selector.class={class} is a Java class, which this broker cannot load: consumers read from \
                 leaders. It knows {BY_RACK}",
                self.settings.location_of("replica.selector.class")
            )
        })
    }

    /// The line that names the log directories.
    pub fn place_of_log_dirs(&self) -> String {
        self.settings.location_of(self.key_of_log_dirs().unwrap_or("log.dirs"))
    }

    /// Reads and checks everything; the error names the first value that is wrong.
    pub fn new(settings: Settings) -> Result<Self, ConfigError> {
        for key in keys::broker_keys() {
            value_in_force(&settings, key)?;
        }

        unserved::check_broker(&settings)?;
        let log_dirs = log_dirs(&settings)?;
        let node = Node::read(&settings, &log_dirs[0])?;
        let derived = Derived {
            listeners: Listeners::read(&settings)?,
            log_dirs,
            zookeeper_connect: match &node {
                Some(node) => node.connect_string(),
                None => zookeeper_connect(&settings)?,
            },
            node,
            topic_defaults: TopicConfig::new(&settings, &TopicOverrides::new())?,
            access: AccessRules::read(&settings)?,
        };
        let config = Self::from_settings(settings, derived)?;
        config.check_ids()?;
        config.check_ranges()?;
        Ok(config)
    }

    /// Returns this configuration with other dynamic layers (all brokers, this broker), and a line
    /// for each invalid value there. An invalid value is ignored alone
    /// (DynamicBrokerConfig.removeInvalidConfigs).
    pub fn with_dynamic(&self, [mut default, broker]: [TopicOverrides; 2]) -> (Self, Vec<String>) {
        default.retain(|name, _| !LISTENER_KEYS.contains(&name.as_str()));
        if let Ok(config) = Self::new(self.settings.with_dynamic(default.clone(), broker.clone())) {
            return (config, Vec::new());
        }

        let none = TopicOverrides::new;
        let mut config =
            Self::new(self.settings.with_dynamic(none(), none())).unwrap_or_else(|_| self.clone());
        let of = |of_all: bool| move |(name, text)| (of_all, name, text);
        let default = default.into_iter().map(of(true));
        let mut left: Vec<_> = default.chain(broker.into_iter().map(of(false))).collect();

        // a value may be valid only together with another one
        loop {
            let before = left.len();
            left.retain(|(of_all, name, text)| {
                let next = config.with_value(*of_all, name, text);
                next.map(|next| config = next).is_err()
            });
            if left.len() == before {
                break;
            }
        }

        let mut lines = Vec::new();
        for (of_all, name, text) in left {
            let Err(why) = config.with_value(of_all, &name, &text) else {
                continue;
            };

            let safe = safe_value(&name);
            let safe = safe.and_then(|safe| config.with_value(of_all, &name, safe).ok());
            lines.push(match safe {
                Some(next) => {
                    config = next;
                    format!("{name} deletes nothing until it is corrected: {why}")
                }
                None => format!("{name} is left out until it is corrected: {why}"),
            });
        }
        (config, lines)
    }

    /// Returns this configuration with one more value in a dynamic layer.
    fn with_value(&self, of_all: bool, name: &str, text: &str) -> Result<Self, ConfigError> {
        let settings = &self.settings;
        let mut default = settings.dynamic_default().clone();
        let mut broker = settings.dynamic_broker().clone();
        let layer = if of_all { &mut default } else { &mut broker };
        layer.insert(name.to_owned(), text.to_owned());
        Self::new(settings.with_dynamic(default, broker))
    }

    /// One of [`REPLICATION_RATES`]: bytes a second that replication may take, which counts in the dynamic layers alone (Java: `BrokerConfigHandler`).
    pub fn replication_rate(&self, key: &str) -> Option<i64> {
        let layers = [Source::DynamicBroker, Source::DynamicDefault].into_iter();
        let mut set = layers.filter_map(|layer| self.settings.text_in(layer, key));
        trim(set.next()?).parse().ok()
    }

    /// The configuration of a topic with these overrides.
    pub fn topic_config(&self, overrides: &TopicOverrides) -> TopicConfig {
        TopicConfig::new(&self.settings, overrides).unwrap_or_else(|_| self.topic_defaults.clone())
    }

    /// Returns a warning about a cleaner without threads. Apache's broker does not start with it.
    pub fn cleaner_warning(&self) -> Option<String> {
        (self.log_cleaner_enable && self.log_cleaner_threads == 0).then(|| {
            format!(
                "{}: log.cleaner.threads=0: no topic is compacted, and __consumer_offsets grows without a limit: set it to 1",
                self.settings.location_of("log.cleaner.threads")
            )
        })
    }

    /// A chroot after each server, of which there is one, at the end: Apache takes all from the
    /// first slash on.
    pub fn chroot_warning(&self) -> Option<String> {
        let (servers, chroot) = self.zookeeper_connect.split_once('/')?;
        if !chroot.contains([',', ':']) {
            return None;
        }
        Some(format!(
            "{}: zookeeper.connect={}: the chroot is all that follows the first slash, so the \
             server is {servers} and the chroot /{chroot}; write it once, after the last server: \
             host:port,host:port/chroot",
            self.settings.location_of("zookeeper.connect"),
            self.zookeeper_connect
        ))
    }

    /// Time without a message after which ZooKeeper ends this broker's session.
    pub fn zookeeper_session_timeout(&self) -> Duration {
        const DEFAULT_MS: u64 = 18_000;
        let ms = self.node_session_timeout_ms().unwrap_or(self.zookeeper_session_timeout_ms);
        let ms = u64::try_from(ms);
        Duration::from_millis(ms.unwrap_or(DEFAULT_MS))
    }

    /// The lease that this broker announces: 0 for one as long as its session. `None`: it holds none, as Java's.
    pub fn lease_ms(&self) -> Option<u64> {
        // a shorter one would end with each lost packet
        const MIN_MS: u64 = 1000;
        let ms = u64::try_from(self.failover_lease_ms).ok()?;
        Some(if ms == 0 { 0 } else { ms.max(MIN_MS) })
    }

    /// Time that the first connection to ZooKeeper may take.
    pub fn zookeeper_connect_timeout_ms(&self) -> i32 {
        self.zookeeper_connection_timeout_ms.unwrap_or(self.zookeeper_session_timeout_ms)
    }

    /// Bytes that a follower asks for in one fetch, if the process may have `memory_limit` bytes.
    pub fn replica_fetch_bytes(&self, memory_limit: usize) -> i32 {
        self.replica_fetch_response_max_bytes
            .min((memory_limit / 32).try_into().unwrap_or(i32::MAX))
    }

    /// Bytes of requests that may be in memory (queued.max.request.bytes, bounded even when it
    /// is -1, where Java sets no bound at all), and the bytes of the largest one. The process may have `memory_limit` bytes.
    pub fn request_memory(&self, memory_limit: usize) -> (usize, usize) {
        let max = usize::try_from(self.socket_request_max_bytes).unwrap_or(0);
        match usize::try_from(self.queued_max_request_bytes) {
            Ok(bytes) if bytes > 0 => (bytes.max(max), max),
            // a request needs twice its size while its buffer grows, and each thread has a heap of its own
            _ => (max.saturating_mul(4).min(memory_limit / 8), max.min(memory_limit / 4)),
        }
    }

    /// `host:number` pairs of max.connections.per.ip.overrides.
    pub fn connections_per_host(&self) -> Result<Vec<(&str, usize)>, ConfigError> {
        const KEY: &str = "max.connections.per.ip.overrides";

        let pairs = self.max_connections_per_ip_overrides.split(',');
        let pairs = pairs.map(trim).filter(|pair| !pair.is_empty());
        let read = |pair: &'_ str| -> Option<(usize, usize)> {
            let (host, max) = pair.rsplit_once(':')?;
            let host = trim(host);
            if host.is_empty() {
                return None;
            }
            Some((host.len(), trim(max).parse().ok()?))
        };

        pairs
            .map(|pair| match read(pair) {
                Some((host, max)) => Ok((&pair[..host], max)),
                None => {
                    let problem = format!("{pair} is not host:number");
                    Err(self.settings.invalid_value_error(KEY, problem))
                }
            })
            .collect()
    }

    /// Rejects values that are invalid only in combination with others (KafkaConfig.validateValues).
    fn check_against_each_other(&self) -> Result<(), ConfigError> {
        let long = |name: &str| read::<i64>(&self.settings, name);
        let int = |name: &str| read::<i32>(&self.settings, name).map(i64::from);
        let wait = int("replica.fetch.wait.max.ms")?;
        for (key, limit) in [
            ("replica.socket.timeout.ms", int("replica.socket.timeout.ms")?),
            ("replica.lag.time.max.ms", long("replica.lag.time.max.ms")?),
        ] {
            if wait > limit {
                let problem =
                    format!("it must be at least replica.fetch.wait.max.ms, which is {wait}");
                return Err(self.settings.invalid_value_error(key, problem));
            }
        }

        let threads = int("log.cleaner.threads")?.max(1);
        if long("log.cleaner.dedupe.buffer.size")? / threads <= 1 << 20 {
            let key = "log.cleaner.dedupe.buffer.size";
            let problem =
                format!("it must be more than 1 MB for each of {threads} cleaner threads");
            return Err(self.settings.invalid_value_error(key, problem));
        }
        Ok(())
    }

    fn check_ids(&self) -> Result<(), ConfigError> {
        let id = self.broker_id;
        let max = self.reserved_broker_max_id;
        if self.broker_id_generation_enable && self.node.is_none() {
            if id < -1 || id > max {
                let problem = format!("it must be -1 to {max} (reserved.broker.max.id)");
                return Err(self.settings.invalid_value_error("broker.id", problem));
            }
        } else if id < 0 {
            return Err(self.settings.invalid_value_error("broker.id", "it must be 0 or more"));
        }
        Ok(())
    }

    fn check_ranges(&self) -> Result<(), ConfigError> {
        let invalid =
            |key: &str, problem: &str| Err(self.settings.invalid_value_error(key, problem));
        if self.queued_max_request_bytes != -1
            && self.queued_max_request_bytes < i64::from(self.socket_request_max_bytes)
            && self.queued_max_request_bytes != 0
        {
            return invalid(
                "queued.max.request.bytes",
                "it must be -1 or at least socket.request.max.bytes",
            );
        }

        if self.default_replication_factor < 1 {
            return invalid("default.replication.factor", "it must be 1 or more");
        }

        if self.offsets_commit_required_acks < -1
            || self.offsets_commit_required_acks > self.offsets_topic_replication_factor
        {
            let problem = "it must be -1 to offsets.topic.replication.factor";
            return invalid("offsets.commit.required.acks", problem);
        }

        if !(0..=4).contains(&self.offsets_topic_compression_codec) {
            return invalid("offsets.topic.compression.codec", "it must be 0 to 4");
        }
        if self.group_max_size < 1 {
            return invalid("group.max.size", "it must be 1 or more");
        }

        if self.max_connections_per_ip == 0 && self.max_connections_per_ip_overrides.is_empty() {
            let problem = "0 admits no client: set it to 1 or more, or name those who may come in \
                           max.connections.per.ip.overrides";
            return invalid("max.connections.per.ip", problem);
        }

        self.connections_per_host()?;
        self.check_against_each_other()?;

        // what counts for one listener is as valid as for all
        for name in self.settings.names() {
            let base = strip_listener_prefix(name).and_then(keys::broker_key);
            let text = self.settings.text(name).map_or("", |(text, _)| text);
            if let Some(Err(problem)) = base.map(|key| key.parse(text)) {
                return Err(self.settings.invalid_value_error(name, problem));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
