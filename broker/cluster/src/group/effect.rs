//! Inputs and effects of the group coordinator.

use std::sync::Arc;

use broker_common::config::group::{Assignor, MigrationPolicy};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::kafka::error::ErrorCode;

use super::coordinator::GroupCoordinator;
use super::server_assigned::requests::{HeartbeatReply, Refusal};

pub use crate::coordinator::{AppendId, Content, Now, Producer, Token};

pub type Effect = crate::coordinator::Effect<GroupCoordinator>;

/// Limits and delays (Java: `GroupConfig`, `OffsetConfig`), named as the broker's keys.
#[derive(Debug, Clone)]
pub struct Config {
    pub group_min_session_timeout_ms: i32,
    pub group_max_session_timeout_ms: i32,
    pub group_max_size: usize,
    pub group_initial_rebalance_delay_ms: u64,
    /// longest metadata of a commit, in characters
    pub offset_metadata_max_bytes: usize,
    pub offsets_retention_ms: i64,
    /// This many offsets stay although their retention is over. No key sets it.
    pub max_idle_offsets: usize,
    pub offsets_retention_check_interval_ms: u64,
    /// A group without members and offsets stays until the next check of the retention, as on Kafka 4.
    pub keeps_unused_groups: bool,
    pub group_consumer_max_size: usize,
    pub group_share_max_size: usize,
    /// of consumer groups whose members name none
    pub default_assignor: Assignor,
    pub migration_policy: MigrationPolicy,
    /// A consumer group or share group up to this size writes its whole record for each change. No key sets it.
    pub max_rewritten_bytes: usize,
    /// A consumer group's average pause after an assignment, for each member, subscription and partition. No key sets it.
    pub assignment_pause_per_item_us: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            group_min_session_timeout_ms: 6_000,
            group_max_session_timeout_ms: 1_800_000,
            group_max_size: i32::MAX as usize,
            group_initial_rebalance_delay_ms: 3_000,
            offset_metadata_max_bytes: 4096,
            offsets_retention_ms: 7 * 24 * 3_600_000,
            max_idle_offsets: 0,
            offsets_retention_check_interval_ms: 600_000,
            keeps_unused_groups: false,
            group_consumer_max_size: i32::MAX as usize,
            group_share_max_size: 200,
            default_assignor: Assignor::Uniform,
            migration_policy: MigrationPolicy::Bidirectional,
            max_rewritten_bytes: 2048,
            assignment_pause_per_item_us: 50,
        }
    }
}

/// The protocol of a group. A group id has one kind at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupKind {
    Classic,
    /// KIP-848
    Consumer,
    /// KIP-932
    Share,
}

impl GroupKind {
    /// The group's type in ListGroups.
    pub fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
        }
    }
}

/// A committed offset (Java: `OffsetAndMetadata`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    pub offset: i64,
    /// -1 when the client gave none
    pub leader_epoch: i32,
    pub metadata: Arc<str>,
    /// milliseconds since 1970
    pub commit_timestamp: i64,
    /// only of commits in the old versions that carry a retention
    pub expire_timestamp: Option<i64>,
}

impl CommittedOffset {
    /// One of which nothing else is known.
    pub fn from_offset(offset: i64) -> Self {
        Self {
            offset,
            leader_epoch: -1,
            metadata: "".into(),
            commit_timestamp: -1,
            expire_timestamp: None,
        }
    }
}

/// A member as the log keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMember {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

/// A group as the log keeps it (Java: `GroupMetadataValue`).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoredGroup {
    pub protocol_type: Arc<str>,
    pub generation: i32,
    pub protocol: Option<Arc<str>>,
    pub leader: Option<Arc<str>>,
    /// milliseconds since 1970, -1 when unknown
    pub current_state_timestamp: i64,
    pub members: Vec<StoredMember>,
}

/// A record of `__consumer_offsets`; without a value it is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    Offset {
        group: Arc<str>,
        at: TopicPartition,
        value: Option<CommittedOffset>,
    },
    Group {
        group: Arc<str>,
        value: Option<StoredGroup>,
    },
    /// Encoded `GroupChanges`, numbered from 0 after each record of the group. Other programs see an offset's tombstone.
    Changes {
        group: Arc<str>,
        number: i32,
        changes: Bytes,
    },
}

