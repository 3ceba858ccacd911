//! The parts of a log that are damaged or missing, and their repair.
//!
//! **A log either has every record between its start and its end, or it knows which it is missing.** It never serves a batch
//! that is not intact, and never lets a reader pass missing offsets in silence.
//!
//! 1. A start, a read or a compaction meets a flaw, and marks the segment as *suspect*. That is cheap, and stops no other read.
//! 2. Another thread inspects the whole segment (`inspection.rs`). The scrubber does the same for segments without a suspicion.
//! 3. The log records the findings as *holes*. A read in a hole fails, and a read after it begins where it ends (`checked_read.rs`).
//! 4. A repair fetches from the other replicas (`repair.rs`). It copies a compacted log again (`copy/`). The replicas of any
//!    other log have identical bytes, so it splices their batches into the holes (`splice.rs`).
//! 5. The log swaps the new segments in as it does after a compaction, and sets the damaged files aside (`install.rs`).
//! 6. Wrong indexes, and state that damage has misled (`stale.rs`), are derived from the batches again (`derivation.rs`).
//!
//! An older copy of a compacted log may have missed deletions (`missed.rs`), and is copied again too.
//!
//! Holes are not stored, because the files themselves show them. An empty file names each segment that has some, so that the
//! next start inspects it again.
//!
//! # Decisions
//!
//! - A follower passes a hole that its leader cannot repair now, and records it as its own. So old damage never keeps it out of
//!   the ISR.
//! - A leader that cannot serve an offset asks the ISR for it, and hands over to a replica that can. That does not depend on the
//!   repair.
//! - An accepted loss becomes empty batches. The files then have no gap, and Java's followers can copy them.
//! - Rejected: patching the damaged file in place. A crash would leave it half written, and the bad sector would stay in use.

mod checked_read;
mod copy;
mod derivation;
mod findings;
mod indexes;
mod inspection;
mod install;
mod missed;
mod pieces;
mod rebuild;
mod repair;
mod search;
mod splice;
mod stale;
mod writer;

use std::ops::Range;

use broker_common::log_files::{EpochEntry, Flaw};
use broker_common::set_aside::partition_of;
use proto_status::history::{self, Event, Kind, Partitions};

use super::error::LogError;
use super::markers::{self, Marker};
use super::partition_log::Log;
use super::segment::{DamageEvent, Hole, Segment, SegmentDamage};
use missed::Missed;
use stale::StaleDerivedState;

pub(crate) use checked_read::ReadLimits;
pub(super) use checked_read::{CheckedRange, Span};
pub use inspection::{Findings, Inspection};
pub(super) use inspection::{is_thinned, shows_compaction};
pub use repair::{PeerAnswer, PeerRecords, Repair, RepairOutcome, Repaired, Room};
pub(super) use writer::is_filler;

/// The progress of the repair of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairState {
    /// The other replicas have not been asked yet.
    Pending,
    /// A replica that may have the records does not answer.
    WaitsForReplica,
    /// The disk has no room for the repair.
    WaitsForRoom,
    /// The repair could not write its segment, for another reason than a full disk. It is retried.
    Failed,
    /// Every replica has answered, and none has the records.
    Lost,
    /// The operator has given the records up. The next repair removes the range.
    Accepted,
}

/// Offsets that a replica cannot serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedRange {
    pub offsets: Range<i64>,
    pub flaw: Flaw,
    pub state: RepairState,
}

/// All known damage of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamageReport {
    pub ranges: Vec<DamagedRange>,
    /// Whether a segment waits for its inspection, or has to be written again although none of its records is missing.
    pub has_open_work: bool,
}

/// The reason why a read has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRecords {
    /// Empty until the segment is inspected.
    pub offsets: Range<i64>,
    pub state: RepairState,
    /// Set if a follower may continue after the range. It has the leader epochs of the range.
    pub epochs_to_skip: Option<Vec<EpochEntry>>,
}

