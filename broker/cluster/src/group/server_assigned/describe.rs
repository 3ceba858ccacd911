//! A consumer group or share group as administrators see it.

use std::collections::HashMap;
use std::sync::Arc;

use broker_storage::limits::Limit;
use broker_storage::metadata::ClusterImage;
use bytes::Bytes;
use proto::kafka::ErrorCode;

use super::member::Member;
use super::requests::{Partitions, Refusal, TopicNames, other_kind};
use super::state::ServerAssignedGroup;
use crate::group::classic::GroupState;
use crate::group::coordinator::GroupCoordinator;
use crate::group::effect::{DescribedMember, GroupDescription, GroupKind};

/// Limit on the subscriptions in one answer. A group keeps equal ones once, but an answer repeats them for each member.
const MAX_DESCRIBED_BYTES: usize = 64 << 20;
/// Memory of a name in an answer, in addition to its text.
const DESCRIBED_NAME_BYTES: usize = 32;

/// The room that one answer has left for subscriptions.
#[derive(Debug)]
pub struct AnswerBudget {
    bytes: usize,
    /// The answer also lists the topics that a pattern matches.
    has_matches: bool,
}

impl AnswerBudget {
    pub const CLASSIC: Self = Self { bytes: MAX_DESCRIBED_BYTES, has_matches: true };
    pub const SERVER_ASSIGNED: Self = Self { bytes: MAX_DESCRIBED_BYTES, has_matches: false };
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    pub state: &'static str,
    pub epoch: i32,
    pub target_epoch: i32,
    pub assignor: &'static str,
    pub members: Vec<MemberDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberDescription {
    pub id: Arc<str>,
    pub instance_id: Option<Arc<str>>,
    pub rack: Option<Arc<str>>,
    pub epoch: i32,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub named_topics: Arc<TopicNames>,
    /// empty without a pattern
    pub pattern: Arc<str>,
    /// with the partitions that the member has not given up yet
    pub assigned: Partitions,
    pub target: Partitions,
    pub is_classic: bool,
}

impl GroupCoordinator {
    /// Takes the room for a group's subscriptions from the budget. A classic group needs none: the limit on the members'
    /// memory counts each of its subscriptions.
    pub fn reserve_answer(&self, group_id: &str, budget: &mut AnswerBudget) -> Result<(), Refusal> {
        let group = self.groups.get(group_id).and_then(|group| group.server_assigned());
        let bytes = group.map_or(0, |group| group.measure_subscriptions(budget.has_matches));
        budget.bytes = budget.bytes.checked_sub(bytes).ok_or_else(|| {
            let limit = Limit::DescribedBytes(MAX_DESCRIBED_BYTES);
            self.ctx.report_limit(limit, group_id);
            limit.to_refusal(ErrorCode::MESSAGE_TOO_LARGE)
        })?;
        Ok(())
    }

    /// ConsumerGroupDescribe and ShareGroupDescribe. A group of another kind is not found: admin clients then send
    /// DescribeGroups.
    pub fn describe_server_assigned(
        &self,
        group_id: &str,
        kind: GroupKind,
    ) -> Result<Description, Refusal> {
        self.check_group(group_id, false)?;
        let missing =
            || Refusal::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} not found."));
        let group = self.groups.get(group_id).ok_or_else(missing)?.server_assigned();
        let group = group.filter(|group| group.kind == kind);
        let group = group.ok_or_else(|| other_kind(group_id, kind))?;

        let member = |one: &Member| MemberDescription {
            id: one.id.clone(),
            instance_id: one.instance_id.clone(),
            rack: one.rack.clone(),
            epoch: one.epoch,
            client_id: one.client_id.clone(),
            client_host: one.client_host.clone(),
            named_topics: one.named_topics.clone(),
            pattern: one.pattern.clone(),
            assigned: one.assigned.keys().chain(one.revoking.keys()).copied().collect(),
            target: one.target.clone(),
            is_classic: one.classic.is_some(),
        };

        Ok(Description {
            state: group.state_name(),
            epoch: group.epoch,
            target_epoch: group.target_epoch,
            assignor: group.assignor_name(),
            members: group.members.values().map(member).collect(),
        })
    }
}

impl ServerAssignedGroup {
    /// Returns the bytes of the subscriptions if each member has its own copy.
    pub(super) fn measure_subscriptions(&self, has_matches: bool) -> usize {
        let named = self.members.values().map(|one| &one.named_topics);
        let matched = has_matches.then(|| self.members.values().map(|one| &one.matched_topics));
        let mut sizes: HashMap<_, usize> = HashMap::new();
        let size_of_set = |set: &Arc<TopicNames>| -> usize {
            let measure = || set.iter().map(|name| name.len() + DESCRIBED_NAME_BYTES).sum();
            *sizes.entry(Arc::as_ptr(set)).or_insert_with(measure)
        };
        named.chain(matched.into_iter().flatten()).map(size_of_set).fold(0, usize::saturating_add)
    }

    /// Returns each member with its encoded subscription. Equal subscriptions share their bytes.
    pub(super) fn encode_subscriptions(&self) -> impl Iterator<Item = (&Member, Bytes)> {
        let mut encoded: HashMap<_, Bytes> = HashMap::new();
        self.members.values().map(move |one| {
            let entry = encoded.entry(one.subscription_key());
            (one, entry.or_insert_with(|| one.subscription_bytes()).clone())
        })
    }

    fn assignor_name(&self) -> &'static str {
        match self.kind {
            GroupKind::Share => "simple",
            _ => self.assignor.name(),
        }
    }

    /// DescribeGroups, so that older tools and exporters see the members.
    pub(crate) fn describe_as_classic(&self, metadata: &ClusterImage) -> GroupDescription {
        let state = match self.state_name() {
            name @ ("Empty" | "Stable") => name,
            _ => GroupState::CompletingRebalance.name(),
        };
        let member = |(one, subscription): (&Member, Bytes)| DescribedMember {
            member_id: one.id.clone(),
            group_instance_id: one.instance_id.clone(),
            client_id: one.client_id.clone(),
            client_host: one.client_host.clone(),
            metadata: subscription,
            assignment: one.assignment_bytes(0, metadata),
        };

        GroupDescription {
            error: ErrorCode::NONE,
            state,
            protocol_type: self.protocol_type().into(),
            protocol: if self.members.is_empty() { "" } else { self.assignor_name() }.into(),
            members: self.encode_subscriptions().map(member).collect(),
        }
    }
}
