//! Checks the results of repairs, and takes them into the log.

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::log_files::{AbortedTxn, EpochEntry, Flaw};

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::missing::{DamagedRange, RepairState, describe_ranges, overlap};
use crate::log::segment::{DamageEvent, Segment, file_name};
use crate::log::state::cut::Prepared;
use crate::log::state::damage::SavedCopy;
use crate::log::state::segments::Lineage;

/// The part of a log that a repair concerns, as its owner recognizes it later.
#[derive(Debug, Clone)]
pub(in crate::log) struct Target {
    pub(in crate::log) lineage: Lineage,
    /// The serial numbers of the segments that are replaced. There are none if the repair only fills a gap.
    pub(in crate::log) replaces: Vec<u64>,
    /// The offsets that the new segments may cover.
    pub(in crate::log) offsets: Range<i64>,
    /// The damaged offsets among them.
    pub(in crate::log) damaged: Vec<Range<i64>>,
}

/// The transactions of one segment, as its batches show them.
#[derive(Debug)]
pub(in crate::log) struct Replayed {
    pub(in crate::log) aborted: Vec<AbortedTxn>,
    pub(in crate::log) stable_end: i64,
}

impl Log {
    /// Returns the indexes of the segments that a repair replaces, if the log is still as the repair has found it.
    pub(in crate::log) fn find_target(&self, target: &Target) -> Option<Range<usize>> {
        if target.lineage != self.state.segments.lineage() {
            return None;
        }

        let index_of = |offset| self.state.segments.partition_point(|one| one.base_offset < offset);
        let replaced = index_of(target.offsets.start)..index_of(target.offsets.end);
        let serials = self.state.segments.range(replaced.clone()).map(|segment| segment.serial);
        let is_same = serials.eq(target.replaces.iter().copied())
            && self.state.segments.get(replaced.end)?.base_offset == target.offsets.end;

        // A repair must not bring back records that were deleted while it ran.
        let is_before_first_segment = target.offsets.start < self.state.segments[0].base_offset;
        let is_deleted = is_before_first_segment && self.state.start.lost().is_none();
        (is_same && !is_deleted).then_some(replaced)
    }

