//! The operator after an accident: applies the remedies that the brokers name, and ends the run when the cluster is whole.
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

use broker_cluster::controller::Election;
use broker_cluster::controller::request::ControllerRequest;
use broker_common::names::TopicPartition;
use broker_common::zk::log_reports::Report;
use tokio::sync::oneshot;

use super::accident_plan::{Habit, Outage};
use super::clients::Client;
use super::disk::META;
use super::plan::{MS, SECOND};
use super::world::{Event, World, id_of};

const INSPECTION_INTERVAL: u64 = SECOND;

/// Time for which the operator lets a partition be without a leader.
const LEADER_WAIT: u64 = 3 * SECOND;

/// Inspections in a row that have to find the cluster whole.
const CALM_INSPECTIONS: u32 = 3;

impl World {
    pub(super) fn inspect(&mut self) {
        let elections = self.facts.accidents.elections.iter();
        let waiting = elections.filter(|(partition, election)| {
            let has_leader = self.facts.states.get(*partition).is_none_or(|one| one.leader >= 0);
            !has_leader && self.now >= election.since + LEADER_WAIT
        });
        for partition in waiting.map(|(partition, _)| partition.clone()).collect::<Vec<_>>() {
            self.apply_remedies(&partition);
        }
        if self.facts.accidents.is_zookeeper_replaced {
            // Clients refuse a leader epoch below one that they know, so they are restarted too.
            self.clients.iter_mut().for_each(Client::forget_epochs);
        }
        let is_calm = self.is_healing && self.has_recovered();
        let calm = if is_calm { self.accidents.calm_inspections + 1 } else { 0 };
        self.accidents.calm_inspections = calm;
        let next = self.now + INSPECTION_INTERVAL;
        if calm < CALM_INSPECTIONS && next <= self.plan.end_at {
            return self.schedule(next, Event::Inspect);
        }
        self.judge_copies();
        self.healed();
        self.judge_replicas();
        self.plan.end_at = self.now;
    }

    fn apply_remedies(&mut self, partition: &TopicPartition) {
        let habit = self.plan.habit;
        if let (Habit::ElectsUncleanly, false, Some(node)) =
            (habit, self.is_healing, self.controller())
        {
            self.facts.is_durable = false;
            self.facts.accidents.has_unclean_election = true;
            self.coverage.happened("operator asked for an unclean election");
            if let Some(process) = self.at(node) {
                let (answer, _) = oneshot::channel();
                let partitions = vec![partition.clone()];
                process.ask_controller(ControllerRequest::Elect {
                    partitions,
                    kind: Election::Unclean,
                    answer,
                });
            }
            if self.now >= self.nodes[node].paused_until {
                self.settle(node);
            }
        }
        for index in 0..self.nodes.len() {
            let report =
                self.facts.states.get(partition).and_then(|one| one.reports.of(id_of(index)));
            let is_reported = matches!(report, Some(Report::Missing { .. }));
            let node = &mut self.nodes[index];
            let complains = node.process.as_ref().is_some_and(|process| {
                !process.is_stopping
                    && (process.logs.inventory.is_missing(partition)
                        || is_reported && process.logs.inventory.has_folder(partition))
            });
            let is_lost = node.accidents.unmounted.is_none() || habit == Habit::StartsEmpty;
            if complains && is_lost && !node.accidents.has_due_change() {
                node.accidents.accepts_loss = true;
                self.log(|| format!("broker {} is to start {partition} empty", index + 1));
                self.coverage.happened("operator let lost partitions start empty");
                self.take_down(index, Outage::Stop, 300 * MS);
            }
        }
    }

    /// A start was refused because ZooKeeper has another cluster id than the disk.
    pub(super) fn on_wrong_cluster(&mut self, node: usize) {
        self.coverage.happened("start refused for another cluster");
        if !self.accidents.keeps_meta {
            self.log(|| format!("broker {} loses its {META}", node + 1));
            let _ = std::fs::remove_file(self.nodes[node].volume.dir.join(META));
        }
    }

    fn has_recovered(&self) -> bool {
        let serves = |node: usize| {
            let stays = self.nodes[node].process.as_ref().is_some_and(|one| !one.is_stopping);
            stays && self.is_registered(node)
        };
        let mut states = self.facts.states.iter();
        let progresses = |client: &Client| self.now < client.progress_at + 2 * SECOND;
        self.accidents.pending == 0
            && self.facts.accidents.elections.is_empty()
            && (0..self.nodes.len()).all(serves)
            && states.all(|(partition, state)| state.isr.len() >= self.replicas_of(partition))
            && self.facts.written.values().all(|at| self.now > at + 500 * MS)
            && self.clients.iter().all(progresses)
    }
}
