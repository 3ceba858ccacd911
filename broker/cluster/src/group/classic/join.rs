//! The first half of a rebalance: members join (Java: `GroupCoordinator.handleJoinGroup` to
//! `onCompleteJoin`).

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use proto::buf::{ReadError, Reader};
use proto::kafka::error::ErrorCode;
use proto_runtime::format::text;

use super::member::Member;
use super::state::{ClassicGroup, GroupAppend, GroupState, InitialWait, JoinWait};
use crate::group::context::GroupContext;
use crate::group::effect::{JoinReply, JoinRequest, Record, Reply, SyncReply, Token};
use crate::group::timers::Timer;

/// Time that a new member may wait for its first rebalance without a heartbeat, as its heartbeats
/// begin only afterwards.
const NEW_MEMBER_JOIN_TIMEOUT_MS: u64 = 5 * 60 * 1000;

/// Members that a sentence names.
const MAX_NAMED_MEMBERS: usize = 3;

/// The protocol type of consumers.
const CONSUMER: &str = "consumer";

impl ClassicGroup {
    pub(crate) fn join(&mut self, token: Token, request: JoinRequest, ctx: &mut GroupContext) {
        if !self.has_room_for(&request.member_id, ctx.config.group_max_size) {
            self.remove(&request.member_id);
            ctx.reply_join(token, "", ErrorCode::GROUP_MAX_SIZE_REACHED);
        } else if self.state == GroupState::Dead {
            ctx.reply_join(token, &request.member_id, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        } else if !self.supports_protocols(&request.protocol_type, &request.protocols) {
            ctx.reply_join(token, &request.member_id, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        } else if request.member_id.is_empty() {
            self.join_new(token, request, ctx);
        } else {
            self.join_known(token, request, ctx);
        }
        self.try_complete_join(ctx);
    }

    fn has_room_for(&self, member_id: &str, max_size: usize) -> bool {
        let member = self.members.get(member_id);
        match self.state {
            GroupState::Empty | GroupState::Dead => true,
            // Only members that have joined again count. So a group shrinks after its limit was lowered.
            GroupState::PreparingRebalance => {
                member.is_some_and(|m| m.awaiting_join.is_some())
                    || self.awaiting_join_count() < max_size
            }
            GroupState::CompletingRebalance | GroupState::Stable => {
                member.is_some() || self.members.len() < max_size
            }
        }
    }

    fn join_new(&mut self, token: Token, request: JoinRequest, ctx: &mut GroupContext) {
        let prefix = request.group_instance_id.as_deref().unwrap_or(&request.client_id);
        let id: Arc<str> = ctx.new_member_id(prefix).into();
        let instance = request.group_instance_id.as_deref();
        if let Some(old) = instance.and_then(|i| self.static_members.get(i)).cloned() {
            self.replace_static_member(token, &old, id, request, ctx);
        } else if instance.is_none() && request.require_known_member_id {
            // The client learns its id first. Otherwise each retry of a join that timed out would add a member.
            self.pending.insert(id.clone());
            let timeout = u64::try_from(request.session_timeout_ms).unwrap_or(0);
            let timer = Timer::Pending { group: self.id.clone(), member: id.clone() };
            ctx.timers.set(ctx.now.mono_ms + timeout, timer);
            ctx.reply_join(token, &id, ErrorCode::MEMBER_ID_REQUIRED);
        } else {
            self.add_and_rebalance(token, id, request, ctx);
        }
    }

    fn join_known(&mut self, token: Token, request: JoinRequest, ctx: &mut GroupContext) {
        let id: Arc<str> = request.member_id.as_str().into();
        if self.pending.contains(&id) {
            if request.group_instance_id.is_some() {
                // Ids are handed out beforehand to dynamic members only.
                return ctx.reply_join(token, &id, ErrorCode::UNKNOWN_MEMBER_ID);
            }
            return self.add_and_rebalance(token, id, request, ctx);
        }

        if let Err(error) = self.check_member(&id, request.group_instance_id.as_deref()) {
            return ctx.reply_join(token, &id, error);
        }

        let same = self.members.get(&id).is_some_and(|m| m.protocols == request.protocols);
        match self.state {
            GroupState::CompletingRebalance if same => {
                // Its JoinGroup response was lost: the generation still holds.
                ctx.reply(token, Reply::Join(self.join_reply(&id)));
            }
            // A leader joins with the same metadata when its topics have changed. Other members need no rebalance.
            GroupState::Stable if same && !self.is_leader(&id) => {
                ctx.reply(token, Reply::Join(self.join_reply(&id)));
            }
            GroupState::PreparingRebalance
            | GroupState::CompletingRebalance
            | GroupState::Stable => {
                let what = if same {
                    "joined again as the leader, which it does to assign partitions again"
                } else {
                    "joined again with another subscription or other partitions of its own"
                };
                let why = self.rebalance_reason(&id, what, request.reason.as_deref());
                self.update(&id, Some(token), request, ctx);
                self.maybe_prepare_rebalance(&why, ctx);
            }
            GroupState::Empty | GroupState::Dead => {
                ctx.reply_join(token, &id, ErrorCode::UNKNOWN_MEMBER_ID);
            }
        }
    }

    fn add_and_rebalance(
        &mut self,
        token: Token,
        id: Arc<str>,
        request: JoinRequest,
        ctx: &mut GroupContext,
    ) {
        if self.state == GroupState::PreparingRebalance && self.generation == 0 {
            // Members of a new group still arrive, so the first rebalance waits for another delay.
            self.new_member_added = true;
        }
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.into());
        }

        self.add(Member {
            id: id.clone(),
            group_instance_id: request.group_instance_id.map(Into::into),
            client_id: request.client_id.into(),
            client_host: request.client_host.into(),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.protocols,
            assignment: Bytes::new(),
            awaiting_join: Some(token),
            awaiting_sync: None,
            is_new: true,
            deadline_ms: 0,
            timer_at_ms: None,
        });
        self.extend_session_by(&id, NEW_MEMBER_JOIN_TIMEOUT_MS, ctx);
        let why = self.rebalance_reason(&id, "joined", request.reason.as_deref());
        self.maybe_prepare_rebalance(&why, ctx);
    }

