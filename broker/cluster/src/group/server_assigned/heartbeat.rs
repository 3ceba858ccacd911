//! A heartbeat in its group: a member joins, stays or leaves (Java: `GroupMetadataManager.consumerGroupHeartbeat`,
//! `shareGroupHeartbeat`).

use std::sync::Arc;

use proto::kafka::ErrorCode;

use super::member::Member;
use super::requests::{
    AWAY_EPOCH, HeartbeatReply, HeartbeatRequest, JOIN_EPOCH, LEAVE_EPOCH, Partitions, Pattern,
    Refusal, TopicNames,
};
use super::state::ServerAssignedGroup;
use super::stored::to_shared_str;
use super::topics::TopicSets;
use crate::group::context::GroupContext;
use crate::group::effect::{GroupKind, Reply, Token};

/// Time after which a pattern is resolved again without a change of the metadata. ACLs may have changed.
const PATTERN_REFRESH_MS: u64 = 30_000;

impl ServerAssignedGroup {
    pub(super) fn heartbeat(
        &mut self,
        token: Token,
        request: &HeartbeatRequest,
        ctx: &mut GroupContext,
    ) -> Result<(), Refusal> {
        let reply = match request.epoch {
            LEAVE_EPOCH | AWAY_EPOCH => self.leave(request, ctx)?,
            _ => self.stay(request, ctx)?,
        };
        self.reply_when_stored(&request.member_id, token, Reply::Heartbeat(Ok(reply)), ctx);
        Ok(())
    }

    fn leave(
        &mut self,
        request: &HeartbeatRequest,
        ctx: &mut GroupContext,
    ) -> Result<HeartbeatReply, Refusal> {
        let id = request.member_id.as_str();
        self.sender(id, request.instance_id.as_deref())?;
        match self.members.get_mut(id) {
            // A static member that restarts keeps its target, so the others do not rebalance.
            Some(member) if request.epoch == AWAY_EPOCH => {
                member.epoch = AWAY_EPOCH;
                member.revoke_surplus();
                member.release_revoked(&mut self.owners);
                member.session.rebalance_deadline_ms = None;
                member.renew_session(&self.id, ctx);
                self.note_change_of(id);
            }
            _ => self.remove(id, "left", ctx),
        }
        Ok(HeartbeatReply { epoch: request.epoch, assignment: None, awaits_partitions: false })
    }

    fn stay(
        &mut self,
        request: &HeartbeatRequest,
        ctx: &mut GroupContext,
    ) -> Result<HeartbeatReply, Refusal> {
        let id = request.member_id.as_str();
        let instance_id = request.instance_id.as_deref();
        // A fenced member joins again with its former id, so a join has no epoch to compare.
        if request.epoch == JOIN_EPOCH {
            self.check_instance_is_free(id, instance_id)?;
            self.check_size(id, instance_id, ctx)?;
        } else {
            check_epoch(self.sender(id, instance_id)?, request)?;
        }

        // The last check precedes the first change: a refused heartbeat leaves the members as they were.
        self.reserve_record(request, 0, ctx)?;
        let is_new = request.epoch == JOIN_EPOCH && self.admit(id, instance_id, ctx);
        let unknown = || Refusal::from(ErrorCode::UNKNOWN_MEMBER_ID);
        let member = self.members.get_mut(id).ok_or_else(unknown)?;
        let (is_changed, reason) = member.update(request, &mut self.topic_sets, ctx);

        // Only changes that the assignor sees need new targets.
        if let Some(what) = if is_new { Some("joined") } else { reason } {
            let why = format!("{} {what}", member.label());
            self.raise_epoch(&why, ctx);
        }

        let has_moved = self.reconcile(id, request.owned.as_ref(), ctx);
        if is_changed {
            self.note_change_of(id);
        }

        let member = self.members.get_mut(id).ok_or_else(unknown)?;
        // If this reply is lost, the member retries with the epoch of this request.
        if has_moved && member.epoch != request.epoch {
            member.previous_epoch = request.epoch;
        }

        // Each revocation gets the whole rebalance timeout.
        if has_moved || member.revoking.is_empty() {
            member.session.rebalance_deadline_ms = None;
        }

        // Other members wait for these partitions, so heartbeats alone must not keep this one in the group.
        if !member.revoking.is_empty() {
            member.await_step(ctx);
        }

        member.renew_session(&self.id, ctx);
        let is_unsent = std::mem::take(&mut member.session.needs_assignment);
        // A client sends a full request after an error, and a former epoch after a lost reply.
        let is_sent = has_moved || is_unsent || request.is_full || member.epoch != request.epoch;
        let may_get_more = self.is_assignment_deferred || !member.is_reconciled(self.epoch);
        Ok(HeartbeatReply {
            epoch: member.epoch,
            assignment: is_sent.then(|| member.assigned.keys().copied().collect()),
            awaits_partitions: member.revoking.is_empty() && may_get_more,
        })
    }

    /// Brings the targets up to date, and moves the member towards its own. Returns whether the member has changed.
    pub(super) fn reconcile(
        &mut self,
        id: &str,
        owned: Option<&Partitions>,
        ctx: &mut GroupContext,
    ) -> bool {
        self.trim_target(id, ctx);
        self.update_targets(ctx);
        debug_assert_eq!(self.target_epoch, self.epoch, "a member moves to a current target");
        let has_moved = self.members.get_mut(id).is_some_and(|member| match self.kind {
            GroupKind::Share => member.take_target(self.epoch),
            _ => member.reconcile(self.epoch, owned, &mut self.owners),
        });
        if has_moved {
            self.note_change_of(id);
            self.log_if_stable(ctx);
        }
        has_moved
    }

