//! The requests of consumer groups and share groups at the coordinator. Part of its machine.

use std::sync::Arc;

use broker_storage::metadata::ClusterImage;
use proto::kafka::ErrorCode;

use super::requests::{HeartbeatRequest, JOIN_EPOCH, Refusal, other_kind, unknown_member};
use super::state::ServerAssignedGroup;
use crate::group::coordinator::GroupCoordinator;
use crate::group::effect::{GroupKind, Now, Reply, Token};
use crate::group::state::{Group, Membership};

impl GroupCoordinator {
    /// Sets the topics that groups assign. The next heartbeat of a group changes its targets.
    pub fn set_topics(&mut self, metadata: &Arc<ClusterImage>) {
        if metadata.generation > self.ctx.topics.generation {
            let before = std::mem::replace(&mut self.ctx.topics, metadata.clone());
            for group in self.groups.values_mut() {
                group.start_new_partitions(&before, &mut self.ctx);
            }
        }
    }

    /// ConsumerGroupHeartbeat and ShareGroupHeartbeat.
    pub fn group_heartbeat(&mut self, now: Now, token: Token, request: &HeartbeatRequest) {
        self.ctx.now = now;
        let result = self.try_heartbeat(token, request).or_else(|refusal| {
            match self.leave_out_new_matches(request, &refusal) {
                Some(smaller) => self.try_heartbeat(token, &smaller),
                None => Err(refusal),
            }
        });
        if let Err(refusal) = result {
            self.ctx.reply(token, Reply::Heartbeat(Err(refusal)));
        }
    }

    fn try_heartbeat(&mut self, token: Token, request: &HeartbeatRequest) -> Result<(), Refusal> {
        let group_id = request.group_id.as_str();
        let partition = self.check_group(group_id, false)?;
        if self.ctx.topics.generation == 0 {
            return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS.into());
        }

        self.reserve_memory(request)?;
        let ctx = &mut self.ctx;
        let mut group = self.groups.get_mut(group_id);
        let running = group.as_deref_mut().and_then(Group::server_assigned_mut);
        let running = running.filter(|group| group.kind == request.kind);
        if request.epoch != JOIN_EPOCH {
            // GROUP_ID_NOT_FOUND would end librdkafka's consumer. With this error it joins again.
            let unknown = || unknown_member(group_id, &request.member_id);
            return running.ok_or_else(unknown)?.heartbeat(token, request, ctx);
        }

        let is_first = running
            .as_ref()
            .is_none_or(|group| group.members.values().all(|one| one.classic.is_some()));
        if is_first && let Some(why) = &request.cluster_refusal {
            return Err(Refusal::new(ErrorCode::UNSUPPORTED_VERSION, why));
        }
        if let Some(running) = running {
            return running.heartbeat(token, request, ctx);
        }

        let Some(group) = group else {
            let id: Arc<str> = group_id.into();
            let mut created = ServerAssignedGroup::new(id.clone(), partition, request.kind, 0);
            created.heartbeat(token, request, ctx)?;
            let group =
                Group::with_members(id.clone(), partition, Membership::ServerAssigned(created));
            self.groups.insert(id, group);
            return Ok(());
        };

        let classic = if request.kind == GroupKind::Consumer { group.classic_mut() } else { None };
        let classic = classic.ok_or_else(|| other_kind(group_id, request.kind))?;
        let mut converted = ServerAssignedGroup::upgrade(classic, ctx)
            .inspect_err(|refusal| classic.warn_of_refusal(refusal, ctx))?;

        // A refused heartbeat changes nothing, so the group then stays classic.
        converted.heartbeat(token, request, ctx)?;
        converted.replace(classic, ctx);
        group.membership = Membership::ServerAssigned(converted);
        Ok(())
    }

    /// The member's pattern, if its topics may have changed. The caller resolves it, and adds it to the next heartbeat.
    pub fn stale_pattern(&self, now: Now, group_id: &str, member_id: &str) -> Option<Arc<str>> {
        let member = self.groups.get(group_id)?.server_assigned()?.members.get(member_id)?;
        let is_stale = member.session.pattern_generation != self.ctx.topics.generation
            || member.session.pattern_expires_ms <= now.mono_ms;
        (is_stale && !member.pattern.is_empty()).then(|| member.pattern.clone())
    }

    /// Checks the member that an OffsetFetch names. Only consumer groups do so.
    pub fn check_offset_reader(
        &self,
        group_id: &str,
        member_id: &str,
        epoch: i32,
    ) -> Result<(), ErrorCode> {
        let group = self.groups.get(group_id).and_then(Group::server_assigned);
        let Some(group) = group.filter(|group| group.kind == GroupKind::Consumer) else {
            return Ok(());
        };
        match group.members.get(member_id) {
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(member) if member.epoch == epoch => Ok(()),
            Some(member) if member.classic.is_some() => Err(ErrorCode::ILLEGAL_GENERATION),
            Some(_) => Err(ErrorCode::STALE_MEMBER_EPOCH),
        }
    }

    /// Creates an empty share group, unless the id is taken. Its record precedes the caller's appends in the log.
    pub fn create_share_group(&mut self, group_id: &str, partition: i32) {
        if self.groups.contains_key(group_id) {
            return;
        }
        let id: Arc<str> = group_id.into();
        let mut created = ServerAssignedGroup::new(id.clone(), partition, GroupKind::Share, 0);
        created.writes.note_change();
        created.write_changes(&mut self.ctx);
        let group = Group::with_members(id.clone(), partition, Membership::ServerAssigned(created));
        self.groups.insert(id, group);
    }
}
