//! Writes the segment of a repair: the intact batches of the damaged one, and between them those of other replicas.
//!
//! Nothing is written until a replica supplies a batch or the repair ends. So a repair that finds no copy costs no write.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use broker_common::log_files::{AbortedTxn, Continuity, EpochEntry, Flaw, first_offset};
use proto::records::{
    Batch, BatchHeader, EndTxnMarker, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP,
    V2_OVERHEAD, control_batch, set_base_offset, set_leader_epoch,
};

use super::transactions::AbortedTxns;
use super::{DamagedRange, Hole, RepairState};
use crate::log::append::marker_of;
use crate::log::output::Output;
use crate::log::scan::Step;
use crate::log::segment::{IntactPart, REPAIRED, Segment};

const READ_BYTES: usize = 512 << 10;

/// A part of the log that the new segment covers.
#[derive(Debug, Clone)]
pub(super) enum Piece {
    /// Batches of the segment with this base offset.
    Intact(i64, IntactPart),
    Hole(DamagedRange),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RebuildError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The segment has to be inspected again.
    #[error("the segment with offset {0} has further damage")]
    FurtherDamage(i64),
}

/// The facts about a log that a new segment needs.
#[derive(Debug, Clone)]
pub(super) struct Blueprint {
    pub(super) dir: PathBuf,
    /// `None`: the segment replaces no other one, and begins with the first offset that it gets.
    pub(super) base_offset: Option<i64>,
    pub(super) pieces: VecDeque<Piece>,
    /// The offsets below this one are deleted.
    pub(super) first_offset: i64,
    pub(super) epochs: Vec<EpochEntry>,
    pub(super) index_interval_bytes: u64,
    pub(super) earlier_segments: Vec<i64>,
    pub(super) aborted: Vec<AbortedTxn>,
}

/// A complete segment, on stable storage under a temporary name.
#[derive(Debug)]
pub(super) struct Rebuilt {
    pub(super) segment: Segment,
    /// The offset after its last batch.
    pub(super) end_offset: i64,
    /// The holes between its batches.
    pub(super) holes: Vec<Hole>,
    /// See [`AbortedTxns::may_be_incomplete`].
    pub(super) may_lack_aborts: bool,
}

/// The segment that is being written.
struct Writer {
    output: Output,
    txns: AbortedTxns,
    /// The offset after the last batch.
    end_offset: i64,
    holes: Vec<Hole>,
}

pub(super) struct Rebuild {
    plan: Blueprint,
    /// The offsets below this one are written, or known to be absent.
    cursor: i64,
    writer: Option<Writer>,
    /// The flaw of the first offsets after the last batch that remain missing.
    open_flaw: Option<Flaw>,
    pub(super) accepted: Vec<Range<i64>>,
}

impl Rebuild {
    pub(super) fn new(plan: Blueprint) -> Self {
        let cursor = plan.base_offset.unwrap_or(0);
        Self { plan, cursor, writer: None, open_flaw: None, accepted: Vec::new() }
    }

    /// Returns the offset after the last batch that is written.
    pub(super) fn written_end(&self) -> Option<i64> {
        self.writer.as_ref().map(|writer| writer.end_offset)
    }

    pub(super) fn size(&self) -> u64 {
        self.writer.as_ref().map_or(0, |writer| writer.output.size())
    }

    /// Returns whether the new segment's indexes can hold this offset.
    pub(super) fn can_hold(&self, offset: i64) -> bool {
        self.writer.as_ref().is_none_or(|writer| writer.output.can_hold(offset))
    }

    /// Writes all that this log has below `offset`.
    pub(super) fn advance_to(&mut self, offset: i64) -> Result<(), RebuildError> {
        while let Some(piece) = self.plan.pieces.pop_front() {
            let rest = match piece {
                Piece::Intact(base, part) => {
                    self.copy_batches(base, part, offset)?.map(|rest| Piece::Intact(base, rest))
                }
                Piece::Hole(range) => self.pass_hole(range, offset)?.map(Piece::Hole),
            };
            if let Some(rest) = rest {
                self.plan.pieces.push_front(rest);
                break;
            }
        }

        self.cursor = self.cursor.max(offset);
        Ok(())
    }

    /// Ends the segment with its last batch. The offsets after it remain a gap before the next segment.
    pub(super) fn leave_rest_as_gap(&mut self) {
        self.plan.pieces.clear();
        self.open_flaw = Some(Flaw::Missing);
    }

    /// Notes that another replica has no record below `offset` that is not written. Compaction has removed them.
    pub(super) fn skip_to(&mut self, offset: i64) {
        self.cursor = self.cursor.max(offset);
    }

