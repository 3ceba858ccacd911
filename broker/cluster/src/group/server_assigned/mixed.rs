//! Classic members in a consumer group, and the conversion of a group in both directions (Java:
//! `GroupMetadataManager.classicGroupJoinToConsumerGroup`, `convertToConsumerGroup`, `convertToClassicGroup`).
//!
//! A classic member moves towards its target with each JoinGroup. Its generation is its epoch, and no member leads.

use std::collections::HashMap;
use std::sync::Arc;

use broker_storage::metadata::ClusterImage;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::Message;
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, PROTOCOL_TYPE, TopicPartition,
};
use proto::kafka::internal::{from_versioned_or_later, version_of};
use proto_runtime::format::text::format_name;

use super::heartbeat::set_if_given;
use super::limits::MAX_RECORD_BYTES;
use super::member::{Classic, Member};
use super::requests::{HeartbeatRequest, JOIN_EPOCH, Partition, Partitions, Refusal, TopicNames};
use super::state::ServerAssignedGroup;
use super::stored::to_shared_str;
use super::topics::TopicSets;
use crate::group::classic::{self, ClassicGroup, GroupState};
use crate::group::context::GroupContext;
use crate::group::effect::{
    GroupKind, Identity, JoinReply, JoinRequest, Reply, SyncReply, SyncRequest, Token,
};

/// Assignors whose data in an assignment only repeats assignments, so that their members work without it.
const STICKY_ASSIGNORS: [&str; 2] = ["cooperative-sticky", "sticky"];

/// A classic member's subscription, and its version as far as this broker knows it.
fn read_subscription(bytes: &Bytes) -> Option<(ConsumerProtocolSubscription, i16)> {
    let version = version_of(bytes).ok()?.min(ConsumerProtocolAssignment::VERSIONS.max);
    Some((from_versioned_or_later(bytes).ok()?, version))
}

fn to_partitions(topics: &[TopicPartition], metadata: &ClusterImage) -> Partitions {
    let each = topics.iter().flat_map(|named| {
        let topic = metadata.topic_id(&named.topic);
        named.partitions.iter().map(move |&index| Partition { topic, index })
    });
    each.filter(|partition| !partition.topic.is_zero()).collect()
}

impl ClassicGroup {
    /// Logs why the group is not converted, once in a generation. librdkafka does not show the message of the reply.
    pub(super) fn warn_of_refusal(&mut self, refusal: &Refusal, ctx: &mut GroupContext) {
        if refusal.code == ErrorCode::GROUP_ID_NOT_FOUND
            && self.warned_generation.replace(self.generation) != Some(self.generation)
        {
            let why = refusal.message.as_deref().unwrap_or_default();
            let assignor = format_name(self.protocol.as_deref().unwrap_or_default());
            let advice = "Stop all members before one starts with group.protocol=consumer";
            ctx.warn(&self.id, format!("{why} Its assignor is {assignor}. {advice}"));
        }
    }
}

impl ServerAssignedGroup {
    /// The consumer group that can take the place of a classic one. The classic group is not changed.
    ///
    /// Different from Java, which also converts a group during a rebalance. The coordinator then does not know which
    /// partitions the members own.
    pub(super) fn upgrade(classic: &ClassicGroup, ctx: &GroupContext) -> Result<Self, Refusal> {
        let mut group = Self::new(
            classic.id.clone(),
            classic.partition,
            GroupKind::Consumer,
            classic.generation,
        );
        if classic.state == GroupState::Empty {
            return Ok(group);
        }

        let refusal = |why: &str| {
            let message = format!(
                "Cannot upgrade classic group {} to consumer group because {why}.",
                classic.id
            );
            Refusal::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
        };

        if !ctx.config.migration_policy.allows_upgrade() {
            return Err(refusal("group.consumer.migration.policy does not allow it"));
        }
        if classic.protocol_type.as_deref() != Some(PROTOCOL_TYPE) {
            return Err(refusal("its members are not consumers"));
        }
        if classic.members.len() > ctx.config.group_consumer_max_size {
            return Err(refusal("it is larger than group.consumer.max.size"));
        }
        if classic.state != GroupState::Stable || !classic.appends.is_empty() {
            let message = format!("Classic group {} is upgraded after its rebalance.", classic.id);
            return Err(Refusal::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, message));
        }

        for member in classic.members.values() {
            let member = Member::upgrade(member, classic, &mut group.topic_sets, &ctx.topics);
            group.insert(member.map_err(refusal)?);
        }

        group.measure_record(&ctx.topics);
        if group.writes.record_bytes > MAX_RECORD_BYTES {
            return Err(refusal("its subscriptions are too large"));
        }

