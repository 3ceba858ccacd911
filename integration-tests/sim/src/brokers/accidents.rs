//! Carries out the accidents of a plan: the outage, the change of disks, ZooKeeper, clocks or settings, and its repair.
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

use std::collections::BTreeSet;
use std::fs;

use broker_common::names::TopicPartition;

use super::accident_plan::{Accident, AccidentKind, Outage};
use super::disk::{META, Volume};
use super::facts::Seen;
use super::operator::encode_settings;
use super::plan::{MS, SECOND};
use super::restores::ZooKeeperCopy;
use super::session::Input;
use super::world::{Event, World};

const YEAR_MS: i64 = 365 * 24 * 3_600_000;

/// Time in which all brokers have stopped, if none waits for a controlled shutdown.
const ALL_STOP_WITHIN: u64 = 1100 * MS;

/// One step of an accident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// the older copy is taken
    Copy,
    Begin,
    /// ZooKeeper starts on the wrong data
    ReplaceZooKeeper,
    /// the operator restarts the broker of the accident, and changes nothing
    Restart,
    /// the operator restarts all brokers, because some have run with another ZooKeeper
    RestartAll,
    Repair,
    /// ZooKeeper starts on its own data again
    ReturnZooKeeper,
}

/// A change of a machine's disk. It takes effect when no broker runs there.
#[derive(Debug, Clone)]
enum DiskChange {
    Copy,
    Unmount,
    Mount,
    Empty,
    RemoveFolder(TopicPartition),
    Restore,
}

/// The effects of accidents on one machine.
#[derive(Default)]
pub(super) struct NodeAccidents {
    /// its own disk, while the broker runs on the mount point
    pub(super) unmounted: Option<Volume>,
    image: Option<Volume>,
    due: Vec<DiskChange>,
    /// the broker does not start before this time
    pub(super) off_until: u64,
    pub(super) clock_offset_ms: i64,
    /// the next start has `lost.partitions.start.empty=true`
    pub(super) accepts_loss: bool,
    /// the partitions whose logs its broker has created
    pub(super) has_had: BTreeSet<TopicPartition>,
    /// those of them that have committed records, and neither a log here nor a leader that could fill a new one
    pub(super) lacks: BTreeSet<TopicPartition>,
    /// those whose loss the operator has accepted, until they have a log again
    pub(super) given_up: BTreeSet<TopicPartition>,
    /// it has had another disk, so its broker cannot know all that it has had
    pub(super) has_changed_disk: bool,
    /// the number in its run record in ZooKeeper
    pub(super) zookeeper_run: u64,
}

impl NodeAccidents {
    pub(super) fn has_due_change(&self) -> bool {
        !self.due.is_empty()
    }
}

/// The effects of accidents on the whole cluster.
#[derive(Default)]
pub(super) struct ClusterAccidents {
    /// stages that are scheduled
    pub(super) pending: usize,
    swapped: Option<[usize; 2]>,
    /// ZooKeeper's older copy, or its own data while it runs on an empty folder
    zookeeper: Option<ZooKeeperCopy>,
    /// the operator does not remove the `meta.properties` of a broker that refuses its cluster
    pub(super) keeps_meta: bool,
    /// inspections in a row that have found the cluster whole
    pub(super) calm_inspections: u32,
}

impl World {
    pub(super) fn plan_accidents(&mut self) {
        for accident in self.plan.accidents.clone() {
            self.plan_stage(accident.copied_at, accident, Stage::Copy);
            self.plan_stage(accident.at, accident, Stage::Begin);
        }
        if let Some(first) = self.plan.accidents.iter().map(|one| one.at).min() {
            self.facts.accidents.is_on = true;
            self.facts.accidents.session_timeout = self.plan.session_timeout_ms() * MS;
            self.schedule(first, Event::Inspect);
        }
    }

    fn plan_stage(&mut self, at: u64, accident: Accident, stage: Stage) {
        self.accidents.pending += 1;
        self.schedule(at, Event::Accident(accident, stage));
    }

    pub(super) fn run_stage(&mut self, accident: Accident, stage: Stage) {
        self.accidents.pending -= 1;
        self.disturbed_at = self.now;
        let has_topics = self.facts.states.len() > self.plan.partitions as usize;
        if stage != Stage::Copy {
            self.log(|| format!("{stage:?} of {accident:?}"));
        }
        match stage {
            Stage::Copy | Stage::Begin if !has_topics => {}
            Stage::Copy => self.take_copy(&accident),
            Stage::Begin => {
                if self.is_possible(&accident) {
                    self.coverage.fault(accident.kind.name());
                    self.begin_accident(accident);
                }
            }
            Stage::ReplaceZooKeeper | Stage::ReturnZooKeeper => {
                self.change_zookeeper(accident, stage);
            }
            Stage::Restart => self.take_down(accident.node, repair_outage(&accident), 300 * MS),
            Stage::RestartAll => self.stop_all(ALL_STOP_WITHIN + 100 * MS),
            Stage::Repair => self.repair(accident),
        }
    }

