//! All share groups of one broker, and the entry of each input. Mirrors `SharePartitionManager`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_storage::limits::{Limit, LimitLog};
use proto::kafka::ErrorCode;
use proto_runtime::format::text;

use super::effect::{
    AckBatch, AcquireLimit, Acquired, Effect, LogSlice, OpenedState, PartitionKey, Position,
    Refusal, SessionId, SessionRequest, ShareSettings, StateCall, Ticket,
};
use super::partition::{Context, SharePartition, state_replaced};
use super::session::{OPENING_EPOCH, Session};
use super::window::not_acquired;
use crate::coordinator::MAX_CHECKED_ITEMS;

/// Partitions in all sessions together.
pub(super) const MAX_SESSION_PARTITIONS: usize = 200_000;

/// Pairs of a group and a partition whose state is in memory.
const MAX_STATES: usize = 100_000;

#[derive(Debug, Default)]
struct Group {
    settings: ShareSettings,
    sessions: BTreeMap<Arc<str>, Session>,
    partitions: BTreeMap<PartitionKey, Box<SharePartition>>,
}

impl Group {
    fn session(&mut self, id: &SessionId) -> Option<&mut Session> {
        let session = self.sessions.get_mut(&id.member);
        session.filter(|session| session.number == id.number)
    }
}

/// The share sessions of a broker, and the records in flight in the partitions that it leads.
#[derive(Debug)]
pub struct ShareLeader {
    ctx: Context,
    groups: BTreeMap<Arc<str>, Group>,
    /// partitions that may have to start a read or a write
    touched: Vec<(Arc<str>, PartitionKey)>,
    max_sessions: usize,
    session_count: usize,
    session_partition_count: usize,
    pub(super) max_states: usize,
    state_count: usize,
    pub(super) limit_log: LimitLog,
}

impl ShareLeader {
    pub fn new(max_sessions: usize) -> Self {
        Self {
            ctx: Context::default(),
            groups: BTreeMap::new(),
            touched: Vec::new(),
            max_sessions,
            session_count: 0,
            session_partition_count: 0,
            max_states: MAX_STATES,
            state_count: 0,
            limit_log: LimitLog::default(),
        }
    }

    /// Whether the machine has no session and no state.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the effects of the inputs since the last call. The changes of a partition share one write.
    pub fn effects(&mut self) -> Vec<Effect> {
        for (group, key) in self.touched.drain(..) {
            let group = self.groups.get_mut(&group);
            if let Some(partition) = group.and_then(|group| group.partitions.get_mut(&key)) {
                partition.flush(&mut self.ctx);
                partition.settle(&mut self.ctx);
                if cfg!(debug_assertions) {
                    partition.check_invariants();
                }
            }
        }

        if cfg!(debug_assertions) {
            self.check_invariants();
        }
        std::mem::take(&mut self.ctx.effects)
    }

    /// Checks the counters that limit the memory.
    fn check_invariants(&self) {
        debug_assert!(self.session_count <= self.max_sessions);
        debug_assert!(self.session_partition_count <= MAX_SESSION_PARTITIONS);
        debug_assert!(self.state_count <= self.max_states);
        if self.groups.len().max(self.session_count) > MAX_CHECKED_ITEMS {
            return;
        }

        let mut sessions = 0;
        let mut partitions = 0;
        let mut states = 0;
        for group in self.groups.values() {
            debug_assert!(!group.sessions.is_empty() || !group.partitions.is_empty());
            sessions += group.sessions.len();
            partitions += group.sessions.values().map(|one| one.partitions.len()).sum::<usize>();
            states += group.partitions.len();
        }

        debug_assert_eq!(sessions, self.session_count);
        debug_assert_eq!(partitions, self.session_partition_count);
        debug_assert_eq!(states, self.state_count);
    }

