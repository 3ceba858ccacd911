//! Produces to one topic: records are gathered into batches by partition, sent to the leaders one
//! request at a time each, and sent again where that may help (Java: `KafkaProducer`,
//! `RecordAccumulator`, `Sender`). Never reorders the records of a partition; with idempotence
//! never doubles one.
#![allow(clippy::disallowed_methods, reason = "a driver measures how long it has been trying")]

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto::kafka::messages::produce::{
    PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData,
};
use proto::kafka::{ErrorCode, Records, Str, Uuid};
use proto::records::{BatchOptions, Compression, V2_OVERHEAD};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{Cluster, may_come};
use super::connection::{CallError, Connection};
use super::partitioner::{Partitioner, partition_for_key};
use super::produce_call::{Outcome, partition_outcomes, send_request};
pub use super::producer_record::ProducerRecord;
use super::producer_record::{build_message_set, build_record_batch, sequence_after};
pub use super::reports::DeliveryError;
use super::reports::Reported;
use super::transactions::{TransactionError, TransactionOptions, Transactions};

/// The knobs of a producer, named as Java's `ProducerConfig`.
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    pub acks: i16,
    pub compression: Compression,
    pub batch_size: usize,
    pub buffer_memory: usize,
    pub retries: u32,
    pub retry_backoff: Duration,
    pub retry_backoff_max: Duration,
    pub metadata_max_age: Duration,
    /// limits each record
    pub max_request_size: usize,
    pub request_timeout: Duration,
    pub delivery_timeout: Duration,
    pub max_block: Duration,
    pub idempotence: bool,
    pub partitioner: Partitioner,
    /// keep what was delivered for [`Producer::take_acked`]
    pub keep_acked: bool,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            acks: -1,
            compression: Compression::None,
            batch_size: 16 << 10,
            buffer_memory: 32 << 20,
            retries: u32::MAX,
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            metadata_max_age: Duration::from_secs(300),
            max_request_size: usize::MAX,
            request_timeout: Duration::from_secs(30),
            delivery_timeout: Duration::from_secs(120),
            max_block: Duration::from_secs(60),
            idempotence: true,
            partitioner: Partitioner::ByKey,
            keep_acked: false,
        }
    }
}

/// Records that could not be delivered, and why.
#[derive(Debug)]
pub struct Undelivered {
    pub records: Vec<ProducerRecord>,
    pub reason: DeliveryError,
}

/// Records that a leader has taken.
#[derive(Debug)]
pub struct Acked {
    pub partition: i32,
    /// offset of the first, or -1 where the broker did not give one
    pub base_offset: i64,
    pub records: Vec<ProducerRecord>,
}

#[derive(Debug)]
struct Batch {
    records: Vec<ProducerRecord>,
    bytes: usize,
    attempts: u32,
    created: Instant,
    /// set at the first try: a repetition is the same to the byte
    encoded: Option<(i16, Bytes)>,
}

impl Batch {
    fn new(records: Vec<ProducerRecord>, created: Instant) -> Self {
        Self {
            bytes: records.iter().map(ProducerRecord::size).sum(),
            records,
            attempts: 0,
            created,
            encoded: None,
        }
    }
}

#[derive(Debug, Default)]
struct Partition {
    leader: i32,
    queue: VecDeque<Batch>,
    next_sequence: i32,
}

/// The partitions of a request, and the answer.
type Answer = (Vec<usize>, Result<Option<ProduceResponse>, CallError>);

#[derive(Debug)]
pub struct Producer {
    cluster: Cluster,
    topic: Str,
    options: ProducerOptions,
    /// never shrinks, so that no sequence number is used twice
    partitions: Vec<Partition>,
    /// the number of partitions that the topic has now
    partition_count: usize,
    topic_id: Uuid,
    metadata_asked: Instant,
    /// where records without a key go until its batch is full
    sticky: usize,
    /// the partition whose turn is next in a round robin
    turn: usize,
    random: u64,
    buffered: usize,
    /// id and epoch, once asked for
    identity: Option<(i64, i16)>,
    /// whether brokers have a batch that was given up is not known, and its sequence numbers are not either
    is_identity_over: bool,
    /// a send has failed since the last metadata, so a leader may have changed
    is_metadata_stale: bool,
    /// requests under way. A flush that was dropped leaves them to the next one.
    running: JoinSet<Answer>,
    acked: Vec<Acked>,
    lost: Vec<Undelivered>,
    transactions: Option<Transactions>,
    /// why the open transaction can't be committed: it has lost a record
    spoilt: Option<String>,
}

