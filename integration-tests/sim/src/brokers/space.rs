//! Full disks. A disk is full as the control thread's look at its free space finds it: writes still succeed.

use std::cell::Cell;
use std::rc::Rc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_service::service::leadership::full_disk::{Offering, Offers};
use broker_storage::partition::Withdrawal;
use broker_storage::shard::SimView;
use proto_client::zk_client::ZkClient;

use super::facts::Seen;
use super::plan::{MS, SECOND};
use super::session::Shared;
use super::world::{Event, World};

/// Time beyond `retention.ms` in which a full replica deletes its records. It follows its leader's retention, and each of
/// them looks once a second.
const RETAINS_WITHIN: u64 = 6 * SECOND;

/// The room on a machine's disk.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) is_filled: bool,
    pub(super) filled_until: u64,
}

/// The replicas, as the broker's own rounds of offers see them.
pub(super) struct SimReplicas {
    pub(super) shared: Shared,
    pub(super) view: SimView,
    pub(super) is_registered: Rc<Cell<bool>>,
}

impl Offering for SimReplicas {
    fn connected_client(&self) -> Option<ZkClient> {
        self.shared
            .client()
            .filter(|client| self.is_registered.get() && client.state().is_connected())
    }

    /// Writes still succeed on a simulated disk that is full.
    fn offers_without_log(&self) -> Offers {
        Offers::new()
    }

    fn has_full_dir(&self) -> bool {
        self.view.has_full_dir()
    }

    fn has_damage_handover(&self) -> bool {
        self.view.has_damage_handover()
    }

    async fn collect_offers(&self) -> Offers {
        self.shared.call(World::collect_offers).await
    }

    async fn cancel_handovers(&self, kept: Vec<(TopicPartition, LeaderEpoch)>) -> bool {
        if !kept.is_empty() {
            self.shared.call(|world, node| world.cancel_handovers(node, kept)).await;
        }
        true
    }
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
        self.apply_retention(node);
    }

    fn collect_offers(&mut self, node: usize) -> Offers {
        let offers = self.at(node).map(|process| process.shard.withdrawals()).unwrap_or_default();
        if offers.iter().any(|(_, offer)| matches!(offer, Withdrawal::Damaged { .. })) {
            self.coverage.happened("damaged leader offered to hand over");
        }
        offers
    }

    fn cancel_handovers(&mut self, node: usize, kept: Vec<(TopicPartition, LeaderEpoch)>) {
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
