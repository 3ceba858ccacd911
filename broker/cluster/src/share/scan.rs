//! Reads the headers of the batches in a plan: their offsets, and their places in the file. No record is read.

use std::io;
use std::ops::Range;

use broker_storage::log::{AbortedTxn, ReadPlan};
use bytes::Bytes;
use proto::records::{BatchHeader, V2_OVERHEAD};

use super::effect::{Acquired, LogBatch, LogSlice};

/// Headers that one scan reads. Other connections of the thread wait meanwhile.
const MAX_SCANNED_BATCHES: usize = 4096;

/// The headers of batches up to this size are read together, with the records between them.
const SMALL_BATCH_BYTES: usize = 2 << 10;
const CHUNK_BYTES: usize = 16 << 10;

/// The part of a plan that a fetch needs.
#[derive(Debug, Clone, Copy)]
pub struct ScanLimit {
    /// the offset at which the plan was read
    pub read_offset: i64,
    /// Other members have acquired the records before this offset since.
    pub next_offset: i64,
    pub max_records: i64,
    pub max_bytes: usize,
    /// The first batch counts even if it is larger than `max_bytes`.
    pub min_one_batch: bool,
}

#[derive(Debug)]
pub struct Scanned {
    pub slice: LogSlice,
    /// position in the file of each batch, and of the end of the last one
    positions: Vec<u64>,
    /// deliverable offsets from `next_offset` on
    pub record_count: i64,
}

impl Scanned {
    pub fn byte_count(&self) -> usize {
        let ends = self.positions.first().zip(self.positions.last());
        ends.map_or(0, |(first, last)| (last - first) as usize)
    }

    /// Returns the bytes of the file from the first to the last batch with an acquired record.
    pub fn bytes_of(&self, acquired: &[Acquired]) -> Range<u64> {
        let Some((first, last)) = acquired.first().zip(acquired.last()) else {
            return 0..0;
        };
        let batches = &self.slice.batches;
        let from = batches.partition_point(|batch| batch.offsets.end <= first.offsets.start);
        let to = batches.partition_point(|batch| batch.offsets.start < last.offsets.end);
        self.positions[from]..self.positions[to]
    }
}

/// Scans a plan. `read` returns the given number of bytes at a position of its file.
pub fn scan(
    plan: &ReadPlan,
    limit: ScanLimit,
    mut read: impl FnMut(u64, usize) -> io::Result<Bytes>,
) -> io::Result<Scanned> {
    let mut aborted = plan.aborted.clone().unwrap_or_default();
    aborted.sort_unstable_by_key(|txn| (txn.producer_id, txn.first_offset));
    let first_offset = limit.read_offset.max(limit.next_offset);
    let mut batches = Vec::new();
    let mut positions = Vec::new();
    let mut position = plan.position;
    let end = plan.position + plan.len as u64;
    let mut offset = limit.read_offset;
    let mut record_count = 0;
    let mut byte_count = 0;
    let mut chunk = Bytes::new();
    let mut size = plan.first_batch_len;

    for _ in 0..MAX_SCANNED_BATCHES {
        let left = (end - position) as usize;
        if left == 0 || record_count >= limit.max_records {
            break;
        }

        if chunk.len() < V2_OVERHEAD.min(left) {
            let is_small = size <= SMALL_BATCH_BYTES;
            let wanted = if is_small { CHUNK_BYTES } else { V2_OVERHEAD };
            chunk = read(position, wanted.min(left))?;
        }

        // the plan may end inside a batch; damage is left to the read that begins there
        let header = BatchHeader::parse(&chunk).ok().flatten();
        let is_whole = |header: &BatchHeader| header.size <= left && header.next_offset() > offset;
        let Some(header) = header.filter(is_whole) else {
            if position == plan.position {
                let why = format!("the batch with offset {offset} is damaged");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
            break;
        };

        size = header.size;
        if header.next_offset() > first_offset {
            byte_count += size;
            if byte_count > limit.max_bytes && !(batches.is_empty() && limit.min_one_batch) {
                break;
            }

            // a compressed message of the old formats has only the offset of its last record
            let is_wrapper = header.magic < 2 && header.is_compressed();
            let start = if is_wrapper { offset } else { header.offset };
            let offsets = start.max(offset).max(first_offset)..header.next_offset();
            let is_deliverable =
                header.count > 0 && !header.is_control() && !is_aborted(&header, &aborted);
            if is_deliverable {
                record_count += offsets.end - offsets.start;
            }

            positions.push(position);
            batches.push(LogBatch { offsets, is_deliverable });
        }

        offset = header.next_offset();
        position += size as u64;
        chunk = chunk.slice(size.min(chunk.len())..);
    }

    positions.push(position);
    if plan.first_batch_len == 0 {
        // compaction has left no batch up to the end of what the group may see
        let is_read_committed = plan.aborted.is_some();
        offset = offset.max(if is_read_committed {
            plan.offsets.last_stable
        } else {
            plan.offsets.high_watermark
        });
    }

    let slice = LogSlice {
        log_start: plan.offsets.log_start,
        offsets: first_offset..offset.max(first_offset),
        batches,
    };
    Ok(Scanned { slice, positions, record_count })
}

/// `aborted` is sorted by producer and first offset.
fn is_aborted(header: &BatchHeader, aborted: &[AbortedTxn]) -> bool {
    let batch = (header.producer_id, header.offset);
    let begun = aborted.partition_point(|txn| (txn.producer_id, txn.first_offset) <= batch);
    let last = aborted[..begun].last();
    header.is_transactional()
        && last.is_some_and(|txn| {
            txn.producer_id == header.producer_id && header.offset <= txn.last_offset
        })
}
