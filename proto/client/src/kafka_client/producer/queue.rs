//! The batches of one partition, and the rules that keep their order while several are in flight (Java: `RecordAccumulator`).
//! It is pure: the producer sends the batches, and brings their outcomes in the same order.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::records::{BatchOptions, RecordsError};
use tokio::time::Instant;

use super::outcome::Outcome;
use super::record::{build_message_set, build_record_batch, sequence_after};
use super::{DeliveryError, ProducerOptions, ProducerRecord};

/// A broker recognizes the repetition of this many batches.
const REMEMBERED_BATCHES: usize = 5;

/// Records with the offset of the first one, or with the reason why they are lost.
pub(super) type Settled = (Vec<ProducerRecord>, Result<i64, DeliveryError>);

#[derive(Debug)]
struct Batch {
    records: Vec<ProducerRecord>,
    bytes: usize,
    created: Instant,
    failures: u32,
    /// set when it is first sent, so that a repetition is the same
    sequence: Option<i32>,
}

impl Batch {
    fn new(records: Vec<ProducerRecord>, created: Instant, sequence: Option<i32>) -> Self {
        let bytes = records.iter().map(ProducerRecord::size).sum();
        Self { records, bytes, created, failures: 0, sequence }
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Those that have failed come first, then those in flight, and then the others.
    batches: VecDeque<Batch>,
    failed: usize,
    /// the encoded size of each batch in flight
    in_flight: VecDeque<usize>,
    sent_to: i32,
    /// the largest batch that the leader has taken since the last failure
    accepted_bytes: usize,
    retry_at: Option<Instant>,
    acked_at: Option<Instant>,
    /// producer id and epoch. Each partition raises its own epoch, so the batches of the others stay valid.
    identity: Option<(i64, i16)>,
    next_sequence: i32,
    /// whether the leader may lack a sequence number, because its batch was given up
    has_gap: bool,
    is_transactional: bool,
    pub(super) memory: usize,
}

impl Queue {
    pub(super) fn new(is_transactional: bool) -> Self {
        Self { is_transactional, ..Self::default() }
    }

    pub(super) fn push(&mut self, record: ProducerRecord, batch_size: usize, now: Instant) {
        self.memory += record.memory();
        let mut unsent = self.batches.range_mut(self.failed + self.in_flight.len()..);
        let open = unsent.next_back().filter(|batch| batch.sequence.is_none());
        if let Some(batch) = open.filter(|batch| batch.bytes + record.size() <= batch_size) {
            batch.bytes += record.size();
            batch.records.push(record);
        } else {
            self.batches.push_back(Batch::new(vec![record], now, None));
        }
    }

    /// Returns the time since which records wait without progress. So a large input does not expire behind a slow link.
    pub(super) fn stalled_since(&self) -> Option<Instant> {
        Some(self.batches.front()?.created).max(self.acked_at)
    }

    /// Whether the next batch may go to this leader now.
    pub(super) fn is_ready(&self, leader: i32, now: Instant) -> bool {
        let sent = self.in_flight.len();
        let Some(last_bytes) = self.in_flight.back() else {
            return !self.batches.is_empty() && self.retry_at.is_none_or(|at| now >= at);
        };

        // Without idempotence, or at a leader that does not know the producer yet, a batch could overtake one that is refused.
        // So it follows only a first attempt, of a size that this leader has taken.
        let is_steady = self.failed == 0 && !self.has_gap && self.sent_to == leader;
        let will_be_taken =
            *last_bytes <= self.accepted_bytes && self.batches[sent - 1].failures == 0;
        let is_remembered = !self.is_idempotent() || sent < REMEMBERED_BATCHES;
        sent < self.batches.len() && is_steady && will_be_taken && is_remembered
    }

    fn is_idempotent(&self) -> bool {
        self.identity.is_some_and(|(id, _)| id >= 0)
    }

