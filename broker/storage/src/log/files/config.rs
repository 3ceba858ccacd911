//! The settings of one log: the part of a topic's configuration that its log has a use for. Mirrors
//! Java's `LogConfig`.
//!
//! `message.format.version` is accepted and ignored, as by Java since 3.0: what is appended is
//! stored in format v2; older batches that are there already stay and are read.

use std::sync::Arc;

use broker_common::config::TopicConfig;
use broker_common::ids::LeaderEpoch;
use broker_common::names::OFFSETS_TOPIC;
use proto::records::{Compression, Origin, TimestampType, Validator};

/// The lowest `delete.retention.ms` of `__consumer_offsets`. A group's changes look like tombstones, and have to last until its
/// next whole record, which follows within a minute.
const MIN_OFFSETS_DELETE_RETENTION_MS: i64 = 120_000;

#[derive(Debug, Clone, PartialEq)]
pub struct LogConfig {
    pub segment_bytes: u64,
    pub segment_ms: i64,
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: u64,
    pub flush_messages: i64,
    pub flush_ms: i64,
    pub retention_bytes: i64,
    pub retention_ms: i64,
    /// `retention_ms` also counts from the time of a segment's file. That needs the file system's clock, so a log with a simulated
    /// clock leaves it off.
    pub retains_from_arrival: bool,
    pub max_message_bytes: usize,
    pub index_interval_bytes: u64,
    pub file_delete_delay_ms: i64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    /// how long tombstones stay
    pub delete_retention_ms: i64,
    pub min_cleanable_ratio: f64,
    /// `cleanup.policy` contains delete
    pub delete: bool,
    /// `cleanup.policy` contains compact
    pub compact: bool,
    /// `compression.type`; `None` for producer
    pub compression: Option<Compression>,
    /// its level, where that is not the codec's default
    pub compression_level: Option<i32>,
    /// `message.downconversion.enable`
    pub down_conversion: bool,
    pub min_insync_replicas: usize,
    pub timestamp_type: TimestampType,
    pub timestamp_before_max_ms: i64,
    pub timestamp_after_max_ms: i64,
    /// broker-level `producer.id.expiration.ms`
    pub producer_id_expiration_ms: i64,
    /// bytes that one batch may decompress to while it is checked or converted
    pub decompressed_max: usize,
    /// a znode whose settings are unknown, and why: the values above may not be the topic's
    pub unknown: Option<Arc<str>>,
    /// A key of the topic that this broker does not implement. The replica then serves, copies and deletes nothing.
    pub unserved_key: Option<&'static str>,
}

/// A batch that decompresses to more is refused (MESSAGE_TOO_LARGE). The limit is 128 times the default `max.message.bytes`,
/// or 32 times a larger one while that is safe for the memory: the creator of a topic chooses its `max.message.bytes`.
const DECOMPRESSED_MAX: usize = 128 << 20;
pub(in crate::log) const DECOMPRESSED_LIMIT: usize = 512 << 20;

fn max_decompressed_bytes(max_message_bytes: usize) -> usize {
    let most = max_message_bytes.saturating_mul(32);
    most.clamp(DECOMPRESSED_MAX, DECOMPRESSED_LIMIT)
}

const WEEK_MS: i64 = 7 * 24 * 3_600_000;

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: WEEK_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            retention_bytes: -1,
            retention_ms: WEEK_MS,
            retains_from_arrival: false,
            max_message_bytes: (1 << 20) + 12,
            index_interval_bytes: 4096,
            file_delete_delay_ms: 60_000,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 24 * 3_600_000,
            min_cleanable_ratio: 0.5,
            delete: true,
            compact: false,
            compression: None,
            compression_level: None,
            down_conversion: true,
            min_insync_replicas: 1,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            producer_id_expiration_ms: 24 * 3_600_000,
            decompressed_max: DECOMPRESSED_MAX,
            unknown: None,
            unserved_key: None,
        }
    }
}