    /// Records and reports the state of the offsets that a repair has not got. Returns whether the log has given up its start.
    pub(in crate::log) fn record_unsupplied(
        &mut self,
        unsupplied: &[Range<i64>],
        state: RepairState,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        let mut changed = Vec::new();
        for range in self.state.ranges_mut() {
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
        if self.state.start.lost().is_some_and(|lost| !is_given_up(lost)) {
            return Ok(false);
        }
        self.give_up_lost_start()?;

        // Premise: the file has no byte left, and each other replica has answered that it has none of its offsets.
        let is_gone = |index: &usize| {
            let segment = &self.state.segments[*index];
            let [hole] = segment.damage().holes() else { return false };
            let is_whole_file = hole.range.flaw == Flaw::Missing
                && hole.bytes == (0..segment.size())
                && hole.range.offsets.end == self.state.end_of_segment(*index);
            is_whole_file
                && hole.range.state == RepairState::Lost
                && hole.range.offsets.end <= self.high_watermark
        };
        let count = (0..self.state.segments.active_index()).take_while(is_gone).count();
        if count > 0 {
            self.state
                .report_lost_start(&(self.log_start()..self.state.segments[count].base_offset));
            self.delete_first(count, now_ms, "the loss of its file")?;
        }
        Ok(self.first_offset() > first_offset)
    }

    fn report_unsupplied(&self, offsets: &str, state: RepairState) {
        let name = &self.state.name;
        match state {
            RepairState::Lost => {
                let sentence = format!(
                    "No replica of {name} has an intact copy of the {offsets}. Consumers get an error there, and all other \
                     records stay readable. kafka-log-dirs.sh --accept-loss gives these offsets up."
                );
                tracing::error!("{sentence}");
                self.state.record_damage_event(&sentence);
            }
            RepairState::WaitsForReplica => self.state.report_damage(&format!(
                "The repair of the {offsets} of {name} waits for a replica that does not answer. Consumers wait there too."
            )),
            RepairState::WaitsForRoom => self.state.report_damage(&format!(
                "The repair of the {offsets} of {name} waits for free space in {}.",
                self.state.dir.display()
            )),
            RepairState::Failed => self.state.report_damage(&format!(
                "The broker cannot write the repair of the {offsets} of {name}. Consumers wait there, unless another replica leads."
            )),
            RepairState::Pending | RepairState::Accepted => {}
        }
    }

    /// Adds and stores the leader epochs that a repair has found in its batches.
    pub(in crate::log) fn adopt_epochs(&mut self, entries: &[EpochEntry]) -> Result<(), LogError> {
        for entry in entries {
            self.state.epochs.insert(entry.epoch, entry.start_offset);
        }
        let stored = self.state.epoch_file.write(&self.state.epochs);
        self.poison_on_error(stored)
    }

    /// Takes the gap at this offset for damage, because another replica has records there that compaction would have kept.
    pub(in crate::log) fn confirm_lost_gap(&mut self, offset: i64) {
        let Some(index) = self.state.segments.index_of(offset) else { return };
        self.state.segments[index].write_end_note();
        self.state.segments[index].note(DamageEvent::GapLost);
        self.state.suspect(index);
    }

    /// Reads the producer state again from the segment `first` on, and corrects the indexes of aborted transactions. Returns
    /// false if the disk has no room for an index.
    pub(super) fn replay_transactions(
        &mut self,
        first: usize,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        self.state.producers.forget_all();
        let base = self.state.segments[first].base_offset;
        self.state.rebuild_producers(self.log_start().min(base), base, false, now_ms)?;

        let mut are_indexes_stored = true;
        for index in first..self.state.segments.len() {
            let offsets = self.state.segments[index].base_offset..self.state.end_of_segment(index);
            let aborted = self.state.replay_segment(index, offsets.clone(), now_ms)?;
            are_indexes_stored &= self.store_aborted(index, &aborted)?;

            self.state.producers.set_map_end_offset(offsets.end);
            if index + 1 < self.state.segments.len() {
                self.state.segments[index].close_handles();
                self.state.producers.take_snapshot()?;
            }
        }

        let expiration_ms = self.state.config.producer_id_expiration_ms;
        self.state.producers.init_last_seen(now_ms, expiration_ms);
        self.state.producers.on_high_watermark(self.high_watermark);
        Ok(are_indexes_stored)
    }

    /// Replaces a segment's index of aborted transactions. Returns false if the disk has no room for it.
    pub(in crate::log) fn store_aborted(
        &mut self,
        index: usize,
        aborted: &[AbortedTxn],
    ) -> io::Result<bool> {
        let stored = self.state.segments[index].replace_aborted(aborted);
        if self.is_out_of_room(&stored) {
            self.free_space.is_full = true;
            return Ok(false);
        }
        stored.map(|()| true)
    }

    /// Swaps the segments of a repair in. `frees_files`: the replaced files are removed without their delay.
    pub(in crate::log) fn install_repaired(
        &mut self,
        target: &Target,
        replaced: Range<usize>,
        segments: Vec<Segment>,
        aside: Option<&Prepared>,
        frees_files: bool,
    ) -> Result<(), LogError> {
        let base = segments[0].base_offset;
        let installed = replaced.start..replaced.start + segments.len();
        debug_assert_eq!(self.find_target(target).as_ref(), Some(&replaced), "{}", self.state.name);
        debug_assert!(target.offsets.contains(&base), "{}: {target:?}", self.state.name);

        let swapped =
            self.state.segments.replace(replaced, segments, aside, &mut self.state.producers);
        self.poison_on_error(swapped)?;
        let synced = file::sync_dir(&self.state.dir);
        self.poison_on_error(synced)?;
        if frees_files {
            self.state.segments.free_space();
        }

        match installed.start.checked_sub(1) {
            Some(previous) => {
                self.state.segments[previous].shorten_gap(base, self.state.start.own())
            }
            None => self.state.start.on_prefix_repaired(base),
        }
        self.state.segments.range_mut(installed).for_each(Segment::update_marker);
        self.assert_layout();
        Ok(())
    }

    /// Forgets which gaps stem from a leader, once the log has no gap left.
    pub(in crate::log) fn forget_filled_gaps(&mut self) {
        if !self.state.has_damaged_files() {
            self.state.damage.inherited_gaps = None;
        }
    }

    /// Gives a closed segment the indexes that were derived again.
    pub(in crate::log) fn install_indexes(
        &mut self,
        index: usize,
        rebuilt: &mut Segment,
    ) -> Result<(), LogError> {
        let adopted = self.state.segments.adopt_indexes(index, rebuilt);
        self.poison_on_error(adopted)
    }

    /// Gives a closed segment its derived transactions, and the snapshot at its end. Returns false if the disk has no room.
    pub(in crate::log) fn install_transactions(
        &mut self,
        index: usize,
        replayed: &Replayed,
        snapshot: &Path,
        is_former_stale: bool,
    ) -> io::Result<bool> {
        debug_assert!(index < self.state.segments.active_index(), "{}: {index}", self.state.name);
        if !self.store_aborted(index, &replayed.aborted)? {
            return Ok(false);
        }
        self.state.segments[index].txns.stable_end = replayed.stable_end;

        // A snapshot that is not stale may know more than the batches: markers whose loss was accepted.
        let end = self.state.end_of_segment(index);
        if is_former_stale || !self.state.dir.join(file_name(end, ".snapshot")).exists() {
            self.state.producers.adopt_snapshot(end, snapshot)?;
        }
        Ok(true)
    }

    /// Derives the producers from the segment `first` on. Returns whether their state is then complete and stored.
    pub(in crate::log) fn replay_rest(
        &mut self,
        first: usize,
        now_ms: i64,
    ) -> Result<bool, LogError> {
        let is_stored = match self.replay_transactions(first, now_ms) {
            Err(LogError::Io(error)) => self.poison_on_error(Err(error))?,
            replayed => replayed? && !self.state.has_damaged_files(),
        };
        if is_stored {
            self.state.set_unread(None);
        }
        Ok(is_stored)
    }

    /// Ends a comparison with other replicas, and returns the gaps that have waited for it.
    pub(in crate::log) fn end_comparison(&mut self) -> Vec<Range<i64>> {
        // The next scrub asks again, so a replica that is away does not stop compaction.
        self.state.damage.are_gaps_due = false;
        self.state.damage.pending_copy = None;
        std::mem::take(&mut self.state.damage.unconfirmed_gaps)
    }

    /// Keeps the progress of a copy for the next repair.
    pub(in crate::log) fn save_copy(&mut self, progress: Option<SavedCopy>) {
        self.state.damage.pending_copy = progress;
    }

    /// Records the obstacle at which a copy has ended, and returns whether that has changed.
    pub(in crate::log) fn note_copy_obstacle(&mut self, obstacle: Option<RepairState>) -> bool {
        self.state.damage.missed.is_resumed = false;
        std::mem::replace(&mut self.state.damage.missed.obstacle, obstacle) != obstacle
    }

    /// Records that a copy which waited for room has found it.
    pub(in crate::log) fn note_copy_resumed(&mut self) {
        self.state.damage.missed.is_resumed = true;
    }

    /// Stores what a start has to know about copied offsets, before their segments arrive. `unchecked` needs another comparison.
    pub(in crate::log) fn prepare_for_copy(
        &mut self,
        offsets: &Range<i64>,
        has_transactions: bool,
        unchecked: Option<&Range<i64>>,
    ) -> io::Result<()> {
        debug_assert!(
            offsets.end <= self.state.segments.active().base_offset,
            "{}",
            self.state.name
        );
        if has_transactions {
            self.state.note_unread(offsets.clone());
        }
        if let Some(unchecked) = unchecked {
            self.state.damage.missed.add(unchecked, &self.state.dir)?;
        }

        // The source may have compacted these offsets less than this replica had, or more.
        self.state.cleaned_to = self.state.cleaned_to.map(|to| to.min(offsets.start));
        self.state.purged.raise(offsets.end, &self.state.dir);
        Ok(())
    }

    /// Raises the end of the purged deletions to the cleaner's offset, so that a start after a crash distrusts the cleaner's
    /// checkpoint. The swap syncs that mark.
    ///
    /// Only a combination of two replicas needs this, because it can put a value before a tombstone that a compaction has passed.
    /// A follower that returns below the mark compares its whole log.
    pub(in crate::log) fn prepare_for_combination(&mut self) {
        self.state.purged.raise(self.state.cleaned_to.unwrap_or(0), &self.state.dir);
    }

    /// Voids the compaction or the move that has read records which a copy has now replaced.
    pub(in crate::log) fn count_copy(&mut self) {
        self.state.damage.copy_count += 1;
    }

    /// Forgets the missed offsets, if the comparison has covered all of them.
    pub(in crate::log) fn end_missed(&mut self, covered: Option<Range<i64>>) {
        let Some(missed) = self.state.damage.missed.offsets() else { return };
        if covered.as_ref() != Some(&missed) {
            return;
        }

        // Retention may have deleted the batches of a transaction whose marker was missed.
        if self.state.producers.first_unstable_offset().is_some_and(|first| first < missed.end) {
            self.state.note_unread(missed);
        }
        self.state.damage.missed.clear(&self.state.dir);
    }
}
