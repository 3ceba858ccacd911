//! `ShareGroupHeartbeat`: joins, stays in and leaves a share group (API key 76; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, ThrottleTime, Uuid};

messages! {
    /// Java: `ShareGroupHeartbeatRequestData`.
    struct ShareGroupHeartbeatRequest (1..=1, flexible 0..) {
        group_id: Str,
        member_id: Str,
        member_epoch: i32,
        rack_id: Option<Str>,
        subscribed_topic_names: Option<Vec<Str>>,
    }
    /// Java: `ShareGroupHeartbeatResponseData`.
    struct ShareGroupHeartbeatResponse (1..=1, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        error_code: ErrorCode,
        error_message: Option<Str>,
        member_id: Option<Str>,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        assignment: Option<Assignment>,
    }
    struct Assignment {
        topic_partitions: Vec<TopicPartitions>,
    }
    struct TopicPartitions {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
}
