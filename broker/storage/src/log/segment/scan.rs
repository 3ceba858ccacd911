//! Walks the batches of a segment's data file. Reads in chunks, so that small batches cost no
//! system call each, and skips over large ones when only headers are wanted.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use broker_common::log_files::{Continuity, Flaw, first_offset};
use proto::records::{Batch, BatchHeader, RecordsError, V2_OVERHEAD};

use crate::log::files::error::LogError;
use crate::log::files::file::{DataFile, Disk};
use crate::log::files::sectors::{DirectFile, SECTOR_BYTES, read_around_damage};

const CHUNK: usize = 8 * 1024;

/// A larger batch is read whole only if a header follows it, or its checksum is right. A damaged size could otherwise fill the memory.
const MAX_UNCONFIRMED_BATCH_BYTES: usize = 8 << 20;

/// The first byte of a batch that its checksum covers, and of a message in the formats 0 and 1.
const CHECKSUM_START: u64 = 21;
const LEGACY_CHECKSUM_START: u64 = 16;

#[derive(Debug, thiserror::Error)]
pub(in crate::log) enum ScanError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// what is at this position is no batch
    #[error("{0}")]
    Records(#[from] RecordsError),
}

/// The result of judging the bytes at a scanner's position.
#[derive(Debug)]
pub(in crate::log) enum Step {
    Intact(Judged),
    /// The scanner stays where the flaw begins.
    Flawed(Flaw),
    End,
}

/// A batch whose records and offsets are intact.
#[derive(Debug, Clone, Copy)]
pub(in crate::log) struct Judged {
    pub(in crate::log) position: u64,
    pub(in crate::log) header: BatchHeader,
    /// The next header, which is not judged yet.
    pub(in crate::log) following: Option<BatchHeader>,
    pub(in crate::log) has_gap_before: bool,
    /// The epoch that the log has recorded, if the batch has a wrong one.
    pub(in crate::log) right_epoch: Option<i32>,
}

impl Judged {
    pub(in crate::log) fn end_position(&self) -> u64 {
        self.position + self.header.size as u64
    }

    /// Returns the offset at which the following batch begins, or `None` if its header is damaged. The walk ends at `end_position`,
    /// and at `end_offset`.
    pub(in crate::log) fn following_offset(
        &self,
        end_position: u64,
        end_offset: i64,
    ) -> Option<i64> {
        match &self.following {
            Some(following) => Some(first_offset(following)).filter(|first| *first < end_offset),
            None => (self.end_position() == end_position).then_some(end_offset),
        }
    }
}

/// Where a scanner gets its bytes.
enum Source<'a> {
    Cached(&'a mut DataFile, Disk),
    Direct(&'a mut DirectFile),
}

pub(in crate::log) struct Scanner<'a> {
    source: Source<'a>,
    position: u64,
    end: u64,
    buffer: Vec<u8>,
    /// The part of the buffer that has the file's bytes from `chunk_at` on.
    chunk: Range<usize>,
    chunk_at: u64,
    /// bytes per read, if the caller needs all bytes
    piece: Option<usize>,
    /// A large batch that no header follows is checked in pieces.
    checks_unconfirmed_sizes: bool,
    /// Positions of the sectors that were read as zeros.
    unreadable: BTreeSet<u64>,
}

impl Source<'_> {
    /// A read whose position, length and address are multiples of this needs no further copy.
    fn alignment(&self) -> usize {
        match self {
            Self::Cached(..) => 1,
            Self::Direct(_) => SECTOR_BYTES as usize,
        }
    }

    fn read(
        &mut self,
        out: &mut [u8],
        position: u64,
        unreadable: &mut BTreeSet<u64>,
    ) -> io::Result<usize> {
        let read = |out: &mut [u8], at| match self {
            Self::Cached(file, disk) => file.read_at(out, at, *disk),
            Self::Direct(file) => file.read_at(out, at),
        };
        read_around_damage(out, position, read, |sector| {
            unreadable.insert(sector);
        })
    }
}