    /// Takes over a member's metadata from a JoinGroup.
    fn update(
        &mut self,
        id: &str,
        token: Option<Token>,
        request: JoinRequest,
        ctx: &mut GroupContext,
    ) {
        self.set_protocols(id, request.protocols);
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        member.session_timeout_ms = request.session_timeout_ms;
        let earlier = std::mem::replace(&mut member.awaiting_join, token);
        if let Some(earlier) = earlier {
            // The same member asks again, on another connection: one of the two gets the answer.
            ctx.reply_join(earlier, id, ErrorCode::REBALANCE_IN_PROGRESS);
        }
    }

    /// A static member restarted: it takes its old place under a new id (KIP-345).
    fn replace_static_member(
        &mut self,
        token: Token,
        old: &Arc<str>,
        new: Arc<str>,
        request: JoinRequest,
        ctx: &mut GroupContext,
    ) {
        let old_leader = self.leader.clone();
        self.answer_join(old, JoinReply::error(old, ErrorCode::FENCED_INSTANCE_ID), ctx);
        self.answer_sync(old, SyncReply::error(ErrorCode::FENCED_INSTANCE_ID), ctx);
        self.rename_member(old, &new);
        self.renew_session(&new, ctx);

        let skip_assignment = request.support_skipping_assignment;
        let reason = request.reason.clone();
        self.update(&new, Some(token), request, ctx);

        match self.state {
            // The assignment stays valid. The next coordinator must know the new id, or it would fence the member.
            GroupState::Stable if self.select_protocol() == self.protocol => {
                let value = Some(self.to_stored(|m| m.assignment.clone()));
                let record = Record::Group { group: self.id.clone(), value };
                let append = self.append(vec![record], ctx);
                let then = GroupAppend::StaticMember {
                    old_member_id: old.clone(),
                    new_member_id: new,
                    old_leader,
                    skip_assignment,
                };
                self.appends.insert(append, then);
            }
            GroupState::Stable => {
                let why = self.rebalance_reason(
                    &new,
                    "restarted with other protocols",
                    reason.as_deref(),
                );
                self.maybe_prepare_rebalance(&why, ctx);
            }
            // The leader may be assigning partitions to the former id, and the new id would get none.
            GroupState::CompletingRebalance => {
                let why =
                    self.rebalance_reason(&new, "restarted during a rebalance", reason.as_deref());
                self.prepare_rebalance(&why, ctx);
            }
            // The rebalance under way takes it in.
            GroupState::PreparingRebalance | GroupState::Empty | GroupState::Dead => {}
        }
    }

