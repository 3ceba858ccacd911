//! Batches that take long to be looked into: a few kilobytes may decompress to a hundred megabytes. A log shares its thread
//! with many others, so it defers such batches to the caller.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use proto::records::{Batch, BatchHeader, Compression};

use super::decompression_memory::read_within_memory;
use super::error::LogError;

/// Compressed bytes and records that are looked into at once at the most: that takes less long than the way
/// to another thread and back would hold up a client.
const MAX_INLINE_BYTES: usize = 32 * 1024;
const MAX_INLINE_RECORDS: i32 = 4096;

pub fn is_slow_to_decompress(header: &BatchHeader) -> bool {
    match header.compression() {
        Ok(Compression::None) | Err(_) => false,
        // the header of a wrapper of the old formats does not have the number of its records
        Ok(_) => {
            header.magic < 2 || header.size > MAX_INLINE_BYTES || header.count > MAX_INLINE_RECORDS
        }
    }
}

/// The search for a timestamp, in the batch that has it.
#[derive(Debug)]
pub struct Search {
    pub(in crate::log) file: Arc<File>,
    pub(in crate::log) position: u64,
    pub(in crate::log) len: usize,
    pub(in crate::log) timestamp: i64,
    /// the reader sees nothing from here on
    pub(in crate::log) bound: i64,
    /// bytes that the batch may decompress to
    pub(in crate::log) limit: usize,
}

impl Search {
    /// Takes long, and may wait for the disk.
    pub fn run(&self) -> Result<Option<TimestampAndOffset>, LogError> {
        let mut bytes = vec![0; self.len];
        self.file.read_exact_at(&mut bytes, self.position)?;
        let Some(batch) = Batch::first(&bytes)? else {
            return Ok(None);
        };
        let found = first_at(&batch, self.timestamp, 0, &mut Vec::new(), self.limit)?;
        Ok(found.filter(|found| found.offset < self.bound))
    }
}

/// The first record of a batch with at least this timestamp and offset.
pub(in crate::log) fn first_at(
    batch: &Batch<'_>,
    timestamp: i64,
    from_offset: i64,
    scratch: &mut Vec<u8>,
    limit: usize,
) -> Result<Option<TimestampAndOffset>, LogError> {
    let found = read_within_memory(limit, scratch, |limit, scratch| {
        for record in batch.records(scratch, limit)? {
            let record = record?;
            if record.timestamp >= timestamp && record.offset >= from_offset {
                return Ok(Some(TimestampAndOffset {
                    timestamp: record.timestamp,
                    offset: record.offset,
                    leader_epoch: LeaderEpoch(batch.header.leader_epoch).known(),
                }));
            }
        }
        Ok(None)
    });
    Ok(found?)
}

/// A ListOffsets answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub timestamp: i64,
    pub offset: i64,
    pub leader_epoch: Option<LeaderEpoch>,
}
