//! The state of a member of a consumer group (KIP-848) or a share group (KIP-932). This format is our own.
//!
//! It is the user data of the member's subscription in a classic group record. So Apache's brokers can read the record.
//! [`GroupChanges`] follow the record of a large group.
//!
//! The names of topics have numbers, in the order in which they first occur in the record's subscriptions and then in its
//! changes. A list of topics is a list of ranges of these numbers: a start, an exclusive end, the next start, and so on.

use crate::kafka::macros::messages;
use crate::kafka::types::{Str, Uuid};

messages! {
    /// Read with [`super::from_versioned`].
    struct MemberState (1..=1, flexible 1..) {
        epoch: i32,
        previous_epoch: i32,
        session_timeout_ms: i32,
        rack: Option<Str>,
        /// number of the subscription's first topics that the member has named; the others match its pattern.
        /// -1 with `named_ranges`: a version that does not know them then lets the member join again.
        named_topics: i32,
        pattern: Option<Str>,
        assignor: Option<Str>,
        /// only of a member that speaks the classic protocol
        classic: Option<ClassicState>,
        assigned: Vec<TopicPartitions>,
        revoking: Vec<TopicPartitions>,
        target: Vec<TopicPartitions>,
        /// With ranges, the subscription has only the names that no earlier member has.
        named_ranges: Vec<i32> [1.., tag 0],
        matched_ranges: Vec<i32> [1.., tag 1],
    }
    /// The difference between two states of a group. Read with [`super::from_versioned`].
    struct GroupChanges (1..=1, flexible 1..) {
        previous_epoch: i32,
        epoch: i32,
        changed_at_ms: i64,
        assignor: Str,
        /// names that get the next numbers
        topics: Vec<Str>,
        removed_members: Vec<Str>,
        members: Vec<MemberChanges>,
    }
    struct MemberChanges {
        id: Str,
        epoch: i32,
        previous_epoch: i32,
        /// only of a new member, or if one of its fields has changed
        profile: Option<MemberProfile>,
        assigned: PartitionChanges,
        revoking: PartitionChanges,
        target: PartitionChanges,
    }
    struct MemberProfile {
        instance_id: Option<Str>,
        client_id: Str,
        client_host: Str,
        rack: Option<Str>,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32,
        pattern: Str,
        assignor: Option<Str>,
        classic: Option<ClassicState>,
        named_ranges: Vec<i32>,
        matched_ranges: Vec<i32>,
    }
    struct PartitionChanges {
        removed: Vec<TopicPartitions>,
        added: Vec<TopicPartitions>,
    }
    struct ClassicState {
        protocols: Vec<Str>,
        /// of the member's subscription
        version: i16,
    }
    struct TopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
        /// the epoch in which each partition was assigned; empty in a target, and for removed partitions
        epochs: Vec<i32>,
    }
}
