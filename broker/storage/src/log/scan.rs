//! Walks the batches of a segment's data file. Reads in chunks, so that small batches cost no
//! system call each, and skips over large ones when only headers are wanted.

use std::io;

use proto::records::{Batch, BatchHeader, RecordsError, V2_OVERHEAD};

use super::file::{DataFile, Disk};

const CHUNK: usize = 8 * 1024;

#[derive(Debug, thiserror::Error)]
pub(super) enum ScanError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// what is at this position is no batch
    #[error("{0}")]
    Records(#[from] RecordsError),
}

pub(super) struct Scanner<'a> {
    file: &'a mut DataFile,
    disk: Disk,
    position: u64,
    end: u64,
    chunk: Vec<u8>,
    chunk_at: u64,
    /// bytes per read, if the caller needs all bytes
    piece: Option<usize>,
}

impl<'a> Scanner<'a> {
    /// Batches from `position`, where one must begin, to the file's end.
    pub(super) fn new(file: &'a mut DataFile, position: u64, disk: Disk) -> Self {
        let end = file.len();
        Self { file, disk, position, end, chunk: Vec::new(), chunk_at: 0, piece: None }
    }

    /// Reads `bytes` at a time, for a caller that needs all bytes.
    pub(super) fn with_read_size(mut self, bytes: usize) -> Self {
        self.piece = Some(bytes);
        self
    }

    /// Goes (back) to a position where a batch begins.
    pub(super) fn seek(&mut self, position: u64) {
        self.position = position;
    }

    pub(super) fn position(&self) -> u64 {
        self.position
    }

    fn fill_buffer(&mut self, need: usize, read: usize) -> io::Result<&[u8]> {
        let from = self.position.wrapping_sub(self.chunk_at);
        if self.position < self.chunk_at || from + need as u64 > self.chunk.len() as u64 {
            let want = (self.end - self.position).min(need.max(read) as u64) as usize;
            self.chunk.resize(want, 0);
            let got = self.file.read_at(&mut self.chunk, self.position, self.disk)?;
            self.chunk.truncate(got);
            self.chunk_at = self.position;
        }
        Ok(&self.chunk[(self.position - self.chunk_at) as usize..])
    }

    /// The next batch's header and position; `None` at the end or where the rest is not a whole batch.
    pub(super) fn next_header(&mut self) -> Result<Option<(u64, BatchHeader)>, ScanError> {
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

    /// As `next_header`, but what is no batch is passed over, up to the next sound one. Offsets are
    /// `base` or more.
    pub(super) fn next_header_past_damage(
        &mut self,
        base: i64,
    ) -> io::Result<Option<(u64, BatchHeader)>> {
        loop {
            let at = self.position;
            match self.next_header() {
                Ok(Some(found)) => return Ok(Some(found)),
                Ok(None) | Err(ScanError::Records(_)) => {}
                Err(ScanError::Io(e)) => return Err(e),
            }
            if !self.seek_valid_after(at, base)? {
                return Ok(None);
            }
        }
    }

    /// Seeks to the first valid batch after the damage at `position` whose offsets are at least `least`. Returns whether it
    /// found one.
    pub(super) fn seek_valid_after(&mut self, position: u64, least: i64) -> io::Result<bool> {
        self.position = position;
        // Mostly the size is right, and other batches may lie in the records.
        let by_size = match self.next_header() {
            Ok(Some(_)) if self.position == self.end => return Ok(false),
            Ok(Some(_)) => Some(self.position),
            Ok(None) | Err(ScanError::Records(_)) => None,
            Err(ScanError::Io(e)) => return Err(e),
        };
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
        let may_begin = match *self.fill_buffer(need, CHUNK)? {
            [a, b, c, d, e, f, g, h, s, t, u, v, ..] => {
                offsets.contains(&i64::from_be_bytes([a, b, c, d, e, f, g, h]))
                    && i32::from_be_bytes([s, t, u, v]) > 0
            }
            _ => false,
        };
        if !may_begin {
            return Ok(false);
        }
        let found = self.next_header().and_then(|found| {
            // A checksum costs a read of the whole batch, so it comes last.
            let near = found.is_some_and(|(_, header)| {
                offsets.contains(&header.offset) && offsets.contains(&header.last_offset())
            });
            if !near {
                return Ok(false);
            }
            self.position = at;
            let batch = self.next_batch()?;
            Ok(batch.is_some_and(|(_, batch)| batch.check_crc().is_ok()))
        });
        match found {
            Err(ScanError::Records(_)) => Ok(false),
            Err(ScanError::Io(e)) => Err(e),
            Ok(sound) => Ok(sound),
        }
    }

    /// The next batch with its bytes.
    pub(super) fn next_batch(&mut self) -> Result<Option<(u64, Batch<'_>)>, ScanError> {
        let Some((at, header)) = self.next_header()? else {
            return Ok(None);
        };
        self.position = at;
        let size = header.size;
        self.fill_buffer(size, self.piece.unwrap_or(16 * CHUNK))?;
        self.position = at + size as u64;
        let start = (at - self.chunk_at) as usize;
        let bytes = self.chunk.get(start..start + size);
        Ok(bytes.map(|bytes| (at, Batch { header, bytes })))
    }
}
