//! Turns the operator's choice into orders for the brokers, and into sentences that say which records it gives up. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use broker_common::recover_orders::{CopyKind, Extent, Order, PartitionName, ReplicaLog};
use proto::kafka::Uuid;

use super::facts::{Facts, Located, Partition, ReplicaState};
use super::text::{describe_copy, describe_extent};

/// The reason why a choice is not possible.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("no broker with a usable replica runs: start one, if necessary with an empty disk")]
    NoReplica,
    #[error("broker {0} is still checking its log")]
    Recovering(i32),
    #[error(
        "broker {0} does not report its log, so it may have the most records: compare the logs with kafka-dump-log.sh, and \
         name the best one with --leader"
    )]
    Silent(i32),
    #[error("broker {0} has no replica that can lead")]
    CannotLead(i32),
    #[error("no running broker is of a version that takes this command's orders")]
    NoBroker,
    #[error("no broker with a replica has a folder of another topic of this name with records")]
    NoCopy,
    #[error(
        "the restore would set records aside, or has several sources: add --topic-id with one of {0}"
    )]
    NeedsTopicId(String),
    #[error("the restore needs the log of {0} on broker {1}, which is not available")]
    Unavailable(PartitionName, i32),
    #[error(
        "broker {1} has more records of {0} than its replicas: first add that broker to the replicas"
    )]
    Elsewhere(PartitionName, i32),
    #[error("the partition waits, and may need this copy")]
    Waiting,
    #[error("no running broker lists this path as a copy of the named partitions")]
    UnknownPath,
    #[error(
        "a restore has not ended, so the replicas may have different topics' records: run --restore again"
    )]
    Held,
    #[error("broker {0} leads it, and has records that a replica out of sync may not have")]
    HasLeader(i32),
    #[error(
        "it was deleted several times: add --topic-id with one of {0}, of which the last is the latest"
    )]
    SeveralDeletions(String),
    #[error(
        "another topic has its name now. Stop the clients, which may create it again, and save that topic's records if you need \
         them. Then delete it, and repeat this command with --topic-id"
    )]
    NameTaken,
    #[error(
        "its deletion has not ended: start all brokers that had a replica, if necessary with an empty disk"
    )]
    BeingDeleted,
    #[error(
        "it was restored and deleted again: restore --topic-id {0}, or first remove the copies with that id"
    )]
    DeletedAgain(String),
    #[error("no running broker keeps its logs")]
    NoKeptLog,
    #[error(
        "the controller does not report. If it is one of Apache's brokers, restart it, so that another one takes over"
    )]
    OtherController,
    #[error(
        "no running broker keeps a copy of {0} that is known to have all records. Start the other brokers, or add --partial to \
         give the missing records up"
    )]
    Incomplete(PartitionName),
}

/// The orders that run one after another. Within a phase, only the orders of one broker depend on each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Hold,
    SetTopicId,
    /// The followers go first, so that an interrupted restore still finds the most complete copy.
    Followers,
    Leaders,
    Remove,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) phase: Phase,
    pub(super) broker: i32,
    pub(super) order: Order,
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// The effect on each partition.
    pub(super) effects: Vec<(PartitionName, String)>,
    /// Sentences about a whole topic.
    pub(super) remarks: Vec<String>,
}

impl Plan {
    pub(super) fn push(&mut self, phase: Phase, broker: i32, order: Order) {
        self.steps.push(Step { phase, broker, order });
    }

    pub(super) fn append(&mut self, mut other: Self) {
        self.steps.append(&mut other.steps);
        self.effects.append(&mut other.effects);
        self.remarks.append(&mut other.remarks);
    }

    /// Moves the steps from [`Phase::Leaders`] on into a plan of their own.
    pub(super) fn split_off_leaders(&mut self) -> Self {
        let (earlier, steps) = self.steps.drain(..).partition(|step| step.phase < Phase::Leaders);
        self.steps = earlier;
        Self { steps, ..Self::default() }
    }
}

/// Returns the key by which logs are compared: the epoch, then the end. If a log of an old format has no epochs, only the
/// ends count.
pub(super) fn ranking(mut all: impl Iterator<Item = Extent>) -> impl Fn(Extent) -> (i32, i64) {
    let has_epochs = all.all(|one| one.start == one.end || one.epoch >= 0);
    move |one| (if has_epochs { one.epoch } else { -1 }, one.end)
}

