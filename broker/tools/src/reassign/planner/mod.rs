//! The planner of `--balance`, `--drain` and `--alter --replication-factor`: from a cluster and a goal to the new replicas of
//! partitions. Pure.
//!
//! Only the tools plan. The controller moves nothing by itself, because it cannot know whether a missing broker returns.

mod spread;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use proto_runtime::format::text::{format_count, format_size};

use self::spread::{Cost, Demand, MOVE_COST, spread};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Replicas and preferred leaders are even.
    Balance,
    /// The named brokers have no replicas.
    Drain(BTreeSet<i32>),
    /// Each partition of these topics has `factor` replicas.
    Factor { topics: BTreeSet<String>, factor: usize },
}

impl Goal {
    pub(super) fn covers(&self, topic: &str) -> bool {
        match self {
            Self::Factor { topics, .. } => topics.contains(topic),
            Self::Balance | Self::Drain(_) => true,
        }
    }

    pub(super) fn drains(&self, broker: i32) -> bool {
        matches!(self, Self::Drain(brokers) if brokers.contains(&broker))
    }
}

/// A running broker.
#[derive(Debug, Clone, Default)]
pub(super) struct Broker {
    pub(super) rack: Option<String>,
    /// free bytes above `log.dir.min.free.bytes`; `None` if the broker does not report them
    pub(super) spare_bytes: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    /// the preferred leader first
    pub(super) replicas: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
    /// replicas on a stopped broker, or in a failed log directory
    pub(super) offline: Vec<i32>,
    pub(super) leader: Option<i32>,
    pub(super) bytes: u64,
}

/// The cluster as the planner needs it.
#[derive(Debug, Clone, Default)]
pub(super) struct Layout {
    pub(super) brokers: BTreeMap<i32, Broker>,
    pub(super) partitions: BTreeMap<TopicPartition, Partition>,
    /// `min.insync.replicas` of topics
    pub(super) min_in_sync: BTreeMap<String, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) partition: TopicPartition,
    pub(super) from: Vec<i32>,
    pub(super) to: Vec<i32>,
    /// size of one replica
    pub(super) bytes: u64,
}

impl Change {
    /// The brokers that copy the partition.
    pub(super) fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    pub(super) fn copied_bytes(&self) -> u64 {
        self.added().map(|_| self.bytes).sum()
    }
}

/// Reason why a reassignment of a partition would not end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    NoLeader,
    /// The replica on this broker stays, and cannot get in sync.
    Offline(i32),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) changes: Vec<Change>,
    /// partitions that the goal concerns and that stay as they are
    pub(super) skipped: Vec<(TopicPartition, Obstacle)>,
}

impl Plan {
    /// The bytes that each broker with new replicas copies.
    pub(super) fn copies(&self) -> BTreeMap<i32, u64> {
        let mut copies = BTreeMap::new();
        for change in &self.changes {
            for broker in change.added() {
                *copies.entry(broker).or_default() += change.bytes;
            }
        }
        copies
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("Replication factor: {factor} larger than available brokers: {brokers}.")]
    Factor { factor: usize, brokers: usize },
    #[error(
        "Topic {topic} has min.insync.replicas={min_in_sync}: with {} it would refuse producers with acks=all. Lower \
         that key first with kafka-configs.sh.",
        format_count(*.factor, "replica")
    )]
    BelowMinimum { topic: String, factor: usize, min_in_sync: usize },
    #[error(
        "Topic {topic} has {}, and the drain would leave {}. Start another broker first, or lower the number with \
         kafka-topics.sh --alter --replication-factor.",
        format_count(*.factor, "replica"),
        format_count(*.brokers, "running broker")
    )]
    Drain { topic: String, factor: usize, brokers: usize },
    #[error(
        "Broker {broker} would copy {}, and has {} free above log.dir.min.free.bytes. Make room on its disk first.",
        format_size(*.bytes),
        format_size(*.spare_bytes)
    )]
    Disk { broker: i32, bytes: u64, spare_bytes: u64 },
    #[error(
        "Not all brokers have rack information. Add --disable-rack-aware in command line to make replica assignment \
         without rack information."
    )]
    Racks,
}

/// The freedom that a goal leaves for one partition, in broker ids.
#[derive(Debug, Default)]
struct Choice {
    fixed: Vec<i32>,
    candidates: Vec<(i32, Cost)>,
    count: usize,
}

