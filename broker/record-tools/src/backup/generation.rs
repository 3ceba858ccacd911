//! Decides whether a run can append to the backup of a partition. If not, the topic gets a new generation or the log a new
//! edition, because a backup's log only grows at its end.
//!
//! Only a topic that is compacted at the time of a run is compared whole. So a compaction that was turned on and off between two
//! runs can go unnoticed.

use std::ops::Range;

use proto::records::{Batch, BatchHeader, Batches};

use super::brokers::Brokers;
use super::error::BackupError;
use super::intact::{IntactReader, PROBE_BYTES, Read, Wanted};
use super::manifest::Partition;
use super::partition_copy::MAX_FETCH_BYTES;
use super::reader::Reader;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Continuation {
    Continues,
    /// The leader no longer has the backup's last batch, and neither retention nor compaction explains that.
    LostRecords,
    /// A replica serves records that belong before the backup's end, and that the backup does not have.
    HasMissedRecords,
}

/// Compares the backup of a partition with the offsets `range` of the cluster.
pub(super) async fn compare(
    brokers: &mut Brokers,
    mut reader: IntactReader<'_>,
    known: &Partition,
    range: &Range<i64>,
    is_compacted: bool,
) -> Result<Continuation, BackupError> {
    if range.end < known.end_offset {
        return Ok(Continuation::LostRecords);
    }
    if range.start < known.start_offset {
        return Ok(Continuation::HasMissedRecords);
    }

    if let Some(tail) = known.tail.filter(|tail| tail.next_offset > range.start) {
        let last = tail.next_offset - 1..tail.next_offset;
        // A batch that is deleted or damaged now contradicts nothing.
        let found = first_header(brokers, &mut reader, last, 0, 1).await?;
        if found.is_some_and(|header| !tail.is_confirmed_by(&header, is_compacted)) {
            return Ok(Continuation::LostRecords);
        }
    }

    // A restore brings back offsets that an earlier run has found deleted. `is_rewritten` finds them in a compacted log.
    let mut gaps = known.missed.clone();
    if !is_compacted {
        gaps.extend(
            known.list_gaps().filter(|gap| known.missed.iter().all(|missed| missed != gap)),
        );
    }

    for gap in gaps.iter().filter(|gap| gap.end > range.start) {
        let offsets = gap.start.max(range.start)..gap.end;
        let was_deleted = offsets.start < known.deleted_below;
        match first_header(brokers, &mut reader, offsets, gap.start, PROBE_BYTES).await {
            Ok(Some(header)) if header.offset < gap.end => {
                return Ok(Continuation::HasMissedRecords);
            }
            Err(error) if was_deleted => return Err(error),
            // Any other error only shows that the offsets are still unreadable.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(Continuation::Continues)
}

/// Whether the cluster has other records at these offsets than `saved`, as it has after a compaction.
/// Empty batches do not count, because a fetch that begins with one skips it.
pub(super) async fn is_rewritten(
    brokers: &mut Brokers,
    mut reader: IntactReader<'_>,
    mut saved: Reader<'_>,
    offsets: Range<i64>,
) -> Result<bool, BackupError> {
    saved.counts_progress = false;
    let start = offsets.start;
    let mut next_saved = || -> Result<Option<BatchHeader>, BackupError> {
        while let Some(Batch { header, .. }) = saved.next_batch()? {
            if has_records(&header) && header.next_offset() > start {
                return Ok(Some(header));
            }
        }
        Ok(None)
    };

    let mut wanted = Wanted { offsets, floor: 0, previous_epoch: None, max_bytes: MAX_FETCH_BYTES };
    while !wanted.offsets.is_empty() {
        let bytes = match reader.read(brokers, &wanted).await? {
            Read::Batches(bytes) => bytes,
            Read::OutOfRange => return Ok(true),
            // The backup has the only intact copy.
            Read::MissedUntil(_) => return Ok(false),
        };

        for batch in Batches::new(&bytes) {
            let found = batch?.header;
            wanted.offsets.start = found.next_offset();
            wanted.floor = found.next_offset();
            if !has_records(&found) {
                continue;
            }

            let Some(own) = next_saved()? else { return Ok(found.offset < wanted.offsets.end) };
            if own.offset != found.offset || own.crc != found.crc {
                return Ok(true);
            }
        }
    }

    // Compaction may have emptied the last batches.
    Ok(next_saved()?.is_some())
}

fn has_records(header: &BatchHeader) -> bool {
    header.magic < 2 || header.count > 0
}

/// Returns the header of the first intact batch from these offsets on. No batch may begin below `floor`.
async fn first_header(
    brokers: &mut Brokers,
    reader: &mut IntactReader<'_>,
    offsets: Range<i64>,
    floor: i64,
    max_bytes: i32,
) -> Result<Option<BatchHeader>, BackupError> {
    let wanted = Wanted { offsets, floor, previous_epoch: None, max_bytes };
    reader.restart();
    match reader.read(brokers, &wanted).await? {
        Read::Batches(bytes) => Ok(Batch::first(&bytes)?.map(|batch| batch.header)),
        Read::OutOfRange | Read::MissedUntil(_) => Ok(None),
    }
}
