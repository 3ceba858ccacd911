//! OffsetForLeaderEpoch: where the log of a leader epoch ends (KIP-101, KIP-320). Mirrors
//! kafka.server.ReplicaManager.lastOffsetForLeaderEpoch.

use broker_common::ids::LeaderEpoch;
use broker_common::security::{Operation, ResourceType};
use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetForLeaderPartition, OffsetForLeaderTopicResult,
};

use super::{check_allowed, partition};
use crate::handlers::security::access::DeniedNames;
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: OffsetForLeaderEpochRequest) -> Handled {
    Handled::pending(async move {
        let mut response = OffsetForLeaderEpochResponse::default();
        // brokers ask as well as consumers (KIP-320)
        let denied = if call.is_allowed_on_cluster(Operation::ClusterAction) {
            DeniedNames::default()
        } else {
            let names = request.topics.iter().map(|topic| &topic.topic);
            call.denied_names(Operation::Describe, ResourceType::Topic, names)
        };

        for topic in &request.topics {
            let mut partitions = Vec::new();
            for asked in &topic.partitions {
                let found = end_of_epoch(&call, &denied, &topic.topic, asked).await;
                let (error_code, (leader_epoch, end_offset)) = match found {
                    Ok(found) => (ErrorCode::NONE, found.unwrap_or((LeaderEpoch::NONE, -1))),
                    Err(error_code) => (error_code, (LeaderEpoch::NONE, -1)),
                };
                partitions.push(EpochEndOffset {
                    error_code,
                    partition: asked.partition,
                    leader_epoch: leader_epoch.get(),
                    end_offset,
                    ..EpochEndOffset::default()
                });
            }

            response.topics.push(OffsetForLeaderTopicResult {
                topic: topic.topic.clone(),
                partitions,
                ..OffsetForLeaderTopicResult::default()
            });
        }
        call.answer(&response)
    })
}

async fn end_of_epoch(
    call: &Call,
    denied: &DeniedNames,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> Result<Option<(LeaderEpoch, i64)>, ErrorCode> {
    check_allowed(denied, &call.broker.metadata.load(), topic, asked.partition)?;
    let shards = call.broker.shards();
    let current = LeaderEpoch(asked.current_leader_epoch).known();
    let epoch = LeaderEpoch(asked.leader_epoch);
    let found = shards.run_on(partition(topic, asked.partition), move |hosted| {
        hosted.check_leader(current)?;
        Ok(hosted.log.end_offset_for_epoch(epoch))
    });
    match found.await {
        Ok(found) => found.map_err(|e| e.code()),
        Err(_) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
    }
}
