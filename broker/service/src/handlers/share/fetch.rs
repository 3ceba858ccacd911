//! ShareFetch: its session and its acknowledgements, and its answer (Java: `KafkaApis.handleShareFetchRequest`).
//! `acquire` finds its records.

use std::collections::BTreeMap;
use std::time::Duration;

use broker_cluster::share::{
    AckBatch, Acquired, CLOSING_EPOCH, OPENING_EPOCH, PartitionKey, Refusal, SessionRequest,
};
use bytes::Bytes;
use proto::kafka::messages::share_fetch::{
    AcquiredRecords, LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareFetchRequest,
    ShareFetchResponse, TopicResponse,
};
use proto::kafka::{ErrorCode, Records};

use super::acquire::{Acquisition, FetchLimits};
use super::session::{
    Acks, LeaderHints, PendingAcks, ShareMember, await_confirmation, to_wire_error,
};
use crate::handlers::{Answer, Call, Handled};

/// `ShareAcquireMode.RECORD_LIMIT` (KIP-1206)
const RECORD_LIMIT_MODE: i8 = 1;

pub(in crate::handlers) fn handle(call: Call, request: ShareFetchRequest) -> Handled {
    let limits = limits(&call, &request);
    let refusal = match begin(&call, request, limits) {
        Ok((acquisition, named)) => return Handled::pending(answer(call, acquisition, named)),
        Err(refusal) => refusal,
    };
    let (error_code, error_message) = to_wire_error(Err(refusal));
    let response = ShareFetchResponse { error_code, error_message, ..Default::default() };
    if error_code != ErrorCode::SHARE_SESSION_LIMIT_REACHED {
        return call.answer_now(&response);
    }

    // clients retry this error without a pause
    Handled::pending(async move {
        tokio::time::sleep(limits.max_wait).await;
        call.answer(&response)
    })
}

fn limits(call: &Call, request: &ShareFetchRequest) -> FetchLimits {
    let size = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
    let allowed = call.broker.config().fetch_max_bytes;
    let allowed = allowed.min(call.max_fetch_bytes()).max(1);
    let max_bytes = size(request.max_bytes.min(allowed));
    FetchLimits {
        max_bytes,
        min_bytes: size(request.min_bytes).min(max_bytes),
        max_records: request.max_records.into(),
        is_exact: request.share_acquire_mode == RECORD_LIMIT_MODE,
        max_wait: Duration::from_millis(size(request.max_wait_ms) as u64),
    }
}

/// Updates the session, and applies the acknowledgements. Also returns the partitions that the request names.
fn begin(
    call: &Call,
    request: ShareFetchRequest,
    limits: FetchLimits,
) -> Result<(Acquisition, Vec<PartitionKey>), Refusal> {
    let invalid = |why| Err(Refusal::new(ErrorCode::INVALID_REQUEST, why));
    let member =
        ShareMember::check(call, request.group_id.as_deref(), request.member_id.as_deref())?;
    let sizes = [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms];
    if request.is_renew_ack && sizes != [0; 4] {
        return invalid("A renewal needs 0 for MaxBytes, MinBytes, MaxRecords and MaxWaitMs.");
    }
    if !(0..=RECORD_LIMIT_MODE).contains(&request.share_acquire_mode) {
        return invalid("The acquire mode is unknown.");
    }

    let key = |topic_id, partition| PartitionKey { topic_id, partition };
    let mut named = Vec::new();
    let mut forgotten = Vec::new();
    let mut acks = Acks::new();
    for topic in request.topics {
        for one in topic.partitions {
            let key = key(topic.topic_id, one.partition_index);
            named.push(key);
            for batch in one.acknowledgement_batches {
                acks.entry(key).or_default().push(AckBatch {
                    first_offset: batch.first_offset,
                    last_offset: batch.last_offset,
                    types: batch.acknowledge_types,
                });
            }
        }
    }

    for topic in &request.forgotten_topics_data {
        forgotten.extend(topic.partitions.iter().map(|at| key(topic.topic_id, *at)));
    }

    let epoch = request.share_session_epoch;
    if epoch == OPENING_EPOCH && !acks.is_empty() {
        return invalid("The first request of a share session has no acknowledgements.");
    }

    let mut acks = PendingAcks::check(call, acks, request.is_renew_ack);
    let session = SessionRequest {
        added: &named,
        forgotten: &forgotten,
        ..member.session_request(call, epoch)
    };
    let acquisition = call.broker.coordinators.shares().with(|state, now_ms| {
        let session = state.leader.begin(now_ms, session)?;
        acks.apply(state, now_ms, &session);
        let mut keys = Vec::new();
        if epoch == CLOSING_EPOCH {
            acks.store(state, now_ms, &session);
            state.leader.close(now_ms, &session);
        } else if limits.max_records > 0 && limits.max_bytes > 0 {
            keys = state.leader.fetch_order(&session);
        }
        let settings = member.settings;
        Ok::<_, Refusal>(Acquisition::new(session, keys, acks, limits, settings))
    })?;
    Ok((acquisition, named))
}