impl<'a> Scanner<'a> {
    /// Batches from `position`, where one must begin, to the file's end.
    pub(in crate::log) fn new(file: &'a mut DataFile, position: u64, disk: Disk) -> Self {
        let end = file.len();
        Self::from_source(Source::Cached(file, disk), position, end)
    }

    /// All batches of a file, as its disk has them.
    pub(in crate::log) fn direct(file: &'a mut DirectFile) -> Self {
        let end = file.len();
        Self::from_source(Source::Direct(file), 0, end)
    }

    fn from_source(source: Source<'a>, position: u64, end: u64) -> Self {
        Self {
            source,
            position,
            end,
            buffer: Vec::new(),
            chunk: 0..0,
            chunk_at: 0,
            piece: None,
            checks_unconfirmed_sizes: true,
            unreadable: BTreeSet::new(),
        }
    }

    /// Reads `bytes` at a time, for a caller that needs all bytes.
    pub(in crate::log) fn with_read_size(mut self, bytes: usize) -> Self {
        self.piece = Some(bytes);
        self
    }

    /// Takes a large batch that no header follows for a flaw, for a caller that cannot afford to read it.
    pub(in crate::log) fn refusing_unconfirmed_sizes(mut self) -> Self {
        self.checks_unconfirmed_sizes = false;
        self
    }

    /// Ignores the bytes from `end` on.
    pub(in crate::log) fn up_to(mut self, end: u64) -> Self {
        self.end = self.end.min(end);
        self
    }

    /// Goes (back) to a position where a batch begins.
    pub(in crate::log) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    pub(in crate::log) fn position(&self) -> u64 {
        self.position
    }

    /// Returns whether a read has failed for any of these bytes.
    pub(in crate::log) fn is_unreadable(&self, bytes: Range<u64>) -> bool {
        let first_sector = bytes.start - bytes.start % SECTOR_BYTES;
        self.unreadable.range(first_sector..).next().is_some_and(|sector| *sector < bytes.end)
    }

    /// Returns the bytes of the chunk from `position` on.
    fn buffered_from(&self, position: u64) -> &[u8] {
        let start = position.checked_sub(self.chunk_at).and_then(|at| usize::try_from(at).ok());
        start.and_then(|start| self.buffer[self.chunk.clone()].get(start..)).unwrap_or_default()
    }

    /// Returns at least `need` bytes from the position on, unless the file ends before. A read asks for `read` bytes.
    fn fill_buffer(&mut self, need: usize, read: usize) -> io::Result<&[u8]> {
        let kept = self.buffered_from(self.position).len();
        if kept < need {
            let left = self.end.saturating_sub(self.position);
            let wanted = left.min(need.max(read) as u64) as usize;
            self.read_chunk(kept, wanted.max(kept))?;
        }
        Ok(self.buffered_from(self.position))
    }

    /// Lets the chunk have `wanted` bytes from the position on. The first `kept` of them are the end of the present chunk.
    fn read_chunk(&mut self, kept: usize, wanted: usize) -> io::Result<()> {
        let alignment = self.source.alignment();
        let lead = (self.position % alignment as u64) as usize;
        let capacity = (lead + wanted).next_multiple_of(alignment);
        if self.buffer.len() < capacity + alignment {
            let mut larger = vec![0; capacity + alignment];
            larger[self.chunk.clone()].copy_from_slice(&self.buffer[self.chunk.clone()]);
            self.buffer = larger;
        }

        // Each byte lies in the buffer as it lies in its sector.
        let base = self.buffer.as_ptr().align_offset(alignment);
        let start = base + lead;
        self.buffer.copy_within(self.chunk.end - kept..self.chunk.end, start);
        self.chunk = start..start + kept;
        self.chunk_at = self.position;

        let skipped = (lead + kept) / alignment * alignment;
        let from = self.position - lead as u64 + skipped as u64;
        let out = &mut self.buffer[base + skipped..base + capacity];
        let count = self.source.read(out, from, &mut self.unreadable)?;
        self.chunk.end = (base + skipped + count).clamp(start + kept, start + wanted);
        Ok(())
    }

