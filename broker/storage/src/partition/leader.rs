//! Leader of a partition: the positions of its followers, the high watermark, and the replicas that leave and join the ISR.
//! Mirrors kafka.cluster.Replica and the leader's half of Partition.
//!
//! - The high watermark is the smallest end among the replicas that may be in sync. A change of the ISR counts from the moment it
//!   is asked for if it makes the ISR larger, and once it is confirmed if it makes it smaller.
//! - A replica that is about to join holds the high watermark back too, or it might never catch up.
//! - To join, a follower needs all that the ISR has, committed or not, and all that was there when this leader's epoch began.
//! - The high watermark stays while fewer than `min.insync.replicas` are in sync, as since Kafka 3.7. So no consumer reads a
//!   record that fewer replicas have.
//! - A leader that misses an epoch forgets where its followers were. Another broker may have led, and they may have cut their
//!   logs. Different from Java, which believes that they have all they ever fetched.
//! - Times are those of a clock that never goes back. With the time of day, a machine that gets the time from the network after
//!   its start would treat all followers as failed. Time in which this broker itself was paused does not count against any
//!   follower.

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use proto::kafka::ErrorCode;

use super::Assignment;
use super::isr::{ChangeKind, ConfirmedIsr, Isr, IsrChange, IsrChangeResult, ReplicaLag};
use crate::mutants::{self, Mutant};

/// An end or a start of a log that is not known.
const UNKNOWN: i64 = -1;
/// Longer ago than any limit, with room for differences.
const LONG_AGO_MS: i64 = i64::MIN / 4;
/// The time for which a producer may still wait for an answer of the previous leader.
const TAKEOVER_MS: i64 = 300_000;

/// Inputs of the leader's decisions other than its followers' fetches.
#[derive(Debug, Clone, Copy)]
pub struct LagInputs<'a> {
    /// of a clock that never goes back
    pub now_ms: i64,
    /// replica.lag.time.max.ms
    pub max_lag_ms: i64,
    /// brokers that live, in order
    pub live: &'a [BrokerId],
}

impl LagInputs<'_> {
    fn is_alive(&self, broker: BrokerId) -> bool {
        self.live.binary_search(&broker).is_ok()
    }
}

/// Position of a follower, as its fetch reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub replica: BrokerId,
    /// of its broker's registration; -1 where the request's version has none
    pub broker_epoch: BrokerEpoch,
    /// its log ends here
    pub offset: i64,
    pub log_start: i64,
    /// its disk takes further records
    pub has_room: bool,
}

/// Inputs of the leader's decisions about followers on full disks.
#[derive(Debug, Clone, Copy)]
pub struct RoomInputs {
    /// of the leader's own disk
    pub has_room: bool,
    /// min.insync.replicas, or all there are
    pub min_isr: usize,
    pub log_end: i64,
}

/// A fetch that is not of one of the replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectedFetch {
    /// the partition has no such replica, as far as this leader knows
    NoReplica,
    /// its broker has registered again since
    FormerRun,
}

#[derive(Debug)]
struct Follower {
    id: BrokerId,
    broker_epoch: BrokerEpoch,
    log_end: i64,
    log_start: i64,
    /// the leader's log ended here when the last fetch came
    leaders_end: i64,
    fetched_ms: i64,
    /// the latest time of which is known that the follower had everything that was there then
    caught_up_ms: i64,
    /// the longest wait for a fetch that has come, since `caught_up_ms` and while the follower was in the ISR
    longest_gap_ms: i64,
    has_room: bool,
}

impl Follower {
    fn new(id: BrokerId, caught_up_ms: i64) -> Self {
        Self {
            id,
            broker_epoch: BrokerEpoch::NONE,
            log_end: UNKNOWN,
            log_start: UNKNOWN,
            leaders_end: UNKNOWN,
            fetched_ms: LONG_AGO_MS,
            caught_up_ms,
            longest_gap_ms: 0,
            has_room: true,
        }
    }

