//! One classic group: members, protocols, generation, state (Java: `GroupMetadata`).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use indexmap::IndexMap;
use proto::kafka::error::ErrorCode;

use super::late_commits::DeletedTopic;
use super::member::{Member, Protocols};
use crate::coordinator::{Entry, MAX_CHECKED_ITEMS};
use crate::group::context::{Appended, GroupContext};
use crate::group::effect::{
    AppendId, GroupDescription, JoinReply, JoinedMember, Record, Reply, StoredGroup, StoredMember,
    SyncReply, Token,
};
use crate::group::timers::Timer;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupState {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Stable,
    Dead,
}

impl GroupState {
    /// The name that Kafka's tools print.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}

/// The wait of a group in `PreparingRebalance` (Java: `DelayedJoin`, `InitialDelayedJoin`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct JoinWait {
    pub(crate) deadline_ms: u64,
    /// A group that was empty waits for further members even when all have joined.
    pub(crate) initial: Option<InitialWait>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InitialWait {
    pub(crate) delay_ms: u64,
    pub(crate) remaining_ms: u64,
}

/// Continuation of an append of the group's metadata.
#[derive(Debug)]
pub(crate) enum GroupAppend {
    /// The leader's assignment: the generation becomes stable.
    Assignment { generation: i32, assignments: HashMap<Arc<str>, bytes::Bytes> },
    /// A static member came back under a new id.
    StaticMember {
        old_member_id: Arc<str>,
        new_member_id: Arc<str>,
        old_leader: Option<Arc<str>>,
        skip_assignment: bool,
    },
    /// The group became empty, so no member waits.
    Empty,
}

#[derive(Debug)]
pub(crate) struct ClassicGroup {
    pub(crate) id: Arc<str>,
    /// of `__consumer_offsets`
    pub(crate) partition: i32,
    pub(crate) state: GroupState,
    /// wall clock of the last change of state
    pub(crate) state_since_ms: Option<i64>,
    pub(crate) protocol_type: Option<Arc<str>>,
    pub(crate) protocol: Option<Arc<str>>,
    pub(crate) generation: i32,
    pub(crate) leader: Option<Arc<str>>,
    pub(crate) members: IndexMap<Arc<str>, Member>,
    pub(crate) static_members: HashMap<Arc<str>, Arc<str>>,
    /// how many members support each protocol: what all support is known without asking all
    supporters: HashMap<Arc<str>, usize>,
    /// ids handed out to members that must come back with them
    pub(crate) pending: HashSet<Arc<str>>,
    /// members of the generation that have not sent SyncGroup
    pub(crate) pending_sync: HashSet<Arc<str>>,
    /// rebalances in a row whose assignment could not be stored
    pub(crate) refused_rebalances: u64,
    pub(crate) join_wait: Option<JoinWait>,
    /// of the wait for members to join or to sync
    pub(crate) wait_entry: Option<Entry>,
    pub(crate) new_member_added: bool,
    pub(crate) subscribed_topics: Option<HashSet<String>>,
    /// subscribed topics whose offsets the members must not commit
    pub(crate) deleted_topics: HashMap<Arc<str>, DeletedTopic>,
    pub(crate) appends: HashMap<AppendId, GroupAppend>,
    /// the last generation in which a refused conversion was logged
    pub(crate) warned_generation: Option<i32>,
}

impl ClassicGroup {
    pub(crate) fn new(id: Arc<str>, partition: i32, wall_ms: i64) -> Self {
        Self {
            id,
            partition,
            state: GroupState::Empty,
            state_since_ms: Some(wall_ms),
            protocol_type: None,
            protocol: None,
            generation: 0,
            leader: None,
            members: IndexMap::new(),
            static_members: HashMap::new(),
            supporters: HashMap::new(),
            pending: HashSet::new(),
            pending_sync: HashSet::new(),
            refused_rebalances: 0,
            join_wait: None,
            wait_entry: None,
            new_member_added: false,
            subscribed_topics: None,
            deleted_topics: HashMap::new(),
            appends: HashMap::new(),
            warned_generation: None,
        }
    }

