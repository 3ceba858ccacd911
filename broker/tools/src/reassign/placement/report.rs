//! The lines that a placement prints: its plan, and what it waits for or leaves alone. Pure.

use std::collections::BTreeMap;

use broker_common::names::TopicPartition;
use broker_common::recover_orders::COMMAND;
use proto_runtime::format::text::{format_count, format_first_names, format_size};

use crate::reassign::plan::join_commas;
use crate::reassign::planner::{Layout, Obstacle, Plan};

/// A line for each change, and a table of the brokers before and after.
pub(super) fn format_plan(layout: &Layout, plan: &Plan) -> String {
    let mut lines = Vec::new();
    // replicas before and after, then preferred leaders before and after
    let mut counts: BTreeMap<i32, [usize; 4]> =
        layout.brokers.keys().map(|id| (*id, [0; 4])).collect();
    let targets: BTreeMap<_, _> =
        plan.changes.iter().map(|one| (&one.partition, &one.to)).collect();
    for (name, partition) in &layout.partitions {
        let after = targets.get(name).copied().unwrap_or(&partition.replicas);
        for (column, replicas) in [&partition.replicas, after].into_iter().enumerate() {
            for (position, id) in replicas.iter().enumerate() {
                let row = counts.entry(*id).or_default();
                row[column] += 1;
                row[column + 2] += usize::from(position == 0);
            }
        }
    }

    for change in &plan.changes {
        let from = join_commas(&change.from);
        let to = join_commas(&change.to);
        let copy = match change.added().next() {
            Some(_) => format!(" (copies {})", format_size(change.copied_bytes())),
            None => String::new(),
        };
        lines.push(format!("{}: {from} -> {to}{copy}", change.partition));
    }

    let row = |[broker, replicas, leaders, copies]: [&str; 4]| {
        format!("{broker:<8}{replicas:<16}{leaders:<20}{copies}")
    };
    lines.extend([String::new(), row(["BROKER", "REPLICAS", "PREFERRED LEADERS", "COPIES"])]);

    let copies = plan.copies();
    for (id, [replicas, new_replicas, leaders, new_leaders]) in counts {
        lines.push(row([
            &id.to_string(),
            &format!("{replicas} -> {new_replicas}"),
            &format!("{leaders} -> {new_leaders}"),
            &format_size(copies.get(&id).copied().unwrap_or(0)),
        ]));
    }
    lines.join("\n") + "\n"
}

pub(super) fn format_names<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> String {
    format_first_names(partitions.into_iter().map(ToString::to_string))
}

/// A line for each obstacle, with all its partitions.
pub(super) fn format_obstacles(partitions: &[(TopicPartition, Obstacle)]) -> Vec<String> {
    let mut groups: BTreeMap<Obstacle, Vec<&TopicPartition>> = BTreeMap::new();
    for (name, obstacle) in partitions {
        groups.entry(*obstacle).or_default().push(name);
    }

    let lines = groups.into_iter().map(|(obstacle, names)| {
        let count = format_count(names.len(), "partition");
        let names = join_commas(names);
        match obstacle {
            Obstacle::NoLeader => format!(
                "{count} without a leader: {names}. Start the brokers that have the replicas. {COMMAND} shows the other \
                 choices."
            ),
            Obstacle::Offline(id) => format!(
                "{count} with an offline replica on broker {id}: {names}. Start or repair that broker. If it is lost for \
                 good, name it in kafka-reassign-partitions.sh --drain."
            ),
        }
    });
    lines.collect()
}