/// A replica that has a log. The fields are compared in this order, and the greatest candidate leads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_in_sync: bool,
    is_leader: bool,
    /// See [`ranking`].
    rank: (i32, i64),
    place_in_assignment: Reverse<usize>,
    broker: i32,
}

/// Chooses the running replica that gives up the fewest records.
fn choose_leader(partition: &Partition) -> Result<i32, Obstacle> {
    let rank = ranking(partition.extents());
    let logs = partition.replicas.iter().enumerate().filter_map(|(at, (id, state))| {
        let extent = state.extent()?;
        let counted = partition.reported_extent(*id).unwrap_or(extent);
        Some(Candidate {
            is_in_sync: partition.isr.contains(id),
            is_leader: *id == partition.leader,
            rank: rank(counted),
            place_in_assignment: Reverse(at),
            broker: *id,
        })
    });
    let best = logs.max();
    if let Some(Candidate { is_in_sync: true, broker, .. }) = best {
        return Ok(broker);
    }

    // No candidate is in sync, so a log that is not known yet may be the most complete one.
    for (id, state) in &partition.replicas {
        match state {
            ReplicaState::Silent => return Err(Obstacle::Silent(*id)),
            ReplicaState::Reported(ReplicaLog::Recovering) => {
                return Err(Obstacle::Recovering(*id));
            }
            _ => {}
        }
    }

    let first_without_log = partition.replicas.iter().find(|(_, state)| can_start_empty(*state));
    best.map(|best| best.broker).or(first_without_log.map(|(id, _)| *id)).ok_or(Obstacle::NoReplica)
}

fn can_start_empty(state: ReplicaState) -> bool {
    matches!(state, ReplicaState::Reported(ReplicaLog::Missing | ReplicaLog::Refused))
}

/// Plans to continue a waiting partition with a replica that runs: `wanted`, or else the most complete one.
pub(super) fn accept_loss(
    facts: &Facts,
    name: &PartitionName,
    partition: &Partition,
    wanted: Option<i32>,
) -> Result<Plan, Obstacle> {
    if partition.election.is_held {
        return Err(Obstacle::Held);
    }
    elect_replica(facts, name, partition, wanted)
}

fn elect_replica(
    facts: &Facts,
    name: &PartitionName,
    partition: &Partition,
    wanted: Option<i32>,
) -> Result<Plan, Obstacle> {
    let leader = wanted.map_or_else(|| choose_leader(partition), Ok)?;
    let state = partition.state_of(leader).ok_or(Obstacle::CannotLead(leader))?;

    let is_in_sync = partition.isr.contains(&leader);
    let is_serving =
        |state: ReplicaState| state.extent().is_some() || state == ReplicaState::Silent;
    if !is_in_sync && partition.state_of(partition.leader).is_some_and(is_serving) {
        return Err(Obstacle::HasLeader(partition.leader));
    }

    // An older ZooKeeper does not know that the partition has moved.
    let own_end = state.extent().map_or(0, |extent| extent.end);
    let moved = facts.copies_of(name).iter().find(|one| {
        one.copy.kind == CopyKind::Unassigned
            && one.copy.topic_id == partition.topic_id
            && extent_of(one).end > own_end
    });
    if let (Some(moved), None) = (moved, wanted) {
        return Err(Obstacle::Elsewhere(name.clone(), moved.broker));
    }

    let leader_epoch = partition.leader_epoch;
    let mut plan = Plan::default();

    // A broker that does not report takes no orders, so another one carries out the election.
    let broker = if state == ReplicaState::Silent {
        *facts.reporting.first().ok_or(Obstacle::NoBroker)?
    } else if state.extent().is_some() {
        leader
    } else if can_start_empty(state) {
        plan.push(Phase::Leaders, leader, Order::EnsureLog { name: name.clone(), leader_epoch });
        leader
    } else {
        return Err(Obstacle::CannotLead(leader));
    };
    let latest_epoch = partition.extents().map(|one| one.epoch).max().unwrap_or(-1);
    let elect = Order::Elect { name: name.clone(), leader_epoch, leader, latest_epoch, is_in_sync };
    plan.push(Phase::Leaders, broker, elect);

    plan.effects.push((name.clone(), describe_loss(partition, leader, state)));
    Ok(plan)
}

