//! Names of topics and partitions. Mirrors org.apache.kafka.common.TopicPartition.

use std::fmt;
use std::sync::Arc;

/// Characters in a topic's name.
pub const LONGEST_TOPIC: usize = 249;

/// One partition of a topic; cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    pub topic: Arc<str>,
    pub partition: i32,
}

impl TopicPartition {
    pub fn new(topic: &str, partition: i32) -> Self {
        Self {
            topic: topic.into(),
            partition,
        }
    }

    /// Whether a log's folder can be named after it. Any other name leads out of the log directories, or is refused by
    /// the system as if the disk had failed.
    pub fn is_valid_folder_name(&self) -> bool {
        const MAX_NAME_BYTES: usize = 255;
        let legal = self.topic.bytes().all(is_legal_in_topics);
        legal
            && !self.topic.is_empty()
            && self.partition >= 0
            && self.to_string().len() <= MAX_NAME_BYTES
    }
}

pub fn is_legal_in_topics(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-".contains(&byte)
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Where consumer groups keep their offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Where coordinators of transactions keep these.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The folder of a log directory in which `kafka-backup.sh --restore-logs` builds its copy.
pub const RESTORE_COPYING: &str = "restore.copying";
/// The name of that folder once it is whole, while its entries move up.
pub const RESTORE_COPIED: &str = "restore.copied";

/// Topics that only the coordinators write to (Java: `Topic.isInternal`).
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | TRANSACTIONS_TOPIC)
}

/// Encodes the name of a user or a client as znodes have it (Java: `Sanitizer`).
pub fn encode(name: &str) -> String {
    let mut encoded = String::with_capacity(name.len());
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_' => {
                encoded.push(char::from(byte));
            }
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}
