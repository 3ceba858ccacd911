//! One partition in its shard: its log, this broker's role in it, and the requests that wait for it. Mirrors
//! kafka.cluster.Partition; what a leader concludes from its followers' fetches is decided in `partition/leader.rs`.

mod damage;
mod deletions;
mod full_disk;
mod order;
mod sync;
pub(super) mod waiters;

use std::collections::VecDeque;
use std::sync::Arc;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::Origin;
use tracing::warn;

use super::shared::context::ShardContext;
use super::shared::requests::{AppendCondition, AppendItem, ReadItem};
use crate::log::{
    AppendInfo, Disk, Gauge, Isolation, LastWrite, LeadersStart, Log, LogConfig, LogError,
    ProducerTxnStatus, ReadLimits, ReadPlan, follow_start,
};
use crate::mutants::{self, Mutant};
use crate::partition::Assignment;
use crate::partition::isr::{ConfirmedIsr, IsrChange, IsrChangeResult};
use crate::partition::leader::{LagInputs, Leader, RejectedFetch, RoomInputs};
use damage::Handover;
use full_disk::ReplicaSpace;
use sync::SyncState;
use waiters::{StandingReads, Uncommitted};

/// Minimum interval between log lines about refused appends, for each partition.
const SHORTAGE_LOGGED_MS: i64 = 60_000;

/// Role of this broker for a partition.
#[derive(Debug)]
pub enum Role {
    /// nothing is assigned yet
    Unknown,
    Leader(Leader),
    Follower {
        leader: BrokerId,
        epoch: LeaderEpoch,
    },
}

/// The replica counts of a partition that is led here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InSync {
    pub replicas: usize,
    pub in_sync: usize,
    /// min.insync.replicas, or all there are
    pub least: usize,
}

#[derive(Debug)]
pub struct Partition {
    pub name: TopicPartition,
    pub log: Log,
    role: Role,
    pub(super) context: Arc<ShardContext>,
    pub(super) reads: StandingReads,
    /// in the order of their ends
    pub(super) uncommitted: VecDeque<Uncommitted>,
    /// The appends with acks=1 that wait for a sync, in the same order.
    pub(super) unsynced: VecDeque<Uncommitted>,
    /// more was committed since the waiting requests were last checked
    newly_committed: bool,
    /// records were appended since
    grown: bool,
    syncs: SyncState,
    /// For a replica that a reassignment adds: the high watermark of its leader's last answer, or -1 before the first one.
    joins_at: Option<i64>,
    /// the control thread knows that its directory has failed
    pub(super) failure_reported: bool,
    /// the control thread knows that a write has found the disk full
    pub(super) full_disk_reported: bool,
    /// the log's bytes to recover at the end of its last operation
    pub(super) bytes_to_recover: u64,
    pub(super) room: ReplicaSpace,
    pub(super) handover: Option<Box<Handover>>,
    /// The last search for a handover has found no intact replica in the ISR.
    pub(super) has_no_successor: bool,
    /// since its last role, the controller has assigned another topic of this name
    pub(super) is_of_former_topic: bool,
    shortage_logged_ms: Option<i64>,
    /// as follower: the high watermark of the leader's last answer, or 0 if that one holds deletions
    pub(super) leaders_purgeable_end: i64,
    /// from a write until the waiting followers have it
    pub(super) last_write: Option<Box<LastWrite>>,
}

impl Partition {
    pub(super) fn new(name: TopicPartition, log: Log, context: Arc<ShardContext>) -> Self {
        context.note_commit();
        Self {
            name,
            log,
            role: Role::Unknown,
            context,
            reads: StandingReads::default(),
            uncommitted: VecDeque::new(),
            unsynced: VecDeque::new(),
            newly_committed: false,
            grown: false,
            syncs: SyncState::default(),
            joins_at: None,
            failure_reported: false,
            full_disk_reported: false,
            bytes_to_recover: 0,
            room: ReplicaSpace::default(),
            handover: None,
            has_no_successor: false,
            is_of_former_topic: false,
            shortage_logged_ms: None,
            leaders_purgeable_end: 0,
            last_write: None,
        }
    }

    pub fn role(&self) -> &Role {
        &self.role
    }

