//! Produce: appends records to partitions that this broker leads. Records stay slices of the
//! request's frame until the log writes them. Mirrors kafka.server.KafkaApis.handleProduceRequest
//! and ReplicaManager.appendRecords.

use std::sync::atomic::Ordering;
use std::time::Duration;

use broker_common::java_errors::explain;
use broker_common::names::TopicPartition;
use broker_common::security::{Operation, ResourceType};
use broker_storage::log::{AppendInfo, LogError};
use broker_storage::metadata::{ClusterImage, is_internal};
use broker_storage::metrics::ProduceOutcome;
use broker_storage::shard::{
    AppendCondition, AppendItem, Appended, PendingAppend, ShardGone, Submitted, Urgency,
};
use bytes::Bytes;
use proto::kafka::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData,
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::records::{BatchHeader, Batches, Compression, Origin};
use smallvec::SmallVec;
use tracing::{debug, info};

use super::gaps::RequestNumber;
use super::{check_allowed, leader_of};
use crate::handlers::request::limits::report_limit;
use crate::handlers::request::offload;
use crate::handlers::security::access::DeniedNames;
use crate::handlers::{Answer, Call, Handled, transactions};
use crate::service::inquiry::clients::Direction;

/// Client id that may write to internal topics (`AdminUtils.ADMIN_CLIENT_ID`).
const ADMIN_CLIENT: &str = "__admin_client";

const ACKS_ALL: i16 = -1;
const ACKS_LEADER: i16 = 1;

/// From this version on producers know TRANSACTION_ABORTABLE (KIP-890).
const WITH_ABORTABLE: i16 = 11;

pub(in crate::handlers) fn handle(call: Call, request: ProduceRequest) -> Handled {
    let claimed = partitions_to_claim(&call, &request);
    if claimed.is_empty() {
        return begin(call, request);
    }
    Handled::Claim(claimed, Box::pin(async move { begin(call, request) }))
}

/// Returns the partitions in which [the unanswered batches are limited](broker_storage::partition::claims): those of idempotent
/// batches that another broker may lead next.
fn partitions_to_claim(call: &Call, request: &ProduceRequest) -> Vec<TopicPartition> {
    let mut claimed = Vec::new();
    if request.acks == 0 {
        return claimed;
    }

    let image = call.broker.metadata.load();
    for topic in &request.topic_data {
        for data in topic.partition_data.iter().filter(|data| is_idempotent(data)) {
            let partition = image.partition(&topic.name, data.index);
            if partition.is_some_and(|partition| partition.replicas.len() > 1) {
                claimed.push(image.key_of(&topic.name, data.index));
            }
        }
    }
    claimed
}

fn is_idempotent(data: &PartitionProduceData) -> bool {
    let header = data.records.bytes().and_then(|records| BatchHeader::parse(records).ok()?);
    header.is_some_and(|header| header.has_producer_id())
}

fn begin(call: Call, request: ProduceRequest) -> Handled {
    // A record with acks=1 that is refused after its append is written twice, so it waits before the append too.
    if request.acks != ACKS_LEADER || !call.broker.lease.is_renewal_late() {
        return append(call, request);
    }
    Handled::barrier(async move {
        call.broker.lease.wait_until(|| may_lead_all_of(&call, &request)).await;
        append(call, request)
    })
}

/// Whether this broker is sure of those partitions of a request that it leads.
fn may_lead_all_of(call: &Call, request: &ProduceRequest) -> bool {
    let broker = &call.broker;
    let image = call.broker.metadata.load();
    request.topic_data.iter().all(|topic| {
        let indexes = topic.partition_data.iter().map(|data| data.index);
        let mut known = indexes.filter_map(|index| image.partition(&topic.name, index));
        known.all(|one| one.leader != broker.id || broker.leadership.may_lead(&topic.name, one))
    })
}

