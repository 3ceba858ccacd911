//! The configuration of a simulated server, and the smallest legal values of its limits.

use zk_service::auth::Providers;
use zk_service::core::Settings as CoreSettings;
use zk_service::peer::PeerSettings;
use zk_service::store::{DatabaseSettings, StoreConfig};
use zk_service::tree::EphemeralTypes;
use zk_service::{election, zab};

use super::plan::{MS, Plan};
use super::server::Server;

/// `extendedTypesEnabled`: there are nodes with a TTL.
const TYPES: EphemeralTypes = EphemeralTypes { extended: true, emulate_353: false };

/// A limit that a run can set to its smallest legal value. Limits whose smallest value refuses every client are left out:
/// `tickTime`, `jute.maxbuffer`, `largeRequestMaxBytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// `globalOutstandingLimit`
    Outstanding,
    /// `request_throttle_max_requests`
    Throttle,
    /// `snapCount`
    SnapCount,
    /// `snapSizeLimitInKb`
    SnapSize,
    /// `txnLogSizeLimitInKb`, `preAllocSize`
    LogSize,
    /// `commitLogCount`
    CommitLog,
    /// `leader.maxConcurrentSnapSyncs`, `leader.maxConcurrentDiffSyncs`
    ConcurrentSyncs,
    /// `syncLimit`
    SyncTicks,
    /// `initLimit`
    InitTicks,
    /// `connectToLearnerMasterLimit`
    ConnectTicks,
    /// `failureDetectionMs`
    Detection,
    /// the timeout of sessions, two ticks
    SessionTicks,
    /// `znode.container.maxPerMinute`
    ContainerRate,
}

impl Limit {
    pub const ALL: &[Self] = &[
        Self::Outstanding,
        Self::Throttle,
        Self::SnapCount,
        Self::SnapSize,
        Self::LogSize,
        Self::CommitLog,
        Self::ConcurrentSyncs,
        Self::SyncTicks,
        Self::InitTicks,
        Self::ConnectTicks,
        Self::Detection,
        Self::SessionTicks,
        Self::ContainerRate,
    ];
}

impl Plan {
    /// Sets these limits to their smallest values.
    pub(super) fn minimize(&mut self, limits: Vec<Limit>) {
        // One tick has to cover an election, and a client's turn has to be a small part of two.
        self.tick_time_ms = 500;
        self.think_us = 150 * MS;
        for limit in &limits {
            match limit {
                Limit::SnapCount => (self.snap_count, self.purges) = (2, true),
                Limit::CommitLog => self.commit_log_count = 0,
                Limit::SyncTicks => self.sync_limit = 1,
                Limit::InitTicks => self.init_limit = 1,
                Limit::SessionTicks => self.session_ticks = 2,
                _ => {}
            }
        }
        self.smallest = limits;
    }

    pub(super) fn store_config(&self) -> StoreConfig {
        let mut config = StoreConfig::new("/data");
        if self.has_log_disk {
            config.log_dir = "/logs".into();
        }
        config.pre_alloc = if self.seed.is_multiple_of(2) { 4096 } else { 1 << 16 };
        if self.smallest.contains(&Limit::LogSize) {
            (config.pre_alloc, config.log_size_limit) = (0, Some(1024));
        }
        config
    }
}

impl Server {
    pub(super) fn database_settings(&self) -> DatabaseSettings {
        DatabaseSettings { types: TYPES, digest: true, commit_log: self.commit_log_count }
    }

    pub(super) fn peer_settings(&self, plan: &Plan) -> PeerSettings {
        let mut settings = PeerSettings {
            id: self.myid,
            server: CoreSettings {
                server_id: self.myid,
                tick_time_ms: plan.tick_time_ms,
                min_session_timeout_ms: 2 * plan.tick_time_ms as i32,
                max_session_timeout_ms: 20 * plan.tick_time_ms as i32,
                snap_count: self.snap_count,
                reconfig_enabled: plan.reconfig,
                providers: Providers {
                    // Every client may be the operator.
                    skip_acl: plan.reconfig,
                    ..Providers::default()
                },
                local_sessions: plan.local_sessions,
                types: TYPES,
                enforce_quota: plan.quotas,
                close_session_txn: !plan.old_closings,
                container_check_interval_ms: 700,
                zxids_per_epoch: plan.zxids_per_epoch,
                local_sessions_upgrading: plan.local_sessions,
                seed: (plan.seed as i64) ^ self.id().0,
                ..CoreSettings::default()
            },
            zab: zab::Settings {
                tick_time_ms: plan.tick_time_ms,
                init_limit: plan.init_limit,
                sync_limit: self.sync_limit,
                snapshot_size_factor: plan.snapshot_size_factor,
                reconfig_enabled: plan.reconfig,
                observer_masters: plan.observer_masters,
                ..zab::Settings::default()
            },
            election: election::Settings {
                reconfig: plan.reconfig,
                ..election::Settings::default()
            },
            commit_log_count: self.commit_log_count,
            read_only: plan.read_only,
            oracle: None,
            sync_enabled: true,
            observer_election_delay_ms: 200,
        };
        let (core, zab) = (&mut settings.server, &mut settings.zab);
        if !plan.without_detection.contains(&self.index) {
            zab.failure_detection_ms = 2000;
        }
        for limit in &plan.smallest {
            match limit {
                Limit::Outstanding => core.global_outstanding_limit = 1,
                Limit::Throttle => core.throttle_max_requests = 1,
                Limit::SnapSize => core.snap_size_bytes = 1024,
                Limit::ContainerRate => core.container_max_per_minute = 1,
                Limit::Detection => zab.failure_detection_ms = 1,
                Limit::ConnectTicks => zab.connect_limit = 1,
                Limit::ConcurrentSyncs => {
                    (zab.max_concurrent_snap_syncs, zab.max_concurrent_diff_syncs) = (1, 1);
                }
                _ => {}
            }
        }
        settings
    }
}