impl Choice {
    fn keep(brokers: &[i32]) -> Self {
        Self { fixed: brokers.to_vec(), ..Self::default() }
    }

    /// Keeps `fixed`, and fills up to `total` from the other `brokers`.
    fn fill(fixed: Vec<i32>, total: usize, brokers: &[i32], cost: impl Fn(i32) -> Cost) -> Self {
        let others = brokers.iter().filter(|id| !fixed.contains(id));
        Self {
            candidates: others.map(|id| (*id, cost(*id))).collect(),
            count: total - fixed.len(),
            fixed,
        }
    }
}

/// Plans the fewest moves that reach `goal` with racks apart and brokers even, in each topic first.
pub(super) fn plan(layout: &Layout, goal: &Goal) -> Result<Plan, Refusal> {
    let usable = layout.brokers.keys().copied();
    let usable: Vec<i32> = usable.filter(|id| !goal.drains(*id)).collect();
    check_goal(layout, goal, usable.len())?;
    let racks = number_racks(layout, &usable)?;
    let mut plan = Plan::default();
    let mut choices = Vec::new();
    let mut is_open = Vec::new();

    for (name, partition) in &layout.partitions {
        let mut choice = replica_choice(goal, &name.topic, partition, &usable);
        let obstacle = choice.as_ref().and_then(|one| find_obstacle(goal, partition, one));
        if let Some(obstacle) = obstacle {
            plan.skipped.push((name.clone(), obstacle));
            choice = None;
        }
        is_open.push(choice.is_some());
        choices.push(choice.unwrap_or_else(|| Choice::keep(&partition.replicas)));
    }

    let partitions = || layout.partitions.values();
    let replicas = partitions().zip(choose(layout, &choices, &usable, &racks));
    let replicas: Vec<Vec<i32>> = replicas.map(|(old, new)| in_order(&old.replicas, new)).collect();
    let choices = partitions().zip(&replicas).zip(is_open);
    let choices = choices.map(|((partition, replicas), is_open)| {
        let first = &partition.replicas[..partition.replicas.len().min(1)];
        let stays = first.iter().any(|id| replicas.contains(id));
        if !is_open || stays && *goal != Goal::Balance {
            return Choice::keep(first);
        }
        let cost = |id| if first == [id] { 0 } else { MOVE_COST };
        Choice::fill(Vec::new(), 1, replicas, cost)
    });

    let leaders = choose(layout, &choices.collect::<Vec<_>>(), &usable, &vec![0; usable.len()]);
    for (((name, partition), mut to), leader) in layout.partitions.iter().zip(replicas).zip(leaders)
    {
        to.sort_by_key(|id| !leader.contains(id));
        if to != partition.replicas {
            plan.changes.push(Change {
                partition: name.clone(),
                from: partition.replicas.clone(),
                to,
                bytes: partition.bytes,
            });
        }
    }

    check_disks(layout, &plan)?;
    Ok(plan)
}

fn check_goal(layout: &Layout, goal: &Goal, brokers: usize) -> Result<(), Refusal> {
    if let Goal::Factor { topics, factor } = goal {
        let factor = *factor;
        let mut partitions = layout.partitions.iter();
        let grows =
            partitions.any(|(name, one)| goal.covers(&name.topic) && one.replicas.len() < factor);
        if grows && factor > brokers {
            return Err(Refusal::Factor { factor, brokers });
        }

        let mut minimums = layout.min_in_sync.iter();
        let stricter = minimums.find(|(topic, min)| topics.contains(*topic) && **min > factor);
        if let Some((topic, min_in_sync)) = stricter {
            return Err(Refusal::BelowMinimum {
                topic: topic.clone(),
                factor,
                min_in_sync: *min_in_sync,
            });
        }
    }

    let too_wide = layout.partitions.iter().find(|(_, one)| {
        one.replicas.len() > brokers && one.replicas.iter().any(|id| goal.drains(*id))
    });
    too_wide.map_or(Ok(()), |(name, partition)| {
        Err(Refusal::Drain {
            topic: name.topic.to_string(),
            factor: partition.replicas.len(),
            brokers,
        })
    })
}

/// Counts no replica that leaves a broker: it may leave after the new ones have arrived.
fn check_disks(layout: &Layout, plan: &Plan) -> Result<(), Refusal> {
    for (broker, bytes) in plan.copies() {
        let spare_bytes = layout.brokers.get(&broker).and_then(|one| one.spare_bytes);
        if let Some(spare_bytes) = spare_bytes.filter(|spare| *spare <= bytes) {
            return Err(Refusal::Disk { broker, bytes, spare_bytes });
        }
    }
    Ok(())
}