    /// The next batch's header and position; `None` at the end or where the rest is not a whole batch.
    pub(in crate::log) fn next_header(&mut self) -> Result<Option<(u64, BatchHeader)>, ScanError> {
        if self.position >= self.end {
            return Ok(None);
        }

        let need = (self.end - self.position).min(V2_OVERHEAD as u64) as usize;
        let bytes = self.fill_buffer(need, self.piece.unwrap_or(CHUNK))?;
        let Some(header) = BatchHeader::parse(bytes)? else {
            return Ok(None);
        };
        if self.position + header.size as u64 > self.end {
            return Ok(None);
        }

        let at = self.position;
        self.position += header.size as u64;
        Ok(Some((at, header)))
    }

    /// Returns the header at a position, if one is there. The chunk stays as it is.
    pub(in crate::log) fn peek_header(&mut self, position: u64) -> io::Result<Option<BatchHeader>> {
        let len = self.end.saturating_sub(position).min(V2_OVERHEAD as u64) as usize;
        if let Some(bytes) = self.buffered_from(position).get(..len) {
            return Ok(BatchHeader::parse(bytes).ok().flatten());
        }

        let mut bytes = [0; V2_OVERHEAD];
        let count = self.source.read(&mut bytes[..len], position, &mut self.unreadable)?;
        Ok(BatchHeader::parse(&bytes[..count]).ok().flatten())
    }

    /// Reads a batch together with the header after it. Past the page cache, that header would cost a request to the disk.
    fn read_ahead(&mut self, batch: &Range<u64>) -> io::Result<()> {
        let (Source::Direct(_), Some(piece)) = (&self.source, self.piece) else {
            return Ok(());
        };
        let end = self.end.min(batch.end + V2_OVERHEAD as u64);
        let need = (end - batch.start) as usize;
        if need > MAX_UNCONFIRMED_BATCH_BYTES {
            return Ok(());
        }

        self.position = batch.start;
        self.fill_buffer(need, piece)?;
        self.position = batch.end;
        Ok(())
    }

    /// Judges the next batch. `needs_checksum` gets its header and the following one, and decides whether its records are read.
    pub(in crate::log) fn judge_next(
        &mut self,
        continuity: &mut Continuity<'_>,
        needs_checksum: impl FnOnce(&BatchHeader, Option<&BatchHeader>) -> bool,
    ) -> io::Result<Step> {
        let position = self.position;
        if position >= self.end {
            return Ok(Step::End);
        }
        let header = match self.next_header() {
            Ok(Some((_, header))) => header,
            Ok(None) | Err(ScanError::Records(_)) => {
                return Ok(self.stop_at(position..position + V2_OVERHEAD as u64, Flaw::NoBatch));
            }
            Err(ScanError::Io(error)) => return Err(error),
        };

        let bytes = position..self.position;
        self.read_ahead(&bytes)?;
        let following = self.peek_header(bytes.end)?;
        let is_size_confirmed =
            bytes.end == self.end || following.is_some_and(|next| next.offset > header.offset);
        let is_unconfirmed = header.size > MAX_UNCONFIRMED_BATCH_BYTES && !is_size_confirmed;
        if is_unconfirmed
            && !(self.checks_unconfirmed_sizes && self.has_right_checksum(position, &header)?)
        {
            return Ok(self.stop_at(bytes, Flaw::NoBatch));
        }

        let mut judged = Judged {
            position,
            header,
            following,
            has_gap_before: continuity.has_gap_before(&header),
            right_epoch: None,
        };
        let is_read = needs_checksum(&header, following.as_ref());
        if is_read && self.batch(&judged)?.is_none() {
            return Ok(self.stop_at(bytes, Flaw::Missing));
        }
        let read_bytes = if is_read { header.size } else { V2_OVERHEAD.min(header.size) };
        if self.is_unreadable(position..position + read_bytes as u64) {
            return Ok(self.stop_at(bytes, Flaw::Unreadable));
        }

        let verdict = if is_read {
            let batch = Batch { header, bytes: &self.buffered_from(position)[..header.size] };
            continuity.judge(&batch, following.as_ref())
        } else {
            continuity.judge_header(&header, following.as_ref())
        };
        match verdict {
            Ok(()) => {}
            Err(Flaw::Epoch) => judged.right_epoch = continuity.recorded_epoch(header.offset),
            Err(flaw) => return Ok(self.stop_at(bytes, flaw)),
        }
        Ok(Step::Intact(judged))
    }

