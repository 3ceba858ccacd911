//! Producers without transactions. An idempotent one has several requests in flight, and follows the rules of Java's:
//!
//! - It repeats a batch only when all earlier ones are acknowledged, and sends no new batch while one waits to be repeated.
//! - It repeats a batch that is out of order only if an earlier one is not acknowledged. Otherwise the log has lost a batch.
//!
//! One with an odd id differs in the first rule: it repeats all its batches at once, so its retries overlap too.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions};

use super::asks::Ask;
use super::clients::{BACKOFF, Role};
use super::compaction::Keys;
use super::facts::{Entry, Seen};
use super::model::Request;
use super::plan::MS;
use super::world::World;
use super::zookeeper::MORNING_MS;

/// The chance that a producer with room for a further request sends it without waiting for an answer, in percent.
const BURST_PERCENT: usize = 80;

/// A batch that is not acknowledged yet.
#[derive(Debug)]
struct Batch {
    records: Bytes,
    values: Vec<u64>,
    sequence: i32,
}

#[derive(Debug)]
pub(super) struct Producer {
    /// A producer with acks=all is idempotent.
    pub(super) needs_all: bool,
    id: i64,
    next_sequence: i32,
    max_in_flight: usize,
    /// The batches without an acknowledgement, by rising sequence numbers.
    batches: VecDeque<Batch>,
    /// The sequence numbers of those that were sent on the present connection, in the order of their answers.
    in_flight: VecDeque<i32>,
    /// Each batch has a millisecond of its own, so no two records are equal.
    last_built_at: u64,
}

impl Producer {
    pub(super) fn new(id: i64, needs_all: bool, max_in_flight: usize) -> Self {
        Self {
            needs_all,
            id,
            next_sequence: 0,
            max_in_flight: if needs_all { max_in_flight } else { 1 },
            batches: VecDeque::new(),
            in_flight: VecDeque::new(),
            last_built_at: 0,
        }
    }

    /// Returns the records that a producer with acks=1 has sent.
    pub(super) fn sent_with_acks_one(&self) -> &[u64] {
        match self.batches.front() {
            Some(batch) if !self.needs_all => &batch.values,
            _ => &[],
        }
    }

    pub(super) fn on_disconnected(&mut self) {
        self.in_flight.clear();
        // A batch without sequence numbers may have been appended, and its retry would double it.
        if !self.needs_all {
            self.batches.clear();
        }
    }

    /// Returns the index of the batch that may be repeated now.
    fn due_retry(&self) -> Option<usize> {
        let index =
            self.batches.iter().position(|batch| !self.in_flight.contains(&batch.sequence))?;
        let repeats_all = self.id % 2 == 1;
        (index == 0 || repeats_all && index == self.in_flight.len()).then_some(index)
    }

    /// Returns whether the last request follows the producer's very first batch.
    pub(super) fn has_sent_second_batch(&self) -> bool {
        self.in_flight.len() == 2 && self.in_flight[0] == 0
    }

    pub(super) fn may_send(&self) -> bool {
        let has_room = self.in_flight.len() < self.max_in_flight;
        has_room && (self.due_retry().is_some() || self.batches.len() == self.in_flight.len())
    }

    /// Returns the records of the next request. A new batch gets `count` records.
    fn send(&mut self, client: usize, count: usize, now: u64, keys: Option<Keys>) -> Bytes {
        let index = self.due_retry().unwrap_or(self.batches.len());
        if index == self.batches.len() {
            self.add_batch(client, count, now, keys);
        }

        let batch = &self.batches[index];
        self.in_flight.push_back(batch.sequence);
        batch.records.clone()
    }

    fn add_batch(&mut self, client: usize, count: usize, now: u64, mut keys: Option<Keys>) {
        let sequence = self.next_sequence;
        let built_at = now.max(self.last_built_at + MS);
        self.next_sequence += count as i32;
        self.last_built_at = built_at;

        let mut options = BatchOptions::default();
        if self.needs_all {
            options.producer_id = self.id;
            options.producer_epoch = 0;
            options.base_sequence = sequence;
        }

        let mut builder = BatchBuilder::new(options);
        let timestamp = MORNING_MS + (built_at / MS) as i64;
        let values = (0..count as u64).map(|n| {
            let value = (built_at << 8 | n).to_be_bytes();
            let (key, is_deleted) = keys.as_mut().map_or((vec![client as u8], false), Keys::draw);
            // A tombstone with acks=1 would excuse the loss of its key for ever.
            let value = if is_deleted && self.needs_all { None } else { Some(&value[..]) };
            builder.append(timestamp, Some(&key), value, std::iter::empty());
            Entry::hash(Some(&key), value)
        });
        let values = values.collect();
        let records = builder.build().unwrap_or_default().into();
        self.batches.push_back(Batch { records, values, sequence });
    }

