//! Ends the open transactions of the backup whose markers compaction may have removed. The producer's next marker would
//! otherwise commit them.
//!
//! Compaction removes or empties a marker only after all batches of its transaction. So while the leader has one of them, the
//! marker is still to be fetched. Otherwise the records were aborted, or later ones have replaced them. The backup aborts them
//! in both cases, at an offset that compaction has freed.

use std::collections::BTreeMap;
use std::ops::Range;

use proto::kafka::ErrorCode;
use proto::records::{BatchHeader, Batches};
use proto_client::kafka_client::offsets::TopicPartition;

use super::brokers::{Brokers, Producer};
use super::error::BackupError;
use super::manifest::Partition;
use super::segments::Abort;

/// Bytes of one fetch in the search for a transaction's batches.
const SEARCH_BYTES: i32 = 256 << 10;

/// Markers by offset. One at the offset of a fetched marker replaces it.
pub(super) type Markers = BTreeMap<i64, Abort>;

/// Returns the markers to add to the batches that were just fetched. `log` has the leader's offsets that the run copies.
pub(super) async fn find(
    brokers: &mut Brokers,
    name: &TopicPartition,
    known: &Partition,
    fetched: &[u8],
    log: &Range<i64>,
) -> Result<Markers, BackupError> {
    if known.open_transactions.is_empty() {
        return Ok(Markers::new());
    }

    let headers = Batches::new(fetched).map_while(Result::ok).map(|batch| batch.header);
    let batches = FetchedBatches::new(known, headers, log.end);
    let leader = brokers.last_leader(name);
    let mut removed = Vec::new();
    for (id, offsets) in known.open_offsets.iter().filter(|(id, _)| batches.may_miss_marker(**id)) {
        if !has_batch(brokers, name, *id, offsets.start.max(log.start)..offsets.end).await? {
            removed.push(*id);
        }
    }

    // Each replica compacts by itself, so another leader's log proves nothing about the fetched batches.
    if brokers.last_leader(name) != leader {
        return Err(BackupError::Code(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }
    batches.place_markers(known, removed, log.start)
}

/// Whether the leader has a batch of this producer at these offsets.
async fn has_batch(
    brokers: &mut Brokers,
    name: &TopicPartition,
    producer_id: i64,
    mut offsets: Range<i64>,
) -> Result<bool, BackupError> {
    while !offsets.is_empty() {
        let from = offsets.start;
        let bytes = brokers.fetch(name, from, SEARCH_BYTES).await?;
        let bytes = bytes.ok_or(BackupError::Code(ErrorCode::OFFSET_OUT_OF_RANGE))?;
        for batch in Batches::new(&bytes) {
            let header = batch?.header;
            if header.producer_id == producer_id
                && header.offset < offsets.end
                && header.next_offset() > from
            {
                return Ok(true);
            }
            offsets.start = header.next_offset();
        }

        if offsets.start <= from {
            return Err(BackupError::NoWholeBatch);
        }
    }
    Ok(false)
}

/// The fetched batches, as far as they concern the open transactions.
#[derive(Default)]
struct FetchedBatches {
    /// offsets without a batch, with the batch after them
    gaps: Vec<(Range<i64>, BatchHeader)>,
    /// the first batch of each producer
    next: BTreeMap<i64, BatchHeader>,
}

impl FetchedBatches {
    fn new(known: &Partition, headers: impl Iterator<Item = BatchHeader>, end: i64) -> Self {
        let mut batches = Self::default();
        let mut position = known.end_offset;
        for header in headers.filter(|header| header.next_offset() > known.end_offset) {
            let gap = position..header.offset.min(end);
            if header.magic >= 2 && !gap.is_empty() {
                batches.gaps.push((gap, header));
            }
            if header.offset < end && header.is_transactional() {
                batches.next.entry(header.producer_id).or_insert(header);
            }
            position = header.next_offset();
        }
        batches
    }

    fn next_offset_of(&self, id: i64) -> i64 {
        self.next.get(&id).map_or(i64::MAX, |header| header.offset)
    }

    /// Whether compaction may have removed or emptied the marker of this producer's open transaction.
    fn may_miss_marker(&self, id: i64) -> bool {
        let follows_gap =
            self.gaps.first().is_some_and(|(gap, _)| gap.start < self.next_offset_of(id));
        let has_empty_marker =
            self.next.get(&id).is_some_and(|next| next.is_control() && next.count == 0);
        follows_gap || has_empty_marker
    }

    /// Gives each of the `removed` transactions a marker before the next records of its producer.
    fn place_markers(
        &self,
        known: &Partition,
        mut removed: Vec<i64>,
        log_start: i64,
    ) -> Result<Markers, BackupError> {
        removed.sort_by_key(|id| self.next_offset_of(*id));
        let mut free = self
            .gaps
            .iter()
            .flat_map(|(gap, next)| gap.clone().map(move |at| (at, next)))
            .peekable();

        let mut markers = Markers::new();
        for id in removed {
            // The abort replaces the producer's next batch if that is a marker. Otherwise it takes an offset in a gap.
            let own = self.next.get(&id).filter(|next| next.is_control());
            let epoch = own.map_or(known.open_transactions[&id], |own| own.producer_epoch);
            let place = own.map(|own| (own.offset, own));
            match place.or_else(|| free.next_if(|(at, _)| *at < self.next_offset_of(id))) {
                Some((offset, near)) => {
                    let leader_epoch = near.leader_epoch;
                    let timestamp = near.max_timestamp;
                    let producer = Producer { id, epoch };
                    markers.insert(offset, Abort { producer, leader_epoch, timestamp });
                }
                // A restore leaves out deleted records.
                None if known.open_offsets[&id].end <= log_start => {}
                None => return Err(BackupError::NoOffsetForMarker(id)),
            }
        }
        Ok(markers)
    }
}

#[cfg(test)]
mod tests {
    use proto::records::{Batch, BatchBuilder, BatchOptions};

    use super::*;

    /// Returns the offsets and producers of the markers for a backup with the batches `ab`, which the leader no longer has.
    /// `log` has a sign for each offset: a small letter for records of that producer, a capital for its marker, or a gap.
    fn place(log: &str, end: i64) -> Option<Vec<(i64, char)>> {
        let mut known = Partition::default();
        let mut headers = Vec::new();
        for (base_offset, sign) in (0..).zip(log.bytes()).filter(|(_, sign)| *sign != b'.') {
            let mut builder = BatchBuilder::new(BatchOptions {
                base_offset,
                producer_id: sign.to_ascii_lowercase().into(),
                producer_epoch: 0,
                base_sequence: 0,
                transactional: true,
                control: sign.is_ascii_uppercase(),
                ..BatchOptions::default()
            });
            builder.append(0, None, None, [].into_iter());
            let bytes = builder.build().unwrap();
            let batch = Batch::first(&bytes).unwrap().unwrap();
            if base_offset < 2 {
                known.count(&batch, 0);
            }
            headers.push(batch.header);
        }
        let batches = FetchedBatches::new(&known, headers.into_iter(), end);
        let removed = known.open_offsets.keys().copied().filter(|id| batches.may_miss_marker(*id));
        let markers = batches.place_markers(&known, removed.collect(), 0).ok()?;
        Some(markers.iter().map(|(at, one)| (*at, char::from(one.producer.id as u8))).collect())
    }

    #[test]
    fn each_marker_precedes_the_next_records_of_its_producer() {
        assert_eq!(place("abAB..c", 9), Some(vec![]));
        assert_eq!(place("ab..c", 9), Some(vec![(2, 'a'), (3, 'b')]));
        assert_eq!(place("ab.b.a", 9), Some(vec![(2, 'b'), (4, 'a')]));
        assert_eq!(place("ab.Ab", 9), Some(vec![(2, 'b'), (3, 'a')]));
        assert_eq!(place("abA...B", 4), Some(vec![(3, 'b')]));
    }

    #[test]
    fn transaction_without_a_free_offset_fails_the_partition() {
        assert_eq!(place("ab.ab.c", 9), None);
    }
}
