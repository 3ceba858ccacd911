//! `kafka-consumer-groups --reset-offsets`: which partitions, and to which offsets (Java:
//! `ConsumerGroupService.resetOffsets` and what it calls).
#![allow(clippy::disallowed_methods, reason = "a duration counts from now")]

use std::collections::BTreeMap;

use kafka_record_tools::errors::Failure;
use kafka_record_tools::errors::format_exception;
use kafka_record_tools::shared::status::{note_failure, print_remark};
use proto_client::kafka_client::Cluster;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};

use super::options::{Options, parse_topic_argument};
use super::plan::{Offsets, Plan, format_csv, read_plan};
use super::time::{duration_ms, parse_date_time};
use super::{Stop, print_error, report_missing_group, selected_groups};

pub(super) async fn run(cluster: &Cluster, options: &Options) -> Result<(), Stop> {
    let plan = match &options.from_file {
        Some(path) => Some(read_plan(path, &options.group)?),
        None => None,
    };

    // Clients write -1 for the end of a log, but here it would be raised to the start.
    let mut planned = plan.iter().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
    if planned.any(|offset| *offset < 0) {
        return Err(Stop::Mistake("Invalid negative offset".to_owned()));
    }

    let mut results = BTreeMap::new();
    let groups = selected_groups(cluster, options).await?;
    for group in plan.iter().flat_map(BTreeMap::keys) {
        if !groups.contains(group) {
            tracing::warn!(
                "The file has offsets of the group {group}, which is not among the groups of this command: they are \
                 ignored"
            );
            // Without --all-groups, the user has left it out.
            if options.all_groups {
                note_failure();
            }
        }
    }

    for group in groups {
        match reset_group(cluster, options, plan.as_ref(), &group).await {
            Ok(offsets) => drop(results.insert(group, offsets)),
            Err(stop) => stop.report(),
        }
    }

    if options.export {
        println!("{}", format_csv(&results, options.group.len() == 1));
    } else {
        print_offsets(&results);
    }
    Ok(())
}

/// Returns the new offsets of a group. It has none if it cannot be reset.
async fn reset_group(
    cluster: &Cluster,
    options: &Options,
    plan: Option<&Plan>,
    group: &str,
) -> Result<Offsets, Stop> {
    let state = match cluster.describe_incremental(group).await? {
        Some(found) => found.group_state,
        None => super::describe_classic(cluster, group).await?.group.group_state,
    };
    if !matches!(state.as_str(), "Empty" | "Dead") {
        print_error(&format!(
            "Assignments can only be reset if the group '{group}' is inactive, but the current \
             state is {state}."
        ));
        return Ok(Offsets::new());
    }

    let offsets = match plan.map(|plan| plan.get(group)) {
        Some(Some(wanted)) => clamp_to_log(cluster, wanted.clone()).await?,
        Some(None) => {
            print_error(&format!("No reset plan for group {group} found"));
            Offsets::new()
        }
        None if options.all_topics && state == "Dead" => {
            report_missing_group("Consumer", group, options.all_groups);
            Offsets::new()
        }
        None => plan_offsets(cluster, options, group).await?,
    };
    if options.execute && !offsets.is_empty() {
        cluster.commit_offsets(group, &offsets).await?;
    }
    Ok(offsets)
}

fn print_offsets(results: &Plan) {
    if results.is_empty() {
        return;
    }

    let line = |group: &str, topic: &str, partition: &str, offset: &str| {
        println!("{group:<30} {topic:<30} {partition:<10} {offset:<15}");
    };
    println!();
    line("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET");

    for (group, offsets) in results {
        for ((topic, partition), offset) in offsets {
            line(group, topic, &partition.to_string(), &offset.to_string());
        }
    }
}

async fn selected_partitions(
    cluster: &Cluster,
    options: &Options,
    group: &str,
) -> Result<Vec<TopicPartition>, Failure> {
    if options.all_topics {
        return Ok(cluster.stored_offsets(group).await?.into_keys().collect());
    }
    named_partitions(cluster, &options.topic).await
}

/// The partitions that the values of `--topic` name.
pub(super) async fn named_partitions(
    cluster: &Cluster,
    topics: &[String],
) -> Result<Vec<TopicPartition>, Failure> {
    let mut partitions = Vec::new();
    for argument in topics {
        let (topic, named) = parse_topic_argument(argument)?;
        match named {
            Some(named) => {
                partitions.extend(named.into_iter().map(|p| (topic.as_str().into(), p)));
            }
            None => match cluster.list_partitions(&topic).await? {
                Ok(all) => partitions.extend(all),
                Err(error) => return Err(Failure::new(format_exception(error))),
            },
        }
    }
    Ok(partitions)
}

