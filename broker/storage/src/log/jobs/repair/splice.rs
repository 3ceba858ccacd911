//! Fills the holes of one segment with verified batches of other replicas. That needs replicas with identical bytes.

use std::io;
use std::ops::Range;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::log_files::{Continuity, EpochEntry, first_offset};
use proto::records::{Batch, BatchHeader, Batches, NO_LEADER_EPOCH};

use super::install::Replacement;
use super::pieces::{Pieces, RebuildError};
use super::rebuild::{Blueprint, Rebuild};
use super::search::Search;
use super::writer::KnownTxns;
use super::{PeerAnswer, Room};
use crate::log::files::missing::{DamagedRange, RepairState};
use crate::log::partition_log::Log;
use crate::log::partition_log::install::Target;
use crate::log::segment::Segment;
use crate::log::segment::batches::is_filler;
use crate::log::segment::txn_index::Aborts;

/// The plan of a splice reads the batch after up to this many holes. The next one continues with the others.
const MAX_SUCCESSORS: usize = 16;

/// The batch of this log that follows a hole.
#[derive(Debug, Clone, Copy)]
struct Successor {
    offset: i64,
    leader_epoch: i32,
}

impl Successor {
    /// Returns whether another replica's answer has a batch of the same epoch at this offset.
    fn is_in(self, answer: &PeerAnswer) -> bool {
        let PeerAnswer::Records(records) = answer else {
            return false;
        };
        let mut headers = Batches::new(&records.bytes).map_while(Result::ok).map(|one| one.header);
        let found = headers.find(|header| header.last_offset() >= self.offset);
        found.is_some_and(|one| one.offset <= self.offset && one.leader_epoch == self.leader_epoch)
    }
}

/// Whether another replica's batch is the one that this log had at its offset.
#[derive(Debug, Clone, Copy)]
enum History {
    Own,
    Foreign,
    /// The batch is ours if that replica also has this later batch.
    DependsOn(Successor),
}

/// The reason why a splice has ended early.
#[derive(Debug)]
enum Stop {
    /// The new segment is as large as a segment may be. The next repair fills the rest of the gap.
    SegmentFull,
    NoRoom,
    Failed(RebuildError),
}

pub(super) struct Splice {
    target: Target,
    search: Search,
    rebuild: Rebuild,
    successors: Vec<Successor>,
    /// The batch that the current replica has to show before the search continues.
    wanted_proof: Option<Successor>,
    /// The last replica that has shown such a batch, and its offset. Both logs have one history up to there.
    proof: Option<(BrokerId, i64)>,
    earlier_epochs: Vec<EpochEntry>,
    /// The segment has to be written even if no replica supplies a batch.
    needs_rewrite: bool,
    /// The offsets from this one on lie in a gap, which several segments may fill.
    gap_start: i64,
    max_segment_bytes: u64,
    /// The bytes that the disk has for the new segment.
    room_bytes: u64,
    /// The bytes of this log that the new segment needs at least.
    local_bytes: u64,
    modified_ms: i64,
    stop: Option<Stop>,
}

/// Returns whether a hole ends without another replica, because it is given up or has no offset that is still wanted.
pub(super) fn is_settled(hole: &DamagedRange, first_offset: i64) -> bool {
    hole.state == RepairState::Accepted || hole.offsets.end <= hole.offsets.start.max(first_offset)
}

fn successors_of(log: &mut Log, holes: &[DamagedRange]) -> Vec<Successor> {
    let read_successor = |hole: &DamagedRange| {
        let offset = hole.offsets.end;
        let leader_epoch = log.read_epoch_of_batch(offset)?;
        Some(Successor { offset, leader_epoch })
    };
    holes.iter().take(MAX_SUCCESSORS).filter_map(read_successor).collect()
}

