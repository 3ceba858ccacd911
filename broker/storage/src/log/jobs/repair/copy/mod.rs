//! Copies a compacted log again from one whole replica.
//!
//! Replicas compact for themselves, so a range of one does not fit into another. It may bring back a value whose tombstone this
//! replica has removed, or come without the tombstone of a value that this replica still has. So a copy has two steps:
//!
//! 1. It fetches another replica from its start, and compares it with this one (`comparison.rs`). That writes nothing. If the
//!    replica is not whole, it tries the next one. If none is whole, it takes the best one, to combine it with this replica.
//! 2. It fetches that replica again, and writes new segments for the part in which the two differ (`choice.rs`, `segments.rs`).
//!
//! The log serves and grows meanwhile. Its owner then swaps all new segments in at once (`result.rs`). If the disk has no room for
//! all of them, step 2 runs for one segment at a time. Until the last one, the log counts as having missed deletions.
//!
//! Rejected: a second folder, as in a move. It would write each log that might be wrong.

mod choice;
mod comparison;
mod orphans;
pub(super) mod result;
mod segments;
mod stretches;

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use broker_common::ids::BrokerId;
use proto_runtime::process::memory::limit_bytes;

use super::install::Replacement;
use super::pieces::Pieces;
use super::{PeerAnswer, Room};
use crate::log::files::config::LogConfig;
use crate::log::files::missing::{RepairState, overlap};
use crate::log::partition_log::Log;
use crate::log::partition_log::install::Target;
use crate::log::state::epoch::LeaderEpochs;
use crate::log::state::segments::Lineage;
use comparison::{Comparison, Rules, Verdict};
use result::{Copied, Ending, NewLog};
use segments::{NewSegments, Place};
use stretches::{Interrupted, Stretches};

/// A comparison takes one part in this many of the memory, up to the cleaner's default. Tests take several walks.
const COMPARISON_MEMORY_PARTS: usize = 16;
const MAX_COMPARISON_BYTES: usize = if cfg!(test) { 1 << 10 } else { 128 << 20 };
const BYTES_PER_CANDIDATE: usize = 96;

/// The indexes of a new segment take up to one part in this many of its size.
const INDEX_PARTS: u64 = 64;

/// The log as the copy has found it.
#[derive(Debug)]
struct Plan {
    dir: PathBuf,
    config: LogConfig,
    lineage: Lineage,
    epochs: LeaderEpochs,
    pieces: Pieces,
    /// The last one is the active segment.
    places: Vec<Place>,
    holes: Vec<Range<i64>>,
    bytes: u64,
    rules: Rules,
}

impl Plan {
    fn new(log: &Log, now_ms: i64) -> Self {
        let mut places: VecDeque<Place> = VecDeque::new();
        for (index, segment) in log.state().segments.iter().enumerate().rev() {
            // A lost file has no time.
            let later_ms = places.front().map_or(now_ms, |later| later.modified_ms);
            let modified_ms = Some(segment.modified_ms()).filter(|ms| *ms > 0).unwrap_or(later_ms);
            let offsets = segment.base_offset..log.state().end_of_segment(index);
            places.push_front(Place { offsets, serial: Some(segment.serial), modified_ms });
        }
        if let Some(lost) = log.state().start.lost() {
            places.push_front(Place {
                offsets: lost.offsets.clone(),
                serial: None,
                modified_ms: places[0].modified_ms,
            });
        }

        let rules = Rules {
            offsets: log.first_offset()..log.log_end(),
            high_watermark: log.high_watermark(),
            last_stable: log.last_stable(),
            segment_starts: places.iter().map(|place| place.offsets.start).collect(),
            missed: log.state().damage.missed.offsets(),
            is_compacted: log.config().compact,
            delete_retention_ms: log.config().delete_retention_ms,
            now_ms,
            max_candidates: MAX_COMPARISON_BYTES.min(limit_bytes() / COMPARISON_MEMORY_PARTS)
                / BYTES_PER_CANDIDATE,
        };
        Self {
            dir: log.dir().to_owned(),
            config: log.config().clone(),
            lineage: log.state().segments.lineage(),
            epochs: log.state().epochs.clone(),
            pieces: Pieces::new(
                log,
                Vec::from_iter(log.state().start.lost().cloned()),
                0..log.state().segments.len(),
            ),
            places: places.into(),
            holes: log.damage_report().ranges.into_iter().map(|range| range.offsets).collect(),
            bytes: log.size(),
            rules,
        }
    }