async fn plan_offsets(cluster: &Cluster, options: &Options, group: &str) -> Result<Offsets, Stop> {
    let scope = selected_partitions(cluster, options, group).await?;
    if let Some(to) = options.to_offset {
        return Ok(clamp_to_log(cluster, scope.into_iter().map(|p| (p, to)).collect()).await?);
    }
    if options.to_earliest {
        return Ok(cluster.offsets_at(&scope, EARLIEST).await?);
    }
    if options.to_latest {
        return Ok(cluster.offsets_at(&scope, LATEST).await?);
    }
    if let Some(text) = &options.to_datetime {
        return Ok(offsets_at_time(cluster, &scope, parse_date_time(text)?).await?);
    }

    if let Some(text) = &options.by_duration {
        let now = proto_runtime::process::clock::now_ms();
        return Ok(offsets_at_time(cluster, &scope, now.saturating_sub(duration_ms(text)?)).await?);
    }

    let committed = cluster.stored_offsets(group).await?;
    if let Some(by) = options.shift_by {
        let mut wanted = Offsets::new();
        for partition in scope {
            let Some(current) = committed.get(&partition).filter(|offset| **offset >= 0) else {
                return Err(Stop::Mistake(format!(
                    "Cannot shift offset for partition {}-{} since there is no current committed \
                     offset",
                    partition.0, partition.1
                )));
            };
            wanted.insert(partition, current.saturating_add(by));
        }
        return Ok(clamp_to_log(cluster, wanted).await?);
    }

    // KafkaJS commits a negative offset for a reset. The log's end in its place could skip records.
    for partition in &scope {
        if committed.get(partition).is_some_and(|offset| *offset < 0) {
            let (topic, index) = partition;
            return Err(Stop::Failed(Failure(format!(
                "Expected a valid current offset for topic partition: {topic}-{index}"
            ))));
        }
    }
    Ok(current_offsets(cluster, scope, &committed).await?)
}

/// The offsets of `--to-current`. A partition without a committed offset goes to its end.
pub(super) async fn current_offsets(
    cluster: &Cluster,
    scope: Vec<TopicPartition>,
    committed: &Offsets,
) -> Result<Offsets, Failure> {
    let (known, unknown): (Vec<_>, Vec<_>) =
        scope.into_iter().partition(|p| committed.contains_key(p));
    let mut offsets = cluster.offsets_at(&unknown, LATEST).await?;
    offsets.extend(known.into_iter().map(|p| {
        let offset = committed[&p];
        (p, offset)
    }));
    Ok(offsets)
}

pub(super) async fn offsets_at_time(
    cluster: &Cluster,
    scope: &[TopicPartition],
    time: i64,
) -> Result<Offsets, Failure> {
    // Below 0 the request means something else.
    let mut offsets = cluster.offsets_at(scope, time.max(0)).await?;
    let none: Vec<TopicPartition> =
        offsets.iter().filter(|(_, offset)| **offset < 0).map(|(p, _)| p.clone()).collect();
    for (topic, partition) in &none {
        print_remark(format!(
            "\nWarn: Partition {partition} from topic {topic} is empty. Falling back to latest \
             known offset."
        ));
    }

    offsets.extend(cluster.offsets_at(&none, LATEST).await?);
    Ok(offsets)
}

/// Java: `checkOffsetsRange`.
pub(super) async fn clamp_to_log(cluster: &Cluster, wanted: Offsets) -> Result<Offsets, Failure> {
    let starts = cluster.offsets_at(wanted.keys(), EARLIEST).await?;
    let ends = cluster.offsets_at(wanted.keys(), LATEST).await?;
    let mut offsets = Offsets::new();
    for (partition, offset) in wanted {
        let start = starts.get(&partition).copied().unwrap_or(0);
        let end = ends.get(&partition).copied().unwrap_or(i64::MAX);
        let (name, bound) = if offset > end {
            ("higher than latest", end)
        } else if offset < start {
            ("lower than earliest", start)
        } else {
            offsets.insert(partition, offset);
            continue;
        };

        tracing::warn!(
            "New offset ({offset}) is {name} offset for topic partition {}-{}. Value will be set \
             to {bound}",
            partition.0,
            partition.1
        );
        offsets.insert(partition, bound);
    }
    Ok(offsets)
}
