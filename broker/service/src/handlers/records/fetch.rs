//! Fetch: what records a client gets, and what it waits for. Record bytes are named by file and
//! position and go out by sendfile, except for a few new ones. Mirrors kafka.server.KafkaApis.handleFetchRequest and
//! ReplicaManager.fetchMessages.
#![allow(clippy::disallowed_methods, reason = "measures how long requests wait")]

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use broker_cluster::replication::fetch_notes::{FIRST_VERSION_WITH_NOTES, FetchNotes};
use broker_cluster::replication::repair_source::REPAIR_REPLICA_ID;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::security::{Operation, ResourceType};
use broker_storage::fetch::convert::{self, ConvertError, Stored};
use broker_storage::fetch::session::{
    Answered, BegunFetch, Context, ReadConditions, Wanted, follower_id,
};
use broker_storage::log::file::{self, MAX_COPIED_BYTES};
use broker_storage::log::{Isolation, LogError, ReadPlan};
use broker_storage::metadata::{ClusterImage, Node};
use broker_storage::shard::{
    Budget, FollowerFetch, Found, ReadItem, ReadItems, ReadWait, Round, ShardGone, Slot,
};
use proto::kafka::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchRequest, FetchResponse, FetchableTopicResponse,
    LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use proto::kafka::{ErrorCode, Records, Region, Uuid};
use tracing::{debug, warn};

use super::leader_of;
use crate::handlers::security::access::DeniedNames;
use crate::handlers::{Answer, Call, Handled};
use crate::service::inquiry::clients::Direction;

/// From this version on a consumer may be sent to a follower, which serves it (`FetchParams.fetchOnlyLeader`). What a
/// follower's own `replica.selector.class` is does not count: a leader that sends consumers here has another one.
const FROM_ANY_REPLICA: i16 = 11;

pub(in crate::handlers) fn handle(mut call: Call, request: FetchRequest) -> Handled {
    let image = call.broker.metadata.load_full();
    let now_ms = call.broker.uptime_ms();
    let sessions = &call.broker.fetch_sessions;
    let mut conditions = ReadConditions::new(call.api_version, &request, &image);
    conditions.access = call.broker.access.acls.as_ref().map(|control| {
        let principal = call.peer.principal.clone();
        let address = call.peer.address.ip();
        (principal, address, control.authorizer().generation)
    });

    let BegunFetch { context, round, wanted, idle } =
        sessions.begin(now_ms, conditions, &request, &image);
    let follower = follower_id(&request);
    // it gets records that are not committed, and no quota counts for it
    let is_foreign = follower.is_some() && !call.authorize_on_cluster(&[Operation::ClusterAction]);
    call.account.follower = follower.is_some() && !is_foreign;

    // A broker's user may replicate a topic without the right to read it.
    let is_repair = request.replica_id == REPAIR_REPLICA_ID && call.is_from_broker();
    call.is_repair = is_repair;
    let denied = match follower {
        Some(_) => DeniedNames::default(),
        None if is_repair => DeniedNames::default(),
        None => {
            let names = wanted.iter().filter_map(|one| one.topic.as_ref());
            call.denied_names(Operation::Read, ResourceType::Topic, names)
        }
    };

    let near = match follower {
        None if call.api_version >= FROM_ANY_REPLICA => {
            brokers_in_rack(&call, &request.rack_id, &image)
        }
        _ => None,
    };
    let fetch = Fetch {
        any_replica: follower.is_none() && call.api_version >= FROM_ANY_REPLICA,
        has_notes: (follower.is_some() || is_repair)
            && call.api_version >= FIRST_VERSION_WITH_NOTES,
        near,
        limits: Limits::new(&call, &request, follower.is_some()),
        follower: follower.map(|id| (id, BrokerEpoch(request.replica_state.replica_epoch))),
        context,
        image,
        call,
        has_converted: false,
        copied_bytes: 0,
    };

    let mut reading = wanted;
    let mut refused = Vec::new();
    reading.retain(|one| {
        let error = if is_foreign {
            Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        } else {
            fetch.precheck_error(one, &denied)
        };
        if let Some(data) = error.map(error_partition) {
            refused.push(Answered { wanted: one.clone(), data, is_idle: false });
        }
        error.is_none()
    });

    if follower.is_none() {
        let by_topic = reading.chunk_by(|a, b| a.topic == b.topic);
        for topic in by_topic.filter_map(|partitions| partitions[0].topic.as_ref()) {
            fetch.call.note_topic(Direction::Read, topic);
        }
    }

    if reading.is_empty() && idle == 0 {
        return fetch.respond(refused).into();
    }

    // a partition has few followers, and may have thousands of consumers
    let is_direct =
        fetch.call.account.follower && convert::max_magic_for(fetch.call.api_version).is_none();
    let answer = Box::pin(fetch.run(round, reading, idle, refused));
    if is_direct { Handled::Direct(answer) } else { Handled::Pending(answer) }
}