    /// Begins a new sequence where one is needed. Returns `false` if the producer's id has no epoch left.
    pub(super) fn prepare_sequence(&mut self, producer: (i64, i16)) -> bool {
        // A batch that the leader may have stored keeps its number, or it could be stored twice.
        let is_open = self.batches.front().is_some_and(|batch| batch.sequence.is_some());
        self.identity = match self.identity {
            Some(_) if !self.has_gap || is_open => return true,
            Some((id, i16::MAX)) if id == producer.0 => return false,
            Some((id, epoch)) if id == producer.0 => Some((id, epoch + 1)),
            _ => Some(producer),
        };
        self.next_sequence = 0;
        self.has_gap = false;
        true
    }

    /// Counts the next batch as in flight. Returns its bytes in the format of this version of Produce.
    pub(super) fn send(
        &mut self,
        leader: i32,
        version: i16,
        options: &ProducerOptions,
    ) -> Result<Bytes, RecordsError> {
        let (producer_id, producer_epoch) = self.identity.unwrap_or((-1, -1));
        let batch = &mut self.batches[self.in_flight.len()];
        let sequence = batch.sequence.unwrap_or(self.next_sequence);
        let bytes = if version < 3 {
            build_message_set(&batch.records, u8::from(version == 2), options.compression)?
        } else {
            let options = BatchOptions {
                compression: options.compression,
                producer_id,
                producer_epoch,
                base_sequence: if producer_id >= 0 { sequence } else { -1 },
                transactional: self.is_transactional,
                ..BatchOptions::default()
            };
            build_record_batch(&batch.records, options, batch.bytes)?
        };

        if batch.sequence.replace(sequence).is_none() {
            self.next_sequence = sequence_after(sequence, batch.records.len());
        }
        if std::mem::replace(&mut self.sent_to, leader) != leader {
            self.accepted_bytes = 0;
        }
        self.in_flight.push_back(bytes.len());
        Ok(bytes.into())
    }

    /// Takes the outcome of the oldest batch in flight. Returns its records, unless they are sent again.
    pub(super) fn on_outcome(
        &mut self,
        outcome: Outcome,
        options: &ProducerOptions,
        now: Instant,
    ) -> Option<Settled> {
        let bytes = self.in_flight.pop_front()?;
        let is_done = matches!(outcome, Outcome::Done(_));
        self.accepted_bytes = if is_done { self.accepted_bytes.max(bytes) } else { 0 };

        let result = self.judge(outcome, options, now);
        let settled = result.and_then(|result| self.settle(self.failed, result));
        self.failed += usize::from(settled.is_none());
        if self.in_flight.is_empty() {
            self.failed = 0;
        }
        settled
    }

    fn judge(
        &mut self,
        outcome: Outcome,
        options: &ProducerOptions,
        now: Instant,
    ) -> Option<Result<i64, DeliveryError>> {
        let batch = &mut self.batches[self.failed];
        match outcome {
            Outcome::Done(offset) => {
                self.acked_at = Some(now);
                return Some(Ok(offset));
            }
            Outcome::Again(_) if batch.failures < options.retries => {
                self.retry_at = now.checked_add(options.backoff.doubled(batch.failures));
                batch.failures += 1;
            }
            // It has only come before the repetition of an earlier batch.
            Outcome::OutOfSequence(_) if self.failed > 0 => {}
            // The leader has stored none of the batches, so a new sequence cannot double one.
            Outcome::OutOfSequence(_) if !self.is_transactional && batch.sequence != Some(0) => {
                self.batches.iter_mut().for_each(|batch| batch.sequence = None);
                self.has_gap = true;
            }
            Outcome::TooLarge(_) if batch.records.len() > 1 => {
                let rest = batch.records.split_off(batch.records.len() / 2);
                let sequence =
                    batch.sequence.map(|first| sequence_after(first, batch.records.len()));
                let rest = Batch::new(rest, batch.created, sequence);
                batch.bytes -= rest.bytes;
                self.failed += 1;
                self.batches.insert(self.failed, rest);
            }
            Outcome::Again(reason) | Outcome::OutOfSequence(reason) => {
                return Some(Err(DeliveryError::Explained(reason)));
            }
            Outcome::Failed(reason) | Outcome::TooLarge(reason) => return Some(Err(reason)),
        }
        None
    }

