//! Names of topics and partitions. Mirrors org.apache.kafka.common.TopicPartition.

use std::fmt;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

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
        Self { topic: topic.into(), partition }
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

/// The file of a log directory that lists its partitions.
pub const INVENTORY: &str = "partition-inventory";
/// The content of that file after a restore: a partition without a folder has no records in the backup.
pub const RESTORED_INVENTORY: &str = "version 1\nrestored\n";
/// Start of the name of an empty file in a restored log. The offset from which it may differ from the original follows.
pub const UNCONFIRMED_FROM: &str = "unconfirmed-from-";

/// Returns the coordinator's partition for a group or a transactional id.
///
/// Java's `Utils.abs(name.hashCode) % count`: all brokers and old clients rely on it.
pub fn partition_for(name: &str, count: i32) -> i32 {
    let hash = proto::java::text::hash_code(name);
    let positive = if hash == i32::MIN { 0 } else { hash.abs() };
    positive % count.max(1)
}

/// Topics that only the coordinators write to (Java: `Topic.isInternal`).
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | TRANSACTIONS_TOPIC)
}

/// Encodes the name of a user or a client as znodes have it (Java: `Sanitizer`).
pub fn encode(name: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
    utf8_percent_encode(name, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn znode_name_keeps_only_the_characters_of_topics() {
        for byte in 0..128_u8 {
            let name = char::from(byte).to_string();
            let expected =
                if is_legal_in_topics(byte) { name.clone() } else { format!("%{byte:02X}") };
            assert_eq!(encode(&name), expected);
        }
        assert_eq!(encode("zoë *"), "zo%C3%AB%20%2A");
    }
}