/// Byte limits and wait time of a fetch.
#[derive(Debug, Clone, Copy)]
struct Limits {
    max_bytes: usize,
    min_bytes: usize,
    max_wait: Duration,
    isolation: Isolation,
}

impl Limits {
    fn new(call: &Call, request: &FetchRequest, of_follower: bool) -> Self {
        let most = if of_follower {
            i32::MAX
        } else {
            call.broker.config().fetch_max_bytes.min(call.max_fetch_bytes())
        };
        let max_bytes = size(request.max_bytes.min(most));
        Self {
            max_bytes,
            min_bytes: size(request.min_bytes).min(max_bytes),
            max_wait: Duration::from_millis(request.max_wait_ms.max(0) as u64),
            isolation: match (of_follower, request.isolation_level) {
                (true, _) => Isolation::LogEnd,
                (false, 1) => Isolation::TxnCommitted,
                (false, _) if call.is_repair => Isolation::Repair,
                (false, _) => Isolation::HighWatermark,
            },
        }
    }

    /// Returns the bytes that one partition may read. A follower's limit also tells whether it has room, and stays as it is.
    fn max_bytes_of(&self, one: &Wanted) -> usize {
        match self.isolation {
            Isolation::LogEnd => size(one.max_bytes),
            _ => size(one.max_bytes).min(self.max_bytes),
        }
    }
}

/// Brokers in the consumer's rack, if this one is elsewhere (RackAwareReplicaSelector).
fn brokers_in_rack(call: &Call, rack: &str, image: &ClusterImage) -> Option<Arc<[BrokerId]>> {
    if rack.is_empty() || !call.broker.config().has_rack_aware_selector() {
        return None;
    }
    let is_there = |node: &&Arc<Node>| node.rack.as_deref() == Some(rack);
    let near = image.nodes.values().filter(is_there).map(|node| BrokerId(node.id));
    let near: Arc<[BrokerId]> = near.collect();
    (!near.is_empty() && !near.contains(&BrokerId(call.broker.id))).then_some(near)
}

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

/// `FetchResponse.partitionResponse`
fn error_partition(error_code: ErrorCode) -> PartitionData {
    PartitionData {
        error_code,
        high_watermark: -1,
        aborted_transactions: Some(Vec::new()),
        records: no_records(),
        ..PartitionData::default()
    }
}

fn no_records() -> Records {
    Records::Bytes(bytes::Bytes::new())
}

/// One request on its way.
struct Fetch {
    call: Call,
    limits: Limits,
    /// the broker that fetches to have a replica, and the epoch of its registration
    follower: Option<(BrokerId, BrokerEpoch)>,
    /// consumers may read from followers
    any_replica: bool,
    /// another replica fetches, and can read [`FetchNotes`]
    has_notes: bool,
    near: Option<Arc<[BrokerId]>>,
    context: Context,
    image: Arc<ClusterImage>,
    /// the answer has records that were rewritten
    has_converted: bool,
    copied_bytes: usize,
}

