//! The numbers that an idempotent producer writes into its batches.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

use proto::checksum::crc32c;

/// Fields in the header of a batch.
const CHECKSUM: Range<usize> = 17..21;
const PRODUCER_ID: Range<usize> = 43..51;
const PRODUCER_EPOCH: Range<usize> = 51..53;
const BASE_SEQUENCE: Range<usize> = 53..57;
const COUNT: Range<usize> = 57..61;

/// A broker takes any new id outside of transactions. These are far above those that it hands out.
static NEXT_ID: AtomicI64 = AtomicI64::new(1 << 40);

/// A producer of one partition.
#[derive(Debug)]
pub(super) struct Producer {
    id: i64,
    sequence: i32,
}

impl Producer {
    pub(super) fn new() -> Self {
        Self { id: NEXT_ID.fetch_add(1, Ordering::AcqRel), sequence: 0 }
    }

    /// Makes a batch the next one of this producer.
    pub(super) fn number(&mut self, batch: &mut [u8]) {
        batch[PRODUCER_ID].copy_from_slice(&self.id.to_be_bytes());
        batch[PRODUCER_EPOCH].fill(0);
        batch[BASE_SEQUENCE].copy_from_slice(&self.sequence.to_be_bytes());
        let checksum = crc32c(&batch[CHECKSUM.end..]);
        batch[CHECKSUM].copy_from_slice(&checksum.to_be_bytes());

        let mut count = [0; 4];
        count.copy_from_slice(&batch[COUNT]);
        self.sequence = self.sequence.wrapping_add(i32::from_be_bytes(count)) & i32::MAX;
    }
}