    fn rename_member(&mut self, old: &Arc<str>, new: &Arc<str>) {
        let Some(mut member) = self.members.shift_remove(old) else {
            return;
        };

        member.id = new.clone();
        member.timer_at_ms = None;
        if let Some(instance) = &member.group_instance_id {
            self.static_members.insert(instance.clone(), new.clone());
        }
        if self.is_leader(old) {
            self.leader = Some(new.clone());
        }
        if self.pending_sync.remove(old) {
            self.pending_sync.insert(new.clone());
        }
        self.members.insert(new.clone(), member);
    }

    /// The record of a static member's return is committed, or is not.
    pub(crate) fn on_static_member_stored(
        &mut self,
        then: (Arc<str>, Arc<str>, Option<Arc<str>>, bool),
        result: Result<(), ErrorCode>,
        ctx: &mut GroupContext,
    ) {
        let (old, new, old_leader, skip_assignment) = then;
        // The log may still have the former id, so the member gets that id back.
        if let Err(error) = result {
            let mut reply = self.join_reply(&Arc::from(""));
            reply.error = error;
            reply.leader = old_leader;
            reply.members = Vec::new();
            self.answer_join(&new, reply, ctx);
            self.rename_member(&new, &old);
            return self.renew_session(&old, ctx);
        }

        let mut reply = self.join_reply(&new);
        if skip_assignment {
            reply.skip_assignment = self.is_leader(&new);
        } else {
            // Without KIP-814 a returning leader must not believe that it has to assign: it gets its old id as the
            // leader's.
            reply.members = Vec::new();
            reply.leader = old_leader;
        }
        self.answer_join(&new, reply, ctx);
    }

    pub(crate) fn maybe_prepare_rebalance(&mut self, why: &str, ctx: &mut GroupContext) {
        if matches!(
            self.state,
            GroupState::Stable | GroupState::CompletingRebalance | GroupState::Empty
        ) {
            self.prepare_rebalance(why, ctx);
        }
    }

    pub(crate) fn prepare_rebalance(&mut self, why: &str, ctx: &mut GroupContext) {
        if self.state == GroupState::CompletingRebalance {
            self.propagate_assignment_error(ErrorCode::REBALANCE_IN_PROGRESS, ctx);
        }

        self.pending_sync.clear();
        let timeout = self.rebalance_timeout_ms();
        let wait = if self.state == GroupState::Empty {
            let delay_ms = ctx.config.group_initial_rebalance_delay_ms;
            let initial = InitialWait { delay_ms, remaining_ms: timeout.saturating_sub(delay_ms) };
            JoinWait { deadline_ms: ctx.now.mono_ms + delay_ms, initial: Some(initial) }
        } else {
            JoinWait { deadline_ms: ctx.now.mono_ms + timeout, initial: None }
        };

        self.log_step(ctx,
            format!(
                "Preparing to rebalance group {} in state {} with old generation {} (reason: {why})",
                self.id,
                self.state.name(),
                self.generation
            ),
            &format!("began a rebalance: {why}"),
        );
        self.transition(GroupState::PreparingRebalance, ctx);
        self.wait_for_joins(wait, ctx);
        self.try_complete_join(ctx);
    }

    fn wait_for_joins(&mut self, wait: JoinWait, ctx: &mut GroupContext) {
        self.join_wait = Some(wait);
        let timer = Timer::Join { group: self.id.clone() };
        ctx.timers.replace(&mut self.wait_entry, wait.deadline_ms, timer);
    }

