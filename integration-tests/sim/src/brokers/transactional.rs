//! Transactional producers: each writes to several partitions, then commits or aborts. Two have the same transactional id, and
//! all die or stand still at any point. Also what a reader of committed records makes of what it gets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use broker_cluster::coordinator::Producer;
use broker_cluster::txn::effect::{InitRequest, Reply};
use broker_common::names::TopicPartition;
use broker_storage::log::AbortedTxn;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::{self, BatchBuilder, BatchOptions, Batches, EndTxnMarker};

use super::asks::Ask;
use super::clients::{BACKOFF, Role};
use super::compaction::Keys;
use super::disk::entries;
use super::facts::{Entry, Seen};
use super::plan::{MS, SECOND};
use super::transactions::{Asked, TRANSACTIONS};
use super::world::World;
use super::zookeeper::MORNING_MS;

/// `transaction.timeout.ms`
const TIMEOUT_MS: i32 = 3000;
/// Pause after which a producer finds its transaction aborted.
const STANDSTILL: u64 = 4 * SECOND;

const KEY: &[u8] = b"in a transaction";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Init,
    Add,
    Write,
    End,
}

#[derive(Debug)]
struct Batch {
    partition: TopicPartition,
    records: Bytes,
    values: Vec<u64>,
}

#[derive(Debug)]
pub(super) struct Transactional {
    id: Arc<str>,
    producer: Producer,
    step: Step,
    /// the number of its transaction in this run
    pub(super) transaction: u64,
    commits: bool,
    /// what it has to write yet
    batches: VecDeque<Batch>,
    /// of the next record in each partition
    sequences: BTreeMap<TopicPartition, i32>,
}

impl Transactional {
    pub(super) fn new(id: &str) -> Self {
        Self {
            id: id.into(),
            producer: Producer { id: -1, epoch: -1 },
            step: Step::Init,
            transaction: 0,
            commits: false,
            batches: VecDeque::new(),
            sequences: BTreeMap::new(),
        }
    }

    /// Partition whose leader the producer asks next.
    pub(super) fn partition(&self) -> TopicPartition {
        match self.batches.front().filter(|_| self.step == Step::Write) {
            Some(batch) => batch.partition.clone(),
            None => TopicPartition::new(TRANSACTIONS, 0),
        }
    }

    pub(super) fn ask(&self) -> Ask {
        let (id, producer) = (self.id.clone(), self.producer);
        let asked = match (self.step, self.batches.front()) {
            (Step::Write, Some(batch)) => {
                return Ask::Produce {
                    partition: batch.partition.clone(),
                    records: batch.records.clone(),
                    needs_all: true,
                    transactional_id: Some(id),
                };
            }
            (Step::Add, _) => {
                let all = self.batches.iter().map(|batch| batch.partition.clone());
                let all: BTreeSet<TopicPartition> = all.collect();
                Asked::Add(id, producer, all.into_iter().collect())
            }
            (Step::End, _) => Asked::End(id, producer, self.commits),
            (Step::Init | Step::Write, _) => Asked::Init(InitRequest {
                transactional_id: id,
                timeout_ms: TIMEOUT_MS,
                goes_on: None,
            }),
        };
        Ask::Transaction(asked)
    }

    /// Prepares a batch for each of these partitions. Returns the hashes of the records that no other transaction has: all but tombstones.
    fn write(
        &mut self,
        partitions: Vec<TopicPartition>,
        timestamp: i64,
        mut keys: Option<Keys>,
    ) -> Vec<u64> {
        self.batches.clear();
        let mut next = self.transaction << 8;
        let mut unique = Vec::new();
        for partition in partitions {
            let sequence = self.sequences.entry(partition.clone()).or_default();
            let mut builder = BatchBuilder::new(BatchOptions {
                producer_id: self.producer.id,
                producer_epoch: self.producer.epoch,
                base_sequence: *sequence,
                transactional: true,
                ..BatchOptions::default()
            });
            let count = 1 + next % 2;
            let values = (next..next + count).map(|value| {
                let value = value.to_be_bytes();
                let (key, is_deleted) = keys.as_mut().map_or((KEY.to_vec(), false), Keys::draw);
                let value = if is_deleted { None } else { Some(&value[..]) };
                builder.append(timestamp, Some(&key), value, std::iter::empty());
                let hash = Entry::hash(Some(&key), value);
                if !is_deleted {
                    unique.push(hash);
                }
                hash
            });
            let values = values.collect();
            next += count;
            *sequence += count as i32;
            self.batches.push_back(Batch {
                partition,
                values,
                records: builder.build().unwrap_or_default().into(),
            });
        }
        unique
    }
}

impl World {
    fn transactional(&mut self, at: usize) -> Option<&mut Transactional> {
        match &mut self.clients[at].role {
            Role::Transactional(producer) => Some(producer),
            _ => None,
        }
    }

    pub(super) fn transaction_answered(&mut self, at: usize, reply: Reply) {
        let code = match reply {
            Reply::Producer(Ok(given)) => {
                if let Some(producer) = self.transactional(at) {
                    producer.producer = given;
                    producer.sequences.clear();
                }
                ErrorCode::NONE
            }
            Reply::Producer(Err(code)) | Reply::Done(code) => code,
        };
        self.transaction_goes_on(at, code);
    }

