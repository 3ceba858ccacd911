//! Descriptions of a segment and of its parts, for the cleaner and for readers.

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::BatchPosition;

/// A segment that no longer accepts appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SealedSegment {
    pub base_offset: i64,
    pub size: u64,
    /// the larger one of its indexes
    pub index_size: u64,
    /// -1 where its records have no time
    pub newest_timestamp: i64,
}

/// A copy of what one call wrote to a file. It is valid until the log is cut.
#[derive(Debug)]
pub struct LastWrite {
    pub(in crate::log) file: Arc<File>,
    pub(in crate::log) position: u64,
    pub(in crate::log) bytes: Bytes,
}

/// Consecutive batches of a segment that were found intact.
#[derive(Debug, Clone)]
pub(in crate::log) struct CheckedRange {
    pub(in crate::log) offsets: Range<i64>,
    pub(in crate::log) end_position: u64,
    /// The first and the last batch of the latest check. Its reader continues at the last, and others often begin at the first.
    pub(in crate::log) latest: [BatchPosition; 2],
    pub(in crate::log) has_transactions: bool,
    pub(in crate::log) empty_batches: usize,
    /// The file's modification time before the check.
    pub(in crate::log) modified_ns: i128,
    pub(in crate::log) tick: u64,
}