    fn record_caught_up(&mut self, at_ms: i64) {
        if at_ms > self.caught_up_ms {
            self.caught_up_ms = at_ms;
            self.longest_gap_ms = 0;
        }
    }

    fn lag(&self, log_end: i64, now_ms: i64) -> ReplicaLag {
        ReplicaLag {
            replica: self.id,
            records: (self.log_end >= 0).then_some(log_end - self.log_end),
            behind_ms: now_ms - self.caught_up_ms,
            silent_ms: self.longest_gap_ms.max(now_ms - self.fetched_ms),
            is_full: !self.has_room,
        }
    }

    fn is_caught_up(&self, log_end: i64, inputs: &LagInputs<'_>) -> bool {
        self.log_end == log_end || inputs.now_ms - self.caught_up_ms <= inputs.max_lag_ms
    }
}

/// The leader's knowledge of one partition.
#[derive(Debug)]
pub struct Leader {
    id: BrokerId,
    epoch: LeaderEpoch,
    /// it has led without a break since this epoch
    since: LeaderEpoch,
    since_ms: i64,
    /// offset of the leader's first record in this epoch
    epoch_start: i64,
    /// the highest end that the whole ISR has had; the high watermark is lower while the ISR is too small
    replicated_end: i64,
    isr: Isr,
    followers: Vec<Follower>,
}

impl Leader {
    /// Leads from now on, with a log that ends there.
    pub fn new(assigned: &Assignment, log_end: i64, now_ms: i64) -> Self {
        let mut leader = Self {
            id: assigned.leader,
            epoch: assigned.leader_epoch,
            since: assigned.leader_epoch,
            since_ms: now_ms,
            epoch_start: log_end,
            replicated_end: UNKNOWN,
            isr: Isr::from_assignment(assigned),
            followers: Vec::new(),
        };
        leader.sync_followers(assigned, now_ms);
        leader
    }

    /// Applies an assignment to a broker that leads already. Returns the followers that it removes from the ISR.
    pub fn update_assignment(
        &mut self,
        assigned: &Assignment,
        log_end: i64,
        now_ms: i64,
    ) -> Vec<ReplicaLag> {
        // An outdated or repeated assignment must not undo a later change of the ISR, which may be written already.
        let is_newer = (assigned.leader_epoch, assigned.partition_epoch)
            > (self.epoch, self.isr.partition_epoch());
        if !is_newer {
            return Vec::new();
        }

        debug_assert_eq!(assigned.leader, self.id);
        let Assignment { replicas, isr, .. } = assigned;
        let has_left_isr = |f: &&Follower| {
            let was_in = self.isr.committed().contains(&f.id);
            was_in && replicas.contains(&f.id) && !isr.contains(&f.id)
        };
        let gone =
            self.followers.iter().filter(has_left_isr).map(|f| f.lag(log_end, now_ms)).collect();

        // Another broker may have led in a missed epoch, and the followers may have truncated what they had fetched here.
        // Java continues to trust their positions.
        let has_missed_epoch = assigned.leader_epoch > self.epoch.next();
        if has_missed_epoch && !mutants::is_active(Mutant::TrustFormerPositions) {
            *self = Self::new(assigned, log_end, now_ms);
            return gone;
        }

        self.isr = Isr::from_assignment(assigned);
        self.sync_followers(assigned, now_ms);
        if assigned.leader_epoch > self.epoch {
            self.epoch = assigned.leader_epoch;
            self.epoch_start = log_end;
            for follower in &mut self.followers {
                // earlier fetches do not bring a follower back into the ISR
                let since = if assigned.isr.contains(&follower.id) { now_ms } else { LONG_AGO_MS };
                follower.leaders_end = log_end;
                follower.fetched_ms = since;
                follower.caught_up_ms = since;
                follower.longest_gap_ms = 0;
            }
        }

        debug_assert!(self.since <= self.epoch, "leader epochs never fall");
        gone
    }

