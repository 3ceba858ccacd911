//! Compaction of logs (kafka.log:type=LogCleaner, kafka.log:type=LogCleanerManager, kafka.utils:type=Throttler).

use std::path::Path;
use std::time::Duration;

use broker_service::service::Broker;

use super::{Group, MetricsBuilder, count_of, quote_dir, to_f64};

const LOG_CLEANER: Group = Group("kafka.log", "LogCleaner");
const LOG_CLEANER_MANAGER: Group = Group("kafka.log", "LogCleanerManager");
const THROTTLER: Group = Group("kafka.utils", "Throttler");

/// `dirs`: the log directories, by the names that operators gave them.
pub(super) fn export_cleaner<'a>(
    broker: &Broker,
    dirs: impl Iterator<Item = &'a Path>,
    out: &mut MetricsBuilder<'_>,
) {
    let cleaner = broker.shards().cleaner_metrics();
    let last = &cleaner.last;
    let most = |values: &mut dyn Iterator<Item = f64>| values.fold(0.0, f64::max).floor();
    let (read, written) = last
        .iter()
        .fold((0, 0), |(read, written), (stats, _)| (read + stats.read, written + stats.written));
    for (group, name, help, value) in [
        (
            LOG_CLEANER,
            "max-buffer-utilization-percent",
            "How full the map of keys of any thread was in its last compaction",
            most(&mut last.iter().map(|(stats, _)| 100.0 * stats.map_utilization)),
        ),
        (
            LOG_CLEANER,
            "cleaner-recopy-percent",
            "Share of bytes that stayed in the last compaction of each thread",
            (100.0 * to_f64(written) / to_f64(read.max(1))).floor(),
        ),
        (
            LOG_CLEANER,
            "max-clean-time-secs",
            "Seconds of the longest last compaction of a thread",
            most(&mut last.iter().map(|(_, took)| took.as_secs_f64())),
        ),
        (
            LOG_CLEANER,
            "max-compaction-delay-secs",
            "Seconds by which a log is compacted later than max.compaction.lag.ms asks for",
            seconds(cleaner.max_delay),
        ),
        (
            LOG_CLEANER,
            "DeadThreadCount",
            "Threads of log.cleaner.threads that do not run",
            count_of(cleaner.dead_threads),
        ),
        (
            LOG_CLEANER_MANAGER,
            "max-dirty-percent",
            "Share of the dirtiest log that was not compacted yet",
            (100.0 * cleaner.max_dirty_ratio).floor(),
        ),
        (
            LOG_CLEANER_MANAGER,
            "time-since-last-run-ms",
            "Milliseconds since the last search for logs to compact",
            (1000.0 * cleaner.since_last_run.as_secs_f64()).floor(),
        ),
    ] {
        out.add_value(group.named(name, help), value as i64);
    }

    for dir in dirs {
        let (partitions, bytes) = cleaner.uncleanable.get(dir).copied().unwrap_or_default();
        let quoted = quote_dir(dir);
        for (name, help, value) in [
            (
                "uncleanable-partitions-count",
                "Partitions that cannot be compacted",
                partitions as u64,
            ),
            (
                "uncleanable-bytes",
                "Uncompacted bytes in partitions that cannot be compacted",
                bytes,
            ),
        ] {
            out.add_value(
                LOG_CLEANER_MANAGER.named(name, help).tagged(&[("logDirectory", &quoted)]),
                value,
            );
        }
    }

    out.add_meter(
        THROTTLER.named("cleaner-io", "Bytes that compaction has read and written"),
        cleaner.io_bytes,
    );
}

fn seconds(time: Duration) -> f64 {
    time.as_secs_f64().floor()
}