#[derive(Debug, Clone)]
pub struct JoinRequest {
    pub group_id: String,
    /// empty for a member that has no id yet
    pub member_id: String,
    pub group_instance_id: Option<String>,
    /// JoinGroup v4 and later of dynamic members (KIP-394)
    pub require_known_member_id: bool,
    /// JoinGroup v9 and later (KIP-814)
    pub support_skipping_assignment: bool,
    pub client_id: String,
    pub client_host: String,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    pub protocol_type: String,
    /// in the member's order of preference
    pub protocols: Vec<(Arc<str>, Bytes)>,
    pub reason: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedMember {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub metadata: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinReply {
    pub error: ErrorCode,
    pub member_id: Arc<str>,
    pub generation: i32,
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    pub leader: Option<Arc<str>>,
    pub skip_assignment: bool,
    /// all members, for the leader only
    pub members: Vec<JoinedMember>,
}

impl JoinReply {
    pub fn error(member_id: &str, error: ErrorCode) -> Self {
        Self {
            error,
            member_id: member_id.into(),
            generation: -1,
            protocol_type: None,
            protocol: None,
            leader: None,
            skip_assignment: false,
            members: Vec::new(),
        }
    }
}

#[derive(Debug, Clone)]
pub struct SyncRequest {
    pub group_id: String,
    pub generation: i32,
    pub member_id: String,
    pub group_instance_id: Option<String>,
    pub protocol_type: Option<String>,
    pub protocol: Option<String>,
    pub assignments: Vec<(String, Bytes)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncReply {
    pub error: ErrorCode,
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    pub assignment: Bytes,
}

impl SyncReply {
    pub fn error(error: ErrorCode) -> Self {
        Self { error, protocol_type: None, protocol: None, assignment: Bytes::new() }
    }
}

/// The member in whose name a request comes.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    pub member_id: String,
    pub group_instance_id: Option<String>,
}

/// A producer that commits offsets.
#[derive(Debug, Clone, Copy)]
pub struct Committer {
    pub producer: Producer,
    /// the count from `GroupCoordinator::txn_status` at which its transaction was open in the group's partition; `None`:
    /// the status has not been queried
    pub open_at: Option<u64>,
}

#[derive(Debug, Clone)]
pub struct CommitRequest {
    pub group_id: String,
    /// -1 from consumers without a group membership
    pub generation: i32,
    pub member: Identity,
    /// of `TxnOffsetCommit`: they count once its transaction is committed
    pub producer: Option<Committer>,
    pub offsets: Vec<(TopicPartition, CommittedOffset)>,
}

/// The answer of `OffsetFetch` for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedOffset {
    pub at: TopicPartition,
    /// `None` when nothing is committed
    pub offset: Option<CommittedOffset>,
    pub error: ErrorCode,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedMember {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub metadata: Bytes,
    pub assignment: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupDescription {
    pub error: ErrorCode,
    /// the name of the state as Kafka's tools print it
    pub state: &'static str,
    pub protocol_type: Arc<str>,
    pub protocol: Arc<str>,
    pub members: Vec<DescribedMember>,
}

/// One line of `ListGroups`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupListing {
    pub group_id: Arc<str>,
    pub kind: GroupKind,
    pub protocol_type: Arc<str>,
    pub state: &'static str,
}

/// The answer to a request that may have to wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Join(JoinReply),
    Sync(SyncReply),
    /// of `ConsumerGroupHeartbeat` and `ShareGroupHeartbeat`
    Heartbeat(Result<HeartbeatReply, Refusal>),
    /// one code for each offset, in the request's order
    Commit(Vec<ErrorCode>),
    /// of `DeleteGroups` and `OffsetDelete`: the tombstones are in the log
    Deleted(ErrorCode),
    /// the end of a transaction is in the log
    Ended(ErrorCode),
    /// the states of a share group are in the log
    ShareStates(ErrorCode),
}

/// Something about a group that an operator wants to know.
#[derive(Debug)]
pub struct Notice {
    pub group: Arc<str>,
    pub message: String,
    /// for the history, if it concerns a rebalance
    pub sentence: Option<String>,
    pub is_warning: bool,
}