/// The state of a log that concerns damage, apart from that of its segments.
#[derive(Debug, Default)]
pub(super) struct LogDamage {
    /// Set when there is new work, until the log's owner has noticed it.
    has_new_work: bool,
    unread: StaleDerivedState,
    pub(super) missed: Missed,
    pub(super) copy_count: u32,
    /// A copy that waits for room, or replaces one segment at a time.
    pending_copy: Option<Box<copy::PendingCopy>>,
    /// Gaps between segments that the scrub has found. Only another replica can show whether compaction has left them.
    unconfirmed_gaps: Vec<Range<i64>>,
    /// The scrub has reached the end of the log, and has found such gaps.
    are_gaps_due: bool,
    /// The span of the gaps that this log has taken over from its leader. They say nothing about its own disk.
    inherited_gaps: Option<Range<i64>>,
    /// The number of calls of [`Log::age_checks`].
    ticks: u64,
    /// The log's end at the last two of these calls, the older one first.
    ends_at_ticks: [i64; 2],
}

impl LogDamage {
    /// Takes what an earlier run has stored.
    pub(super) fn new(markers: &[Marker]) -> Self {
        let unread = StaleDerivedState::new(markers);
        Self { unread, missed: Missed::new(markers), ..Self::default() }
    }

    /// The log has lost all its segments, and continues at `log_end`.
    pub(super) fn on_emptied(&mut self, log_end: i64) {
        let unread = std::mem::take(&mut self.unread);
        let missed = std::mem::take(&mut self.missed);
        *self = Self { ends_at_ticks: [log_end; 2], unread, missed, ..Self::default() };
    }
}

fn overlap(a: &Range<i64>, b: &Range<i64>) -> bool {
    a.start < b.end && b.start < a.end
}

/// Returns the smallest range that has the offsets of both.
fn span_of(known: Option<Range<i64>>, more: &Range<i64>) -> Range<i64> {
    known.map_or(more.clone(), |known| known.start.min(more.start)..known.end.max(more.end))
}

/// Returns `offsets 5 to 9` or `offset 5`.
pub fn describe_offsets(offsets: &Range<i64>) -> String {
    if offsets.end - offsets.start == 1 {
        return format!("offset {}", offsets.start);
    }
    format!("offsets {} to {}", offsets.start, offsets.end - 1)
}

/// Returns the first few of these ranges as text.
fn describe_ranges(ranges: &[Range<i64>]) -> String {
    const MAX_NAMED_RANGES: usize = 5;
    let named: Vec<String> = ranges.iter().take(MAX_NAMED_RANGES).map(describe_offsets).collect();
    match ranges.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more ranges", named.join(", ")),
    }
}

impl Log {
    /// Returns whether any part of the log is damaged or suspect, or waits for a check.
    pub fn has_damage(&self) -> bool {
        self.stops_compaction() || self.damage.missed.offsets().is_some()
    }

    /// Returns whether compaction would hide damage, or disturb a check.
    pub(crate) fn stops_compaction(&self) -> bool {
        self.has_damaged_files() || self.waits_for_check()
    }

    /// Returns whether state has to be derived again, or the log can be compared with another replica.
    pub(crate) fn waits_for_check(&self) -> bool {
        self.damage.unread.offsets().is_some()
            || (self.damage.missed.offsets().is_some() && self.damage.missed.obstacle.is_none())
            || self.damage.are_gaps_due
            || self.segments.iter().any(|segment| segment.damage().needs_aborts())
    }

    /// Returns offsets at which readers may get no records, one for each piece of damage.
    pub(crate) fn unservable_offsets(&self) -> Vec<i64> {
        let mut offsets: Vec<i64> =
            self.damage_report().ranges.iter().map(|range| range.offsets.start).collect();
        for segment in self.segments.iter() {
            if segment.damage().may_fail_reads() {
                offsets.push(segment.base_offset.max(self.log_start()));
            }
        }

        // With holes, this state cannot be derived again, and no better on a replica that has the same holes.
        let is_misled = self.damage.unread.offsets().is_some() && offsets.is_empty();
        if is_misled || self.damage.missed.offsets().is_some() {
            offsets.push(self.log_start());
        }
        offsets
    }