fn append(call: Call, request: ProduceRequest) -> Handled {
    call.charge_produce();
    let ProduceRequest { acks, timeout_ms, .. } = request;
    let limit = Duration::from_millis(timeout_ms.max(0) as u64);
    let number = call.peer.gaps.begin();
    let mut produce = Produce {
        call,
        number,
        acks,
        limit,
        response: ProduceResponse::default(),
        at: SmallVec::new(),
        is_transactional: request.transactional_id.is_some(),
        paced_bytes: None,
    };
    let transactional_id = request.transactional_id.clone();
    if !may_write_transactions(&produce.call, &request) {
        return produce.refuse_all(&request).into();
    }

    let items = produce.precheck_partitions(request);
    if items.is_empty() {
        return produce.respond().into();
    }

    let is_late = |id: &Str| !transactions::admit_all(&produce.call, id, &items);
    if transactional_id.as_ref().is_some_and(is_late) {
        return Handled::Close;
    }

    let verifies = produce.call.broker.config().transaction_partition_verification_enable;
    let must_verify = transactional_id.is_some() && verifies && transactions::has_any(&items);
    let transactional_id = if must_verify { transactional_id } else { None };
    let takes_long = items.iter().any(|item| offload::is_slow_to_decompress(&item.records));
    if !takes_long && transactional_id.is_none() {
        return submit(produce, items);
    }

    Handled::barrier(async move {
        let mut items = items;
        if let Some(id) = &transactional_id {
            items = produce.verify(id, items).await;
        }

        if items.is_empty() {
            return produce.respond().into();
        }

        if takes_long {
            match offload::check(&produce.call.broker, items).await {
                Some(checked) => items = checked,
                None => return Handled::Close,
            }
        }
        submit(produce, items)
    })
}

/// Records of a transaction need the right to its id.
fn may_write_transactions(call: &Call, request: &ProduceRequest) -> bool {
    if call.broker.access.acls.is_none() {
        return true;
    }
    let partitions = request.topic_data.iter().flat_map(|t| &t.partition_data);
    let mut records = partitions.filter_map(|p| p.records.bytes());
    if !records.any(|records| transactions::is_transactional(records)) {
        return true;
    }
    let id = request.transactional_id.as_ref();
    id.is_some_and(|id| call.authorize(Operation::Write, ResourceType::TransactionalId, id))
}

/// Gets records into the shards' queues.
fn submit(mut produce: Produce, items: Vec<AppendItem>) -> Handled {
    let commit_within = (produce.acks == ACKS_ALL).then_some(produce.limit);
    let burst = produce.call.peer.burst();
    let urgency = produce.judge_urgency();
    produce.call.peer.has_fetched.store(false, Ordering::Release);
    let shards = produce.call.broker.shards();
    match shards.submit_append(items, Origin::Client, commit_within, burst, urgency) {
        Ok(Submitted::Queued(pending)) if produce.acks != 0 => {
            Handled::Direct(Box::pin(produce.run(pending)))
        }
        Ok(Submitted::Queued(pending)) => Handled::pending(produce.run(pending)),
        Ok(Submitted::Full(full)) => Handled::barrier(async move {
            match full.wait_and_submit(produce.call.broker.shards()).await {
                Ok(pending) => Handled::pending(produce.run(pending)),
                Err(ShardGone) => Handled::Close,
            }
        }),
        Err(ShardGone) => Handled::Close,
    }
}

/// Where the answer to an append goes, and how much it brought.
#[derive(Debug, Clone, Copy)]
struct Place {
    topic: usize,
    partition: usize,
    bytes: usize,
}

/// One request on its way.
struct Produce {
    call: Call,
    number: RequestNumber,
    acks: i16,
    limit: Duration,
    /// complete but for the results of the logs
    response: ProduceResponse,
    /// for each append
    at: SmallVec<[Place; 1]>,
    is_transactional: bool,
    /// The bytes with which the connection's pace counts this request, if it does.
    paced_bytes: Option<usize>,
}

impl Produce {
    /// Decides whether the records may wait for others to share their sync.
    fn judge_urgency(&mut self) -> Urgency {
        let broker = &self.call.broker;
        if broker.shards().gather_interval().is_zero() || self.is_transactional {
            return Urgency::Hurried;
        }
        if self.acks != ACKS_ALL {
            return Urgency::Unhurried;
        }

        let bytes = self.at.iter().map(|place| place.bytes).sum();
        self.paced_bytes = Some(bytes);
        self.call.peer.pace.lock().on_request(bytes, broker.uptime_ms())
    }

    /// The answer to a producer that may not write with its transactional id.
    fn refuse_all(mut self, request: &ProduceRequest) -> Answer {
        let partition = |data: &PartitionProduceData| PartitionProduceResponse {
            index: data.index,
            error_code: ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            base_offset: -1,
            ..PartitionProduceResponse::default()
        };
        let responses = request.topic_data.iter().map(|topic| TopicProduceResponse {
            name: topic.name.clone(),
            partition_responses: topic.partition_data.iter().map(partition).collect(),
            ..TopicProduceResponse::default()
        });
        self.response.responses = responses.collect();
        self.respond()
    }

