//! One group: its offsets, and its members. The offsets stay when the group changes its protocol.

use std::sync::Arc;

use bytes::Bytes;
use proto::kafka::error::ErrorCode;

use super::classic::{self, ClassicGroup, GroupState};
use super::context::GroupContext;
use super::effect::{GroupKind, GroupListing, Identity, JoinRequest, Record, StoredGroup, Token};
use super::offsets::Offsets;
use super::server_assigned::ServerAssignedGroup;

#[derive(Debug)]
pub(super) struct Group {
    pub(super) id: Arc<str>,
    /// of `__consumer_offsets`
    pub(super) partition: i32,
    pub(super) offsets: Offsets,
    pub(super) membership: Membership,
}

#[derive(Debug)]
pub(super) enum Membership {
    Classic(ClassicGroup),
    ServerAssigned(ServerAssignedGroup),
}

/// The rule by which a group's offsets expire (KIP-211).
pub(super) enum Retention {
    Forever,
    SinceCommit,
    /// since this time of day, or since the commit if that is later
    SinceEmpty(Option<i64>),
    /// since the commit, in topics that no member subscribes to
    UnlessSubscribed,
}

impl Group {
    /// An empty classic group.
    pub(super) fn new(id: Arc<str>, partition: i32, wall_ms: i64) -> Self {
        let members = ClassicGroup::new(id.clone(), partition, wall_ms);
        Self::with_members(id, partition, Membership::Classic(members))
    }

    pub(super) fn with_members(id: Arc<str>, partition: i32, membership: Membership) -> Self {
        Self { id, partition, offsets: Offsets::default(), membership }
    }

    pub(super) fn restore(
        id: Arc<str>,
        partition: i32,
        stored: StoredGroup,
        changes: &[Bytes],
    ) -> Self {
        let membership = match ServerAssignedGroup::restore(&id, partition, &stored, changes) {
            Some(group) => Membership::ServerAssigned(group),
            None => Membership::Classic(classic::restore(id.clone(), partition, stored)),
        };
        Self::with_members(id, partition, membership)
    }

    pub(super) fn classic_mut(&mut self) -> Option<&mut ClassicGroup> {
        match &mut self.membership {
            Membership::Classic(group) => Some(group),
            Membership::ServerAssigned(_) => None,
        }
    }

    pub(super) fn server_assigned(&self) -> Option<&ServerAssignedGroup> {
        match &self.membership {
            Membership::Classic(_) => None,
            Membership::ServerAssigned(group) => Some(group),
        }
    }

    pub(super) fn server_assigned_mut(&mut self) -> Option<&mut ServerAssignedGroup> {
        match &mut self.membership {
            Membership::Classic(_) => None,
            Membership::ServerAssigned(group) => Some(group),
        }
    }

    pub(super) fn kind(&self) -> GroupKind {
        self.server_assigned().map_or(GroupKind::Classic, ServerAssignedGroup::kind)
    }

    pub(super) fn protocol_type(&self) -> Arc<str> {
        match &self.membership {
            Membership::Classic(group) => group.protocol_type.clone().unwrap_or_default(),
            Membership::ServerAssigned(group) => group.protocol_type().into(),
        }
    }

    pub(super) fn has_members(&self) -> bool {
        match &self.membership {
            Membership::Classic(group) => group.state != GroupState::Empty,
            Membership::ServerAssigned(group) => group.member_count() > 0,
        }
    }

    pub(super) fn member_count(&self) -> usize {
        match &self.membership {
            Membership::Classic(group) => group.members.len(),
            Membership::ServerAssigned(group) => group.member_count(),
        }
    }

