//! A consumer group or share group as a classic group record, which Apache's brokers from 2.7 on can load.
//!
//! Each member has a subscription and an assignment in the consumer protocol's format, for lag monitors. The
//! subscription's user data has the rest of its state.

use std::sync::Arc;

use broker_common::config::group::Assignor;
use broker_storage::metadata::ClusterImage;
use bytes::Bytes;
use proto::kafka::Str;
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use proto::kafka::internal::member_state::{
    CONSUMER_PROTOCOL_PREFIX, ClassicState, MemberState, SHARE_PROTOCOL, SHARE_PROTOCOL_TYPE,
    TopicPartitions,
};
use proto::kafka::internal::{from_versioned, to_versioned};

use super::member::{Classic, Held, Member};
use super::requests::{Partition, Pattern, by_topic};
use super::sessions::Session;
use super::state::ModernGroup;
use crate::group::effect::{GroupKind, StoredGroup, StoredMember};

/// The session timeout in the record. Apache's broker drops the members this long after it has loaded them.
const STORED_SESSION_TIMEOUT_MS: i32 = 1000;
const STATE_VERSION: i16 = 1;
/// Bytes of a record's key and value without the members and the group's id.
const FIXED_RECORD_BYTES: usize = 200;
/// Bytes of a member in the record without its texts, subscription and assignment.
const FIXED_MEMBER_BYTES: usize = 24;

pub(super) fn record_bytes(stored: &StoredGroup) -> usize {
    let member = |one: &StoredMember| {
        let texts = [&one.member_id, &one.client_id, &one.client_host].into_iter();
        let texts: usize = texts.chain(&one.group_instance_id).map(|text| text.len()).sum();
        FIXED_MEMBER_BYTES + texts + one.subscription.len() + one.assignment.len()
    };
    let leader = stored.leader.as_ref().map_or(0, |id| id.len());
    FIXED_RECORD_BYTES + leader + stored.members.iter().map(member).sum::<usize>()
}

impl ModernGroup {
    pub(super) fn to_stored(&self, metadata: &ClusterImage) -> StoredGroup {
        let protocol = match self.kind {
            GroupKind::Share => SHARE_PROTOCOL.into(),
            _ => format!("{CONSUMER_PROTOCOL_PREFIX}{}", self.assignor.name()).into(),
        };
        let member = |one: &Member| StoredMember {
            member_id: one.id.clone(),
            group_instance_id: one.instance_id.clone(),
            client_id: one.client_id.clone(),
            client_host: one.client_host.clone(),
            rebalance_timeout_ms: one.rebalance_timeout_ms,
            session_timeout_ms: STORED_SESSION_TIMEOUT_MS,
            subscription: one.subscription_bytes(to_versioned(&one.to_state(), STATE_VERSION).ok()),
            assignment: one.assignment_bytes(0, metadata),
        };
        StoredGroup {
            protocol_type: self.protocol_type().into(),
            generation: self.epoch,
            protocol: Some(protocol),
            // Apache's coordinator expects the leader among the members.
            leader: self.members.keys().next().cloned(),
            current_state_timestamp: self.changed_at_ms.unwrap_or(-1),
            members: self.members.values().map(member).collect(),
        }
    }

    /// `None` for the record of a classic group.
    pub(crate) fn restore(id: &Arc<str>, partition: i32, stored: &StoredGroup) -> Option<Self> {
        let protocol = stored.protocol.as_deref();
        let assignor = protocol.and_then(|name| name.strip_prefix(CONSUMER_PROTOCOL_PREFIX));
        // Apache's broker writes a group without a protocol when it has dropped the members.
        let is_share = *stored.protocol_type == *SHARE_PROTOCOL_TYPE
            && protocol.is_none_or(|name| name == SHARE_PROTOCOL);
        let kind = match assignor {
            Some(_) => GroupKind::Consumer,
            None if is_share => GroupKind::Share,
            None => return None,
        };
        let mut group = Self::new(id.clone(), partition, kind, stored.generation);
        group.assignor = assignor.and_then(Assignor::from_name).unwrap_or(Assignor::Uniform);
        group.changed_at_ms = Some(stored.current_state_timestamp).filter(|at_ms| *at_ms >= 0);
        group.writes.record_bytes = id.len() + record_bytes(stored);
        // A member with an unreadable state is unknown, and joins again.
        for member in stored.members.iter().filter_map(Member::restore) {
            group.insert(member);
        }
        Some(group)
    }
}

impl Member {
    /// The subscription in version 0 of the consumer protocol.
    pub(super) fn subscription_bytes(&self, user_data: Option<Bytes>) -> Bytes {
        let subscription = ConsumerProtocolSubscription {
            topics: self.topics().map(to_wire_str).collect(),
            user_data,
            ..ConsumerProtocolSubscription::default()
        };
        // Each text has arrived in a request, whose limit is the same.
        to_versioned(&subscription, 0).unwrap_or_default()
    }

