//! Configuration of a broker's logs.

use std::io;
use std::path::Path;
use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::ids::BrokerId;
use proto_runtime::process::memory::limit_bytes;

use super::throttle::Window;
use crate::log::{CleanerBuffers, MAX_SEGMENT_BYTES, cleaner_limit, file};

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
    /// The delay before the folder of a deleted log is removed. A change of `log.segment.delete.delay.ms` applies to these
    /// folders only after a restart, and to segments at once.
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
    /// `log.flush.gather.ms`; `None`: it depends on the disk
    pub gather_interval: Option<Duration>,
    /// `log.dir.min.free.bytes`
    pub min_free_bytes: Option<u64>,
    /// for clients that are refused; none: a full disk is one that has failed
    pub broker_id: Option<BrokerId>,
}

/// Bytes of each log directory whose check the start waits for: a few seconds on a memory card.
pub(in crate::shard) const CHECKED_BEFORE: u64 = 64 << 20;

impl Default for LogManagerSettings {
    fn default() -> Self {
        Self {
            io_threads: 8,
            recovery_threads: 1,
            checked_before: CHECKED_BEFORE,
            move_threads: None,
            initial_task_delay: Duration::from_secs(30),
            retention_check_interval: Duration::from_mins(5),
            flush_check_interval: Duration::MAX,
            recovery_checkpoint_interval: Duration::from_mins(1),
            start_offset_checkpoint_interval: Duration::from_mins(1),
            high_watermark_checkpoint_interval: Duration::from_secs(5),
            notes_commits: true,
            producer_expiration_check_interval: Duration::from_mins(10),
            file_delete_delay: Duration::from_mins(1),
            replica_lag_max: Duration::from_secs(30),
            replication_window: Window::default(),
            log_dirs_window: Window::default(),
            cleaner: CleanerSettings::default(),
            set_aside: SetAsideLimits::default(),
            scrub: ScrubSettings::OFF,
            syncs_first: false,
            gather_interval: None,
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
            notes_commits: !config.settings.is_set("replica.high.watermark.checkpoint.interval.ms"),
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
            gather_interval: config.log_flush_gather_ms.map(Duration::from_millis),
            min_free_bytes: config.log_dir_min_free_bytes,
            broker_id: (config.log_dir_min_free_bytes != Some(0)).then_some(broker_id),
        }
    }
}

/// `log.cleaner...` of the broker's configuration.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanerSettings {
    pub enabled: bool,
    pub threads: usize,
    /// bytes for the maps of keys, all threads together
    pub dedupe_buffer: usize,
    pub load_factor: f64,
    /// bytes that are read and written at once, all threads together
    pub io_buffer: usize,
    /// reads and writes, all threads together
    pub bytes_per_second: f64,
    pub backoff: Duration,
    /// `log.dir.min.free.bytes`
    pub min_free_bytes: Option<u64>,
}

impl Default for CleanerSettings {
    fn default() -> Self {
        Self {
            enabled: true,
            threads: 1,
            dedupe_buffer: 128 << 20,
            load_factor: 0.9,
            io_buffer: 512 << 10,
            bytes_per_second: f64::MAX,
            backoff: Duration::from_secs(15),
            min_free_bytes: None,
        }
    }
}

impl CleanerSettings {
    pub fn from_config(config: &KafkaConfig) -> Self {
        Self {
            enabled: config.log_cleaner_enable,
            threads: usize::try_from(config.log_cleaner_threads).unwrap_or(1),
            dedupe_buffer: usize::try_from(config.log_cleaner_dedupe_buffer_size)
                .unwrap_or(0)
                .min(limit_bytes() / 4),
            load_factor: config.log_cleaner_io_buffer_load_factor,
            io_buffer: usize::try_from(config.log_cleaner_io_buffer_size).unwrap_or(0),
            bytes_per_second: config.log_cleaner_io_max_bytes_per_second,
            min_free_bytes: config.log_dir_min_free_bytes,
            backoff: Duration::from_millis(
                u64::try_from(config.log_cleaner_backoff_ms).unwrap_or(0),
            ),
        }
    }

    /// One thread's share.
    pub(in crate::shard) fn buffers_per_thread(&self) -> CleanerBuffers {
        let threads = self.threads.max(1);
        CleanerBuffers {
            // as much as Java's threads can use
            map: (self.dedupe_buffer / threads).min(i32::MAX as usize),
            load_factor: self.load_factor,
            buffer: (self.io_buffer / threads / 2).max(4096),
            decompressed: cleaner_limit(threads),
            segment: MAX_SEGMENT_BYTES,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct ScrubSettings {
    /// `log.scrub.interval.ms`; `None`: only requested passes run
    pub interval_ms: Option<u64>,
    /// `log.scrub.bytes.per.second`
    pub bytes_per_second: u64,
}

impl ScrubSettings {
    pub(in crate::shard) const OFF: Self = Self { interval_ms: None, bytes_per_second: u64::MAX };

    pub(in crate::shard) fn from_config(config: &KafkaConfig) -> Self {
        Self {
            interval_ms: u64::try_from(config.log_scrub_interval_ms).ok().filter(|ms| *ms > 0),
            bytes_per_second: config.log_scrub_bytes_per_second,
        }
    }
}

/// Without `log.set.aside.bytes`, cuts may use one part in this many of their disk.
const DEFAULT_DISK_PARTS: u64 = 20;

#[derive(Debug, Clone, Copy)]
pub struct SetAsideLimits {
    /// `log.set.aside.ms`
    pub max_age_ms: u64,
    /// `log.set.aside.bytes`, for each log directory
    pub max_bytes: Option<u64>,
    /// `deleted.topic.retention.ms`
    pub deleted_topic_ms: u64,
}

impl Default for SetAsideLimits {
    fn default() -> Self {
        Self { max_age_ms: 7 * 24 * 3_600_000, max_bytes: None, deleted_topic_ms: 0 }
    }
}

impl SetAsideLimits {
    /// Whether truncations set nothing aside. Earlier cuts then stay until their age is reached.
    pub(in crate::shard) fn is_off(&self) -> bool {
        self.max_bytes == Some(0)
    }

    /// Returns the space for the cuts and the deleted topics of a log directory.
    pub(in crate::shard) fn bytes_for(&self, dir: &Path) -> io::Result<u64> {
        let limit = match self.max_bytes {
            Some(bytes) => bytes,
            None => file::volume_space(dir)?.0 / DEFAULT_DISK_PARTS,
        };
        // Zero means no limit, also if it stems from a file system that reports no size.
        Ok(if limit == 0 { u64::MAX } else { limit })
    }
}
