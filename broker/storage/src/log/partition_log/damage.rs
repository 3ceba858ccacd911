//! Takes news of damage into a log, and refuses the reads that it concerns.

use std::io;
use std::ops::Range;

use broker_common::ids::BrokerId;
use broker_common::log_files::Flaw;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file::Disk;
use crate::log::files::missing::{DamagedRange, MissingRecords, RepairState, describe_ranges};
use crate::log::segment::DamageEvent;
use crate::log::segment::txn_index::Aborts;
use crate::log::state::damage::DamageReport;
use crate::log::state::damage::findings::Findings;
use crate::log::state::deletions::DeletionNotes;

impl Log {
    /// Returns whether damage has appeared since the last call.
    pub(crate) fn take_damage_news(&mut self) -> bool {
        std::mem::take(&mut self.state.damage.has_new_work)
    }

    /// Has the segment with this offset inspected.
    pub fn suspect_offset(&mut self, offset: i64) {
        if let Some(index) = self.state.segments.index_of(offset) {
            self.state.suspect(index);
        }
    }

    /// Gives up the ranges that no replica has supplied, and returns them.
    pub fn accept_loss(&mut self) -> Vec<Range<i64>> {
        let mut accepted = Vec::new();
        for range in self.state.ranges_mut() {
            if matches!(range.state, RepairState::Lost | RepairState::WaitsForReplica) {
                range.state = RepairState::Accepted;
                accepted.push(range.offsets.clone());
            }
        }

        if !accepted.is_empty() {
            self.state.damage.has_new_work = true;
            self.state.report_damage(&format!(
                "The operator has accepted the loss of the {} of {}. Consumers continue after them.",
                describe_ranges(&accepted),
                self.state.name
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
        let damage = self.state.segments[index].damage();
        let end_offset = self.state.end_of_segment(index);
        let hides_markers = |range: &DamagedRange| {
            let is_unindexed = damage.is_unindexed(range, end_offset)
                || self.state.damage.unread.overlaps(&range.offsets);
            is_unindexed && range.offsets.start > read_offset
        };
        if let Some(hole) = damage.holes().iter().find(|hole| hides_markers(&hole.range)) {
            return Err(self.missing_error(&hole.range));
        }

        let is_index_outdated = self.state.damage.unread.overlaps(&(read_offset..end_offset));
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
        self.state.damage.has_new_work |= !self.state.segments[index].damage().needs_aborts();
        self.state.segments[index].note(DamageEvent::AbortsDoubted);
        if self.state.has_damaged_files() {
            Err(self.uninspected_error(read_offset))
        } else {
            Ok(())
        }
    }

    /// Returns the error for a read that has met damage of unknown extent.
    pub(super) fn uninspected_error(&self, offset: i64) -> LogError {
        let state = RepairState::Pending;
        self.missing_error(&DamagedRange { offsets: offset..offset, flaw: Flaw::NoBatch, state })
    }

    /// Returns the error for a read in a damaged range.
    pub(super) fn missing_error(&self, range: &DamagedRange) -> LogError {
        // A follower that waited for the repair could not join the ISR, and producers would wait with it. But it must not
        // confirm uncommitted records that it never had.
        let is_stalled = !matches!(range.state, RepairState::Pending | RepairState::Accepted);
        let may_skip = is_stalled && range.offsets.end <= self.high_watermark;
        let epochs_to_skip =
            may_skip.then(|| self.state.epochs.entries_for(&range.offsets).to_vec());

        let missing =
            MissingRecords { offsets: range.offsets.clone(), state: range.state, epochs_to_skip };
        LogError::Missing { partition: self.state.name.clone(), missing: Box::new(missing) }
    }

    /// Takes a leader's notes, before this follower appends the batches that came with them.
    pub(crate) fn note_deletions(
        &mut self,
        leader: BrokerId,
        notes: &DeletionNotes,
    ) -> Result<(), LogError> {
        let own = self.first_offset()..self.state.log_end;
        let purged = self.state.purged.on_fetched(leader, notes.purged_end, own, &self.state.dir);
        let inherited = notes.missed.clone().filter(|missed| self.state.log_end < missed.end);

        for offsets in purged.iter().chain(&inherited) {
            let stored = self.state.damage.missed.add(offsets, &self.state.dir);
            if self.is_out_of_room(&stored) {
                self.free_space.is_full = true;
                return self.check_room();
            }
            self.poison_on_error(stored)?;
            self.state.damage.has_new_work = true;
        }
        Ok(())
    }

    /// Fails if a reader at this offset may get deleted records. A leader serves them while no whole replica answers.
    pub(crate) fn check_nothing_missed(
        &self,
        offset: i64,
        is_leader: bool,
    ) -> Result<(), LogError> {
        let missed = &self.state.damage.missed;
        let is_concerned = missed.offsets().is_some_and(|offsets| offset < offsets.end);
        let is_last_resort = is_leader && missed.obstacle == Some(RepairState::WaitsForReplica);
        if is_concerned && !is_last_resort { Err(self.uninspected_error(offset)) } else { Ok(()) }
    }

    /// Has the gaps that the scrub has found compared with another replica. One comparison serves all of them.
    /// A copy that waits begins again, because its source may have become smaller.
    pub fn on_scrubbed(&mut self) {
        self.state.damage.are_gaps_due = !self.state.damage.unconfirmed_gaps.is_empty();
        self.state.damage.pending_copy = None;
        self.state.damage.has_new_work |= self.has_damage();
    }

    /// Returns whether any part of the log is damaged or suspect, or waits for a check.
    pub fn has_damage(&self) -> bool {
        self.state.has_damage()
    }

    pub fn damage_report(&self) -> DamageReport {
        self.state.damage_report()
    }

    /// Has the repairs look at this log at once.
    pub(crate) fn retry_repairs(&mut self) {
        self.state.retry_repairs();
    }

    /// Records the result of an inspection, and returns the number of new findings.
    pub(crate) fn apply_findings(&mut self, findings: Findings) -> usize {
        let count = self.state.apply_findings(findings);
        // A failed operation may have stopped halfway while the inspection ran.
        if !self.poisoned {
            self.assert_layout();
        }
        count
    }

    /// Returns the leader epoch of the batch that begins at this offset, if its header can be read.
    pub(in crate::log) fn read_epoch_of_batch(&mut self, offset: i64) -> Option<i32> {
        let index = self.state.segments.index_of(offset)?;
        self.state.segments[index].epoch_of_batch(offset)
    }

    /// Reads a segment's index of aborted transactions.
    pub(in crate::log) fn read_aborts(&mut self, index: usize) -> io::Result<Aborts> {
        self.state.segments[index].txns.read(Disk::Wait)
    }
}
