//! Full disks. A disk is full as the control thread's look at its free space finds it: writes still succeed.

use broker_cluster::log_election::full_disk::withdraw;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::partition::Withdrawal;

use super::facts::Seen;
use super::plan::{MS, SECOND};
use super::session::Output;
use super::task::Task;
use super::world::{Event, World, id_of};

/// Time beyond `retention.ms` in which a full replica deletes its records. It follows its leader's retention, and each of
/// them looks once a second.
const RETAINS_WITHIN: u64 = 6 * SECOND;

/// Between two rounds of offers.
const ROUND_INTERVAL: u64 = 250 * MS;

/// The room on a machine's disk.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) is_filled: bool,
    pub(super) filled_until: u64,
}

/// A broker's offers to leave the ISRs of a full disk. Mirrors `service/leadership/full_disk.rs`.
#[derive(Default)]
pub(super) struct Withdrawals {
    /// the round in progress
    pub(super) task: Option<Task>,
    is_planned: bool,
}

impl World {
    /// `is_alone`: there is no other fault.
    pub(super) fn fill_disk(&mut self, node: usize, until: u64, is_alone: bool) {
        let space = &mut self.nodes[node].space;
        space.is_filled = true;
        space.filled_until = until.max(space.filled_until);
        self.schedule(until, Event::FreeDisk { node });
        if is_alone && self.plan.replicas == 3 {
            let since = self.now;
            self.schedule(since + SECOND, Event::JudgeFullDisk { node, since });
        }
    }

    pub(super) fn free_disk(&mut self, node: usize) {
        let space = &mut self.nodes[node].space;
        if space.is_filled && self.now >= space.filled_until {
            space.is_filled = false;
            self.disturbed_at = self.now;
        }
    }

    /// The control thread's look at the free space, and retention.
    pub(super) fn check_space(&mut self, node: usize) {
        let is_filled = self.nodes[node].space.is_filled;
        let Some(process) = self.at(node) else { return };
        process.shard.check_room(is_filled);
        if is_filled {
            self.plan_withdrawal(node);
        }
        self.apply_retention(node);
    }

    pub(super) fn plan_withdrawal(&mut self, node: usize) {
        let Some(process) = self.at(node) else { return };
        if !std::mem::replace(&mut process.withdrawals.is_planned, true) {
            let life = process.life;
            self.schedule(self.now + ROUND_INTERVAL, Event::Withdraw { node, life });
        }
    }

    /// Begins a round of offers, once the last one is over. A leader's offer has to be settled even if there is room again.
    pub(super) fn withdraw(&mut self, node: usize) {
        let (id, is_filled) = (id_of(node), self.nodes[node].space.is_filled);
        let Some(process) = self.at(node) else { return };
        process.withdrawals.is_planned = false;
        if process.withdrawals.task.as_ref().is_some_and(|task| !task.is_over()) {
            return self.plan_withdrawal(node);
        }
        let offers = process.shard.withdrawals();
        if offers.iter().any(|(_, offer)| matches!(offer, Withdrawal::Damaged { .. })) {
            self.coverage.happened("damaged leader offered to hand over");
        }
        let Some(process) = self.at(node) else { return };
        let goes_on = is_filled || !offers.is_empty();
        let shared = process.shared.clone();
        process.withdrawals.task = shared.client().map(|client| {
            Task::new(async move {
                if let Ok(kept) = withdraw(&client, id, offers).await {
                    shared.out(Output::KeepsLeading(kept));
                }
            })
        });
        if goes_on {
            self.plan_withdrawal(node);
        }
    }

    pub(super) fn cancel_handovers(
        &mut self,
        node: usize,
        kept: Vec<(TopicPartition, LeaderEpoch)>,
    ) {
        let Some(process) = self.at(node) else { return };
        for (partition, epoch) in kept {
            // the partition may be gone
            let _ = process.shard.run_on(&partition, move |hosted| {
                hosted.cancel_handover(epoch);
                Ok(())
            });
        }
    }

    /// Looks at producers and at the full disk each second, until another fault comes.
    pub(super) fn judge_full_disk(&mut self, node: usize, since: u64) {
        if self.disturbed_at != since {
            return;
        }
        self.schedule(self.now + SECOND, Event::JudgeFullDisk { node, since });
        let producers = self.clients.iter().filter(|client| client.is_producer());
        let producers = producers.map(|client| (client.partition.clone(), client.progress_at));
        for (partition, progress_at) in producers.collect::<Vec<_>>() {
            self.see(&Seen::ProducesBesideFullDisk {
                full: node,
                partition: &partition,
                stalled_for: self.now - progress_at,
            });
        }
        let has_expired = |ms| self.now >= since + ms * MS + RETAINS_WITHIN;
        if !self.plan.retention_ms.is_some_and(has_expired) {
            return;
        }
        for index in 0..self.plan.partitions {
            let partition = TopicPartition::new(self.plan.topic, index);
            let log = self.at(node).and_then(|one| one.shard.log_mut(&partition));
            let bytes = log.map_or(0, |log| log.size());
            self.see(&Seen::RetainsOnFullDisk { broker: node, partition: &partition, bytes });
        }
    }
}