/// Reads the index of aborted transactions of a segment that ends at `end_offset`.
fn known_txns_of(log: &mut Log, index: usize, end_offset: i64) -> io::Result<KnownTxns> {
    let read = log.read_aborts(index)?;
    let damage = log.state().segments[index].damage();
    let is_complete = matches!(read, Aborts::Verified(_))
        && !damage.has_wrong_txn_index()
        && !damage.holes().iter().any(|hole| damage.is_unindexed(&hole.range, end_offset));

    let entries = match read {
        Aborts::Verified(entries) | Aborts::Unverified(entries)
            if !damage.has_wrong_txn_index() =>
        {
            entries
        }
        _ => Vec::new(),
    };
    let former = entries.into_iter().map(|txn| (txn.last_offset, txn)).collect();
    Ok(KnownTxns { former, is_complete, ..KnownTxns::default() })
}

impl Splice {
    /// Plans the repair of a closed segment. Without `peers`, it leaves the holes that need another replica as they are.
    pub(super) fn of_segment(
        log: &mut Log,
        index: usize,
        peers: Option<&[BrokerId]>,
        room: Room,
        now_ms: i64,
    ) -> io::Result<Self> {
        debug_assert!(
            index + 1 < log.state().segments.len(),
            "{}: only a closed segment is replaced",
            log.name()
        );
        let damage = log.state().segments[index].damage();
        let is_only_a_gap = !damage.needs_rewrite()
            && log.state().segments[index].size() > 0
            && damage.holes().iter().all(|hole| hole.bytes.is_empty());
        if !is_only_a_gap {
            return Self::new(log, Vec::new(), index..index + 1, peers, room, now_ms);
        }

        let gaps = damage.holes().iter().map(|hole| hole.range.clone()).collect();
        Self::new(log, gaps, index + 1..index + 1, peers, room, now_ms)
    }

    /// Plans to fill the `gaps` before a segment, or to replace the segment with the index in `replaced`.
    pub(super) fn new(
        log: &mut Log,
        gaps: Vec<DamagedRange>,
        replaced: Range<usize>,
        peers: Option<&[BrokerId]>,
        room: Room,
        now_ms: i64,
    ) -> io::Result<Self> {
        let first_offset = log.first_offset();
        let pieces = Pieces::new(log, gaps, replaced.clone());
        let holes: Vec<DamagedRange> = pieces.holes().cloned().collect();
        let visible = |hole: &DamagedRange| hole.offsets.start.max(first_offset)..hole.offsets.end;
        let open = holes.iter().filter(|hole| !is_settled(hole, first_offset));
        let wanted = if peers.is_some() { open.map(visible).collect() } else { Vec::new() };

        let first_hole = holes.first().map_or(i64::MAX, |range| range.offsets.start);
        let end_offset = log.state().segments[replaced.end].base_offset;
        let start_offset = log.state().segments[replaced.start].base_offset.min(first_hole);
        let last_hole = holes.last().filter(|range| range.offsets.end == end_offset);

        let txns = replaced.clone().next().map(|index| known_txns_of(log, index, end_offset));
        let successors = successors_of(log, &holes);
        let old = log.state().segments.range(replaced.clone()).next();
        let has_wrong_epoch = old.is_some_and(|old| old.damage().needs_rewrite());

        // Retention judges records without timestamps by the time of their file. A missing file has none.
        let mut times = log.state().segments.range(replaced.start..).map(Segment::modified_ms);
        let modified_ms = times.find(|ms| *ms > 0).unwrap_or(now_ms);

        let blueprint = Blueprint {
            dir: log.dir().to_owned(),
            base_offset: old.map(|old| old.base_offset),
            pieces,
            first_offset,
            epochs: log.state().epochs.clone(),
            index_interval_bytes: log.config().index_interval_bytes,
            txns: txns.transpose()?.unwrap_or_default(),
        };
        let target = Target {
            lineage: log.state().segments.lineage(),
            replaces: Vec::from_iter(old.map(|old| old.serial)),
            offsets: start_offset..end_offset,
            damaged: holes.iter().map(visible).filter(|offsets| !offsets.is_empty()).collect(),
        };

        Ok(Self {
            target,
            search: Search::new(wanted, peers.unwrap_or_default()),
            rebuild: Rebuild::new(blueprint),
            successors,
            wanted_proof: None,
            proof: None,
            earlier_epochs: Vec::new(),
            needs_rewrite: has_wrong_epoch
                || holes.iter().any(|hole| is_settled(hole, first_offset)),
            gap_start: last_hole.map_or(end_offset, |hole| hole.offsets.start),
            max_segment_bytes: log.config().segment_bytes,
            room_bytes: room.measure(log.dir())?,
            local_bytes: old.map_or(0, Segment::size),
            modified_ms,
            stop: None,
        })
    }

