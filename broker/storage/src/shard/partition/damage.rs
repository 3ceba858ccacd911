//! A damaged partition in its shard: its repairs, and the handover of its leadership.

use std::sync::atomic::Ordering;

use broker_common::ids::BrokerId;

use super::{Partition, Role};
use crate::log::{
    Findings, JobKind, LogError, Repair, RepairOutcome, Repaired, Room, fills_inherited_gap,
    finish_repair, plan_repair,
};

/// A damaged leader looks for a successor for this long. Two damaged replicas then exchange the leadership no more often.
const HANDOVER_INTERVAL_MS: i64 = 30_000;

/// The offsets at which a damaged leader asks each other replica whether it can serve them.
const MAX_HANDOVER_PROBES: usize = 4;

/// The wish of a damaged leader to let another replica lead.
#[derive(Debug)]
pub(in crate::shard) struct Handover {
    /// The replicas that have had the missing records. Empty once the leadership has moved.
    intact: Vec<BrokerId>,
    until_ms: i64,
}

impl Partition {
    /// Puts the partition on the board if its log has new damage.
    pub(in crate::shard) fn publish_damage(&mut self) {
        if self.log.take_damage_news() {
            self.context.damage.add(&self.name);
        }
    }

    /// Records the result of an inspection.
    pub fn apply_findings(&mut self, findings: Findings) {
        let count = self.log.apply_findings(findings);
        self.context.damage.findings.fetch_add(count as u64, Ordering::AcqRel);
    }

    /// Returns the repair of the first damage from `offset` on. `peers` are the partition's other replicas.
    pub fn plan_repair(
        &mut self,
        offset: i64,
        peers: &[BrokerId],
        room: Room,
        now_ms: i64,
    ) -> Result<Option<Repair>, LogError> {
        // Only a role shows that the other replicas have the same topic.
        if matches!(self.role(), Role::Unknown) || self.is_of_former_topic {
            return Ok(None);
        }
        plan_repair(&mut self.log, offset, peers, room, now_ms)
    }

    pub fn finish_repair(
        &mut self,
        repaired: Repaired,
        now_ms: i64,
    ) -> Result<RepairOutcome, LogError> {
        let offsets = repaired.describe_offsets();
        let is_own_damage = !fills_inherited_gap(&self.log, &repaired);
        let outcome = finish_repair(&mut self.log, repaired, now_ms)?;

        if outcome == RepairOutcome::Healed {
            self.context.damage.repairs.fetch_add(1, Ordering::AcqRel);
        }
        if outcome == RepairOutcome::Healed && is_own_damage {
            let log_dir = self.log.dir().parent().unwrap_or(self.log.dir());
            self.context.scrubber.add_repair(log_dir, &format!("{offsets} of {}", self.name));
        }
        Ok(outcome)
    }

    /// Takes a partition without damage off the board, and lets the cleaner continue. Returns whether it has none.
    pub fn settle_damage(&mut self) -> bool {
        let is_whole = !self.log.has_damage();
        if is_whole {
            self.context.damage.remove(&self.name);
        }
        if self.may_run(JobKind::Compaction) {
            self.context.cleaner.retry(&self.name);
        }
        is_whole
    }

    /// Gives up the ranges that no replica has supplied, and returns them.
    pub fn accept_loss(&mut self) -> Vec<std::ops::Range<i64>> {
        self.log.accept_loss()
    }

    /// Returns some offsets at which this leader cannot serve, if it may look for a successor now.
    pub fn offsets_to_hand_over(&self) -> Vec<i64> {
        let mut offsets = if self.may_ask_handover() {
            self.log.state().unservable_offsets()
        } else {
            Vec::new()
        };
        offsets.truncate(MAX_HANDOVER_PROBES);
        offsets
    }

    fn may_ask_handover(&self) -> bool {
        let is_recent =
            self.handover.as_ref().is_some_and(|last| self.context.now_ms() < last.until_ms);
        !is_recent && self.leader().is_ok()
    }

    /// Has a damaged leader offer its leadership to the replicas that have the missing records. A quick repair ends that first.
    pub fn ask_handover(&mut self, intact: Vec<BrokerId>) {
        if !self.may_ask_handover() {
            return;
        }

        let isr = self.leader().map_or(&[][..], |leader| leader.isr().committed());
        let has_successor = intact.iter().any(|replica| isr.contains(replica));
        self.has_no_successor = !has_successor && self.log.state().is_copy_stalled();
        if intact.is_empty() {
            return;
        }

        let until_ms = self.context.now_ms() + HANDOVER_INTERVAL_MS;
        self.handover = Some(Box::new(Handover { intact, until_ms }));
        self.context.damage.handovers_until_ms.fetch_max(until_ms, Ordering::AcqRel);
    }

    /// Returns whether this leader has missed deletions, and can neither be copied nor hand over. It then serves what it has.
    pub(in crate::shard) fn is_last_resort(&self) -> bool {
        self.has_no_successor && self.log.state().is_copy_stalled()
    }

    /// Ends the wish to hand over, because another replica leads.
    pub(in crate::shard) fn end_handover(&mut self) {
        self.has_no_successor = false;
        if let Some(handover) = &mut self.handover {
            handover.intact.clear();
        }
    }

    /// Returns whether this damaged leader wants that replica to lead.
    pub(in crate::shard) fn wants_to_hand_over_to(&self, replica: BrokerId) -> bool {
        let is_wanted = self.handover.as_ref().is_some_and(|handover| {
            handover.intact.contains(&replica) && self.context.now_ms() < handover.until_ms
        });
        is_wanted && !self.log.state().unservable_offsets().is_empty()
    }
}
