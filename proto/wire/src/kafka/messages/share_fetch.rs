//! `ShareFetch`: acquires records for a member of a share group (API key 78; KIP-932).

use crate::kafka::error::ErrorCode;
use crate::kafka::macros::messages;
use crate::kafka::types::{Records, Str, ThrottleTime, Uuid};

messages! {
    /// Java: `ShareFetchRequestData`.
    struct ShareFetchRequest (1..=2, flexible 0..) {
        group_id: Option<Str>,
        member_id: Option<Str>,
        share_session_epoch: i32,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        max_records: i32,
        batch_size: i32,
        share_acquire_mode: i8 [2.., ignorable],
        is_renew_ack: bool [2..],
        topics: Vec<FetchTopic>,
        forgotten_topics_data: Vec<ForgottenTopic>,
    }
    struct FetchTopic {
        topic_id: Uuid,
        partitions: Vec<FetchPartition>,
    }
    struct FetchPartition {
        partition_index: i32,
        acknowledgement_batches: Vec<AcknowledgementBatch>,
    }
    struct AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        acknowledge_types: Vec<i8>,
    }
    struct ForgottenTopic {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }
    /// Java: `ShareFetchResponseData`.
    struct ShareFetchResponse (1..=2, flexible 0..) {
        throttle_time_ms: ThrottleTime,
        error_code: ErrorCode,
        error_message: Option<Str>,
        acquisition_lock_timeout_ms: i32,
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
        acknowledge_error_code: ErrorCode,
        acknowledge_error_message: Option<Str>,
        current_leader: LeaderIdAndEpoch,
        records: Records,
        acquired_records: Vec<AcquiredRecords>,
    }
    struct LeaderIdAndEpoch {
        leader_id: i32,
        leader_epoch: i32,
    }
    struct AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }
    struct NodeEndpoint {
        node_id: i32,
        host: Str,
        port: i32,
        rack: Option<Str>,
    }
}
