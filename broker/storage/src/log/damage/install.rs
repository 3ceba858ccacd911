//! Takes the new segments of a repair into the log, on its owner's thread.

use std::collections::BTreeSet;
use std::ops::Range;

use broker_common::ids::BrokerId;
use broker_common::log_files::{EpochEntry, Flaw};
use broker_common::set_aside::{Cause, Note};

use super::pieces::RebuildError;
use super::repair::RepairOutcome;
use super::{DamagedRange, RepairState, describe_offsets, describe_ranges, overlap};
use crate::log::error::LogError;
use crate::log::file;
use crate::log::partition_log::Log;
use crate::log::segment::Segment;
use crate::log::segments::Lineage;
use crate::log::set_aside::Prepared;

/// The part of a log that a repair concerns, as its owner recognizes it later.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) lineage: Lineage,
    /// The serial numbers of the segments that are replaced. There are none if the repair only fills a gap.
    pub(super) replaces: Vec<u64>,
    /// The offsets that the new segments may cover.
    pub(super) offsets: Range<i64>,
    /// The damaged offsets among them.
    pub(super) damaged: Vec<Range<i64>>,
}

/// The result of a splice or of a copy.
#[derive(Debug)]
pub(super) struct Replacement {
    pub(super) target: Target,
    /// The new segments, on stable storage under temporary names. There are none if no replica had anything to add.
    pub(super) segments: Result<Vec<Segment>, RebuildError>,
    pub(super) sources: BTreeSet<BrokerId>,
    /// The offsets that no replica has supplied, and their state.
    pub(super) unsupplied: Vec<Range<i64>>,
    pub(super) state: RepairState,
    pub(super) accepted: Vec<Range<i64>>,
    /// The leader epochs that begin earlier than the log has recorded, as a splice has found.
    pub(super) earlier_epochs: Vec<EpochEntry>,
    /// The next repair would need the space of the replaced files.
    pub(super) is_room_short: bool,
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if let Ok(segments) = &mut self.segments {
            segments.drain(..).for_each(Segment::discard);
        }
    }
}

/// Returns the parts of `ranges` that lie in none of `others`. Both are in the order of their offsets.
pub(super) fn without(ranges: &[Range<i64>], others: &[Range<i64>]) -> Vec<Range<i64>> {
    let mut rest = Vec::new();
    for range in ranges {
        let mut start = range.start;
        for other in others.iter().filter(|other| overlap(other, range)) {
            rest.push(start..other.start);
            start = start.max(other.end);
        }
        rest.push(start..range.end);
    }
    rest.retain(|range| !range.is_empty());
    rest
}

impl Replacement {
    /// Names the damaged offsets of this repair, or its segment if no record was damaged.
    pub(super) fn describe_offsets(&self) -> String {
        let damaged = without(&self.target.damaged, &self.unsupplied);
        if damaged.is_empty() {
            return format!("the segment with the {}", describe_offsets(&self.target.offsets));
        }
        describe_ranges(&damaged)
    }
}

impl Log {
    /// Ends a splice or a copy. One whose part of the log has changed meanwhile is dropped.
    pub(super) fn finish_replacement(
        &mut self,
        mut repaired: Replacement,
        now_ms: i64,
    ) -> Result<RepairOutcome, LogError> {
        let Some(replaced) = self.find_target(&repaired.target) else {
            return Ok(RepairOutcome::Changed);
        };

        let stalled = RepairOutcome::Stalled { next_offset: repaired.target.offsets.end };
        match std::mem::replace(&mut repaired.segments, Ok(Vec::new())) {
            Ok(segments) if segments.is_empty() => {
                let has_given_up =
                    self.record_unsupplied(&repaired.unsupplied, repaired.state, now_ms)?;
                Ok(if has_given_up { RepairOutcome::Changed } else { stalled })
            }
            Ok(segments) => self.install(replaced, segments, &repaired, now_ms),
            Err(error) => {
                if let Some(state) = self.on_repair_failed(error) {
                    self.record_unsupplied(&repaired.target.damaged, state, now_ms)?;
                }
                Ok(stalled)
            }
        }
    }