    /// Whether a member may read the topic. Members with an unreadable subscription may read any.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        match &self.membership {
            Membership::Classic(group) => {
                let topics = group.subscribed_topics.as_ref();
                self.has_members() && topics.is_none_or(|topics| topics.contains(topic))
            }
            Membership::ServerAssigned(group) => group.subscribes_to(topic),
        }
    }

    pub(super) fn retention(&self) -> Retention {
        match &self.membership {
            Membership::Classic(group) => match (&group.protocol_type, group.state) {
                (None, _) => Retention::SinceCommit,
                (Some(_), GroupState::Empty) => Retention::SinceEmpty(group.state_since_ms),
                (Some(_), GroupState::Stable) if group.subscribed_topics.is_some() => {
                    Retention::UnlessSubscribed
                }
                _ => Retention::Forever,
            },
            Membership::ServerAssigned(group) if group.kind() == GroupKind::Share => {
                Retention::Forever
            }
            Membership::ServerAssigned(_) if self.has_members() => Retention::UnlessSubscribed,
            Membership::ServerAssigned(group) => Retention::SinceEmpty(group.changed_at_ms()),
        }
    }

    /// Whether the group has no members and no offsets, and no request waits for it.
    pub(super) fn is_unused(&self) -> bool {
        let is_awaited = match &self.membership {
            Membership::Classic(group) => !group.pending.is_empty(),
            Membership::ServerAssigned(group) => !group.is_stored(),
        };
        !self.has_members() && self.offsets.is_empty() && !is_awaited
    }

    /// Bytes of its name, and of what its members have brought along.
    pub(super) fn held_bytes(&self) -> usize {
        match &self.membership {
            Membership::Classic(group) => group.held_bytes(),
            Membership::ServerAssigned(group) => group.held_bytes(),
        }
    }

    /// `None` for a client that is not a member.
    pub(super) fn bytes_held_by(&self, member_id: &str) -> Option<usize> {
        match &self.membership {
            Membership::Classic(group) => group.members.get(member_id).map(|m| m.held_bytes()),
            Membership::ServerAssigned(group) => group.bytes_held_by(member_id),
        }
    }

    pub(super) fn listing(&self) -> GroupListing {
        GroupListing {
            group_id: self.id.clone(),
            kind: self.kind(),
            protocol_type: self.protocol_type(),
            state: match &self.membership {
                Membership::Classic(group) => group.state.name(),
                Membership::ServerAssigned(group) => group.state_name(),
            },
        }
    }

    /// JoinGroup, in a group of any kind.
    pub(super) fn join(&mut self, token: Token, request: JoinRequest, ctx: &mut GroupContext) {
        self.downgrade_if_possible(ctx);
        if let Membership::ServerAssigned(group) = &mut self.membership {
            match group.vacate(ctx) {
                Some(classic) => self.membership = Membership::Classic(classic),
                None => return group.classic_join(token, &request, ctx),
            }
        }
        if let Some(group) = self.classic_mut() {
            group.join(token, request, ctx);
        }
    }

    /// Heartbeat, in a group of any kind.
    pub(super) fn classic_heartbeat(
        &mut self,
        member: &Identity,
        generation: i32,
        ctx: &mut GroupContext,
    ) -> ErrorCode {
        self.downgrade_if_possible(ctx);
        match &mut self.membership {
            Membership::Classic(group) => {
                let instance = member.group_instance_id.as_deref();
                group.heartbeat(&member.member_id, instance, generation, ctx)
            }
            Membership::ServerAssigned(group) => group.classic_heartbeat(member, generation, ctx),
        }
    }

    fn downgrade_if_possible(&mut self, ctx: &mut GroupContext) {
        if let Some(classic) = self.server_assigned_mut().and_then(|group| group.downgrade(ctx)) {
            self.membership = Membership::Classic(classic);
        }
    }

    pub(super) fn on_loaded(&mut self, ctx: &mut GroupContext) {
        match &mut self.membership {
            Membership::Classic(group) => group.on_loaded(ctx),
            Membership::ServerAssigned(group) => group.on_loaded(ctx),
        }
    }

    /// Answers all waiting requests with an error.
    pub(super) fn on_unloaded(&mut self, ctx: &mut GroupContext) {
        match &mut self.membership {
            Membership::Classic(group) => group.on_unloaded(ctx),
            Membership::ServerAssigned(group) => group.on_unloaded(ctx),
        }
        self.fail_commits(ctx);
    }

    /// Ends a group that its caller removes. Returns the tombstone of its record.
    pub(super) fn dissolve(&mut self, ctx: &mut GroupContext) -> Option<Record> {
        self.on_unloaded(ctx);
        // A classic group of generation 0 never wrote a record of itself.
        let has_record = self.classic_mut().is_none_or(|group| group.generation > 0);
        has_record.then(|| Record::Group { group: self.id.clone(), value: None })
    }
}
