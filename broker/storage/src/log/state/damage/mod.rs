//! The known damage of a log. `log/jobs/repair/mod.rs` describes the way from a flaw to its repair.

pub(in crate::log) mod findings;
mod missed;
mod stale;

use std::any::Any;
use std::ops::Range;

use broker_common::log_files::Flaw;
use broker_common::set_aside::partition_of;
use proto_status::history::{self, Event, Kind, Partitions};

use super::LogState;
use crate::log::files::markers::Marker;
use crate::log::files::missing::{DamagedRange, RepairState, describe_offsets, overlap};
use crate::log::segment::batches::shows_compaction;
use crate::log::segment::{DamageEvent, Hole, Segment};
use missed::Missed;
use stale::StaleDerivedState;

/// All known damage of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamageReport {
    pub ranges: Vec<DamagedRange>,
    /// Whether a segment waits for its inspection, or has to be written again although none of its records is missing.
    pub has_open_work: bool,
    /// Whether all of that work is a copy of the log that waits for room or has failed.
    pub is_copy_stalled: bool,
}

/// The state of a log that concerns damage, apart from that of its segments.
#[derive(Debug, Default)]
pub(in crate::log) struct LogDamage {
    /// Set when there is new work, until the log's owner has noticed it.
    pub(in crate::log) has_new_work: bool,
    pub(in crate::log) unread: StaleDerivedState,
    pub(in crate::log) missed: Missed,
    pub(in crate::log) copy_count: u32,
    /// A copy that waits for room, or replaces one segment at a time.
    pub(in crate::log) pending_copy: Option<SavedCopy>,
    /// Gaps between segments that the scrub has found. Only another replica can show whether compaction has left them.
    pub(in crate::log) unconfirmed_gaps: Vec<Range<i64>>,
    /// The scrub has reached the end of the log, and has found such gaps.
    pub(in crate::log) are_gaps_due: bool,
    /// The span of the gaps that this log has taken over from its leader. They say nothing about its own disk.
    pub(in crate::log) inherited_gaps: Option<Range<i64>>,
    /// The number of calls of `Log::age_checks`.
    pub(in crate::log) ticks: u64,
    /// The log's end at the last two of these calls, the older one first.
    pub(in crate::log) ends_at_ticks: [i64; 2],
}

impl LogDamage {
    /// Takes what an earlier run has stored.
    pub(in crate::log) fn new(markers: &[Marker]) -> Self {
        let unread = StaleDerivedState::new(markers);
        Self { unread, missed: Missed::new(markers), ..Self::default() }
    }

    /// The log has lost all its segments, and continues at `log_end`.
    pub(in crate::log) fn on_emptied(&mut self, log_end: i64) {
        let unread = std::mem::take(&mut self.unread);
        let missed = std::mem::take(&mut self.missed);
        *self = Self { ends_at_ticks: [log_end; 2], unread, missed, ..Self::default() };
    }
}

impl LogState {
    /// Returns whether any part of the log is damaged or suspect, or waits for a check.
    pub(crate) fn has_damage(&self) -> bool {
        self.has_damaged_files() || self.waits_for_check() || self.damage.missed.offsets().is_some()
    }

