//! DeleteRecords: moves the start of logs forward. Mirrors
//! kafka.server.KafkaApis.handleDeleteRecordsRequest and Partition.deleteRecordsOnLeader.
#![allow(clippy::disallowed_methods, reason = "waits for followers")]

use std::time::{Duration, Instant};

use broker_common::security::{Operation, ResourceType};
use broker_storage::log::LogError;
use broker_storage::metadata::is_internal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopicResult,
};

use super::{check_allowed, partition};
use crate::handlers::security::access::DeniedNames;
use crate::handlers::{Call, Handled};

/// `DeleteRecordsRequest.HIGH_WATERMARK`: all there is.
const HIGH_WATERMARK: i64 = -1;

pub(in crate::handlers) fn handle(call: Call, request: DeleteRecordsRequest) -> Handled {
    Handled::pending(async move {
        let limit = Duration::from_millis(request.timeout_ms.max(0) as u64);
        let deadline = Instant::now() + limit;

        // All partitions get the request before the first wait, so that their followers catch up in parallel.
        let names = request.topics.iter().map(|topic| &topic.name);
        let denied = call.denied_names(Operation::Delete, ResourceType::Topic, names);
        let mut starts = Vec::new();
        for topic in &request.topics {
            for asked in &topic.partitions {
                let start =
                    delete(&call, &denied, &topic.name, asked.partition_index, asked.offset).await;
                starts.push(start);
            }
        }

        let mut starts = starts.into_iter();
        let mut response = DeleteRecordsResponse::default();
        for topic in &request.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (asked, deleted) in topic.partitions.iter().zip(&mut starts) {
                let index = asked.partition_index;
                let (error_code, low_watermark) = match deleted {
                    Ok(start) => {
                        wait_for_low_watermark(&call, &topic.name, index, start, deadline).await
                    }
                    Err(error_code) => (error_code, -1),
                };
                partitions.push(DeleteRecordsPartitionResult {
                    partition_index: index,
                    low_watermark,
                    error_code,
                    ..DeleteRecordsPartitionResult::default()
                });
            }

            response.topics.push(DeleteRecordsTopicResult {
                name: topic.name.clone(),
                partitions,
                ..DeleteRecordsTopicResult::default()
            });
        }
        call.answer(&response)
    })
}

/// Followers send with each fetch where their logs start, and fetch every 500 ms where nothing else happens.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Waits until the logs of all replicas that live start there, and no other replica can lead. Returns their start.
async fn wait_for_low_watermark(
    call: &Call,
    topic: &str,
    index: i32,
    start: i64,
    deadline: Instant,
) -> (ErrorCode, i64) {
    loop {
        let look = call.broker.shards().run_on(partition(topic, index), |hosted| {
            Ok((hosted.low_watermark()?, hosted.end_eligibility()))
        });
        let Ok(Ok((low, is_final))) = look.await else {
            return (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1);
        };
        if low >= start && is_final {
            return (ErrorCode::NONE, low);
        }
        if Instant::now() >= deadline {
            return (ErrorCode::REQUEST_TIMED_OUT, low);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Deletes below `offset`; gives where the log starts now.
async fn delete(
    call: &Call,
    denied: &DeniedNames,
    topic: &str,
    index: i32,
    offset: i64,
) -> Result<i64, ErrorCode> {
    check_allowed(denied, &call.broker.metadata.load(), topic, index)?;
    if is_internal(topic) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }

    let not_leader = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let shards = call.broker.shards();
    shards.show_answered_records(vec![partition(topic, index)]).await.map_err(|_| not_leader)?;
    let work = shards.run_on(partition(topic, index), move |hosted| {
        hosted.check_leader(None)?;
        // Premise: the topic is known to have `delete` in its cleanup.policy.
        if !hosted.may_delete() {
            return Ok(Err(ErrorCode::POLICY_VIOLATION));
        }

        let to = match offset {
            HIGH_WATERMARK => hosted.log.high_watermark(),
            offset if offset < 0 => return Ok(Err(ErrorCode::OFFSET_OUT_OF_RANGE)),
            offset => offset,
        };
        hosted.log.delete_on_request(to)?;
        if hosted.log.shared_start() < to {
            // the disk has no room to store the start, so the followers would keep the records
            return Ok(Err(ErrorCode::KAFKA_STORAGE_ERROR));
        }
        Ok(Ok(hosted.log.shared_start()))
    });

    match work.await {
        Ok(Ok(done)) => done,
        Ok(Err(e)) => Err(LogError::code(&e)),
        Err(_) => Err(not_leader),
    }
}