    /// Has the repairs look at this log at once, because its role has changed or its end was cut off.
    pub(crate) fn retry_repairs(&mut self) {
        let log_end = self.log_end;
        self.purged.cut(log_end, &self.dir);
        self.damage.missed.cut(log_end, &self.dir);
        self.damage.missed.obstacle = None;
        self.damage.ends_at_ticks = self.damage.ends_at_ticks.map(|end| end.min(log_end));
        self.damage.has_new_work |= self.has_damage();
    }

    /// Returns whether the log has damage, and a repair may still bring back all records.
    pub(super) fn expects_repair(&self) -> bool {
        let is_lost = |range: &DamagedRange| range.state == RepairState::Lost;
        self.has_damage() && !self.damage_report().ranges.iter().any(is_lost)
    }

    /// Returns whether any of these offsets is missing, or lies in a suspect segment.
    pub(super) fn has_damage_in(&self, offsets: &Range<i64>) -> bool {
        let is_suspect = |index: usize| {
            let segment = &self.segments[index];
            let covered = segment.base_offset..self.end_of_segment(index);
            segment.damage().is_suspect() && overlap(&covered, offsets)
        };
        (0..self.segments.len()).any(is_suspect)
            || self.damage_report().ranges.iter().any(|range| overlap(&range.offsets, offsets))
    }

    fn has_damaged_files(&self) -> bool {
        self.start.lost().is_some()
            || self.segments.iter().any(|segment| segment.damage().is_present())
    }

    /// Returns whether damage has appeared since the last call.
    pub(crate) fn take_damage_news(&mut self) -> bool {
        std::mem::take(&mut self.damage.has_new_work)
    }

    pub fn damage_report(&self) -> DamageReport {
        let mut report = DamageReport::default();
        report.ranges.extend(self.start.lost().cloned());

        for segment in self.segments.iter() {
            let damage = segment.damage();
            let known_ranges = report.ranges.len();
            let visible = damage.holes().iter().filter_map(|hole| self.visible_part(&hole.range));
            report.ranges.extend(visible);

            let has_only_other_work = damage.needs_repair() && report.ranges.len() == known_ranges;
            report.has_open_work |=
                damage.is_suspect() || damage.needs_indexes() || has_only_other_work;
        }

        // A comparison that waits for a replica has found no fault, and that replica may never return.
        let needs_copy =
            self.damage.missed.obstacle.is_some_and(|state| state != RepairState::WaitsForReplica);
        report.has_open_work |= (self.waits_for_check() || needs_copy) && report.ranges.is_empty();
        report
    }

    /// Returns the part of a segment's range that no deletion has removed, if there is one.
    fn visible_part(&self, range: &DamagedRange) -> Option<DamagedRange> {
        let offsets = range.offsets.start.max(self.log_start())..range.offsets.end;
        (!offsets.is_empty()).then(|| DamagedRange { offsets, ..range.clone() })
    }

    /// Has the segment with this offset inspected.
    pub fn suspect_offset(&mut self, offset: i64) {
        if let Some(index) = self.segments.index_of(offset) {
            self.suspect(index);
        }
    }

    pub(super) fn suspect(&mut self, index: usize) {
        self.damage.has_new_work |= !self.segments[index].damage().is_suspect();
        self.segments[index].note(DamageEvent::Suspected);
        self.segments[index].checked = Vec::new();
    }

    /// Returns the offset at which the next segment begins, or the log's end.
    pub(super) fn end_of_segment(&self, index: usize) -> i64 {
        self.segments.get(index + 1).map_or(self.log_end, |next| next.base_offset)
    }

    /// Returns whether compaction may have removed this offset, as far as settings and checkpoints show.
    pub(super) fn may_be_compacted(&self, offset: i64) -> bool {
        self.config.compact
            || self.config.unknown.is_some()
            || self.cleaned_to.is_some_and(|to| offset < to)
    }

