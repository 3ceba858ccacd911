//! `WriteShareGroupState`: stores the state of a share group in a partition (API key 85; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, Uuid};

messages! {
    /// Java: `WriteShareGroupStateRequestData`.
    struct WriteShareGroupStateRequest (0..=1, flexible 0..) {
        group_id: Str,
        topics: Vec<WriteStateData>,
    }
    struct WriteStateData {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    struct PartitionData {
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        delivery_complete_count: i32 [1.., ignorable] = -1,
        state_batches: Vec<StateBatch>,
    }
    struct StateBatch {
        first_offset: i64,
        last_offset: i64,
        delivery_state: i8,
        delivery_count: i16,
    }
    /// Java: `WriteShareGroupStateResponseData`.
    struct WriteShareGroupStateResponse (0..=1, flexible 0..) {
        results: Vec<WriteStateResult>,
    }
    struct WriteStateResult {
        topic_id: Uuid,
        partitions: Vec<PartitionResult>,
    }
    struct PartitionResult {
        partition: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
