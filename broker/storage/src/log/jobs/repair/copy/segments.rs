//! Writes the segments of a copy. They begin where the replaced ones did, so each keeps its age and its producer snapshot. One
//! that grows too large is divided.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{Flaw, first_offset};

use super::Plan;
use crate::log::files::config::LogConfig;
use crate::log::jobs::repair::pieces::OwnedBatch;
use crate::log::jobs::repair::writer::{KnownTxns, Writer};
use crate::log::segment::Segment;
use crate::log::state::epoch::LeaderEpochs;

/// The number of offsets that the indexes of a segment can hold.
const MAX_SEGMENT_OFFSETS: i64 = 1 << 31;

/// A segment of the log, or the lost offsets before its first one.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) offsets: Range<i64>,
    /// `None` for the lost offsets.
    pub(super) serial: Option<u64>,
    pub(super) modified_ms: i64,
}

pub(super) struct NewSegments {
    dir: PathBuf,
    config: LogConfig,
    /// The epochs of the log, with those of the new batches.
    pub(super) epochs: LeaderEpochs,
    /// The offsets of the unfinished segments. The first one is being written.
    places: VecDeque<Place>,
    writer: Option<Writer>,
    txns: KnownTxns,
    /// Offsets after the last batch that both replicas are missing.
    open_hole: Option<Range<i64>>,
    finished: Vec<Segment>,
}

impl NewSegments {
    /// Prepares to replace the plan's places with these indexes.
    pub(super) fn new(plan: &Plan, indexes: Range<usize>) -> Self {
        Self {
            dir: plan.dir.clone(),
            config: plan.config.clone(),
            epochs: plan.epochs.clone(),
            places: plan.places[indexes].iter().cloned().collect(),
            writer: None,
            txns: KnownTxns::default(),
            open_hole: None,
            finished: Vec::new(),
        }
    }

    /// Returns the lost offsets before the log's first segment, if none of them is written yet.
    fn unwritten_start(&mut self) -> Option<&mut Range<i64>> {
        let is_unwritten = self.writer.is_none() && self.finished.is_empty();
        let first = self.places.front_mut().filter(|place| is_unwritten && place.serial.is_none());
        first.map(|place| &mut place.offsets)
    }

    pub(super) fn push(&mut self, batch: &OwnedBatch) -> io::Result<()> {
        let header = &batch.header;
        let first = first_offset(header);
        self.write_open_hole()?;
        if let Some(lost) = self.unwritten_start() {
            // A batch that holds the log's start begins before it.
            lost.start = lost.start.min(first);
        }

        let max_bytes = self.config.segment_bytes;
        let writer = self.writer_at(first)?;
        let written_end = writer.end_offset;
        let is_full =
            writer.output.size() > 0 && writer.output.size() + header.size as u64 > max_bytes;
        let can_hold = writer.output.can_hold(header.last_offset());
        if first < written_end || header.next_offset() > self.places[0].offsets.end {
            return Err(io::Error::other(format!(
                "the batch at offset {first} does not fit between those of this replica"
            )));
        }
        if is_full || !can_hold {
            self.close_at(if can_hold { written_end } else { first })?;
        }

        self.epochs.insert(LeaderEpoch(header.leader_epoch), first);
        self.writer_at(first)?.push(&batch.as_batch())
    }

    pub(super) fn push_hole(&mut self, offsets: Range<i64>) -> io::Result<()> {
        if let Some(lost) = self.unwritten_start().filter(|lost| lost.start == offsets.start) {
            // These offsets stay the lost start of the log.
            lost.start = offsets.end;
            self.places.retain(|place| !place.offsets.is_empty());
            return Ok(());
        }

        match &mut self.open_hole {
            Some(open) if open.end == offsets.start => open.end = offsets.end,
            _ => {
                self.write_open_hole()?;
                self.open_hole = Some(offsets);
            }
        }
        Ok(())
    }

    fn write_open_hole(&mut self) -> io::Result<()> {
        let Some(mut hole) = self.open_hole.take() else { return Ok(()) };
        while !hole.is_empty() {
            self.writer_at(hole.start)?;
            let end = hole.end.min(self.max_end());
            if let Some(writer) = &mut self.writer {
                writer.fill_to(hole.start, &self.epochs)?;
                writer.push_hole(end, Flaw::NoBatch)?;
            }
            hole.start = end;
        }
        Ok(())
    }

    /// Returns the offset at which the current segment ends at the latest.
    fn max_end(&self) -> i64 {
        let offsets = &self.places[0].offsets;
        offsets.end.min(offsets.start + MAX_SEGMENT_OFFSETS)
    }

    /// Closes the segments below an offset, and returns the writer of the next one.
    fn writer_at(&mut self, offset: i64) -> io::Result<&mut Writer> {
        if self.places.back().is_none_or(|last| last.offsets.end <= offset) {
            return Err(io::Error::other(format!(
                "offset {offset} lies after the replaced segments"
            )));
        }
        while self.max_end() <= offset {
            self.close_at(self.max_end())?;
        }

        let writer = self.take_writer()?;
        Ok(self.writer.insert(writer))
    }

    fn take_writer(&mut self) -> io::Result<Writer> {
        if let Some(writer) = self.writer.take() {
            return Ok(writer);
        }
        let txns = std::mem::take(&mut self.txns);
        Writer::create(
            &self.dir,
            self.places[0].offsets.start,
            self.config.index_interval_bytes,
            txns,
        )
    }

    /// Ends the current segment. The next one begins at `end_offset`.
    fn close_at(&mut self, end_offset: i64) -> io::Result<()> {
        debug_assert!(self.places[0].offsets.start < end_offset && end_offset <= self.max_end());
        let mut writer = self.take_writer()?;
        writer.fill_to(end_offset, &self.epochs)?;
        self.txns.open = std::mem::take(&mut writer.txns.open);
        self.finished.push(writer.finish(self.places[0].modified_ms)?);

        self.places[0].offsets.start = end_offset;
        if self.places[0].offsets.is_empty() {
            self.places.pop_front();
        }
        Ok(())
    }

    pub(super) fn finish(&mut self) -> io::Result<Vec<Segment>> {
        self.write_open_hole()?;
        while !self.places.is_empty() {
            self.close_at(self.max_end())?;
        }
        Ok(std::mem::take(&mut self.finished))
    }
}

impl Drop for NewSegments {
    fn drop(&mut self) {
        if let Some(writer) = self.writer.take() {
            writer.output.discard();
        }
        self.finished.drain(..).for_each(Segment::discard);
    }
}
