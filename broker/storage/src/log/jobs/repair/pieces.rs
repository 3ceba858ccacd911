//! Reads what a damaged log still has, away from its owner: the intact batches, and the holes between them.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use broker_common::log_files::{Continuity, EpochEntry};
use bytes::Bytes;
use proto::records::{Batch, BatchHeader, set_leader_epoch};

use crate::log::files::missing::DamagedRange;
use crate::log::partition_log::Log;
use crate::log::segment::scan::Step;
use crate::log::segment::{IntactPart, Segment};

pub(super) const READ_BYTES: usize = 512 << 10;

#[derive(Debug, thiserror::Error)]
pub(super) enum RebuildError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The segment has to be inspected again.
    #[error("the segment with offset {0} has further damage")]
    FurtherDamage(i64),
}

/// A verified batch in memory.
#[derive(Debug, Clone)]
pub(super) struct OwnedBatch {
    pub(super) header: BatchHeader,
    pub(super) bytes: Bytes,
}

impl OwnedBatch {
    pub(super) fn as_batch(&self) -> Batch<'_> {
        Batch { header: self.header, bytes: &self.bytes }
    }
}

#[derive(Debug, Clone)]
pub(super) enum Piece {
    Batch(OwnedBatch),
    Hole(DamagedRange),
}

#[derive(Debug, Clone)]
enum Queued {
    Read(Piece),
    /// Batches of the segment with this base offset.
    Unread(i64, IntactPart),
}

/// The pieces of some segments, in the order of their offsets.
#[derive(Debug, Clone)]
pub(super) struct Pieces {
    dir: PathBuf,
    epochs: Vec<EpochEntry>,
    queue: VecDeque<Queued>,
}

impl Pieces {
    /// Divides the segments with these indexes. `first_holes` lie before them.
    pub(super) fn new(log: &Log, first_holes: Vec<DamagedRange>, segments: Range<usize>) -> Self {
        let queued = |range| Queued::Read(Piece::Hole(range));
        let mut queue: VecDeque<Queued> = first_holes.into_iter().map(queued).collect();
        for index in segments {
            let segment = &log.state().segments[index];
            let holes = segment.damage().holes();
            for number in 0..=holes.len() {
                let part = segment.part_before_hole(number, log.state().end_of_segment(index));
                if !part.bytes.is_empty() {
                    queue.push_back(Queued::Unread(segment.base_offset, part));
                }
                queue.extend(holes.get(number).map(|hole| queued(hole.range.clone())));
            }
        }
        Self { dir: log.dir().to_owned(), epochs: log.state().epochs.entries().to_vec(), queue }
    }

    pub(super) fn holes(&self) -> impl Iterator<Item = &DamagedRange> {
        self.queue.iter().filter_map(|queued| match queued {
            Queued::Read(Piece::Hole(range)) => Some(range),
            _ => None,
        })
    }

    /// Returns the next piece. It need not read the batches below `offset`.
    pub(super) fn pop(&mut self, offset: i64) -> Result<Option<Piece>, RebuildError> {
        loop {
            match self.queue.pop_front() {
                None => return Ok(None),
                Some(Queued::Read(piece)) => return Ok(Some(piece)),
                Some(Queued::Unread(_, part)) if part.offsets.end <= offset => {}
                Some(Queued::Unread(base, part)) => self.read_ahead(base, part)?,
            }
        }
    }

    /// Lets the next call of [`Self::pop`] return this piece.
    pub(super) fn put_back(&mut self, piece: Piece) {
        self.queue.push_front(Queued::Read(piece));
    }

    pub(super) fn clear(&mut self) {
        self.queue.clear();
    }

    /// Queues the first batches of a part, with their right leader epochs, and then the rest of the part.
    fn read_ahead(&mut self, base: i64, part: IntactPart) -> Result<(), RebuildError> {
        let mut segment = Segment::to_read(&self.dir, base)?;
        let scanner = segment.scan(part.bytes.start).up_to(part.bytes.end);
        let mut scanner = scanner.with_read_size(READ_BYTES / 4);
        let mut continuity =
            Continuity::new(part.offsets.start, part.offsets.end).with_epochs(&self.epochs);

        let mut batches = Vec::new();
        while scanner.position() < part.bytes.end.min(part.bytes.start + READ_BYTES as u64) {
            let Step::Intact(judged) = scanner.judge_next(&mut continuity, |_, _| true)? else {
                return Err(RebuildError::FurtherDamage(base));
            };
            let mut header = judged.header;
            let mut bytes =
                scanner.batch(&judged)?.ok_or(RebuildError::FurtherDamage(base))?.bytes.to_vec();
            if let Some(epoch) = judged.right_epoch {
                header.leader_epoch = epoch;
                set_leader_epoch(&mut bytes, epoch);
            }
            batches.push(Piece::Batch(OwnedBatch { header, bytes: bytes.into() }));
        }

        let rest = IntactPart {
            offsets: continuity.next_offset()..part.offsets.end,
            bytes: scanner.position()..part.bytes.end,
        };
        if !rest.bytes.is_empty() {
            self.queue.push_front(Queued::Unread(base, rest));
        }
        batches.into_iter().rev().for_each(|piece| self.put_back(piece));
        Ok(())
    }
}
