//! Heartbeats of consumer groups and share groups, and their replies.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_common::config::group::Assignor;
pub use proto::kafka::Refusal;
use proto::kafka::{ErrorCode, Str, Uuid};

use crate::group::effect::GroupKind;

/// The epoch of a heartbeat that joins, or joins again.
pub const JOIN_EPOCH: i32 = 0;
/// The epoch of a heartbeat that leaves.
pub const LEAVE_EPOCH: i32 = -1;
/// The epoch of a static member that leaves, and keeps its partitions until its session ends.
pub const AWAY_EPOCH: i32 = -2;

/// A partition, by its topic's id. A topic that is deleted and created again has another id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition {
    pub topic: Uuid,
    pub index: i32,
}

pub type Partitions = BTreeSet<Partition>;

pub type TopicNames = BTreeSet<Arc<str>>;

/// Groups sorted partitions by their topics.
pub fn by_topic(partitions: impl IntoIterator<Item = Partition>) -> Vec<(Uuid, Vec<i32>)> {
    let mut topics: Vec<(Uuid, Vec<i32>)> = Vec::new();
    for partition in partitions {
        match topics.last_mut() {
            Some((topic, indexes)) if *topic == partition.topic => indexes.push(partition.index),
            _ => topics.push((partition.topic, vec![partition.index])),
        }
    }
    topics
}

/// A member's regular expression, with the topics that it matches and that the member may describe.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Pattern {
    /// empty: the member has no pattern
    pub text: Arc<str>,
    pub topics: TopicNames,
    /// the generation of the metadata in which the topics were found
    pub generation: u64,
}

/// A field that is `None` has not changed since the member's last heartbeat.
#[derive(Debug, Clone)]
pub struct HeartbeatRequest {
    pub kind: GroupKind,
    pub group_id: Str,
    pub member_id: Str,
    pub epoch: i32,
    pub instance_id: Option<Str>,
    pub client_id: Str,
    pub client_host: Str,
    pub rack: Option<Str>,
    pub session_timeout_ms: i32,
    pub rebalance_timeout_ms: Option<i32>,
    pub topics: Option<TopicNames>,
    pub pattern: Option<Pattern>,
    pub assignor: Option<Assignor>,
    pub owned: Option<Partitions>,
    /// The client has sent all fields, which it does after an error. It gets its assignment again.
    pub is_full: bool,
    /// why the cluster accepts no further group of this kind
    pub cluster_refusal: Option<String>,
}

impl HeartbeatRequest {
    /// A heartbeat without changes, with the defaults of Kafka's brokers.
    pub fn new(kind: GroupKind, group_id: Str, member_id: Str, epoch: i32) -> Self {
        Self {
            kind,
            group_id,
            member_id,
            epoch,
            instance_id: None,
            client_id: Str::default(),
            client_host: Str::default(),
            rack: None,
            session_timeout_ms: 45_000,
            rebalance_timeout_ms: None,
            topics: None,
            pattern: None,
            assignor: None,
            owned: None,
            is_full: false,
            cluster_refusal: None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatReply {
    pub epoch: i32,
    /// `None`: unchanged
    pub assignment: Option<Partitions>,
    /// Other members still own partitions of this member's target, or the group's next assignment is due soon.
    pub awaits_partitions: bool,
}

pub(super) fn unknown_member(group_id: &str, member_id: &str) -> Refusal {
    let message = format!("Member {member_id} is not a member of group {group_id}.");
    Refusal::new(ErrorCode::UNKNOWN_MEMBER_ID, message)
}

pub(super) fn other_kind(group_id: &str, wanted: GroupKind) -> Refusal {
    let message = format!("Group {group_id} is not a {} group.", wanted.name());
    Refusal::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
}
