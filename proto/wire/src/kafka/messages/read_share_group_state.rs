//! `ReadShareGroupState`: gives a partition's leader the state of a share group (API key 84; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, Uuid};

messages! {
    /// Java: `ReadShareGroupStateRequestData`.
    struct ReadShareGroupStateRequest (0..=0, flexible 0..) {
        group_id: Str,
        topics: Vec<ReadStateData>,
    }
    struct ReadStateData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    struct PartitionData {
        partition: i32,
        leader_epoch: i32,
    }
    /// Java: `ReadShareGroupStateResponseData`.
    struct ReadShareGroupStateResponse (0..=0, flexible 0..) {
        results: Vec<ReadStateResult>,
    }
    struct ReadStateResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    struct PartitionResult {
        partition: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        state_epoch: i32,
        start_offset: i64,
        state_batches: Vec<StateBatch>,
    }
    struct StateBatch {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }
}
