//! Finds the aborted transactions among some batches.
//!
//! The next marker of a batch's producer decides whether the batch is aborted. The indexes only save the search for that marker.
//! So a read takes them if all that it needs are verified. Otherwise it looks ahead for the markers. If one is too far, the
//! reader gets no records until another thread has derived the indexes.
//!
//! Rejected: verifying each segment at its first read. That would stall consumers after a migration.

use std::collections::HashMap;
use std::io;
use std::ops::Range;

use broker_common::log_files::{AbortedTxn, Continuity};
use proto::records::{BatchHeader, EndTxnMarker};

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file::{Disk, NotCached};
use crate::log::segment::batches::{is_filler, marker_of};
use crate::log::segment::header_walk::Sequences;
use crate::log::segment::scan::{Scanner, Step};
use crate::log::segment::txn_index::Aborts;

/// Bytes after its own that a read searches for markers, on the shard's thread.
const MAX_LOOKAHEAD_BYTES: u64 = 2 << 20;

/// The limit of that search if the index has not come. A full disk or a hole can delay it for long.
const MAX_FAR_LOOKAHEAD_BYTES: u64 = 64 << 20;

/// The first offset of each producer's open transaction, during a walk through batches.
#[derive(Debug, Default)]
pub(in crate::log) struct OpenTxns(HashMap<i64, i64>);

impl OpenTxns {
    /// Passes the next batch, and returns the transaction that it aborts.
    pub(in crate::log) fn pass(
        &mut self,
        header: &BatchHeader,
        marker: Option<EndTxnMarker>,
    ) -> Option<AbortedTxn> {
        let producer_id = header.producer_id;
        if !header.is_control() {
            if header.is_transactional() {
                self.0.entry(producer_id).or_insert(header.offset);
            }
            return None;
        }

        let first_offset = self.0.remove(&producer_id)?;
        if marker?.commit {
            return None;
        }
        let last_stable_offset = self.0.values().copied().min().unwrap_or(header.next_offset());
        Some(AbortedTxn {
            producer_id,
            first_offset,
            last_offset: header.offset,
            last_stable_offset,
        })
    }
}

/// The place at which a [`MarkerSearch`] has left a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Searched {
    /// Each transaction has its marker.
    Done,
    /// The segment's batches end at this offset.
    End(i64),
    /// The batch at this offset is not intact.
    Flawed(i64),
    GaveUp,
}

/// A walk that finds the markers of the transactions in its first bytes.
#[derive(Debug, Default)]
pub(in crate::log) struct MarkerSearch {
    /// The bytes whose transactions matter.
    wanted_bytes: u64,
    /// The further bytes after which the walk gives up.
    max_lookahead: Option<u64>,
    passed_bytes: u64,
    open: OpenTxns,
    pub(in crate::log) aborted: Vec<AbortedTxn>,
}

impl MarkerSearch {
    pub(in crate::log) fn new(wanted_bytes: u64, max_lookahead: Option<u64>) -> Self {
        Self { wanted_bytes, max_lookahead, ..Self::default() }
    }

    /// Continues with the batches of one segment, which lie within `offsets`.
    pub(in crate::log) fn walk(
        &mut self,
        mut scanner: Scanner<'_>,
        offsets: Range<i64>,
    ) -> io::Result<Searched> {
        let mut continuity = Continuity::new(offsets.start, offsets.end);
        let mut sequences = Sequences::default();
        while self.passed_bytes < self.wanted_bytes || !self.open.0.is_empty() {
            let step = scanner
                .judge_next(&mut continuity, |one, next| sequences.needs_checksum(one, next))?;
            let judged = match step {
                Step::Intact(judged) => judged,
                Step::End => return Ok(Searched::End(continuity.next_offset())),
                Step::Flawed(_) => return Ok(Searched::Flawed(continuity.next_offset())),
            };

            let header = judged.header;
            self.passed_bytes += header.size as u64;
            if header.is_control() {
                // librdkafka before 1.7 takes an entry for each abort marker, also if it has no record of that transaction.
                if self.max_lookahead.is_some() && self.passed_bytes <= self.wanted_bytes {
                    self.open.0.entry(header.producer_id).or_insert(header.offset);
                }
                let marker = scanner.batch(&judged)?.and_then(|batch| marker_of(&batch).ok()?);
                self.aborted.extend(self.open.pass(&header, marker.map(|(marker, _)| marker)));
            } else if self.passed_bytes <= self.wanted_bytes {
                self.open.pass(&header, None);
            }

            // A filler may stand for a marker whose loss was accepted. Only the snapshots of the producers know of that one.
            let gives_up = self.max_lookahead.is_some_and(|max| {
                self.passed_bytes > self.wanted_bytes + max || is_filler(&header)
            });
            if gives_up && !self.open.0.is_empty() {
                return Ok(Searched::GaveUp);
            }
        }
        Ok(Searched::Done)
    }
}