/// Says which records the other replicas may have beyond those of the leader.
fn describe_loss(partition: &Partition, leader: i32, state: ReplicaState) -> String {
    let (mut sentence, mut further) = match state.extent().filter(|extent| extent.end > 0) {
        Some(extent) => (
            format!("broker {leader} leads with {}.", describe_extent(extent)),
            format!("the records from offset {} on", extent.end),
        ),
        None if state == ReplicaState::Silent => {
            (format!("broker {leader} leads with its log."), "all further records".to_owned())
        }
        None => {
            return format!("broker {leader} leads with an empty log. This gives up all records.");
        }
    };
    if partition.isr.contains(&leader) {
        return sentence + " It is in sync, so this gives up no committed record.";
    }

    let own = state.extent();
    let mut holders = Vec::new();
    for (id, other) in partition.replicas.iter().filter(|(id, _)| *id != leader) {
        let is_replacement = partition.election.missing.contains(id);
        let known = other.extent().or(partition.reported_extent(*id));
        match (known, own) {
            // The logs may differ below both ends.
            (Some(known), Some(own)) if own.epoch >= 0 && known.epoch > own.epoch => {
                further = "the records of later leaders".to_owned();
                holders.push(format!("broker {id} has them up to offset {}", known.end - 1));
            }
            (Some(known), Some(own)) if known.end > own.end => {
                holders.push(format!("broker {id} has them up to offset {}", known.end - 1));
            }
            (Some(_), Some(_)) if !is_replacement => {}
            _ => holders.push(format!("a disk of broker {id} may have them")),
        }
    }
    if partition.election.missing.contains(&leader) {
        holders.push(format!("a former disk of broker {leader} may have them"));
    }

    if holders.is_empty() {
        return sentence + " No other replica has further records.";
    }
    sentence += &format!(" This gives up {further}: {}.", holders.join(", and "));
    if partition.has_replica(ReplicaState::Silent) {
        sentence += " Apache's brokers delete these records, and keep no copy.";
    }
    sentence
}

fn has_records(partition: &Partition) -> bool {
    partition.extents().any(|one| one.end > 0)
}

fn is_folder(one: &Located) -> bool {
    one.copy.kind != CopyKind::Cut
}

fn extent_of(one: &Located) -> Extent {
    one.copy.extent.unwrap_or(Extent::EMPTY)
}

/// Lists the topic ids of the folders with records that the replicas of a topic have and do not serve.
pub(super) fn list_sources<'a>(facts: &'a Facts, topic: &str) -> BTreeSet<&'a str> {
    let mut sources = BTreeSet::new();
    for (name, partition) in facts.partitions_of(topic) {
        let usable = facts.copies_of(name).iter().filter(|one| {
            is_folder(one) && extent_of(one).end > 0 && partition.state_of(one.broker).is_some()
        });
        sources.extend(usable.filter_map(|one| one.copy.topic_id.as_deref()));
    }
    sources
}

/// Plans to serve the folders with the id `wanted` in the place of a topic's logs. Those are set aside with `spare_id`.
pub(super) fn restore(
    facts: &Facts,
    topic: &str,
    wanted: Option<&str>,
    spare_id: Uuid,
) -> Result<Plan, Obstacle> {
    let sources = list_sources(facts, topic);
    let source = wanted.or(sources.first().copied());
    let source = source.filter(|id| sources.contains(id)).ok_or(Obstacle::NoCopy)?;
    let folders_of = |name| {
        let copies = facts.copies_of(name).iter();
        copies.filter(move |one| is_folder(one) && one.copy.topic_id.as_deref() == Some(source))
    };

    let (mut restored, others): (Vec<_>, Vec<_>) = facts
        .partitions_of(topic)
        .into_iter()
        .partition(|(name, _)| folders_of(name).next().is_some());
    // A second run of the same command must not undo the first.
    let replaces_records = restored.iter().any(|(_, one)| has_records(one));
    if wanted.is_none() && (sources.len() > 1 || replaces_records) {
        return Err(Obstacle::NeedsTopicId(Vec::from_iter(sources).join(", ")));
    }

    // Share groups know a topic by its id, so the topic gets its former one if no record keeps the present one. Apache's
    // controller does not notice a new id.
    let present_id = restored.iter().find_map(|(_, partition)| partition.topic_id.clone());
    let is_blank = |partition: &Partition| {
        partition.replicas.iter().all(|(_, state)| state.extent().is_some_and(|one| one.end == 0))
    };
    let changes_id = present_id.as_deref().is_some_and(|id| id != source)
        && source != Uuid::ZERO.to_string()
        && facts.reporting.contains(&facts.controller)
        && others.iter().all(|(_, partition)| is_blank(partition));

    let mut plan = Plan::default();
    let mut topic_id = present_id;
    if changes_id {
        topic_id = Some(source.to_owned());
        let order = Order::SetTopicId { topic: topic.to_owned(), id: source.to_owned() };
        plan.push(Phase::SetTopicId, facts.controller, order);
    }

    // A partition without such folders takes part if it needs the new id, or if an interrupted restore still holds it.
    restored.extend(others.into_iter().filter(|(_, one)| changes_id || one.election.is_held));

    for (name, partition) in restored {
        let folders: Vec<&Located> = folders_of(name).collect();
        let use_folder = Order::UseFolder {
            name: name.clone(),
            source: source.to_owned(),
            topic_id: topic_id.clone(),
            spare_id: spare_id.to_string(),
            seen_end: partition.extents().map(|one| one.end).max().unwrap_or(0),
        };
        plan.append(restore_partition(name, partition, &folders, &use_folder)?);
    }
    Ok(plan)
}