    fn take_copy(&mut self, accident: &Accident) {
        let node = accident.node;
        match accident.kind {
            AccidentKind::OlderZooKeeper => self.accidents.zookeeper = Some(self.copy_zookeeper()),
            AccidentKind::OlderDiskOfRun => self.change_disk(node, DiskChange::Copy),
            AccidentKind::OlderDiskOfStop => {
                self.nodes[node].accidents.due.push(DiskChange::Copy);
                self.take_down(node, Outage::Stop, 300 * MS);
            }
            _ => {}
        }
    }

    /// Whether a machine has the disk that it is meant to have.
    fn has_own_disk(&self, node: usize) -> bool {
        let state = &self.nodes[node].accidents;
        let is_swapped = self.accidents.swapped.is_some_and(|pair| pair.contains(&node));
        state.unmounted.is_none() && !is_swapped
    }

    fn is_possible(&self, accident: &Accident) -> bool {
        let state = &self.nodes[accident.node].accidents;
        let is_free =
            |node: usize| self.has_own_disk(node) && !self.nodes[node].accidents.has_due_change();
        match accident.kind {
            AccidentKind::AbsentForOneStart
            | AccidentKind::AbsentForTwoStarts
            | AccidentKind::EmptyDisk
            | AccidentKind::DeadCard
            | AccidentKind::LostFolder => is_free(accident.node),
            AccidentKind::OlderDiskOfStop | AccidentKind::OlderDiskOfRun => {
                is_free(accident.node) && state.image.is_some()
            }
            // a disk without an id or without logs is not refused, and counts as an empty one
            AccidentKind::SwappedDisks => self.pair_of(accident).iter().all(|node| {
                let volume = &self.nodes[*node].volume;
                let has_logs = volume.checkpoints.keys().any(|one| volume.has_folder(one));
                is_free(*node) && has_logs && volume.dir.join(META).exists()
            }),
            AccidentKind::OlderZooKeeper => self.accidents.zookeeper.is_some(),
            _ => true,
        }
    }

    fn pair_of(&self, accident: &Accident) -> [usize; 2] {
        let other = accident.node + 1 + usize::from(accident.has_bit(0));
        [accident.node, other % self.nodes.len()]
    }

    fn begin_accident(&mut self, accident: Accident) {
        let Accident { kind, node, outage, down_for, lasts, pick, .. } = accident;
        let repair_at = self.now + down_for + lasts;
        let index = (pick >> 8) as u8 as i32 % self.plan.partitions;
        let change = match kind {
            AccidentKind::AbsentForOneStart | AccidentKind::AbsentForTwoStarts => {
                if kind == AccidentKind::AbsentForTwoStarts {
                    self.plan_stage(repair_at - lasts / 2, accident, Stage::Restart);
                }
                self.plan_stage(repair_at, accident, Stage::Repair);
                Some(DiskChange::Unmount)
            }
            AccidentKind::EmptyDisk => Some(DiskChange::Empty),
            AccidentKind::DeadCard => {
                self.keep_off(node, down_for + lasts);
                self.can_spare_card(node).then_some(DiskChange::Empty)
            }
            AccidentKind::LostFolder => {
                Some(DiskChange::RemoveFolder(TopicPartition::new(self.plan.topic, index)))
            }
            AccidentKind::OlderDiskOfStop | AccidentKind::OlderDiskOfRun => {
                Some(DiskChange::Restore)
            }
            AccidentKind::SwappedDisks => {
                self.plan_stage(repair_at, accident, Stage::Repair);
                return self.swap_disks(&accident);
            }
            AccidentKind::OlderZooKeeper
            | AccidentKind::EmptyZooKeeper
            | AccidentKind::NewCluster => {
                self.plan_stage(self.now + ALL_STOP_WITHIN, accident, Stage::ReplaceZooKeeper);
                return self.take_all_down(&accident, ALL_STOP_WITHIN + down_for);
            }
            AccidentKind::ClockAhead | AccidentKind::ClockBehind => {
                let is_ahead = kind == AccidentKind::ClockAhead;
                self.set_clocks(&accident, if is_ahead { YEAR_MS } else { -YEAR_MS });
                self.plan_stage(repair_at, accident, Stage::Repair);
                None
            }
            AccidentKind::UnreadableSettings => {
                let damaged = accident.has_bit(0).then(|| b"{version:1,config:{}}".to_vec());
                self.ask_operator(Input::StoreSettings(damaged));
                self.plan_stage(repair_at, accident, Stage::Repair);
                None
            }
            AccidentKind::ReplicaWhileAway => {
                self.plan_stage(self.now + down_for + lasts / 2, accident, Stage::Repair);
                self.take_down(node, outage, down_for + lasts);
                None
            }
            AccidentKind::PowerLoss => None,
        };
        self.nodes[node].accidents.due.extend(change);
        match outage {
            Outage::Blackout => self.take_all_down(&accident, down_for),
            _ => self.take_down(node, outage, down_for),
        }
    }