    fn walk_from(&self, offset: i64) -> Stretches {
        let offsets = offset.max(self.rules.offsets.start)..self.rules.offsets.end;
        Stretches::new(self.pieces.clone(), self.epochs.clone(), offsets)
    }

    fn place_of(&self, offset: i64) -> usize {
        self.places.partition_point(|place| place.offsets.start <= offset).saturating_sub(1)
    }

    /// Describes the places with these indexes for the log's owner.
    fn target_of(&self, indexes: Range<usize>) -> Target {
        let places = &self.places[indexes];
        let offsets = places[0].offsets.start..places[places.len() - 1].offsets.end;
        Target {
            lineage: self.lineage.clone(),
            replaces: places.iter().filter_map(|place| place.serial).collect(),
            damaged: self.holes.iter().filter(|hole| overlap(hole, &offsets)).cloned().collect(),
            offsets,
        }
    }
}

/// A replica that was compared to its end.
#[derive(Debug)]
struct Source {
    broker: BrokerId,
    verdict: Verdict,
    /// The size of its copy in each place.
    bytes: Vec<u64>,
}

impl Source {
    /// Returns the order of preference. A replica that still has an orphan or its tombstone leaves nothing to guess.
    fn rank(&self) -> impl Ord + use<> {
        let verdict = &self.verdict;
        (verdict.is_peer_whole(), !verdict.is_uncertain, verdict.filled, verdict.has_same_values())
    }
}

struct Comparing {
    broker: BrokerId,
    walk: Stretches,
    comparison: Comparison,
    bytes: Vec<u64>,
    is_first_walk: bool,
    /// The other replica's high watermark when the walk has passed this replica. No later record has superseded a value.
    last_needed: Option<i64>,
}

impl Comparing {
    /// Returns whether the comparison is complete.
    fn advance(&mut self, answer: PeerAnswer, plan: &Plan) -> Result<bool, Interrupted> {
        self.walk.on_answer(answer)?;
        while !self.is_walk_complete(plan) {
            let Some(stretch) = self.walk.next()? else { return Ok(false) };
            self.comparison.pass(&stretch, self.walk.missed_by_peer.as_ref())?;

            let content = &stretch.content;
            let taken = if content.peer.is_known() { &content.peer } else { &content.own };
            if let (Some(batch), true) = (taken.batch(), self.is_first_walk) {
                self.bytes[plan.place_of(stretch.offsets.start)] += batch.bytes.len() as u64;
            }
        }

        let Some(offset) = self.comparison.end_walk() else { return Ok(true) };
        self.walk = plan.walk_from(offset);
        self.is_first_walk = false;
        self.last_needed = None;
        Ok(false)
    }

    fn is_walk_complete(&mut self, plan: &Plan) -> bool {
        if self.walk.cursor < plan.rules.offsets.end {
            return false;
        }
        let last_needed = *self.last_needed.get_or_insert(self.walk.peers_high_watermark);
        self.walk.cursor >= last_needed || !self.comparison.has_candidates()
    }
}

/// The segments that a copy has still to write. The log keeps this between two repairs, so that one comparison is enough.
#[derive(Debug, Clone)]
pub(super) struct PendingCopy {
    plan: Arc<Plan>,
    source: Arc<Source>,
    /// The indexes of the places.
    places: Range<usize>,
    /// The offsets that the log is known to have missed, and that this copy restores.
    missed: Option<Range<i64>>,
}

impl PendingCopy {
    pub(super) fn saved_in(log: &Log) -> Option<&Self> {
        let saved = log.state().damage.pending_copy.as_deref()?.downcast_ref();
        debug_assert!(saved.is_some(), "{}: another type was saved", log.name());
        saved
    }

    /// Returns whether the comparison still holds. A compaction replaces the oldest segments first, so it cannot stay unnoticed.
    pub(super) fn can_continue(&self, log: &Log, peers: &[BrokerId]) -> bool {
        let target = self.plan.target_of(self.places.clone());
        peers.contains(&self.source.broker) && log.find_target(&target).is_some()
    }

