//! A consumer group or share group as administrators see it.

use std::sync::Arc;

use broker_storage::metadata::ClusterImage;
use proto::kafka::ErrorCode;

use super::member::Member;
use super::requests::{Partitions, Refusal, TopicNames};
use super::state::ModernGroup;
use crate::group::classic::GroupState;
use crate::group::coordinator::GroupCoordinator;
use crate::group::effect::{DescribedMember, GroupDescription, GroupKind};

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
    pub named_topics: TopicNames,
    /// empty without a pattern
    pub pattern: Arc<str>,
    /// with the partitions that the member has not given up yet
    pub assigned: Partitions,
    pub target: Partitions,
    pub is_classic: bool,
}

impl GroupCoordinator {
    /// ConsumerGroupDescribe and ShareGroupDescribe. A group of another kind is not found: admin clients then send
    /// DescribeGroups.
    pub fn describe_modern(&self, group_id: &str, kind: GroupKind) -> Result<Description, Refusal> {
        self.check_group(group_id, false)?;
        let missing =
            || Refusal::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} not found."));
        let group = self.groups.get(group_id).ok_or_else(missing)?.modern();
        let group = group.filter(|group| group.kind == kind);
        let group = group.ok_or_else(|| Refusal::other_kind(group_id, kind))?;
        let member = |one: &Member| MemberDescription {
            id: one.id.clone(),
            instance_id: one.instance_id.clone(),
            rack: one.rack.clone(),
            epoch: one.epoch,
            client_id: one.client_id.clone(),
            client_host: one.client_host.clone(),
            named_topics: TopicNames::clone(&one.named_topics),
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

impl ModernGroup {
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
        let member = |one: &Member| DescribedMember {
            member_id: one.id.clone(),
            group_instance_id: one.instance_id.clone(),
            client_id: one.client_id.clone(),
            client_host: one.client_host.clone(),
            metadata: one.subscription_bytes(),
            assignment: one.assignment_bytes(0, metadata),
        };
        GroupDescription {
            error: ErrorCode::NONE,
            state,
            protocol_type: self.protocol_type().into(),
            protocol: if self.members.is_empty() { "" } else { self.assignor_name() }.into(),
            members: self.members.values().map(member).collect(),
        }
    }
}