    /// Lets the owner itself join again: the reply to its first heartbeat may have been lost.
    fn check_instance_is_free(&self, id: &str, instance_id: Option<&str>) -> Result<(), Refusal> {
        let Some(instance_id) = instance_id else {
            return Ok(());
        };

        match self.static_member(instance_id) {
            Some(owner) if *owner.id != *id && !owner.is_away() && owner.classic.is_none() => {
                Err(Refusal::new(
                    ErrorCode::UNRELEASED_INSTANCE_ID,
                    format!(
                        "Static member {id} cannot join: member {} has the instance id {instance_id}.",
                        owner.id
                    ),
                ))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check_size(
        &self,
        id: &str,
        instance_id: Option<&str>,
        ctx: &GroupContext,
    ) -> Result<(), Refusal> {
        let (limit, kind) = match self.kind {
            GroupKind::Share => (ctx.config.group_share_max_size, "share"),
            _ => (ctx.config.group_consumer_max_size, "consumer"),
        };
        let is_known = self.members.contains_key(id)
            || instance_id.is_some_and(|one| self.static_members.contains_key(one));
        if is_known || self.members.len() < limit {
            return Ok(());
        }

        let message = format!(
            "The {kind} group has reached its maximum capacity of {limit} members (group.{kind}.max.size)."
        );
        Err(Refusal::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
    }

    /// Makes sure that the group has the member. A static member takes the place and the partitions of its predecessor.
    /// Returns whether the group has grown.
    pub(super) fn admit(
        &mut self,
        id: &str,
        instance_id: Option<&str>,
        ctx: &mut GroupContext,
    ) -> bool {
        match self.members.get(id) {
            Some(known) if instance_id.is_none() || known.instance_id.as_deref() == instance_id => {
                return false;
            }
            Some(_) => self.remove(id, "joined again with another instance id", ctx),
            None => {}
        }

        let predecessor = instance_id.and_then(|one| self.static_members.get(one)).cloned();
        let predecessor = predecessor.and_then(|former| self.take(&former, ctx));
        let is_new = predecessor.is_none();
        let mut member = predecessor.unwrap_or_default();
        member.id = id.into();
        member.instance_id = instance_id.map(Arc::from);
        member.epoch = JOIN_EPOCH;
        member.previous_epoch = JOIN_EPOCH;
        self.insert(member);
        self.note_change_of(id);
        is_new
    }
}

/// Accepts the previous epoch if the member owns nothing outside its assignment: the reply may have been lost.
fn check_epoch(member: &Member, request: &HeartbeatRequest) -> Result<(), Refusal> {
    let owns_only_assigned = match &request.owned {
        Some(owned) => owned.iter().all(|one| member.assigned.contains_key(one)),
        None => request.kind == GroupKind::Share,
    };
    let is_retry = request.epoch == member.previous_epoch
        && request.epoch < member.epoch
        && owns_only_assigned;
    if member.classic.is_none() && (request.epoch == member.epoch || is_retry) {
        return Ok(());
    }

    let message = format!(
        "The member has epoch {}, and the group coordinator has {} for it. The member must abandon all its partitions and rejoin.",
        request.epoch, member.epoch
    );
    Err(Refusal::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Returns whether the value has changed.
pub(super) fn set_if_given<T: PartialEq>(field: &mut T, value: Option<T>) -> bool {
    let value = value.filter(|value| value != field);
    value.map(|value| *field = value).is_some()
}

impl Member {
    /// Takes over the fields of a heartbeat. Returns whether any has changed, and the reason for a rebalance.
    fn update(
        &mut self,
        request: &HeartbeatRequest,
        sets: &mut TopicSets,
        ctx: &GroupContext,
    ) -> (bool, Option<&'static str>) {
        let mut is_changed = self.classic.take().is_some();
        for (field, value) in [
            (&mut self.client_id, &request.client_id),
            (&mut self.client_host, &request.client_host),
        ] {
            is_changed |= set_if_given(field, (**field != **value).then(|| to_shared_str(value)));
        }

        is_changed |= set_if_given(
            &mut self.rack,
            request.rack.as_ref().map(|rack| Some(to_shared_str(rack))),
        );
        is_changed |= set_if_given(&mut self.session_timeout_ms, Some(request.session_timeout_ms));
        is_changed |= set_if_given(&mut self.rebalance_timeout_ms, request.rebalance_timeout_ms);

        // A first heartbeat has the whole subscription. The member's predecessor may have had another.
        let is_join = request.epoch == JOIN_EPOCH;
        let has_other_assignor = set_if_given(
            &mut self.assignor,
            (is_join || request.assignor.is_some()).then_some(request.assignor),
        );

        let no_topics = TopicNames::new();
        let no_pattern = Pattern::default();
        let named = self.named_topics.clone();
        let matched = self.matched_topics.clone();
        if let Some(topics) = request.topics.as_ref().or(is_join.then_some(&no_topics)) {
            self.named_topics = sets.share(topics);
        }

        if let Some(pattern) = request.pattern.as_ref().or(is_join.then_some(&no_pattern)) {
            is_changed |= set_if_given(&mut self.pattern, Some(pattern.text.clone()));
            self.matched_topics = sets.share(&pattern.topics);
            self.session.pattern_generation = pattern.generation;
            self.session.pattern_expires_ms = ctx.now.mono_ms + PATTERN_REFRESH_MS;
        }

        let has_other_sets = named != self.named_topics || matched != self.matched_topics;
        is_changed |= has_other_sets;
        let has_other_topics = has_other_sets
            && !named.union(&matched).eq(self.named_topics.union(&self.matched_topics));
        let reason = match (has_other_topics, has_other_assignor) {
            (true, _) => Some("subscribes to other topics"),
            (false, true) => Some("asks for another assignor"),
            (false, false) => None,
        };
        (is_changed || reason.is_some(), reason)
    }
}
