//! Replicas and their logs (kafka.server:type=ReplicaManager, kafka.cluster:type=Partition,
//! kafka.log:type=Log).

use std::sync::Arc;

use broker_common::names::TopicPartition;
use broker_service::service::Broker;
use broker_storage::shard::InSync;
use proto_runtime::metrics::telemetry::Metric;
use proto_runtime::process::clock::now_ms;

use super::cleaner::export_cleaner;
use super::{Group, MetricsBuilder, cluster, quote_dir, to_f64};

const PARTITION: Group = Group("kafka.cluster", "Partition");
const LOG: Group = Group("kafka.log", "Log");
const LOG_FLUSH_STATS: Group = Group("kafka.log", "LogFlushStats");
const LOG_MANAGER: Group = Group("kafka.log", "LogManager");
const REPLICA_MANAGER: Group = Group("kafka.server", "ReplicaManager");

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

pub(super) async fn export_partitions(broker: &Arc<Broker>, out: &mut MetricsBuilder<'_>) {
    out.add_timer(
        LOG_FLUSH_STATS.named("LogFlushRateAndTimeMs", "Milliseconds of fsyncs of logs"),
        broker.shards().flush_times(),
    );

    let mut hosted = broker.replicas.hosted_partitions();
    hosted.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    let longest_ms = i64::from(broker.config().transaction_max_timeout_ms) + LATE_MS;
    let late_ms = now_ms().saturating_sub(longest_ms);
    let asked = broker.shards().inspect_each(&hosted, move |hosted| {
        let log = &hosted.log;
        LogMetrics {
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
        }
    });

    // Counts without the logs of a broker that stops would look healthy.
    let Ok(found) = asked.await else {
        return;
    };

    let known: Vec<_> =
        hosted.iter().zip(found).filter_map(|(at, values)| Some((at, values?))).collect();
    for (at, values) in &known {
        export_partition(at, values, out);
    }

    export_directories(broker, out).await;
    export_replicas(broker, &hosted, &known, out);
    if out.is_for_own_port() {
        cluster::export_partitions(broker, &known, out);
    }
}

/// kafka.log:type=LogManager
async fn export_directories(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let dirs = broker.replicas.log_dirs().await;
    let offline = dirs.iter().filter(|(_, failed)| *failed).count();
    out.add_value(
        LOG_MANAGER.named("OfflineLogDirectoryCount", "Log directories that have failed"),
        offline,
    );

    let name = LOG_MANAGER.named("LogDirectoryOffline", "1: the log directory has failed");
    for (dir, failed) in &dirs {
        out.add_value(name.tagged(&[("logDirectory", &quote_dir(dir))]), u8::from(*failed));
    }

    if out.is_for_own_port() {
        export_disk_space(broker, out).await;
    }
    export_cleaner(broker, dirs.iter().map(|(dir, _)| dir.as_path()), out);
}

/// Room on the volume of each log directory that has not failed.
async fn export_disk_space(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let dirs = broker.replicas.log_dir_space().await;
    let each = |value: fn(&(u64, u64)) -> u64| {
        let metrics = dirs.iter().map(|(dir, space)| {
            Metric::gauge(to_f64(value(space))).with_label("logDirectory", &quote_dir(dir))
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

/// The beans of one partition. Those of its replicas are zero where another broker leads.
fn export_partition(at: &TopicPartition, log: &LogMetrics, out: &mut MetricsBuilder<'_>) {
    let partition = at.partition.to_string();
    let tags = [("topic", &*at.topic), ("partition", &partition)];
    let offset = |offset: i64| u64::try_from(offset).unwrap_or(0);
    for (name, help, value) in [
        ("Size", "Bytes of a partition's log", log.size),
        ("LogStartOffset", "First offset of a partition", offset(log.start)),
        ("LogEndOffset", "Offset behind the last message of a partition", offset(log.end)),
        ("NumLogSegments", "Segments of a partition's log", log.segments as u64),
    ] {
        out.add_value(LOG.named(name, help).tagged(&tags), value);
    }

    let (replicas, in_sync) = log.in_sync.map_or((0, 0), |led| (led.replicas, led.in_sync));
    let flag = |is: fn(&InSync) -> bool| u64::from(log.in_sync.as_ref().is_some_and(is));
    for (name, help, value) in [
        ("ReplicasCount", "Replicas of a partition led here", replicas as u64),
        ("InSyncReplicasCount", "Replicas in sync of a partition led here", in_sync as u64),
        ("UnderReplicated", "1: led here, and not all replicas are in sync", flag(is_behind)),
        (
            "UnderMinIsr",
            "1: led here with fewer in sync than min.insync.replicas",
            flag(is_under_min),
        ),
        ("AtMinIsr", "1: led here with just min.insync.replicas in sync", flag(is_at_min)),
        (
            "LastStableOffsetLag",
            "Committed messages behind an open transaction",
            offset(log.unstable),
        ),
    ] {
        out.add_value(PARTITION.named(name, help).tagged(&tags), value);
    }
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
    out: &mut MetricsBuilder<'_>,
) {
    let led = known.iter().filter_map(|(_, values)| values.in_sync);
    let count = |is: fn(&InSync) -> bool| led.clone().filter(is).count();
    let producers = known.iter().map(|(_, values)| values.producers).sum();
    let offline = known.iter().filter(|(_, values)| values.failed).count();
    let held_up = known.iter().filter(|(_, values)| values.is_held_up);
    for (name, help, value) in [
        ("LeaderCount", "Partitions led here", broker.replicas.leader_count()),
        ("PartitionCount", "Replicas here", hosted.len()),
        ("OfflineReplicaCount", "Replicas here in log directories that have failed", offline),
        (
            "UnderReplicatedPartitions",
            "Partitions led here with replicas that are not in sync",
            count(is_behind),
        ),
        (
            "UnderMinIsrPartitionCount",
            "Partitions led here with fewer replicas in sync than min.insync.replicas",
            count(is_under_min),
        ),
        (
            "AtMinIsrPartitionCount",
            "Partitions led here with just min.insync.replicas in sync",
            count(is_at_min),
        ),
        (
            "ReassigningPartitions",
            "Partitions led here that are being reassigned",
            broker.replicas.reassigning_leader_count(),
        ),
        (
            "PartitionsWithLateTransactionsCount",
            "Replicas here with a transaction that has not ended",
            held_up.count(),
        ),
        ("ProducerIdCount", "Idempotent producers that logs here remember", producers),
    ] {
        out.add_value(REPLICA_MANAGER.named(name, help), value);
    }

    let isr = &broker.metrics.isr;
    for (name, help, counter) in [
        ("IsrShrinksPerSec", "Replicas taken out of ISRs here", &isr.shrinks),
        ("IsrExpandsPerSec", "Replicas taken into ISRs here", &isr.expands),
        (
            "FailedIsrUpdatesPerSec",
            "Changes of ISRs that the controller refused",
            &isr.failed_updates,
        ),
    ] {
        out.add_meter(REPLICA_MANAGER.named(name, help), counter.get());
    }
}