impl Producer {
    pub fn new(cluster: Cluster, topic: &str, options: ProducerOptions, seed: u64) -> Self {
        Self {
            cluster,
            topic: topic.into(),
            options,
            partitions: Vec::new(),
            partition_count: 0,
            topic_id: Uuid::ZERO,
            metadata_asked: Instant::now(),
            sticky: 0,
            turn: 0,
            random: seed | 1,
            buffered: 0,
            identity: None,
            is_identity_over: false,
            is_metadata_stale: false,
            running: JoinSet::new(),
            acked: Vec::new(),
            lost: Vec::new(),
            transactions: None,
            spoilt: None,
        }
    }

    /// From here on all records are in transactions. The first one begins with the next record.
    pub async fn init_transactions(
        &mut self,
        options: TransactionOptions,
    ) -> Result<(), TransactionError> {
        let mut transactions = Transactions::new(options);
        self.identity = Some(transactions.init(&mut self.cluster).await?);
        self.transactions = Some(transactions);
        Ok(())
    }

    /// Commits what was sent and flushed since the last time. A transaction that has lost a record is aborted: that is an
    /// error.
    pub async fn commit_transaction(&mut self) -> Result<(), TransactionError> {
        let Some(transactions) = &mut self.transactions else {
            return Ok(());
        };
        let Some(reason) = self.spoilt.take() else {
            return transactions.end(&mut self.cluster, true).await;
        };

        transactions.end(&mut self.cluster, false).await?;
        // Which sequence numbers the brokers have seen is not known.
        self.identity = Some(transactions.init(&mut self.cluster).await?);
        for partition in &mut self.partitions {
            partition.next_sequence = 0;
        }
        Err(TransactionError::Aborted(reason))
    }

    /// The partitions that get something belong to the transaction first.
    async fn add_partitions_to_txn(&mut self) -> Result<(), TransactionError> {
        let Some(transactions) = &mut self.transactions else {
            return Ok(());
        };
        let partitions = self.partitions.iter().enumerate();
        let filled = partitions.filter(|(_, partition)| !partition.queue.is_empty());
        let filled = filled.map(|(at, _)| (self.topic.clone(), at as i32));
        transactions.add_partitions(&mut self.cluster, filled).await
    }

    /// Returns the records acknowledged since the last call.
    pub fn take_acked(&mut self) -> Vec<Acked> {
        std::mem::take(&mut self.acked)
    }

    /// Takes a record; `true` when enough is gathered that [`Self::flush`] should follow.
    pub async fn send(&mut self, record: ProducerRecord) -> Result<bool, Undelivered> {
        if let Err(reason) = self.prepare_for(&record).await {
            self.fail_transaction(&reason.to_string());
            return Err(Undelivered { records: vec![record], reason });
        }

        self.buffered += record.size();
        self.enqueue(record);
        Ok(self.buffered >= self.options.buffer_memory.min(1 << 20))
    }

    /// Checks the size of a record, and gets the metadata to choose its partition.
    async fn prepare_for(&mut self, record: &ProducerRecord) -> Result<(), DeliveryError> {
        let size = record.size() + V2_OVERHEAD;
        let limit = self.options.max_request_size;
        if size > limit {
            let reason =
                format!("The message takes {size} bytes, and max.request.size is {limit}.");
            return Err(DeliveryError::Explained(reason));
        }

        if self.partitions.is_empty() {
            return self.wait_for_topic().await;
        }

        let is_first = self.buffered == 0;
        if is_first && self.metadata_asked.elapsed() >= self.options.metadata_max_age {
            // After a failure the flush asks again, and reports it.
            self.is_metadata_stale = self.refresh_metadata().await.is_err();
        }
        Ok(())
    }

    fn enqueue(&mut self, record: ProducerRecord) {
        let size = record.size();
        let (at, is_sticky) = match (self.options.partitioner, &record.key) {
            (Partitioner::RoundRobin, _) => (self.take_turn(), false),
            (Partitioner::ByKey, Some(key)) => {
                (partition_for_key(key, self.partition_count), false)
            }
            _ => (self.sticky, true),
        };

        let limit = self.options.batch_size;
        let queue = &mut self.partitions[at].queue;
        let open = queue.back_mut().filter(|b| b.encoded.is_none() && b.bytes + size <= limit);
        match open {
            Some(batch) => {
                batch.bytes += size;
                batch.records.push(record);
            }
            None => {
                let full = !queue.is_empty();
                queue.push_back(Batch::new(vec![record], Instant::now()));
                if is_sticky && full {
                    self.next_sticky();
                }
            }
        }
    }