    /// Copies the batches of an intact part that end below `offset`, and returns the rest of the part.
    fn copy_batches(
        &mut self,
        base: i64,
        part: IntactPart,
        offset: i64,
    ) -> Result<Option<IntactPart>, RebuildError> {
        if part.offsets.end <= self.cursor {
            return Ok(None);
        }
        if part.offsets.start >= offset {
            return Ok(Some(part));
        }

        let epochs = self.plan.epochs.clone();
        let mut continuity =
            Continuity::new(part.offsets.start, part.offsets.end).with_epochs(&epochs);
        let mut segment = Segment::to_read(&self.plan.dir, base)?;
        if segment.size() < part.bytes.end {
            return Err(RebuildError::FurtherDamage(base));
        }
        let scanner = segment.scan(part.bytes.start).up_to(part.bytes.end);
        let mut scanner = scanner.with_read_size(READ_BYTES);
        loop {
            let next_offset = continuity.next_offset();
            let judged = match scanner.judge_next(&mut continuity, |_, _| true)? {
                Step::Intact(judged) => judged,
                Step::End => return Ok(None),
                Step::Flawed(_) => return Err(RebuildError::FurtherDamage(base)),
            };
            if judged.header.last_offset() >= offset {
                let offsets = next_offset..part.offsets.end;
                return Ok(Some(IntactPart { offsets, bytes: judged.position..part.bytes.end }));
            }
            if first_offset(&judged.header) < self.cursor {
                continue;
            }

            let batch = scanner.batch(&judged)?.ok_or(RebuildError::FurtherDamage(base))?;
            match judged.right_epoch {
                None => self.push(&batch)?,
                Some(epoch) => {
                    let mut bytes = batch.bytes.to_vec();
                    set_leader_epoch(&mut bytes, epoch);
                    self.push_bytes(&bytes)?;
                }
            }
        }
    }

    /// Passes the part of a hole below `offset` that no replica has supplied, and returns the rest of the hole.
    fn pass_hole(&mut self, range: DamagedRange, offset: i64) -> io::Result<Option<DamagedRange>> {
        let start = range.offsets.start.max(self.cursor).max(self.plan.first_offset);
        let passed = start..range.offsets.end.min(offset);
        if !passed.is_empty() {
            if range.state == RepairState::Accepted {
                self.fill_accepted(passed)?;
            } else {
                self.keep_missing(passed, range.flaw);
            }
        }
        Ok((range.offsets.end > offset).then_some(range))
    }

    fn keep_missing(&mut self, offsets: Range<i64>, flaw: Flaw) {
        // The offsets before a segment of its own remain a gap after its predecessor.
        if self.writer.is_none() && self.plan.base_offset.is_none() {
            return;
        }
        self.open_flaw.get_or_insert(flaw);
        self.cursor = offsets.end;
    }

    /// Covers given-up offsets with empty batches, so that every reader and every replica can pass them.
    fn fill_accepted(&mut self, offsets: Range<i64>) -> io::Result<()> {
        self.accepted.push(offsets.clone());

        // A consumer that misses an abort marker would skip the producer's later transactions.
        let mut start = offsets.start;
        for txn in self.writer(start)?.txns.former_in(offsets.clone()) {
            self.push_empty(start..txn.last_offset)?;
            self.push_abort_marker(&txn)?;
            start = txn.last_offset + 1;
        }
        self.push_empty(start..offsets.end)
    }

    fn push_abort_marker(&mut self, txn: &AbortedTxn) -> io::Result<()> {
        let offset = txn.last_offset;
        let producer_epoch = self.writer(offset)?.txns.epoch_of(txn.producer_id);
        let marker = EndTxnMarker { commit: false, coordinator_epoch: 0 };
        let mut bytes =
            control_batch(marker, 0, txn.producer_id, producer_epoch).map_err(io::Error::other)?;
        set_base_offset(&mut bytes, offset);
        set_leader_epoch(&mut bytes, self.epoch_at(offset));
        self.push_bytes(&bytes)
    }

