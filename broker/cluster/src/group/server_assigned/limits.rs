//! Limits on the size of a group's record, and on the memory of members. A request past one changes nothing.
//!
//! The limits refuse members that join. Running members have further room, and new topics never end them.

use std::sync::Arc;

use broker_storage::limits::Limit;
use broker_storage::metadata::ClusterImage;
use proto::kafka::ErrorCode;

use super::member::{MEMBER_BYTES, Member, PARTITION_BYTES, TOPIC_BYTES};
use super::requests::{HeartbeatRequest, JOIN_EPOCH, Refusal};
use super::state::ServerAssignedGroup;
use super::stored::record_bytes;
use crate::group::context::GroupContext;
use crate::group::coordinator::{GroupCoordinator, MEMBERS_MAX};
use crate::group::effect::GroupKind;
use crate::group::state::Group;

/// A group pauses for eight seconds after a record of this size. A longer pause would let requests time out.
pub(super) const MAX_RECORD_BYTES: usize = 8 << 20;
/// The size to which running members may let the record grow.
const MAX_GROWN_RECORD_BYTES: usize = 2 * MAX_RECORD_BYTES;
/// The longest text of a record.
const MAX_ID_BYTES: usize = i16::MAX as usize;
/// Upper bounds of the bytes that the record needs, in addition to texts.
const STORED_MEMBER_BYTES: usize = 128;
const STORED_TOPIC_BYTES: usize = 64;
const STORED_PARTITION_BYTES: usize = 16;
const STORED_RANGE_BYTES: usize = 8;

impl HeartbeatRequest {
    /// The topics that the request names or matches, and that the member does not have.
    fn added_topics(&self, member: Option<&Member>) -> impl Iterator<Item = &Arc<str>> {
        let matched = self.pattern.iter().flat_map(|pattern| &pattern.topics);
        let all = self.topics.iter().flatten().chain(matched);
        all.filter(move |name| member.is_none_or(|one| !one.subscribes_to(name)))
    }

    /// Bytes by which the member's texts grow, without its topics.
    fn added_text_bytes(&self, member: Option<&Member>) -> usize {
        let before = member.map_or([0; 5], |one| {
            let [instance_id, rack] =
                [&one.instance_id, &one.rack].map(|text| text.as_deref().map_or(0, str::len));
            [one.id.len(), one.client_id.len(), one.pattern.len(), instance_id, rack]
        });
        let [instance_id, rack] =
            [&self.instance_id, &self.rack].map(|text| text.as_deref().map_or(0, str::len));
        let pattern = self.pattern.as_ref().map_or(0, |pattern| pattern.text.len());
        let after = [self.member_id.len(), self.client_id.len(), pattern, instance_id, rack];
        after.into_iter().zip(before).map(|(after, before)| after.saturating_sub(before)).sum()
    }
}

impl ServerAssignedGroup {
    /// Replaces the estimate of the record's size, which does not fall when members leave.
    pub(super) fn measure_record(&mut self, metadata: &ClusterImage) {
        let change = self.writes.last_change;
        let bytes = match self.writes.measured {
            Some((measured, bytes)) if measured == change => bytes,
            _ => self.id.len() + record_bytes(&self.to_stored(metadata).0),
        };
        self.writes.measured = Some((change, bytes));
        self.writes.record_bytes = bytes;
    }

    /// Refuses a member or a subscription with which the record would be too large. `extra_bytes` are not in `request`.
    pub(super) fn reserve_record(
        &mut self,
        request: &HeartbeatRequest,
        extra_bytes: usize,
        ctx: &GroupContext,
    ) -> Result<(), Refusal> {
        let metadata = &*ctx.topics;
        if request.member_id.len() > MAX_ID_BYTES {
            return Err(ErrorCode::INVALID_REQUEST.into());
        }

        let predecessor = || self.static_member(request.instance_id.as_deref()?);
        let member = self.members.get(request.member_id.as_str()).or_else(predecessor);
        let mut growth = extra_bytes + request.added_text_bytes(member);
        growth += member.map_or(STORED_MEMBER_BYTES, |_| 0);

        for name in request.added_topics(member) {
            let partitions = metadata.topic(name).map_or(0, |topic| topic.partitions.len());
            let gets_partitions = self.kind == GroupKind::Share || partitions > self.members.len();
            let is_new = !self.subscribes_to(name);
            growth += STORED_RANGE_BYTES + if is_new { name.len() + 2 } else { 0 };
            if partitions > 0 && is_new {
                growth += name.len() + STORED_TOPIC_BYTES + partitions * STORED_PARTITION_BYTES;
            } else if partitions > 0 && gets_partitions {
                growth += name.len() + STORED_TOPIC_BYTES + STORED_PARTITION_BYTES;
            }
        }

        let limit = if member.is_some() { MAX_GROWN_RECORD_BYTES } else { MAX_RECORD_BYTES };
        let is_too_large = |group: &Self| growth > 0 && group.writes.record_bytes + growth > limit;
        if is_too_large(self) {
            self.measure_record(metadata);
        }

        if is_too_large(self) {
            let limit = Limit::GroupRecordBytes(limit);
            ctx.report_limit(limit, &self.id);
            return Err(limit.to_refusal(ErrorCode::GROUP_MAX_SIZE_REACHED));
        }

        self.writes.record_bytes += growth;
        Ok(())
    }
}

impl GroupCoordinator {
    /// Returns the heartbeat without the topics that are new in the member's unchanged pattern, if a limit has refused it.
    pub(super) fn leave_out_new_matches(
        &mut self,
        request: &HeartbeatRequest,
        refusal: &Refusal,
    ) -> Option<HeartbeatRequest> {
        if refusal.code != ErrorCode::GROUP_MAX_SIZE_REACHED {
            return None;
        }

        let why = refusal.message.as_ref()?;
        let group = self.groups.get(request.group_id.as_str())?.server_assigned()?;
        let member = group.members.get(request.member_id.as_str())?;
        let mut smaller = request.clone();
        let pattern = smaller.pattern.as_mut().filter(|one| one.text == member.pattern)?;
        pattern.topics.retain(|name| member.subscribes_to(name));

        let what = format!("gives {} no further topics of its pattern", member.label());
        self.ctx.log_step(&group.id, format!("{what}. {why}"), &what);
        Some(smaller)
    }

    /// Counts the memory of a new member, or of a member's further topics and longer texts.
    pub(super) fn reserve_memory(&mut self, request: &HeartbeatRequest) -> Result<(), Refusal> {
        let group = self.groups.get(request.group_id.as_str()).and_then(Group::server_assigned);
        let member = group.and_then(|group| group.members.get(request.member_id.as_str()));
        if member.is_none() && request.epoch != JOIN_EPOCH {
            return Ok(());
        }

        let topic_bytes = |name: &Arc<str>| {
            let partitions = self.ctx.topics.topic(name).map_or(0, |topic| topic.partitions.len());
            name.len() + TOPIC_BYTES + partitions * PARTITION_BYTES
        };
        let size = member.map_or(MEMBER_BYTES + request.group_id.len(), |_| 0)
            + request.added_text_bytes(member)
            + request.added_topics(member).map(topic_bytes).sum::<usize>();
        let is_member = member.is_some();
        if size == 0 || self.reserve(size, is_member) {
            return Ok(());
        }

        let limit = Limit::MemberBytes(MEMBERS_MAX);
        self.ctx.report_limit(limit, &request.group_id);
        Err(limit.to_refusal(ErrorCode::GROUP_MAX_SIZE_REACHED))
    }
}
