//! Compaction of logs (kafka.log:type=LogCleaner, kafka.log:type=LogCleanerManager, kafka.utils:type=Throttler).

use std::path::Path;
use std::time::Duration;

use proto_runtime::metrics::telemetry::Metric;

use super::{MetricsBuilder, count_of, to_f64};
use crate::service::Broker;

/// `dirs`: the log directories, by the names that operators gave them.
pub(super) fn export_cleaner<'a>(
    broker: &Broker,
    dirs: impl Iterator<Item = &'a Path> + Clone,
    out: &mut MetricsBuilder,
) {
    let cleaner = broker.shards().cleaner_metrics();
    let last = cleaner.last.iter();
    let most = |values: &mut dyn Iterator<Item = f64>| values.fold(0.0, f64::max).floor();
    let (read, written) = last
        .clone()
        .fold((0, 0), |(read, written), (stats, _)| (read + stats.read, written + stats.written));
    for (name, help, value) in [
        (
            "logcleaner_max_buffer_utilization_percent",
            "How full the map of keys of any thread was in its last compaction",
            most(&mut last.clone().map(|(stats, _)| 100.0 * stats.map_utilization)),
        ),
        (
            "logcleaner_cleaner_recopy_percent",
            "Share of bytes that stayed in the last compaction of each thread",
            (100.0 * to_f64(written) / to_f64(read.max(1))).floor(),
        ),
        (
            "logcleaner_max_clean_time_secs",
            "Seconds of the longest last compaction of a thread",
            most(&mut last.clone().map(|(_, took)| took.as_secs_f64())),
        ),
        (
            "logcleaner_max_compaction_delay_secs",
            "Seconds by which a log is compacted later than max.compaction.lag.ms asks for",
            seconds(cleaner.max_delay),
        ),
        (
            "logcleaner_deadthreadcount",
            "Threads of log.cleaner.threads that do not run",
            count_of(cleaner.dead_threads),
        ),
        (
            "logcleanermanager_max_dirty_percent",
            "Share of the dirtiest log that was not compacted yet",
            (100.0 * cleaner.max_dirty_ratio).floor(),
        ),
        (
            "logcleanermanager_time_since_last_run_ms",
            "Milliseconds since the last search for logs to compact",
            (1000.0 * cleaner.since_last_run.as_secs_f64()).floor(),
        ),
    ] {
        out.add_gauge(&format!("kafka_log_{name}"), help, value);
    }
    for (name, help, value) in [
        (
            "uncleanable_partitions_count",
            "Partitions that cannot be compacted",
            (|of| count_of(of.0)) as fn((usize, u64)) -> f64,
        ),
        ("uncleanable_bytes", "Uncompacted bytes in partitions that cannot be compacted", |of| {
            to_f64(of.1)
        }),
    ] {
        let of_dir = |dir: &Path| {
            let of = cleaner.uncleanable.get(dir).copied().unwrap_or_default();
            // quoted, as in the name of Java's MBean
            Metric::gauge(value(of)).with_label("logDirectory", &format!("\"{}\"", dir.display()))
        };
        let name = format!("kafka_log_logcleanermanager_{name}");
        out.add_gauges(&name, help, dirs.clone().map(of_dir).collect());
    }
    out.add_counter(
        "kafka_utils_throttler_cleaner_io_count",
        "Bytes that compaction has read and written",
        cleaner.io_bytes,
    );
}

fn seconds(time: Duration) -> f64 {
    time.as_secs_f64().floor()
}
