//! Writes one segment of a repair, under a temporary name.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{AbortedTxn, Flaw, first_offset};
use proto::records::{
    Batch, BatchHeader, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP, V2_OVERHEAD,
};

use super::pieces::READ_BYTES;
use crate::log::files::missing::{DamagedRange, RepairState};
use crate::log::partition_log::aborts::OpenTxns;
use crate::log::segment::batches::marker_of;
use crate::log::segment::output::Output;
use crate::log::segment::{DamageEvent, Hole, REPAIRED, Segment};
use crate::log::state::epoch::LeaderEpochs;

/// The knowledge about transactions that a new segment begins with.
#[derive(Debug, Default)]
pub(super) struct KnownTxns {
    pub(super) open: OpenTxns,
    /// The entries of the replaced index, by the offsets of their markers. They also cover records that are still missing.
    pub(super) former: BTreeMap<i64, AbortedTxn>,
    /// The former entries are verified, and cover all offsets of the new segment.
    pub(super) is_complete: bool,
}

pub(super) struct Writer {
    pub(super) output: Output,
    pub(super) txns: KnownTxns,
    /// The offset after the last batch or hole.
    pub(super) end_offset: i64,
    holes: Vec<Hole>,
    may_have_aborts: bool,
}

impl Writer {
    pub(super) fn create(
        dir: &Path,
        base_offset: i64,
        index_interval_bytes: u64,
        txns: KnownTxns,
    ) -> io::Result<Self> {
        let segment = Segment::create_as(dir, base_offset, REPAIRED, 0)?;
        let output = Output::new(segment, index_interval_bytes);
        Ok(Self {
            output,
            txns,
            end_offset: base_offset,
            holes: Vec::new(),
            may_have_aborts: false,
        })
    }

    /// Appends a verified batch.
    pub(super) fn push(&mut self, batch: &Batch<'_>) -> io::Result<()> {
        let header = batch.header;
        debug_assert!(
            self.end_offset <= first_offset(&header),
            "{header:?} after {}",
            self.end_offset
        );
        if !self.output.can_hold(header.last_offset()) {
            return Err(io::Error::other("the new segment has too many offsets for its index"));
        }

        let marker = marker_of(batch).map_err(io::Error::other)?.map(|(marker, _)| marker);
        let derived = self.txns.open.pass(&header, marker);
        if marker.is_some_and(|marker| !marker.commit) {
            let former = self.txns.former.get(&header.offset).copied();
            // A hole may hide a commit. The abort of a later, empty transaction would then cover committed records.
            let derived = derived.filter(|_| !self.txns.is_complete);
            self.output.aborted.extend(former.or(derived));
            self.may_have_aborts = true;
        }

        self.output.push_batch(header, batch.bytes);
        if self.output.buffered_bytes() >= READ_BYTES {
            self.output.write()?;
        }
        self.end_offset = header.next_offset();
        Ok(())
    }

    pub(super) fn push_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        let batch = Batch::first(bytes).map_err(io::Error::other)?;
        self.push(&batch.ok_or(io::ErrorKind::InvalidData)?)
    }

    /// Writes batches without records up to `end_offset`. Each leader epoch gets its own, because a follower learns the epochs
    /// from the batches.
    pub(super) fn fill_to(&mut self, end_offset: i64, epochs: &LeaderEpochs) -> io::Result<()> {
        while self.end_offset < end_offset {
            let start = self.end_offset;
            let mut epoch_starts =
                epochs.entries_for(&(start..end_offset)).iter().map(|entry| entry.start_offset);
            let end = epoch_starts.find(|offset| *offset > start).unwrap_or(end_offset);
            let header = BatchHeader {
                offset: start,
                size: V2_OVERHEAD,
                magic: 2,
                leader_epoch: epochs.epoch_for(start).unwrap_or(LeaderEpoch::NONE).get(),
                crc: 0,
                attributes: 0,
                last_offset_delta: i32::try_from(end - 1 - start).map_err(io::Error::other)?,
                base_timestamp: NO_TIMESTAMP,
                max_timestamp: NO_TIMESTAMP,
                producer_id: NO_PRODUCER_ID,
                producer_epoch: NO_PRODUCER_EPOCH,
                base_sequence: NO_SEQUENCE,
                count: 0,
            };
            self.push_bytes(&header.encode_v2(&[]))?;
        }
        Ok(())
    }

    /// Writes zeros for the missing offsets before `end_offset`. A mere gap would look as if compaction had left it.
    pub(super) fn push_hole(&mut self, end_offset: i64, flaw: Flaw) -> io::Result<()> {
        let start = self.output.size();
        self.output
            .aborted
            .extend(self.txns.former.range(self.end_offset..end_offset).map(|(_, txn)| *txn));
        self.output.write_zeros(V2_OVERHEAD)?;
        self.may_have_aborts = true;
        self.add_hole(end_offset, flaw, start..self.output.size());
        Ok(())
    }

    /// Leaves the offsets up to the next segment, which begins at `end_offset`, to a later repair.
    pub(super) fn leave_gap(&mut self, end_offset: i64) {
        if self.end_offset < end_offset {
            self.add_hole(end_offset, Flaw::Missing, self.output.size()..self.output.size());
        }
    }

    fn add_hole(&mut self, end_offset: i64, flaw: Flaw, bytes: Range<u64>) {
        debug_assert!(self.end_offset <= end_offset);
        let range = DamagedRange {
            offsets: self.end_offset..end_offset,
            flaw,
            state: RepairState::Pending,
        };
        self.holes.push(Hole { range, bytes });
        self.end_offset = end_offset;
    }

    /// Syncs the segment, whose file gets the given time.
    pub(super) fn finish(mut self, modified_ms: i64) -> io::Result<Segment> {
        if self.may_have_aborts && !self.txns.is_complete {
            self.output.distrust_aborts();
        }
        if let Err(error) = self.output.write() {
            self.output.discard();
            return Err(error);
        }

        let mut segment = self.output.finish(modified_ms, true)?;
        segment.note(DamageEvent::HolesFound(self.holes));
        Ok(segment)
    }
}
