//! The messages between `kafka-recover` and the brokers. They travel as JSON in the tagged fields
//! [`Extension::RecoveryReport`](crate::extensions::Extension) and `Extension::RecoveryOrders`.

pub mod deleted_topics;

use proto::kafka::types::Tags;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::deleted_topics::{FormerOffset, KeptTopic, TxnOutcomes};
use crate::extensions::Extension;
use crate::names::TopicPartition;

/// The command that every message about a waiting partition names.
pub const COMMAND: &str = "kafka-recover.sh";

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    version: u32,
    content: T,
}

/// Builds the tagged field with a message.
pub fn to_tags<T: Serialize>(extension: Extension, content: &T) -> Tags {
    let text = serde_json::to_string(&Envelope { version: VERSION, content });
    extension.to_tags(&[text.unwrap_or_default()])
}

/// Reads a message. Returns `None` if the field is absent, or has another version.
pub fn from_tags<T: DeserializeOwned>(extension: Extension, tags: &Tags) -> Option<T> {
    let envelope: Envelope<T> = serde_json::from_str(extension.read(tags)?).ok()?;
    (envelope.version == VERSION).then_some(envelope.content)
}

/// A partition in a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionName {
    pub topic: String,
    pub index: i32,
}

impl PartitionName {
    pub fn to_partition(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.index)
    }
}

impl From<&TopicPartition> for PartitionName {
    fn from(partition: &TopicPartition) -> Self {
        Self { topic: partition.topic.to_string(), index: partition.partition }
    }
}

impl std::fmt::Display for PartitionName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// The offsets of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub start: i64,
    pub end: i64,
    /// The leader epoch of the last record, or -1.
    pub epoch: i32,
}

impl Extent {
    pub const EMPTY: Self = Self { start: 0, end: 0, epoch: -1 };
}

/// The log of a replica, as its broker sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaLog {
    Present(Extent),
    Missing,
    /// The folder belongs to another topic. The report lists it as a copy.
    Refused,
    Recovering,
    /// The log directory has failed.
    Failed,
}

/// The facts of a partition's state in ZooKeeper that the metadata does not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectionFacts {
    /// See [`LogReports::is_held`](crate::zk::log_reports::LogReports::is_held).
    pub is_held: bool,
    /// The brokers that have reported a missing log. Such a broker may have an incomplete one in its place.
    pub missing: Vec<i32>,
    /// The part of each reported log that the election counts.
    pub reported: Vec<(i32, Extent)>,
}

/// A replica that is assigned to the broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    pub name: PartitionName,
    /// The id that the controller has given, if any.
    pub topic_id: Option<String>,
    pub log: ReplicaLog,
    /// Present if the partition has no leader.
    pub election: Option<ElectionFacts>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CopyKind {
    /// A folder that ends in `-stray`.
    Stray,
    /// The folder of an assigned replica that belongs to another topic.
    Refused,
    /// The log of a partition that ZooKeeper does not assign to the broker.
    Unassigned,
    /// Records that were cut from a log.
    Cut,
}

/// Records that a broker keeps and does not serve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptCopy {
    pub name: PartitionName,
    pub kind: CopyKind,
    pub path: String,
    /// The id by which [`Order::UseFolder`] finds the folder. A cut has none.
    pub topic_id: Option<String>,
    /// `None` if the offsets are unknown.
    pub extent: Option<Extent>,
    pub bytes: u64,
    /// Whether a repair has replaced these files. `None` if that is unknown.
    pub is_from_repair: Option<bool>,
}

/// The answer of one broker to the question for its logs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReport {
    pub replicas: Vec<Replica>,
    pub copies: Vec<KeptCopy>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<KeptTopic>,
    /// The reason why the report is incomplete.
    pub error: Option<String>,
}

/// One step of an operator's decision. `leader_epoch` is the epoch that the operator has seen: the broker refuses the step
/// if the partition has changed since, unless the partition is held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Takes the leader from a partition, and suspends its elections.
    Hold { name: PartitionName, leader_epoch: i32 },
    /// Changes the id of a topic whose partitions are all held.
    SetTopicId { topic: String, id: String },
    /// Creates an empty log, unless the broker has this topic's log. A folder of another topic is set aside.
    EnsureLog { name: PartitionName, leader_epoch: i32 },
    /// Makes the folder with the id `source` the log of a held partition, or else an empty one. `topic_id` is the id that the
    /// topic has now. The present log is set aside, with `spare_id` if it has the topic's id. The broker refuses
    /// the step if that log has grown beyond `seen_end`.
    UseFolder {
        name: PartitionName,
        source: String,
        topic_id: Option<String>,
        spare_id: String,
        seen_end: i64,
    },
    /// Makes a replica the leader and the only member of the ISR. No log has a record after `latest_epoch`. With
    /// `is_in_sync`, the broker refuses the step if that replica has left the ISR.
    Elect {
        name: PartitionName,
        leader_epoch: i32,
        leader: i32,
        latest_epoch: i32,
        is_in_sync: bool,
    },
    /// Removes a copy that the broker's report lists.
    Remove { name: PartitionName, path: String },
    /// Gives a group those of its offsets in the deleted topic `id` that it does not have.
    RestoreOffsets { topic: String, id: String, group: String, offsets: Vec<FormerOffset> },
    /// Creates the deleted topic `id` from the broker's note, with all partitions held.
    Recreate { topic: String, id: String },
    /// Replaces the empty log of such a partition with the kept one.
    ReopenLog { name: PartitionName, id: String },
    /// Ends the open transactions of such a partition. Without `outcomes`, the step fails if there is one.
    EndTransactions { name: PartitionName, id: String, outcomes: Option<TxnOutcomes> },
    /// Removes all that the broker keeps of the deleted topic `id`.
    RemoveDeleted { topic: String, id: String },
}

impl Order {
    pub fn topic(&self) -> &str {
        match self {
            Self::SetTopicId { topic, .. }
            | Self::RestoreOffsets { topic, .. }
            | Self::Recreate { topic, .. }
            | Self::RemoveDeleted { topic, .. } => topic,
            Self::Hold { name, .. }
            | Self::EnsureLog { name, .. }
            | Self::UseFolder { name, .. }
            | Self::Elect { name, .. }
            | Self::ReopenLog { name, .. }
            | Self::EndTransactions { name, .. }
            | Self::Remove { name, .. } => &name.topic,
        }
    }
}

/// The answer to a list of orders. The broker stops at the first one that fails.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    pub done: usize,
    pub error: Option<String>,
}