    /// Writes batches without records for these offsets, as compaction leaves them. Each leader epoch gets its own, because a
    /// follower learns the epochs from the batches.
    pub(super) fn push_empty(&mut self, offsets: Range<i64>) -> io::Result<()> {
        let mut start = offsets.start;
        while start < offsets.end {
            let mut epoch_starts = self.plan.epochs.iter().map(|entry| entry.start_offset);
            let next_epoch = epoch_starts.find(|offset| *offset > start).unwrap_or(i64::MAX);
            let end = offsets.end.min(next_epoch);
            let header = BatchHeader {
                offset: start,
                size: V2_OVERHEAD,
                magic: 2,
                leader_epoch: self.epoch_at(start),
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
            start = end;
        }
        Ok(())
    }

    /// Returns the recorded leader epoch of an offset, or -1.
    pub(super) fn epoch_at(&self, offset: i64) -> i32 {
        let epochs = Continuity::new(0, 0).with_epochs(&self.plan.epochs);
        epochs.recorded_epoch(offset).unwrap_or(-1)
    }

    fn push_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        let batch = Batch::first(bytes).map_err(io::Error::other)?;
        self.push(&batch.ok_or(io::ErrorKind::InvalidData)?)
    }

    /// Appends a verified batch.
    pub(super) fn push(&mut self, batch: &Batch<'_>) -> io::Result<()> {
        let header = batch.header;
        let first = first_offset(&header);
        let base = first.min(self.cursor.max(self.plan.first_offset));
        let open_flaw = self.open_flaw.take();
        let writer = self.writer(base)?;
        if !writer.output.can_hold(header.last_offset()) {
            return Err(io::Error::other("the new segment has too many offsets for its index"));
        }
        if let Some(flaw) = open_flaw {
            writer.push_hole(first, flaw)?;
        }

        let marker = marker_of(batch).map_err(io::Error::other)?;
        let aborted = writer.txns.pass(&header, marker.map(|(marker, _)| marker))?;
        writer.output.aborted.extend(aborted);
        writer.output.push_batch(header, batch.bytes);
        if writer.output.buffered_bytes() >= READ_BYTES {
            writer.output.write()?;
        }

        writer.end_offset = header.next_offset();
        self.cursor = header.next_offset();
        Ok(())
    }

    /// Returns the writer. A segment that replaces no other one begins at `first_offset`.
    fn writer(&mut self, first_offset: i64) -> io::Result<&mut Writer> {
        let writer = match self.writer.take() {
            Some(writer) => writer,
            None => {
                let plan = &mut self.plan;
                let base = plan.base_offset.unwrap_or(first_offset);
                let segment = Segment::create_as(&plan.dir, base, REPAIRED, 0)?;
                let earlier = std::mem::take(&mut plan.earlier_segments);
                let former = std::mem::take(&mut plan.aborted);
                Writer {
                    output: Output::new(segment, plan.index_interval_bytes),
                    txns: AbortedTxns::new(&plan.dir, earlier, plan.first_offset..base, former),
                    end_offset: base,
                    holes: Vec::new(),
                }
            }
        };
        Ok(self.writer.insert(writer))
    }

    /// Writes the rest of this log's batches below `end_offset`, and syncs the segment. Its file gets the given time.
    pub(super) fn finish(
        &mut self,
        end_offset: i64,
        modified_ms: i64,
    ) -> Result<Option<Rebuilt>, RebuildError> {
        self.advance_to(end_offset)?;
        if let Some(base) = self.plan.base_offset {
            self.writer(base)?;
        }
        let Some(written_end) = self.written_end() else {
            return Ok(None);
        };

        // A segment that ends before the next one begins would look damaged.
        if self.open_flaw.is_none() {
            self.push_empty(written_end..end_offset)?;
        }

        let Some(mut writer) = self.writer.take() else {
            return Ok(None);
        };
        let end = writer.end_offset;
        if let Some(flaw) = self.open_flaw.take().filter(|flaw| *flaw != Flaw::Missing) {
            writer.push_hole(end_offset, flaw)?;
        }
        writer.output.write()?;
        let segment = writer.output.finish(modified_ms, true)?;
        let may_lack_aborts = writer.txns.may_be_incomplete;
        Ok(Some(Rebuilt { segment, end_offset: end, holes: writer.holes, may_lack_aborts }))
    }
}

impl Writer {
    /// Writes zeros for the missing offsets before `end_offset`. A mere gap would look as if compaction had left it.
    fn push_hole(&mut self, end_offset: i64, flaw: Flaw) -> io::Result<()> {
        let offsets = self.end_offset..end_offset;
        let start = self.output.size();
        self.output.aborted.extend(self.txns.former_in(offsets.clone()));
        self.txns.pass_hole();
        self.output.write_zeros(V2_OVERHEAD)?;

        let range = DamagedRange { offsets, flaw, state: RepairState::Pending };
        self.holes.push(Hole { range, bytes: start..self.output.size() });
        Ok(())
    }
}

impl Drop for Rebuild {
    fn drop(&mut self) {
        if let Some(writer) = self.writer.take() {
            writer.output.discard();
        }
    }
}
