//! A broker's transaction coordinator, put together from its configuration.

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_storage::metrics::Metrics;
use broker_storage::shard::Shards;
use proto::records::Compression;
use tracing::info;

use super::Transactions;
use super::coordinator::TransactionCoordinator;
use super::effect::{Config, Markers, Order};
use crate::coordinator::Machine;
use crate::coordinator::runtime::Coordinator;
use crate::coordinator::storage::ShardLog;

fn coordinator_config(config: &KafkaConfig) -> Config {
    let millis = |n: i32| u64::try_from(n).unwrap_or(0);
    Config {
        transaction_max_timeout_ms: config.transaction_max_timeout_ms,
        transactional_id_expiration_ms: config.transactional_id_expiration_ms.into(),
        transaction_abort_timed_out_transaction_cleanup_interval_ms: millis(
            config.transaction_abort_timed_out_transaction_cleanup_interval_ms,
        ),
        transaction_remove_expired_transaction_cleanup_interval_ms: millis(
            config.transaction_remove_expired_transaction_cleanup_interval_ms,
        ),
    }
}

/// The coordinator of a broker with these logs, which sends markers through `markers`. Within a tokio runtime, which it
/// keeps using.
pub fn start(
    config: &KafkaConfig,
    shards: Shards,
    metrics: Arc<Metrics>,
    markers: Box<dyn Fn(Markers) + Send + Sync>,
) -> Arc<Transactions> {
    let others = move |order| match order {
        Order::Mark(marked) => markers(marked),
        Order::Log(line) => info!("{line}"),
    };
    let limit = Duration::from_millis(u64::try_from(config.request_timeout_ms).unwrap_or(0));
    let clock = shards.clock().clone();
    let log = ShardLog::new(TransactionCoordinator::TOPIC, shards, limit, metrics);
    let limits = coordinator_config(config);
    let transactions = Coordinator::start(
        |now| TransactionCoordinator::new(limits, now),
        // whatever the topic's configuration has
        Compression::None,
        Box::new(log),
        Box::new(others),
    );

    let count = config.transaction_state_log_num_partitions;
    transactions.with_machine(|machine, _| {
        machine.set_partition_count(count);
        machine.set_age_source(Box::new(move |wall_ms| clock.read(wall_ms)));
    });
    transactions
}