    fn sync_followers(&mut self, assigned: &Assignment, now_ms: i64) {
        let Assignment { replicas, isr, .. } = assigned;
        self.followers.retain(|f| replicas.contains(&f.id));
        for id in replicas.iter().filter(|id| **id != self.id) {
            if self.followers.iter().all(|f| f.id != *id) {
                let caught_up_ms = if isr.contains(id) { now_ms } else { LONG_AGO_MS };
                self.followers.push(Follower::new(*id, caught_up_ms));
            }
        }
    }

    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The epoch since which the log keeps all appended records: this broker has not been a follower since.
    pub fn since(&self) -> LeaderEpoch {
        self.since
    }

    /// Whether a producer may have batches under way to a previous leader.
    pub fn has_just_taken_over(&self, now_ms: i64) -> bool {
        self.since > LeaderEpoch(0) && now_ms - self.since_ms < TAKEOVER_MS
    }

    pub fn epoch_start(&self) -> i64 {
        self.epoch_start
    }

    pub fn isr(&self) -> &Isr {
        &self.isr
    }

    /// Returns whether the partition has other replicas.
    pub fn has_followers(&self) -> bool {
        !self.followers.is_empty()
    }

    /// Returns whether the confirmed ISR has every assigned replica.
    pub fn is_isr_complete(&self) -> bool {
        self.followers.iter().all(|follower| self.isr.committed().contains(&follower.id))
    }

    pub fn replica_count(&self) -> usize {
        self.followers.len() + 1
    }

    /// A follower's fetch has come. Counts when it comes, not when it is answered: one that waits for records
    /// may be of a broker that has died meanwhile.
    pub fn record_fetch(
        &mut self,
        at: &Position,
        log_end: i64,
        now_ms: i64,
    ) -> Result<(), RejectedFetch> {
        let follower = self.followers.iter_mut().find(|f| f.id == at.replica);
        let follower = follower.ok_or(RejectedFetch::NoReplica)?;
        if at.broker_epoch.known().is_some_and(|epoch| epoch < follower.broker_epoch) {
            return Err(RejectedFetch::FormerRun);
        }

        // Under steady load a follower never reaches the end, but where it was at the last fetch.
        let caught_up_ms = if at.offset >= log_end {
            now_ms
        } else if at.offset >= follower.leaders_end {
            follower.fetched_ms
        } else {
            LONG_AGO_MS
        };

        follower.record_caught_up(caught_up_ms);

        // A follower that returns just before the check of its lag is behind because it was away, not because it is slow.
        let gap_ms = now_ms - follower.fetched_ms.max(follower.caught_up_ms);
        let is_in_isr = self.isr.committed().contains(&at.replica);
        follower.longest_gap_ms = if is_in_isr { follower.longest_gap_ms.max(gap_ms) } else { 0 };

        follower.broker_epoch = at.broker_epoch;
        follower.log_end = at.offset;
        follower.log_start = at.log_start;
        follower.leaders_end = follower.leaders_end.max(log_end);
        follower.fetched_ms = now_ms;
        follower.has_room = at.has_room;
        Ok(())
    }

    /// Whether a follower is in the ISR, and known to end at this offset.
    pub fn is_in_sync_at(&self, replica: BrokerId, offset: i64) -> bool {
        let is_there = |f: &Follower| f.id == replica && f.log_end == offset;
        self.isr.committed().contains(&replica) && self.followers.iter().any(is_there)
    }

    /// Records a fetch that did not name this partition. It arrived at `fetched_ms`, while both logs ended at `offset`.
    pub fn record_idle_fetch(&mut self, replica: BrokerId, offset: i64, fetched_ms: i64) {
        if !self.isr.committed().contains(&replica) {
            return;
        }

        let is_there = |f: &&mut Follower| f.id == replica && f.log_end == offset;
        if let Some(follower) = self.followers.iter_mut().find(is_there) {
            follower.fetched_ms = follower.fetched_ms.max(fetched_ms);
            follower.record_caught_up(fetched_ms);
        }
    }

