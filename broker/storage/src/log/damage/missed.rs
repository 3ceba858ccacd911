//! The offsets at which a replica has missed deletions, because it is an older copy, was not assigned, or is only half copied.
//!
//! It may still have the values of those tombstones, or the open transactions of those markers. That counts as damage: the
//! replica serves no consumer below these offsets until it is copied again. An absence causes this only if the others
//! have given up their hold (`deletions.rs`).

use std::io;
use std::ops::Range;
use std::path::Path;

use broker_common::ids::BrokerId;

use super::{RepairState, span_of};
use crate::log::DeletionNotes;
use crate::log::error::LogError;
use crate::log::markers::{self, Marker};
use crate::log::partition_log::Log;

#[derive(Debug, Default)]
pub(in crate::log) struct Missed {
    /// From the first missed offset to the last one.
    offsets: Option<Range<i64>>,
    /// The obstacle at which the last copy has ended. The log is compacted meanwhile.
    pub(super) obstacle: Option<RepairState>,
}

impl Missed {
    /// The marker has only the first offset, so after a start the offsets reach up to the log's end.
    pub(super) fn new(markers: &[Marker]) -> Self {
        let starts = markers.iter().filter_map(|marker| match marker {
            Marker::MissedFrom(offset) => Some(*offset),
            _ => None,
        });
        Self { offsets: starts.min().map(|start| start..i64::MAX), ..Self::default() }
    }

    pub(in crate::log) fn offsets(&self) -> Option<Range<i64>> {
        self.offsets.clone()
    }

    /// Adds offsets, and stores that before the log changes.
    pub(in crate::log) fn add(&mut self, more: &Range<i64>, dir: &Path) -> io::Result<()> {
        let offsets = span_of(self.offsets(), more);
        let new = Some(Marker::MissedFrom(offsets.start));
        if new != self.marker() {
            markers::replace(dir, self.marker(), new)?;
        }
        self.offsets = Some(offsets);
        Ok(())
    }

    /// Forgets the offsets from `end` on, because the log has no batches there.
    pub(super) fn cut(&mut self, end: i64, dir: &Path) {
        match &mut self.offsets {
            Some(offsets) if offsets.start < end => offsets.end = offsets.end.min(end),
            _ => self.clear(dir),
        }
    }

    pub(in crate::log) fn clear(&mut self, dir: &Path) {
        if let Some(marker) = self.marker() {
            markers::discard(dir, marker);
        }
        self.offsets = None;
        self.obstacle = None;
    }

    fn marker(&self) -> Option<Marker> {
        self.offsets().map(|offsets| Marker::MissedFrom(offsets.start))
    }
}

impl Log {
    /// Takes a leader's notes, before this follower appends the batches that came with them.
    pub(crate) fn note_deletions(
        &mut self,
        leader: BrokerId,
        notes: &DeletionNotes,
    ) -> Result<(), LogError> {
        let own = self.first_offset()..self.log_end;
        let purged = self.purged.on_fetched(leader, notes.purged_end, own, &self.dir);
        let inherited = notes.missed.clone().filter(|missed| self.log_end < missed.end);

        for offsets in purged.iter().chain(&inherited) {
            let stored = self.damage.missed.add(offsets, &self.dir);
            if self.is_out_of_room(&stored) {
                self.free_space.is_full = true;
                return self.check_room();
            }
            self.poison_on_error(stored)?;
            self.damage.has_new_work = true;
        }
        Ok(())
    }

    /// Returns whether the last attempt to copy this replica has met an obstacle.
    pub(crate) fn is_copy_stalled(&self) -> bool {
        self.damage.missed.obstacle.is_some()
    }

    /// Fails if a reader at this offset may get deleted records. A leader serves them while no whole replica answers.
    pub(crate) fn check_nothing_missed(
        &self,
        offset: i64,
        is_leader: bool,
    ) -> Result<(), LogError> {
        let missed = &self.damage.missed;
        let is_concerned = missed.offsets().is_some_and(|offsets| offset < offsets.end);
        let is_last_resort = is_leader && missed.obstacle == Some(RepairState::WaitsForReplica);
        if is_concerned && !is_last_resort { Err(self.uninspected_error(offset)) } else { Ok(()) }
    }
}
