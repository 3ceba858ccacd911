//! A broker's group coordinator, put together from its configuration.

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::config::group::Assignor;
use broker_storage::metrics::Metrics;
use broker_storage::shard::Shards;
use proto::records::Compression;
use proto_status::history::{self, Event, Kind};
use tracing::info;

use super::Groups;
use super::coordinator::GroupCoordinator;
use super::effect::{Config, Notice};
use crate::coordinator::Machine;
use crate::coordinator::runtime::Coordinator;
use crate::coordinator::storage::ShardLog;

/// Offsets that a broker keeps beyond the default of `offsets.retention.minutes`. A group with one offset needs about 1 KB.
const MAX_IDLE_OFFSETS: usize = 50_000;

/// The coordinator of a broker with these logs. Within a tokio runtime, which it keeps using.
pub fn start(config: &KafkaConfig, shards: Shards, metrics: Arc<Metrics>) -> Arc<Groups> {
    let compression = u8::try_from(config.offsets_topic_compression_codec)
        .ok()
        .and_then(|id| Compression::from_id(id).ok())
        .unwrap_or(Compression::None);
    let millis = |n: i32| u64::try_from(n).unwrap_or(0);
    let has_retention = config.settings.is_set("offsets.retention.minutes");
    let limits = Config {
        group_min_session_timeout_ms: config.group_min_session_timeout_ms,
        group_max_session_timeout_ms: config.group_max_session_timeout_ms,
        group_max_size: usize::try_from(config.group_max_size).unwrap_or(usize::MAX),
        group_initial_rebalance_delay_ms: millis(config.group_initial_rebalance_delay_ms),
        offset_metadata_max_bytes: usize::try_from(config.offset_metadata_max_bytes).unwrap_or(0),
        offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
        max_idle_offsets: if has_retention { 0 } else { MAX_IDLE_OFFSETS },
        offsets_retention_check_interval_ms: u64::try_from(
            config.offsets_retention_check_interval_ms,
        )
        .unwrap_or(u64::MAX),
        keeps_unused_groups: config.node.is_some(),
        group_consumer_max_size: usize::try_from(config.group_consumer_max_size).unwrap_or(0),
        group_share_max_size: usize::try_from(config.group_share_max_size).unwrap_or(0),
        default_assignor: config.consumer_assignors().first().copied().unwrap_or(Assignor::Uniform),
        migration_policy: config.migration_policy(),
        ..Config::default()
    };

    let limit = Duration::from_millis(millis(config.offsets_commit_timeout_ms));
    let clock = shards.clock().clone();
    let log = ShardLog::new(GroupCoordinator::TOPIC, shards, limit, metrics);
    let random_id = Box::new(|| uuid::Uuid::new_v4().to_string());
    let groups = Coordinator::start(
        |now| GroupCoordinator::new(limits, now, random_id),
        compression,
        Box::new(log),
        Box::new(log_notice),
    );

    let count = config.offsets_topic_num_partitions;
    groups.with_machine(|coordinator, _| {
        coordinator.set_partition_count(count);
        coordinator.set_age_source(Box::new(move |wall_ms| clock.read(wall_ms)));
    });
    groups
}

fn log_notice(notice: Notice) {
    if notice.is_warning {
        tracing::warn!("group {}: {}", notice.group, notice.message);
    } else {
        info!("group {}: {}", notice.group, notice.message);
    }
    if let Some(sentence) = notice.sentence {
        history::record(Event::new(Kind::Group, &sentence).with_group(&notice.group));
    }
}
