//! Takes the findings of an inspection into the log, on its owner's thread.

use crate::log::files::missing::describe_offsets;
use crate::log::segment::{DamageEvent, Hole, Segment, Signs};
use crate::log::state::LogState;
use crate::log::state::segments::Lineage;

/// The result of an inspection.
#[derive(Debug)]
pub struct Findings {
    pub(in crate::log) serial: u64,
    pub(in crate::log) lineage: Lineage,
    /// The last one may be a lawful gap before the next segment.
    pub(in crate::log) holes: Vec<Hole>,
    /// The file has fewer bytes than the log has written or found.
    pub(in crate::log) is_file_short: bool,
    pub(in crate::log) has_wrong_txn_index: bool,
    pub(in crate::log) signs: Signs,
}

impl LogState {
    /// Records the result of an inspection, and returns the number of new findings. Findings about a segment that has changed
    /// meanwhile are dropped.
    pub(crate) fn apply_findings(&mut self, findings: Findings) -> usize {
        let is_inspected = |segment: &Segment| segment.serial == findings.serial;
        let Some(index) = self.segments.iter().position(is_inspected) else {
            return 0;
        };
        if findings.lineage != self.segments.lineage() {
            return 0;
        }

        let former = self.segments[index].damage().clone();
        self.segments[index].note(DamageEvent::Inspected(findings.signs));

        // Only this run knows the file's former size. The next one would take the gap for the work of a compaction.
        if findings.is_file_short && index + 1 < self.segments.len() {
            self.segments[index].write_end_note();
        }

        let mut holes = findings.holes;
        let is_expected = |hole: &&Hole| {
            let may_be_gap = hole.bytes.is_empty() && !findings.is_file_short;
            may_be_gap && self.is_gap_expected(index, hole.range.offsets.start)
        };
        if let Some(gap) = holes.last().filter(is_expected).map(|hole| hole.range.offsets.clone()) {
            holes.pop();

            // Each start suspects some of these gaps, and must not read the whole log for that.
            let is_scrubbed = !former.is_suspect() && index + 1 < self.segments.len();
            if is_scrubbed
                && gap.end > self.log_start()
                && !self.damage.unconfirmed_gaps.contains(&gap)
            {
                self.damage.unconfirmed_gaps.push(gap);
            }
        }

        let mut count = 0;
        for hole in &mut holes {
            let is_same = |known: &&Hole| known.range.offsets == hole.range.offsets;
            if let Some(known) = former.holes().iter().find(is_same) {
                hole.range.flaw = known.range.flaw;
                hole.range.state = known.range.state;
                continue;
            }
            self.report_hole(index, hole);
            count += 1;
        }

        if findings.signs.has_wrong_epoch && !former.needs_rewrite() {
            self.report_harmless(index, "a batch has a wrong leader epoch", "segment");
            count += 1;
        }
        if let (Some(reason), false) = (findings.signs.wrong_index, former.needs_indexes()) {
            self.report_harmless(index, reason, "index");
            count += 1;
        }
        if findings.has_wrong_txn_index {
            count += usize::from(self.report_wrong_aborts(index));
        }

        self.segments[index].note(DamageEvent::HolesFound(holes));
        self.segments[index].checked = Vec::new();
        self.segments[index].update_marker();
        self.damage.has_new_work |= count > 0;
        count
    }

    fn report_hole(&self, index: usize, hole: &Hole) {
        let name = &self.name;
        let flaw = hole.range.flaw;
        let path = self.segments[index].data_path().display();
        let place = format!("{path}, byte {}", hole.bytes.start);
        let sentence = match self.visible_part(&hole.range) {
            Some(range) => format!(
                "This replica of {name} is missing the {}: {flaw} ({place}). The broker asks the other replicas for them.",
                describe_offsets(&range.offsets)
            ),
            None => format!(
                "This replica of {name} is damaged: {flaw} ({place}). No record is lost, and the broker writes the segment again."
            ),
        };
        self.report_damage(&sentence);
    }

    /// Stops using a wrong index of aborted transactions. Returns whether that finding is new.
    pub(in crate::log) fn report_wrong_aborts(&mut self, index: usize) -> bool {
        let segment = &mut self.segments[index];
        if segment.damage().has_wrong_txn_index() {
            return false;
        }

        segment.note(DamageEvent::AbortsFoundWrong);
        segment.distrust_aborts();
        self.damage.has_new_work = true;
        self.report_harmless(index, "its index of aborted transactions is wrong", "index");
        true
    }

    fn report_harmless(&self, index: usize, reason: &str, rewritten: &str) {
        let base = self.segments[index].base_offset;
        self.report_damage(&format!(
            "Segment {base} of {} is damaged: {reason}. No record is lost, and the broker writes the {rewritten} again.",
            self.name
        ));
    }
}