    /// Estimates the bytes of the new segment.
    pub(super) fn bytes(&self) -> u64 {
        if self.local_bytes == 0 { self.max_segment_bytes } else { self.local_bytes }
    }

    pub(super) fn question(&self) -> Option<(BrokerId, Range<i64>)> {
        let (peer, wanted) = self.search.question()?;
        let proof = self.wanted_proof.map(|batch| batch.offset..batch.offset + 1);
        Some((peer, proof.unwrap_or(wanted)))
    }

    pub(super) fn on_answer(&mut self, answer: PeerAnswer) {
        let Some((peer, wanted)) = self.search.question() else {
            return;
        };
        if let Some(successor) = self.wanted_proof.take() {
            if successor.is_in(&answer) {
                self.proof = Some((peer, successor.offset));
            } else {
                self.search.on_unavailable();
            }
            return;
        }

        let records = match answer {
            PeerAnswer::Records(records) => records,
            PeerAnswer::Lacks { until } => return self.search.on_lacks(until),
            PeerAnswer::Damaged => return self.search.on_damaged(),
            PeerAnswer::Uncommitted | PeerAnswer::Unavailable => {
                return self.search.on_unavailable();
            }
        };

        let mut batches = Vec::new();
        let rest = self.verify(peer, &records.bytes, &wanted, &mut batches);
        if batches.is_empty() {
            match rest {
                Ok(meaning) => self.on_answer(meaning),
                Err(successor) => self.wanted_proof = Some(successor),
            }
            return;
        }
        if let Err(stop) = self.take(&batches, wanted.start) {
            self.search.stop();
            self.stop = Some(stop);
        }
    }