    /// Sorts out what cannot be appended, and gives the rest.
    fn precheck_partitions(&mut self, request: ProduceRequest) -> Vec<AppendItem> {
        let image = self.call.broker.metadata.load();
        let names = request.topic_data.iter().map(|topic| &topic.name);
        let denied = self.call.denied_names(Operation::Write, ResourceType::Topic, names);
        let transactional_id = request.transactional_id.is_some();
        let mut items = Vec::with_capacity(1);
        self.response.responses.reserve_exact(request.topic_data.len());
        for topic in request.topic_data {
            let mut partitions = Vec::with_capacity(topic.partition_data.len());
            for data in topic.partition_data {
                let mut error_code = ErrorCode::NONE;
                let mut error_message = None;
                match self.check(&denied, &image, &topic.name, &data, transactional_id) {
                    // Up to version 2 these are no error, and a megabyte names a hundred thousand partitions with none.
                    Ok(records) if records.is_empty() => {}
                    Ok(records) => {
                        self.at.push(Place {
                            topic: self.response.responses.len(),
                            partition: partitions.len(),
                            bytes: records.len(),
                        });
                        items.push(AppendItem {
                            partition: image.key_of(&topic.name, data.index),
                            records,
                            checked: None,
                            provided: AppendCondition::Nothing,
                        });
                    }
                    Err(Refusal { code, message: why }) => {
                        self.record_refusal(&image, &topic.name, &data, code);
                        error_code = code;
                        error_message = why;
                    }
                }

                partitions.push(PartitionProduceResponse {
                    index: data.index,
                    error_code,
                    error_message,
                    base_offset: -1,
                    ..PartitionProduceResponse::default()
                });
            }

            if self.at.last().is_some_and(|place| place.topic == self.response.responses.len()) {
                self.call.note_topic(Direction::Write, &topic.name);
            }

            self.response.responses.push(TopicProduceResponse {
                name: topic.name,
                partition_responses: partitions,
                ..TopicProduceResponse::default()
            });
        }
        items
    }

    /// Keeps later batches from overtaking this one. A client without the right to the topic must not delay its producers.
    fn record_refusal(
        &self,
        image: &ClusterImage,
        topic: &str,
        data: &PartitionProduceData,
        code: ErrorCode,
    ) {
        let Some(records) = data.records.bytes() else { return };
        if code != ErrorCode::TOPIC_AUTHORIZATION_FAILED && is_idempotent(data) {
            self.call.broker.shards().record_refusal(&image.key_of(topic, data.index), records);
        }
    }

    /// Gives those whose partitions are in the producer's transaction, and answers the others.
    async fn verify(&mut self, transactional_id: &str, items: Vec<AppendItem>) -> Vec<AppendItem> {
        let knows_abortable = self.call.api_version >= WITH_ABORTABLE;
        let broker = &self.call.broker;
        let results = transactions::verify(broker, transactional_id, items, knows_abortable).await;
        let places = std::mem::take(&mut self.at);
        let mut verified = Vec::with_capacity(results.len());
        for (place, result) in places.into_iter().zip(results) {
            match result {
                Ok(item) => {
                    self.at.push(place);
                    verified.push(item);
                }
                Err(Refusal { code, message }) => {
                    let topic = &mut self.response.responses[place.topic];
                    let answer = &mut topic.partition_responses[place.partition];
                    answer.error_code = code;
                    answer.error_message = message;
                }
            }
        }
        verified
    }

    fn check(
        &self,
        denied: &DeniedNames,
        image: &ClusterImage,
        topic: &str,
        data: &PartitionProduceData,
        transactional_id: bool,
    ) -> Result<Bytes, Refusal> {
        check_allowed(denied, image, topic, data.index)?;
        let records = data.records.bytes().cloned().unwrap_or_default();
        check_records(&records, self.call.api_version, transactional_id)?;
        if !(ACKS_ALL..=1).contains(&self.acks) {
            return Err(ErrorCode::INVALID_REQUIRED_ACKS.into());
        }
        if is_internal(topic) && self.call.client_id.as_deref() != Some(ADMIN_CLIENT) {
            return Err(ErrorCode::INVALID_TOPIC_EXCEPTION.into());
        }

        // a producer with acks=0 does not send again, so its records are appended all the same
        let broker = &self.call.broker;
        // While the lease is in doubt, a refusal would leave a gap in the producer's sequence.
        if self.acks != 0
            && !broker.lease.is_valid()
            && !broker.lease.is_renewal_late()
            && !broker.leadership.may_acknowledge(topic, data.index)
        {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
        }
        Ok(records)
    }