        group.note_change_of_all();
        Ok(group)
    }

    /// Completes an upgrade.
    pub(super) fn replace(&mut self, classic: &mut ClassicGroup, ctx: &mut GroupContext) {
        if !classic.members.is_empty() {
            let what = "changed from the classic protocol to the consumer protocol";
            ctx.log_step(&self.id, what.to_owned(), what);
        }
        classic.on_unloaded(ctx);
        self.start_sessions(ctx);
    }

    /// The empty classic group that takes the place of an empty consumer group.
    pub(crate) fn vacate(&mut self, ctx: &mut GroupContext) -> Option<ClassicGroup> {
        let is_vacant =
            self.kind == GroupKind::Consumer && self.members.is_empty() && self.is_stored();
        is_vacant.then(|| self.hand_over(self.epoch, ctx))
    }

    fn hand_over(&mut self, generation: i32, ctx: &mut GroupContext) -> ClassicGroup {
        self.on_unloaded(ctx);
        let mut group = ClassicGroup::new(self.id.clone(), self.partition, ctx.now.wall_ms);
        group.generation = generation;
        group.protocol_type = Some(PROTOCOL_TYPE.into());
        group
    }

    /// The classic group that takes the place of this one, if only classic members are left. It begins with a rebalance,
    /// which elects a leader.
    ///
    /// A classic group has one generation. So the conversion waits until the members have the same epoch, and no member
    /// loses its partitions for an illegal generation. A classic group also stores each member's subscription, so a group
    /// with large ones is not converted.
    pub(crate) fn downgrade(&mut self, ctx: &mut GroupContext) -> Option<ClassicGroup> {
        let generation = self.members.values().next()?.epoch;
        let is_ready = |one: &Member| one.classic.is_some() && one.epoch == generation;
        if !ctx.config.migration_policy.allows_downgrade()
            || !self.is_stored()
            || !self.members.values().all(is_ready)
            || self.measure_subscriptions(true) > MAX_RECORD_BYTES
        {
            return None;
        }

        let mut group = self.hand_over(generation, ctx);
        for (member, subscription) in self.encode_subscriptions() {
            group.add(member.downgrade(&subscription, &ctx.topics));
        }

        group.protocol = group.select_protocol();
        group.state = GroupState::Stable;
        group.on_loaded(ctx);
        group.maybe_prepare_rebalance("only members of the classic protocol are left", ctx);
        Some(group)
    }

    pub(crate) fn classic_join(
        &mut self,
        token: Token,
        request: &JoinRequest,
        ctx: &mut GroupContext,
    ) {
        if let Err(error) = self.try_classic_join(token, request, ctx) {
            ctx.reply_join(token, &request.member_id, error);
        }
    }

    fn try_classic_join(
        &mut self,
        token: Token,
        request: &JoinRequest,
        ctx: &mut GroupContext,
    ) -> Result<(), ErrorCode> {
        let (subscription, version) = self.check_classic_protocols(request, ctx)?;
        let instance_id = request.group_instance_id.as_deref();
        let id = match request.member_id.as_str() {
            "" => ctx.new_member_id(instance_id.unwrap_or(&request.client_id)),
            id if instance_id.is_some() || self.members.contains_key(id) => {
                self.classic_sender(id, instance_id)?;
                id.to_owned()
            }
            id => id.to_owned(),
        };

        self.check_size(&id, instance_id, ctx).map_err(|refusal| refusal.code)?;
        let topics: TopicNames = subscription.topics.iter().map(to_shared_str).collect();
        let as_heartbeat = HeartbeatRequest {
            instance_id: instance_id.map(Into::into),
            client_id: request.client_id.as_str().into(),
            rack: subscription.rack_id.clone(),
            topics: Some(topics.clone()),
            ..HeartbeatRequest::new(self.kind, Default::default(), id.as_str().into(), JOIN_EPOCH)
        };

        let known = self.members.get(id.as_str()).and_then(|one| one.classic.as_ref());
        let known_bytes: usize =
            known.iter().flat_map(|one| &one.protocols).map(|name| name.len() + 2).sum();
        let name_bytes: usize = request.protocols.iter().map(|(name, _)| name.len() + 2).sum();
        let reserved =
            self.reserve_record(&as_heartbeat, name_bytes.saturating_sub(known_bytes), ctx);
        reserved.map_err(|refusal| refusal.code)?;
        if request.member_id.is_empty() && request.require_known_member_id {
            ctx.reply_join(token, &id, ErrorCode::MEMBER_ID_REQUIRED);
            return Ok(());
        }

        let is_new = self.admit(&id, instance_id, ctx);
        let member = self.members.get_mut(id.as_str()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        member.client_id = request.client_id.as_str().into();
        member.client_host = request.client_host.as_str().into();
        member.rack = subscription.rack_id.as_ref().map(to_shared_str);
        member.session_timeout_ms = request.session_timeout_ms;
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;

        let protocols: Vec<Arc<str>> =
            request.protocols.iter().map(|(name, _)| name.clone()).collect();
        let protocol = protocols.first().cloned();
        member.classic = Some(Classic { protocols, version });
        member.assignor = None;

        let had_pattern = !member.matched_topics.is_empty();
        member.matched_topics = self.topic_sets.share(&TopicNames::new());
        member.pattern = Arc::default();
        let topics = self.topic_sets.share(&topics);
        if set_if_given(&mut member.named_topics, Some(topics)) || had_pattern || is_new {
            let what = if is_new {
                "joined with the classic protocol"
            } else {
                "subscribes to other topics"
            };
            let why = format!("{} {what}", member.label());
            self.raise_epoch(&why, ctx);
        }

        self.reconcile(&id, Some(&to_partitions(&subscription.owned_partitions, &ctx.topics)), ctx);
        self.note_change_of(&id);
        let member = self.members.get_mut(id.as_str()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        member.session.rebalance_deadline_ms = None;
        member.await_step(ctx);
        member.renew_session(&self.id, ctx);

        let reply = JoinReply {
            generation: member.epoch,
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol,
            ..JoinReply::error(&id, ErrorCode::NONE)
        };
        self.reply_when_stored(&id, token, Reply::Join(reply), ctx);
        Ok(())
    }

    /// The classic members need a common protocol, since the group may become classic again.
    fn check_classic_protocols(
        &self,
        request: &JoinRequest,
        ctx: &GroupContext,
    ) -> Result<(ConsumerProtocolSubscription, i16), ErrorCode> {
        let inconsistent = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
        if self.kind == GroupKind::Share {
            return Err(inconsistent);
        }

        // An empty group becomes classic as soon as its record is committed.
        if self.members.is_empty() || ctx.topics.generation == 0 {
            return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }

        let policy = ctx.config.migration_policy;
        let others = self.members.values().filter(|one| *one.id != *request.member_id);
        let others: Vec<&Classic> = others.filter_map(|one| one.classic.as_ref()).collect();
        let mut supporters: HashMap<&str, usize> = HashMap::new();
        for name in others.iter().flat_map(|classic| &classic.protocols) {
            *supporters.entry(name).or_default() += 1;
        }

        let is_common = |name: &str| supporters.get(name).copied().unwrap_or(0) == others.len();
        let is_accepted = (policy.allows_upgrade() || policy.allows_downgrade())
            && request.protocol_type == PROTOCOL_TYPE
            && request.protocols.iter().any(|(name, _)| is_common(name));
        if !is_accepted {
            return Err(inconsistent);
        }

        let first = request.protocols.first();
        first.and_then(|(_, bytes)| read_subscription(bytes)).ok_or(inconsistent)
    }

    fn classic_sender(
        &self,
        id: &str,
        instance_id: Option<&str>,
    ) -> Result<(&Member, &Classic), ErrorCode> {
        let member = self.sender(id, instance_id).map_err(|refusal| refusal.code)?;
        Ok((member, member.classic.as_ref().ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?))
    }

    pub(crate) fn classic_sync(
        &mut self,
        token: Token,
        request: &SyncRequest,
        ctx: &mut GroupContext,
    ) {
        let reply = match self.classic_assignment(request, &ctx.topics) {
            Ok(reply) => reply,
            Err(error) => return ctx.reply(token, Reply::Sync(SyncReply::error(error))),
        };
        if let Some(member) = self.members.get_mut(request.member_id.as_str()) {
            member.session.rebalance_deadline_ms = None;
            member.renew_session(&self.id, ctx);
        }
        self.reply_when_stored(&request.member_id, token, Reply::Sync(reply), ctx);
    }

    fn classic_assignment(
        &self,
        request: &SyncRequest,
        metadata: &ClusterImage,
    ) -> Result<SyncReply, ErrorCode> {
        let (member, classic) =
            self.classic_sender(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation != member.epoch {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }

        let protocol = match &request.protocol {
            Some(name) => classic.protocols.iter().find(|known| ***known == **name),
            None => classic.protocols.first(),
        };
        if protocol.is_none()
            || request.protocol_type.as_ref().is_some_and(|name| name != PROTOCOL_TYPE)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }

        // A member learns from this reply which partitions it has to give up.
        if member.epoch < self.epoch && member.revoking.is_empty() || metadata.generation == 0 {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }

        Ok(SyncReply {
            error: ErrorCode::NONE,
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol: protocol.cloned(),
            assignment: member.assignment_bytes(classic.version, metadata),
        })
    }

    /// Asks the member to join again if it can take a step.
    pub(crate) fn classic_heartbeat(
        &mut self,
        sender: &Identity,
        generation: i32,
        ctx: &mut GroupContext,
    ) -> ErrorCode {
        match self.classic_sender(&sender.member_id, sender.group_instance_id.as_deref()) {
            Ok((member, _)) if member.epoch == generation => {}
            Ok(_) => return ErrorCode::ILLEGAL_GENERATION,
            Err(error) => return error,
        }

        if ctx.topics.generation > 0 {
            self.update_targets(ctx);
            self.write_changes(ctx);
        }

        let Some(member) = self.members.get_mut(sender.member_id.as_str()) else {
            return ErrorCode::UNKNOWN_MEMBER_ID;
        };

        let must_join = member.epoch < self.epoch
            || !member.revoking.is_empty()
            || member.can_get_partitions(&self.owners);
        if must_join {
            member.await_step(ctx);
        }

        member.renew_session(&self.id, ctx);
        if must_join { ErrorCode::REBALANCE_IN_PROGRESS } else { ErrorCode::NONE }
    }

    /// LeaveGroup. Administrators remove members of both protocols with it.
    pub(crate) fn classic_leave(&mut self, who: &Identity, ctx: &mut GroupContext) -> ErrorCode {
        let member = match who.group_instance_id.as_deref() {
            _ if self.kind == GroupKind::Share => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(instance_id) if who.member_id.is_empty() => {
                self.static_member(instance_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
            }
            instance_id => self.sender(&who.member_id, instance_id).map_err(|refusal| refusal.code),
        };

        match member.map(|member| member.id.clone()) {
            Ok(id) => {
                self.remove(&id, "left", ctx);
                self.write_changes(ctx);
                ErrorCode::NONE
            }
            Err(error) => error,
        }
    }
}

impl Member {
    /// The error is the reason why the group cannot be converted.
    fn upgrade(
        member: &classic::member::Member,
        group: &ClassicGroup,
        sets: &mut TopicSets,
        metadata: &ClusterImage,
    ) -> Result<Self, &'static str> {
        const MALFORMED: &str = "a member's subscription or assignment is malformed";

        let protocol = group.protocol.as_deref().unwrap_or_default();
        let (subscription, version) =
            read_subscription(&member.metadata(protocol)).ok_or(MALFORMED)?;
        let assignment: ConsumerProtocolAssignment = if member.assignment.is_empty() {
            ConsumerProtocolAssignment::default()
        } else {
            from_versioned_or_later(&member.assignment).map_err(|_| MALFORMED)?
        };
        if assignment.user_data.is_some_and(|data| !data.is_empty())
            && !STICKY_ASSIGNORS.contains(&protocol)
        {
            return Err("its assignor sends data of its own");
        }

        if subscription
            .topics
            .iter()
            .any(|name| metadata.topic(name).is_some_and(|topic| topic.id.is_zero()))
        {
            return Err("one of its topics has no id");
        }

        let target = to_partitions(&assignment.assigned_partitions, metadata);
        // A cooperative member reads these until it has seen its assignment, and then joins again.
        let owned = to_partitions(&subscription.owned_partitions, metadata);
        let since = |partition: &Partition| (*partition, group.generation);
        Ok(Self {
            id: member.id.clone(),
            instance_id: member.group_instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rack: subscription.rack_id.as_ref().map(to_shared_str),
            session_timeout_ms: member.session_timeout_ms,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            named_topics: sets.share(&subscription.topics.iter().map(to_shared_str).collect()),
            matched_topics: sets.share(&TopicNames::new()),
            classic: Some(Classic {
                protocols: member.protocols.iter().map(|(name, _)| name.clone()).collect(),
                version,
            }),
            epoch: group.generation,
            previous_epoch: group.generation,
            assigned: target.iter().map(since).collect(),
            revoking: owned.difference(&target).map(since).collect(),
            target,
            ..Self::default()
        })
    }

    fn downgrade(&self, subscription: &Bytes, metadata: &ClusterImage) -> classic::member::Member {
        let protocols = self.classic.iter().flat_map(|classic| &classic.protocols);
        classic::member::Member {
            id: self.id.clone(),
            group_instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            session_timeout_ms: self.session_timeout_ms,
            protocols: protocols.map(|name| (name.clone(), subscription.clone())).collect(),
            assignment: self.assignment_bytes(0, metadata),
            awaiting_join: None,
            awaiting_sync: None,
            is_new: false,
            deadline_ms: 0,
            timer_at_ms: None,
        }
    }
}
