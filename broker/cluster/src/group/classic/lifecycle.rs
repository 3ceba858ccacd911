//! A classic group outside of rebalances: its load, its appends, leaving members, and the checks of commits.

use std::sync::Arc;

use proto::kafka::error::ErrorCode;

use super::member::Member;
use super::state::{ClassicGroup, GroupAppend, GroupState};
use crate::group::context::GroupContext;
use crate::group::effect::{
    AppendId, CommitRequest, Identity, JoinReply, StoredGroup, StoredMember, SyncReply,
};

impl ClassicGroup {
    pub(crate) fn on_metadata_stored(
        &mut self,
        id: AppendId,
        result: Result<(), ErrorCode>,
        ctx: &mut GroupContext,
    ) {
        match self.appends.remove(&id) {
            None | Some(GroupAppend::Empty) => {}
            Some(GroupAppend::Assignment { generation, assignments }) => {
                self.on_assignment_stored(generation, assignments, result, ctx);
            }
            Some(GroupAppend::StaticMember {
                old_member_id,
                new_member_id,
                old_leader,
                skip_assignment,
            }) => {
                let then = (old_member_id, new_member_id, old_leader, skip_assignment);
                self.on_static_member_stored(then, result, ctx);
            }
        }
    }

    pub(crate) fn on_loaded(&mut self, ctx: &mut GroupContext) {
        self.refresh_subscribed_topics();
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in &ids {
            self.renew_session(id, ctx);
        }
        if ids.len() > ctx.config.group_max_size {
            self.prepare_rebalance("the group is larger than group.max.size allows", ctx);
        }
    }

    pub(crate) fn on_unloaded(&mut self, ctx: &mut GroupContext) {
        self.transition(GroupState::Dead, ctx);
        let ids: Vec<Arc<str>> = self.members.keys().cloned().collect();
        for id in ids {
            let reply = JoinReply::error(&id, ErrorCode::NOT_COORDINATOR);
            self.answer_join(&id, reply, ctx);
            self.answer_sync(&id, SyncReply::error(ErrorCode::NOT_COORDINATOR), ctx);
        }
    }

    pub(crate) fn leave(
        &mut self,
        who: &Identity,
        reason: Option<&str>,
        ctx: &mut GroupContext,
    ) -> ErrorCode {
        let instance = who.group_instance_id.as_deref();
        // Administrators remove a static member by its instance id alone.
        let id: Arc<str> = if who.member_id.is_empty() {
            match instance.and_then(|i| self.static_members.get(i)) {
                Some(id) => id.clone(),
                None => return ErrorCode::UNKNOWN_MEMBER_ID,
            }
        } else if self.pending.contains(who.member_id.as_str()) {
            self.remove_pending(&who.member_id, ctx);
            return ErrorCode::NONE;
        } else {
            if let Err(error) = self.check_member(&who.member_id, instance) {
                return error;
            }
            who.member_id.as_str().into()
        };
        let why = self.rebalance_reason(&id, "left", reason);
        self.remove_and_rebalance(&id, &why, ctx);
        ErrorCode::NONE
    }

    /// Checks the sender of a commit. A member's commit also renews its session.
    pub(crate) fn admit_commit(
        &mut self,
        request: &CommitRequest,
        ctx: &mut GroupContext,
    ) -> Result<(), ErrorCode> {
        self.check_committer(request)?;
        match self.state {
            // a producer answers for its consumer, whose generation is checked
            _ if request.producer.is_some() => {}
            GroupState::Empty => {}
            // A member keeps its partitions until it joins again, and learns of the rebalance from a heartbeat.
            GroupState::Stable | GroupState::PreparingRebalance => {
                self.renew_session(&request.member.member_id, ctx)
            }
            // The member knows the new generation, but does not have its partitions yet.
            GroupState::CompletingRebalance => return Err(ErrorCode::REBALANCE_IN_PROGRESS),
            GroupState::Dead => return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        }
        Ok(())
    }

    fn check_committer(&self, request: &CommitRequest) -> Result<(), ErrorCode> {
        let member = &request.member;
        if self.state == GroupState::Dead {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }

        // Tools, and consumers that choose their own partitions, commit without a generation.
        if request.generation < 0 && self.state == GroupState::Empty {
            return Ok(());
        }

        let is_member = request.generation >= 0
            || !member.member_id.is_empty()
            || member.group_instance_id.is_some();
        if is_member {
            self.check_member(&member.member_id, member.group_instance_id.as_deref())?;
            if request.generation != self.generation {
                return Err(ErrorCode::ILLEGAL_GENERATION);
            }
            return Ok(());
        }

        // older versions of TxnOffsetCommit name no member
        if self.state == GroupState::Empty || request.producer.is_some() {
            Ok(())
        } else {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
        }
    }
}

pub(crate) fn restore(id: Arc<str>, partition: i32, stored: StoredGroup) -> ClassicGroup {
    let mut group = ClassicGroup::new(id, partition, 0);
    group.state = if stored.members.is_empty() { GroupState::Empty } else { GroupState::Stable };
    group.state_since_ms =
        (stored.current_state_timestamp >= 0).then_some(stored.current_state_timestamp);
    group.generation = stored.generation;
    group.protocol_type = (!stored.protocol_type.is_empty()).then_some(stored.protocol_type);
    group.protocol = stored.protocol.clone();
    for member in stored.members {
        group.add(restore_member(member, stored.protocol.as_ref()));
    }

    group.leader = stored.leader;
    group
}

fn restore_member(stored: StoredMember, protocol: Option<&Arc<str>>) -> Member {
    Member {
        id: stored.member_id,
        group_instance_id: stored.group_instance_id,
        client_id: stored.client_id,
        client_host: stored.client_host,
        rebalance_timeout_ms: stored.rebalance_timeout_ms,
        session_timeout_ms: stored.session_timeout_ms,
        protocols: protocol.map(|p| (p.clone(), stored.subscription)).into_iter().collect(),
        assignment: stored.assignment,
        awaiting_join: None,
        awaiting_sync: None,
        is_new: false,
        deadline_ms: 0,
        timer_at_ms: None,
    }
}
