//! Brokers with `log.flush.before.ack`: their plans, and what the invariants in `invariants/committed_is_durable.rs` see of their
//! disks.
//!
//! A log is on the disk up to the highest recovery point that any run of its broker has reached. A power cut takes any part of the
//! rest. The tests of the storage crate show that a recovery point is true.

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use harness::rng::Rng;

use super::accident_plan::{Accident, AccidentKind, Outage};
use super::facts::Seen;
use super::faults::{Fault, Kind, Planned};
use super::plan::{MS, Plan, SECOND};
use super::scenarios::aimed;
use super::slow::Delays;
use super::world::{World, id_of, node_of};

/// Faults that move leaders, change ISRs, or leave unsynced records behind.
const BEFORE_A_CUT: &[Kind] = &[
    Kind::Kill,
    Kind::Kill,
    Kind::KillController,
    Kind::Balance,
    Kind::Stop,
    Kind::Pause,
    Kind::OneWay,
    Kind::CutFromPeers,
];

impl Plan {
    /// Gives all brokers `log.flush.before.ack`. Their syncs and their changes of roles take time.
    pub fn with_syncs_before_ack(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0xD0AB1E);
        let delays =
            Delays { role_step: *rng.pick(&[MS, 10 * MS]), sync: *rng.pick(&[5 * MS, 20 * MS]) };
        Self { flushes: true, uses_flush_messages: false, delays: Some(delays), ..self }
    }

    /// Adds transactions and a share group, on brokers whose syncs are so slow that most cuts find unsynced records.
    fn with_slow_syncs_before_ack(self, rng: &mut Rng) -> Self {
        let mut plan = self.with_transactions().with_share_group().with_syncs_before_ack();
        plan.delays = Some(Delays { role_step: 10 * MS, sync: *rng.pick(&[40 * MS, 120 * MS]) });
        // A follower that gets one batch for each sync would never catch up.
        plan.limits.replica_fetch_max_bytes = 1 << 20;
        Self { pause: 200 * MS, ..plan }
    }

    /// Cuts the power of all machines several times, each time soon after another fault. Some cuts meet the elections that
    /// follow the previous one.
    pub fn with_power_cuts(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0xB1AC);
        let mut plan = self.with_slow_syncs_before_ack(&mut rng);

        let mut at = 5 * SECOND;
        while at < plan.heal_at {
            plan.add_fault_before(at, &mut rng);
            let fault = Fault { kind: Kind::Blackout, pick: rng.next_u64(), lasts: 100 * MS };
            plan.faults.push(Planned { at, fault });

            let least = if rng.chance(25) { 1500 * MS } else { 5 * SECOND };
            at += least + rng.next_u64() % (2 * SECOND);
        }
        plan
    }

    /// Cuts the power of all machines, and lets one card die in that cut. Its machine returns late, with a new card.
    pub fn with_dead_card(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0xDEAD);
        let mut plan = Self {
            recovery_timeout_ms: *rng.pick(&[300_000, 4000]),
            heal_at: 0,
            ..self.with_slow_syncs_before_ack(&mut rng)
        };

        let at = 6 * SECOND + rng.next_u64() % SECOND;
        plan.add_fault_before(at, &mut rng);
        let node = rng.below(plan.brokers);
        plan.add_accident(Accident {
            lasts: rng.next_u64() % (12 * SECOND),
            pick: rng.next_u64(),
            ..Accident::new(AccidentKind::DeadCard, at, node, Outage::Blackout)
        });
        plan
    }

    /// Adds a fault that begins shortly before a cut. It ends just before that cut, or lasts into it.
    fn add_fault_before(&mut self, cut_at: u64, rng: &mut Rng) {
        let longest = *rng.pick(&[100 * MS, 2 * SECOND]);
        let before = 1 + rng.next_u64() % longest;
        let lasts = before / 2 + rng.next_u64() % before;
        let (kind, node) = (*rng.pick(BEFORE_A_CUT), rng.next_u64());
        self.faults.push(Planned { at: cut_at - before, fault: aimed(kind, node, lasts, rng) });
    }
}

impl World {
    /// Shows the checks how far each replica in sync is on its disk, whether its broker runs or not.
    pub(super) fn look_on_disks(&mut self, partition: &TopicPartition) {
        let Some(state) = self.facts.states.get(partition).filter(|_| self.facts.is_durable) else {
            return;
        };

        for broker in state.isr.clone().into_iter().map(|id| node_of(BrokerId(id))) {
            // A broker with a new card stays in the ISR until the cluster learns of that.
            let node = &self.nodes[broker];
            if node.accidents.has_changed_disk && node.damaged.contains_key(partition) {
                continue;
            }

            let synced_end = self.synced_end(broker, partition);
            self.see(&Seen::OnDisk { broker, partition, synced_end });
        }
    }

    /// Returns the offset below which a power cut takes nothing from a log.
    pub(super) fn synced_end(&mut self, node: usize, partition: &TopicPartition) -> i64 {
        let of_former_runs = self.nodes[node].volume.synced.get(partition).copied().unwrap_or(0);
        let log = self.at(node).and_then(|process| process.shard.log_mut(partition));
        log.map_or(0, |log| log.offsets().recovery_point).max(of_former_runs)
    }

    /// Whether committed records have to survive the death of this card: it is the first, and each partition has another replica
    /// in sync.
    pub(super) fn can_spare_card(&self, node: usize) -> bool {
        let is_first = self.nodes.iter().all(|one| !one.accidents.has_changed_disk);
        let is_other = |id: &i32| *id != id_of(node).get();
        is_first && self.facts.states.values().all(|state| state.isr.iter().any(is_other))
    }
}