    /// Up to where records are committed: all that may be in sync have them. A replica that is about to join
    /// holds it back too, or it would run after the high watermark for ever.
    pub fn high_watermark(&self, log_end: i64, inputs: &LagInputs<'_>) -> i64 {
        let counts = |f: &&Follower| {
            self.isr.maximal_contains(f.id)
                || f.has_room && f.is_caught_up(log_end, inputs) && inputs.is_alive(f.id)
        };
        let behind = self.followers.iter().filter(|f| f.log_end < log_end);
        behind.filter(counts).map(|f| f.log_end).min().unwrap_or(log_end)
    }

    /// Records a result of [`Self::high_watermark`], whether or not it commits anything.
    pub fn record_replicated(&mut self, end: i64) {
        self.replicated_end = self.replicated_end.max(end);
    }

    pub fn replicated_end(&self) -> i64 {
        self.replicated_end
    }

    /// Returns the lowest log start of the live replicas and the ISR. DeleteRecords waits for this offset.
    pub fn low_watermark(&self, log_start: i64, live: &[BrokerId]) -> i64 {
        // A member of the ISR that has stopped may be eligible before this leader learns of that.
        let counts =
            |f: &&Follower| live.binary_search(&f.id).is_ok() || self.isr.maximal_contains(f.id);
        let starts = self.followers.iter().filter(counts).map(|f| f.log_start);
        starts.fold(log_start, i64::min)
    }

    /// Returns a follower that is known to have records below this offset, with its start.
    pub fn follower_starting_before(&self, offset: i64) -> Option<(BrokerId, i64)> {
        let starts = self.followers.iter().map(|f| (f.id, f.log_start));
        starts.filter(|(_, start)| (0..offset).contains(start)).min_by_key(|(_, start)| *start)
    }

    /// Returns the followers outside the ISR that are not known to have reached this offset.
    pub fn followers_ending_before(&self, offset: i64) -> Vec<BrokerId> {
        let is_behind = |f: &&Follower| f.log_end < offset && !self.isr.committed().contains(&f.id);
        self.followers.iter().filter(is_behind).map(|f| f.id).collect()
    }

    /// Returns the most advanced follower among `near` that is in the ISR and has this offset.
    pub fn preferred_read_replica(&self, near: &[BrokerId], offset: i64) -> Option<BrokerId> {
        let has_it = |f: &&Follower| {
            let is_in_sync = near.contains(&f.id) && self.isr.committed().contains(&f.id);
            is_in_sync && (f.log_start..=f.log_end).contains(&offset)
        };
        let able = self.followers.iter().filter(has_it);
        let nearest = able.max_by_key(|f| (f.log_end, f.caught_up_ms));
        nearest.map(|f| f.id)
    }

    /// Proposes to add a follower to the ISR after its fetch. It has to have what the
    /// ISR has, and all that was there when this epoch began: some of that may have been committed by the
    /// leader before.
    pub fn propose_expand(
        &mut self,
        replica: BrokerId,
        high_watermark: i64,
        inputs: &LagInputs<'_>,
    ) -> Option<IsrChange> {
        let follower = self.followers.iter().find(|f| f.id == replica)?;
        let min_end = if mutants::is_active(Mutant::JoinBeforeEpochStart) {
            high_watermark
        } else {
            high_watermark.max(self.replicated_end).max(self.epoch_start)
        };
        let has_all = follower.log_end >= min_end;
        let joins =
            has_all && self.isr.may_join(replica, inputs.now_ms) && inputs.is_alive(replica);
        joins.then(|| self.isr.propose(ChangeKind::Join(replica), self.id, self.epoch))
    }

