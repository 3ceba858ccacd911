//! Settings of the core. `config/` fills it in; each field names its key.

use std::sync::Arc;

use crate::auth::Providers;
use crate::auth::kafka::KafkaRoots;
use crate::auth::sasl::SaslLogins;
use crate::ids::{ServerId, SessionId};
use crate::session::id;
use crate::tree::EphemeralTypes;

use crate::config::{PathStats, ThrottleSettings};

#[derive(Debug, Clone)]
pub struct Settings {
    /// first byte of session ids: `myid`; 1 for a standalone server, as in Java
    pub server_id: ServerId,
    /// takes the place of `server_id` in session ids, for a voter: its node id may not fit into a byte
    pub voter_rank: Option<ServerId>,
    /// makes the passwords of sessions unpredictable; `None`: they are Java's
    pub session_key: Option<[u8; 16]>,
    /// `tickTime`
    pub tick_time_ms: u64,
    /// `minSessionTimeout`
    pub min_session_timeout_ms: i32,
    /// `maxSessionTimeout`
    pub max_session_timeout_ms: i32,
    pub providers: Providers,
    /// the JAAS file of `java.security.auth.login.config`, `superUser`, `allowSaslFailedClients`
    pub sasl: Arc<SaslLogins>,
    /// `kafka.protectedRoots`
    pub kafka_roots: KafkaRoots,
    /// `extendedTypesEnabled`, `emulate353TTLNodes`
    pub types: EphemeralTypes,
    /// `zookeeper.digest.enabled`
    pub digest_enabled: bool,
    /// `zookeeper.closeSessionTxn.enabled`
    pub close_session_txn: bool,
    /// `enforceQuota`
    pub enforce_quota: bool,
    /// `audit.enable`: the user that this server runs as
    pub audit: Option<String>,
    /// `reconfigEnabled`
    pub reconfig_enabled: bool,
    /// `enableEagerACLCheck`
    pub eager_acl_check: bool,
    /// `localSessionsEnabled`
    pub local_sessions: bool,
    /// `localSessionsUpgradingEnabled`
    pub local_sessions_upgrading: bool,
    /// `leaderServes`
    pub leader_serves: bool,
    /// `multiAddress.enabled`
    pub multi_address: bool,
    /// `standaloneEnabled`: a reconfig leaves at least two voters
    pub standalone_enabled: bool,
    /// `snapCount`
    pub snap_count: u64,
    /// `snapSizeLimitInKb`, in bytes; 0 for none
    pub snap_size_bytes: u64,
    /// `globalOutstandingLimit`
    pub global_outstanding_limit: usize,
    /// `zookeeper.request_throttle_max_requests`; 0 for none
    pub throttle_max_requests: usize,
    /// `zookeeper.throttled_op_wait_time` in milliseconds; 0 for none
    pub throttled_op_wait_ms: u64,
    /// `zookeeper.request_stale_latency_check`: what waited for the throttle for longer than its
    /// session's timeout is stale
    pub stale_latency_check: bool,
    /// `zookeeper.request_throttle_drop_stale`: a stale request ends its connection
    pub drop_stale: bool,
    /// `zookeeper.enforce.auth.schemes`; empty for no enforcement
    pub enforced_schemes: Vec<String>,
    /// `zookeeper.connection_throttle_*`
    pub connection_throttle: ThrottleSettings,
    /// `zookeeper.largeRequestThreshold`; none is Java's -1
    pub large_request_threshold: Option<usize>,
    /// `zookeeper.largeRequestMaxBytes`
    pub large_request_max_bytes: usize,
    /// `multiRead.maxOps` and `multiRead.maxResponseBytes`
    pub multi_read_max_ops: usize,
    pub multi_read_max_bytes: usize,
    /// `jute.maxbuffer`: what clients can read
    pub max_buffer: usize,
    /// `jute.maxbuffer` and `jute.maxbuffer.extrasize`: what Java reads from a log
    pub longest_record: usize,
    /// `znode.container.checkIntervalMs`
    pub container_check_interval_ms: u64,
    /// `znode.container.maxPerMinute`
    pub container_max_per_minute: u64,
    /// `znode.container.maxNeverUsedIntervalMs`; 0 for never
    pub container_max_never_used_ms: i64,
    /// `pathStats.*`
    pub path_stats: PathStats,
    /// for the spread of snapshots over servers
    pub seed: i64,
    /// Number of transactions after which the next leader begins a new epoch. Only tests use a value other than
    /// [`ZXIDS_PER_EPOCH`], which takes too long to reach.
    pub zxids_per_epoch: u32,
    /// A leader's first transaction comes after this one of its epoch; for tests too.
    pub initial_counter: u32,
}

/// As many as 32 bits count, but for those with a meaning: 0 begins an epoch, and Java gives up before
/// the last one.
pub const ZXIDS_PER_EPOCH: u32 = u32::MAX - 1;

impl Settings {
    /// The first byte of the ids of this server's sessions.
    pub(crate) fn session_prefix(&self) -> ServerId {
        self.voter_rank.unwrap_or(self.server_id)
    }

    pub(crate) fn session_password(&self, session: SessionId) -> [u8; 16] {
        match &self.session_key {
            Some(key) => id::keyed_password(key, session),
            None => id::password(session),
        }
    }

    /// Maximum length of a record before its digest is appended.
    pub(crate) fn max_record_body(&self) -> usize {
        const DIGEST: usize = 64;
        self.longest_record - DIGEST
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            server_id: ServerId(1),
            voter_rank: None,
            session_key: None,
            tick_time_ms: 3000,
            min_session_timeout_ms: 6000,
            max_session_timeout_ms: 60_000,
            providers: Providers::default(),
            sasl: Arc::default(),
            kafka_roots: KafkaRoots::default(),
            types: EphemeralTypes::default(),
            digest_enabled: true,
            close_session_txn: true,
            enforce_quota: false,
            audit: None,
            reconfig_enabled: false,
            eager_acl_check: false,
            local_sessions: false,
            local_sessions_upgrading: false,
            leader_serves: true,
            multi_address: false,
            standalone_enabled: true,
            snap_count: 100_000,
            snap_size_bytes: 4 << 30,
            global_outstanding_limit: 1000,
            throttle_max_requests: 0,
            throttled_op_wait_ms: 0,
            stale_latency_check: false,
            drop_stale: true,
            enforced_schemes: Vec::new(),
            connection_throttle: ThrottleSettings::default(),
            large_request_threshold: None,
            large_request_max_bytes: 100 << 20,
            multi_read_max_ops: 1000,
            multi_read_max_bytes: 64 << 20,
            max_buffer: 0xfffff,
            longest_record: 2 * 0xfffff,
            container_check_interval_ms: 60_000,
            container_max_per_minute: 10_000,
            container_max_never_used_ms: 0,
            path_stats: PathStats::default(),
            seed: 0,
            zxids_per_epoch: ZXIDS_PER_EPOCH,
            initial_counter: 0,
        }
    }
}