    fn take_turn(&mut self) -> usize {
        let count = self.partition_count;
        let mut order = (self.turn..self.turn + count).map(|at| at % count);
        let at = order.find(|at| self.partitions[*at].leader >= 0).unwrap_or(self.turn % count);
        self.turn = at + 1;
        at
    }

    fn fail_transaction(&mut self, reason: &str) {
        if self.transactions.is_some() {
            self.spoilt.get_or_insert_with(|| reason.to_owned());
        }
    }

    /// Java: the partition of records without a key changes at random with each full batch.
    fn next_sticky(&mut self) {
        // xorshift: spreads load, nothing depends on its quality.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let live: Vec<usize> =
            (0..self.partitions.len()).filter(|i| self.partitions[*i].leader >= 0).collect();
        let among = live.len().max(1) as u64;
        let pick = (self.random % among) as usize;
        self.sticky = live.get(pick).copied().unwrap_or(0);
    }

    async fn wait_for_topic(&mut self) -> Result<(), DeliveryError> {
        let begun = Instant::now();
        let mut reported = Reported::default();
        while begun.elapsed() < self.options.max_block {
            match self.refresh_metadata().await {
                Ok(ErrorCode::NONE) if !self.partitions.is_empty() => {
                    self.next_sticky();
                    return Ok(());
                }
                Ok(error) if may_come(error) => {
                    let line = self.cluster.explain_missing_topic(&self.topic, error);
                    warn_once!(&mut reported, line);
                }
                Ok(error) => return Err(DeliveryError::Code(error)),
                Err(error) => warn_once!(&mut reported, self.cluster.explain_failed_call(&error)),
            }
            sleep(self.options.retry_backoff).await;
        }

        Err(DeliveryError::Explained(format!(
            "Topic {} not present in metadata after {} ms.",
            self.topic,
            self.options.max_block.as_millis()
        )))
    }

