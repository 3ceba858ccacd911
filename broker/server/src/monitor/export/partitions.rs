//! Replicas and their logs (kafka.server:type=ReplicaManager, kafka.cluster:type=Partition,
//! kafka.log:type=Log).

use std::sync::Arc;

use broker_common::names::TopicPartition;
use broker_storage::shard::InSync;
use proto_runtime::metrics::telemetry::Metric;
use proto_runtime::process::clock::now_ms;

use super::cleaner::export_cleaner;
use super::{MetricsBuilder, cluster, count_of, to_f64};
use crate::service::Broker;

/// Time that a coordinator has to end a transaction that has timed out.
const LATE_MS: i64 = 5 * 60_000;

/// The metrics of one log.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogMetrics {
    size: u64,
    pub(super) start: i64,
    pub(super) high_watermark: i64,
    end: i64,
    segments: usize,
    /// records that are committed, but behind an open transaction
    unstable: i64,
    producers: usize,
    /// has a transaction that should have been ended long ago
    is_held_up: bool,
    /// takes no appends since its directory has failed
    failed: bool,
    /// in-sync replicas, where it is led here
    pub(super) in_sync: Option<InSync>,
}

pub(super) async fn export_partitions(broker: &Arc<Broker>, out: &mut MetricsBuilder) {
    out.add_latency(
        "kafka_log_logflushstats_logflushrateandtimems",
        "Milliseconds of fsyncs of logs",
        broker.shards().flush_times(),
    );
    let mut hosted = broker.replicas.hosted_partitions();
    hosted.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    let longest_ms = i64::from(broker.config().transaction_max_timeout_ms) + LATE_MS;
    let late_ms = now_ms().saturating_sub(longest_ms);
    let mut known = Vec::with_capacity(hosted.len());
    for partition in &hosted {
        let asked = broker.shards().run_on(partition.clone(), move |hosted| {
            let log = &hosted.log;
            Ok(LogMetrics {
                size: log.size(),
                start: log.log_start(),
                high_watermark: log.high_watermark(),
                end: log.log_end(),
                segments: log.segment_count(),
                unstable: log.high_watermark() - log.last_stable(),
                producers: log.active_producers().count(),
                is_held_up: log.active_producers().any(|(_, producer)| {
                    producer.txn_first_offset.is_some() && producer.last_timestamp < late_ms
                }),
                failed: log.is_poisoned(),
                in_sync: hosted.isr_status(),
            })
        });
        if let Ok(Ok(values)) = asked.await {
            known.push((partition, values));
        }
    }
    export_logs(&known, out);
    export_directories(broker, out).await;
    export_replicas(broker, &hosted, &known, out);
    cluster::export_partitions(broker, &known, out);
}

/// kafka.log:type=LogManager
async fn export_directories(broker: &Broker, out: &mut MetricsBuilder) {
    let dirs = broker.replicas.log_dirs().await;
    let offline = dirs.iter().filter(|(_, failed)| *failed).count();
    out.add_gauge(
        "kafka_log_logmanager_offlinelogdirectorycount",
        "Log directories that have failed",
        count_of(offline),
    );
    let each = dirs.iter().map(|(dir, failed)| {
        // quoted, as in the name of Java's MBean
        let name = format!("\"{}\"", dir.display());
        Metric::gauge(f64::from(u8::from(*failed))).with_label("logDirectory", &name)
    });
    out.add_gauges(
        "kafka_log_logmanager_logdirectoryoffline",
        "1: the log directory has failed",
        each.collect(),
    );
    export_disk_space(broker, out).await;
    export_cleaner(broker, dirs.iter().map(|(dir, _)| dir.as_path()), out);
}

/// Room on the volume of each log directory that has not failed.
async fn export_disk_space(broker: &Broker, out: &mut MetricsBuilder) {
    let dirs = broker.replicas.log_dir_space().await;
    let each = |value: fn(&(u64, u64)) -> u64| {
        let metrics = dirs.iter().map(|(dir, space)| {
            let name = format!("\"{}\"", dir.display());
            Metric::gauge(to_f64(value(space))).with_label("logDirectory", &name)
        });
        metrics.collect()
    };
    out.add_gauges(
        "kafka_log_logmanager_totalbytes",
        "Bytes of the volume that a log directory is on",
        each(|(total, _)| *total),
    );
    out.add_gauges(
        "kafka_log_logmanager_usablebytes",
        "Bytes that are free for a log directory",
        each(|(_, usable)| *usable),
    );
}

pub(super) fn partition_gauge(value: f64, topic: &str, partition: i32) -> Metric {
    Metric::gauge(value).with_label("topic", topic).with_label("partition", &partition.to_string())
}