impl LogConfig {
    /// The log's part of the configuration of the topic `name`.
    pub fn from_topic(name: &str, topic: &TopicConfig, producer_id_expiration_ms: i64) -> Self {
        let compression = match topic.compression_type.as_str() {
            "uncompressed" => Some(Compression::None),
            codec => Compression::from_name(codec), // "producer" is none of them
        };
        let compression_level = match compression {
            // -1 is the codec's default
            Some(Compression::Gzip) => Some(topic.compression_gzip_level).filter(|n| *n >= 0),
            Some(Compression::Zstd) => Some(topic.compression_zstd_level),
            _ => None,
        };

        let timestamp_type = if topic.log_append_time {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        };
        let min_delete_retention_ms =
            if name == OFFSETS_TOPIC { MIN_OFFSETS_DELETE_RETENTION_MS } else { 0 };

        Self {
            segment_bytes: topic.segment_bytes as u64,
            segment_ms: topic.segment_ms,
            segment_jitter_ms: topic.segment_jitter_ms,
            segment_index_bytes: topic.segment_index_bytes as u64,
            flush_messages: topic.flush_messages,
            flush_ms: topic.flush_ms,
            retention_bytes: topic.retention_bytes,
            retention_ms: topic.retention_ms,
            retains_from_arrival: topic.retains_from_arrival,
            max_message_bytes: topic.max_message_bytes as usize,
            index_interval_bytes: topic.index_interval_bytes as u64,
            file_delete_delay_ms: topic.file_delete_delay_ms,
            min_compaction_lag_ms: topic.min_compaction_lag_ms,
            max_compaction_lag_ms: topic.max_compaction_lag_ms,
            delete_retention_ms: topic.delete_retention_ms.max(min_delete_retention_ms),
            min_cleanable_ratio: topic.min_cleanable_dirty_ratio,
            delete: topic.cleanup_delete,
            compact: topic.cleanup_compact,
            compression,
            compression_level,
            down_conversion: topic.message_downconversion_enable,
            min_insync_replicas: usize::try_from(topic.min_insync_replicas).unwrap_or(1),
            timestamp_type,
            timestamp_before_max_ms: topic.message_timestamp_before_max_ms,
            timestamp_after_max_ms: topic.message_timestamp_after_max_ms,
            producer_id_expiration_ms,
            decompressed_max: max_decompressed_bytes(topic.max_message_bytes as usize),
            unknown: None,
            unserved_key: None,
        }
    }

    /// The rules for what is appended to one partition now.
    pub fn validator<'a>(
        &self,
        partition: &'a str,
        origin: Origin,
        leader_epoch: LeaderEpoch,
        now: i64,
    ) -> Validator<'a> {
        // A large group is one record, which cannot be made smaller. Replicas take what their leader has, and so do
        // Java's; its own coordinator fails such a group for ever.
        let max_message_bytes = match origin {
            Origin::Client => self.max_message_bytes,
            Origin::Coordinator => usize::try_from(self.segment_bytes).unwrap_or(usize::MAX),
        };
        Validator {
            partition,
            origin,
            now,
            leader_epoch: leader_epoch.get(),
            max_message_bytes,
            compacted: self.compact,
            compression: self.compression,
            compression_level: self.compression_level,
            timestamp_type: self.timestamp_type,
            timestamp_before_max_ms: self.timestamp_before_max_ms,
            timestamp_after_max_ms: self.timestamp_after_max_ms,
            decompressed_max: self.decompressed_max,
        }
    }

    /// Whether only its arrival keeps a batch with this timestamp from retention.
    pub(in crate::log) fn is_kept_by_arrival(&self, timestamp: i64, now_ms: i64) -> bool {
        let has_expired = (0..now_ms.saturating_sub(timestamp)).contains(&self.retention_ms);
        self.retains_from_arrival && self.delete && has_expired
    }

    /// Maximum age of a segment before it is rolled.
    pub(in crate::log) fn max_segment_ms(&self) -> i64 {
        if self.compact && self.max_compaction_lag_ms > 0 {
            return self.max_compaction_lag_ms.min(self.segment_ms);
        }
        self.segment_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coordinators_records_have_the_room_of_a_segment() {
        let config = LogConfig::default();
        let most = |origin| config.validator("t-0", origin, LeaderEpoch(0), 0).max_message_bytes;
        assert_eq!(most(Origin::Client), (1 << 20) + 12);
        assert_eq!(most(Origin::Coordinator) as u64, config.segment_bytes);
    }

    #[test]
    fn large_messages_may_decompress_to_more_but_not_to_anything() {
        let megabytes = |of: usize| max_decompressed_bytes(of << 20) >> 20;
        assert_eq!([1, 8, 2047].map(megabytes), [128, 256, 512]);
    }
}