    fn repair(&mut self, accident: Accident) {
        let node = accident.node;
        match accident.kind {
            AccidentKind::AbsentForOneStart | AccidentKind::AbsentForTwoStarts => {
                self.nodes[node].accidents.due.push(DiskChange::Mount);
                self.take_down(node, repair_outage(&accident), 300 * MS);
            }
            AccidentKind::SwappedDisks => {
                for node in self.exchange_volumes(self.pair_of(&accident)) {
                    self.schedule(self.now + 300 * MS, Event::Start { node });
                }
                self.accidents.swapped = None;
            }
            AccidentKind::EmptyZooKeeper | AccidentKind::NewCluster => {
                self.stop_all(ALL_STOP_WITHIN + 100 * MS);
                self.plan_stage(self.now + ALL_STOP_WITHIN, accident, Stage::ReturnZooKeeper);
            }
            AccidentKind::ClockAhead | AccidentKind::ClockBehind => self.set_clocks(&accident, 0),
            AccidentKind::UnreadableSettings => {
                self.ask_operator(Input::StoreSettings(Some(encode_settings(&self.plan))));
            }
            AccidentKind::ReplicaWhileAway => {
                let is_added = accident.has_bit(0);
                self.ask_operator(Input::CreateLateTopic { away: node, is_added });
            }
            _ => {}
        }
    }

