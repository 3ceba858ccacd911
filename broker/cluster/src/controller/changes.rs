//! Changes that the controller has made, with their causes, as events for the history. Pure. Partitions with the same change
//! share one event. A change of a partition counts once ZooKeeper has it.

use std::collections::BTreeMap;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;
use proto_runtime::format::text;
use proto_status::history::{Entry, Event, Kind, Partitions};

use super::LeaderAndIsr;
use super::context::Partition;
use super::leader_choice::NO_LEADER;
use super::machine::Controller;

/// Reason why a broker's replica can neither lead nor be in sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Absence {
    Died,
    SessionEnded,
    Restarted,
    ShuttingDown,
    ShutDown,
    /// since before this controller began
    Unregistered,
    DirFailed,
    DiskFull,
    Reassigned,
}

/// Reason for another leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Absent(Absence),
    /// there was no leader
    Available,
    RequestedElection,
    Imbalance,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    BrokerLeft(BrokerId, Absence),
    BrokerJoined(BrokerId),
    Leader { from: BrokerId, to: BrokerId, cause: Cause, is_unclean: bool },
    LeftIsr(BrokerId, Absence),
    Deletion(DeletionStep),
}

/// Progress of a topic's deletion.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DeletionStep {
    Disabled,
    Began,
    /// for these brokers
    Waits(Vec<BrokerId>),
    /// broker, and the code of its answer
    Refused(BrokerId, i16),
    Done,
}

/// Changes since they were last taken.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// of states whose writes are in progress
    proposed: BTreeMap<TopicPartition, Vec<Change>>,
    done: BTreeMap<Change, Partitions>,
    /// why brokers left, until they are back
    departures: BTreeMap<BrokerId, Absence>,
    /// the elections of this moment are those of `auto.leader.rebalance.enable`
    pub(super) is_balancing: bool,
}

impl Changes {
    pub(super) fn record_broker_left(&mut self, id: BrokerId, absence: Absence) {
        self.departures.insert(id, absence);
        self.done.entry(Change::BrokerLeft(id, absence)).or_default();
    }

    pub(super) fn record_broker_joined(&mut self, id: BrokerId) {
        self.departures.remove(&id);
        self.done.entry(Change::BrokerJoined(id)).or_default();
    }

    /// Records that a partition waits for its replaced leader. Its state is not written, but clients are sent no leader.
    pub(super) fn record_awaited_leader(&mut self, id: BrokerId, tp: &TopicPartition) {
        let change = Change::Leader {
            from: id,
            to: NO_LEADER,
            cause: Cause::Absent(Absence::Died),
            is_unclean: false,
        };
        let partitions = self.done.entry(change).or_default();
        partitions.add(&tp.topic, tp.partition);
    }

    pub(super) fn record_deletion_step(&mut self, topic: &str, step: DeletionStep) {
        let topics = self.done.entry(Change::Deletion(step)).or_default();
        topics.add_topic(topic);
    }

    /// Ends the write of a partition's state.
    pub(super) fn finish_write(&mut self, tp: &TopicPartition, is_done: bool) {
        let changes = self.proposed.remove(tp);
        if !is_done {
            return;
        }

        for change in changes.into_iter().flatten() {
            let partitions = self.done.entry(change).or_default();
            partitions.add(&tp.topic, tp.partition);
        }
    }

    pub(super) fn take_events(&mut self) -> Vec<Event> {
        let done = std::mem::take(&mut self.done).into_iter();
        let events = done.map(|(change, partitions)| {
            let (kind, sentence) = change.describe(&partitions);
            Event::new(kind, &sentence).with_partitions(partitions)
        });
        events.collect()
    }
}

