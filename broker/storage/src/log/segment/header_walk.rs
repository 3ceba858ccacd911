//! Reads the headers from which the state of producers is derived, and notes the offsets that damage hides.
//!
//! To check all checksums, a start after a kill would have to read all records. But a flipped bit in a producer's fields
//! makes the header differ from what the producer's previous batch announces, and one in a batch's extent makes it differ
//! from the count of its records or from the next batch. So only such batches are checked.

use std::collections::HashMap;
use std::io;
use std::ops::Range;

use broker_common::log_files::{Continuity, first_offset};
use proto::records::{BatchHeader, NO_PRODUCER_ID};

use super::scan::{Judged, Scanner, Step};

/// The fields that a producer's next batch has, unless the producer changes something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Expected {
    epoch: i16,
    sequence: i32,
    is_transactional: bool,
}

/// Returns whether the count of a batch's records confirms its last offset. A header of an old format has no count, and may be
/// a newer one with a flipped bit.
pub(in crate::log) fn has_confirmed_offsets(header: &BatchHeader) -> bool {
    header.magic >= 2 && i64::from(header.count) == i64::from(header.last_offset_delta) + 1
}

/// The expected batch of each producer in a segment.
#[derive(Debug, Default)]
pub(in crate::log) struct Sequences(HashMap<i64, Expected>);

impl Sequences {
    /// Passes the next header, and returns whether only a checksum can confirm it. `following` is the header after it.
    pub(in crate::log) fn needs_checksum(
        &mut self,
        header: &BatchHeader,
        following: Option<&BatchHeader>,
    ) -> bool {
        let is_unexpected = self.is_unexpected(header);
        let is_continued = following.is_none_or(|next| next.offset == header.next_offset());
        is_unexpected || !is_continued || !has_confirmed_offsets(header)
    }

    fn is_unexpected(&mut self, header: &BatchHeader) -> bool {
        if header.is_control() {
            return true;
        }
        if header.producer_id == NO_PRODUCER_ID {
            return header.is_transactional();
        }

        let found = Expected {
            epoch: header.producer_epoch,
            sequence: header.base_sequence,
            is_transactional: header.is_transactional(),
        };
        let next = Expected { sequence: header.last_sequence().wrapping_add(1), ..found };
        self.0.insert(header.producer_id, next) != Some(found)
    }
}

/// A walk through one segment that passes over damage.
pub(in crate::log) struct HeaderWalk<'a> {
    pub(in crate::log) scanner: Scanner<'a>,
    continuity: Continuity<'static>,
    sequences: Sequences,
    end_offset: i64,
    /// The offsets of the flawed batches so far.
    pub(in crate::log) skipped: Vec<Range<i64>>,
}

impl<'a> HeaderWalk<'a> {
    /// `offsets` reach from the segment's base offset to that of the next one.
    pub(in crate::log) fn new(scanner: Scanner<'a>, offsets: Range<i64>) -> Self {
        Self {
            scanner,
            continuity: Continuity::new(offsets.start, offsets.end),
            sequences: Sequences::default(),
            end_offset: offsets.end,
            skipped: Vec::new(),
        }
    }

    /// Returns the next batch with a sound header.
    pub(in crate::log) fn next_batch(&mut self) -> io::Result<Option<Judged>> {
        let start = self.continuity.next_offset();
        let mut has_skipped = false;
        loop {
            let sequences = &mut self.sequences;
            match self
                .scanner
                .judge_next(&mut self.continuity, |one, next| sequences.needs_checksum(one, next))?
            {
                Step::Intact(judged) => {
                    if has_skipped {
                        self.skipped.push(start..first_offset(&judged.header));
                    }
                    return Ok(Some(judged));
                }
                Step::End => return Ok(None),
                Step::Flawed(_) => has_skipped = true,
            }

            if !self.scanner.seek_valid_after(self.scanner.position(), start)? {
                self.skipped.push(start..self.end_offset);
                return Ok(None);
            }
        }
    }

    /// Returns the offsets after the last sound batch.
    pub(in crate::log) fn rest(&self) -> Range<i64> {
        self.continuity.next_offset()..self.end_offset
    }
}