    /// Returns whether the cleaner or a fetch has recorded that compaction has passed this offset.
    pub(super) fn is_gap_recorded(&self, offset: i64) -> bool {
        self.cleaned_to.is_some_and(|to| offset < to)
            || self.damage.missed.offsets().is_some_and(|missed| missed.contains(&offset))
    }

    /// Returns whether a segment may end at `end_offset`, before the next one begins.
    ///
    /// Apache's cleaner and its followers leave such gaps. This broker leaves none, and notes that on each segment.
    pub(super) fn is_gap_expected(&self, index: usize, end_offset: i64) -> bool {
        self.may_end_early(&self.segments[index], end_offset..self.end_of_segment(index))
    }

    /// Returns whether damage explains that a segment ends before these offsets, also if no inspection has read it yet.
    pub(super) fn is_end_lost(&self, segment: &Segment, gap: Range<i64>) -> std::io::Result<bool> {
        if gap.is_empty() || self.may_end_early(segment, gap.clone()) {
            return Ok(false);
        }
        if segment.has_end_note() {
            return Ok(true);
        }
        let is_compacted = shows_compaction(&self.dir, segment.base_offset)?
            || shows_compaction(&self.dir, gap.end)?;
        Ok(!is_compacted)
    }

    fn may_end_early(&self, segment: &Segment, gap: Range<i64>) -> bool {
        if gap.end <= self.log_start() {
            return true;
        }
        let is_compacted = self.may_be_compacted(gap.start) || segment.damage().shows_compaction();
        is_compacted && !segment.damage().is_gap_lost() && !segment.has_end_note()
    }

    /// Finds the segments that have to be inspected after a start.
    pub(super) fn find_suspects(&mut self, markers: &[Marker]) -> Result<(), LogError> {
        for marker in markers {
            let Marker::DamagedSegment(base) = *marker else { continue };
            let Ok(index) = self.segments.binary_search_by_key(&base, |one| one.base_offset) else {
                markers::discard(&self.dir, marker.clone());
                continue;
            };
            self.segments[index].note(DamageEvent::MarkerStored);
            self.suspect(index);
        }

        for index in 0..self.segments.active_index() {
            let summarized = self.segments[index].load_summary();
            let end = match summarized {
                None => self.segments[index].find_end()?.map(|end| end.offset),
                known => known,
            };
            self.segments[index].close_handles();
            let next_base = self.end_of_segment(index);
            let fits = end.is_some_and(|end| {
                end == next_base || (end < next_base && self.is_gap_expected(index, end))
            });
            if !fits {
                self.suspect(index);
            }

            let needs_summary = summarized.is_none() && !self.segments[index].damage().is_present();
            if let Some(end) = end.filter(|_| needs_summary) {
                self.segments[index].store_summary(end);
            }
        }

        self.retry_repairs();
        self.damage.ends_at_ticks = [self.log_end; 2];
        Ok(())
    }

    /// Logs a sentence about damage as a warning, and adds it to the history.
    pub(super) fn report_damage(&self, sentence: &str) {
        tracing::warn!("{sentence}");
        self.record_damage_event(sentence);
    }

    fn report_progress(&self, sentence: &str) {
        tracing::info!("{sentence}");
        self.record_damage_event(sentence);
    }

    fn record_damage_event(&self, sentence: &str) {
        let mut partitions = Partitions::default();
        if let Some(one) = partition_of(&self.name) {
            partitions.add(&one.topic, one.partition);
        }
        history::record(Event::new(Kind::Damage, sentence).with_partitions(partitions));
    }

    /// Returns all damaged ranges, for a change of their states.
    fn ranges_mut(&mut self) -> impl Iterator<Item = &mut DamagedRange> {
        let holes = self.segments.range_mut(..).flat_map(Segment::damaged_ranges_mut);
        self.start.lost_mut().into_iter().chain(holes)
    }