async fn answer(call: Call, acquisition: Acquisition, named: Vec<PartitionKey>) -> Answer {
    let acquisition_lock_timeout_ms = acquisition.settings.share_record_lock_duration_ms;
    let Ok(outcome) = acquisition.run(&call).await else {
        return Answer::Close;
    };

    let mut partitions = Partitions::default();
    for key in named {
        partitions.entry(key);
    }

    for (key, refusal) in outcome.errors {
        let data = partitions.entry(key);
        let (code, message) = to_wire_error(Err(refusal));
        data.error_code = code;
        data.error_message = message;
    }

    for (key, outcome) in outcome.acks.outcomes().await {
        let data = partitions.entry(key);
        let (code, message) = to_wire_error(outcome);
        data.acknowledge_error_code = code;
        data.acknowledge_error_message = message;
    }

    for delivery in outcome.deliveries {
        // after a failure the records are available again, and the next fetch waits for the coordinator
        if await_confirmation(delivery.confirmation).await.is_ok() {
            let topics = &call.broker.metrics.topics;
            let bytes = delivery.records.len();
            let records = delivery
                .acquired
                .iter()
                .map(|one| one.offsets.end.abs_diff(one.offsets.start))
                .sum();
            topics.record_fetch(&delivery.at.topic, records, bytes as u64, false, false);
            let data = partitions.entry(delivery.key);
            data.records = delivery.records;
            data.acquired_records = delivery.acquired.iter().map(to_wire_range).collect();
        }
    }

    call.answer(&ShareFetchResponse {
        acquisition_lock_timeout_ms,
        ..partitions.into_response(&call)
    })
}

fn to_wire_range(acquired: &Acquired) -> AcquiredRecords {
    AcquiredRecords {
        first_offset: acquired.offsets.start,
        last_offset: acquired.offsets.end - 1,
        delivery_count: acquired.delivery_count.into(),
        ..Default::default()
    }
}

/// The partitions of an answer.
#[derive(Default)]
struct Partitions(BTreeMap<PartitionKey, PartitionData>);

impl Partitions {
    fn entry(&mut self, key: PartitionKey) -> &mut PartitionData {
        self.0.entry(key).or_insert_with(|| PartitionData {
            partition_index: key.partition,
            records: Records::Bytes(Bytes::new()),
            ..Default::default()
        })
    }

    fn into_response(self, call: &Call) -> ShareFetchResponse {
        let mut responses = Vec::<TopicResponse>::new();
        let mut hints = LeaderHints::default();
        for (key, mut data) in self.0 {
            let hint = hints.add(call, key, data.error_code);
            let hint = hint.or_else(|| hints.add(call, key, data.acknowledge_error_code));
            if let Some((leader_id, leader_epoch)) = hint {
                data.current_leader =
                    LeaderIdAndEpoch { leader_id, leader_epoch, ..Default::default() };
            }

            match responses.last_mut() {
                Some(topic) if topic.topic_id == key.topic_id => topic.partitions.push(data),
                _ => responses.push(TopicResponse {
                    topic_id: key.topic_id,
                    partitions: vec![data],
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

        ShareFetchResponse {
            responses,
            node_endpoints: hints.0.into_iter().map(endpoint).collect(),
            ..Default::default()
        }
    }
}