    /// Checks the invariants in the header of [`super`]. The leader is not checked, because a loaded record may name any.
    pub(crate) fn check_invariants(&self) {
        let is_preparing = self.state == GroupState::PreparingRebalance;
        let is_completing = self.state == GroupState::CompletingRebalance;
        debug_assert_ne!(self.state, GroupState::Dead, "the coordinator removes a dead group");
        debug_assert!(self.state != GroupState::Empty || self.members.is_empty());
        debug_assert_eq!(self.join_wait.is_some(), is_preparing);

        for member in self.members.values().take(MAX_CHECKED_ITEMS) {
            debug_assert!(
                member.awaiting_join.is_none() || is_preparing || !self.appends.is_empty()
            );
            debug_assert!(member.awaiting_sync.is_none() || is_completing);
        }

        for id in self.pending_sync.iter().take(MAX_CHECKED_ITEMS) {
            debug_assert!(self.members.contains_key(id), "the group waits only for its members");
        }
    }

    /// Puts records of this group into the log; the group gets the result as a [`GroupAppend`].
    pub(crate) fn append(&self, records: Vec<Record>, ctx: &mut GroupContext) -> AppendId {
        ctx.append(self.partition, records, Appended::Group(self.id.clone()))
    }

    pub(crate) fn transition(&mut self, to: GroupState, ctx: &mut GroupContext) {
        if matches!(to, GroupState::Empty | GroupState::Dead) {
            ctx.timers.remove(&mut self.wait_entry);
        }
        self.state = to;
        self.state_since_ms = Some(ctx.now.wall_ms);
    }

    pub(crate) fn is_leader(&self, member: &str) -> bool {
        self.leader.as_deref() == Some(member)
    }

    /// Checks the sender of a request. It must be a member of the group, and the current owner of its instance id.
    pub(crate) fn check_member(
        &self,
        member_id: &str,
        instance: Option<&str>,
    ) -> Result<(), ErrorCode> {
        if let Some(instance) = instance {
            match self.static_members.get(instance) {
                None => return Err(ErrorCode::UNKNOWN_MEMBER_ID),
                Some(current) if &**current != member_id => {
                    return Err(ErrorCode::FENCED_INSTANCE_ID);
                }
                Some(_) => {}
            }
        }

        if self.members.contains_key(member_id) {
            Ok(())
        } else {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
        }
    }

    pub(crate) fn add(&mut self, member: Member) {
        if let Some(instance) = &member.group_instance_id {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
        self.leader.get_or_insert_with(|| member.id.clone());
        self.pending.remove(&member.id);
        self.add_protocol_support(&member.protocols);
        if let Some(former) = self.members.insert(member.id.clone(), member) {
            self.remove_protocol_support(&former.protocols);
        }
    }

    fn add_protocol_support(&mut self, protocols: &Protocols) {
        for (name, _) in protocols {
            *self.supporters.entry(name.clone()).or_default() += 1;
        }
    }

    fn remove_protocol_support(&mut self, protocols: &Protocols) {
        for (name, _) in protocols {
            if let Some(count) = self.supporters.get_mut(name) {
                *count -= 1;
                if *count == 0 {
                    self.supporters.remove(name);
                }
            }
        }
    }

    /// Replaces the protocols of a member.
    pub(crate) fn set_protocols(&mut self, member_id: &str, protocols: Protocols) {
        self.add_protocol_support(&protocols);
        let former = match self.members.get_mut(member_id) {
            Some(member) => std::mem::replace(&mut member.protocols, protocols),
            None => protocols,
        };
        self.remove_protocol_support(&former);
    }

    fn is_common(&self, protocol: &str) -> bool {
        // The last member may leave during a rebalance that still waits for a new one.
        self.supporters.get(protocol).copied().unwrap_or(0) == self.members.len()
    }

    pub(crate) fn remove(&mut self, member_id: &str) -> Option<Member> {
        let member = self.members.shift_remove(member_id);
        if let Some(member) = &member {
            self.remove_protocol_support(&member.protocols);
        }
        if let Some(instance) = member.as_ref().and_then(|m| m.group_instance_id.as_ref()) {
            self.static_members.remove(instance);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }

        self.pending.remove(member_id);
        self.pending_sync.remove(member_id);
        member
    }

    pub(crate) fn have_all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.values().all(|m| m.awaiting_join.is_some())
    }

    /// Bytes of its name, and of what its members have brought along.
    pub(crate) fn held_bytes(&self) -> usize {
        let pending: usize = self.pending.iter().map(|id| id.len()).sum();
        self.id.len() + pending + self.members.values().map(Member::held_bytes).sum::<usize>()
    }

    pub(crate) fn awaiting_join_count(&self) -> usize {
        self.members.values().filter(|m| m.awaiting_join.is_some()).count()
    }

    pub(crate) fn rebalance_timeout_ms(&self) -> u64 {
        let longest = self.members.values().map(|m| m.rebalance_timeout_ms).max().unwrap_or(0);
        u64::try_from(longest).unwrap_or(0)
    }