    /// Returns the state of the offsets whose repair has failed, or `None` if an inspection comes first.
    pub(super) fn on_repair_failed(&mut self, error: RebuildError) -> Option<RepairState> {
        match error {
            RebuildError::FurtherDamage(base) => {
                self.suspect_offset(base);
                None
            }
            RebuildError::Io(error) if file::is_full(&error) => Some(RepairState::WaitsForRoom),
            RebuildError::Io(error) => {
                tracing::warn!("[{}] A repair has failed, and is retried: {error}", self.name);
                Some(RepairState::Failed)
            }
        }
    }

    /// Returns the indexes of the segments that a repair replaces, if the log is still as the repair has found it.
    pub(super) fn find_target(&self, target: &Target) -> Option<Range<usize>> {
        if target.lineage != self.segments.lineage() {
            return None;
        }

        let index_of = |offset| self.segments.partition_point(|one| one.base_offset < offset);
        let replaced = index_of(target.offsets.start)..index_of(target.offsets.end);
        let serials = self.segments.range(replaced.clone()).map(|segment| segment.serial);
        let is_same = serials.eq(target.replaces.iter().copied())
            && self.segments.get(replaced.end)?.base_offset == target.offsets.end;

        // A repair must not bring back records that were deleted while it ran.
        let is_before_first_segment = target.offsets.start < self.segments[0].base_offset;
        let is_deleted = is_before_first_segment && self.start.lost().is_none();
        (is_same && !is_deleted).then_some(replaced)
    }

    /// Premise: the new segments have every intact record of those that they replace, unless it is superseded, deleted or aborted.
    fn install(
        &mut self,
        replaced: Range<usize>,
        segments: Vec<Segment>,
        repaired: &Replacement,
        now_ms: i64,
    ) -> Result<RepairOutcome, LogError> {
        let base = segments[0].base_offset;
        let installed = replaced.start..replaced.start + segments.len();
        debug_assert!(repaired.target.offsets.contains(&base), "{}: {repaired:?}", self.name);

        let holes = segments.iter().flat_map(|segment| segment.damage().holes());
        let mut missing: Vec<_> = holes.map(|hole| hole.range.offsets.clone()).collect();
        let is_complete = repaired.accepted.is_empty() && missing.is_empty();
        missing.insert(0, repaired.target.offsets.start..base);

        // Without these entries, the next inspection would take the epochs of the new batches for damage.
        if !repaired.earlier_epochs.is_empty() {
            self.adopt_epochs(&repaired.earlier_epochs)?;
        }

        // After a crash, the files of an unfinished compaction would make the start discard the new segments.
        crate::log::remove_unfinished(&self.dir);

        // Files with records that remain missing are kept as committed ones are. Any others give way on a short disk.
        let Range { start, end } = repaired.target.offsets;
        let note = Note {
            first_offset: start,
            end_offset: end,
            high_watermark: if is_complete { start } else { end },
            time_ms: now_ms,
            cause: Cause::Repair,
        };
        let frees_files = is_complete && repaired.is_room_short;
        let aside =
            if frees_files { None } else { self.prepare_whole_segments(replaced.clone(), note) };

        let swapped =
            self.segments.replace(replaced, segments, aside.as_ref(), &mut self.producers);
        self.poison_on_error(swapped)?;
        let synced = file::sync_dir(&self.dir);
        self.poison_on_error(synced)?;
        if frees_files {
            self.segments.free_space();
        }

        match installed.start.checked_sub(1) {
            Some(previous) => self.segments[previous].shorten_gap(base, self.start.own()),
            None => self.start.on_prefix_repaired(base),
        }
        self.segments.range_mut(installed).for_each(Segment::update_marker);
        self.assert_layout();

        self.report_repair(repaired, &missing, aside.as_ref());
        self.record_unsupplied(&repaired.unsupplied, repaired.state, now_ms)?;
        if !self.has_damaged_files() {
            self.damage.inherited_gaps = None;
        }

        let has_healed = repaired.accepted.is_empty() || !repaired.sources.is_empty();
        Ok(if has_healed { RepairOutcome::Healed } else { RepairOutcome::Changed })
    }