    async fn run(mut self, pending: PendingAppend) -> Answer {
        let begun = self.call.start_work_timer();
        let Ok(done) = pending.wait().await else {
            return Answer::Close;
        };

        if let Some(bytes) = self.paced_bytes {
            let interval_ms = self.call.broker.shards().gather_interval().as_millis() as u64;
            self.call.peer.pace.lock().on_answer(bytes, self.call.broker.uptime_ms(), interval_ms);
        }

        // the way over the shard was this broker's own work, the wait for others was not
        let waited = done.iter().map(|appended| appended.waited).max();
        self.call.account.waited = waited;
        self.call.record_work_time(begun, waited);

        for (at, appended) in done.iter().enumerate() {
            self.fill_response(at, appended);
            if let Some((time, bytes)) = appended.conversion_cost() {
                self.call.account.record_conversion(time, bytes);
            }
        }

        // Every successor has what is committed, so acks=all needs no lease.
        if self.acks == ACKS_LEADER && !self.call.broker.lease.is_valid() {
            Box::pin(self.wait_for_lease()).await;
        }

        let has_gap =
            |appended: &Appended| matches!(appended.result, Err(LogError::OutOfOrderSequence(_)));
        if done.iter().any(has_gap) {
            Box::pin(self.call.peer.gaps.wait_for_earlier(self.number)).await;
        }
        self.respond()
    }

    /// Waits while the lease is in doubt, and takes back the acknowledgements of partitions that another broker may lead.
    async fn wait_for_lease(&mut self) {
        let broker = &self.call.broker;
        for topic in &mut self.response.responses {
            for answer in &mut topic.partition_responses {
                let name = &topic.name;
                let index = answer.index;
                let may_acknowledge = || broker.leadership.may_acknowledge(name, index);
                if answer.error_code.is_none() && !broker.lease.wait_until(may_acknowledge).await {
                    answer.error_code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
                    answer.base_offset = -1;
                }
            }
        }
    }

    fn partition_response_mut(&mut self, at: usize) -> &mut PartitionProduceResponse {
        let Place { topic, partition, .. } = self.at[at];
        &mut self.response.responses[topic].partition_responses[partition]
    }

    fn fill_response(&mut self, at: usize, appended: &Appended) {
        self.record_metrics(at, &appended.result);
        let answer = self.partition_response_mut(at);
        match &appended.result {
            Ok(info) => {
                let AppendInfo { first_offset, log_append_time, log_start, .. } = *info;
                answer.base_offset = first_offset;
                answer.log_append_time_ms = log_append_time;
                answer.log_start_offset = log_start;
                if let Some(why) = appended.uncommitted {
                    answer.error_code = why;
                }
            }
            Err(error) => {
                let index = answer.index;
                set_error(answer, error, appended.offsets.log_start);
                let address = self.call.peer.address;
                debug!("produce of {address} to partition {index}: {error}");
                if let Some(limit) = error.limit() {
                    let topic = &self.response.responses[self.at[at].topic].name;
                    report_limit(limit, format_args!("producer {address} in {topic}-{index}"));
                }
            }
        }
    }

    fn record_metrics(&self, at: usize, result: &Result<AppendInfo, LogError>) {
        let Place { topic, bytes, .. } = self.at[at];
        let topic = &self.response.responses[topic].name;
        let bytes = bytes as u64;
        let produced = match result {
            Ok(info) => {
                let new = info.first_offset >= 0 && !info.duplicate;
                let messages = if new { info.last_offset - info.first_offset + 1 } else { 0 };
                ProduceOutcome::Appended {
                    messages: u64::try_from(messages).unwrap_or(0),
                    bytes,
                    converted: self.call.api_version < 3,
                }
            }
            Err(error) => match error.code() {
                ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
                    ProduceOutcome::TooLarge(bytes)
                }
                ErrorCode::CORRUPT_MESSAGE => ProduceOutcome::Corrupt,
                ErrorCode::INVALID_RECORD => {
                    let (fault, count) = error.fault();
                    ProduceOutcome::Invalid(fault, count as u64)
                }
                code => ProduceOutcome::Refused { our_fault: !is_expected(code) },
            },
        };
        self.call.broker.metrics.topics.record_produce(topic, produced);
    }

    fn respond(mut self) -> Answer {
        self.call.peer.gaps.finish(self.number, &mut self.response);

        let failed = |p: &PartitionProduceResponse| p.error_code != ErrorCode::NONE;
        let mut partitions = self.response.responses.iter().flat_map(|t| &t.partition_responses);
        if self.acks == 0 {
            self.call.discard_thread_time();
            return match partitions.find(|p| failed(p)) {
                None => Answer::Nothing,
                // the only sign that such a client gets: it asks for metadata again
                Some(first) => {
                    info!(
                        "Closing connection of {} due to an error during a produce request with \
                         acks=0: partition {}: {}",
                        self.call.peer.address, first.index, first.error_code
                    );
                    Answer::Close
                }
            };
        }

        if self.call.api_version >= 10 && partitions.any(failed) {
            let image = self.call.broker.metadata.load_full();
            add_current_leaders(&mut self.response, &image, &self.call.peer.listener);
        }
        self.call.answer(&self.response)
    }
}

