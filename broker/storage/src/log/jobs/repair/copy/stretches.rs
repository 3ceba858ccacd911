//! Walks this replica and another one side by side, and yields what each has at the same offsets.

use std::collections::VecDeque;
use std::io;
use std::ops::{Index, IndexMut, Range};

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::first_offset;
use proto::records::{Batches, Record};

use crate::log::files::config::DECOMPRESSED_LIMIT;
use crate::log::files::decompression_memory::read_within_memory;
use crate::log::files::missing::{overlap, span_of};
use crate::log::jobs::repair::pieces::{OwnedBatch, Piece, Pieces, RebuildError};
use crate::log::jobs::repair::search::blind_step;
use crate::log::jobs::repair::{PeerAnswer, PeerRecords};
use crate::log::partition_log::append::valid_batch_prefix;
use crate::log::segment::batches::is_filler;
use crate::log::state::epoch::LeaderEpochs;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Own,
    Peer,
}

impl Side {
    pub(super) const BOTH: [Self; 2] = [Self::Own, Self::Peer];

    pub(super) fn other(self) -> Self {
        match self {
            Self::Own => Self::Peer,
            Self::Peer => Self::Own,
        }
    }
}

/// A value for each of the two replicas.
#[derive(Debug, Clone, Default)]
pub(super) struct Sides<T> {
    pub(super) own: T,
    pub(super) peer: T,
}

impl<T> Index<Side> for Sides<T> {
    type Output = T;

    fn index(&self, side: Side) -> &T {
        if side == Side::Own { &self.own } else { &self.peer }
    }
}

impl<T> IndexMut<Side> for Sides<T> {
    fn index_mut(&mut self, side: Side) -> &mut T {
        if side == Side::Own { &mut self.own } else { &mut self.peer }
    }
}

/// The content of one replica at some offsets.
#[derive(Debug, Clone, Default)]
pub(super) enum Content {
    Batch(OwnedBatch),
    /// The replica has no record there, and takes that for the work of compaction.
    #[default]
    Absent,
    /// The replica knows that it is missing these offsets.
    Hole,
    /// The offsets lie after the replica's end.
    Unwritten,
}

impl Content {
    pub(super) fn batch(&self) -> Option<&OwnedBatch> {
        if let Self::Batch(batch) = self { Some(batch) } else { None }
    }

    /// Returns whether the replica knows which records these offsets have.
    pub(super) fn is_known(&self) -> bool {
        matches!(self, Self::Batch(_) | Self::Absent)
    }
}

/// Offsets in which neither replica has more than one batch.
#[derive(Debug)]
pub(super) struct Stretch {
    pub(super) offsets: Range<i64>,
    pub(super) content: Sides<Content>,
}