    /// Collects the intact batches of an answer that lie in the wanted range. Returns the meaning of the bytes after them,
    /// or the batch that the replica has to show first.
    fn verify<'a>(
        &self,
        peer: BrokerId,
        bytes: &'a [u8],
        wanted: &Range<i64>,
        verified: &mut Vec<Batch<'a>>,
    ) -> Result<PeerAnswer, Successor> {
        let mut next_offset = wanted.start;
        let mut continuity = Continuity::new(0, i64::MAX);
        let mut batches = Batches::new(bytes);
        while let Some(Ok(batch)) = batches.next() {
            let header = batch.header;
            let following = BatchHeader::parse(&bytes[batches.position()..]).ok().flatten();
            if continuity.judge(&batch, following.as_ref()).is_err() {
                break;
            }
            if header.last_offset() < wanted.start {
                continue;
            }

            let first = first_offset(&header);
            let is_old_wrapper = header.magic < 2 && header.is_compressed();
            if first > next_offset && !is_old_wrapper {
                // Only the next batch can confirm this offset.
                return if following.is_some() {
                    Ok(PeerAnswer::Lacks { until: first })
                } else {
                    Ok(PeerAnswer::Damaged)
                };
            }

            // The refusal of an intact batch does not show that the records are lost: this replica may be the wrong one.
            let written_end = self.rebuild.written_end().unwrap_or(self.target.offsets.start);
            let fits = written_end <= first && header.last_offset() < wanted.end;
            if !fits && is_filler(&header) {
                return Ok(PeerAnswer::Lacks { until: header.next_offset() });
            }
            if !fits {
                return Ok(PeerAnswer::Unavailable);
            }
            match self.judge_history(&header, following.as_ref()) {
                History::Own => {}
                History::DependsOn(later) if self.proof == Some((peer, later.offset)) => {}
                History::DependsOn(later) => return Err(later),
                History::Foreign => return Ok(PeerAnswer::Unavailable),
            }

            next_offset = header.next_offset();
            verified.push(batch);
        }
        Ok(PeerAnswer::Damaged)
    }

    fn judge_history(&self, header: &BatchHeader, following: Option<&BatchHeader>) -> History {
        // Two logs with the same epoch at an offset have the same records up to there.
        let epoch = header.leader_epoch;
        let recorded = self.rebuild.epoch_at(header.offset);
        if epoch == recorded || epoch == NO_LEADER_EPOCH || recorded == NO_LEADER_EPOCH {
            return History::Own;
        }

        // The other replica's epoch may have a flipped bit.
        if following.is_some_and(|following| following.leader_epoch < epoch) {
            return History::Foreign;
        }

        // The file of epochs may be wrong. A later batch of the same leader also shows that this log had the earlier one.
        let mut later = self.successors.iter().filter(|later| later.offset > header.offset);
        if later.clone().any(|later| later.leader_epoch == epoch) {
            return History::Own;
        }

        // Epochs that were rebuilt from the batches lack those of a hole. But a replica that an unclean election has left
        // behind has such epochs too.
        match later.next() {
            Some(next) if (recorded..next.leader_epoch).contains(&epoch) => {
                History::DependsOn(*next)
            }
            _ => History::Foreign,
        }
    }

    fn take(&mut self, batches: &[Batch<'_>], wanted_offset: i64) -> Result<(), Stop> {
        self.search.on_supplied(batches[batches.len() - 1].header.next_offset());

        let bytes: u64 = batches.iter().map(|batch| batch.bytes.len() as u64).sum();
        if self.rebuild.size().max(self.local_bytes) + bytes > self.room_bytes {
            return Err(if self.has_entered_gap() { Stop::SegmentFull } else { Stop::NoRoom });
        }

        // A batch that holds the log's start begins before the wanted range.
        let from = first_offset(&batches[0].header).min(wanted_offset);
        self.rebuild.advance_to(from).map_err(Stop::Failed)?;

        for batch in batches {
            let is_full = self.rebuild.size() + batch.bytes.len() as u64 > self.max_segment_bytes
                || !self.rebuild.can_hold(batch.header.last_offset());
            if is_full && self.has_entered_gap() {
                return Err(Stop::SegmentFull);
            }
            self.rebuild.push(batch).map_err(|error| Stop::Failed(error.into()))?;
            self.note_epoch(&batch.header);
        }
        Ok(())
    }

    /// Notes an epoch that begins in a hole. Epochs that were rebuilt from the batches let it begin only after the hole.
    fn note_epoch(&mut self, header: &BatchHeader) {
        let epoch = LeaderEpoch(header.leader_epoch);
        let is_unrecorded =
            (0..header.leader_epoch).contains(&self.rebuild.epoch_at(header.offset));
        if is_unrecorded && self.earlier_epochs.last().is_none_or(|last| last.epoch < epoch) {
            self.earlier_epochs.push(EpochEntry { epoch, start_offset: header.offset });
        }
    }

    fn has_entered_gap(&self) -> bool {
        self.rebuild.written_end().is_some_and(|end| end > self.gap_start)
    }

    /// Completes and syncs the new segment.
    pub(super) fn finish(mut self) -> Replacement {
        let has_progress = !self.search.sources.is_empty() || self.needs_rewrite;
        let has_room = self.local_bytes <= self.room_bytes;
        let end_offset = self.target.offsets.end;

        let segment = match self.stop.take() {
            Some(Stop::Failed(error)) => Err(error),
            None if !has_progress => Ok(None),
            None if has_room => self.rebuild.finish(end_offset, self.modified_ms),
            Some(Stop::SegmentFull) => {
                self.rebuild.leave_rest_as_gap();
                self.rebuild.finish(end_offset, self.modified_ms)
            }
            _ => Err(io::Error::from(io::ErrorKind::StorageFull).into()),
        };

        Replacement {
            target: self.target,
            segments: segment.map(Vec::from_iter),
            state: self.search.state_of_rest(),
            sources: self.search.sources,
            unsupplied: self.search.unsupplied,
            accepted: std::mem::take(&mut self.rebuild.accepted),
            earlier_epochs: self.earlier_epochs,
            is_room_short: self.room_bytes / 2 < self.local_bytes,
        }
    }
}