    /// Ends the wait as soon as all members have joined. The first rebalance of an empty group always waits for its full
    /// delay.
    pub(crate) fn try_complete_join(&mut self, ctx: &mut GroupContext) {
        let waits = self.state == GroupState::PreparingRebalance
            && self.join_wait.is_some_and(|wait| wait.initial.is_none());
        if waits && self.have_all_joined() {
            self.complete_join(ctx);
        }
    }

    pub(crate) fn on_join_timeout(&mut self, ctx: &mut GroupContext) {
        let Some(wait) = self.join_wait else { return };
        if self.state != GroupState::PreparingRebalance || wait.deadline_ms > ctx.now.mono_ms {
            return;
        }

        match wait.initial {
            Some(initial) if self.new_member_added && initial.remaining_ms > 0 => {
                self.new_member_added = false;
                let delay_ms =
                    ctx.config.group_initial_rebalance_delay_ms.min(initial.remaining_ms);
                let remaining_ms = initial.remaining_ms.saturating_sub(initial.delay_ms);
                let initial = Some(InitialWait { delay_ms, remaining_ms });
                let deadline_ms = ctx.now.mono_ms + delay_ms;
                self.wait_for_joins(JoinWait { deadline_ms, initial }, ctx);
            }
            _ => self.complete_join(ctx),
        }
    }

    fn complete_join(&mut self, ctx: &mut GroupContext) {
        self.join_wait = None;
        // A static member may be restarting, so it stays until its session ends.
        let gone: Vec<Arc<str>> = self
            .members
            .values()
            .filter(|m| m.awaiting_join.is_none() && m.group_instance_id.is_none())
            .map(|m| m.id.clone())
            .collect();

        if !gone.is_empty() {
            self.log_step(ctx,
                format!("removed members that did not join in time: {gone:?}"),
                &format!(
                    "removed {}, which did not join again within the rebalance timeout of {} (max.poll.interval.ms)",
                    self.describe_members(&gone),
                    text::format_duration(self.rebalance_timeout_ms())
                ),
            );
        }

        for id in &gone {
            self.remove(id);
        }

        // Only absent static members are left, and none of them can assign partitions.
        if !self.members.is_empty() && !self.elect_joined_leader() {
            ctx.log(&self.id, "no member joined: the rebalance waits once more".to_owned());
            let deadline_ms = ctx.now.mono_ms + self.rebalance_timeout_ms();
            return self.wait_for_joins(JoinWait { deadline_ms, initial: None }, ctx);
        }

        self.generation += 1;
        self.pending_sync.clear();
        if self.members.is_empty() {
            self.become_empty(ctx);
        } else {
            self.begin_generation(ctx);
        }
        self.renew_marks(&ctx.topics);
    }

    /// Logs a step of a rebalance, unless the previous one was refused. Some clients repeat a refused one without a pause.
    fn log_step(&self, ctx: &mut GroupContext, message: String, what: &str) {
        if self.refused_rebalances == 0 {
            ctx.log_step(&self.id, message, what);
        }
    }

    fn become_empty(&mut self, ctx: &mut GroupContext) {
        self.protocol = None;
        self.subscribed_topics = self.topics_of_members();
        self.transition(GroupState::Empty, ctx);
        self.log_step(
            ctx,
            format!("Group {} with generation {} is now empty", self.id, self.generation),
            &format!("is empty in generation {}", self.generation),
        );

        let value = Some(self.to_stored(|_| Bytes::new()));
        let record = Record::Group { group: self.id.clone(), value };
        let append = self.append(vec![record], ctx);
        self.appends.insert(append, GroupAppend::Empty);
    }

    fn begin_generation(&mut self, ctx: &mut GroupContext) {
        self.protocol = self.select_protocol();
        self.subscribed_topics = self.topics_of_members();
        self.transition(GroupState::CompletingRebalance, ctx);
        self.log_step(
            ctx,
            format!(
                "Stabilized group {} generation {} with {} members",
                self.id,
                self.generation,
                self.members.len()
            ),
            &format!(
                "has {} in generation {}",
                text::format_count(self.members.len(), "member"),
                self.generation
            ),
        );

        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let reply = self.join_reply(&id);
            self.answer_join(&id, reply, ctx);
            self.renew_session(&id, ctx);
            if let Some(member) = self.members.get_mut(&id) {
                member.is_new = false;
            }
            self.pending_sync.insert(id);
        }