impl Fetch {
    /// Why a partition is not even looked for.
    fn precheck_error(&self, one: &Wanted, denied: &DeniedNames) -> Option<ErrorCode> {
        let Some(topic) = &one.topic else {
            return Some(ErrorCode::UNKNOWN_TOPIC_ID);
        };
        if denied.contains(topic) {
            return Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
        let Some(known) = self.image.topic(topic) else {
            return Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        };
        if !known.partitions.contains_key(&one.partition) {
            return Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        }

        let ids_differ = !one.topic_id.is_zero() && !known.id.is_zero() && one.topic_id != known.id;
        ids_differ.then_some(ErrorCode::INCONSISTENT_TOPIC_ID)
    }

    /// Lets a consumer that has just connected or written see what `acks=1` has answered. Later fetches wait for it as usual, so
    /// they add no sync.
    async fn show_answered_records(&self, items: &ReadItems) -> Result<(), ShardGone> {
        if self.follower.is_some() || self.call.peer.has_fetched.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let partitions = items.iter().map(|(_, item)| item.partition.clone()).collect();
        Box::pin(self.call.broker.shards().show_answered_records(partitions)).await
    }

    async fn run(
        mut self,
        round: Round,
        reading: Vec<Wanted>,
        idle: usize,
        refused: Vec<Answered>,
    ) -> Answer {
        let hard = self.call.api_version <= 2;
        let mut budget = Budget::new(self.limits.max_bytes, hard);
        let item = |one: &Wanted| ReadItem {
            partition: self.image.key_of(one.topic.as_deref().unwrap_or_default(), one.partition),
            offset: one.fetch_offset,
            max_bytes: self.limits.max_bytes_of(one),
            isolation: self.limits.isolation,
            leader_epoch: one.leader_epoch.known(),
            last_fetched_epoch: one.last_fetched_epoch.known(),
            follower: self
                .follower
                .map(|(id, epoch)| FollowerFetch::new(id, epoch, one.log_start_offset)),
            any_replica: self.any_replica,
            near: self.near.clone(),
            min_one_batch: budget.asks_for_whole_batches(),
        };

        let items: ReadItems = reading.iter().map(|one| (one.slot, item(one))).collect();
        if self.show_answered_records(&items).await.is_err() {
            return Answer::Close;
        }
        let Ok(results) = self.read(&round, items, idle).await else {
            return Answer::Close;
        };

        let mut results = self.context.order_results(reading, results);
        let shards = self.call.broker.shards();
        let max_wait = self.limits.max_wait;
        let loaded = shards.load_offers(&mut results, |one| size(one.max_bytes), budget, max_wait);
        if loaded.await.is_err() {
            return Answer::Close;
        }

        let bytes = || {
            let mut budget = budget;
            let found =
                results.iter().filter_map(|(one, found)| Some((one, found.result.as_ref().ok()?)));
            let taken = found.map(|(one, plan)| {
                budget.grant_bytes(plan.len, plan.first_batch_len, size(one.max_bytes))
            });
            taken.sum()
        };

        if !self.call.charge_fetch(bytes) {
            return self.throttled_answer();
        }

        let mut answers = Vec::with_capacity(results.len() + refused.len());
        let metrics = self.call.broker.metrics.clone();
        let stats = &metrics.topics;
        let reassigned = match self.follower {
            Some(_) => self.call.broker.replicas.reassigning_partitions(),
            None => Arc::default(),
        };

        for (one, Found { result, is_idle, .. }) in results {
            let offsets_per_byte = result.as_ref().map_or(0.0, |plan| plan.offsets_per_byte);
            let notes = match &result {
                Ok(plan) => FetchNotes::for_plan(plan, one.log_start_offset),
                Err(error) => FetchNotes::for_error(error),
            };
            let mut answer = match result {
                Ok(plan) => self.partition_data(&mut budget, &one, plan).await,
                Err(e) => self.read_error_data(&one, &e),
            };
            if self.has_notes {
                answer.unknown_tags = notes.to_tags();
            }

            let topic = one.topic.as_deref().unwrap_or_default();
            let ours = answer.error_code == ErrorCode::UNKNOWN_SERVER_ERROR;
            let bytes = answer.records.len() as u64;
            let records = (bytes as f64 * f64::from(offsets_per_byte)).round() as u64;
            stats.record_fetch(topic, records, bytes, self.follower.is_some(), ours);

            if let Some((follower, _)) = self.follower {
                self.count(topic, one.partition, answer.records.len());
                let adding = (!reassigned.is_empty())
                    .then(|| reassigned.get(&super::partition(topic, one.partition)));
                if adding.flatten().is_some_and(|ids| ids.contains(&follower)) {
                    stats.all().reassignment_bytes_out.add(bytes);
                }
            }
            answers.push(Answered { wanted: one, data: answer, is_idle });
        }

        answers.extend(refused);
        self.respond(answers)
    }

    /// Counts sent bytes against the replication quota. Followers in sync are counted too, but
    /// never throttled.
    fn count(&self, topic: &str, partition: i32, bytes: usize) {
        let throttle = &self.call.broker.shards().throttles().leader;
        if throttle.applies_to(topic, partition) {
            throttle.record(bytes);
        }
    }

    /// Reads, and counts the requests that wait for records. `idle` is the number of the session's other partitions.
    async fn read(
        &self,
        round: &Round,
        items: ReadItems,
        idle: usize,
    ) -> Result<Vec<(Slot, Found)>, ShardGone> {
        let shards = self.call.broker.shards();
        let wait = ReadWait { min_bytes: self.limits.min_bytes, max_wait: self.limits.max_wait };
        if wait.min_bytes == 0 || wait.max_wait.is_zero() {
            return shards.fetch(round, items, wait).await;
        }

        let waiting = &self.call.broker.metrics.waiting;
        let _waits = waiting.fetch.track_wait(items.len() + idle);
        let begun = Instant::now();
        let results = shards.fetch(round, items, wait).await;
        if begun.elapsed() >= wait.max_wait {
            waiting.fetch_expires.add(1);
        }
        results
    }

    async fn partition_data(
        &mut self,
        budget: &mut Budget,
        one: &Wanted,
        plan: ReadPlan,
    ) -> PartitionData {
        let len = budget.grant_bytes(plan.len, plan.first_batch_len, size(one.max_bytes));
        if plan.zstd && self.call.api_version < 10 {
            return error_partition(ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
        }

        let old_magic = convert::max_magic_for(self.call.api_version);
        let records = match plan.file {
            Some(file) if len > 0 => match old_magic {
                None if !plan.has_empty_row => match plan.copy.filter(|copy| len <= copy.len()) {
                    Some(copy) => Records::Bytes(copy.slice(..len)),
                    None => self.stored_records(file, plan.position, len, plan.in_memory),
                },
                Some(_) if !plan.down_conversion => {
                    return error_partition(ErrorCode::UNSUPPORTED_VERSION);
                }
                magic => {
                    let stored = Stored {
                        file,
                        position: plan.position,
                        len,
                        first_batch: plan.first_batch_len,
                        first_offset: one.fetch_offset,
                    };

                    let converted = self.convert_records(one, stored, magic);
                    match converted.await {
                        Ok(records) => records,
                        Err(error) => return error_partition(error),
                    }
                }
            },
            _ => no_records(),
        };

        let aborted = plan.aborted.map(|all| {
            all.iter()
                .map(|txn| AbortedTransaction {
                    producer_id: txn.producer_id,
                    first_offset: txn.first_offset,
                    ..AbortedTransaction::default()
                })
                .collect()
        });

        PartitionData {
            high_watermark: plan.offsets.high_watermark,
            last_stable_offset: plan.offsets.last_stable,
            log_start_offset: plan.offsets.log_start,
            aborted_transactions: aborted,
            preferred_read_replica: plan.nearest.unwrap_or(BrokerId::NONE).get(),
            diverging_epoch: plan.diverging.map_or_else(EpochEndOffset::default, |end| {
                EpochEndOffset {
                    epoch: end.epoch.get(),
                    end_offset: end.end_offset,
                    ..EpochEndOffset::default()
                }
            }),
            records,
            ..PartitionData::default()
        }
    }

    /// Records as the file has them.
    fn stored_records(
        &mut self,
        file: Arc<File>,
        position: u64,
        len: usize,
        in_memory: bool,
    ) -> Records {
        if in_memory
            && self.copied_bytes + len <= MAX_COPIED_BYTES
            && let Some(bytes) = file::read_cached(&file, position, len)
        {
            self.copied_bytes += len;
            return Records::Bytes(bytes);
        }
        Records::Region(Region { file, position, len, in_memory })
    }

    /// Records rewritten for an old client, or without their empty batches.
    async fn convert_records(
        &mut self,
        one: &Wanted,
        mut stored: Stored,
        magic: Option<u8>,
    ) -> Result<Records, ErrorCode> {
        let broker = self.call.broker.clone();
        let (len, share) =
            broker.conversions.reserve_memory(stored.len, stored.first_batch, !self.has_converted);
        if len == 0 {
            return Ok(no_records());
        }

        stored.len = len;
        self.has_converted = true;
        let topic = one.topic.as_deref().unwrap_or_default();
        let begun = Instant::now();
        let read = stored.len;
        match stored.convert(magic, &broker.conversions, share).await {
            Ok(bytes) if magic.is_none() => Ok(Records::Bytes(bytes)),
            Ok(bytes) => {
                let account = &mut self.call.account;
                account.record_conversion(begun.elapsed(), read + bytes.len());
                self.call.broker.metrics.topics.record_fetch_conversion(topic);
                Ok(Records::Bytes(bytes))
            }
            Err(ConvertError::Records(e)) => {
                debug!("[{topic}-{}] not for old clients: {e}", one.partition);
                Err(LogError::from(e).code())
            }
            Err(ConvertError::Io(e)) => {
                warn!("[{topic}-{}] {e}", one.partition);
                Err(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            }
        }
    }

    fn read_error_data(&self, one: &Wanted, error: &LogError) -> PartitionData {
        let mut code = error.code();
        debug!(
            "fetch of {} from {}-{}: {error}",
            self.call.peer.address,
            one.topic.as_deref().unwrap_or_default(),
            one.partition
        );
        if code == ErrorCode::KAFKA_STORAGE_ERROR && self.call.api_version <= 5 {
            // clients of that time know no such code; this one makes them ask again
            code = ErrorCode::NOT_LEADER_OR_FOLLOWER;
        }
        PartitionData { aborted_transactions: None, ..error_partition(code) }
    }

    /// Nothing, for a consumer that has had too much. Its session stays as it is, and a new one does not begin.
    fn throttled_answer(mut self) -> Answer {
        self.context = self.context.without_answers();
        self.respond(Vec::new())
    }

    fn respond(self, answers: Vec<Answered>) -> Answer {
        let sessions = &self.call.broker.fetch_sessions;
        let now_ms = self.call.broker.uptime_ms();
        let outcome = sessions.finish(now_ms, self.context, answers);
        let mut response = FetchResponse {
            error_code: outcome.error,
            session_id: outcome.session_id,
            ..FetchResponse::default()
        };

        for answered in outcome.answers {
            let one = answered.wanted;
            let mut answer = answered.data;
            answer.partition_index = one.partition;

            if self.call.api_version >= 16
                && matches!(
                    answer.error_code,
                    ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::FENCED_LEADER_EPOCH
                )
            {
                add_current_leader(&self.call, &self.image, &one, &mut answer, &mut response);
            }

            match response.responses.last_mut() {
                Some(topic) if is_same_topic(topic, &one) => topic.partitions.push(answer),
                _ => response.responses.push(FetchableTopicResponse {
                    topic: one.topic.unwrap_or_default(),
                    topic_id: one.topic_id,
                    partitions: vec![answer],
                    ..FetchableTopicResponse::default()
                }),
            }
        }
        self.call.answer(&response)
    }
}

fn is_same_topic(topic: &FetchableTopicResponse, one: &Wanted) -> bool {
    topic.topic_id == one.topic_id
        && (topic.topic_id != Uuid::ZERO || Some(&topic.topic) == one.topic.as_ref())
}

/// Adds the current leader to the answer (KIP-951).
fn add_current_leader(
    call: &Call,
    image: &ClusterImage,
    one: &Wanted,
    answer: &mut PartitionData,
    response: &mut FetchResponse,
) {
    let topic = one.topic.as_deref().unwrap_or_default();
    let (leader_id, leader_epoch, node) =
        leader_of(image, topic, one.partition, &call.peer.listener);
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