    fn set_clocks(&mut self, accident: &Accident, offset_ms: i64) {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if index == accident.node || accident.has_bit(0) {
                node.accidents.clock_offset_ms = offset_ms;
            }
        }
    }

    fn change_zookeeper(&mut self, accident: Accident, stage: Stage) {
        let next = self.accidents.zookeeper.take();
        let is_emptied = next.is_none();
        if is_emptied {
            self.accidents.zookeeper = Some(self.copy_zookeeper());
            let repair_at = self.now + accident.down_for + 3 * SECOND + accident.lasts;
            self.plan_stage(repair_at, accident, Stage::Repair);
        }
        self.accidents.keeps_meta = is_emptied && accident.kind == AccidentKind::EmptyZooKeeper;
        // an ensemble that is restored through its admin server continues its zxids
        let continues = stage == Stage::ReplaceZooKeeper && accident.has_bit(0);
        self.replace_zookeeper(next, continues);
        if !self.facts.accidents.outdated.is_empty() {
            self.coverage.happened("ZooKeeper replaced under running brokers");
            let after = if is_emptied { 2 * SECOND } else { accident.lasts };
            self.plan_stage(self.now + after, accident, Stage::RestartAll);
        }
    }

    /// Ends a broker's process if it runs, and starts the next one after `down_for`.
    pub(super) fn take_down(&mut self, node: usize, outage: Outage, down_for: u64) {
        if outage == Outage::Nothing {
            return;
        }
        self.keep_off(node, down_for);
        let is_stopping = self.at(node).map(|process| process.is_stopping);
        match (outage, is_stopping) {
            (Outage::PowerCut | Outage::Blackout, _) => self.cut_power(node),
            (_, None) => self.apply_disk_changes(node),
            (Outage::Stop, Some(true)) => {}
            (Outage::Stop, Some(false)) => self.begin_stop(node),
            _ => self.kill(node),
        }
    }

    fn keep_off(&mut self, node: usize, down_for: u64) {
        let until = self.nodes[node].accidents.off_until.max(self.now + down_for);
        self.nodes[node].accidents.off_until = until;
        self.schedule(until, Event::Start { node });
    }

    /// The machines return in any order, and one may take longer than a session.
    fn take_all_down(&mut self, accident: &Accident, down_for: u64) {
        for node in 0..self.nodes.len() {
            let pick = accident.pick >> (16 + 16 * node) & 0xffff;
            let later = (pick >> 3) % if pick & 7 == 7 { 8000 } else { 2000 } * MS;
            match accident.outage {
                Outage::Stop => self.stop_at_once(node, down_for + later),
                outage => self.take_down(node, outage, down_for + later),
            }
        }
    }

    fn stop_all(&mut self, down_for: u64) {
        for node in 0..self.nodes.len() {
            let later = self.rng.next_u64() % SECOND;
            self.stop_at_once(node, down_for + later);
        }
    }

    /// Stops a broker without a controlled shutdown, as there is no broker left to take over.
    fn stop_at_once(&mut self, node: usize, down_for: u64) {
        self.keep_off(node, down_for);
        let is_paused = self.now < self.nodes[node].paused_until;
        let Some(process) = self.at(node) else { return };
        if is_paused {
            return self.kill(node);
        }
        process.is_stopping = true;
        self.see(&Seen::Stops { broker: node });
        self.leave_cluster(node);
        self.settle(node);
    }

    fn swap_disks(&mut self, accident: &Accident) {
        let pair = self.pair_of(accident);
        if accident.outage == Outage::Blackout {
            self.take_all_down(accident, accident.down_for);
        }
        for node in pair {
            let is_cut = accident.outage == Outage::PowerCut;
            self.take_down(
                node,
                if is_cut { Outage::PowerCut } else { Outage::Kill },
                accident.down_for,
            );
        }
        self.accidents.swapped = Some(self.exchange_volumes(pair));
    }

    fn exchange_volumes(&mut self, [one, other]: [usize; 2]) -> [usize; 2] {
        self.facts.is_durable = false;
        let first = std::mem::take(&mut self.nodes[one].volume);
        self.nodes[one].volume = std::mem::replace(&mut self.nodes[other].volume, first);
        for node in [one, other] {
            self.nodes[node].volume.reboot();
        }
        [one, other]
    }

    /// To be called when a machine has no process.
    pub(super) fn apply_disk_changes(&mut self, node: usize) {
        for change in std::mem::take(&mut self.nodes[node].accidents.due) {
            self.change_disk(node, change);
        }
    }

    fn change_disk(&mut self, index: usize, change: DiskChange) {
        self.log(|| format!("disk of broker {}: {change:?}", index + 1));
        let mut new = self.new_volume();
        if let DiskChange::Copy = change {
            if self.has_own_disk(index) {
                new.copy_from(&self.nodes[index].volume);
                new.run = self.run_on_disk(index);
                self.nodes[index].accidents.image = Some(new);
            }
            return;
        }
        self.facts.is_durable &= matches!(change, DiskChange::Empty) && self.can_spare_card(index);
        if self.facts.is_durable {
            self.coverage.happened("card died next to another replica in sync");
        }
        // An image with ZooKeeper's run number cannot be told from a disk that has lost what it had not synced.
        let state = &self.nodes[index].accidents;
        let is_current = state.image.as_ref().is_some_and(|one| one.run >= state.zookeeper_run);
        let looks_unsynced = is_current && matches!(change, DiskChange::Restore);
        if !matches!(change, DiskChange::RemoveFolder(_)) {
            self.nodes[index].accidents.has_changed_disk = true;
            self.facts.accidents.unaware.insert(index);
        }
        // An emptied ZooKeeper has no states.
        let partitions = self.facts.states.keys().chain(self.facts.committed.keys());
        let partitions: Vec<TopicPartition> = partitions.cloned().collect();
        self.nodes[index].damaged.extend(partitions.into_iter().map(|one| (one, false)));
        self.lose_copies(index, looks_unsynced, |world| {
            let node = &mut world.nodes[index];
            let (volume, state) = (&mut node.volume, &mut node.accidents);
            let next = match change {
                DiskChange::Copy => None,
                DiskChange::Unmount => {
                    state.unmounted = Some(std::mem::replace(volume, new));
                    None
                }
                DiskChange::Mount => state.unmounted.take(),
                DiskChange::Empty => Some(new),
                DiskChange::RemoveFolder(partition) => {
                    let _ = fs::remove_dir_all(volume.folder(&partition));
                    None
                }
                DiskChange::Restore => state.image.take(),
            };
            if let Some(next) = next {
                *volume = next;
                volume.has_session = false;
            }
        });
    }
}

/// The way in which the operator restarts a broker whose disk is absent.
fn repair_outage(accident: &Accident) -> Outage {
    if accident.has_bit(1) { Outage::Kill } else { Outage::Stop }
}
