//! Configuration of a broker's logs.

use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::ids::BrokerId;

use super::serve::throttle::Window;
use super::startup::load::CHECKED_BEFORE;
use super::upkeep::cleaner::CleanerSettings;
use super::upkeep::scrub::ScrubSettings;
use super::upkeep::set_aside::SetAsideLimits;

/// From the broker's configuration.
#[derive(Debug, Clone)]
pub struct LogManagerSettings {
    /// `num.io.threads`; at most the number of shards, which is one for each core
    pub io_threads: usize,
    /// `num.recovery.threads.per.data.dir`
    pub recovery_threads: usize,
    /// bytes of each log directory that are checked before the start continues
    pub checked_before: u64,
    /// `num.replica.alter.log.dirs.threads`; one a directory without it
    pub move_threads: Option<usize>,
    /// before the first look of retention, flushing and checkpoints
    pub initial_task_delay: Duration,
    pub retention_check_interval: Duration,
    pub flush_check_interval: Duration,
    pub recovery_checkpoint_interval: Duration,
    pub start_offset_checkpoint_interval: Duration,
    pub high_watermark_checkpoint_interval: Duration,
    /// high watermarks may go into notes instead of the checkpoint
    pub notes_commits: bool,
    pub producer_expiration_check_interval: Duration,
    pub file_delete_delay: Duration,
    /// `replica.lag.time.max.ms`
    pub replica_lag_max: Duration,
    /// `replication.quota.window...`
    pub replication_window: Window,
    /// `alter.log.dirs.replication.quota.window...`
    pub log_dirs_window: Window,
    pub cleaner: CleanerSettings,
    pub set_aside: SetAsideLimits,
    pub scrub: ScrubSettings,
    /// `log.flush.before.ack`
    pub syncs_first: bool,
    /// `log.dir.min.free.bytes`
    pub min_free_bytes: Option<u64>,
    /// for clients that are refused; none: a full disk is one that has failed
    pub broker_id: Option<BrokerId>,
}

impl Default for LogManagerSettings {
    fn default() -> Self {
        Self {
            io_threads: 8,
            recovery_threads: 1,
            checked_before: CHECKED_BEFORE,
            move_threads: None,
            initial_task_delay: Duration::from_secs(30),
            retention_check_interval: Duration::from_secs(300),
            flush_check_interval: Duration::MAX,
            recovery_checkpoint_interval: Duration::from_secs(60),
            start_offset_checkpoint_interval: Duration::from_secs(60),
            high_watermark_checkpoint_interval: Duration::from_secs(5),
            notes_commits: true,
            producer_expiration_check_interval: Duration::from_secs(600),
            file_delete_delay: Duration::from_secs(60),
            replica_lag_max: Duration::from_secs(30),
            replication_window: Window::default(),
            log_dirs_window: Window::default(),
            cleaner: CleanerSettings::default(),
            set_aside: SetAsideLimits::default(),
            scrub: ScrubSettings::OFF,
            syncs_first: false,
            min_free_bytes: None,
            broker_id: None,
        }
    }
}

impl LogManagerSettings {
    pub fn from_config(config: &KafkaConfig, broker_id: BrokerId) -> Self {
        let ms = |value: i64| u64::try_from(value).map_or(Duration::MAX, Duration::from_millis);
        Self {
            io_threads: usize::try_from(config.num_io_threads).unwrap_or(1),
            recovery_threads: usize::try_from(config.num_recovery_threads_per_data_dir)
                .unwrap_or(1),
            checked_before: CHECKED_BEFORE,
            move_threads: config
                .num_replica_alter_log_dirs_threads
                .and_then(|threads| usize::try_from(threads).ok()),
            initial_task_delay: ms(config.log_initial_task_delay_ms),
            retention_check_interval: ms(config.log_retention_check_interval_ms),
            flush_check_interval: ms(config.log_flush_scheduler_interval_ms),
            recovery_checkpoint_interval: ms(config.log_flush_offset_checkpoint_interval_ms.into()),
            start_offset_checkpoint_interval: ms(config
                .log_flush_start_offset_checkpoint_interval_ms
                .into()),
            high_watermark_checkpoint_interval: ms(
                config.replica_high_watermark_checkpoint_interval_ms
            ),
            notes_commits: !config.log_flush_before_ack
                && !config.settings.is_set("replica.high.watermark.checkpoint.interval.ms"),
            producer_expiration_check_interval: ms(config
                .producer_id_expiration_check_interval_ms
                .into()),
            file_delete_delay: ms(config.topic_defaults.file_delete_delay_ms),
            replica_lag_max: ms(config.replica_lag_time_max_ms),
            replication_window: Window::new(
                config.replication_quota_window_num,
                config.replication_quota_window_size_seconds,
            ),
            log_dirs_window: Window::new(
                config.alter_log_dirs_replication_quota_window_num,
                config.alter_log_dirs_replication_quota_window_size_seconds,
            ),
            cleaner: CleanerSettings::from_config(config),
            set_aside: SetAsideLimits {
                max_age_ms: config.log_set_aside_ms,
                max_bytes: config.log_set_aside_bytes,
                deleted_topic_ms: config.deleted_topic_ms(),
            },
            scrub: ScrubSettings::from_config(config),
            syncs_first: config.log_flush_before_ack,
            min_free_bytes: config.log_dir_min_free_bytes,
            broker_id: (config.log_dir_min_free_bytes != Some(0)).then_some(broker_id),
        }
    }
}