    /// Begins to write all places if they fit, and otherwise the first one.
    fn begin(mut self, room: Room) -> Result<Step, Ending> {
        let plan = self.plan.clone();
        let room_bytes = room.measure(&plan.dir).map_err(|error| Ending::Failed(error.into()))?;
        let bytes_of = |places: &Range<usize>| {
            let bytes: u64 = self.source.bytes[places.clone()].iter().sum();
            bytes + bytes / INDEX_PARTS
        };

        let is_room_short = room_bytes / 2 < bytes_of(&self.places);
        let choices = [self.places.clone(), self.places.start..self.places.start + 1];
        let Some(written) = choices.into_iter().find(|places| bytes_of(places) < room_bytes) else {
            return Err(Ending::AwaitsRoom(self));
        };

        self.places.start = written.end;
        let target = plan.target_of(written.clone());
        let walk = plan.walk_from(target.offsets.start);
        let segments = NewSegments::new(&plan, written);
        Ok(Step::Writing(Box::new(Writing { rest: self, is_room_short, walk, target, segments })))
    }
}

struct Writing {
    /// The places after those that are being written.
    rest: PendingCopy,
    is_room_short: bool,
    walk: Stretches,
    target: Target,
    segments: NewSegments,
}

impl Writing {
    /// Returns whether all batches are written.
    fn advance(&mut self, answer: PeerAnswer, room: Room) -> Result<bool, Interrupted> {
        // Producers may have taken the room since the copy began.
        let plan = &self.rest.plan;
        if room.measure(&plan.dir)? == 0 {
            return Err(io::Error::from(io::ErrorKind::StorageFull).into());
        }
        self.walk.on_answer(answer)?;

        let verdict = &self.rest.source.verdict;
        while self.walk.cursor < self.target.offsets.end {
            let Some(stretch) = self.walk.next()? else { return Ok(false) };
            let is_known = stretch.content.peer.is_known();
            if !is_known
                && !verdict.unknown_to_peer.iter().any(|unknown| overlap(unknown, &stretch.offsets))
            {
                // The replica has found new damage, so the verdict no longer holds.
                return Err(Interrupted::ByPeer);
            }

            if !is_known && !stretch.content.own.is_known() {
                self.segments.push_hole(stretch.offsets)?;
            } else if let Some(batch) = choice::choose(&stretch, verdict, &plan.rules)? {
                self.segments.push(&batch)?;
            }
        }
        Ok(true)
    }

    fn finish(mut self) -> io::Result<NewLog> {
        let replacement = Replacement {
            target: self.target,
            segments: Ok(self.segments.finish()?),
            sources: [self.rest.source.broker].into(),
            unsupplied: Vec::new(),
            state: RepairState::Pending,
            accepted: Vec::new(),
            earlier_epochs: Vec::new(),
            is_room_short: self.is_room_short,
        };
        Ok(NewLog { replacement, rest: self.rest, epochs: self.segments.epochs.clone() })
    }
}

enum Step {
    Comparing(Box<Comparing>),
    Writing(Box<Writing>),
    Ended(Ending),
}

pub(super) struct LogCopy {
    plan: Arc<Plan>,
    room: Room,
    step: Step,
    /// The replicas that are not compared yet.
    peers: VecDeque<BrokerId>,
    best: Option<Source>,
    /// A replica that was of no use may be whole later.
    is_peer_awaited: bool,
}

impl LogCopy {
    pub(super) fn new(log: &Log, peers: &[BrokerId], room: Room, now_ms: i64) -> Self {
        let pending = PendingCopy::saved_in(log);
        let mut copy = Self {
            plan: pending.map_or_else(|| Arc::new(Plan::new(log, now_ms)), |one| one.plan.clone()),
            room,
            step: Step::Ended(Ending::AwaitsPeer),
            peers: VecDeque::new(),
            best: None,
            is_peer_awaited: false,
        };

        if let Some(pending) = pending {
            copy.step = pending.clone().begin(room).unwrap_or_else(Step::Ended);
        } else {
            copy.peers.extend(peers);
            copy.step = copy.next_step();
        }
        copy
    }

    /// Returns whether this attempt has the room that the last one lacked. Before its comparison, it knows only the sizes of
    /// this log's segments.
    pub(super) fn has_found_room(&self, log: &Log) -> bool {
        if !matches!(self.step, Step::Comparing(_)) {
            return matches!(self.step, Step::Writing(_));
        }
        if log.state().damage.missed.obstacle != Some(RepairState::WaitsForRoom) {
            return false;
        }
        let largest = log.state().segments.iter().map(|segment| segment.size()).max();
        self.room.measure(&self.plan.dir).is_ok_and(|bytes| bytes > largest.unwrap_or(0))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.plan.bytes
    }

