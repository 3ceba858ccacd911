//! Finds a retried batch that is older than the batches which the producer state remembers.
//!
//! A producer that learns of a new leader sends further batches there while it still waits for the former leader's answers. So
//! any number of its batches can lie between a batch and its retry. Most snapshots have only the last one. Java refuses such a
//! retry, and its producer then stalls until the batch expires.
//!
//! Sequence numbers alone prove nothing, because a new producer may begin with any number. So the log is searched.
//!
//! The registration announces this search, and other leaders [rely on it](crate::partition::claims).

use std::io;
use std::ops::Range;

use broker_common::log_files::BatchMeta;
use proto::records::BatchHeader;

use super::LogState;
use super::producer::Producer;
use crate::log::files::file::Disk;
use crate::mutants::{self, Mutant};
use crate::partition::refused::sequence_distance;

/// Headers that one search reads at most. It skips most of a producer's own batches, so only other producers use this up.
const MAX_SEARCHED_HEADERS: usize = 100_000;

fn is_before(found: &BatchHeader, retry: &BatchHeader) -> bool {
    found.producer_epoch < retry.producer_epoch
        || sequence_distance(found.base_sequence, retry.base_sequence).is_some()
}

/// A new producer may have got the id of a former one, so equal sequence numbers alone do not show a retry.
fn is_same_batch(found: &BatchHeader, retry: &BatchHeader) -> bool {
    found.producer_epoch == retry.producer_epoch
        && found.base_sequence == retry.base_sequence
        && found.last_sequence() == retry.last_sequence()
        && found.base_timestamp == retry.base_timestamp
}

impl Producer {
    /// Returns whether a batch of this producer is known at this offset or above.
    pub(super) fn has_batch_from(&self, offset: i64) -> bool {
        self.batches.back().is_some_and(|last| last.last_offset >= offset)
    }
}

/// The result of a search for the original of a batch.
pub(in crate::log) enum Original {
    Found(BatchMeta),
    Absent,
    /// The offsets that may have the original are damaged.
    MayBeDamaged,
}

impl LogState {
    /// Returns whether the state of the producers may lack the original of this batch, or its predecessor.
    pub(in crate::log) fn may_have_missed_batch(&self, batch: &BatchHeader) -> bool {
        let Some(unread_end) = self.unread_end() else {
            return false;
        };
        let Some(known) = self.producers.producers().get(&batch.producer_id) else {
            return false;
        };

        let is_later = batch.producer_epoch > known.epoch
            || sequence_distance(known.last_sequence(), batch.base_sequence).is_some();
        !is_later || !known.has_batch_from(unread_end)
    }

    /// Searches backwards in growing steps, and then bisects. A producer's sequence numbers rise with their offsets.
    pub(in crate::log) fn find_original(&mut self, retry: &BatchHeader) -> io::Result<Original> {
        if mutants::is_active(Mutant::SkipSearchForRetry) {
            return Ok(Original::Absent);
        }
        let Some((searchable_from, oldest)) = self.producers.forgotten_batches(retry) else {
            return Ok(Original::Absent);
        };
        // Each sequence number takes an offset, so the original lies at least this far back.
        let Some(mut step) = sequence_distance(retry.base_sequence, oldest.first_sequence()) else {
            return Ok(Original::Absent);
        };

        // Unlike `range`, these offsets keep what a probe may have passed over as damaged.
        let mut possible = searchable_from..oldest.first_offset();
        let mut range = searchable_from.max(self.first_segment())..oldest.first_offset();
        let mut headers_left = MAX_SEARCHED_HEADERS;
        while !range.is_empty() && headers_left > 0 {
            let middle = range.start + (range.end - range.start) / 2;
            let probe = middle.max(range.end.saturating_sub(step));
            match self.first_batch_of(retry.producer_id, probe..range.end, &mut headers_left)? {
                Some(found) if is_same_batch(&found, retry) => {
                    return Ok(Original::Found(BatchMeta {
                        last_sequence: found.last_sequence(),
                        last_offset: found.last_offset(),
                        offset_delta: found.last_offset_delta,
                        timestamp: found.max_timestamp,
                    }));
                }
                Some(found) if is_before(&found, retry) => {
                    possible.start = found.offset;
                    range.start = found.next_offset();
                }
                _ => {
                    range.end = probe;
                    step = step.saturating_mul(2);
                }
            }
        }

        if self.has_damage_in(&possible) {
            return Ok(Original::MayBeDamaged);
        }

        // A refused producer retries for minutes, and must not cause this search each time.
        if !self.has_damage_in(&(searchable_from..range.end)) {
            self.producers.skip_in_searches(retry.producer_id, range.end);
        }
        Ok(Original::Absent)
    }

    /// Returns the first batch of a producer's records that begins at one of these offsets.
    fn first_batch_of(
        &mut self,
        producer_id: i64,
        offsets: Range<i64>,
        headers_left: &mut usize,
    ) -> io::Result<Option<BatchHeader>> {
        let first = self.segments.index_of(offsets.start).unwrap_or(0);
        for segment in self.segments.range_mut(first..) {
            let base_offset = segment.base_offset;
            // The index only shortens the search, so its damage must not stop the log.
            let indexed = segment.lookup(offsets.start.max(base_offset), Disk::Wait);
            let mut scanner = segment.scan(indexed.unwrap_or(0));
            while let Some((_, header)) = scanner.next_header_past_damage(base_offset)? {
                if header.offset >= offsets.end || *headers_left == 0 {
                    return Ok(None);
                }
                *headers_left -= 1;

                let is_of_producer = header.producer_id == producer_id && !header.is_control();
                if is_of_producer && header.offset >= offsets.start {
                    return Ok(Some(header));
                }
            }
        }
        Ok(None)
    }
}