    /// Judges the buffered batches that continue their predecessors, while `accept` returns true. Returns its last answer.
    ///
    /// Such a batch needs no look at the following header, which halves the cost of tiny ones. Any other batch is left to
    /// [`Self::judge_next`].
    pub(in crate::log) fn pass_continuous(
        &mut self,
        continuity: &mut Continuity<'_>,
        mut accept: impl FnMut(u64, &BatchHeader) -> bool,
    ) -> bool {
        let mut position = self.position;
        let mut bytes = if self.unreadable.is_empty() { self.buffered_from(position) } else { &[] };
        debug_assert!(position + bytes.len() as u64 <= self.end);

        let mut wants_more = true;
        while wants_more {
            let Ok(Some(batch)) = Batch::first(bytes) else { break };
            if !continuity.pass_continuous(&batch) {
                break;
            }
            wants_more = accept(position, &batch.header);
            position += batch.header.size as u64;
            bytes = &bytes[batch.header.size..];
        }

        self.position = position;
        wants_more
    }

    /// Checks a batch without holding it in memory.
    fn has_right_checksum(&mut self, position: u64, header: &BatchHeader) -> io::Result<bool> {
        let is_legacy = header.magic < 2;
        let mut checksum = 0;
        let mut legacy_checksum = crc32fast::Hasher::new();
        let mut buffer = vec![0; 16 * CHUNK];
        let mut at = position + if is_legacy { LEGACY_CHECKSUM_START } else { CHECKSUM_START };
        let end = position + header.size as u64;
        while at < end {
            let part = &mut buffer[..(end - at).min(16 * CHUNK as u64) as usize];
            if self.source.read(part, at, &mut self.unreadable)? < part.len() {
                return Ok(false);
            }
            if is_legacy {
                legacy_checksum.update(part);
            } else {
                checksum = crc32c::crc32c_append(checksum, part);
            }
            at += part.len() as u64;
        }
        Ok(header.crc == if is_legacy { legacy_checksum.finalize() } else { checksum })
    }

    /// Returns whether the file ends inside a batch that begins at `position`, as after an interrupted write.
    pub(in crate::log) fn is_torn_at(&mut self, position: u64) -> io::Result<bool> {
        let header = self.peek_header(position)?;
        Ok(header.is_some_and(|header| position + header.size as u64 > self.end))
    }

    /// Returns whether an interrupted write explains the bytes from `position` on. A whole batch with a damaged length looks
    /// torn too, but has the right checksum.
    pub(in crate::log) fn is_interrupted_at(&mut self, position: u64) -> io::Result<bool> {
        let size = usize::try_from(self.end - position).unwrap_or(usize::MAX);
        if size < V2_OVERHEAD {
            return Ok(true);
        }

        let Some(header) = self.peek_header(position)? else { return Ok(false) };
        Ok(header.size > size
            && !self.has_right_checksum(position, &BatchHeader { size, ..header })?)
    }

    fn stop_at(&mut self, bytes: Range<u64>, flaw: Flaw) -> Step {
        self.position = bytes.start;
        if self.is_unreadable(bytes) {
            return Step::Flawed(Flaw::Unreadable);
        }
        Step::Flawed(flaw)
    }

