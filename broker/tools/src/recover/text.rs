//! The sentences of `kafka-recover`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::recover_orders::{CopyKind, Extent, PartitionName, ReplicaLog};
use proto::escape::name_or;
use proto::kafka::Uuid;
use proto_runtime::format::text::{format_count, format_size};

use super::Selection;
use super::facts::{Facts, Located, Partition, Redundancy, ReplicaState};
use super::plan::{self, Obstacle, Plan};

pub(super) fn describe_extent(extent: Extent) -> String {
    if extent.end <= extent.start {
        return "no records".to_owned();
    }
    format!("offsets {} to {}", extent.start, extent.end - 1)
}

pub(super) fn describe_copy(facts: &Facts, one: &Located) -> String {
    let Located { broker, copy } = one;
    let kind = match copy.kind {
        CopyKind::Stray => "a log that was set aside",
        CopyKind::Refused => "a log of another topic",
        CopyKind::Unassigned => "a log that is not assigned to this broker",
        CopyKind::Cut => "a file that a repair has replaced, or records that were cut from the log",
    };
    let extent = copy.extent.map_or_else(|| "unknown offsets".to_owned(), describe_extent);
    let mark = match facts.redundancy_of(one) {
        Redundancy::Served => "",
        Redundancy::OtherCopies => {
            " No served log has these records, but another broker has a copy of these offsets."
        }
        Redundancy::OnlyCopy => {
            " WARNING: this is the only copy of its records on the brokers that report."
        }
        Redundancy::Unknown if copy.is_from_repair == Some(true) => {
            " If a loss was accepted there, it may be the only copy of those records."
        }
        Redundancy::Unknown => " It may be the only copy of its records.",
    };
    format!(
        "{} on broker {broker}: {kind}, {extent}, {}.{mark}",
        copy.path,
        format_size(copy.bytes)
    )
}

fn describe_replica(partition: &Partition, broker: i32, state: ReplicaState) -> String {
    let in_sync = if partition.isr.contains(&broker) { " (in the ISR)" } else { "" };
    let fact = match state {
        ReplicaState::Absent => {
            "does not run. Start it with its own disk to lose nothing".to_owned()
        }
        ReplicaState::Silent => "runs, and does not report its log".to_owned(),
        ReplicaState::Reported(ReplicaLog::Present(extent)) => {
            let mut fact = format!("has {}", describe_extent(extent));
            if partition.election.missing.contains(&broker) {
                fact += ", in the place of a missing log. Restart it with its former disk to lose nothing";
            }
            fact
        }
        ReplicaState::Reported(ReplicaLog::Missing) => {
            "runs without its log. Restart it with its own disk to lose nothing".to_owned()
        }
        ReplicaState::Reported(ReplicaLog::Refused) => {
            "refuses its folder, which has another topic's id".to_owned()
        }
        ReplicaState::Reported(ReplicaLog::Recovering) => "is checking its log".to_owned(),
        ReplicaState::Reported(ReplicaLog::Failed) => {
            "has a failed log directory. Repair the disk and restart it to lose nothing".to_owned()
        }
    };
    format!("broker {broker}{in_sync} {fact}.")
}

/// Returns the lines about a waiting partition, without its name.
fn describe_wait(facts: &Facts, name: &PartitionName, partition: &Partition) -> Vec<String> {
    let reason = if partition.election.is_held {
        "no leader, because a restore has not ended. Run --restore again."
    } else if partition.leader < 0 {
        "no leader, because no running replica is known to have all records."
    } else {
        "a broker refuses its replica."
    };
    let mut lines = vec![reason.to_owned()];
    for (broker, state) in &partition.replicas {
        lines.push(format!("  {}", describe_replica(partition, *broker, *state)));
    }

    match plan::accept_loss(facts, name, partition, None) {
        Ok(plan) => {
            lines.extend(
                plan.effects.iter().map(|(_, effect)| format!("  With --accept-loss, {effect}")),
            );
        }
        Err(obstacle) => lines.push(format!("  --accept-loss is not possible: {obstacle}.")),
    }
    lines
}

/// Prints each text once, after the names of all partitions that have it.
fn group(all: impl Iterator<Item = (PartitionName, Vec<String>)>) -> Vec<String> {
    let mut by_text: BTreeMap<Vec<String>, Vec<PartitionName>> = BTreeMap::new();
    for (name, text) in all {
        by_text.entry(text).or_default().push(name);
    }
    let mut groups: Vec<_> = by_text.into_iter().map(|(text, names)| (names, text)).collect();
    groups.sort();

    let mut lines = Vec::new();
    for (names, mut text) in groups {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        if let Some(first) = text.first_mut() {
            *first = format!("{}: {first}", names.join(", "));
        }
        lines.append(&mut text);
    }
    lines
}

