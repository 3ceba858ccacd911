//! `ShareAcknowledge`: accepts, releases or rejects acquired records (API key 79; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Str, ThrottleTime, Uuid};

messages! {
    /// Java: `ShareAcknowledgeRequestData`.
    struct ShareAcknowledgeRequest (1..=2, flexible 0..) {
        group_id: Option<Str>,
        member_id: Option<Str>,
        share_session_epoch: i32,
        is_renew_ack: bool [2..],
        topics: Vec<AcknowledgeTopic>,
    }
    struct AcknowledgeTopic {
        topic_id: Uuid,
        partitions: Vec<AcknowledgePartition>,
    }
    struct AcknowledgePartition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }
    struct AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        acknowledge_types: Vec<i8>,
    }
    /// Java: `ShareAcknowledgeResponseData`.
    struct ShareAcknowledgeResponse (1..=2, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        error_code: ErrorCode,
        error_message: Option<Str>,
        acquisition_lock_timeout_ms: i32 [2.., ignorable],
        responses: Vec<TopicResponse>,
        node_endpoints: Vec<NodeEndpoint>,
    }
    struct TopicResponse {
        topic_id: Uuid,
        partitions: Vec<PartitionData>,
    }
    struct PartitionData {
        partition_index: i32,
        error_code: ErrorCode,
        error_message: Option<Str>,
        current_leader: LeaderIdAndEpoch,
    }
    struct LeaderIdAndEpoch {
        leader_id: i32,
        leader_epoch: i32,
    }
    struct NodeEndpoint {
        node_id: i32,
        host: Str,
        port: i32,
        rack: Option<Str>,
    }
}
