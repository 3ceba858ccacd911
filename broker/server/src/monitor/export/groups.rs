//! Groups that this broker coordinates: members, committed offsets and lag, under the names of Kafka Exporter.

use proto_runtime::metrics::telemetry::Metric;

use super::{MetricsBuilder, count_of};
use crate::monitor::lag::GroupLag;

/// Groups beyond this many partitions have only the sums of each topic.
const MAX_DETAILED_PARTITIONS: usize = 10_000;

#[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
fn offset_as_f64(offset: i64) -> f64 {
    offset as f64
}

/// Exports the groups, of which the most active ones are first.
pub(super) fn export_groups(all: &[GroupLag], out: &mut MetricsBuilder) {
    let mut members = Vec::new();
    let mut offsets = Vec::new();
    let mut offset_sums = Vec::new();
    let mut lags = Vec::new();
    let mut lag_sums = Vec::new();
    let mut room = MAX_DETAILED_PARTITIONS;
    let mut summed = 0;

    for group in all {
        let count: usize = group.topics.values().map(Vec::len).sum();
        let is_detailed = count <= room;
        if is_detailed {
            room -= count;
        } else {
            summed += 1;
        }

        let of_group = |value| Metric::gauge(value).with_label("consumergroup", &group.group_id);
        members.push(of_group(count_of(group.members)));
        for (topic, partitions) in &group.topics {
            let of_topic = |value| of_group(value).with_label("topic", topic);
            let mut offset_sum = 0;
            let mut lag_sum = 0;
            for one in partitions {
                let of_partition = |value| {
                    of_topic(offset_as_f64(value))
                        .with_label("partition", &one.partition.to_string())
                };

                // -1 as Kafka Exporter has it: no offset is committed
                let lag = match (one.committed, one.end) {
                    (None, _) => Some(-1),
                    (Some(committed), Some(end)) => Some(end - committed),
                    (Some(_), None) => None,
                };
                if is_detailed {
                    offsets.push(of_partition(one.committed.unwrap_or(-1)));
                    lags.extend(lag.map(of_partition));
                }

                offset_sum += one.committed.unwrap_or(0);
                lag_sum += lag.unwrap_or(0).max(0);
            }

            offset_sums.push(of_topic(offset_as_f64(offset_sum)));
            // the sum of a part would look like progress
            let is_whole = |one: &crate::monitor::lag::PartitionLag| {
                one.end.is_some() || one.committed.is_none()
            };
            if partitions.iter().all(is_whole) {
                lag_sums.push(of_topic(offset_as_f64(lag_sum)));
            }
        }
    }

    let omitted = all.iter().filter(|group| group.is_omitted).count();
    let total = |count| vec![Metric::gauge(count_of(count))];
    for (name, help, metrics) in [
        (
            "summed_groups",
            "Groups that have only sums, because of the limit on partitions",
            total(summed),
        ),
        (
            "omitted_groups",
            "Groups without offsets and lag, because of the limit on partitions",
            total(omitted),
        ),
        ("members", "Members of a group", members),
        ("current_offset", "Offset that a group has committed; -1: none", offsets),
        (
            "current_offset_sum",
            "Offsets that a group has committed, over all partitions of a topic",
            offset_sums,
        ),
        ("lag", "Records that a group has not consumed; -1: it has committed no offset", lags),
        ("lag_sum", "Records of a topic that a group has not consumed", lag_sums),
    ] {
        out.add_gauges(&format!("kafka_consumergroup_{name}"), help, metrics);
    }
}
