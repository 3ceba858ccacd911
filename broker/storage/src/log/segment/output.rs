//! Writes a segment that is to replace others, for a compaction or a repair.

use std::io;
use std::ops::Range;

use broker_common::log_files::AbortedTxn;
use bytes::Bytes;
use proto::records::BatchHeader;

use super::{Content, Segment};
use crate::log::files::file;

/// Bytes written between two syncs. One large fsync would delay those of appends.
const SYNC_EACH: u64 = 8 << 20;

/// Positions in a segment are 31 bits in Java's indexes.
pub(crate) const MAX_SEGMENT_BYTES: u64 = i32::MAX as u64;

/// A segment that is written.
pub(in crate::log) struct Output {
    segment: Segment,
    interval: u64,
    bytes: Vec<u8>,
    batches: Vec<(BatchHeader, Range<usize>)>,
    /// transactions that readers have to know, in the order of their markers
    pub(in crate::log) aborted: Vec<AbortedTxn>,
    unsynced: u64,
    next_offset: Option<i64>,
}

impl Output {
    pub(in crate::log) fn new(segment: Segment, interval: u64) -> Self {
        Self {
            segment,
            interval,
            bytes: Vec::new(),
            batches: Vec::new(),
            aborted: Vec::new(),
            unsynced: 0,
            next_offset: None,
        }
    }

    pub(in crate::log) fn push_batch(&mut self, header: BatchHeader, bytes: &[u8]) {
        let from = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.batches.push((header, from..self.bytes.len()));
        self.next_offset = Some(header.next_offset());
    }

    /// Returns the offset after the last batch.
    pub(in crate::log) fn next_offset(&self) -> Option<i64> {
        self.next_offset
    }

    /// Returns the size of the segment, with the batches that are not written yet.
    pub(in crate::log) fn size(&self) -> u64 {
        self.segment.size() + self.bytes.len() as u64
    }

    pub(in crate::log) fn buffered_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(in crate::log) fn can_hold(&self, offset: i64) -> bool {
        self.segment.can_hold(offset)
    }

    /// Writes bytes that are not a batch after those that were taken.
    pub(in crate::log) fn write_zeros(&mut self, len: usize) -> io::Result<()> {
        self.write()?;
        self.segment.append_zeros(len)
    }

    /// Leaves the index of aborted transactions to be derived again.
    pub(in crate::log) fn distrust_aborts(&mut self) {
        self.segment.distrust_aborts();
    }

    /// Removes the unfinished segment.
    pub(in crate::log) fn discard(self) {
        self.segment.discard();
    }

    /// Writes the buffered batches and aborted transactions. Returns the size of the batches.
    pub(in crate::log) fn write(&mut self) -> io::Result<usize> {
        let bytes = Bytes::from(std::mem::take(&mut self.bytes));
        if self.segment.size() + bytes.len() as u64 > MAX_SEGMENT_BYTES {
            return Err(io::Error::other("the new segment has more than 2 GB"));
        }

        for (header, part) in self.batches.drain(..) {
            let piece = Content::Piece(&bytes, part);
            self.segment.append(&header, piece, self.interval)?;
        }

        self.segment.write_buffered()?;
        if let Some(range) = self.segment.take_write_back() {
            range.start();
        }

        for txn in self.aborted.drain(..) {
            self.segment.append_aborted(txn)?;
        }

        self.unsynced += bytes.len() as u64;
        if self.unsynced >= SYNC_EACH {
            file::sync(&*self.segment.handle()?)?;
            self.unsynced = 0;
        }

        let written = bytes.len();
        // The segment no longer refers to the buffer, so this takes it back without a copy.
        self.bytes = bytes.into();
        self.bytes.clear();
        Ok(written)
    }

    /// Seals and syncs the segment. It gets the modification time of the segments that it replaces, which retention may use.
    /// `has_no_lawful_gap`: offsets between this segment and the next one would be missing.
    pub(in crate::log) fn finish(
        mut self,
        modified_ms: i64,
        has_no_lawful_gap: bool,
    ) -> io::Result<Segment> {
        self.segment.seal()?;
        self.segment.set_modified(modified_ms)?;
        if has_no_lawful_gap {
            self.segment.write_end_note();
        }
        for file in self.segment.files_to_sync()? {
            file.sync()?;
        }
        if let Some(end) = self.segment.find_end()? {
            self.segment.store_summary(end.offset);
        }
        self.segment.close_handles();
        Ok(self.segment)
    }
}