    /// Returns whether state has to be derived again, or the log can be compared with another replica.
    pub(super) fn waits_for_check(&self) -> bool {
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
    pub(in crate::log) fn expects_repair(&self) -> bool {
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

    pub(in crate::log) fn has_damaged_files(&self) -> bool {
        self.start.lost().is_some()
            || self.segments.iter().any(|segment| segment.damage().is_present())
    }

    pub(crate) fn damage_report(&self) -> DamageReport {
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
        report.has_open_work |= self.waits_for_check() && report.ranges.is_empty();
        if needs_copy && report.ranges.is_empty() {
            report.is_copy_stalled = !report.has_open_work && !self.damage.missed.is_resumed;
            report.has_open_work = true;
        }
        report
    }

    /// Returns the part of a segment's range that no deletion has removed, if there is one.
    pub(super) fn visible_part(&self, range: &DamagedRange) -> Option<DamagedRange> {
        let offsets = range.offsets.start.max(self.log_start())..range.offsets.end;
        (!offsets.is_empty()).then(|| DamagedRange { offsets, ..range.clone() })
    }

    pub(in crate::log) fn suspect(&mut self, index: usize) {
        self.damage.has_new_work |= !self.segments[index].damage().is_suspect();
        self.segments[index].note(DamageEvent::Suspected);
        self.segments[index].checked = Vec::new();
    }

    /// Returns the offset at which the next segment begins, or the log's end.
    pub(in crate::log) fn end_of_segment(&self, index: usize) -> i64 {
        self.segments.get(index + 1).map_or(self.log_end, |next| next.base_offset)
    }

    /// Returns whether compaction may have removed this offset, as far as settings and checkpoints show.
    pub(crate) fn may_be_compacted(&self, offset: i64) -> bool {
        self.config.compact
            || self.config.unknown.is_some()
            || self.cleaned_to.is_some_and(|to| offset < to)
    }

    /// Returns whether the cleaner or a fetch has recorded that compaction has passed this offset.
    pub(in crate::log) fn is_gap_recorded(&self, offset: i64) -> bool {
        self.cleaned_to.is_some_and(|to| offset < to)
            || self.damage.missed.offsets().is_some_and(|missed| missed.contains(&offset))
    }

    /// Returns whether a segment may end at `end_offset`, before the next one begins.
    ///
    /// Apache's cleaner and its followers leave such gaps. This broker leaves none, and notes that on each segment.
    pub(in crate::log) fn is_gap_expected(&self, index: usize, end_offset: i64) -> bool {
        self.may_end_early(&self.segments[index], end_offset..self.end_of_segment(index))
    }

    /// Returns whether damage explains that a segment ends before these offsets, also if no inspection has read it yet.
    pub(in crate::log) fn is_end_lost(
        &self,
        segment: &Segment,
        gap: Range<i64>,
    ) -> std::io::Result<bool> {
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

    pub(super) fn may_end_early(&self, segment: &Segment, gap: Range<i64>) -> bool {
        if gap.end <= self.log_start() {
            return true;
        }
        let is_compacted = self.may_be_compacted(gap.start) || segment.damage().shows_compaction();
        is_compacted && !segment.damage().is_gap_lost() && !segment.has_end_note()
    }

    /// Logs a sentence about damage as a warning, and adds it to the history.
    pub(in crate::log) fn report_damage(&self, sentence: &str) {
        tracing::warn!("{sentence}");
        self.record_damage_event(sentence);
    }

    pub(in crate::log) fn report_progress(&self, sentence: &str) {
        tracing::info!("{sentence}");
        self.record_damage_event(sentence);
    }

    pub(in crate::log) fn record_damage_event(&self, sentence: &str) {
        let mut partitions = Partitions::default();
        if let Some(one) = partition_of(&self.name) {
            partitions.add(&one.topic, one.partition);
        }
        history::record(Event::new(Kind::Damage, sentence).with_partitions(partitions));
    }

    /// Returns all damaged ranges, for a change of their states.
    pub(in crate::log) fn ranges_mut(&mut self) -> impl Iterator<Item = &mut DamagedRange> {
        let holes = self.segments.range_mut(..).flat_map(Segment::damaged_ranges_mut);
        self.start.lost_mut().into_iter().chain(holes)
    }

    /// Records the offsets after a segment that a follower has skipped with its leader.
    pub(in crate::log) fn add_gap(&mut self, index: usize, offsets: Range<i64>) {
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

    pub(in crate::log) fn may_pass_end(&self, index: usize, end_offset: i64) -> bool {
        end_offset == self.end_of_segment(index) || self.is_gap_expected(index, end_offset)
    }

    pub(in crate::log) fn report_lost_start(&self, offsets: &Range<i64>) {
        self.report_damage(&format!(
            "No other replica of {} has the {}, whose segment files are gone. The log starts at offset {}.",
            self.name,
            describe_offsets(offsets),
            offsets.end
        ));
    }
}

/// The progress of a copy between two repairs. The log only keeps it, and drops it when it is outdated.
pub(in crate::log) type SavedCopy = Box<dyn Any + Send + Sync>;
