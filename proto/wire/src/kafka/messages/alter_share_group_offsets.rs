//! `AlterShareGroupOffsets`: resets the start offsets of an empty share group (API key 91; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, ThrottleTime, Uuid};

messages! {
    /// Java: `AlterShareGroupOffsetsRequestData`.
    struct AlterShareGroupOffsetsRequest (0..=0, flexible 0..) {
        group_id: Str,
        topics: Vec<RequestTopic>,
    }
    struct RequestTopic {
        topic_name: Str,
        partitions: Vec<RequestPartition>,
    }
    struct RequestPartition {
        partition_index: i32,
        start_offset: i64,
    }
    /// Java: `AlterShareGroupOffsetsResponseData`.
    struct AlterShareGroupOffsetsResponse (0..=0, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        error_code: ErrorCode,
        error_message: Option<Str>,
        responses: Vec<ResponseTopic>,
    }
    struct ResponseTopic {
        topic_name: Str,
        topic_id: Uuid,
        partitions: Vec<ResponsePartition>,
    }
    struct ResponsePartition {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