    fn report_repair(
        &self,
        repaired: &Replacement,
        missing: &[Range<i64>],
        aside: Option<&Prepared>,
    ) {
        let name = &self.name;
        let restored = without(&without(&repaired.target.damaged, missing), &repaired.accepted);
        let sources: Vec<String> = repaired.sources.iter().map(ToString::to_string).collect();
        let mut sentence = if restored.is_empty() {
            let offsets = describe_offsets(&repaired.target.offsets);
            format!("The broker has written the {offsets} of {name} again.")
        } else {
            format!(
                "This replica of {name} is repaired: it has fetched the {} from broker {}.",
                describe_ranges(&restored),
                sources.join(" and ")
            )
        };

        if let Some(aside) = aside {
            sentence += &format!(" The former files are set aside in {}.", aside.dir().display());
        }

        self.report_progress(&sentence);
    }

    /// Records and reports the state of the offsets that a repair has not got. Returns whether the log has given up its start.
    pub(super) fn record_unsupplied(
        &mut self,
        unsupplied: &[Range<i64>],
        state: RepairState,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        let mut changed = Vec::new();
        for range in self.ranges_mut() {
            let is_concerned = unsupplied.iter().any(|one| overlap(one, &range.offsets));
            if is_concerned && range.state != state && range.state != RepairState::Accepted {
                range.state = state;
                changed.push(range.offsets.clone());
            }
        }

        let has_given_up = self.give_up_removed_start(now_ms)?;
        changed.retain(|offsets| offsets.end > self.first_offset());
        if !changed.is_empty() {
            self.report_unsupplied(&describe_ranges(&changed), state);
        }
        Ok(has_given_up)
    }

    /// Lets the log start after its oldest segments, if their files are gone and no replica has them. People remove those files to
    /// make room, also while the broker runs. Returns whether the start has risen.
    fn give_up_removed_start(&mut self, now_ms: i64) -> Result<bool, LogError> {
        let first_offset = self.first_offset();
        let is_given_up =
            |range: &DamagedRange| matches!(range.state, RepairState::Lost | RepairState::Accepted);
        if self.start.lost().is_some_and(|lost| !is_given_up(lost)) {
            return Ok(false);
        }
        self.give_up_lost_start()?;

        // Premise: the file has no byte left, and each other replica has answered that it has none of its offsets.
        let is_gone = |index: &usize| {
            let segment = &self.segments[*index];
            let [hole] = segment.damage().holes() else { return false };
            let is_whole_file = hole.range.flaw == Flaw::Missing
                && hole.bytes == (0..segment.size())
                && hole.range.offsets.end == self.end_of_segment(*index);
            is_whole_file
                && hole.range.state == RepairState::Lost
                && hole.range.offsets.end <= self.high_watermark
        };
        let count = (0..self.segments.active_index()).take_while(is_gone).count();
        if count > 0 {
            self.report_lost_start(&(self.log_start()..self.segments[count].base_offset));
            self.delete_first(count, now_ms, "the loss of its file")?;
        }
        Ok(self.first_offset() > first_offset)
    }

    fn report_unsupplied(&self, offsets: &str, state: RepairState) {
        let name = &self.name;
        match state {
            RepairState::Lost => {
                let sentence = format!(
                    "No replica of {name} has an intact copy of the {offsets}. Consumers get an error there, and all other \
                     records stay readable. kafka-log-dirs.sh --accept-loss gives these offsets up."
                );
                tracing::error!("{sentence}");
                self.record_damage_event(&sentence);
            }
            RepairState::WaitsForReplica => self.report_damage(&format!(
                "The repair of the {offsets} of {name} waits for a replica that does not answer. Consumers wait there too."
            )),
            RepairState::WaitsForRoom => self.report_damage(&format!(
                "The repair of the {offsets} of {name} waits for free space in {}.",
                self.dir.display()
            )),
            RepairState::Failed => self.report_damage(&format!(
                "The broker cannot write the repair of the {offsets} of {name}. Consumers wait there, unless another replica leads."
            )),
            RepairState::Pending | RepairState::Accepted => {}
        }
    }
}

#[cfg(test)]
#[allow(clippy::single_range_in_vec_init, reason = "lists of ranges")]
mod tests {
    use super::without;

    #[test]
    fn ranges_lose_the_parts_that_others_cover() {
        assert_eq!(without(&[0..10, 20..30], &[2..4, 8..22]), [0..2, 4..8, 22..30]);
        assert!(without(&[5..6], &[0..10]).is_empty());
    }
}
