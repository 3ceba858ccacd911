//! ShareAcknowledge (Java: `KafkaApis.handleShareAcknowledgeRequest`).

use broker_cluster::share::{AckBatch, CLOSING_EPOCH, OPENING_EPOCH, PartitionKey, Refusal};
use proto::kafka::ErrorCode;
use proto::kafka::messages::share_acknowledge::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeRequest,
    ShareAcknowledgeResponse, TopicResponse,
};

use super::session::{Acks, LeaderHints, PendingAcks, ShareMember, to_wire_error};
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn handle(call: Call, request: ShareAcknowledgeRequest) -> Handled {
    match begin(&call, request) {
        Ok((acks, lock_duration_ms)) => Handled::pending(async move {
            let outcomes = acks.outcomes().await;
            call.answer(&response(&call, outcomes, lock_duration_ms))
        }),
        Err(refusal) => {
            let (error_code, error_message) = to_wire_error(Err(refusal));
            call.answer_now(&ShareAcknowledgeResponse {
                error_code,
                error_message,
                ..Default::default()
            })
        }
    }
}

/// Applies the acknowledgements. Returns them with the group's lock duration.
fn begin(call: &Call, request: ShareAcknowledgeRequest) -> Result<(PendingAcks, i32), Refusal> {
    let member =
        ShareMember::check(call, request.group_id.as_deref(), request.member_id.as_deref())?;
    let epoch = request.share_session_epoch;
    if epoch == OPENING_EPOCH {
        let why = "Only a ShareFetch opens a share session.";
        return Err(Refusal::new(ErrorCode::INVALID_SHARE_SESSION_EPOCH, why));
    }

    let mut acks = Acks::new();
    for topic in request.topics {
        for one in topic.partitions {
            let key = PartitionKey { topic_id: topic.topic_id, partition: one.partition_index };
            let batches = one.acknowledgement_batches.into_iter().map(|batch| AckBatch {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                types: batch.acknowledge_types,
            });
            acks.entry(key).or_default().extend(batches);
        }
    }

    let mut acks = PendingAcks::check(call, acks, request.is_renew_ack);
    let session = member.session_request(call, epoch);
    call.broker.coordinators.shares().with(|state, now_ms| {
        let session = state.leader.begin(now_ms, session)?;
        acks.apply(state, now_ms, &session);
        acks.store(state, now_ms, &session);
        if epoch == CLOSING_EPOCH {
            state.leader.close(now_ms, &session);
        }
        Ok((acks, member.settings.share_record_lock_duration_ms))
    })
}

fn response(
    call: &Call,
    outcomes: Vec<(PartitionKey, Result<(), Refusal>)>,
    acquisition_lock_timeout_ms: i32,
) -> ShareAcknowledgeResponse {
    let mut responses = Vec::<TopicResponse>::new();
    let mut hints = LeaderHints::default();
    for (key, outcome) in outcomes {
        let (error_code, error_message) = to_wire_error(outcome);
        let (leader_id, leader_epoch) = hints.add(call, key, error_code).unwrap_or_default();
        let partition = PartitionData {
            partition_index: key.partition,
            error_code,
            error_message,
            current_leader: LeaderIdAndEpoch { leader_id, leader_epoch, ..Default::default() },
            ..Default::default()
        };

        match responses.last_mut() {
            Some(topic) if topic.topic_id == key.topic_id => topic.partitions.push(partition),
            _ => responses.push(TopicResponse {
                topic_id: key.topic_id,
                partitions: vec![partition],
                ..Default::default()
            }),
        }
    }

    let endpoint = |(node_id, (host, port, rack))| NodeEndpoint {
        node_id,
        host,
        port,
        rack,
        ..Default::default()
    };

    ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms,
        responses,
        node_endpoints: hints.0.into_iter().map(endpoint).collect(),
        ..Default::default()
    }
}
