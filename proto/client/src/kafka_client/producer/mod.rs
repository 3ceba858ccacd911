//! Produces to one topic (Java: `KafkaProducer`). This file takes records and chooses their partitions, `queue` keeps each
//! partition's batches in order, and `sender` exchanges them with the leaders. A partition that waits delays no other one.

mod options;
mod outcome;
mod queue;
mod record;
mod sender;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::kafka::Str;
use proto::records::V2_OVERHEAD;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

pub use self::options::{DEFAULT_MAX_REQUEST_BYTES, ProducerOptions};
use self::queue::{Queue, Settled};
pub use self::record::ProducerRecord;
use self::sender::{Event, Link};
use super::cluster::{Cluster, Leaders};
use super::connection::MAX_QUEUED_CALLS;
use super::partitioner::{Partitioner, partition_for_key};
pub use super::reports::DeliveryError;
use super::transactions::{TransactionError, TransactionOptions, Transactions};

/// The interval at which waiting batches are looked at. A partition without progress for this time holds up no input.
const TICK: Duration = Duration::from_millis(100);
/// More memory than this, besides the requests in flight, makes partitions that progress no faster.
const USEFUL_BACKLOG: usize = 2 << 20;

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

/// Result of sent records.
#[derive(Debug)]
pub enum Sent {
    Acked(Acked),
    Lost(Undelivered),
}

pub struct Producer {
    cluster: Cluster,
    leaders: Leaders,
    topic: Str,
    options: ProducerOptions,
    /// never shrinks, so that no sequence number is used twice
    queues: Vec<Queue>,
    /// the number of partitions that the topic had when it was last seen
    partition_count: usize,
    /// where records without a key go, and how much has gone there
    sticky: usize,
    sticky_bytes: usize,
    /// the partition whose turn is next in a round robin
    turn: usize,
    random: u64,
    /// the memory of all queues
    buffered: usize,
    /// id and epoch, once asked for
    identity: Option<(i64, i16)>,
    links: BTreeMap<i32, Link>,
    /// for each leader, the partition with which its next request begins. It outlasts a link.
    first_partitions: BTreeMap<i32, usize>,
    running: JoinSet<Event>,
    /// whether a task asks for an identity, or adds partitions to the transaction
    is_preparing: bool,
    results: Vec<Sent>,
    transactions: Option<Transactions>,
    /// the partitions of the open transaction
    entered: BTreeSet<i32>,
    /// why the open transaction can't be committed: it has lost a record
    spoilt: Option<DeliveryError>,
}

impl Producer {
    pub fn new(cluster: &Cluster, topic: &str, options: ProducerOptions, seed: u64) -> Self {
        let cluster = cluster.with_retry_timeout(options.max_block);
        let cluster = cluster.with_backoff(options.backoff).with_topic_creation(true);
        let is_idempotent = options.idempotence && options.acks == -1;
        let max_in_flight = options.max_in_flight.clamp(1, MAX_QUEUED_CALLS);
        Self {
            leaders: Leaders::new(
                cluster.clone(),
                Some(vec![topic.into()]),
                options.metadata_max_age,
            ),
            cluster,
            topic: topic.into(),
            options: ProducerOptions { max_in_flight, ..options },
            queues: Vec::new(),
            partition_count: 0,
            sticky: 0,
            sticky_bytes: 0,
            turn: 0,
            random: seed | 1,
            buffered: 0,
            identity: (!is_idempotent).then_some((-1, -1)),
            links: BTreeMap::new(),
            first_partitions: BTreeMap::new(),
            running: JoinSet::new(),
            is_preparing: false,
            results: Vec::new(),
            transactions: None,
            entered: BTreeSet::new(),
            spoilt: None,
        }
    }

    /// From here on all records are in transactions. The first one begins with the next record.
    pub async fn init_transactions(
        &mut self,
        options: TransactionOptions,
    ) -> Result<(), TransactionError> {
        let mut transactions = Transactions::new(self.cluster.clone(), options);
        self.identity = Some(transactions.init().await?);
        self.transactions = Some(transactions);
        Ok(())
    }

    /// Commits what was sent and has its result. A transaction that has lost a record is aborted, and no further one begins.
    pub async fn commit_transaction(&mut self) -> Result<(), TransactionError> {
        debug_assert!(self.is_idle());
        let is_open = !std::mem::take(&mut self.entered).is_empty();
        if let (Some(transactions), true) = (&self.transactions, is_open) {
            transactions.end(self.spoilt.is_none()).await?;
        }
        self.spoilt.as_ref().map_or(Ok(()), |why| Err(TransactionError::Aborted(why.to_string())))
    }

    /// Returns the results that have arrived since the last call.
    pub fn take_results(&mut self) -> Vec<Sent> {
        std::mem::take(&mut self.results)
    }

    /// Whether each record has its result.
    pub fn is_idle(&self) -> bool {
        self.buffered == 0
    }

    /// Returns the part of `buffer.memory` that no record takes.
    pub fn free_memory(&self) -> usize {
        self.options.buffer_memory.saturating_sub(self.buffered)
    }

