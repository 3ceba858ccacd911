//! Questions of our tools that Kafka's protocol does not have. A request asks with an empty tagged field, and the response has
//! lines of text under the same tag. Apache's broker skips the field.

use proto::kafka::types::{TaggedField, Tags};

/// A question with its tag. Apache's tags count from 0, and `proto` uses 10,000 and 10,001.
#[derive(Debug, Clone, Copy)]
pub enum Extension {
    /// In ListPartitionReassignments: a line for each topic that is being deleted, with its name and the ids of its brokers.
    /// Blanks separate them.
    Deletions = 10_002,
    /// In IncrementalAlterConfigs: a sentence for each key that is accepted, but has no effect on the running broker.
    ConfigNotes = 10_003,
    /// In DescribeLogDirs: a [`BrokerReport`](crate::recovery::BrokerReport) as JSON.
    RecoveryReport = 10_030,
    /// In AlterReplicaLogDirs: the request has [`Order`](crate::recovery::Order)s as JSON, and the response has a receipt.
    RecoveryOrders = 10_031,
    /// In a partition of a Fetch response to another replica: lines of `key=value` about deleted and missing records.
    FetchNotes = 10_040,
    /// In DescribeLogDirs: the request has a [`Question`](proto_status::findings::damage::Question) about damage, and each
    /// directory of the response has its status. Both are JSON.
    Scrub = 10_041,
}

impl Extension {
    pub fn to_tags(self, lines: &[String]) -> Tags {
        let mut tags = Tags::default();
        tags.insert(TaggedField { tag: self as u32, data: lines.join("\n").into() });
        tags
    }

    /// Adds the field to the tags of a message.
    pub fn add_to(self, tags: &mut Tags, text: String) {
        tags.insert(TaggedField { tag: self as u32, data: text.into() });
    }

    /// Returns the text of the field, or `None` if the message does not have it.
    pub fn read(self, tags: &Tags) -> Option<&str> {
        let field = tags.as_slice().iter().find(|field| field.tag == self as u32)?;
        std::str::from_utf8(&field.data).ok()
    }
}
