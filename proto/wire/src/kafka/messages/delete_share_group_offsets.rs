//! `DeleteShareGroupOffsets`: deletes the offsets of an empty share group (API key 92; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, ThrottleTime, Uuid};

messages! {
    /// Java: `DeleteShareGroupOffsetsRequestData`.
    struct DeleteShareGroupOffsetsRequest (0..=0, flexible 0..) {
        group_id: Str,
        topics: Vec<RequestTopic>,
    }
    struct RequestTopic {
        topic_name: Str,
    }
    /// Java: `DeleteShareGroupOffsetsResponseData`.
    struct DeleteShareGroupOffsetsResponse (0..=0, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        error_code: ErrorCode,
        error_message: Option<Str>,
        responses: Vec<ResponseTopic>,
    }
    struct ResponseTopic {
        topic_name: Str,
        topic_id: Uuid,
        error_code: ErrorCode,
        error_message: Option<Str>,
    }
}