/// Returns one value for each record of a batch.
pub(super) fn map_records<T>(
    batch: &OwnedBatch,
    map: impl Fn(&Record<'_>) -> T,
) -> io::Result<Vec<T>> {
    let mapped = read_within_memory(DECOMPRESSED_LIMIT, &mut Vec::new(), |limit, scratch| {
        let batch = batch.as_batch();
        let records = batch.records(scratch, limit)?;
        records.map(|record| Ok(map(&record?))).collect()
    });
    mapped.map_err(io::Error::other)
}

#[derive(Debug)]
struct Item {
    offsets: Range<i64>,
    content: Content,
}

impl Item {
    fn of_batch(mut batch: OwnedBatch) -> io::Result<Self> {
        let mut offsets = first_offset(&batch.header)..batch.header.next_offset();
        if batch.header.magic < 2 {
            // The header of an old format has neither the first offset nor the count.
            let inner = map_records(&batch, |record| record.offset)?;
            offsets.start = offsets.start.min(inner.first().copied().unwrap_or(i64::MAX));
            batch.header.count = inner.len() as i32;
        }
        Ok(Self { offsets, content: Content::Batch(batch) })
    }
}

/// The reason why a walk cannot continue.
#[derive(Debug)]
pub(super) enum Interrupted {
    /// The other replica does not answer, or has another history. Neither shows that records are lost.
    ByPeer,
    Failed(RebuildError),
}

impl<E: Into<RebuildError>> From<E> for Interrupted {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

pub(super) struct Stretches {
    pieces: Pieces,
    own_end: i64,
    epochs: LeaderEpochs,
    queues: Sides<VecDeque<Item>>,
    /// The offset at which the next stretch begins.
    pub(super) cursor: i64,
    /// The offset of the next fetch.
    pub(super) fetch_offset: i64,
    /// The number of the peer's latest answers that had damage of unknown extent.
    blind_steps: u32,
    peers_epoch: LeaderEpoch,
    pub(super) peers_high_watermark: i64,
    pub(super) missed_by_peer: Option<Range<i64>>,
}

impl Stretches {
    /// `offsets` reach from the first one of the walk to the end of this replica.
    pub(super) fn new(pieces: Pieces, epochs: LeaderEpochs, offsets: Range<i64>) -> Self {
        Self {
            pieces,
            own_end: offsets.end,
            epochs,
            queues: Sides::default(),
            cursor: offsets.start,
            fetch_offset: offsets.start,
            blind_steps: 0,
            peers_epoch: LeaderEpoch::NONE,
            peers_high_watermark: 0,
            missed_by_peer: None,
        }
    }

    pub(super) fn on_answer(&mut self, answer: PeerAnswer) -> Result<(), Interrupted> {
        match answer {
            PeerAnswer::Records(records) => self.on_records(&records)?,
            PeerAnswer::Lacks { until } => {
                self.skip(until.max(self.fetch_offset + 1), Content::Hole)
            }
            PeerAnswer::Damaged => self.step_through_damage(),
            PeerAnswer::Uncommitted => self.skip(i64::MAX, Content::Unwritten),
            PeerAnswer::Unavailable => return Err(Interrupted::ByPeer),
        }
        Ok(())
    }

    fn skip(&mut self, end: i64, content: Content) {
        if self.fetch_offset < end {
            self.queues.peer.push_back(Item { offsets: self.fetch_offset..end, content });
            self.fetch_offset = end;
        }
    }

    fn step_through_damage(&mut self) {
        self.skip(self.fetch_offset.saturating_add(blind_step(self.blind_steps)), Content::Hole);
        self.blind_steps += 1;
    }

    fn on_records(&mut self, records: &PeerRecords) -> Result<(), Interrupted> {
        self.peers_high_watermark = records.high_watermark;
        if let Some(missed) = &records.missed {
            self.missed_by_peer = Some(span_of(self.missed_by_peer.take(), missed));
        }

        let asked = self.fetch_offset;
        let intact = valid_batch_prefix(&records.bytes).unwrap_or_default();
        for batch in Batches::new(&intact).map_while(Result::ok) {
            let header = batch.header;
            if header.last_offset() < asked {
                continue;
            }

            let item = Item::of_batch(OwnedBatch { header, bytes: intact.slice_ref(batch.bytes) })?;
            if std::mem::take(&mut self.blind_steps) > 0 {
                // A gap next to damage may be a part of it.
                self.skip(item.offsets.start, Content::Hole);
            }
            self.fetch_offset = header.next_offset();
            if !is_filler(&header) {
                self.check_history(LeaderEpoch(header.leader_epoch), header.offset)?;
                self.queues.peer.push_back(item);
            }
        }

        if self.fetch_offset == asked {
            self.step_through_damage();
        }
        Ok(())
    }

    fn check_history(&mut self, epoch: LeaderEpoch, offset: i64) -> Result<(), Interrupted> {
        if epoch.known().is_none() || offset >= self.own_end {
            return Ok(());
        }
        if epoch < self.peers_epoch || !self.epochs.allows(epoch, offset) {
            return Err(Interrupted::ByPeer);
        }
        self.peers_epoch = epoch;
        Ok(())
    }

    /// Returns the next stretch, or `None` if the other replica has to be asked first.
    pub(super) fn next(&mut self) -> Result<Option<Stretch>, Interrupted> {
        debug_assert!(self.cursor < i64::MAX);
        let Some(peer) = self.pop_item(Side::Peer) else {
            return Ok(None);
        };
        let items = Sides { own: self.pop_own()?, peer };

        // A batch is never divided. Anything else reaches up to the next change on either side.
        let start = self.cursor;
        let all = [&items.own, &items.peer];
        let batch_ends = all
            .iter()
            .filter(|item| item.content.batch().is_some() && item.offsets.start <= start)
            .map(|item| item.offsets.end);
        let next_change = |item: &Item| {
            if item.offsets.start > start { item.offsets.start } else { item.offsets.end }
        };
        let end = batch_ends.min().unwrap_or(next_change(&items.own).min(next_change(&items.peer)));
        debug_assert!(start < end, "{start}: {items:?}");

        let mut stretch = Stretch { offsets: start..end, content: Sides::default() };
        for (side, item) in [(Side::Own, items.own), (Side::Peer, items.peer)] {
            if overlap(&item.offsets, &stretch.offsets) {
                stretch.content[side] = item.content.clone();
            }
            if stretch.content[side].batch().is_none() {
                self.queues[side].push_front(item);
            }
        }
        self.cursor = end;

        // Two logs with the same epoch at an offset have the same history up to there.
        if let (Some(own), Some(peer)) = (stretch.content.own.batch(), stretch.content.peer.batch())
            && own.header.offset == peer.header.offset
            && own.header.leader_epoch != peer.header.leader_epoch
        {
            return Err(Interrupted::ByPeer);
        }
        Ok(Some(stretch))
    }

    /// Returns the first queued item that the cursor has not passed.
    fn pop_item(&mut self, side: Side) -> Option<Item> {
        let cursor = self.cursor;
        std::iter::from_fn(|| self.queues[side].pop_front())
            .find(|item| item.offsets.end > cursor.max(item.offsets.start))
    }

    fn pop_own(&mut self) -> Result<Item, RebuildError> {
        loop {
            if let Some(item) = self.pop_item(Side::Own) {
                return Ok(item);
            }

            let item = match self.pieces.pop(self.cursor)? {
                Some(Piece::Batch(batch)) if is_filler(&batch.header) => continue,
                Some(Piece::Batch(batch)) => Item::of_batch(batch)?,
                Some(Piece::Hole(hole)) => Item { offsets: hole.offsets, content: Content::Hole },
                None => Item { offsets: self.own_end..i64::MAX, content: Content::Unwritten },
            };
            self.queues.own.push_back(item);
        }
    }
}
