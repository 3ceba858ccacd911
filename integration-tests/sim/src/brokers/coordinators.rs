//! The driver around a simulated broker's group and transaction coordinators: their logs, their clock, and the requests that
//! wait for an answer.

use std::collections::BTreeMap;

use broker_cluster::coordinator::{AppendId, Effect, Machine, Now, Token, batches};
use broker_cluster::group::coordinator::GroupCoordinator;
use broker_cluster::txn::coordinator::TransactionCoordinator;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::log::Isolation;
use broker_storage::shard::AppendCondition;
use proto::kafka::ErrorCode;
use proto::records::Compression;

use super::asks::{Answer, Asker};
use super::broker::{Appender, Process, to_append};
use super::plan::MS;
use super::world::{Event, World};
use super::zookeeper::MORNING_MS;

/// Longest time in which a new coordinator reads its log.
const LOADS_WITHIN: u64 = 200 * MS;

/// One of a broker's coordinators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Which {
    Groups,
    Transactions,
}

pub(super) struct Coordinator<M> {
    pub(super) machine: M,
    waiting: BTreeMap<Token, Asker>,
    next_token: u64,
    due: u64,
}

impl<M: Machine> Coordinator<M> {
    pub(super) fn new(mut machine: M) -> Self {
        machine.set_partition_count(1);
        Self { machine, waiting: BTreeMap::new(), next_token: 0, due: u64::MAX }
    }

    /// Returns the token by which the machine's reply reaches the sender.
    pub(super) fn token_of(&mut self, asker: Asker) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        self.waiting.insert(token, asker);
        token
    }
}

/// Pause of a coordinator whose log is not replicated yet.
const LOOKS_AGAIN: u64 = 5 * MS;

/// Differences between the two coordinators.
pub(super) trait Simulated: Machine {
    const WHICH: Which;
    /// the event reported when the coordinator has read its log
    const LOADED: &'static str;

    fn of(process: &mut Process) -> &mut Coordinator<Self>;
    fn answer(reply: Self::Reply) -> Answer;
    fn carry_out(world: &mut World, node: usize, other: Self::Other);
}

pub(super) fn at(now: u64) -> Now {
    Now { mono_ms: now / MS, wall_ms: MORNING_MS + (now / MS) as i64 }
}

impl World {
    /// A broker begins or ceases to lead a partition, which may be a coordinator's.
    pub(super) fn tell_coordinators(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        epoch: LeaderEpoch,
        leads: bool,
    ) {
        let (topic, index) = (&*partition.topic, partition.partition);
        if topic == GroupCoordinator::TOPIC {
            self.lead::<GroupCoordinator>(node, index, epoch, leads);
        } else if topic == TransactionCoordinator::TOPIC {
            self.lead::<TransactionCoordinator>(node, index, epoch, leads);
        }
    }

    fn lead<M: Simulated>(&mut self, node: usize, partition: i32, epoch: LeaderEpoch, leads: bool) {
        let delay = 1 + self.rng.next_u64() % LOADS_WITHIN;
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let machine = &mut M::of(process).machine;
        if !leads {
            return machine.unload(partition);
        }
        machine.begin_load(partition, epoch);
        let loaded = Event::CoordinatorLoaded { node, life, which: M::WHICH, partition, epoch };
        self.schedule(self.now + delay, loaded);
    }

    pub(super) fn load(&mut self, node: usize, which: Which, partition: i32, epoch: LeaderEpoch) {
        match which {
            Which::Groups => self.load_of::<GroupCoordinator>(node, partition, epoch),
            Which::Transactions => self.load_of::<TransactionCoordinator>(node, partition, epoch),
        }
    }