pub(super) fn describe_plan(plan: &Plan, obstacles: &[(String, Obstacle)]) -> Vec<String> {
    let effects = plan.effects.iter().map(|(name, effect)| (name.clone(), vec![effect.clone()]));
    let mut lines = group(effects);
    lines.extend_from_slice(&plan.remarks);
    lines.extend(obstacles.iter().map(|(name, why)| format!("{name} stays as it is: {why}.")));
    lines
}

/// Returns the `--replica-assignment` that gives each partition of a forgotten topic to the brokers that have its folder.
fn suggest_assignment(copies: &[&Located]) -> Option<String> {
    let mut brokers: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    for one in copies.iter().filter(|one| one.copy.kind == CopyKind::Unassigned) {
        brokers.entry(one.copy.name.index).or_default().push(one.broker.to_string());
    }
    let factor = brokers.first_key_value()?.1.len();
    let is_whole =
        (0..).zip(&brokers).all(|(at, (index, ids))| at == *index && ids.len() == factor);
    is_whole.then(|| Vec::from_iter(brokers.values().map(|ids| ids.join(":"))).join(","))
}

/// Returns the lines about the copies of one topic, with the choices for them.
fn describe_copies(facts: &Facts, topic: &str, copies: &[&Located]) -> Vec<String> {
    let word = name_or(topic, "TOPIC");
    let mut lines = vec![format!("Topic {topic} has copies that no broker serves:")];
    let (empty, used): (Vec<&Located>, Vec<&Located>) =
        copies.iter().partition(|one| one.copy.bytes == 0);
    lines.extend(used.iter().map(|one| format!("  {}", describe_copy(facts, one))));
    if !empty.is_empty() {
        lines.push(format!("  {} without records.", format_count(empty.len(), "folder")));
    }

    if facts.partitions_of(topic).is_empty() && !used.is_empty() {
        let placement = match suggest_assignment(copies) {
            Some(assignment) => format!("--replica-assignment {assignment}"),
            None => "each partition on the brokers that have its folder".to_owned(),
        };
        lines.push(format!(
            "  The topic does not exist. To restore it, first create it with its former settings and {placement}."
        ));
    }
    for source in plan::list_sources(facts, topic) {
        lines
            .push(format!("  With --restore --topic {word} --topic-id {}:", name_or(source, "ID")));
        let effects = match plan::restore(facts, topic, Some(source), Uuid::ZERO) {
            Ok(plan) => describe_plan(&plan, &[]),
            Err(obstacle) => vec![format!("not possible: {obstacle}.")],
        };
        lines.extend(effects.iter().map(|effect| format!("    {effect}")));
    }
    if used.iter().any(|one| one.copy.kind == CopyKind::Cut) {
        lines.push("  kafka-backup.sh --set-aside PATH reads the records of a cut.".to_owned());
    }
    if copies.iter().any(|one| plan::remove(facts, one).is_ok()) {
        lines.push(format!("  With --remove-copies --topic {word}, these copies are deleted."));
    }
    lines
}

/// Names the brokers that have replicas, and have not reported their copies.
pub(super) fn describe_unknown_copies(facts: &Facts) -> Vec<String> {
    let replicas = facts.partitions.values().flat_map(|partition| &partition.replicas);
    let unasked: BTreeSet<i32> =
        replicas.map(|(id, _)| *id).filter(|id| !facts.reporting.contains(id)).collect();
    unasked.iter().map(|id| format!("The copies on broker {id} are unknown.")).collect()
}

/// Lists what waits and what is set aside, with the choices.
pub(super) fn describe_cluster(facts: &Facts, selection: &Selection) -> Vec<String> {
    let waits =
        selection.waiting(facts).map(|(name, one)| (name.clone(), describe_wait(facts, name, one)));
    let mut lines = group(waits);
    if lines.is_empty() {
        lines.push("No partition waits.".to_owned());
    }

    let mut by_topic: BTreeMap<&str, Vec<&Located>> = BTreeMap::new();
    for one in selection.copies(facts) {
        by_topic.entry(&one.copy.name.topic).or_default().push(one);
    }
    for (topic, copies) in &by_topic {
        lines.extend(describe_copies(facts, topic, copies));
    }

    lines.extend(selection.deletions(facts).flat_map(|one| one.describe(facts)));
    lines.extend(describe_unknown_copies(facts));
    lines
}

/// Returns the advice at the end of the list.
pub(super) fn describe_next_steps(facts: &Facts, selection: &Selection) -> Vec<String> {
    let mut lines = Vec::new();
    if selection.waiting(facts).any(|(_, partition)| partition.leader < 0) {
        lines.push(
            "If a broker has just started or stopped, wait a minute first: an election may still end by itself.".to_owned(),
        );
    }

    let has_choices = selection.waiting(facts).next().is_some()
        || selection.copies(facts).next().is_some()
        || selection.deletions(facts).next().is_some();
    if has_choices {
        lines.push(
            "Each choice needs --topic or --all-topics, and acts only with --execute.".to_owned(),
        );
    }
    lines
}