    /// Returns the bytes of the batch that was just judged, or `None` if the file has lost them. They are not read twice.
    pub(in crate::log) fn batch(&mut self, judged: &Judged) -> io::Result<Option<Batch<'_>>> {
        let header = judged.header;
        self.position = judged.position;
        self.fill_buffer(header.size, self.piece.unwrap_or(16 * CHUNK))?;
        self.position = judged.end_position();
        let bytes = self.buffered_from(judged.position).get(..header.size);
        Ok(bytes.map(|bytes| Batch { header, bytes }))
    }

    /// Returns the next batch whose header is intact, and passes over damage. It reads only the markers of transactions whole,
    /// and a batch that overlaps the next one: a raised last offset would hide the intact batches after it.
    pub(in crate::log) fn next_past_damage(
        &mut self,
        continuity: &mut Continuity<'_>,
    ) -> io::Result<Option<Judged>> {
        let needs_checksum = |header: &BatchHeader, following: Option<&BatchHeader>| {
            header.is_control() || following.is_some_and(|next| next.offset <= header.last_offset())
        };
        loop {
            match self.judge_next(continuity, needs_checksum)? {
                Step::Intact(judged) => return Ok(Some(judged)),
                Step::End => return Ok(None),
                Step::Flawed(_) => {}
            }
            if !self.seek_valid_after(self.position, continuity.next_offset())? {
                return Ok(None);
            }
        }
    }

    /// Returns the position and the header of the next such batch, whose offsets are `base` or more.
    pub(in crate::log) fn next_header_past_damage(
        &mut self,
        base: i64,
    ) -> io::Result<Option<(u64, BatchHeader)>> {
        let judged = self.next_past_damage(&mut Continuity::new(base, i64::MAX))?;
        Ok(judged.map(|judged| (judged.position, judged.header)))
    }

    /// Seeks to the first valid batch after the damage at `position` whose offsets are at least `least`. Returns whether it
    /// found one.
    pub(in crate::log) fn seek_valid_after(
        &mut self,
        position: u64,
        least: i64,
    ) -> io::Result<bool> {
        self.position = position;
        // Mostly the size is right, and other batches may lie in the records.
        let by_size = match self.next_header() {
            Ok(Some(_)) => Some(self.position),
            Ok(None) | Err(ScanError::Records(_)) => None,
            Err(ScanError::Io(e)) => return Err(e),
        };
        if by_size == Some(self.end) {
            return Ok(false);
        }

        for at in by_size.into_iter().chain(position + 1..self.end) {
            if self.is_valid_batch(at, least)? {
                self.position = at;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_valid_batch(&mut self, at: u64, least: i64) -> io::Result<bool> {
        self.position = at;
        let offsets = least..=least.saturating_add(i64::from(i32::MAX));
        let need = (self.end - at).min(V2_OVERHEAD as u64) as usize;
        // This is asked of every byte of what may be a gigabyte of zeros, so the first bytes rule out most.
        let may_begin = match *self.fill_buffer(need, self.piece.unwrap_or(CHUNK))? {
            [a, b, c, d, e, f, g, h, s, t, u, v, ..] => {
                offsets.contains(&i64::from_be_bytes([a, b, c, d, e, f, g, h]))
                    && i32::from_be_bytes([s, t, u, v]) > 0
            }
            _ => false,
        };
        if !may_begin {
            return Ok(false);
        }

        let mut alone = Continuity::new(least, offsets.end().saturating_add(1));
        Ok(matches!(self.judge_next(&mut alone, |_, _| true)?, Step::Intact(_)))
    }

    /// The next batch with its bytes.
    pub(in crate::log) fn next_batch(&mut self) -> Result<Option<(u64, Batch<'_>)>, ScanError> {
        let Some((at, header)) = self.next_header()? else {
            return Ok(None);
        };
        self.position = at;
        let size = header.size;
        self.fill_buffer(size, self.piece.unwrap_or(16 * CHUNK))?;
        self.position = at + size as u64;
        let bytes = self.buffered_from(at).get(..size);
        Ok(bytes.map(|bytes| (at, Batch { header, bytes })))
    }
}

impl From<ScanError> for LogError {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::Io(e) => Self::Io(e),
            ScanError::Records(e) => Self::Records(e),
        }
    }
}
