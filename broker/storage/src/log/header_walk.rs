//! Reads the headers from which the state of producers is derived, and notes the offsets that damage hides.
//!
//! To check all checksums, a start after a kill would have to read all records. But a flipped bit in a producer's fields
//! makes the header differ from what the producer's previous batch announces. So only such batches are checked.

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

/// The expected batch of each producer in a segment.
#[derive(Debug, Default)]
pub(super) struct Sequences(HashMap<i64, Expected>);

impl Sequences {
    /// Passes the next header, and returns whether only a checksum can confirm its producer's fields.
    pub(super) fn needs_checksum(&mut self, header: &BatchHeader) -> bool {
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
pub(super) struct HeaderWalk<'a> {
    pub(super) scanner: Scanner<'a>,
    continuity: Continuity<'static>,
    sequences: Sequences,
    end_offset: i64,
    /// The offsets of the flawed batches so far.
    pub(super) skipped: Vec<Range<i64>>,
}

impl<'a> HeaderWalk<'a> {
    /// `offsets` reach from the segment's base offset to that of the next one.
    pub(super) fn new(scanner: Scanner<'a>, offsets: Range<i64>) -> Self {
        Self {
            scanner,
            continuity: Continuity::new(offsets.start, offsets.end),
            sequences: Sequences::default(),
            end_offset: offsets.end,
            skipped: Vec::new(),
        }
    }

    /// Returns the next batch with a sound header.
    pub(super) fn next_batch(&mut self) -> io::Result<Option<Judged>> {
        let start = self.continuity.next_offset();
        let mut has_skipped = false;
        loop {
            let sequences = &mut self.sequences;
            match self
                .scanner
                .judge_next(&mut self.continuity, |one, _| sequences.needs_checksum(one))?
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
    pub(super) fn rest(&self) -> Range<i64> {
        self.continuity.next_offset()..self.end_offset
    }
}
