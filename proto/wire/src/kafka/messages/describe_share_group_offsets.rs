//! `DescribeShareGroupOffsets`: gives the start offsets of share groups (API key 90; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, ThrottleTime, Uuid};

messages! {
    /// Java: `DescribeShareGroupOffsetsRequestData`.
    struct DescribeShareGroupOffsetsRequest (0..=1, flexible 0..) {
        groups: Vec<RequestGroup>,
    }
    struct RequestGroup {
        group_id: Str,
        topics: Option<Vec<RequestTopic>>,
    }
    struct RequestTopic {
        topic_name: Str,
        partitions: Vec<i32>,
    }
    /// Java: `DescribeShareGroupOffsetsResponseData`.
    struct DescribeShareGroupOffsetsResponse (0..=1, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        groups: Vec<ResponseGroup>,
    }
    struct ResponseGroup {
        group_id: Str,
        topics: Vec<ResponseTopic>,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
    struct ResponseTopic {
        topic_name: Str,
        topic_id: Uuid,
        partitions: Vec<ResponsePartition>,
    }
    struct ResponsePartition {
        partition_index: i32,
        start_offset: i64,
        leader_epoch: i32,
        lag: i64 [1.., ignorable] = -1,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