    fn load_of<M: Simulated>(&mut self, node: usize, partition: i32, epoch: LeaderEpoch) {
        let now = at(self.now);
        let Some(process) = self.at(node) else { return };
        let name = TopicPartition::new(M::TOPIC, partition);
        let offsets = process.shard.offsets().get(&name).copied().unwrap_or_default();
        if M::of(process).machine.epoch_of(partition) != Some(epoch) {
            return; // a later epoch loads for itself
        }
        let hosted = process.shard.partitions().find(|one| one.name == name);
        let is_early =
            M::ACTS_ON_RECORDS && hosted.is_some_and(|one| one.replicated_end() < offsets.log_end);
        let life = process.life;

        // A damaged log is read again until it is repaired.
        let bytes = if is_early {
            None
        } else {
            self.read_replica(node, &name, Isolation::LogEnd).whole_log()
        };
        let Some(bytes) = bytes else {
            let loaded = Event::CoordinatorLoaded { node, life, which: M::WHICH, partition, epoch };
            let pause = if is_early { LOOKS_AGAIN } else { LOADS_WITHIN };
            return self.schedule(self.now + pause, loaded);
        };
        let range = 0..offsets.log_end;

        let Some(process) = self.at(node) else { return };
        let (records, _) = batches::decode::<M>(&bytes, partition, range);
        let machine = &mut M::of(process).machine;
        machine.load(partition, epoch, records);
        machine.finish_load(now, partition, epoch);
        self.coverage.happened(M::LOADED);
    }

    pub(super) fn coordinator_appended(
        &mut self,
        node: usize,
        which: Which,
        id: AppendId,
        result: Result<i64, ErrorCode>,
    ) {
        let now = at(self.now);
        let Some(process) = self.at(node) else { return };
        match which {
            Which::Groups => process.groups.machine.appended(now, id, result),
            Which::Transactions => process.transactions.machine.appended(now, id, result),
        }
    }

    pub(super) fn coordinator_tick(&mut self, node: usize, which: Which) {
        match which {
            Which::Groups => self.tick_of::<GroupCoordinator>(node),
            Which::Transactions => self.tick_of::<TransactionCoordinator>(node),
        }
    }

    fn tick_of<M: Simulated>(&mut self, node: usize) {
        let now = at(self.now);
        if let Some(process) = self.at(node) {
            let coordinator = M::of(process);
            coordinator.due = u64::MAX;
            coordinator.machine.tick(now);
        }
    }

    /// Carries out what the coordinators ask for; whether that was anything.
    pub(super) fn coordinate(&mut self, node: usize) -> bool {
        let groups = self.effects_of::<GroupCoordinator>(node);
        self.effects_of::<TransactionCoordinator>(node) || groups
    }

    fn effects_of<M: Simulated>(&mut self, node: usize) -> bool {
        let now = self.now;
        let Some(process) = self.at(node) else {
            return false;
        };
        let life = process.life;
        let coordinator = M::of(process);
        let effects = coordinator.machine.effects();
        let due = coordinator.machine.next_deadline_ms();
        let due = due.map(|ms| (ms * MS).max(now + 1));
        if let Some(due) = due.filter(|due| *due < coordinator.due) {
            coordinator.due = due;
            let which = M::WHICH;
            self.schedule(due, Event::Coordinator { node, life, which });
        }
        let (mut replies, mut is_busy) = (Vec::new(), false);
        for effect in effects {
            is_busy = true;
            match effect {
                Effect::Reply { token, reply } => replies.push((token, reply)),
                Effect::Append { id, partition, content } => {
                    let epoch = self.at(node).and_then(|p| M::of(p).machine.epoch_of(partition));
                    let wall_ms = at(now).wall_ms;
                    match batches::encode::<M>(&content, wall_ms, Compression::None) {
                        Ok(batch) => {
                            let name = TopicPartition::new(M::TOPIC, partition);
                            let mut item = to_append(name, batch);
                            item.provided =
                                AppendCondition::LedSince(epoch.unwrap_or(LeaderEpoch::NONE));
                            self.append(node, item, true, Appender::Coordinator(M::WHICH, id));
                        }
                        Err(code) => self.coordinator_appended(node, M::WHICH, id, Err(code)),
                    }
                }
                Effect::Other(other) => M::carry_out(self, node, other),
            }
        }
        // members of a group are asked in no order
        replies.sort_by_key(|(token, _)| *token);
        for (token, reply) in replies {
            let process = self.at(node);
            let asker = process.and_then(|process| M::of(process).waiting.remove(&token));
            if let Some((conn, number)) = asker {
                // as `handlers::groups::await_reply`
                let answer = match self.may_coordinate(node, &TopicPartition::new(M::TOPIC, 0)) {
                    true => M::answer(reply),
                    false => Answer::NotCoordinator,
                };
                if let Some(process) = self.at(node) {
                    let answer = process.shares.complete((conn, number), answer);
                    self.answer(conn, number, answer);
                }
            }
        }
        is_busy
    }
}