/// The batches that a read is about to serve.
#[derive(Debug)]
pub(in crate::log) struct Served {
    pub(in crate::log) segment: usize,
    pub(in crate::log) bytes: Range<u64>,
    /// From the reader's offset to one that no whole batch in these bytes reaches.
    pub(in crate::log) offsets: Range<i64>,
    /// The first offset of the first batch.
    pub(in crate::log) first_offset: i64,
    pub(in crate::log) may_have_transactions: bool,
    pub(in crate::log) disk: Disk,
}

/// The answer of the indexes.
#[derive(Default)]
struct Indexed {
    pub(in crate::log) aborted: Vec<AbortedTxn>,
    /// The first segment whose index may be wrong.
    doubted_segment: Option<usize>,
}

impl Served {
    /// Returns the aborted transactions that touch these batches, or `None` if the reader has to wait for an index.
    pub(in crate::log) fn find_aborted(
        &self,
        log: &mut Log,
    ) -> Result<Option<Vec<AbortedTxn>>, LogError> {
        let indexed = self.read_indexes(log)?;
        let Some(doubted) = indexed.doubted_segment else {
            return Ok(Some(indexed.aborted));
        };

        let is_overdue = log.state.segments[doubted].damage().needs_aborts();
        let lookahead = if is_overdue { MAX_FAR_LOOKAHEAD_BYTES } else { MAX_LOOKAHEAD_BYTES };
        if let Some(aborted) = self.search_markers(log, lookahead)? {
            return Ok(Some(aborted));
        }

        log.check_markers_known(doubted, self.offsets.start)?;
        log.request_aborts(doubted, self.offsets.start).map(|()| None)
    }

    fn read_indexes(&self, log: &mut Log) -> io::Result<Indexed> {
        let Range { start, end } = self.offsets;
        let mut indexed = Indexed::default();
        for index in self.segment..log.state.segments.len() {
            let read = log.state.segments[index].txns.read(self.disk)?;
            let is_verified = matches!(read, Aborts::Verified(_));
            let entries = match read {
                Aborts::Verified(entries) | Aborts::Unverified(entries) => entries,
                Aborts::Damaged => {
                    log.state.report_wrong_aborts(index);
                    Vec::new()
                }
            };
            if self.may_have_transactions
                && !(is_verified && log.check_markers_known(index, start).is_ok())
            {
                indexed.doubted_segment = Some(index);
                break;
            }

            let touches = |txn: &&AbortedTxn| txn.last_offset >= start && txn.first_offset < end;
            indexed.aborted.extend(entries.iter().filter(touches));
            let stable_end = entries.last().map_or(0, |txn| txn.last_stable_offset);
            if stable_end.max(log.state.segments[index].txns.stable_end) >= end {
                break;
            }
        }
        Ok(indexed)
    }

    fn search_markers(
        &self,
        log: &mut Log,
        lookahead: u64,
    ) -> Result<Option<Vec<AbortedTxn>>, LogError> {
        let mut search = MarkerSearch::new(self.bytes.end - self.bytes.start, Some(lookahead));
        let mut position = self.bytes.start;
        for index in self.segment..log.state.segments.len() {
            let end_offset = log.state.end_of_segment(index);
            let segment = &mut log.state.segments[index];
            let offsets = self.first_offset.max(segment.base_offset)..end_offset;
            let scanner = segment.scan_with(position, self.disk).refusing_unconfirmed_sizes();
            let searched = search.walk(scanner, offsets).map_err(|mut error| {
                NotCached::extend(&mut error, search.passed_bytes.max(1 << 20) as usize);
                error
            })?;

            match searched {
                Searched::Done => return Ok(Some(search.aborted)),
                Searched::GaveUp => break,
                Searched::End(offset) if log.state.may_pass_end(index, offset) => position = 0,
                Searched::End(offset) | Searched::Flawed(offset) => {
                    log.check_not_missing(offset)?;
                    return Err(log.suspect_error(index, self.offsets.start));
                }
            }
        }
        Ok(None)
    }
}