impl Controller {
    fn absence_reason(&self, broker: BrokerId, partition: &Partition) -> Option<Absence> {
        let context = &self.context;
        if !partition.assignment.replicas.contains(&broker) {
            Some(Absence::Reassigned)
        } else if !context.brokers.contains_key(&broker) {
            let before = if context.replaced.contains(&broker) {
                Absence::Died
            } else {
                Absence::Unregistered
            };
            Some(*self.changes.departures.get(&broker).unwrap_or(&before))
        } else if partition.offline.contains(&broker) {
            Some(Absence::DirFailed)
        } else {
            let is_stopping = context.shutting_down.contains(&broker);
            is_stopping.then_some(Absence::ShuttingDown)
        }
    }

    /// Records a state that a broker has written itself. A registered broker begins a leader epoch only to leave an ISR
    /// because its disk is full (`full_disk.rs`).
    pub(super) fn record_withdrawal(&mut self, tp: &TopicPartition, next: &LeaderAndIsr) {
        let partition = self.context.partition(tp);
        let known = partition.and_then(|known| Some((known, &known.leadership.as_ref()?.state)));
        let Some((partition, now)) = known else {
            return;
        };
        if next.leader_epoch == now.leader_epoch || [now.leader, next.leader].contains(&NO_LEADER) {
            return;
        }

        let has_left = |id: &&BrokerId| {
            !next.isr.contains(id) && self.absence_reason(**id, partition).is_none()
        };
        let mut changes = Vec::new();
        for id in now.isr.iter().filter(has_left) {
            changes.push(Change::LeftIsr(*id, Absence::DiskFull));
            changes.extend((*id == now.leader).then_some(Change::Leader {
                from: now.leader,
                to: next.leader,
                cause: Cause::Absent(Absence::DiskFull),
                is_unclean: false,
            }));
        }

        for change in changes {
            let partitions = self.changes.done.entry(change).or_default();
            partitions.add(&tp.topic, tp.partition);
        }
    }

    /// Notes the causes of a state that is about to be written. A leader explains the ISRs that it proposes itself.
    pub(super) fn note_proposed(&mut self, tp: &TopicPartition, next: &LeaderAndIsr) {
        let partition = self.context.partition(tp);
        let known = partition.and_then(|known| Some((known, &known.leadership.as_ref()?.state)));
        let Some((partition, now)) = known else {
            return;
        };

        let left = now.isr.iter().filter(|id| !next.isr.contains(id));
        let left =
            left.filter_map(|id| Some(Change::LeftIsr(*id, self.absence_reason(*id, partition)?)));
        let mut changes: Vec<Change> = left.collect();
        if now.leader != next.leader {
            let cause = match self.absence_reason(now.leader, partition) {
                _ if now.leader == NO_LEADER => Cause::Available,
                Some(absence) => Cause::Absent(absence),
                None if self.changes.is_balancing => Cause::Imbalance,
                None => Cause::RequestedElection,
            };
            changes.push(Change::Leader {
                from: now.leader,
                to: next.leader,
                cause,
                is_unclean: next.leader != NO_LEADER && !now.isr.contains(&next.leader),
            });
        }

        if !changes.is_empty() {
            self.changes.proposed.insert(tp.clone(), changes);
        }
    }
}

impl Absence {
    fn describe(self, broker: BrokerId) -> String {
        match self {
            Self::Died => format!(
                "broker {broker} died (it refused connections or was silent, and its lease ended)"
            ),
            Self::SessionEnded => format!(
                "the ZooKeeper session of broker {broker} ended (zkWhy.sh --znode /brokers/ids/{broker} has the reason)"
            ),
            Self::Restarted => format!("broker {broker} restarted, or got a new ZooKeeper session"),
            Self::ShuttingDown => format!("broker {broker} was shutting down"),
            Self::ShutDown => format!("broker {broker} shut down"),
            Self::Unregistered => {
                format!("broker {broker} had left ZooKeeper before this controller was elected")
            }
            Self::DirFailed => format!("a log directory of broker {broker} failed"),
            Self::DiskFull => format!("the disk of broker {broker} is full"),
            Self::Reassigned => format!("a reassignment took the replica from broker {broker}"),
        }
    }
}

