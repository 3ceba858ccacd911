//! Log lines and events of the history about replicas that leave and join the ISR: one for a broker, however many
//! partitions it concerns. Pure; the texts are ours.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::partition::isr::ReplicaLag;
use proto_runtime::format::text;
use proto_status::history::{Event, Kind, Partitions};

/// The server that has decided to take a replica out of the ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Remover {
    Leader,
    Controller,
}

/// A replica that has left the ISR without a known clean stop.
#[derive(Debug)]
struct Departure {
    partition: TopicPartition,
    lag: ReplicaLag,
    remover: Remover,
}

/// Log lines by their level.
#[derive(Debug)]
pub(crate) struct Lines {
    pub(crate) warnings: Vec<String>,
    pub(crate) notes: Vec<String>,
}

/// ISR changes since the last lines.
#[derive(Debug, Default)]
pub(crate) struct IsrReport {
    left: BTreeMap<BrokerId, Vec<Departure>>,
    /// partitions that a broker has left in its controlled shutdown
    stopping: BTreeMap<BrokerId, Vec<TopicPartition>>,
    back: BTreeMap<BrokerId, usize>,
    /// partitions that continue without a broker
    without: BTreeMap<BrokerId, BTreeSet<TopicPartition>>,
    /// replicas that this leader took out, by broker and by whether they were silent; with the one furthest behind
    removed: BTreeMap<(BrokerId, bool), (Partitions, ReplicaLag)>,
    added: BTreeMap<BrokerId, Partitions>,
}

impl IsrReport {
    /// Takes replicas that the controller took out, because their brokers are gone. Their lag is not the reason.
    pub(crate) fn record_left(&mut self, partition: &TopicPartition, all: &[ReplicaLag]) {
        for gone in all {
            let lag = ReplicaLag { behind_ms: gone.silent_ms, ..*gone };
            self.record_absent(partition, &[lag], Remover::Controller);
        }
    }

    /// Takes a replica that the controller took out, because its broker is in a controlled shutdown.
    pub(crate) fn record_stopping(&mut self, partition: &TopicPartition, broker: BrokerId) {
        if self.without.entry(broker).or_default().insert(partition.clone()) {
            self.stopping.entry(broker).or_default().push(partition.clone());
        }
    }

    fn record_absent(&mut self, partition: &TopicPartition, all: &[ReplicaLag], remover: Remover) {
        for lagging in all {
            let without = self.without.entry(lagging.replica).or_default();
            if without.insert(partition.clone()) {
                let left = self.left.entry(lagging.replica).or_default();
                left.push(Departure { partition: partition.clone(), lag: *lagging, remover });
            }
        }
    }

    /// Takes replicas that left at this leader's request. The controller records those that it takes out itself.
    pub(crate) fn record_removed(&mut self, partition: &TopicPartition, all: &[ReplicaLag]) {
        for lagging in all {
            let removed = self.removed.entry((lagging.replica, is_silent(lagging)));
            let (partitions, worst) = removed.or_insert((Partitions::default(), *lagging));
            partitions.add(&partition.topic, partition.partition);
            if lagging.records > worst.records {
                *worst = *lagging;
            }
        }
        self.record_absent(partition, all, Remover::Leader);
    }

    /// A replica is in sync. Counts if it was not.
    pub(crate) fn record_joined(&mut self, partition: &TopicPartition, broker: BrokerId) {
        let added = self.added.entry(broker).or_default();
        added.add(&partition.topic, partition.partition);
        let Some(without) = self.without.get_mut(&broker) else {
            return;
        };
        if without.remove(partition) {
            *self.back.entry(broker).or_default() += 1;
        }
    }

