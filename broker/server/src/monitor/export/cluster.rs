//! Brokers, topics and partitions under the names of Kafka Exporter. One broker exports each series, so sums over all
//! brokers are right: the partition's leader, or the controller for what has none.

use broker_common::names::TopicPartition;
use broker_service::service::Broker;
use broker_storage::metadata::{ClusterImage, PartitionImage};
use proto_runtime::metrics::telemetry::Metric;

use super::partitions::{LogMetrics, partition_gauge};
use super::{MetricsBuilder, count_of, to_f64};

/// One partition, as its leader knows it or, without one, the controller.
struct PartitionMetrics<'a> {
    topic: &'a str,
    partition: i32,
    leader: i32,
    preferred: Option<i32>,
    replicas: usize,
    in_sync: usize,
    /// the first offset, and the one behind the last committed record
    offsets: Option<(i64, i64)>,
}

pub(super) fn export_brokers(broker: &Broker, out: &mut MetricsBuilder) {
    if !broker.cluster.is_controller() {
        return;
    }

    let image = broker.metadata.load_full();
    out.add_gauge(
        "kafka_brokers",
        "Live brokers. Only the controller reports it",
        count_of(image.nodes.len()),
    );

    let mut topics: Vec<_> = image.topics.values().collect();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let counts = topics.iter().map(|topic| {
        let count = count_of(topic.partitions.len());
        Metric::gauge(count).with_label("topic", &topic.name)
    });
    out.add_gauges(
        "kafka_topic_partitions",
        "Partitions of a topic. Only the controller reports it",
        counts.collect(),
    );
}

pub(super) fn export_partitions(
    broker: &Broker,
    known: &[(&TopicPartition, LogMetrics)],
    out: &mut MetricsBuilder,
) {
    let image = broker.metadata.load_full();
    let led = known.iter().filter_map(|(at, values)| {
        let in_sync = values.in_sync?;
        let known = image.partition(&at.topic, at.partition);
        Some(PartitionMetrics {
            topic: &at.topic,
            partition: at.partition,
            leader: broker.id,
            preferred: known.and_then(|known| known.replicas.first().copied()),
            replicas: in_sync.replicas,
            in_sync: in_sync.in_sync,
            offsets: Some((values.start, values.high_watermark)),
        })
    });

    let mut all: Vec<PartitionMetrics<'_>> = led.collect();
    if broker.cluster.is_controller() {
        all.extend(leaderless_partitions(&image));
    }
    export_partition_gauges(&all, out);
}

fn leaderless_partitions(image: &ClusterImage) -> impl Iterator<Item = PartitionMetrics<'_>> {
    let each = image.topics.values().flat_map(|topic| {
        topic.partitions.values().map(move |partition| (&*topic.name, &**partition))
    });
    let to_metrics = |(topic, known): (_, &PartitionImage)| PartitionMetrics {
        topic,
        partition: known.index,
        leader: -1,
        preferred: known.replicas.first().copied(),
        replicas: known.replicas.len(),
        in_sync: known.isr.iter().filter(|id| image.nodes.contains_key(id)).count(),
        offsets: None,
    };
    each.filter(|(_, known)| !image.nodes.contains_key(&known.leader)).map(to_metrics)
}

/// Exported values of a partition, where they are known.
type ValueOf = fn(&PartitionMetrics<'_>) -> Option<f64>;

fn export_partition_gauges(all: &[PartitionMetrics<'_>], out: &mut MetricsBuilder) {
    let families: [(&str, &str, ValueOf); 7] = [
        ("current_offset", "Offset behind the last committed record", |p| {
            Some(to_f64(u64::try_from(p.offsets?.1).unwrap_or(0)))
        }),
        ("oldest_offset", "First offset of a partition", |p| {
            Some(to_f64(u64::try_from(p.offsets?.0).unwrap_or(0)))
        }),
        ("leader", "Broker that leads a partition; -1: none", |p| Some(f64::from(p.leader))),
        ("replicas", "Replicas of a partition", |p| Some(count_of(p.replicas))),
        ("in_sync_replica", "Replicas of a partition that are in sync", |p| {
            Some(count_of(p.in_sync))
        }),
        ("under_replicated_partition", "1: not all replicas are in sync", |p| {
            Some(f64::from(u8::from(p.in_sync < p.replicas)))
        }),
        ("leader_is_preferred", "1: the first replica of the partition leads it", |p| {
            Some(f64::from(u8::from(Some(p.leader) == p.preferred)))
        }),
    ];

    for (name, help, value) in families {
        let metrics = all
            .iter()
            .filter_map(|one| Some(partition_gauge(value(one)?, one.topic, one.partition)));
        let name = format!("kafka_topic_partition_{name}");
        out.add_gauges(&name, help, metrics.collect());
    }
}