    /// Whether further records would only take memory. The caller should wait for [`Self::advance`] then.
    pub fn is_saturated(&self) -> bool {
        let progresses =
            |queue: &&Queue| queue.stalled_since().is_some_and(|at| at.elapsed() < TICK);
        let backlog: usize = self.queues.iter().filter(progresses).map(|queue| queue.memory).sum();
        let in_flight: usize = self.links.values().map(|link| link.window.bytes()).sum();
        // One batch is in flight while the next one fills.
        let useful = USEFUL_BACKLOG.max(self.options.batch_size.saturating_mul(2));
        backlog >= useful.saturating_add(in_flight)
    }

    /// Takes a record. It waits only for the topic and for room in `buffer.memory`, and for `max.block.ms` at most.
    pub async fn send(&mut self, record: ProducerRecord) {
        match self.prepare_for(&record).await {
            Ok(()) => {
                self.buffered += record.memory();
                self.enqueue(record);
            }
            Err(reason) => self.report(0, (vec![record], Err(reason))),
        }
    }

    async fn prepare_for(&mut self, record: &ProducerRecord) -> Result<(), DeliveryError> {
        let size = record.size() + V2_OVERHEAD;
        if let Some(limit) = self.options.max_request_size.filter(|limit| size > *limit) {
            let reason =
                format!("The message takes {size} bytes, and max.request.size is {limit}.");
            return Err(DeliveryError::Explained(reason));
        }

        let max_block = self.options.max_block;
        let ms = max_block.as_millis();
        if self.is_idle() {
            let found = timeout(max_block, self.wait_for_topic()).await;
            if self.partition_count == 0 {
                let reason = format!("Topic {} not present in metadata after {ms} ms.", self.topic);
                return found.unwrap_or(Err(DeliveryError::Explained(reason)));
            }
            // Java's default partitioner stays after a pause, so a few typed lines keep their order.
            if self.sticky_bytes == 0 || matches!(self.options.partitioner, Partitioner::Sticky) {
                self.next_sticky();
            }
        }

        let allowed = self.options.buffer_memory.saturating_sub(record.memory());
        while self.buffered > allowed {
            let before = self.buffered;
            let progress = async {
                while self.buffered == before {
                    self.advance().await;
                }
            };
            if timeout(max_block, progress).await.is_err() {
                let reason = format!("buffer.memory has had no room for {ms} ms (max.block.ms).");
                return Err(DeliveryError::Explained(reason));
            }
        }
        Ok(())
    }

    /// An idle producer asks for no metadata, so its first record may need a lookup.
    async fn wait_for_topic(&mut self) -> Result<(), DeliveryError> {
        if self.partition_count > 0 && !self.leaders.has_expired() {
            return Ok(());
        }

        self.leaders.restart_lookup();
        loop {
            self.leaders.update().await;
            self.on_metadata()?;
            if self.partition_count > 0 {
                return Ok(());
            }
        }
    }

    fn on_metadata(&mut self) -> Result<(), DeliveryError> {
        let Some(topic) = self.leaders.topics().get(&self.topic) else { return Ok(()) };
        if !topic.partitions.is_empty() {
            self.partition_count = topic.partitions.len();
        }
        while self.queues.len() < self.partition_count {
            self.queues.push(Queue::new(self.transactions.is_some()));
        }
        topic.refusal.map_or(Ok(()), |code| Err(DeliveryError::Code(code)))
    }

    fn enqueue(&mut self, record: ProducerRecord) {
        let at = match (self.options.partitioner, &record.key) {
            (Partitioner::RoundRobin, _) => self.take_turn(),
            (Partitioner::ByKey, Some(key)) => partition_for_key(key, self.partition_count),
            _ => {
                let is_full = self.sticky_bytes + record.size() > self.options.batch_size;
                if is_full || !self.has_leader(self.sticky) {
                    self.next_sticky();
                }
                self.sticky_bytes += record.size();
                self.sticky
            }
        };
        self.queues[at].push(record, self.options.batch_size, Instant::now());
    }

    fn has_leader(&self, at: usize) -> bool {
        self.leaders.entry(&self.topic, at as i32).is_some_and(|leader| leader.id >= 0)
    }

    fn take_turn(&mut self) -> usize {
        let count = self.partition_count;
        let mut order = (self.turn..self.turn + count).map(|at| at % count);
        let at = order.find(|at| self.has_leader(*at)).unwrap_or(self.turn % count);
        self.turn = at + 1;
        at
    }

    /// Java: the partition of records without a key changes at random after each `batch.size`.
    fn next_sticky(&mut self) {
        // xorshift: spreads load, nothing depends on its quality.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.sticky = (self.random % self.partition_count.max(1) as u64) as usize;
        self.sticky_bytes = 0;
        if self.has_leader(self.sticky) {
            return;
        }

        let live: Vec<usize> =
            (0..self.partition_count).filter(|at| self.has_leader(*at)).collect();
        let pick = (self.random >> 32) % live.len().max(1) as u64;
        self.sticky = live.get(pick as usize).copied().unwrap_or(0);
    }

    fn report(&mut self, at: usize, (records, result): Settled) {
        if let (Err(reason), Some(_)) = (&result, &self.transactions) {
            self.spoilt.get_or_insert_with(|| reason.clone());
        }
        self.results.push(match result {
            Ok(base_offset) => Sent::Acked(Acked { partition: at as i32, base_offset, records }),
            Err(reason) => Sent::Lost(Undelivered { records, reason }),
        });
    }
}