        let timer = Timer::Sync { group: self.id.clone(), generation: self.generation };
        let deadline = ctx.now.mono_ms + self.rebalance_timeout_ms();
        ctx.timers.replace(&mut self.wait_entry, deadline, timer);
    }

    /// Keeps the leader when it has joined, or takes the first member that has.
    fn elect_joined_leader(&mut self) -> bool {
        let joined = |m: &Member| m.awaiting_join.is_some();
        let Some(leader) = &self.leader else {
            return false;
        };
        if self.members.get(leader).is_some_and(joined) {
            return true;
        }

        match self.members.values().find(|m| joined(m)) {
            Some(member) => {
                self.leader = Some(member.id.clone());
                true
            }
            None => false,
        }
    }

    /// The topics that the members of a consumer group subscribe to; `None` when it can't be
    /// known.
    fn topics_of_members(&self) -> Option<HashSet<String>> {
        if self.protocol_type.as_deref() != Some(CONSUMER) {
            return None;
        }
        let mut topics = HashSet::new();
        for member in self.members.values() {
            let metadata = member.metadata(self.protocol.as_deref()?);
            read_subscribed_topics(&metadata, &mut topics).ok()?;
        }
        Some(topics)
    }

    /// After a load: what the topics of the group's members are.
    pub(crate) fn refresh_subscribed_topics(&mut self) {
        self.subscribed_topics = self.topics_of_members();
    }

    /// The member has gone: the others rebalance.
    pub(crate) fn remove_and_rebalance(&mut self, id: &str, why: &str, ctx: &mut GroupContext) {
        self.answer_join(id, JoinReply::error("", ErrorCode::UNKNOWN_MEMBER_ID), ctx);
        self.answer_sync(id, SyncReply::error(ErrorCode::UNKNOWN_MEMBER_ID), ctx);
        self.remove(id);

        match self.state {
            GroupState::Stable | GroupState::CompletingRebalance => {
                self.maybe_prepare_rebalance(why, ctx)
            }
            GroupState::PreparingRebalance => {
                let what = format!("lost a member during its rebalance: {why}");
                self.log_step(ctx, why.to_owned(), &what);
                self.try_complete_join(ctx);
            }
            GroupState::Empty | GroupState::Dead => {}
        }
    }

    pub(crate) fn remove_pending(&mut self, id: &str, ctx: &mut GroupContext) {
        if self.pending.remove(id) {
            self.try_complete_join(ctx);
        }
    }

    /// `member app-1 at 10.0.0.7`
    fn describe_member(&self, id: &str) -> String {
        let host = self.members.get(id).map(|member| member.client_host.trim_start_matches('/'));
        let at = host.map_or_else(String::new, |host| format!(" at {}", text::format_name(host)));
        format!("member {}{at}", text::format_name(id))
    }

    pub(crate) fn describe_members(&self, ids: &[Arc<str>]) -> String {
        let named = ids.iter().take(MAX_NAMED_MEMBERS);
        let names: Vec<String> = named.map(|id| self.describe_member(id)).collect();
        text::format_list(&names, ids.len())
    }

    /// Reason for a rebalance: the action of a member, and the reason that its client has sent (KIP-800).
    pub(crate) fn rebalance_reason(&self, id: &str, what: &str, reason: Option<&str>) -> String {
        let member = self.describe_member(id);
        match reason.filter(|reason| !reason.is_empty()) {
            Some(reason) => {
                format!("{member} {what} (its reason: \"{}\")", text::format_name(reason))
            }
            None => format!("{member} {what}"),
        }
    }
}

/// The topics of a `ConsumerProtocolSubscription` of any version: they come first.
fn read_subscribed_topics(metadata: &[u8], topics: &mut HashSet<String>) -> Result<(), ReadError> {
    let mut r = Reader::new(metadata);
    r.i16()?;
    let count = r.i32()?;
    for _ in 0..count {
        let len = r.i16()?;
        let len = usize::try_from(len).map_err(|_| ReadError::BadLength(len.into()))?;
        topics.insert(proto::buf::repair_utf8(r.take(len)?));
    }
    Ok(())
}
