//! The batches of one partition (Java: `RecordAccumulator`). Only the first one is in flight, so none can overtake another.
//! It is pure: the producer sends the batches, and brings their outcomes.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::records::{BatchOptions, RecordsError, V2_OVERHEAD};
use tokio::time::Instant;

use super::outcome::Outcome;
use super::record::{build_message_set, build_record_batch, sequence_after};
use super::{DeliveryError, ProducerOptions, ProducerRecord};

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
    batches: VecDeque<Batch>,
    is_in_flight: bool,
    /// set from a failure until the next acknowledgement
    retry_at: Option<Instant>,
    progressed_at: Option<Instant>,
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
        let open = self.batches.back_mut().filter(|batch| batch.sequence.is_none());
        if let Some(batch) = open.filter(|batch| batch.bytes + record.size() <= batch_size) {
            batch.bytes += record.size();
            batch.records.push(record);
        } else {
            self.batches.push_back(Batch::new(vec![record], now, None));
        }
    }

    /// Returns the time since which records wait without progress. So a large input does not expire behind a slow link.
    pub(super) fn stalled_since(&self) -> Option<Instant> {
        Some(self.batches.front()?.created).max(self.progressed_at)
    }

    /// Notes that the leader has taken the batches of a request without room for this partition. That is progress for a
    /// partition that only waits for its turn.
    pub(super) fn on_others_acked(&mut self, now: Instant) {
        if !self.is_in_flight && self.retry_at.is_none() {
            self.progressed_at = Some(now);
        }
    }

    /// Whether the first batch may be sent now.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        !self.is_in_flight && !self.batches.is_empty() && self.retry_at.is_none_or(|at| now >= at)
    }

    /// Estimates the bytes of the first batch before its compression.
    pub(super) fn first_batch_size(&self) -> usize {
        self.batches.front().map_or(0, |batch| batch.bytes + V2_OVERHEAD)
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

    /// Counts the first batch as in flight. Returns its bytes in the format of this version of Produce.
    pub(super) fn send(
        &mut self,
        version: i16,
        options: &ProducerOptions,
    ) -> Result<Bytes, RecordsError> {
        let (producer_id, producer_epoch) = self.identity.unwrap_or((-1, -1));
        let batch = &mut self.batches[0];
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
        self.is_in_flight = true;
        Ok(bytes.into())
    }

    /// Takes the outcome of the batch in flight. Returns its records, unless they are sent again.
    pub(super) fn on_outcome(
        &mut self,
        outcome: Outcome,
        options: &ProducerOptions,
        now: Instant,
    ) -> Option<Settled> {
        debug_assert!(self.is_in_flight);
        self.is_in_flight = false;
        let result = self.judge(outcome, options, now)?;
        self.settle(result)
    }

    fn judge(
        &mut self,
        outcome: Outcome,
        options: &ProducerOptions,
        now: Instant,
    ) -> Option<Result<i64, DeliveryError>> {
        let batch = self.batches.front_mut()?;
        match outcome {
            Outcome::Done(offset) => {
                self.retry_at = None;
                self.progressed_at = Some(now);
                return Some(Ok(offset));
            }
            Outcome::Again(_) if batch.failures < options.retries => {
                self.retry_at = now.checked_add(options.backoff.doubled(batch.failures));
                batch.failures += 1;
            }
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
                self.batches.insert(1, rest);
            }
            Outcome::Again(reason) | Outcome::OutOfSequence(reason) => {
                return Some(Err(DeliveryError::Explained(reason)));
            }
            Outcome::Failed(reason) | Outcome::TooLarge(reason) => return Some(Err(reason)),
        }
        None
    }

    /// Gives up the first batch, unless it is in flight.
    pub(super) fn give_up(&mut self, reason: &DeliveryError) -> Option<Settled> {
        if self.is_in_flight { None } else { self.settle(Err(reason.clone())) }
    }

    fn settle(&mut self, result: Result<i64, DeliveryError>) -> Option<Settled> {
        let batch = self.batches.pop_front()?;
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
                    2 | 3 if queue.is_ready(now) => {
                        assert!(queue.prepare_sequence((7, 0)));
                        let bytes = queue.send(9, &options).unwrap();
                        let arrived = (roll(12) > 0).then(|| log.append(&bytes));
                        let answered = arrived.filter(|_| roll(12) > 0);
                        outcomes.push_back(answered.unwrap_or(Outcome::Again(String::new())));
                        assert_eq!(outcomes.len(), 1, "seed {seed}");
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
    }
}
