//! Ends a splice or a copy on the thread of the log's owner: sets the damaged files aside, and gives the log the new segments.

use std::collections::BTreeSet;
use std::ops::Range;

use broker_common::ids::BrokerId;
use broker_common::log_files::EpochEntry;
use broker_common::set_aside::{Cause, Note};

use super::RepairOutcome;
use super::pieces::RebuildError;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::missing::{RepairState, describe_offsets, describe_ranges, overlap};
use crate::log::jobs::cleaner::clean::remove_unfinished;
use crate::log::jobs::set_aside::prepare_whole_segments;
use crate::log::partition_log::Log;
use crate::log::partition_log::install::Target;
use crate::log::segment::Segment;
use crate::log::state::cut::Prepared;

/// The result of a splice or of a copy.
#[derive(Debug)]
pub(super) struct Replacement {
    pub(super) target: Target,
    /// The new segments, on stable storage under temporary names. There are none if no replica had anything to add.
    pub(in crate::log) segments: Result<Vec<Segment>, RebuildError>,
    pub(super) sources: BTreeSet<BrokerId>,
    /// The offsets that no replica has supplied, and their state.
    pub(super) unsupplied: Vec<Range<i64>>,
    pub(in crate::log) state: RepairState,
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

/// Ends a splice or a copy. One whose part of the log has changed meanwhile is dropped.
pub(super) fn finish_replacement(
    log: &mut Log,
    mut repaired: Replacement,
    now_ms: i64,
) -> Result<RepairOutcome, LogError> {
    let Some(replaced) = log.find_target(&repaired.target) else {
        return Ok(RepairOutcome::Changed);
    };

    let stalled = RepairOutcome::Stalled { next_offset: repaired.target.offsets.end };
    match std::mem::replace(&mut repaired.segments, Ok(Vec::new())) {
        Ok(segments) if segments.is_empty() => {
            let has_given_up =
                log.record_unsupplied(&repaired.unsupplied, repaired.state, now_ms)?;
            Ok(if has_given_up { RepairOutcome::Changed } else { stalled })
        }
        Ok(segments) => install(log, replaced, segments, &repaired, now_ms),
        Err(error) => {
            if let Some(state) = on_repair_failed(log, error) {
                log.record_unsupplied(&repaired.target.damaged, state, now_ms)?;
            }
            Ok(stalled)
        }
    }
}

/// Returns the state of the offsets whose repair has failed, or `None` if an inspection comes first.
pub(super) fn on_repair_failed(log: &mut Log, error: RebuildError) -> Option<RepairState> {
    match error {
        RebuildError::FurtherDamage(base) => {
            log.suspect_offset(base);
            None
        }
        RebuildError::Io(error) if file::is_full(&error) => Some(RepairState::WaitsForRoom),
        RebuildError::Io(error) => {
            tracing::warn!("[{}] A repair has failed, and is retried: {error}", log.name());
            Some(RepairState::Failed)
        }
    }
}

/// Premise: the new segments have every intact record of those that they replace, unless it is superseded, deleted or aborted.
fn install(
    log: &mut Log,
    replaced: Range<usize>,
    segments: Vec<Segment>,
    repaired: &Replacement,
    now_ms: i64,
) -> Result<RepairOutcome, LogError> {
    let base = segments[0].base_offset;

    let holes = segments.iter().flat_map(|segment| segment.damage().holes());
    let mut missing: Vec<_> = holes.map(|hole| hole.range.offsets.clone()).collect();
    let is_complete = repaired.accepted.is_empty() && missing.is_empty();
    missing.insert(0, repaired.target.offsets.start..base);

    // Without these entries, the next inspection would take the epochs of the new batches for damage.
    if !repaired.earlier_epochs.is_empty() {
        log.adopt_epochs(&repaired.earlier_epochs)?;
    }

    // After a crash, the files of an unfinished compaction would make the start discard the new segments.
    remove_unfinished(log.dir());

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
        if frees_files { None } else { prepare_whole_segments(log, replaced.clone(), note) };

    log.install_repaired(&repaired.target, replaced, segments, aside.as_ref(), frees_files)?;

    report_repair(log, repaired, &missing, aside.as_ref());
    log.record_unsupplied(&repaired.unsupplied, repaired.state, now_ms)?;
    log.forget_filled_gaps();

    let has_healed = repaired.accepted.is_empty() || !repaired.sources.is_empty();
    Ok(if has_healed { RepairOutcome::Healed } else { RepairOutcome::Changed })
}

fn report_repair(
    log: &Log,
    repaired: &Replacement,
    missing: &[Range<i64>],
    aside: Option<&Prepared>,
) {
    let name = log.name();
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

    log.state().report_progress(&sentence);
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
