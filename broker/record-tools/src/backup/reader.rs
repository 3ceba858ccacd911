//! Reads the batches of a partition that the manifest counts, and fails at any difference from what was written.
#![allow(clippy::disallowed_methods, reason = "reads the folder that the user names")]

use std::fs::File;
use std::io::{self, BufReader, Read, Take};
use std::path::Path;

use proto::records::{Batch, BatchHeader, HEADER_PREFIX_V2, NO_LEADER_EPOCH};
use proto_runtime::process::progress;

use super::error::{BackupError, Damage};
use super::manifest::{Partition, damaged, error_at};
use super::segments::{BUFFER_BYTES, counted_segments, segment_path};

/// Some damage shows only at the end, so a caller reads all batches before it relies on one.
pub(super) struct Reader<'a> {
    dir: &'a Path,
    expected: &'a Partition,
    /// the entry that the batches so far would have in the manifest
    found: Partition,
    /// base offsets and sizes, the next one last
    segments: Vec<(i64, u64)>,
    /// base offset of `file`
    segment: i64,
    file: Option<Take<BufReader<File>>>,
    buffer: Vec<u8>,
    pub(super) counts_progress: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn open(dir: &'a Path, partition: &'a Partition) -> Result<Self, BackupError> {
        let mut segments = counted_segments(dir, partition).map_err(|why| match why.kind() {
            io::ErrorKind::PermissionDenied => error_at(dir)(why),
            _ => damaged(dir, why),
        })?;
        segments.reverse();
        Ok(Self {
            dir,
            expected: partition,
            found: Partition {
                bytes: partition.omitted.bytes,
                checksum: partition.omitted.checksum,
                open_transactions: partition.omitted.open_transactions.clone(),
                ..Partition::default()
            },
            segments,
            segment: 0,
            file: None,
            buffer: Vec::new(),
            counts_progress: true,
        })
    }

    /// Reads all batches, and returns the entry that they would have in the manifest.
    pub(super) fn verify(
        dir: &'a Path,
        partition: &'a Partition,
    ) -> Result<Partition, BackupError> {
        let mut reader = Self::open(dir, partition)?;
        while reader.next_batch()?.is_some() {}
        Ok(reader.found)
    }

    pub(super) fn next_batch(&mut self) -> Result<Option<Batch<'_>>, BackupError> {
        let filled = self.read_batch_bytes();
        let path = || segment_path(self.dir, self.segment);
        if !filled.map_err(|why| error_at(&path())(why))? {
            return match self.difference_at_end() {
                Some(why) => Err(damaged(self.dir, why)),
                None => Ok(None),
            };
        }

        let batch = Batch::first(&self.buffer).map_err(|why| damaged(&path(), why))?;
        let batch = batch.ok_or_else(|| damaged(&path(), Damage::CutOff))?;
        batch.check_crc().map_err(|why| damaged(&path(), why))?;

        if !self.is_in_sequence(&batch.header) {
            let offset = batch.header.offset;
            let epoch = batch.header.leader_epoch;
            return Err(damaged(&path(), Damage::OutOfSequence { offset, epoch }));
        }

        self.found.count(&batch, self.segment);
        if self.counts_progress {
            progress::advance(batch.bytes.len() as u64);
        }
        Ok(Some(batch))
    }

    /// Checks the name of the segment, and the fields that the CRC of a batch does not cover.
    fn is_in_sequence(&self, header: &BatchHeader) -> bool {
        let previous = self.found.tail;
        let expected = self.expected;
        let end = expected.end_offset.min(i64::MAX - i64::from(i32::MAX) - 1);
        if !(self.found.end_offset..end).contains(&header.offset) {
            return false;
        }

        let is_name_right = match previous {
            Some(tail) if tail.segment == self.segment => true,
            None if expected.is_restored && self.segment == expected.start_offset => true,
            _ if header.magic >= 2 => self.segment == header.offset,
            _ => (self.found.end_offset..=header.offset).contains(&self.segment),
        };

        // A broker's epochs may fall after a loss of znodes, so they count only where no checksum covers them.
        let previous_epoch = previous.map_or(NO_LEADER_EPOCH, |tail| tail.leader_epoch);
        let is_epoch_right = expected.checksum.is_some()
            || header.leader_epoch == NO_LEADER_EPOCH
            || header.leader_epoch >= previous_epoch;
        is_name_right && is_epoch_right && header.next_offset() > expected.start_offset
    }

    fn difference_at_end(&self) -> Option<Damage> {
        let found = &self.found;
        let expected = self.expected;
        if found.tail != expected.tail
            || found.end_offset > expected.end_offset
            || found.open_transactions != expected.open_transactions
        {
            return Some(Damage::WrongEnd);
        }
        let differs = expected.checksum.is_some() && expected.checksum != found.checksum;
        differs.then_some(Damage::LogChecksum)
    }

    /// Reads the bytes of the next batch. Returns false after the last one.
    fn read_batch_bytes(&mut self) -> io::Result<bool> {
        loop {
            if let Some(file) = self.file.as_mut().filter(|file| file.limit() > 0) {
                self.buffer.clear();
                let prefix = HEADER_PREFIX_V2 as u64;
                file.take(prefix).read_to_end(&mut self.buffer)?;
                if let Ok(Some(size)) = BatchHeader::peek_size(&self.buffer) {
                    let rest = size as u64 - prefix;
                    file.take(rest).read_to_end(&mut self.buffer)?;
                }
                return Ok(true);
            }

            let Some((base, size)) = self.segments.pop() else {
                return Ok(false);
            };

            self.segment = base;
            let file = File::open(segment_path(self.dir, base))?;
            let capacity = size.min(BUFFER_BYTES as u64) as usize;
            self.file = Some(BufReader::with_capacity(capacity, file).take(size));
        }
    }
}
