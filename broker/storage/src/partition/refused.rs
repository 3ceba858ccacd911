//! Keeps the order of an idempotent producer that a log does not know. Pure.
//!
//! Such a producer may begin with any sequence number, because the log may have forgotten it. So its second batch could overtake
//! a refused first one, which would then never be accepted (KAFKA-15591).
//!
//! The broker remembers the earliest batch that it has refused, and refuses later ones too. A producer retries in order. So where
//! the broker cannot know whether an earlier batch is still to arrive, it refuses a batch once, and accepts the retry.

use broker_common::names::TopicPartition;
use broker_common::recent::Recent;
use proto::records::BatchHeader;

use crate::mutants::{self, Mutant};

/// A refused batch that is not retried within this time may have been given up, or stored by another leader.
const RETRY_WAIT_MS: i64 = 10_000;

#[derive(Debug, Clone, Copy)]
struct Refusal {
    sequence: i32,
    at_ms: i64,
}

impl Refusal {
    fn is_before(self, batch: &BatchHeader) -> bool {
        sequence_distance(self.sequence, batch.base_sequence).is_some()
    }
}

/// The earliest refused batch of each producer in each partition, also in those that have no log here yet.
#[derive(Debug, Default)]
pub(crate) struct RefusedBatches(Recent<Refusal>);

impl RefusedBatches {
    /// Records a refusal for any reason, including [`Self::may_overtake`].
    pub(crate) fn record(&mut self, partition: &TopicPartition, batch: &BatchHeader, now_ms: i64) {
        let key = (partition, batch.producer_id, batch.producer_epoch);
        let is_awaited =
            |known: Refusal| known.is_before(batch) && now_ms - known.at_ms < RETRY_WAIT_MS;
        if !self.0.get(key).is_some_and(is_awaited) {
            self.0.insert(key, Refusal { sequence: batch.base_sequence, at_ms: now_ms });
        }
    }

    /// Whether a batch of an unknown producer has to be refused. `is_new_leader`: the previous leader may have refused one.
    pub(crate) fn may_overtake(
        &self,
        partition: &TopicPartition,
        batch: &BatchHeader,
        is_new_leader: bool,
    ) -> bool {
        if mutants::is_active(Mutant::OvertakeRefused) {
            return false;
        }
        match self.0.get((partition, batch.producer_id, batch.producer_epoch)) {
            Some(known) => known.is_before(batch),
            None => is_new_leader && batch.base_sequence != 0,
        }
    }
}

/// Returns how many sequence numbers `earlier` lies before `later`, or `None` if it does not. Sequence numbers wrap.
pub(crate) fn sequence_distance(earlier: i32, later: i32) -> Option<i64> {
    const SEQUENCES: i64 = 1 << 31;
    let distance = (i64::from(later) - i64::from(earlier)).rem_euclid(SEQUENCES);
    (1..SEQUENCES / 2).contains(&distance).then_some(distance)
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions};

    use super::*;

    fn batch(base_sequence: i32) -> BatchHeader {
        let options =
            BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
        let mut builder = BatchBuilder::new(options);
        builder.append(0, None, None, std::iter::empty());
        BatchHeader::parse(&builder.build().unwrap()).unwrap().unwrap()
    }

    /// Returns for each batch whether it may be the producer's first in the log.
    fn offer<const N: usize>(
        first_refused: Option<i32>,
        is_new_leader: bool,
        now_ms: i64,
        sequences: [i32; N],
    ) -> [bool; N] {
        let partition = TopicPartition::new("t", 0);
        let mut refused = RefusedBatches::default();
        if let Some(sequence) = first_refused {
            refused.record(&partition, &batch(sequence), 0);
        }

        sequences.map(batch).map(|batch| {
            let may_overtake = refused.may_overtake(&partition, &batch, is_new_leader);
            if may_overtake {
                refused.record(&partition, &batch, now_ms);
            }
            !may_overtake
        })
    }

    #[test]
    fn later_batches_wait_for_the_refused_one() {
        assert_eq!(offer(Some(40), false, 0, [41, 42, 41, 40]), [false, false, false, true]);
        assert_eq!(offer(Some(i32::MAX), false, 0, [0, i32::MAX]), [false, true]);
    }

    #[test]
    fn old_refusal_costs_one_retry() {
        assert_eq!(offer(Some(0), false, RETRY_WAIT_MS, [5, 6, 5]), [false, false, true]);
    }

    #[test]
    fn only_a_new_leader_asks_for_a_retry_without_a_refusal() {
        assert_eq!(offer(None, false, 0, [5]), [true]);
        assert_eq!(offer(None, true, 0, [0]), [true]);
        assert_eq!(offer(None, true, 0, [5, 6, 5]), [false, false, true]);
    }
}