    pub(super) fn question(&self) -> Option<(BrokerId, Range<i64>)> {
        match &self.step {
            Step::Comparing(step) => Some((step.broker, step.walk.fetch_offset..i64::MAX)),
            Step::Writing(step) => {
                Some((step.rest.source.broker, step.walk.fetch_offset..i64::MAX))
            }
            Step::Ended(_) => None,
        }
    }

    pub(super) fn on_answer(&mut self, answer: PeerAnswer) {
        let is_complete = match &mut self.step {
            Step::Comparing(step) => step.advance(answer, &self.plan),
            Step::Writing(step) => step.advance(answer, self.room),
            Step::Ended(_) => return,
        };

        let step = std::mem::replace(&mut self.step, Step::Ended(Ending::AwaitsPeer));
        self.step = match (step, is_complete) {
            (step @ Step::Ended(_), _) | (step, Ok(false)) => step,
            (_, Err(Interrupted::Failed(error))) => Step::Ended(Ending::Failed(error)),
            (_, Err(Interrupted::ByPeer)) => {
                self.is_peer_awaited = true;
                self.next_step()
            }
            (Step::Comparing(step), Ok(true)) => {
                self.consider(Source {
                    broker: step.broker,
                    verdict: step.comparison.finish(),
                    bytes: step.bytes,
                });
                self.next_step()
            }
            (Step::Writing(step), Ok(true)) => Step::Ended(match step.finish() {
                Ok(new_log) => Ending::Written(Box::new(new_log)),
                Err(error) => Ending::Failed(error.into()),
            }),
        };
    }

    fn consider(&mut self, source: Source) {
        self.is_peer_awaited |= source.verdict.is_peer_behind;

        let is_useful = source.verdict.filled > 0
            || self.plan.holes.is_empty()
            || self.plan.rules.missed.is_some();
        if is_useful && self.best.as_ref().is_none_or(|best| best.rank() < source.rank()) {
            self.best = Some(source);
        }
    }

    fn next_step(&mut self) -> Step {
        let is_decided = self
            .best
            .as_ref()
            .is_some_and(|best| best.verdict.is_peer_whole() && best.verdict.has_same_values());
        let next_peer = if is_decided { None } else { self.peers.pop_front() };
        if let Some(broker) = next_peer {
            return Step::Comparing(Box::new(Comparing {
                broker,
                walk: self.plan.walk_from(0),
                comparison: Comparison::new(self.plan.rules.clone()),
                bytes: vec![0; self.plan.places.len()],
                is_first_walk: true,
                last_needed: None,
            }));
        }

        // A result that may bring back a deleted key is the last resort.
        match self.best.take().filter(|best| !(best.verdict.is_uncertain && self.is_peer_awaited)) {
            Some(source) => self.begin_writing(source).unwrap_or_else(Step::Ended),
            None if self.is_peer_awaited => Step::Ended(Ending::AwaitsPeer),
            None => Step::Ended(Ending::NoSource),
        }
    }

    fn begin_writing(&self, source: Source) -> Result<Step, Ending> {
        let plan = &self.plan;
        let verdict = &source.verdict;
        let is_needed = verdict.filled > 0 || (verdict.is_outdated && plan.rules.missed.is_some());
        let first_different =
            verdict.different.as_ref().map_or(i64::MAX, |different| different.start);
        if !is_needed || verdict.complete_from <= first_different {
            return Err(Ending::Unchanged(Box::new(source)));
        }

        let replaced = plan.place_of(first_different)..plan.place_of(verdict.complete_from - 1) + 1;
        if replaced.end == plan.places.len() {
            return Err(Ending::NeedsRoll);
        }

        let missed = plan.rules.missed.clone();
        let pending =
            PendingCopy { plan: plan.clone(), source: Arc::new(source), places: replaced, missed };
        pending.begin(self.room)
    }

    pub(super) fn finish(self) -> Copied {
        let ending = match self.step {
            Step::Ended(ending) => ending,
            Step::Comparing(_) | Step::Writing(_) => Ending::AwaitsPeer,
        };
        Copied { plan: self.plan, ending }
    }
}