    /// Forgets the replicas that cannot return to an ISR, because they were deleted or reassigned.
    pub(crate) fn retain_replicas(
        &mut self,
        is_assigned: impl Fn(&TopicPartition, BrokerId) -> bool,
    ) {
        self.without.retain(|broker, partitions| {
            partitions.retain(|partition| is_assigned(partition, *broker));
            !partitions.is_empty()
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.left.is_empty() && self.stopping.is_empty() && self.back.is_empty()
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.removed.is_empty() || !self.added.is_empty()
    }

    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        let removed = std::mem::take(&mut self.removed).into_iter();
        let removed = removed.map(|((broker, _), (partitions, worst))| {
            let sentence =
                format!("Broker {broker} left the ISR of {partitions}: {}", removal_reason(&worst));
            (sentence, partitions)
        });

        let added = std::mem::take(&mut self.added).into_iter();
        let added = added.map(|(broker, partitions)| {
            (format!("Broker {broker} caught up and joined the ISR of {partitions}."), partitions)
        });
        let event = |(sentence, partitions): (String, Partitions)| {
            Event::new(Kind::Isr, &sentence).with_partitions(partitions)
        };
        removed.chain(added).map(event).collect()
    }

    /// Takes the log lines about replicas that left the ISR, and those about replicas that rejoined it.
    pub(crate) fn take_lines(&mut self) -> Lines {
        let left = std::mem::take(&mut self.left).into_iter();
        let warnings = left.map(|(broker, all)| shrink_line(broker, &all)).collect();

        let mut notes = Vec::new();
        for (broker, partitions) in std::mem::take(&mut self.stopping) {
            let effect = describe_effect(&partitions[0], partitions.len());
            notes.push(format!("broker {broker} shuts down: {effect}"));
        }

        for (broker, count) in std::mem::take(&mut self.back) {
            let rest = self.without.get(&broker).map_or(0, BTreeSet::len);
            let rest = match rest {
                0 => String::new(),
                rest => format!(", {rest} to go"),
            };
            let partitions = partition_count_text(count);
            notes
                .push(format!("broker {broker} has caught up: back in sync in {partitions}{rest}"));
        }
        Lines { warnings, notes }
    }
}

fn partition_count_text(count: usize) -> String {
    match count {
        1 => "1 partition".into(),
        count => format!("{count} partitions"),
    }
}

fn record_count_text(count: i64) -> String {
    if count == 1 { "1 record".to_owned() } else { format!("{count} records") }
}

/// Says that `count` partitions continue without a broker. A single one is named.
fn describe_effect(partition: &TopicPartition, count: usize) -> String {
    match count {
        1 => format!("{partition} goes on without it"),
        count => format!("{count} partitions go on without it"),
    }
}

/// Whether most of its time behind the leader passed without a fetch.
fn is_silent(lagging: &ReplicaLag) -> bool {
    lagging.silent_ms >= lagging.behind_ms / 2
}

fn removal_reason(worst: &ReplicaLag) -> String {
    if worst.is_full {
        return "its disk is full.".into();
    }

    let time = |ms: i64| match seconds(ms) {
        Some(_) => format!("for {}", text::format_duration(ms.unsigned_abs())),
        None => "since this broker became the leader".to_owned(),
    };
    let behind = worst.records.filter(|records| *records > 0);
    let behind = behind.map_or_else(String::new, |records| {
        format!(", and was up to {} behind", record_count_text(records))
    });

    if is_silent(worst) {
        format!(
            "it had not fetched {}{behind}. Was it stopped, paused, or cut off from the leader, or is its network very slow?",
            time(worst.silent_ms)
        )
    } else {
        format!(
            "it fetched, but had not caught up {}{behind}. Is its disk or the network too slow, or is replication throttled?",
            time(worst.behind_ms)
        )
    }
}

fn shrink_line(broker: BrokerId, all: &[Departure]) -> String {
    let is_silent = all.iter().all(|departure| is_silent(&departure.lag));
    let worst = all.iter().max_by_key(|departure| departure.lag.records);
    let Some(Departure { partition, lag: worst, remover }) = worst else {
        return String::new();
    };

    let effect = describe_effect(partition, all.len());
    if worst.is_full {
        return format!("the disk of broker {broker} is full: {effect} until it has room");
    }

    let lacks = worst.records.filter(|records| *records > 0);
    let lacks = lacks.map_or_else(String::new, |records| {
        let most = if all.len() > 1 {
            format!("up to {} ({partition})", record_count_text(records))
        } else {
            record_count_text(records)
        };
        format!("; it lacks {most}")
    });

    if is_silent {
        let since = match seconds(worst.silent_ms) {
            None => String::new(),
            Some(0) => " any more".into(),
            Some(seconds) => format!(" for {seconds} s"),
        };

        // A follower that has fetched until the controller's decision neither hangs nor has a slow network.
        let has_just_fetched = seconds(worst.silent_ms) == Some(0);
        let causes = if *remover == Remover::Controller && has_just_fetched {
            "It has stopped, or has lost a log directory or its session in ZooKeeper"
        } else {
            "It has stopped, hangs, or cannot reach this broker, or its network is very slow"
        };
        return format!("broker {broker} does not fetch{since}: {effect}{lacks}. {causes}");
    }

    let since = seconds(worst.behind_ms).unwrap_or(0);
    format!(
        "broker {broker} fetches, but has not caught up for {since} s: {effect}{lacks}. Its disk or \
         the network is too slow for what is written"
    )
}

/// `None` where it has never been.
fn seconds(ms: i64) -> Option<i64> {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    (ms < YEAR_MS).then_some(ms / 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lagging(records: Option<i64>, silent_ms: i64) -> ReplicaLag {
        ReplicaLag { is_full: false, replica: BrokerId(3), records, behind_ms: 30_000, silent_ms }
    }

    #[test]
    fn a_broker_that_dies_is_one_line_and_one_when_it_is_back() {
        let mut report = IsrReport::default();
        let partitions: Vec<_> = (0..50).map(|n| TopicPartition::new("t", n)).collect();
        for (n, partition) in (0..).zip(&partitions) {
            report.record_left(partition, &[lagging(Some(n), 30_000)]);
        }
        assert_eq!(
            report.take_lines().warnings,
            [
                "broker 3 does not fetch for 30 s: 50 partitions go on without it; it lacks up to 49 records (t-49). \
              It has stopped, hangs, or cannot reach this broker, or its network is very slow"
            ]
        );
        for partition in &partitions[..49] {
            report.record_joined(partition, BrokerId(3));
        }
        let back = "broker 3 has caught up: back in sync in ";
        assert_eq!(report.take_lines().notes, [format!("{back}49 partitions, 1 to go")]);
        report.record_joined(&partitions[49], BrokerId(3));
        assert_eq!(report.take_lines().notes, [format!("{back}1 partition")]);
        report.record_joined(&partitions[0], BrokerId(3));
        assert!(report.is_empty(), "a new partition changes nothing");
    }

    #[test]
    fn deleted_replicas_are_not_awaited() {
        let mut report = IsrReport::default();
        let partitions = ["back", "behind", "deleted"].map(|topic| TopicPartition::new(topic, 0));
        for partition in &partitions {
            report.record_left(partition, &[lagging(Some(1), 30_000)]);
        }
        report.record_joined(&partitions[0], BrokerId(3));
        report.retain_replicas(|partition, _| *partition != partitions[2]);
        let back = "broker 3 has caught up: back in sync in 1 partition, 1 to go";
        assert_eq!(report.take_lines().notes, [back]);
        report.retain_replicas(|_, _| false);
        assert!(report.without.is_empty());
    }

    #[test]
    fn a_replica_that_has_just_stopped_is_reported_as_stopped() {
        let mut report = IsrReport::default();
        let stopped = ReplicaLag { behind_ms: 20, ..lagging(Some(0), 2) };
        report.record_left(&TopicPartition::new("t", 0), &[stopped]);
        let line = report.take_lines().warnings.remove(0);
        let begin = "broker 3 does not fetch any more: t-0 goes on without it. It has stopped";
        assert!(line.starts_with(begin) && !line.contains("slow"), "{line}");
    }

    #[test]
    fn controlled_shutdown_is_no_warning() {
        let mut report = IsrReport::default();
        let partitions = [0, 1].map(|index| TopicPartition::new("t", index));
        partitions.iter().for_each(|partition| report.record_stopping(partition, BrokerId(3)));
        assert!(!report.is_empty());
        let lines = report.take_lines();
        assert!(lines.warnings.is_empty());
        assert_eq!(lines.notes, ["broker 3 shuts down: 2 partitions go on without it"]);

        report.record_joined(&partitions[0], BrokerId(3));
        let back = "broker 3 has caught up: back in sync in 1 partition, 1 to go";
        assert_eq!(report.take_lines().notes, [back]);
    }

    #[test]
    fn one_that_is_slow_is_not_taken_for_stopped() {
        let mut report = IsrReport::default();
        report.record_removed(&TopicPartition::new("t", 0), &[lagging(Some(1200), 5)]);
        assert_eq!(
            report.take_events()[0].sentence(),
            "Broker 3 left the ISR of t-0: it fetched, but had not caught up for 30 s, and was up to 1200 records behind. \
             Is its disk or the network too slow, or is replication throttled?"
        );
        let line = report.take_lines().warnings.remove(0);
        let begin = "broker 3 fetches, but has not caught up for 30 s: t-0 goes on without it; it lacks 1200 \
                     records. Its disk or the network";
        assert!(line.starts_with(begin), "{line}");
    }
}
