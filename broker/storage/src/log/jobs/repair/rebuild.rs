//! Writes the segment of a splice: the intact batches of the damaged one, and between them those of other replicas.
//!
//! Nothing is written until a replica supplies a batch or the repair ends. So a repair that finds no copy costs no write.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{AbortedTxn, Flaw, first_offset};
use proto::records::{Batch, EndTxnMarker, control_batch, set_base_offset, set_leader_epoch};

use super::pieces::{Piece, Pieces, RebuildError};
use super::writer::{KnownTxns, Writer};
use crate::log::files::missing::{DamagedRange, RepairState};
use crate::log::segment::Segment;
use crate::log::state::epoch::LeaderEpochs;

/// The facts about a log that a new segment needs.
#[derive(Debug)]
pub(super) struct Blueprint {
    pub(super) dir: PathBuf,
    /// `None`: the segment replaces no other one, and begins with the first offset that it gets.
    pub(super) base_offset: Option<i64>,
    pub(super) pieces: Pieces,
    /// The offsets below this one are deleted.
    pub(super) first_offset: i64,
    pub(super) epochs: LeaderEpochs,
    pub(super) index_interval_bytes: u64,
    pub(super) txns: KnownTxns,
}

pub(super) struct Rebuild {
    plan: Blueprint,
    /// The offsets below this one are written, or known to be absent.
    cursor: i64,
    writer: Option<Writer>,
    /// The flaw of the first offsets after the last batch that remain missing.
    open_flaw: Option<Flaw>,
    /// The latest epoch of each transactional producer, for abort markers that have to be written again.
    producer_epochs: HashMap<i64, i16>,
    pub(super) accepted: Vec<Range<i64>>,
}

impl Rebuild {
    pub(super) fn new(plan: Blueprint) -> Self {
        let cursor = plan.base_offset.unwrap_or(0);
        Self {
            plan,
            cursor,
            writer: None,
            open_flaw: None,
            producer_epochs: HashMap::new(),
            accepted: Vec::new(),
        }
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
        while let Some(piece) = self.plan.pieces.pop(self.cursor)? {
            let is_passed = match &piece {
                Piece::Batch(batch) if batch.header.last_offset() >= offset => false,
                Piece::Batch(batch) if first_offset(&batch.header) < self.cursor => true,
                Piece::Batch(batch) => self.push(&batch.as_batch()).map(|()| true)?,
                Piece::Hole(range) => self.pass_hole(range, offset)?,
            };
            if !is_passed {
                self.plan.pieces.put_back(piece);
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

    /// Passes the part of a hole below `offset` that no replica has supplied. Returns whether the hole ends there.
    fn pass_hole(&mut self, range: &DamagedRange, offset: i64) -> io::Result<bool> {
        let start = range.offsets.start.max(self.cursor).max(self.plan.first_offset);
        let passed = start..range.offsets.end.min(offset);
        if !passed.is_empty() {
            if range.state == RepairState::Accepted {
                self.fill_accepted(passed)?;
            } else {
                self.keep_missing(passed, range.flaw);
            }
        }
        Ok(range.offsets.end <= offset)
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
        self.cursor = offsets.start;

        // A consumer that misses an abort marker would skip the producer's later transactions.
        let former = &self.writer_at(offsets.start)?.txns.former;
        let aborted: Vec<AbortedTxn> = former.range(offsets.clone()).map(|(_, txn)| *txn).collect();
        for txn in aborted {
            self.fill_to(txn.last_offset)?;
            self.push_abort_marker(&txn)?;
        }

        self.cursor = offsets.end;
        self.fill_to(offsets.end)
    }

    fn push_abort_marker(&mut self, txn: &AbortedTxn) -> io::Result<()> {
        let offset = txn.last_offset;
        let producer_epoch = self.producer_epochs.get(&txn.producer_id).copied().unwrap_or(0);
        let marker = EndTxnMarker { commit: false, coordinator_epoch: 0 };
        let mut bytes =
            control_batch(marker, 0, txn.producer_id, producer_epoch).map_err(io::Error::other)?;
        set_base_offset(&mut bytes, offset);
        set_leader_epoch(&mut bytes, self.epoch_at(offset));
        self.writer_at(offset)?.push_bytes(&bytes)
    }

    fn fill_to(&mut self, end_offset: i64) -> io::Result<()> {
        self.writer.as_mut().map_or(Ok(()), |writer| writer.fill_to(end_offset, &self.plan.epochs))
    }

    /// Returns the recorded leader epoch of an offset, or -1.
    pub(super) fn epoch_at(&self, offset: i64) -> i32 {
        self.plan.epochs.epoch_for(offset).unwrap_or(LeaderEpoch::NONE).get()
    }

    /// Appends a verified batch.
    pub(super) fn push(&mut self, batch: &Batch<'_>) -> io::Result<()> {
        let header = batch.header;
        if header.is_transactional() {
            self.producer_epochs.insert(header.producer_id, header.producer_epoch);
        }

        self.writer_at(first_offset(&header))?.push(batch)?;
        self.cursor = header.next_offset();
        Ok(())
    }

    /// Returns the writer, ready for a batch that begins at `offset`.
    fn writer_at(&mut self, offset: i64) -> io::Result<&mut Writer> {
        let writer = match self.writer.take() {
            Some(writer) => writer,
            None => {
                let plan = &mut self.plan;
                let base =
                    plan.base_offset.unwrap_or(offset.min(self.cursor.max(plan.first_offset)));
                Writer::create(
                    &plan.dir,
                    base,
                    plan.index_interval_bytes,
                    std::mem::take(&mut plan.txns),
                )?
            }
        };

        let writer = self.writer.insert(writer);
        if let Some(flaw) = self.open_flaw.take() {
            writer.push_hole(offset, flaw)?;
        }
        Ok(writer)
    }

    /// Writes the rest of this log's batches below `end_offset`, and syncs the segment. Its file gets the given time.
    pub(super) fn finish(
        &mut self,
        end_offset: i64,
        modified_ms: i64,
    ) -> Result<Option<Segment>, RebuildError> {
        self.advance_to(end_offset)?;
        if self.writer.is_none() && self.plan.base_offset.is_none() {
            return Ok(None);
        }

        let leaves_gap = self.open_flaw.take_if(|flaw| *flaw == Flaw::Missing).is_some();
        let writer = self.writer_at(end_offset)?;
        if leaves_gap {
            writer.leave_gap(end_offset);
        }

        // A segment that ends before the next one begins would look damaged.
        self.fill_to(end_offset)?;
        Ok(self.writer.take().map(|writer| writer.finish(modified_ms)).transpose()?)
    }
}

impl Drop for Rebuild {
    fn drop(&mut self) {
        if let Some(writer) = self.writer.take() {
            writer.output.discard();
        }
    }
}
