//! A consumer group or share group as a classic group record, which Apache's brokers from 2.7 on can load.
//!
//! Each member has a subscription and an assignment in the consumer protocol's format, for lag monitors. The
//! subscription's user data has the rest of its state. In a group with many subscribed topics, only the first
//! subscriber of a topic has its name.
//!
//! | field | content |
//! | --- | --- |
//! | `protocol_type`, `generation` | `consumer` or `share`; the group's epoch |
//! | `protocol` | `kip848-uniform`, `kip848-range` or `kip932-simple`. It marks the kind, so JoinGroup refuses these names |
//! | a member's `session_timeout` | 1,000 ms. Apache's broker drops the members a second after it has loaded them |
//! | `subscription`, `assignment` | in the consumer protocol's format, with a pattern's topics resolved. Lag monitors read these |
//! | the subscription's user data | the member's state in version 1: `proto/wire/src/kafka/internal/member_state.rs` |

use std::collections::HashMap;
use std::sync::Arc;

use broker_common::config::group::Assignor;
use broker_storage::metadata::ClusterImage;
use bytes::Bytes;
use proto::kafka::Str;
use proto::kafka::extensions::{CONSUMER_PROTOCOL_PREFIX, SHARE_PROTOCOL, SHARE_PROTOCOL_TYPE};
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition,
};
use proto::kafka::internal::member_state::{ClassicState, MemberState, TopicPartitions};
use proto::kafka::internal::{from_versioned, to_versioned};

use super::member::{Classic, Held, Member};
use super::requests::{Partition, TopicNames, by_topic};
use super::sessions::Session;
use super::state::ServerAssignedGroup;
use super::topics::{NameTable, TopicSets};
use crate::group::effect::{GroupKind, StoredGroup, StoredMember};

/// The session timeout in the record. Apache's broker drops the members this long after it has loaded them.
/// Until then, it refuses classic consumers with INCONSISTENT_GROUP_PROTOCOL.
const STORED_SESSION_TIMEOUT_MS: i32 = 1000;
const STATE_VERSION: i16 = 1;
/// Each member has the names of all its topics while these copies take no more than this in the whole group.
const MAX_COPIED_NAME_BYTES: usize = 16 << 10;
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

impl ServerAssignedGroup {
    /// Returns the record, and the numbers that it gives to the names of topics.
    pub(super) fn to_stored(&self, metadata: &ClusterImage) -> (StoredGroup, NameTable) {
        let mut copies = self.members.values().flat_map(Member::topics);
        let has_copies = copies
            .try_fold(MAX_COPIED_NAME_BYTES, |room, name| room.checked_sub(name.len() + 2))
            .is_some();
        let mut names = NameTable::default();
        let mut known_ranges = HashMap::new();
        let mut subscription = |one: &Member| {
            let mut state = one.to_state();
            let mut topics = Vec::new();
            if has_copies {
                topics.extend(one.topics().map(to_wire_str));
                names.add(&topics);
            } else {
                [state.named_ranges, state.matched_ranges] =
                    [&one.named_topics, &one.matched_topics].map(|set| {
                        let ranges = known_ranges.entry(Arc::as_ptr(set));
                        ranges.or_insert_with(|| names.encode(set, &mut topics)).clone()
                    });
                state.named_topics = if state.named_ranges.is_empty() { 0 } else { -1 };
            }
            encode_subscription(topics, to_versioned(&state, STATE_VERSION).ok())
        };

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
            subscription: subscription(one),
            assignment: one.assignment_bytes(0, metadata),
        };

        let stored = StoredGroup {
            protocol_type: self.protocol_type().into(),
            generation: self.epoch,
            protocol: Some(protocol),
            // Apache's coordinator expects the leader among the members.
            leader: self.members.keys().next().cloned(),
            current_state_timestamp: self.changed_at_ms.unwrap_or(-1),
            members: self.members.values().map(member).collect(),
        };
        (stored, names)
    }

    /// `None` for the record of a classic group.
    pub(crate) fn restore(
        id: &Arc<str>,
        partition: i32,
        stored: &StoredGroup,
        changes: &[Bytes],
    ) -> Option<Self> {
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
        group.writes.record_bytes =
            id.len() + record_bytes(stored) + changes.iter().map(Bytes::len).sum::<usize>();

        let mut names = NameTable::default();
        // A member with an unreadable state is unknown, and joins again.
        let members = stored
            .members
            .iter()
            .filter_map(|one| Member::restore(one, &mut names, &mut group.topic_sets));
        group.members = members.map(|one| (one.id.clone(), one)).collect();

        for bytes in changes {
            if group.apply_changes(bytes, &mut names).is_none() {
                break;
            }
        }

        for member in std::mem::take(&mut group.members).into_values() {
            group.insert(member);
        }
        Some(group)
    }
}