    /// Gives up the ranges that no replica has supplied, and returns them.
    pub fn accept_loss(&mut self) -> Vec<Range<i64>> {
        let mut accepted = Vec::new();
        for range in self.ranges_mut() {
            if matches!(range.state, RepairState::Lost | RepairState::WaitsForReplica) {
                range.state = RepairState::Accepted;
                accepted.push(range.offsets.clone());
            }
        }

        if !accepted.is_empty() {
            self.damage.has_new_work = true;
            self.report_damage(&format!(
                "The operator has accepted the loss of the {} of {}. Consumers continue after them.",
                describe_ranges(&accepted),
                self.name
            ));
        }
        accepted
    }

    /// Fails if the markers of aborted transactions may be missing from the index of this segment. A reader of committed
    /// records would get the earlier batches of those transactions.
    pub(super) fn check_markers_known(
        &self,
        index: usize,
        read_offset: i64,
    ) -> Result<(), LogError> {
        let damage = self.segments[index].damage();
        let end_offset = self.end_of_segment(index);
        let hides_markers = |range: &DamagedRange| {
            let is_unindexed = damage.is_unindexed(range, end_offset)
                || self.damage.unread.overlaps(&range.offsets);
            is_unindexed && range.offsets.start > read_offset
        };
        if let Some(hole) = damage.holes().iter().find(|hole| hides_markers(&hole.range)) {
            return Err(self.missing_error(&hole.range));
        }

        let is_index_outdated = self.damage.unread.overlaps(&(read_offset..end_offset));
        if damage.is_suspect() || is_index_outdated {
            return Err(self.uninspected_error(read_offset));
        }
        Ok(())
    }

    /// Has the index of aborted transactions derived for a reader. Fails if that has to wait for a repair.
    pub(super) fn request_aborts(
        &mut self,
        index: usize,
        read_offset: i64,
    ) -> Result<(), LogError> {
        self.damage.has_new_work |= !self.segments[index].damage().needs_aborts();
        self.segments[index].note(DamageEvent::AbortsDoubted);
        if self.has_damaged_files() { Err(self.uninspected_error(read_offset)) } else { Ok(()) }
    }

    /// Returns the error for a read that has met damage of unknown extent.
    fn uninspected_error(&self, offset: i64) -> LogError {
        let state = RepairState::Pending;
        self.missing_error(&DamagedRange { offsets: offset..offset, flaw: Flaw::NoBatch, state })
    }

    /// Returns the error for a read in a damaged range.
    pub(super) fn missing_error(&self, range: &DamagedRange) -> LogError {
        // A follower that waited for the repair could not join the ISR, and producers would wait with it. But it must not
        // confirm uncommitted records that it never had.
        let is_stalled = !matches!(range.state, RepairState::Pending | RepairState::Accepted);
        let may_skip = is_stalled && range.offsets.end <= self.high_watermark;
        let epochs_to_skip = may_skip.then(|| self.epochs.entries_for(&range.offsets).to_vec());

        let missing =
            MissingRecords { offsets: range.offsets.clone(), state: range.state, epochs_to_skip };
        LogError::Missing { partition: self.name.clone(), missing: Box::new(missing) }
    }

    /// Records the offsets after a segment that a follower has skipped with its leader.
    pub(super) fn add_gap(&mut self, index: usize, offsets: Range<i64>) {
        self.report_damage(&format!(
            "This replica of {} continues without the {}, which its leader is missing. The broker asks the other replicas for them.",
            self.name,
            describe_offsets(&offsets)
        ));

        let first = self.damage.inherited_gaps.as_ref().map_or(offsets.start, |gaps| gaps.start);
        self.damage.inherited_gaps = Some(first.min(offsets.start)..offsets.end);

        let size = self.segments[index].size();
        let range = DamagedRange { offsets, flaw: Flaw::Missing, state: RepairState::Pending };
        let mut holes = self.segments[index].damage().holes().to_vec();
        holes.push(Hole { range, bytes: size..size });
        self.segments[index].note(DamageEvent::HolesFound(holes));
        self.segments[index].update_marker();
        self.damage.has_new_work = true;
    }
}