    /// Whether a follower without room belongs outside the ISR. It does if it is behind, since it cannot catch up, and if
    /// the partition takes writes without it. Otherwise it is a complete copy, and may have to lead.
    pub fn is_barred(&self, replica: BrokerId, room: &RoomInputs) -> bool {
        let is_full = |f: &&Follower| f.id == replica && !f.has_room;
        let Some(follower) = self.followers.iter().find(is_full) else {
            return false;
        };
        let is_writable = |f: &&Follower| f.has_room && self.isr.committed().contains(&f.id);
        let writable = 1 + self.followers.iter().filter(is_writable).count();
        let is_behind = follower.log_end < room.log_end;
        let is_dispensable = room.has_room && writable >= room.min_isr;
        (is_behind || is_dispensable) && !mutants::is_active(Mutant::FullFollowerStaysInIsr)
    }

    /// Proposes to remove the followers from the ISR that are barred for their full disks.
    pub fn propose_full_shrink(&mut self, room: &RoomInputs, now_ms: i64) -> Option<IsrChange> {
        if !self.isr.may_shrink(now_ms) {
            return None;
        }
        let leaves = |f: &&Follower| {
            !f.has_room && self.isr.committed().contains(&f.id) && self.is_barred(f.id, room)
        };
        let full = self.followers.iter().filter(leaves);
        let full: Vec<_> = full.map(|f| f.lag(room.log_end, now_ms)).collect();
        (!full.is_empty()).then(|| self.isr.propose(ChangeKind::Leave(full), self.id, self.epoch))
    }

    /// Returns the followers that can lead without a loss, even of records with acks=1: they are in the ISR, have room,
    /// have the whole log, and have fetched since `heard_ms`. A silent follower stays in the ISR of an idle partition.
    pub fn successors(&self, log_end: i64, heard_ms: i64) -> Vec<BrokerId> {
        let has_all = |f: &Follower| {
            f.log_end == log_end || mutants::is_active(Mutant::HandOverBeforeCaughtUp)
        };
        let is_able = |f: &&Follower| {
            f.has_room
                && f.fetched_ms >= heard_ms
                && has_all(f)
                && self.isr.committed().contains(&f.id)
        };
        self.followers.iter().filter(is_able).map(|f| f.id).collect()
    }

    /// Discounts a pause of this broker (a stopped process, a stalled disk) in which it saw no fetch. That time does not
    /// count as a follower's lag.
    pub fn discount_pause(&mut self, pause_ms: i64, now_ms: i64) {
        for follower in &mut self.followers {
            follower.fetched_ms = now_ms.min(follower.fetched_ms + pause_ms);
            follower.caught_up_ms = now_ms.min(follower.caught_up_ms + pause_ms);
        }
    }

    /// Proposes to remove the followers from the ISR that have not caught up within `replica.lag.time.max.ms`.
    pub fn propose_shrink(&mut self, log_end: i64, inputs: &LagInputs<'_>) -> Option<IsrChange> {
        if !self.isr.is_settled() {
            return None;
        }
        let isr = self.isr.committed();
        let lagging = self.followers.iter().filter(|f| isr.contains(&f.id));
        let lagging = lagging.filter(|f| !f.is_caught_up(log_end, inputs));
        let lagging: Vec<_> = lagging.map(|f| f.lag(log_end, inputs.now_ms)).collect();
        (!lagging.is_empty())
            .then(|| self.isr.propose(ChangeKind::Leave(lagging), self.id, self.epoch))
    }

    /// Proposes to remove the eligible replicas, so that the ISR can commit or delete without them.
    pub fn propose_drop_eligible(&mut self, now_ms: i64) -> Option<IsrChange> {
        let is_due = self.isr.has_eligible() && self.isr.may_shrink(now_ms);
        is_due.then(|| self.isr.propose(ChangeKind::DropEligible, self.id, self.epoch))
    }

    /// The controller has answered a proposal.
    pub fn on_isr_answer(
        &mut self,
        proposal: &IsrChange,
        answer: Result<ConfirmedIsr, ErrorCode>,
        now_ms: i64,
    ) -> IsrChangeResult {
        if proposal.leader_epoch != self.epoch {
            return IsrChangeResult::Late;
        }
        self.isr.on_answer(proposal, answer, now_ms)
    }
}

#[cfg(test)]
mod tests;