/// Plans to keep a partition without a leader, to exchange the folder on each replica, and to elect the most complete one.
fn restore_partition(
    name: &PartitionName,
    partition: &Partition,
    folders: &[&Located],
    use_folder: &Order,
) -> Result<Plan, Obstacle> {
    let is_available = |state: ReplicaState| state.extent().is_some() || can_start_empty(state);
    if let Some((id, _)) = partition.replicas.iter().find(|(_, state)| !is_available(*state)) {
        return Err(Obstacle::Unavailable(name.clone(), *id));
    }

    // An interrupted restore has left this partition without folders to exchange.
    let leader_epoch = partition.leader_epoch;
    if folders.is_empty() && partition.election.is_held && has_records(partition) {
        return elect_replica(&Facts::default(), name, partition, None);
    }

    let rank = ranking(folders.iter().map(|one| extent_of(one)));
    let is_replica = |one: &Located| partition.state_of(one.broker).is_some();
    let best = folders.iter().max_by_key(|one| (rank(extent_of(one)), is_replica(one)));
    if let Some(best) = best.filter(|best| !is_replica(best) && extent_of(best).end > 0) {
        return Err(Obstacle::Elsewhere(name.clone(), best.broker));
    }
    let best = best.filter(|best| is_replica(best));
    let first = partition.replicas.first().map(|(id, _)| *id);
    let leader = best.map(|best| best.broker).or(first).ok_or(Obstacle::NoReplica)?;

    let mut plan = Plan::default();
    plan.push(Phase::Hold, leader, Order::Hold { name: name.clone(), leader_epoch });
    for (id, _) in &partition.replicas {
        let phase = if *id == leader { Phase::Leaders } else { Phase::Followers };
        plan.push(phase, *id, use_folder.clone());
    }
    let latest_epoch = folders.iter().map(|one| extent_of(one).epoch).max().unwrap_or(-1);
    let elect =
        Order::Elect { name: name.clone(), leader_epoch, leader, latest_epoch, is_in_sync: false };
    plan.push(Phase::Leaders, leader, elect);

    let extent = best.map_or(Extent::EMPTY, |best| extent_of(best));
    plan.effects.push((name.clone(), describe_restore(partition, leader, extent)));
    Ok(plan)
}

/// Says which records the leader serves after a restore, and which ones are set aside.
fn describe_restore(partition: &Partition, leader: i32, extent: Extent) -> String {
    let mut sentence = format!("broker {leader} leads with {}.", describe_extent(extent));
    match partition.extents().filter(|one| one.end > 0).max_by_key(|one| one.end) {
        Some(present) => {
            sentence +=
                &format!(" The present log with {} is set aside.", describe_extent(present));
        }
        None => sentence += " This gives up no record.",
    }
    sentence
}

pub(super) fn remove(facts: &Facts, one: &Located) -> Result<Plan, Obstacle> {
    let name = &one.copy.name;
    if facts.partitions.get(name).is_some_and(Partition::is_waiting) {
        return Err(Obstacle::Waiting);
    }

    let mut plan = Plan::default();
    let order = Order::Remove { name: name.clone(), path: one.copy.path.clone() };
    plan.push(Phase::Remove, one.broker, order);
    plan.effects.push((name.clone(), format!("removes {}", describe_copy(facts, one))));
    Ok(plan)
}