    /// Whether a member with these protocols can join: all members must support one of them.
    pub(crate) fn supports_protocols(&self, protocol_type: &str, protocols: &Protocols) -> bool {
        if self.state == GroupState::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.iter().any(|(p, _)| self.is_common(p))
    }

    /// The protocol with the most votes among those that every member supports; each votes for
    /// the first of its own list.
    pub(crate) fn select_protocol(&self) -> Option<Arc<str>> {
        let mut votes: IndexMap<&Arc<str>, usize> = IndexMap::new();
        for member in self.members.values() {
            let choice = member.protocols.iter().map(|(p, _)| p).find(|p| self.is_common(p));
            if let Some(choice) = choice {
                *votes.entry(choice).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        votes.into_iter().find(|(_, n)| *n == most).map(|(p, _)| p.clone())
    }

    pub(crate) fn joined_members(&self) -> Vec<JoinedMember> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        self.members
            .values()
            .map(|m| JoinedMember {
                member_id: m.id.clone(),
                group_instance_id: m.group_instance_id.clone(),
                metadata: m.metadata(protocol),
            })
            .collect()
    }

    /// The reply that describes the current generation to a member; the leader gets all members.
    pub(crate) fn join_reply(&self, member_id: &Arc<str>) -> JoinReply {
        JoinReply {
            error: ErrorCode::NONE,
            member_id: member_id.clone(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            skip_assignment: false,
            members: if self.is_leader(member_id) { self.joined_members() } else { Vec::new() },
        }
    }

    pub(crate) fn answer_join(
        &mut self,
        member_id: &str,
        reply: JoinReply,
        ctx: &mut GroupContext,
    ) {
        if let Some(token) = self.members.get_mut(member_id).and_then(|m| m.awaiting_join.take()) {
            ctx.reply(token, Reply::Join(reply));
        }
    }

    /// Whether the member was waiting.
    pub(crate) fn answer_sync(
        &mut self,
        member_id: &str,
        reply: SyncReply,
        ctx: &mut GroupContext,
    ) -> bool {
        let token: Option<Token> =
            self.members.get_mut(member_id).and_then(|m| m.awaiting_sync.take());
        if let Some(token) = token {
            ctx.reply(token, Reply::Sync(reply));
        }
        token.is_some()
    }

    /// A request of the member has come: its session lasts for `timeout_ms` more.
    pub(crate) fn extend_session_by(
        &mut self,
        member_id: &str,
        timeout_ms: u64,
        ctx: &mut GroupContext,
    ) {
        let Some(member) = self.members.get_mut(member_id) else {
            return;
        };
        member.deadline_ms = ctx.now.mono_ms.saturating_add(timeout_ms);
        if member.timer_at_ms.is_none_or(|at| at > member.deadline_ms) {
            member.timer_at_ms = Some(member.deadline_ms);
            let timer = Timer::Member { group: self.id.clone(), member: member.id.clone() };
            ctx.timers.set(member.deadline_ms, timer);
        }
    }

    pub(crate) fn renew_session(&mut self, member_id: &str, ctx: &mut GroupContext) {
        if let Some(member) = self.members.get(member_id) {
            let timeout = u64::try_from(member.session_timeout_ms).unwrap_or(0);
            self.extend_session_by(member_id, timeout, ctx);
        }
    }

    /// The group as the log keeps it; `assignment` gives each member's.
    pub(crate) fn to_stored(&self, assignment: impl Fn(&Member) -> bytes::Bytes) -> StoredGroup {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        StoredGroup {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: self.state_since_ms.unwrap_or(-1),
            members: self
                .members
                .values()
                .map(|m| StoredMember {
                    member_id: m.id.clone(),
                    group_instance_id: m.group_instance_id.clone(),
                    client_id: m.client_id.clone(),
                    client_host: m.client_host.clone(),
                    rebalance_timeout_ms: m.rebalance_timeout_ms,
                    session_timeout_ms: m.session_timeout_ms,
                    subscription: m.metadata(protocol),
                    assignment: assignment(m),
                })
                .collect(),
        }
    }

    pub(crate) fn describe(&self) -> GroupDescription {
        let protocol = match self.state {
            GroupState::Stable => self.protocol.clone(),
            _ => None,
        };
        GroupDescription {
            error: ErrorCode::NONE,
            state: self.state.name(),
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            members: self.members.values().map(|m| m.describe(protocol.as_deref())).collect(),
            protocol: protocol.unwrap_or_default(),
        }
    }
}
