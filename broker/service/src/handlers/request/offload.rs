//! Compressed records that take long to be looked into are checked and searched on threads of their own: a
//! log's thread is shared by many partitions, and one client is not to hold up all others.

use std::time::Instant;

use broker_common::ids::LeaderEpoch;
use broker_storage::log::{self, LogConfig, LogError};
use broker_storage::shard::{AppendItem, Checked, OffsetsFound};
use proto::records::{BatchHeader, Origin};
use proto_runtime::process::clock::now_ms;

use crate::service::Broker;

pub(in crate::handlers) fn is_slow_to_decompress(records: &[u8]) -> bool {
    matches!(BatchHeader::parse(records), Ok(Some(header)) if log::is_slow_to_decompress(&header))
}

/// Works in its turn, on a thread that may take its time; `None`: the broker is going down.
pub(in crate::handlers) async fn run_blocking<T: Send + 'static>(
    broker: &Broker,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let turn = broker.checkers.clone().acquire_owned().await.ok()?;
    let work = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        work()
    });
    work.await.ok()
}

type Found = Vec<Result<OffsetsFound, LogError>>;

/// Runs the searches that logs have deferred to the caller.
pub(in crate::handlers) async fn run_deferred_searches(
    broker: &Broker,
    found: Found,
) -> Option<Found> {
    let is_left = |one: &Result<_, _>| matches!(one, Err(LogError::DeferredSearch(_)));
    if !found.iter().any(is_left) {
        return Some(found);
    }
    let done = |one| match one {
        Err(LogError::DeferredSearch(search)) => search.run().map(OffsetsFound::One),
        other => other,
    };
    run_blocking(broker, move || found.into_iter().map(done).collect()).await
}

/// Checks those that take long; `None`: the broker is going down.
pub(in crate::handlers) async fn check(
    broker: &Broker,
    mut items: Vec<AppendItem>,
) -> Option<Vec<AppendItem>> {
    let heavy = items.iter().map(|item| {
        is_slow_to_decompress(&item.records)
            .then(|| broker.settings.log_config(&item.partition.topic))
    });
    let heavy: Vec<Option<LogConfig>> = heavy.collect();
    run_blocking(broker, move || {
        let mut scratch = Vec::new();
        for (item, config) in items.iter_mut().zip(heavy) {
            if let Some(config) = config {
                item.checked = Some(validate_item(item, &config, &mut scratch));
            }
        }
        items
    })
    .await
}

#[allow(clippy::disallowed_methods, reason = "measures the work")]
fn validate_item(item: &AppendItem, config: &LogConfig, scratch: &mut Vec<u8>) -> Checked {
    let begun = Instant::now();
    let name = item.partition.to_string();
    // offset and epoch are the shard's to give
    let rules = config.validator(&name, Origin::Client, LeaderEpoch::NONE, now_ms());
    let result = log::validate_within_memory(rules, &item.records, 0, scratch);
    Checked { result, took: begun.elapsed() }
}