    /// Returns the time at which [`Self::tick`] is due. Valid after [`Self::effects`].
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.ctx.timers.next_deadline()
    }

    pub fn tick(&mut self, now_ms: u64) {
        while let Some((group, key)) = self.ctx.timers.pop_due(now_ms) {
            if self.update(now_ms, &group, key, SharePartition::on_timer) == Some(false) {
                self.remove_partition(&group, key);
            }
        }
    }

    /// Gives an input to a partition whose state is in memory.
    fn update<T>(
        &mut self,
        now_ms: u64,
        name: &Arc<str>,
        key: PartitionKey,
        input: impl FnOnce(&mut SharePartition, &mut Context) -> T,
    ) -> Option<T> {
        let group = self.groups.get_mut(name)?;
        let partition = group.partitions.get_mut(&key)?;
        self.ctx.now_ms = now_ms;
        partition.settings = group.settings;
        self.touched.push((name.clone(), key));
        Some(input(partition, &mut self.ctx))
    }

    fn remove_partition(&mut self, name: &Arc<str>, key: PartitionKey) {
        let group = self.groups.get_mut(name);
        if let Some(mut partition) = group.and_then(|group| group.partitions.remove(&key)) {
            partition.close(&mut self.ctx);
            self.state_count -= 1;
        }
        self.remove_if_unused(name);
    }

    fn remove_if_unused(&mut self, name: &Arc<str>) {
        let is_unused = |group: &Group| group.sessions.is_empty() && group.partitions.is_empty();
        if self.groups.get(name).is_some_and(is_unused) {
            self.groups.remove(name);
            self.ctx.wake(name);
        }
    }

    /// Forgets the partitions that this broker no longer leads.
    pub fn retain_led(&mut self, is_led: impl Fn(PartitionKey) -> bool) {
        let mut lost = Vec::new();
        for (name, group) in &self.groups {
            let keys = group.partitions.keys().filter(|key| !is_led(**key));
            lost.extend(keys.map(|key| (name.clone(), *key)));
        }
        for (name, key) in lost {
            self.remove_partition(&name, key);
        }
    }

    // ---- sessions ----

    /// Opens or continues the session of a request. The caller calls [`Self::close`] for a request with the closing epoch.
    pub fn begin(&mut self, now_ms: u64, request: SessionRequest) -> Result<SessionId, Refusal> {
        if request.epoch == OPENING_EPOCH {
            self.open(&request)?;
        }

        let not_found = || Refusal::from(ErrorCode::SHARE_SESSION_NOT_FOUND);
        let id = self.session_id(&request).ok_or_else(not_found)?;
        let group = self.groups.get_mut(&id.group).ok_or_else(not_found)?;
        group.settings = request.settings;

        let session = group.session(&id).ok_or_else(not_found)?;
        session.advance(request.epoch)?;
        let room = MAX_SESSION_PARTITIONS - self.session_partition_count;
        let before = session.partitions.len();
        let added = request.added.iter().copied();
        let added = added.filter(|key| session.partitions.insert(*key));
        let added: Vec<PartitionKey> = added.take(room + 1).collect();
        for key in request.forgotten {
            session.partitions.remove(key);
        }

        self.session_partition_count += session.partitions.len();
        self.session_partition_count -= before;
        if added.len() > room {
            self.close(now_ms, &id);
            let limit = Limit::ShareSessionPartitions(MAX_SESSION_PARTITIONS);
            self.report_limit(limit, &id, now_ms);
            return Err(limit.to_refusal(ErrorCode::SHARE_SESSION_LIMIT_REACHED));
        }

        // the group may have been empty and reset before this member joined
        for key in added {
            self.update(now_ms, &id.group, key, SharePartition::store);
        }
        Ok(id)
    }

    fn report_limit(&self, limit: Limit, id: &SessionId, now_ms: u64) {
        let subject = format_args!("share group {}", text::format_name(&id.group));
        self.limit_log.report(limit, subject, now_ms);
    }

    fn session_id(&self, request: &SessionRequest) -> Option<SessionId> {
        let (name, group) = self.groups.get_key_value(request.group)?;
        let (member, session) = group.sessions.get_key_value(request.member)?;
        Some(SessionId { group: name.clone(), member: member.clone(), number: session.number })
    }

    /// A member that replaces its session keeps its records.
    fn open(&mut self, request: &SessionRequest) -> Result<(), Refusal> {
        if self.session_count >= self.max_sessions && self.session_id(request).is_none() {
            let why = format!(
                "The broker has {} share sessions, the limit of group.share.max.share.sessions.",
                self.session_count
            );
            return Err(Refusal::new(ErrorCode::SHARE_SESSION_LIMIT_REACHED, why));
        }

        let session = Session::new(self.ctx.next_number(), request.connection);
        let group = self.groups.entry(request.group.into()).or_default();
        match group.sessions.insert(request.member.into(), session) {
            Some(former) => self.session_partition_count -= former.partitions.len(),
            None => self.session_count += 1,
        }
        Ok(())
    }

    /// Ends a session, and releases the records of its member.
    pub fn close(&mut self, now_ms: u64, id: &SessionId) {
        let Some(group) = self.groups.get_mut(&id.group) else {
            return;
        };
        let Some(count) = group.session(id).map(|session| session.partitions.len()) else {
            return;
        };

        group.sessions.remove(&id.member);
        self.session_count -= 1;
        self.session_partition_count -= count;
        let is_last = group.sessions.is_empty();
        let keys: Vec<PartitionKey> = group.partitions.keys().copied().collect();
        for key in keys {
            let has_window = self.update(now_ms, &id.group, key, |partition, ctx| {
                partition.release_member(&id.member, ctx);
                partition.has_window()
            });
            // A partition without a window has nothing to store, and no member is left to wait for it.
            if is_last && has_window == Some(false) {
                self.remove_partition(&id.group, key);
            }
        }

        self.ctx.wake(&id.group);
        self.remove_if_unused(&id.group);
    }

    /// Ends the sessions that a connection has opened.
    pub fn on_disconnect(&mut self, now_ms: u64, connection: u64) {
        let mut ended = Vec::new();
        for (name, group) in &self.groups {
            let sessions =
                group.sessions.iter().filter(|(_, session)| session.connection == connection);
            ended.extend(sessions.map(|(member, session)| SessionId {
                group: name.clone(),
                member: member.clone(),
                number: session.number,
            }));
        }

        for id in ended {
            self.close(now_ms, &id);
        }
    }

    fn session(&mut self, id: &SessionId) -> Option<&mut Session> {
        self.groups.get_mut(&id.group)?.session(id)
    }

    /// Returns the partitions of a session, in the order in which this fetch reads them.
    pub fn fetch_order(&mut self, id: &SessionId) -> Vec<PartitionKey> {
        let order = self.session(id).map(Session::fetch_order);
        order.unwrap_or_default()
    }

    // ---- records ----

    /// Returns the next step of a fetch in a partition that this broker leads; `None` if the session has ended.
    pub fn position(
        &mut self,
        now_ms: u64,
        id: &SessionId,
        key: PartitionKey,
        leader_epoch: LeaderEpoch,
    ) -> Option<Position> {
        let group = self.groups.get_mut(&id.group)?;
        group.session(id)?;
        if let Entry::Vacant(entry) = group.partitions.entry(key) {
            if self.state_count >= self.max_states {
                self.report_limit(Limit::ShareGroupPartitions(self.max_states), id, now_ms);
                return Some(Position::OverLimit);
            }
            self.state_count += 1;
            let partition = SharePartition::new(id.group.clone(), key, &mut self.ctx);
            entry.insert(Box::new(partition));
        }
        self.update(now_ms, &id.group, key, |partition, ctx| partition.position(leader_epoch, ctx))
    }

    /// Returns the refusal that goes with [`Position::OverLimit`].
    pub fn over_limit_refusal() -> Refusal {
        Limit::ShareGroupPartitions(MAX_STATES).to_refusal(ErrorCode::UNKNOWN_SERVER_ERROR)
    }

    /// Sets the start offset of a partition at [`Position::WithoutStart`].
    pub fn set_start(&mut self, now_ms: u64, id: &SessionId, key: PartitionKey, offset: i64) {
        self.update(now_ms, &id.group, key, |partition, ctx| {
            partition.set_start(offset, ctx);
        });
    }

    /// Reports that a read at `offset` was outside of `log`. The group continues at the log's start or end, unless it has
    /// moved on since that read.
    pub fn on_out_of_range(
        &mut self,
        now_ms: u64,
        id: &SessionId,
        key: PartitionKey,
        offset: i64,
        log: Range<i64>,
    ) {
        self.update(now_ms, &id.group, key, |partition, ctx| {
            partition.clamp(offset, log.start, log.end, ctx);
        });
    }

    /// Acquires available records of `slice`, and starts their write. [`Effect::Confirmed`] follows for the ticket.
    pub fn acquire(
        &mut self,
        now_ms: u64,
        id: &SessionId,
        key: PartitionKey,
        slice: &LogSlice,
        limit: AcquireLimit,
    ) -> Option<(Vec<Acquired>, Ticket)> {
        self.session(id)?;
        self.update(now_ms, &id.group, key, |partition, ctx| {
            partition.acquire(&id.member, slice, limit, ctx)
        })?
    }

    /// Takes back an acquisition that is not confirmed yet, because the member has exceeded its quota.
    pub fn cancel(&mut self, now_ms: u64, id: &SessionId, ticket: Ticket) {
        self.update(now_ms, &id.group, ticket.key, |partition, ctx| {
            partition.cancel(&[ticket.number], ErrorCode::THROTTLING_QUOTA_EXCEEDED, ctx);
        });
    }

    /// Applies all acknowledgements for a partition, or none. The caller passes the ticket to [`Self::confirm`].
    pub fn acknowledge(
        &mut self,
        now_ms: u64,
        id: &SessionId,
        key: PartitionKey,
        batches: &[AckBatch],
    ) -> Result<Ticket, Refusal> {
        let result = self.update(now_ms, &id.group, key, |partition, ctx| {
            partition.acknowledge(&id.member, batches, ctx)
        });
        result.unwrap_or_else(|| Err(not_acquired()))
    }

    /// Starts the write of acknowledgements. [`Effect::Confirmed`] follows for the ticket. A fetch acquires records first, so
    /// that one write serves both.
    pub fn confirm(&mut self, now_ms: u64, id: &SessionId, ticket: Ticket) {
        let confirm = |partition: &mut SharePartition, ctx: &mut Context| {
            partition.confirm(ticket, ctx);
        };
        if self.update(now_ms, &id.group, ticket.key, confirm).is_none() {
            let failure = Effect::Confirmed(ticket, Err(state_replaced()));
            self.ctx.effects.push(failure);
        }
    }

    // ---- answers of coordinators ----

    pub fn on_read(
        &mut self,
        now_ms: u64,
        call: &StateCall,
        result: Result<OpenedState, ErrorCode>,
    ) {
        self.update(now_ms, &call.group, call.key, |partition, ctx| {
            partition.on_read(call.id, result, ctx);
        });
    }

    /// An error stands for a lost answer too.
    pub fn on_written(&mut self, now_ms: u64, call: &StateCall, result: Result<(), ErrorCode>) {
        self.update(now_ms, &call.group, call.key, |partition, ctx| {
            partition.on_written(call.id, result.is_ok(), ctx);
        });
    }
}