    /// The assignment in the consumer protocol's format, without topics that are deleted.
    pub(super) fn assignment_bytes(&self, version: i16, metadata: &ClusterImage) -> Bytes {
        let topics = by_topic(self.assigned.keys().copied()).into_iter();
        let topics = topics.filter_map(|(id, partitions)| {
            let topic = metadata.topic_name(&id)?.clone();
            Some(TopicPartition { topic, partitions, ..TopicPartition::default() })
        });
        let assignment = ConsumerProtocolAssignment {
            assigned_partitions: topics.collect(),
            user_data: Some(Bytes::new()),
            ..ConsumerProtocolAssignment::default()
        };
        to_versioned(&assignment, version).unwrap_or_default()
    }

    fn to_state(&self) -> MemberState {
        let classic = self.classic.as_ref().map(|classic| ClassicState {
            protocols: classic.protocols.iter().map(to_wire_str).collect(),
            version: classic.version,
            ..ClassicState::default()
        });
        let with_epochs = |held: &Held| to_topics(held.keys(), held.values().copied());
        MemberState {
            epoch: self.epoch,
            previous_epoch: self.previous_epoch,
            session_timeout_ms: self.session_timeout_ms,
            rack: self.rack.as_ref().map(to_wire_str),
            named_topics: i32::try_from(self.named_topics.len()).unwrap_or(i32::MAX),
            pattern: Some(to_wire_str(&self.pattern.text)).filter(|text| !text.is_empty()),
            assignor: self.assignor.map(|one| Str::from_static(one.name())),
            classic,
            assigned: with_epochs(&self.assigned),
            revoking: with_epochs(&self.revoking),
            target: to_topics(self.target.iter(), std::iter::empty()),
            ..MemberState::default()
        }
    }

    fn restore(stored: &StoredMember) -> Option<Self> {
        let subscription: ConsumerProtocolSubscription =
            from_versioned(&stored.subscription).ok()?;
        let state: MemberState = from_versioned(subscription.user_data.as_ref()?).ok()?;
        let (named, matched) =
            subscription.topics.split_at_checked(usize::try_from(state.named_topics).ok()?)?;
        let with_epochs = |topics: &[TopicPartitions]| -> Held {
            let each =
                topics.iter().map(|topic| partitions_of(topic).zip(topic.epochs.iter().copied()));
            each.flatten().collect()
        };
        let classic = state.classic.as_ref().map(|classic| Classic {
            protocols: classic.protocols.iter().map(to_shared_str).collect(),
            version: classic.version,
        });
        Some(Self {
            id: stored.member_id.clone(),
            instance_id: stored.group_instance_id.clone(),
            client_id: stored.client_id.clone(),
            client_host: stored.client_host.clone(),
            rack: state.rack.as_ref().map(to_shared_str),
            session_timeout_ms: state.session_timeout_ms,
            rebalance_timeout_ms: stored.rebalance_timeout_ms,
            named_topics: named.iter().map(to_shared_str).collect(),
            pattern: Pattern {
                text: state.pattern.as_ref().map(to_shared_str).unwrap_or_default(),
                topics: matched.iter().map(to_shared_str).collect(),
                generation: 0,
            },
            assignor: state.assignor.as_deref().and_then(Assignor::from_name),
            classic,
            epoch: state.epoch,
            previous_epoch: state.previous_epoch,
            assigned: with_epochs(&state.assigned),
            revoking: with_epochs(&state.revoking),
            target: state.target.iter().flat_map(partitions_of).collect(),
            session: Session::default(),
        })
    }
}

fn to_topics<'a>(
    partitions: impl Iterator<Item = &'a Partition>,
    mut epochs: impl Iterator<Item = i32>,
) -> Vec<TopicPartitions> {
    let topics = by_topic(partitions.copied()).into_iter();
    let topics = topics.map(|(topic_id, partitions)| TopicPartitions {
        topic_id,
        epochs: epochs.by_ref().take(partitions.len()).collect(),
        partitions,
        ..TopicPartitions::default()
    });
    topics.collect()
}

fn partitions_of(stored: &TopicPartitions) -> impl Iterator<Item = Partition> {
    let topic = stored.topic_id;
    stored.partitions.iter().map(move |&index| Partition { topic, index })
}

fn to_wire_str(text: &Arc<str>) -> Str {
    Str::from(&**text)
}

/// A copy, so that the member does not hold the buffer of a request or of the log.
pub(super) fn to_shared_str(text: &Str) -> Arc<str> {
    Arc::from(text.as_str())
}
