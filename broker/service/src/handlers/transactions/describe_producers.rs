//! DescribeProducers: the producer ids that have written to partitions, and their open transactions (KIP-664). Mirrors
//! kafka.server.KafkaApis.handleDescribeProducersRequest.

use broker_common::java_errors::explain;
use broker_common::security::{Operation, ResourceType};
use proto::kafka::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};
use proto::kafka::{ErrorCode, Refusal, Str};

use crate::handlers::records::{check_known, partition};
use crate::handlers::{Call, Handled, topics, unique_by};

pub(in crate::handlers) fn handle(call: Call, request: DescribeProducersRequest) -> Handled {
    Handled::pending(async move {
        let mut response = DescribeProducersResponse::default();
        for topic in unique_by(&request.topics, |topic| topic.name.as_str()) {
            let mut partitions = Vec::new();
            let is_allowed = topics::check_name(&topic.name).is_err()
                || call.authorize(Operation::Read, ResourceType::Topic, &topic.name);
            for &partition_index in unique_by(&topic.partition_indexes, |index| *index) {
                let found = if is_allowed {
                    active_producers(&call, &topic.name, partition_index).await
                } else {
                    Err(Refusal::new(
                        ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                        "Topic authorization failed.",
                    ))
                };

                let mut answer =
                    PartitionResponse { partition_index, ..PartitionResponse::default() };
                match found {
                    Ok(found) => answer.active_producers = found,
                    Err(Refusal { code, message }) => {
                        answer.error_code = code;
                        answer.error_message = message;
                    }
                }
                partitions.push(answer);
            }

            response.topics.push(TopicResponse {
                name: topic.name.clone(),
                partitions,
                ..TopicResponse::default()
            });
        }
        call.answer(&response)
    })
}

async fn active_producers(
    call: &Call,
    topic: &Str,
    index: i32,
) -> Result<Vec<ProducerState>, Refusal> {
    topics::check_name(topic)?;
    let image = call.broker.metadata.load_full();
    // Java has a text only for an unknown topic.
    let text = |code| image.topic(topic).is_none().then(|| explain(code, "").into());
    check_known(&image, topic, index).map_err(|code| Refusal { code, message: text(code) })?;

    let shards = call.broker.shards();
    let found = shards.run_on(partition(topic, index), |hosted| {
        let producers = hosted.log.active_producers();
        let mut found: Vec<_> = producers
            .map(|(producer_id, producer)| ProducerState {
                producer_id,
                producer_epoch: producer.epoch.into(),
                last_sequence: producer.last_sequence(),
                last_timestamp: producer.last_timestamp,
                coordinator_epoch: producer.coordinator_epoch,
                current_txn_start_offset: producer.txn_first_offset.unwrap_or(-1),
                ..ProducerState::default()
            })
            .collect();
        found.sort_by_key(|producer| producer.producer_id);
        Ok(found)
    });
    match found.await {
        Ok(found) => found.map_err(|e| e.code().into()),
        Err(_) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()),
    }
}