fn encode_subscription(topics: Vec<Str>, user_data: Option<Bytes>) -> Bytes {
    let subscription = ConsumerProtocolSubscription {
        topics,
        user_data,
        ..ConsumerProtocolSubscription::default()
    };
    // Each text has arrived in a request, whose limit is the same.
    to_versioned(&subscription, 0).unwrap_or_default()
}

impl Classic {
    pub(super) fn to_state(&self) -> ClassicState {
        ClassicState {
            protocols: self.protocols.iter().map(to_wire_str).collect(),
            version: self.version,
            ..ClassicState::default()
        }
    }

    pub(super) fn restore(state: &ClassicState) -> Self {
        Self {
            protocols: state.protocols.iter().map(to_shared_str).collect(),
            version: state.version,
        }
    }
}

impl Member {
    /// The subscription in version 0 of the consumer protocol.
    pub(super) fn subscription_bytes(&self) -> Bytes {
        encode_subscription(self.topics().map(to_wire_str).collect(), None)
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
        let classic = self.classic.as_ref().map(Classic::to_state);
        let with_epochs = |held: &Held| to_topics(held.keys(), held.values().copied());
        MemberState {
            epoch: self.epoch,
            previous_epoch: self.previous_epoch,
            session_timeout_ms: self.session_timeout_ms,
            rack: self.rack.as_ref().map(to_wire_str),
            named_topics: i32::try_from(self.named_topics.len()).unwrap_or(i32::MAX),
            pattern: Some(to_wire_str(&self.pattern)).filter(|text| !text.is_empty()),
            assignor: self.assignor.map(|one| Str::from_static(one.name())),
            classic,
            assigned: with_epochs(&self.assigned),
            revoking: with_epochs(&self.revoking),
            target: to_topics(self.target.iter(), std::iter::empty()),
            ..MemberState::default()
        }
    }

    fn restore(stored: &StoredMember, names: &mut NameTable, sets: &mut TopicSets) -> Option<Self> {
        let subscription: ConsumerProtocolSubscription =
            from_versioned(&stored.subscription).ok()?;
        names.add(&subscription.topics);
        let state: MemberState = from_versioned(subscription.user_data.as_ref()?).ok()?;
        let [named, matched]: [TopicNames; 2] = if state.named_ranges.is_empty()
            && state.matched_ranges.is_empty()
        {
            let (named, matched) =
                subscription.topics.split_at_checked(usize::try_from(state.named_topics).ok()?)?;
            [named, matched].map(|topics| topics.iter().map(to_shared_str).collect())
        } else {
            [names.decode(&state.named_ranges)?, names.decode(&state.matched_ranges)?]
        };

        let classic = state.classic.as_ref().map(Classic::restore);
        Some(Self {
            id: stored.member_id.clone(),
            instance_id: stored.group_instance_id.clone(),
            client_id: stored.client_id.clone(),
            client_host: stored.client_host.clone(),
            rack: state.rack.as_ref().map(to_shared_str),
            session_timeout_ms: state.session_timeout_ms,
            rebalance_timeout_ms: stored.rebalance_timeout_ms,
            named_topics: sets.share(&named),
            pattern: state.pattern.as_ref().map(to_shared_str).unwrap_or_default(),
            matched_topics: sets.share(&matched),
            assignor: state.assignor.as_deref().and_then(Assignor::from_name),
            classic,
            epoch: state.epoch,
            previous_epoch: state.previous_epoch,
            assigned: held_in(&state.assigned),
            revoking: held_in(&state.revoking),
            target: state.target.iter().flat_map(partitions_of).collect(),
            session: Session::default(),
        })
    }
}

pub(super) fn to_topics<'a>(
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

pub(super) fn held_in(topics: &[TopicPartitions]) -> Held {
    topics.iter().flat_map(|topic| partitions_of(topic).zip(topic.epochs.iter().copied())).collect()
}

pub(super) fn partitions_of(stored: &TopicPartitions) -> impl Iterator<Item = Partition> {
    let topic = stored.topic_id;
    stored.partitions.iter().map(move |&index| Partition { topic, index })
}

pub(super) fn to_wire_str(text: &Arc<str>) -> Str {
    Str::from(&**text)
}

/// A copy, so that the member does not hold the buffer of a request or of the log.
pub(super) fn to_shared_str(text: &Str) -> Arc<str> {
    Arc::from(text.as_str())
}
