//! The state of a member of a consumer group (KIP-848) or a share group (KIP-932). This format is our own.
//!
//! It is the user data of the member's subscription in a classic group record. So Apache's brokers can read the record.

use crate::kafka::macros::messages;
use crate::kafka::types::{Str, Uuid};

/// Start of the `protocol` in the record of a consumer group. The name of the assignor follows.
pub const CONSUMER_PROTOCOL_PREFIX: &str = "kip848-";
/// The `protocol_type` in the record of a share group.
pub const SHARE_PROTOCOL_TYPE: &str = "share";
/// The `protocol` in the record of a share group.
pub const SHARE_PROTOCOL: &str = "kip932-simple";

messages! {
    /// Read with [`super::from_versioned`].
    struct MemberState (1..=1, flexible 1..) {
        epoch: i32,
        previous_epoch: i32,
        session_timeout_ms: i32,
        rack: Option<Str>,
        /// number of the subscription's first topics that the member has named; the others match its pattern
        named_topics: i32,
        pattern: Option<Str>,
        assignor: Option<Str>,
        /// only of a member that speaks the classic protocol
        classic: Option<ClassicState>,
        assigned: Vec<TopicPartitions>,
        revoking: Vec<TopicPartitions>,
        target: Vec<TopicPartitions>,
    }
    struct ClassicState {
        protocols: Vec<Str>,
        /// of the member's subscription
        version: i16,
    }
    struct TopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
        /// the epoch in which each partition was assigned; empty in a target
        epochs: Vec<i32>,
    }
}