    /// Leads from now on, or continues to lead with what the controller has decided since.
    pub fn become_leader(&mut self, assigned: &Assignment) -> Result<(), LogError> {
        let epoch = assigned.leader_epoch;
        let end = self.log.log_end();
        let now_ms = self.context.now_ms();
        self.is_of_former_topic = false;
        self.record_idle_followers();
        // The log of a leader is the partition's history, whatever a restore has added.
        self.log.confirm_below(end)?;
        self.log.note_whole();
        self.syncs.on_leadership(end);

        match &mut self.role {
            Role::Leader(leader) => {
                if epoch > leader.epoch() {
                    self.log.start_epoch(epoch)?;
                    self.room.on_new_epoch();
                }
                let gone = leader.update_assignment(assigned, end, now_ms);
                self.context.report_left_isr(&self.name, gone, &assigned.stopping);
            }
            role => {
                // recorded without any record in the log: followers may know later epochs than this log has
                self.log.start_epoch(epoch)?;
                self.room.on_new_epoch();
                self.log.retry_repairs();
                *role = Role::Leader(Leader::new(assigned, end, now_ms));
                if self.log.is_shortened() && assigned.replicas.len() > 1 {
                    tracing::info!(
                        "[{}] log.dir.limit has shortened this replica. While it leads, consumers get no record before offset {}, even if other replicas have some",
                        self.name,
                        self.log.log_start()
                    );
                }
            }
        }

        if assigned.replicas == [assigned.leader] {
            self.log.give_up_lost_start()?;
        }
        if assigned.isr == [assigned.leader] && assigned.replicas.len() > 1 {
            self.log.mark_sole_isr(epoch)?;
        }

        self.mark_changed();
        self.raise_high_watermark();
        Ok(())
    }

    /// After a power cut: the last leader epoch in which this broker is known to have lived. If records have counted only once
    /// they were on the disk, it has the records of every epoch.
    pub fn last_active_epoch(&self) -> LeaderEpoch {
        let is_synced = self.syncs_each_write() && self.log.counts_as_synced();
        if is_synced { LeaderEpoch::MAX } else { self.log.last_active_epoch() }
    }

    pub fn become_follower(&mut self, assigned: &Assignment) {
        let leader = assigned.leader;
        let epoch = assigned.leader_epoch;
        self.role = Role::Follower { leader, epoch };
        self.joins_at = None;
        self.leaders_purgeable_end = 0;
        self.is_of_former_topic = false;
        self.room.on_new_epoch();
        self.end_handover();
        self.log.retry_repairs();
        self.mark_changed(); // waiting requests must go elsewhere
    }

    /// Drops the role of a partition that leaves its shard, or is no longer assigned to this broker.
    pub fn clear_role(&mut self) {
        self.role = Role::Unknown;
        self.mark_changed();
    }

    /// Marks everything as changed, so that all waiting requests are checked.
    pub(super) fn mark_changed(&mut self) {
        self.newly_committed = true;
        self.grown = true;
        self.context.note_commit();
    }

    pub(super) fn leader(&self) -> Result<&Leader, LogError> {
        match &self.role {
            Role::Leader(leader) if self.is_served() => Ok(leader),
            _ => Err(self.log.check_usable().err().unwrap_or(self.not_here_error())),
        }
    }

    /// Whether this broker implements the topic's settings.
    fn is_served(&self) -> bool {
        self.log.config().unserved_key.is_none()
    }

    fn not_here_error(&self) -> LogError {
        LogError::NotHere { partition: self.name.to_string() }
    }

    /// Applies a changed configuration. A lower min.insync.replicas may commit records.
    pub fn set_config(&mut self, config: LogConfig) {
        self.log.set_config(config);
        self.raise_high_watermark();
    }