fn export_logs(known: &[(&TopicPartition, LogMetrics)], out: &mut MetricsBuilder) {
    let offset = |offset: i64| to_f64(u64::try_from(offset).unwrap_or(0));
    let mut family = |name: &str, help: &str, value: &dyn Fn(&LogMetrics) -> f64| {
        let metrics = known
            .iter()
            .map(|(at, values)| partition_gauge(value(values), &at.topic, at.partition));
        out.add_gauges(&format!("kafka_log_log_{name}"), help, metrics.collect());
    };
    family("size", "Bytes of a partition's log", &|f| to_f64(f.size));
    family("logstartoffset", "First offset of a partition", &|f| offset(f.start));
    family("logendoffset", "Offset behind the last message of a partition", &|f| offset(f.end));
    family("numlogsegments", "Segments of a partition's log", &|f| count_of(f.segments));
}

/// Whether a partition that is led here has replicas outside the ISR.
fn is_behind(of: &InSync) -> bool {
    of.in_sync < of.replicas
}

fn is_under_min(of: &InSync) -> bool {
    of.in_sync < of.least
}

fn is_at_min(of: &InSync) -> bool {
    of.in_sync == of.least
}

fn export_replicas(
    broker: &Broker,
    hosted: &[TopicPartition],
    known: &[(&TopicPartition, LogMetrics)],
    out: &mut MetricsBuilder,
) {
    export_per_partition(known, out);
    let led = known.iter().filter_map(|(_, values)| values.in_sync);
    let count = |is: fn(&InSync) -> bool| led.clone().filter(is).count();
    let producers = known.iter().map(|(_, values)| values.producers).sum();
    let offline = known.iter().filter(|(_, values)| values.failed).count();
    let held_up = known.iter().filter(|(_, values)| values.is_held_up);
    for (name, help, value) in [
        ("leadercount", "Partitions led here", broker.replicas.leader_count()),
        ("partitioncount", "Replicas here", hosted.len()),
        ("offlinereplicacount", "Replicas here in log directories that have failed", offline),
        (
            "underreplicatedpartitions",
            "Partitions led here with replicas that are not in sync",
            count(is_behind),
        ),
        (
            "underminisrpartitioncount",
            "Partitions led here with fewer replicas in sync than min.insync.replicas",
            count(is_under_min),
        ),
        (
            "atminisrpartitioncount",
            "Partitions led here with just min.insync.replicas in sync",
            count(is_at_min),
        ),
        (
            "reassigningpartitions",
            "Partitions led here that are being reassigned",
            broker.replicas.reassigning_leader_count(),
        ),
        (
            "partitionswithlatetransactionscount",
            "Replicas here with a transaction that has not ended",
            held_up.count(),
        ),
        ("produceridcount", "Idempotent producers that logs here remember", producers),
    ] {
        let name = format!("kafka_server_replicamanager_{name}");
        out.add_gauge(&name, help, count_of(value));
    }
    let isr = &broker.metrics.isr;
    for (name, help, counter) in [
        ("isrshrinks", "Replicas taken out of ISRs here", &isr.shrinks),
        ("isrexpands", "Replicas taken into ISRs here", &isr.expands),
        ("failedisrupdates", "Changes of ISRs that the controller refused", &isr.failed_updates),
    ] {
        let name = format!("kafka_server_replicamanager_{name}_total");
        out.add_counter(&name, help, counter.get());
    }
}

/// The families with a line for each partition; zeros where another broker leads.
fn export_per_partition(known: &[(&TopicPartition, LogMetrics)], out: &mut MetricsBuilder) {
    let flag = |is: bool| f64::from(u8::from(is));
    let mut family = |name: &str, help: &str, value: &dyn Fn(&InSync) -> f64| {
        let metrics = known.iter().map(|(at, values)| {
            let value = values.in_sync.as_ref().map_or(0.0, value);
            partition_gauge(value, &at.topic, at.partition)
        });
        let name = format!("kafka_cluster_partition_{name}");
        out.add_gauges(&name, help, metrics.collect());
    };
    family("replicascount", "Replicas of a partition led here", &|s| count_of(s.replicas));
    family("insyncreplicascount", "Replicas in sync of a partition led here", &|s| {
        count_of(s.in_sync)
    });
    family("underreplicated", "1: led here, and not all replicas are in sync", &|s| {
        flag(is_behind(s))
    });
    family("underminisr", "1: led here with fewer in sync than min.insync.replicas", &|s| {
        flag(is_under_min(s))
    });
    family("atminisr", "1: led here with just min.insync.replicas in sync", &|s| {
        flag(is_at_min(s))
    });
    let lags = known.iter().map(|(at, values)| {
        let lag = to_f64(u64::try_from(values.unstable).unwrap_or(0));
        partition_gauge(lag, &at.topic, at.partition)
    });
    out.add_gauges(
        "kafka_cluster_partition_laststableoffsetlag",
        "Committed messages behind an open transaction",
        lags.collect(),
    );
}
