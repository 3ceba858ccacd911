//! The note that a broker keeps of a deleted topic for `deleted.topic.retention.ms`, and its report to `kafka-recover`.
//!
//! A replica notes the topic's partitions and settings. A group coordinator notes the offsets of its groups.

use std::collections::{BTreeMap, BTreeSet};

use proto::kafka::Uuid;
use serde::{Deserialize, Serialize};

use super::Extent;

const VERSION: u32 = 1;
/// The beginning of the name of a note's file.
pub const NOTE_PREFIX: &str = "deleted-topic-";

/// Returns the id that a deleted topic has after its return. It differs from the former one, so that each deletion has an id of
/// its own. It is not random, so that an interrupted command recognizes its topic.
pub fn successor_id(id: Uuid) -> Uuid {
    Uuid(u128::from_be_bytes(id.0).wrapping_add(1).to_be_bytes())
}

/// A partition at the time of its deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerPartition {
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

/// The committed offset of a group in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerOffset {
    pub partition: i32,
    pub offset: i64,
    pub metadata: String,
}

/// The offsets in one topic, by group.
pub type GroupOffsets = BTreeMap<String, Vec<FormerOffset>>;

/// The facts that one broker has of a deleted topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionNote {
    pub topic: String,
    pub time_ms: i64,
    /// The time that a broker has run with this note, as last written.
    pub kept_ms: u64,
    /// Empty if the broker had no replica.
    pub partitions: BTreeMap<i32, FormerPartition>,
    /// `None` if they are unknown. A report has an empty map in the place of known settings.
    pub settings: Option<BTreeMap<String, String>>,
    /// The brokers that coordinated groups.
    pub coordinators: BTreeSet<i32>,
    pub groups: GroupOffsets,
    /// Whether `groups` has all groups that this broker coordinated.
    pub has_all_groups: bool,
    /// The controller has sent no topic id, so only the name and the time link these groups to their topic.
    pub has_random_id: bool,
}

#[derive(Serialize, Deserialize)]
struct NoteFile<T> {
    version: u32,
    note: T,
}

impl DeletionNote {
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(&NoteFile { version: VERSION, note: self }).unwrap_or_default()
    }

    /// Returns `None` if the file is damaged, or has another version.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let file: NoteFile<Self> = serde_json::from_slice(bytes).ok()?;
        (file.version == VERSION).then_some(file.note)
    }
}

/// The parts of a cluster's state that can keep a deleted topic from returning whole.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outages {
    /// The names whose deletion has not ended. A deletion waits for all replicas.
    pub deletions: BTreeSet<String>,
    pub registered: BTreeSet<i32>,
    /// The brokers that have replicas, and are not registered. A broker that has left without replicas is retired.
    pub absent: BTreeSet<i32>,
}

impl Outages {
    pub fn prevents_return(&self, note: &DeletionNote) -> bool {
        let is_away = |partition: &FormerPartition| {
            partition.isr.iter().any(|id| self.absent.contains(id))
                && partition.isr.iter().all(|id| !self.registered.contains(id))
        };
        self.deletions.contains(&note.topic)
            || note.partitions.values().any(is_away)
            || !self.absent.is_disjoint(&note.coordinators)
    }
}

/// The present use of a deleted topic's name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NameState {
    #[default]
    Free,
    /// The deleted topic has it again.
    Returned,
    /// Another topic has it.
    Taken,
    /// A deletion has not ended.
    BeingDeleted,
}

/// A deleted topic in one log directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptTopic {
    pub id: String,
    pub note: DeletionNote,
    /// The logs, by partition.
    pub logs: BTreeMap<i32, Extent>,
    pub bytes: u64,
    /// The running time until the broker removes it.
    pub left_ms: u64,
    pub name_state: NameState,
}

/// The producers whose transactions were open at a deletion, by their outcomes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnOutcomes {
    pub committed: BTreeSet<i64>,
    /// The coordinators will write these markers.
    pub ongoing: BTreeSet<i64>,
    pub aborted: BTreeSet<i64>,
    /// The operator gives up the transactions of all other producers. A coordinator knows only a producer's last outcome.
    pub aborts_unknown: bool,
}

impl TxnOutcomes {
    pub fn decides(&self, producer_id: i64) -> bool {
        let known = [&self.committed, &self.ongoing, &self.aborted];
        self.aborts_unknown || known.iter().any(|ids| ids.contains(&producer_id))
    }
}