/// Returns the broker whose loss an entry reports. Files and other brokers have only the sentence of `Change::describe`.
pub fn lost_broker(entry: &Entry) -> Option<i32> {
    let absence = entry.sentence.strip_prefix("The cluster lost a broker: ")?;
    absence.split_once("broker ")?.1.split([' ', '.']).next()?.parse().ok()
}

impl Change {
    fn describe(&self, partitions: &Partitions) -> (Kind, String) {
        match *self {
            Self::BrokerLeft(id, absence) => {
                (Kind::Broker, format!("The cluster lost a broker: {}.", absence.describe(id)))
            }
            Self::BrokerJoined(id) => (Kind::Broker, format!("Broker {id} joined the cluster.")),
            Self::LeftIsr(id, absence) => (
                Kind::Isr,
                format!("Broker {id} left the ISR of {partitions}: {}.", absence.describe(id)),
            ),
            Self::Leader { from, to, cause, is_unclean } => {
                let why = match cause {
                    Cause::Absent(absence) => absence.describe(from),
                    Cause::Available if is_unclean => "there was no leader".to_owned(),
                    Cause::Available => {
                        "there was no leader, and its replica is available again".to_owned()
                    }
                    Cause::RequestedElection => {
                        "a client requested the election of the preferred replica".to_owned()
                    }
                    Cause::Imbalance => {
                        "it is the preferred replica, and auto.leader.rebalance.enable is true"
                            .to_owned()
                    }
                };

                let mut sentence = match (from, to) {
                    (_, NO_LEADER) => format!(
                        "No broker leads {partitions}: {why}, and no other replica in the ISR is available."
                    ),
                    (NO_LEADER, _) => {
                        format!("Broker {to} took the leadership of {partitions}: {why}.")
                    }
                    _ => format!(
                        "Broker {to} took the leadership of {partitions} from broker {from}: {why}."
                    ),
                };

                if is_unclean {
                    sentence += &format!(
                        " The election was unclean: broker {to} was not in the ISR, so acknowledged records may be lost."
                    );
                }
                (Kind::Leader, sentence)
            }
            Self::Deletion(ref step) => (Kind::Deletion, step.describe(partitions)),
        }
    }
}

impl DeletionStep {
    fn describe(&self, topics: &Partitions) -> String {
        let noun = if topics.len() == 1 { "topic" } else { "topics" };
        let deletion = format!("The deletion of {noun} {topics}");
        match self {
            Self::Disabled => {
                format!("{deletion} was refused: the controller has delete.topic.enable=false.")
            }
            Self::Began => {
                format!("{deletion} began. It ends when every broker has removed its replicas.")
            }
            Self::Waits(brokers) => {
                let names: Vec<String> = brokers.iter().map(|id| format!("broker {id}")).collect();
                let verb = if names.len() == 1 { "is" } else { "are" };
                format!(
                    "{deletion} waits for {}, which {verb} not registered. It continues when every replica can be removed.",
                    text::format_list(&names, names.len())
                )
            }
            Self::Refused(broker, code) => format!(
                "{deletion} waits for broker {broker}, which answered {}. The controller asks again when that broker restarts.",
                ErrorCode(*code).name().unwrap_or("with an error")
            ),
            Self::Done => format!("{deletion} is complete."),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_broker_is_read_back_from_its_event() {
        let read = |change: Change| {
            let (kind, sentence) = change.describe(&Partitions::default());
            lost_broker(&Entry::new(0, "broker 1", kind, &sentence))
        };
        let id = BrokerId(12);
        for absence in [
            Absence::Died,
            Absence::SessionEnded,
            Absence::Restarted,
            Absence::ShuttingDown,
            Absence::ShutDown,
            Absence::Unregistered,
        ] {
            assert_eq!(read(Change::BrokerLeft(id, absence)), Some(12));
            assert_eq!(read(Change::LeftIsr(id, absence)), None);
        }
        assert_eq!(read(Change::BrokerJoined(id)), None);
    }
}
