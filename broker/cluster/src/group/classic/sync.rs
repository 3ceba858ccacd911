//! The second half of a rebalance: the leader hands out the assignment (Java:
//! `GroupCoordinator.handleSyncGroup`), and the heartbeats in between.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use proto::kafka::error::ErrorCode;
use proto_runtime::format::text;

use super::state::{ClassicGroup, GroupAppend, GroupState};
use crate::group::context::GroupContext;
use crate::group::effect::{Record, Reply, SyncReply, SyncRequest, Token};
use crate::group::timers::Timer;

impl ClassicGroup {
    pub(crate) fn sync(&mut self, token: Token, request: SyncRequest, ctx: &mut GroupContext) {
        if let Err(error) = self.check_sync(&request) {
            return ctx.reply(token, Reply::Sync(SyncReply::error(error)));
        }

        let id = request.member_id.as_str();
        match self.state {
            GroupState::Empty | GroupState::Dead => {
                let reply = SyncReply::error(ErrorCode::UNKNOWN_MEMBER_ID);
                ctx.reply(token, Reply::Sync(reply));
            }
            GroupState::PreparingRebalance => {
                let reply = SyncReply::error(ErrorCode::REBALANCE_IN_PROGRESS);
                ctx.reply(token, Reply::Sync(reply));
            }
            GroupState::CompletingRebalance => {
                self.pending_sync.remove(id);
                self.await_assignment(id, token, ctx);
                if self.is_leader(id) {
                    self.store_assignment(request, ctx);
                }
            }
            // The leader's assignment was stored before this member asked for it.
            GroupState::Stable => {
                self.pending_sync.remove(id);
                let reply = self.assignment_reply(id);
                ctx.reply(token, Reply::Sync(reply));
                self.renew_session(id, ctx);
            }
        }
    }

    fn check_sync(&self, request: &SyncRequest) -> Result<(), ErrorCode> {
        if self.state == GroupState::Dead {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }

        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }

        let differs = |given: &Option<String>, ours: &Option<Arc<str>>| {
            given.is_some() && given.as_deref() != ours.as_deref()
        };
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol, &self.protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        Ok(())
    }

    fn await_assignment(&mut self, id: &str, token: Token, ctx: &mut GroupContext) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        if let Some(earlier) = member.awaiting_sync.replace(token) {
            let reply = SyncReply::error(ErrorCode::REBALANCE_IN_PROGRESS);
            ctx.reply(earlier, Reply::Sync(reply));
        }
    }

    /// The assignment counts once it is in the log. Members that the leader left out get none.
    fn store_assignment(&mut self, request: SyncRequest, ctx: &mut GroupContext) {
        let waiting = |a: &GroupAppend| matches!(a, GroupAppend::Assignment { generation, .. } if *generation == self.generation);
        // The leader has repeated its request. A generation has only one assignment.
        if self.appends.values().any(waiting) {
            return;
        }

        let assignments: HashMap<Arc<str>, Bytes> =
            request.assignments.into_iter().map(|(id, bytes)| (id.into(), bytes)).collect();
        let value = Some(self.to_stored(|m| assignments.get(&m.id).cloned().unwrap_or_default()));
        let record = Record::Group { group: self.id.clone(), value };
        let append = self.append(vec![record], ctx);
        let generation = self.generation;
        self.appends.insert(append, GroupAppend::Assignment { generation, assignments });
    }

    pub(crate) fn on_assignment_stored(
        &mut self,
        generation: i32,
        mut assignments: HashMap<Arc<str>, Bytes>,
        result: Result<(), ErrorCode>,
        ctx: &mut GroupContext,
    ) {
        // Another rebalance has begun during the append, and has answered the waiting members.
        if self.state != GroupState::CompletingRebalance || self.generation != generation {
            return;
        }

        if let Err(error) = result {
            self.propagate_assignment_error(error, ctx);
            let why = format!(
                "the assignment could not be stored: {error:?}. Further rebalances are only counted until one is stored"
            );
            self.maybe_prepare_rebalance(&why, ctx);
            self.refused_rebalances += 1;
            return;
        }

        let refused = std::mem::take(&mut self.refused_rebalances);
        if refused > 0 {
            let members = text::format_count(self.members.len(), "member");
            let what = format!(
                "has {members} in generation {generation}, after {refused} refused rebalance(s)"
            );
            ctx.log_step(&self.id, format!("Stabilized group {}: it {what}", self.id), &what);
        }

        for member in self.members.values_mut() {
            member.assignment = assignments.remove(&member.id).unwrap_or_default();
        }

        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let reply = self.assignment_reply(&id);
            if self.answer_sync(&id, reply, ctx) {
                self.renew_session(&id, ctx);
            }
        }
        self.transition(GroupState::Stable, ctx);
    }

    fn assignment_reply(&self, id: &str) -> SyncReply {
        SyncReply {
            error: ErrorCode::NONE,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: self.members.get(id).map(|m| m.assignment.clone()).unwrap_or_default(),
        }
    }

    pub(crate) fn propagate_assignment_error(&mut self, error: ErrorCode, ctx: &mut GroupContext) {
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            if let Some(member) = self.members.get_mut(&id) {
                member.assignment = Bytes::new();
            }
            if self.answer_sync(&id, SyncReply::error(error), ctx) {
                self.renew_session(&id, ctx);
            }
        }
    }

    /// Members that joined the generation but never asked for their assignment are removed.
    pub(crate) fn on_sync_timeout(&mut self, generation: i32, ctx: &mut GroupContext) {
        let active = matches!(self.state, GroupState::CompletingRebalance | GroupState::Stable);
        if generation != self.generation || !active || self.pending_sync.is_empty() {
            return;
        }
        let late: Vec<Arc<str>> = self.pending_sync.drain().collect();
        let why = format!("{} did not ask for an assignment in time", self.describe_members(&late));
        for id in &late {
            self.remove(id);
        }
        self.prepare_rebalance(&why, ctx);
    }

    pub(crate) fn heartbeat(
        &mut self,
        member_id: &str,
        instance: Option<&str>,
        generation: i32,
        ctx: &mut GroupContext,
    ) -> ErrorCode {
        if self.state == GroupState::Dead {
            return ErrorCode::COORDINATOR_NOT_AVAILABLE;
        }
        if let Err(error) = self.check_member(member_id, instance) {
            return error;
        }
        if generation != self.generation {
            return ErrorCode::ILLEGAL_GENERATION;
        }

        match self.state {
            GroupState::Empty | GroupState::Dead => ErrorCode::UNKNOWN_MEMBER_ID,
            GroupState::PreparingRebalance => {
                self.renew_session(member_id, ctx);
                ErrorCode::REBALANCE_IN_PROGRESS
            }
            // A client may send heartbeats between its JoinGroup and its SyncGroup.
            GroupState::CompletingRebalance | GroupState::Stable => {
                self.renew_session(member_id, ctx);
                ErrorCode::NONE
            }
        }
    }

    /// The member's session may have ended.
    pub(crate) fn on_member_timer(&mut self, id: &Arc<str>, ctx: &mut GroupContext) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        if member.timer_at_ms.is_some_and(|at| at > ctx.now.mono_ms) {
            // An entry from before the deadline moved closer; the right one is still to come.
            return;
        }

        member.timer_at_ms = None;
        // The reply to its waiting request starts the timer again.
        if member.is_excused_from_heartbeats() {
            return;
        }

        if member.deadline_ms > ctx.now.mono_ms {
            member.timer_at_ms = Some(member.deadline_ms);
            let timer = Timer::Member { group: self.id.clone(), member: id.clone() };
            return ctx.timers.set(member.deadline_ms, timer);
        }

        let timeout = text::format_duration(member.session_timeout_ms.unsigned_abs().into());
        let what = if member.is_new {
            "waited too long for its first rebalance".to_owned()
        } else {
            format!("sent no heartbeat for its session timeout of {timeout}")
        };
        let why = self.rebalance_reason(id, &what, None);
        self.remove_and_rebalance(id, &why, ctx);
    }
}