/// The checks of records that need no log (`ProduceRequest.validateRecords`).
fn check_records(records: &Bytes, version: i16, transactional_id: bool) -> Result<(), Refusal> {
    if version < 3 {
        return Ok(());
    }

    let mut batches = Batches::new(records);
    let header = match batches.next() {
        Some(Ok(batch)) => batch.header,
        Some(Err(e)) => {
            let why = e.to_string();
            return Err(Refusal::new(LogError::from(e).code(), why));
        }
        None => return Err(ErrorCode::INVALID_RECORD.into()),
    };

    if header.magic != 2 {
        return Err(ErrorCode::INVALID_RECORD.into());
    }

    let zstd = matches!(header.compression(), Ok(Compression::Zstd));
    if zstd && version < 7 {
        return Err(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE.into());
    }
    if batches.next().is_some() {
        return Err(ErrorCode::INVALID_RECORD.into());
    }
    if header.is_transactional() && !transactional_id {
        return Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.into());
    }
    Ok(())
}

/// Errors that every cluster has at times.
fn is_expected(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::CORRUPT_MESSAGE
            | ErrorCode::MESSAGE_TOO_LARGE
            | ErrorCode::RECORD_LIST_TOO_LARGE
            | ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::KAFKA_STORAGE_ERROR
    )
}

fn set_error(answer: &mut PartitionProduceResponse, error: &LogError, log_start: i64) {
    let code = error.code();
    answer.error_code = code;
    if !is_expected(code) {
        answer.log_start_offset = log_start;
    }

    // Java's text for the code would blame the replicas.
    if let Some(limit) = error.limit() {
        answer.error_message = Some(Str::from(limit.to_string()));
        return;
    }

    let records = error.record_errors();
    // the reason is what a producer can tell its user, though Java's broker leaves them out
    let has_reason =
        matches!(error, LogError::NotEnoughReplicas { .. } | LogError::DiskFull { .. });
    if records.is_empty() && !has_reason {
        return;
    }

    let message = if has_reason { explain(code, error) } else { error.to_string() };
    answer.error_message = Some(Str::from(message));
    answer.record_errors = records
        .iter()
        .map(|record| BatchIndexAndErrorMessage {
            batch_index: record.index,
            batch_index_error_message: Some(Str::from(&record.message)),
            ..BatchIndexAndErrorMessage::default()
        })
        .collect();
}

/// Adds the current leader of each partition that another broker leads (KIP-951).
fn add_current_leaders(response: &mut ProduceResponse, image: &ClusterImage, listener: &str) {
    for topic in &mut response.responses {
        let elsewhere =
            |p: &&mut PartitionProduceResponse| p.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
        for answer in topic.partition_responses.iter_mut().filter(elsewhere) {
            let (leader_id, leader_epoch, node) =
                leader_of(image, &topic.name, answer.index, listener);
            answer.current_leader =
                LeaderIdAndEpoch { leader_id, leader_epoch, ..LeaderIdAndEpoch::default() };

            let known = &mut response.node_endpoints;
            if let Some((host, port, rack)) = node
                && known.iter().all(|n| n.node_id != leader_id)
            {
                known.push(NodeEndpoint {
                    node_id: leader_id,
                    host,
                    port,
                    rack,
                    ..NodeEndpoint::default()
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_of_producer_ids_does_not_blame_the_replicas() {
        let mut answer = PartitionProduceResponse::default();
        set_error(&mut answer, &LogError::TooManyProducers { limit: 7 }, 0);
        assert_eq!(answer.error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
        assert!(answer.error_message.unwrap().starts_with("A broker keeps at most 7 producer ids"));
    }
}