/// Returns a number for the rack of each usable broker: the position of that rack's first broker.
fn number_racks(layout: &Layout, usable: &[i32]) -> Result<Vec<usize>, Refusal> {
    let racks: Vec<&Option<String>> = usable.iter().map(|id| &layout.brokers[id].rack).collect();
    if racks.iter().any(|rack| rack.is_some()) && racks.contains(&&None) {
        return Err(Refusal::Racks);
    }
    let number = |rack| racks.iter().take_while(|other| *other != rack).count();
    Ok(racks.iter().map(number).collect())
}

/// Returns `None` if the goal does not concern the partition.
fn replica_choice(
    goal: &Goal,
    topic: &str,
    partition: &Partition,
    usable: &[i32],
) -> Option<Choice> {
    let Partition { replicas, in_sync, .. } = partition;
    let filter = |keeps: &dyn Fn(&i32) -> bool| -> Vec<i32> {
        replicas.iter().copied().filter(keeps).collect()
    };
    match goal {
        Goal::Balance => {
            let cost = |id| {
                if replicas.contains(&id) { Cost::from(!in_sync.contains(&id)) } else { MOVE_COST }
            };
            Some(Choice::fill(Vec::new(), replicas.len(), usable, cost))
        }
        Goal::Drain(drained) => {
            let staying = filter(&|id| !drained.contains(id));
            (staying.len() < replicas.len())
                .then(|| Choice::fill(staying, replicas.len(), usable, |_| MOVE_COST))
        }
        Goal::Factor { factor, .. } if !goal.covers(topic) || *factor == replicas.len() => None,
        Goal::Factor { factor, .. } if *factor > replicas.len() => {
            Some(Choice::fill(replicas.clone(), *factor, usable, |_| MOVE_COST))
        }
        Goal::Factor { factor, .. } => {
            let online = filter(&|id| !partition.offline.contains(id));
            let synced = filter(&|id| online.contains(id) && in_sync.contains(id));
            let cost = |id| Cost::from(replicas.first() != Some(&id));
            Some(if synced.len() >= *factor {
                Choice::fill(Vec::new(), *factor, &synced, cost)
            } else if online.len() >= *factor {
                Choice::fill(synced, *factor, &online, cost)
            } else {
                // An offline replica would stay.
                Choice::keep(replicas)
            })
        }
    }
}

/// The controller ends a reassignment when all replicas that stay are in sync.
fn find_obstacle(goal: &Goal, partition: &Partition, choice: &Choice) -> Option<Obstacle> {
    if partition.leader.is_none() {
        return Some(Obstacle::NoLeader);
    }
    // A stopped broker may return, so a balance does not replace its replicas.
    let stays = |id: &&i32| *goal == Goal::Balance || choice.fixed.contains(id);
    partition.offline.iter().find(stays).copied().map(Obstacle::Offline)
}

/// Returns the fixed and the chosen brokers of each partition.
fn choose(layout: &Layout, choices: &[Choice], usable: &[i32], racks: &[usize]) -> Vec<Vec<i32>> {
    let number = |id: &i32| usable.binary_search(id).ok();
    let mut topics: BTreeMap<&str, usize> = BTreeMap::new();
    let demands = layout.partitions.iter().zip(choices);
    let demands = demands.map(|((name, partition), choice)| {
        let next = topics.len();
        Demand {
            topic: *topics.entry(&name.topic).or_insert(next),
            bytes: partition.bytes,
            fixed: choice.fixed.iter().filter_map(number).collect(),
            candidates: choice
                .candidates
                .iter()
                .filter_map(|(id, cost)| Some((number(id)?, *cost)))
                .collect(),
            count: choice.count,
        }
    });

    let chosen = spread(&demands.collect::<Vec<_>>(), racks);
    let all = choices.iter().zip(chosen).map(|(choice, chosen)| {
        let chosen = chosen.into_iter().map(|number| usable[number]);
        choice.fixed.iter().copied().chain(chosen).collect()
    });
    all.collect()
}

/// Keeps the order of the replicas that stay, and puts the added ones last.
fn in_order(old: &[i32], mut new: Vec<i32>) -> Vec<i32> {
    new.sort_by_key(|id| old.iter().take_while(|other| *other != id).count());
    new
}