    /// Returns the index of the batch that the next answer is for.
    fn take_answered(&mut self) -> Option<usize> {
        let sequence = self.in_flight.pop_front()?;
        self.batches.iter().position(|batch| batch.sequence == sequence)
    }

    /// Gives up all batches, and continues with another id.
    fn renew(&mut self) {
        self.id += 1000;
        self.next_sequence = 0;
        self.batches.clear();
    }
}

impl World {
    pub(super) fn producer(&mut self, at: usize) -> Option<&mut Producer> {
        match &mut self.clients[at].role {
            Role::Producer(producer) => Some(producer),
            _ => None,
        }
    }

    /// Returns a producer's next request, and may plan the one that follows it before its answer.
    pub(super) fn producers_request(&mut self, at: usize, count: usize, keys: Option<Keys>) -> Ask {
        let now = self.now;
        let partition = self.clients[at].partition.clone();
        let Some(producer) = self.producer(at) else { return Ask::Leader(partition) };
        let records = producer.send(at, count, now, keys);
        let needs_all = producer.needs_all;
        let in_flight = producer.in_flight.len();
        let may_send = producer.may_send();

        self.clients[at].is_waiting = false;
        if may_send && self.rng.chance(BURST_PERCENT) {
            let gap = self.rng.next_u64() % self.plan.delay.max(1) / 2;
            self.plan_turn(at, gap);
        }
        if in_flight == 5 {
            self.coverage.happened("producer had five requests in flight");
        }
        Ask::Produce { partition, records, needs_all, transactional_id: None }
    }

    pub(super) fn produced(&mut self, at: usize, result: Result<i64, ErrorCode>) {
        let Some(producer) = self.producer(at) else { return };
        let Some(index) = producer.take_answered() else { return };
        match result {
            Ok(offset) => {
                if let Some(batch) = producer.batches.remove(index) {
                    self.acknowledge(at, batch, offset);
                }
            }
            Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) if index > 0 => {
                self.coverage.happened("batch refused behind a refused one");
                self.plan_turn(at, BACKOFF);
            }
            Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::UNKNOWN_PRODUCER_ID) => {
                let is_followed = producer.batches.len() > 1;
                let followed = producer.batches[0].values.first().copied().filter(|_| is_followed);
                producer.renew();
                let has_open_requests = !producer.in_flight.is_empty();
                let partition = &self.clients[at].partition.clone();
                self.see(&Seen::OutOfOrder { partition, followed });
                if has_open_requests {
                    return self.restart_session(at);
                }
                self.plan_turn(at, BACKOFF);
            }
            Err(ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND) => {
                self.plan_turn(at, BACKOFF);
            }
            Err(_) => self.restart_session(at),
        }
    }

    fn acknowledge(&mut self, at: usize, batch: Batch, first_offset: i64) {
        self.clients[at].progress_at = self.now;
        let partition = self.clients[at].partition.clone();
        let Role::Producer(producer) = &mut self.clients[at].role else { return };
        let has_retry = producer.due_retry().is_some();

        // A log knows nothing about the order of a new producer.
        if self.plan.late_percent > 0 && producer.batches.is_empty() && self.rng.chance(20) {
            producer.renew();
        }

        if producer.needs_all {
            let request = Request::produce(&partition, &batch.records, None);
            self.model.on_acknowledged(request, Some(first_offset));
            for (offset, value) in (first_offset..).zip(batch.values) {
                self.see(&Seen::Acknowledged { partition: &partition, offset, value });
            }
        } else if self.rng.chance(15) {
            // Its metadata has expired, and the next may come from a broker that was replaced.
            return self.restart_session(at);
        }
        self.plan_turn(at, if has_retry { 0 } else { self.plan.pause });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends all that the producer may send, and returns the sequence numbers in flight.
    fn fill(producer: &mut Producer) -> Vec<i32> {
        while producer.may_send() {
            producer.send(0, 1, 0, None);
        }
        producer.in_flight.iter().copied().collect()
    }

    fn acknowledge(producer: &mut Producer) {
        let index = producer.take_answered().unwrap();
        producer.batches.remove(index);
    }

    #[test]
    fn producer_has_five_new_batches_in_flight_and_repeats_one_at_a_time() {
        let mut producer = Producer::new(8, true, 5);
        assert_eq!(fill(&mut producer), [0, 1, 2, 3, 4]);
        acknowledge(&mut producer);
        assert_eq!(fill(&mut producer), [1, 2, 3, 4, 5]);

        producer.on_disconnected();
        for sequence in 1..5 {
            assert_eq!(fill(&mut producer), [sequence]);
            acknowledge(&mut producer);
        }
        assert_eq!(fill(&mut producer), [5, 6, 7, 8, 9]);
    }
}
