//! Recognizes special batches: the markers of transactions, and those that a compaction or a repair has written.

use std::io;
use std::path::Path;

use broker_common::log_files::Continuity;
use proto::records::{Batch, BatchHeader, EndTxnMarker, NO_TIMESTAMP, RecordsError};

use super::file_name;
use super::scan::{Scanner, Step};
use crate::log::files::sectors::DirectFile;

pub(in crate::log) const READ_BYTES: usize = 1 << 20;

/// Bytes of a segment that are searched for signs of compaction.
const MAX_EVIDENCE_BYTES: u64 = 4 << 20;

/// Longest control record that is looked at.
const CONTROL_LIMIT: usize = 64 * 1024;

/// The end-of-transaction marker in a control batch, with its timestamp.
pub(in crate::log) fn marker_of(
    batch: &Batch,
) -> Result<Option<(EndTxnMarker, i64)>, RecordsError> {
    if !batch.header.is_control() {
        return Ok(None);
    }
    let mut scratch = Vec::new();
    let Some(record) = batch.records(&mut scratch, CONTROL_LIMIT)?.next() else {
        return Ok(None);
    };
    let record = record?;
    Ok(EndTxnMarker::from_record(&record)?.map(|marker| (marker, record.timestamp)))
}

/// Returns whether a repair has written this batch in the place of absent records.
pub(in crate::log) fn is_filler(header: &BatchHeader) -> bool {
    header.magic >= 2
        && header.count == 0
        && !header.has_producer_id()
        && header.max_timestamp == NO_TIMESTAMP
}

/// Returns whether compaction has removed records from a batch, and left others.
pub(in crate::log) fn is_thinned(header: &BatchHeader) -> bool {
    header.magic >= 2 && header.count > 0 && header.count <= header.last_offset_delta
}

/// Returns whether the first batches of a segment show that it was compacted.
pub(in crate::log) fn shows_compaction(dir: &Path, base: i64) -> io::Result<bool> {
    let Some(mut data) = DirectFile::open(&dir.join(file_name(base, ".log")))? else {
        return Ok(false);
    };

    let mut scanner = Scanner::direct(&mut data).with_read_size(READ_BYTES);
    let mut continuity = Continuity::new(base, i64::MAX);
    while scanner.position() < MAX_EVIDENCE_BYTES {
        let Step::Intact(judged) = scanner.judge_next(&mut continuity, |_, _| true)? else {
            break;
        };
        // Only a following batch confirms an offset after a gap.
        let is_confirmed_gap = judged.has_gap_before && judged.following.is_some();
        if is_confirmed_gap || is_thinned(&judged.header) {
            return Ok(true);
        }
    }
    Ok(false)
}