    /// Commits the records that all possible members of the ISR have, unless it is smaller than min.insync.replicas. So no consumer
    /// reads a record that fewer replicas have, as since Kafka 3.7.
    pub(super) fn raise_high_watermark(&mut self) {
        let skips_sync = mutants::is_active(Mutant::CommitBeforeOwnSync);
        let mut to = if skips_sync { self.log.log_end() } else { self.local_end_offset() };
        let min_isr = self.min_isr();
        let Role::Leader(leader) = &mut self.role else {
            return;
        };

        if leader.has_followers() {
            let live = self.context.live.load();
            to = leader.high_watermark(to, &lag_inputs(&self.context, &live));
            leader.record_replicated(to);
            if leader.isr().committed().len() < min_isr {
                return;
            }
            if leader.isr().has_eligible() {
                let change = leader.propose_drop_eligible(self.context.now_ms());
                return self.context.send_isr_change(&self.name, change);
            }
        }

        debug_assert!(to <= self.log.log_end(), "{}: {to}", self.name);
        if to > self.log.high_watermark() {
            self.context.note_commit();
            self.log.set_high_watermark(to);
            self.newly_committed = true;
        }
    }

    /// The offset up to which each possible successor has the log, even if the ISR is too small to commit it.
    pub fn replicated_end(&self) -> i64 {
        let leader = self.leader().ok().filter(|leader| !leader.isr().has_eligible());
        let replicated = leader.map_or(-1, Leader::replicated_end);
        replicated.max(self.log.high_watermark())
    }

    /// Returns whether only members of the ISR can succeed this leader, and otherwise asks the controller for that. A deletion
    /// waits for it, because an eligible replica would bring the deleted data back.
    pub fn end_eligibility(&mut self) -> bool {
        let Role::Leader(leader) = &mut self.role else { return false };
        let change = leader.propose_drop_eligible(self.context.now_ms());
        self.context.send_isr_change(&self.name, change);
        !leader.isr().has_eligible()
    }

    /// Checks and numbers records; they are in the log and readers see them after [`Self::write_staged`].
    /// `needs_all`: the producer waits for all that are in sync, so there have to be enough.
    pub(super) fn stage_append(
        &mut self,
        item: &mut AppendItem,
        origin: Origin,
        needs_all: bool,
        now_ms: i64,
        scratch: &mut Vec<u8>,
    ) -> Result<AppendInfo, LogError> {
        let leader = self.leader()?;
        let epoch = leader.epoch();
        match item.provided {
            AppendCondition::LedSince(since) if since < leader.since() => {
                return Err(self.not_here_error());
            }
            AppendCondition::InTransaction(producer_id, then) => {
                let now = self.log.txn_status(producer_id);
                if now != ProducerTxnStatus::InTransaction && now != then {
                    return Err(self.log.ended_txn_error(producer_id, &item.records));
                }
            }
            AppendCondition::LedSince(_) | AppendCondition::Nothing => {}
        }

        if origin == Origin::Client {
            self.check_room_for_producers()?;
        }
        if needs_all {
            self.check_in_sync()?;
        } else if origin == Origin::Client
            && self.isr_status().is_some_and(|isr| isr.in_sync < isr.least)
        {
            self.log.note_acknowledged_alone();
        }
        self.check_order(&item.records)?;

        self.context.limiter.count_append(item.records.len());
        match item.checked.take() {
            Some(checked) => {
                let checked = checked.result?;
                self.log.stage_validated(checked, origin, epoch, now_ms)
            }
            None => {
                let records = &item.records;
                self.log.stage_as_leader(records, origin, epoch, now_ms, scratch)
            }
        }
    }

    pub(super) fn write_staged(&mut self, now_ms: i64) -> Result<(), LogError> {
        let copy = self.reads.has_followers().then(|| self.log.copy_staged());
        self.log.write_staged(now_ms)?;
        self.log.note_stored(self.context.now_ms());
        if let Some(copy) = copy.flatten() {
            self.last_write = Some(Box::new(copy));
        }
        self.grown = true;
        self.raise_high_watermark();
        Ok(())
    }

    fn check_in_sync(&mut self) -> Result<(), LogError> {
        let Some(shortage) = self.isr_status().filter(|s| s.in_sync < s.least) else {
            return Ok(());
        };

        let InSync { replicas, in_sync, least } = shortage;
        let now_ms = self.context.now_ms();
        let logged = self.shortage_logged_ms;
        if logged.is_none_or(|logged| now_ms - logged >= SHORTAGE_LOGGED_MS) {
            self.shortage_logged_ms = Some(now_ms);
            warn!(
                "[{}] {in_sync} of {replicas} replicas in sync, and min.insync.replicas asks for {least}: \
                 producers with acks=all are refused (NOT_ENOUGH_REPLICAS)",
                self.name
            );
        }

        Err(LogError::NotEnoughReplicas {
            partition: self.name.to_string(),
            replicas,
            in_sync,
            least,
        })
    }