    pub(super) fn wrote(&mut self, at: usize, result: Result<i64, ErrorCode>) {
        let offset = match result {
            Ok(offset) => offset,
            Err(code) => return self.transaction_goes_on(at, code),
        };
        let batch = self.transactional(at).and_then(|p| p.batches.pop_front());
        if let Some(batch) = batch {
            for (offset, value) in (offset..).zip(batch.values) {
                self.see(&Seen::Acknowledged { partition: &batch.partition, offset, value });
            }
        }
        self.transaction_goes_on(at, ErrorCode::NONE);
    }

    fn transaction_goes_on(&mut self, at: usize, code: ErrorCode) {
        match code {
            ErrorCode::NONE => {}
            ErrorCode::CONCURRENT_TRANSACTIONS
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            | ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => return self.plan_turn(at, BACKOFF),
            ErrorCode::PRODUCER_FENCED
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::INVALID_TXN_STATE
            | ErrorCode::TRANSACTION_ABORTABLE => {
                self.coverage.happened("transactional producer fenced");
                return self.dies(at);
            }
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::UNKNOWN_PRODUCER_ID => {
                let partition = &self.clients[at].partition.clone();
                self.see(&Seen::OutOfOrder { partition, followed: None });
                return self.dies(at);
            }
            _ => return self.restart_session(at),
        }
        self.clients[at].progress_at = self.now;
        let Some(producer) = self.transactional(at) else {
            return;
        };
        let (number, commit) = (producer.transaction, producer.commits);
        let is_over = producer.step == Step::End;
        producer.step = match producer.step {
            Step::Write if producer.batches.is_empty() => Step::End,
            Step::Add | Step::Write => Step::Write,
            Step::Init | Step::End => Step::Add,
        };
        let begins = producer.step == Step::Add;
        if is_over {
            let now = self.now;
            self.see(&Seen::Decided { number, commit, now });
        }
        if begins {
            self.begin_transaction(at);
        }
        match self.rng.below(100) {
            0..3 => self.dies(at),
            3..5 if !self.is_healing => self.plan_turn(at, STANDSTILL),
            _ => self.plan_turn(at, self.plan.pause / 2),
        }
    }

    /// The process ends, and another one begins under its name.
    fn dies(&mut self, at: usize) {
        if let Some(producer) = self.transactional(at) {
            producer.step = Step::Init;
            producer.batches.clear();
        }
        let after = 200 * MS + self.rng.next_u64() % SECOND;
        self.plan_turn(at, after);
    }

    fn begin_transaction(&mut self, at: usize) {
        self.next_transaction += 1;
        let (number, count) = (self.next_transaction, self.plan.partitions);
        let mut indexes: Vec<i32> = (0..count).filter(|_| self.rng.chance(80)).collect();
        if indexes.is_empty() || self.rng.chance(30) {
            indexes.push(self.rng.below(count as usize) as i32);
        }
        let commits = self.rng.chance(70);
        let topic = self.plan.topic;
        let partitions = indexes.into_iter().map(|n| TopicPartition::new(topic, n));
        let keys = self.keys();
        let timestamp = MORNING_MS + (self.now / MS) as i64;
        let Some(producer) = self.transactional(at) else {
            return;
        };
        (producer.transaction, producer.commits) = (number, commits);
        let values = producer.write(partitions.collect(), timestamp, keys);
        self.see(&Seen::Begins { number, values: &values });
    }
}

/// Committed records of these batches, and the next offset to read.
pub(super) fn committed(
    bytes: &[u8],
    aborted: Vec<AbortedTxn>,
    from: i64,
) -> (Vec<(i64, Entry)>, i64) {
    let batches = committed_batches(bytes, aborted);
    let kept = batches.iter().flat_map(|batch| entries(batch.bytes, from, i64::MAX));
    let last = Batches::new(bytes).map_while(Result::ok).last();
    (kept.collect(), last.map_or(from, |batch| batch.header.next_offset()))
}

/// Returns the batches of a fetch that a consumer of committed records keeps (Java: `CompletedFetch`).
pub(super) fn committed_batches(
    bytes: &[u8],
    mut aborted: Vec<AbortedTxn>,
) -> Vec<records::Batch<'_>> {
    aborted.sort_by_key(|one| one.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut aborting = BTreeSet::new();
    let mut kept = Vec::new();
    for batch in Batches::new(bytes).map_while(Result::ok) {
        let header = batch.header;
        while let Some(one) = aborted.next_if(|one| one.first_offset <= header.last_offset()) {
            aborting.insert(one.producer_id);
        }

        if header.is_control() {
            if marker_of(&batch).is_some_and(|marker| !marker.commit) {
                aborting.remove(&header.producer_id);
            }
        } else if !header.is_transactional() || !aborting.contains(&header.producer_id) {
            kept.push(batch);
        }
    }
    kept
}

/// Returns the marker in a control batch, unless compaction has removed it.
pub(super) fn marker_of(batch: &records::Batch<'_>) -> Option<EndTxnMarker> {
    let mut scratch = Vec::new();
    let record = batch.records(&mut scratch, 1 << 20).ok()?.next()?.ok()?;
    EndTxnMarker::from_record(&record).ok()?
}