    /// Gives up the first batch, unless one is in flight.
    pub(super) fn give_up(&mut self, reason: &DeliveryError) -> Option<Settled> {
        self.in_flight.is_empty().then(|| self.settle(0, Err(reason.clone())))?
    }

    fn settle(&mut self, at: usize, result: Result<i64, DeliveryError>) -> Option<Settled> {
        let batch = self.batches.remove(at)?;
        self.memory -= batch.records.iter().map(ProducerRecord::memory).sum::<usize>();
        self.has_gap |= result.is_err() && batch.sequence.is_some() && self.is_idempotent();
        Some((batch.records, result))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proto::records::Batches;

    use super::*;

    /// A leader's check of sequence numbers.
    #[derive(Default)]
    struct Log {
        epoch: i16,
        next: i32,
        recent: Vec<(i32, usize)>,
        stored: Vec<i64>,
    }

    impl Log {
        fn append(&mut self, bytes: &[u8]) -> Outcome {
            let batch = Batches::new(bytes).next().unwrap().unwrap();
            let mut scratch = Vec::new();
            let records = batch.records(&mut scratch, 1 << 20).unwrap();
            let numbers: Vec<i64> = records.map(|record| record.unwrap().timestamp).collect();
            let first = batch.header.base_sequence;
            let is_new = batch.header.producer_epoch != self.epoch;
            if numbers.len() > 2 || numbers.contains(&33) {
                return Outcome::TooLarge(DeliveryError::Explained(String::new()));
            }
            if !is_new && self.recent.iter().rev().take(5).any(|one| *one == (first, numbers.len()))
            {
                return Outcome::Done(0);
            }
            if first != if is_new { 0 } else { self.next } {
                return Outcome::OutOfSequence(String::new());
            }

            if is_new {
                self.recent.clear();
            }
            self.recent.push((first, numbers.len()));
            self.epoch = batch.header.producer_epoch;
            self.next = sequence_after(first, numbers.len());
            self.stored.extend(numbers);
            Outcome::Done(0)
        }
    }

    #[test]
    fn lost_requests_and_answers_neither_double_nor_reorder_a_record() {
        let mut most_in_flight = 0;
        for seed in 1..=300_u64 {
            let mut state = seed;
            let mut roll = |sides: u64| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33) % sides
            };
            let retries = [0, 1, u32::MAX][roll(3) as usize];
            let options =
                ProducerOptions { retries, batch_size: 24 << roll(3), ..Default::default() };
            let mut queue = Queue::default();
            let mut log = Log::default();
            let mut now = Instant::now();
            let mut outcomes = VecDeque::new();
            let mut acked = Vec::new();
            let mut pushed = 0;

            while pushed < 100 || queue.memory > 0 {
                now += Duration::from_secs(1);
                match roll(5) {
                    0 | 1 if pushed < 100 => {
                        let record = ProducerRecord { timestamp: pushed, ..Default::default() };
                        queue.push(record, options.batch_size, now);
                        pushed += 1;
                    }
                    2 | 3 if queue.is_ready(1, now) => {
                        assert!(queue.prepare_sequence((7, 0)));
                        let bytes = queue.send(1, 9, &options).unwrap();
                        let arrived = (roll(12) > 0).then(|| log.append(&bytes));
                        let answered = arrived.filter(|_| roll(12) > 0);
                        outcomes.push_back(answered.unwrap_or(Outcome::Again(String::new())));
                        most_in_flight = most_in_flight.max(outcomes.len());
                    }
                    4 => {
                        let Some(outcome) = outcomes.pop_front() else { continue };
                        if let Some((records, Ok(_))) = queue.on_outcome(outcome, &options, now) {
                            acked.extend(records.iter().map(|record| record.timestamp));
                        }
                    }
                    _ => {}
                }
            }

            assert!(log.stored.is_sorted_by(|a, b| a < b), "seed {seed}: {:?}", log.stored);
            assert!(acked.iter().all(|number| log.stored.contains(number)), "seed {seed}");
            assert!(retries < u32::MAX || acked.len() == 99, "seed {seed}: {acked:?}");
        }
        assert_eq!(most_in_flight, REMEMBERED_BATCHES);
    }
}