    /// Asks for the current leaders of the partitions.
    async fn refresh_metadata(&mut self) -> Result<ErrorCode, CallError> {
        let topic = self.topic.clone();
        self.metadata_asked = Instant::now();
        let response = self.cluster.fetch_metadata_or_create(&[&topic]).await?;
        self.is_metadata_stale = false;
        let found = response.topics.into_iter().next();
        let Some(topic) = found else {
            return Ok(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        };
        if topic.error_code.is_none() && !topic.partitions.is_empty() {
            self.update_leaders(&topic);
        } else if may_come(topic.error_code) {
            // Records wait for a deleted topic, and do not use up their retries at its former leaders.
            self.partitions.iter_mut().for_each(|partition| partition.leader = -1);
        }
        Ok(topic.error_code)
    }

    fn update_leaders(&mut self, topic: &MetadataResponseTopic) {
        // Only a topic that was created again can have fewer partitions. With the same id the answer is outdated.
        let is_same = topic.topic_id == self.topic_id && topic.topic_id != Uuid::ZERO;
        if !is_same || topic.partitions.len() > self.partition_count {
            self.partition_count = topic.partitions.len();
        }
        self.topic_id = topic.topic_id;

        let count = topic.partitions.len().max(self.partitions.len());
        self.partitions.resize_with(count, Partition::default);
        for partition in &topic.partitions {
            let at = usize::try_from(partition.partition_index).unwrap_or(usize::MAX);
            if let Some(known) = self.partitions.get_mut(at) {
                known.leader = partition.leader_id;
            }
        }
        self.reroute_orphans();
    }

    /// Chooses new partitions for the records of partitions that no longer exist.
    fn reroute_orphans(&mut self) {
        let mut orphans = Vec::new();
        for gone in &mut self.partitions[self.partition_count..] {
            gone.leader = -1;
            orphans.extend(gone.queue.drain(..).flat_map(|batch| batch.records));
        }

        if self.sticky >= self.partition_count {
            self.next_sticky();
        }
        for record in orphans {
            self.enqueue(record);
        }
    }

    /// Returns the pause before a retry, which doubles with each attempt of a batch.
    fn backoff(&self) -> Duration {
        let waiting = self.partitions.iter().filter_map(|partition| partition.queue.front());
        let attempts = waiting.map(|batch| batch.attempts).max().unwrap_or(0);
        let factor = 2_u32.saturating_pow(attempts.saturating_sub(1));
        self.options.retry_backoff.saturating_mul(factor).min(self.options.retry_backoff_max)
    }

    /// Sends all that is gathered; what could not be delivered comes back. The future may be dropped at any moment: the next
    /// call continues its work.
    pub async fn flush(&mut self) -> Vec<Undelivered> {
        if self.buffered > 0 {
            self.init_producer_id().await;
            if let Err(error) = self.add_partitions_to_txn().await {
                self.fail_queued(&error.to_string());
            }
        }

        let mut reported = Reported::default();
        while self.partitions.iter().any(|p| !p.queue.is_empty()) {
            if !self.send_round(&mut reported).await {
                continue;
            }
            sleep(self.backoff()).await;
            if let Err(error) = self.refresh_metadata().await {
                warn_once!(&mut reported, error.to_string());
            }
        }

        self.buffered = 0;
        if !self.partitions.is_empty() {
            self.next_sticky();
        }
        std::mem::take(&mut self.lost)
    }

    /// Nothing of what is gathered is sent.
    fn fail_queued(&mut self, reason: &str) {
        self.fail_transaction(reason);
        let queues = self.partitions.iter_mut().map(|p| &mut p.queue);
        self.lost.extend(queues.flat_map(|queue| queue.drain(..)).map(|batch| {
            let records = batch.records;
            let reason = DeliveryError::Explained(reason.to_owned());
            Undelivered { records, reason }
        }));
    }

    /// One request to each leader that has something to get; whether something has to be sent
    /// again.
    async fn send_round(&mut self, reported: &mut Reported) -> bool {
        let mut again = false;
        if self.running.is_empty() {
            again = self.begin_round(reported).await;
        }

        while let Some(done) = self.running.join_next().await {
            let Ok((partitions, answer)) = done else {
                continue; // a task that panicked: its batches are sent again
            };
            if matches!(answer, Err(CallError::Timeout { .. })) {
                self.cluster.pass_over_bootstrap();
            }
            for (at, outcome) in partition_outcomes(&partitions, answer) {
                again |= self.apply_outcome(at, outcome, reported);
            }
        }
        again
    }

    async fn begin_round(&mut self, reported: &mut Reported) -> bool {
        if std::mem::take(&mut self.is_identity_over) {
            self.identity = None;
            for partition in &mut self.partitions {
                partition.next_sequence = 0;
            }
        }

        // With acks=0, closing the connection is a broker's only way to report that it no longer leads.
        let leaders = self.partitions.iter().map(|partition| partition.leader);
        let mut hung_up = leaders.filter(|leader| self.cluster.has_lost(*leader));
        if self.is_metadata_stale || self.options.acks == 0 && hung_up.next().is_some() {
            if let Err(error) = self.refresh_metadata().await {
                warn_once!(reported, error.to_string());
            }
        }

        let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (at, partition) in self.partitions.iter().enumerate() {
            if !partition.queue.is_empty() {
                by_leader.entry(partition.leader).or_default().push(at);
            }
        }

        let mut again = false;
        for (leader, partitions) in by_leader {
            match self.request_for(leader, &partitions).await {
                Ok((connection, version, request)) => {
                    for at in &partitions {
                        if let Some(batch) = self.partitions[*at].queue.front_mut() {
                            batch.attempts += 1;
                        }
                    }
                    self.running.spawn(async move {
                        (partitions, send_request(&connection, version, request).await)
                    });
                }
                Err(reason) => {
                    for at in partitions {
                        again |= self.apply_outcome(at, Outcome::Again(reason.clone()), reported);
                    }
                }
            }
        }
        again
    }

    fn apply_outcome(&mut self, at: usize, outcome: Outcome, reported: &mut Reported) -> bool {
        self.is_metadata_stale |= matches!(outcome, Outcome::Again(_));
        let options = &self.options;
        let partition = &mut self.partitions[at];
        let Some(batch) = partition.queue.front_mut() else {
            return false;
        };

        let may_retry =
            batch.attempts <= options.retries && batch.created.elapsed() < options.delivery_timeout;
        let reason = match outcome {
            Outcome::Done(base_offset) => {
                partition.next_sequence =
                    sequence_after(partition.next_sequence, batch.records.len());
                let done = partition.queue.pop_front();
                if !options.keep_acked {
                    return false;
                }
                if let Some(batch) = done {
                    self.acked.push(Acked {
                        partition: at as i32,
                        base_offset,
                        records: batch.records,
                    });
                }
                return false;
            }
            Outcome::Again(reason) if may_retry => {
                let topic = &self.topic;
                let line = format!(
                    "Got error produce response on topic-partition {topic}-{at}, retrying. \
                     Error: {reason}"
                );
                warn_once!(reported, line);
                return true;
            }
            // The leader has not stored the batch, so a new producer id cannot double it.
            Outcome::OutOfSequence(_) if may_retry && self.transactions.is_none() => {
                batch.encoded = None;
                self.is_identity_over = true;
                return true;
            }
            Outcome::TooLarge(_) if batch.records.len() > 1 => {
                if let Some(mut batch) = partition.queue.pop_front() {
                    let rest = batch.records.split_off(batch.records.len() / 2);
                    for half in [rest, batch.records] {
                        partition.queue.push_front(Batch::new(half, batch.created));
                    }
                }
                return false;
            }
            Outcome::Again(reason) | Outcome::OutOfSequence(reason) => {
                DeliveryError::Explained(reason)
            }
            Outcome::Failed(reason) | Outcome::TooLarge(reason) => reason,
        };

        let dropped = partition.queue.pop_front();
        if self.transactions.is_some() {
            self.fail_transaction(&reason.to_string());
        } else if self.identity.is_some_and(|(id, _)| id >= 0) {
            self.is_identity_over = true;
        }

        if let Some(batch) = dropped {
            let records = batch.records;
            self.lost.push(Undelivered { records, reason });
        }
        false
    }

    async fn request_for(
        &mut self,
        leader: i32,
        partitions: &[usize],
    ) -> Result<(Connection, i16, ProduceRequest), String> {
        if leader < 0 {
            return Err(ErrorCode::LEADER_NOT_AVAILABLE.to_string());
        }

        let connection = self.cluster.connect_broker(leader).await;
        let connection = connection.map_err(|e| e.to_string())?;
        let version = connection.version_of::<ProduceRequest>();
        let version = version.map_err(|e| e.to_string())?;
        if self.identity.is_none() {
            self.init_producer_id().await;
        }

        if self.identity.is_none() {
            return Err("no broker has given a producer id yet".to_owned());
        }

        let mut data = Vec::with_capacity(partitions.len());
        for at in partitions {
            let records = self.encode(*at, version)?;
            data.push(PartitionProduceData {
                index: *at as i32,
                records: Records::Bytes(records),
                ..PartitionProduceData::default()
            });
        }

        let timeout = self.options.request_timeout.as_millis();
        let request = ProduceRequest {
            transactional_id: self.transactions.as_ref().map(|t| t.id().clone()),
            acks: self.options.acks,
            timeout_ms: i32::try_from(timeout).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: self.topic.clone(),
                partition_data: data,
                ..TopicProduceData::default()
            }],
            ..ProduceRequest::default()
        };
        Ok((connection, version, request))
    }

    /// The bytes of the first batch of a partition, in the format that belongs to the version.
    fn encode(&mut self, at: usize, version: i16) -> Result<Bytes, String> {
        let identity = self.identity.unwrap_or((-1, -1));
        let compression = self.options.compression;
        let transactional = self.transactions.is_some();
        let partition = &mut self.partitions[at];
        let sequence = partition.next_sequence;
        let Some(batch) = partition.queue.front_mut() else {
            return Ok(Bytes::new());
        };

        let format = version.min(3);
        if let Some((_, bytes)) = batch.encoded.as_ref().filter(|(f, _)| *f == format) {
            return Ok(bytes.clone());
        }

        let built = if format < 3 {
            build_message_set(&batch.records, u8::from(format == 2), compression)
        } else {
            let has_id = identity.0 >= 0;
            let options = BatchOptions {
                compression,
                producer_id: identity.0,
                producer_epoch: identity.1,
                base_sequence: if has_id { sequence } else { -1 },
                transactional,
                ..BatchOptions::default()
            };
            build_record_batch(&batch.records, options, batch.bytes)
        };
        let bytes = Bytes::from(built.map_err(|e| e.to_string())?);
        batch.encoded = Some((format, bytes.clone()));
        Ok(bytes)
    }

    /// Gets an id for idempotence once; a broker that gives none is produced to without.
    async fn init_producer_id(&mut self) {
        if self.identity.is_some() {
            return;
        }
        if !self.options.idempotence || self.options.acks != -1 {
            self.identity = Some((-1, -1));
            return;
        }

        let request = InitProducerIdRequest {
            transaction_timeout_ms: i32::MAX,
            ..InitProducerIdRequest::default()
        };
        for _ in 0..50 {
            let answer = match self.cluster.connect_any().await {
                Ok(connection) => connection.call(&request).await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(r) if r.error_code.is_none() => {
                    self.identity = Some((r.producer_id, r.producer_epoch));
                    return;
                }
                Ok(r) if r.error_code.is_retriable() => sleep(self.options.retry_backoff).await,
                Ok(_) | Err(CallError::Unsupported { .. }) => {
                    self.identity = Some((-1, -1));
                    return;
                }
                // another one will
                Err(_) => return,
            }
        }
    }
}