    /// Returns the lowest log start of all live replicas.
    pub fn low_watermark(&self) -> Result<i64, LogError> {
        let live = self.context.live.load();
        Ok(self.leader()?.low_watermark(self.log.log_start(), &live))
    }

    /// `None` where this broker does not lead.
    pub fn isr_status(&self) -> Option<InSync> {
        let leader = self.leader().ok()?;
        let replicas = leader.replica_count();
        Some(InSync { replicas, in_sync: leader.isr().committed().len(), least: self.min_isr() })
    }

    /// min.insync.replicas of a partition that is led here, or all of its replicas.
    pub(super) fn min_isr(&self) -> usize {
        let replicas = self.leader().map_or(1, Leader::replica_count);
        self.log.config().min_insync_replicas.min(replicas)
    }

    fn room_inputs(&self) -> RoomInputs {
        RoomInputs {
            has_room: self.has_room(),
            min_isr: self.min_isr(),
            log_end: self.log.log_end(),
        }
    }

    /// Counts the last request of each follower's session as a fetch of this partition, where the session did not read it
    /// because it was idle.
    pub(super) fn record_idle_followers(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            for (replica, offset, fetched_ms) in self.reads.idle_followers() {
                leader.record_idle_fetch(replica, offset, fetched_ms);
            }
        }
    }

    /// Takes what the leader of this epoch has sent, with its high watermark and the start of its log. Gives the
    /// log's new end. A replica without room takes only the two offsets.
    pub fn append_as_follower(
        &mut self,
        records: &Bytes,
        leader_epoch: LeaderEpoch,
        high_watermark: i64,
        log_start: i64,
        now_ms: i64,
    ) -> Result<i64, LogError> {
        let Role::Follower { epoch, .. } = self.role else {
            return Err(self.not_here_error());
        };
        if !self.is_served() {
            return Err(self.not_here_error());
        }

        self.check_epoch(leader_epoch, epoch)?;
        self.note_joining(high_watermark, epoch);
        let first = self.log.log_end();
        self.append_or_drop(records, high_watermark, now_ms)?;
        let end = self.log.log_end();
        if first < end {
            self.log.note_stored(self.context.now_ms());
        }
        if high_watermark <= end {
            self.log.note_whole();
        }
        // Records that were committed before they arrived show that this replica is catching up.
        if first < end.min(high_watermark) {
            let min_age_ms = self.context.limiter.rules.load().min_age_for(&self.name.topic);
            self.log.note_catch_up(first, min_age_ms, now_ms);
        }

        if mutants::is_active(Mutant::FullFollowerLearnsNothing) && !self.has_room() {
            return Ok(end);
        }

        self.grown = true;
        if high_watermark > self.log.high_watermark() {
            self.context.note_commit();
            self.log.set_high_watermark(high_watermark);
            self.newly_committed = true;
        }

        let leaders_start = LeadersStart { offset: log_start, end_offset: high_watermark };
        let has_room = self.has_room();
        follow_start(&mut self.log, leaders_start, has_room, now_ms)?;
        self.context.limiter.count_append(records.len());
        Ok(end)
    }

    fn check_epoch(&self, epoch: LeaderEpoch, current: LeaderEpoch) -> Result<(), LogError> {
        let partition = || self.name.to_string();
        match epoch.cmp(&current) {
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Less => {
                Err(LogError::FencedEpoch { partition: partition(), epoch, current })
            }
            std::cmp::Ordering::Greater => {
                Err(LogError::UnknownEpoch { partition: partition(), epoch, current })
            }
        }
    }

    /// The checks of `Partition.readRecords`: only a leader answers, and only to readers of its
    /// epoch.
    pub fn check_leader(&self, reader_epoch: Option<LeaderEpoch>) -> Result<(), LogError> {
        let current = self.leader()?.epoch();
        reader_epoch.map_or(Ok(()), |epoch| self.check_epoch(epoch, current))
    }

    /// Whether this replica answers such a reader.
    pub(super) fn check_reader(
        &self,
        reader_epoch: Option<LeaderEpoch>,
        any_replica: bool,
    ) -> Result<(), LogError> {
        match self.role {
            Role::Follower { epoch, .. } if any_replica && self.is_served() => {
                reader_epoch.map_or(Ok(()), |asked| self.check_epoch(asked, epoch))
            }
            _ => self.check_leader(reader_epoch),
        }
    }

    /// Plans a read. `budget` has the bytes that the reads of one command may still check. With a `gauge`, records that need a
    /// check are only offered.
    pub(super) fn read(
        &mut self,
        item: &mut ReadItem,
        disk: Disk,
        budget: &mut usize,
        gauge: Option<&mut Gauge>,
    ) -> Result<ReadPlan, LogError> {
        let planned = self.plan_read(item, disk, budget, gauge);
        self.publish_damage();

        let mut plan = planned?;
        if item.follower.is_some() {
            // a follower deletes all records below the start that it is sent
            plan.offsets.log_start = self.log.shared_start();
            plan.deletions.are_held = self.purgeable_end() < self.log.high_watermark();
            plan.is_hurried = self.is_hurried_for_follower(item.offset, &plan);
        }
        plan.deletions.purged_end.take_if(|end| *end <= item.offset);
        Ok(plan)
    }

    fn plan_read(
        &mut self,
        item: &mut ReadItem,
        disk: Disk,
        budget: &mut usize,
        gauge: Option<&mut Gauge>,
    ) -> Result<ReadPlan, LogError> {
        // a consumer without a leader epoch would wait for good at a follower that drops records
        let is_consumer = item.isolation != Isolation::LogEnd;
        let any_replica = item.any_replica && !(is_consumer && self.room.is_behind());
        self.check_reader(item.leader_epoch, any_replica)?;

        if let (Some(near), Role::Leader(leader)) = (&item.near, &self.role) {
            let nearest = leader.preferred_read_replica(near, item.offset);
            if nearest.is_some() {
                return Ok(ReadPlan { nearest, ..self.log.empty_plan(item.isolation) });
            }
        }

        if mutants::is_active(Mutant::CountDiverging) && item.follower.is_some() {
            self.record_follower(item)?;
        }

        let forgets = mutants::is_active(Mutant::ForgetReadersEpoch) && item.follower.is_none();
        let last_fetched_epoch = if forgets { None } else { item.last_fetched_epoch };
        if let Some(epoch) = last_fetched_epoch {
            let diverging = self.log.find_divergence(epoch, item.offset)?;
            // A follower that ends where this log began has missed nothing, and may have the only copy of its records.
            let diverging = diverging.map(|end| self.find_uncompared(item, epoch).unwrap_or(end));
            if diverging.is_some() {
                // this follower has other records than this log: its position is of no use
                return Ok(ReadPlan { diverging, ..self.log.empty_plan(item.isolation) });
            }
        }

        if let Some(fetch) = item.follower {
            self.record_follower(item)?;
            let is_there = (self.log.log_start()..=self.log.log_end()).contains(&item.offset);
            if is_there && self.is_throttled(fetch.broker) {
                return Ok(self.log.empty_plan(item.isolation));
            }
        }

        let ReadItem { offset, max_bytes, isolation, .. } = *item;
        // Other replicas get the missed offsets with the records.
        if item.follower.is_none() && isolation != Isolation::Repair && !self.is_last_resort() {
            self.log.check_nothing_missed(offset, matches!(self.role, Role::Leader(_)))?;
        }

        if let Some(gauge) = gauge
            && let Some(offer) = self.log.offer(offset, max_bytes, isolation, gauge)?
        {
            return Ok(offer);
        }

        let limits = ReadLimits { offset, max_bytes, isolation, disk, budget };
        let mut plan = self.log.read_within(limits, item.min_one_batch)?;
        if !is_consumer && let Some(last_write) = &self.last_write {
            plan.copy = last_write.bytes_of(&plan);
        }
        Ok(plan)
    }

    /// Whether a follower gets nothing for now, as replication takes more than it may. One in sync always gets what
    /// there is: it would leave the ISR.
    fn is_throttled(&self, broker: BrokerId) -> bool {
        let throttle = &self.context.throttles.leader;
        let Role::Leader(leader) = &self.role else {
            return false;
        };
        throttle.applies_to(&self.name.topic, self.name.partition)
            && !leader.isr().committed().contains(&broker)
            && throttle.is_exceeded()
    }

    /// Records a follower's position, which may change the ISR and the high watermark. A waiting fetch counts only once.
    fn record_follower(&mut self, item: &mut ReadItem) -> Result<(), LogError> {
        let Some(fetch) = item.follower.as_mut().filter(|fetch| !fetch.is_recorded) else {
            return Ok(());
        };

        let end = self.log.log_end();
        if !(self.log.log_start()..=end).contains(&item.offset) {
            return Ok(()); // the read gives the error
        }

        fetch.is_recorded = true;
        let position = fetch.position(item.offset, item.max_bytes);
        let room = (!position.has_room).then(|| self.room_inputs());
        let Role::Leader(leader) = &mut self.role else {
            return Ok(());
        };

        let live = self.context.live.load();
        let inputs = lag_inputs(&self.context, &live);
        if let Err(rejection) = leader.record_fetch(&position, end, inputs.now_ms) {
            return Err(LogError::NotAReplica {
                partition: self.name.to_string(),
                broker: position.replica,
                // with an epoch the follower knows more than this leader, and asks again
                is_ahead: rejection == RejectedFetch::NoReplica && item.leader_epoch.is_some(),
            });
        }

        let change = match room.filter(|room| leader.is_barred(position.replica, room)) {
            Some(room) => leader.propose_full_shrink(&room, inputs.now_ms),
            None => leader.propose_expand(position.replica, self.log.high_watermark(), &inputs),
        };
        self.context.send_isr_change(&self.name, change);
        self.raise_high_watermark();
        Ok(())
    }

    /// Proposes to remove lagging followers, or those with full disks, from the ISR. `pause_ms` is the time for which this shard
    /// has stalled, and does not count as lag. Returns whether this broker leads any followers.
    pub(super) fn check_followers(&mut self, pause_ms: i64) -> bool {
        // The followers cannot fetch, and have to stay in the ISR to take over.
        if !self.is_served() {
            return false;
        }

        let room = self.room_inputs();
        let Role::Leader(leader) = &mut self.role else {
            return false;
        };
        if !leader.has_followers() {
            return false;
        }

        let live = self.context.live.load();
        let inputs = lag_inputs(&self.context, &live);
        leader.discount_pause(pause_ms, inputs.now_ms);
        let leave = leader.propose_shrink(self.log.log_end(), &inputs);
        let leave = leave.or_else(|| leader.propose_full_shrink(&room, inputs.now_ms));
        self.context.send_isr_change(&self.name, leave);

        // A follower that was about to join the ISR may have held the high watermark back until now.
        self.raise_high_watermark();
        true
    }

    /// The controller's answer to a proposal of this partition.
    pub fn on_isr_answer(
        &mut self,
        proposal: &IsrChange,
        answer: Result<ConfirmedIsr, ErrorCode>,
    ) -> IsrChangeResult {
        let now_ms = self.context.now_ms();
        let Role::Leader(leader) = &mut self.role else {
            return IsrChangeResult::Late;
        };
        let outcome = leader.on_isr_answer(proposal, answer, now_ms);
        self.raise_high_watermark();
        outcome
    }

    /// Where readers with this isolation see the end.
    pub(super) fn visible_end(&self, isolation: Isolation) -> i64 {
        match isolation {
            Isolation::LogEnd => self.log.log_end(),
            Isolation::HighWatermark | Isolation::Repair => self.log.high_watermark(),
            Isolation::TxnCommitted => self.log.last_stable(),
        }
    }
}

fn lag_inputs<'a>(context: &ShardContext, live: &'a [BrokerId]) -> LagInputs<'a> {
    LagInputs { now_ms: context.now_ms(), max_lag_ms: context.max_lag_ms, live }
}
