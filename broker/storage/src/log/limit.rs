//! Deletions for the limit of a disk. They concern only this replica, so the log remembers the start that all replicas share,
//! and reports that one to its followers.
//!
//! The shared start is in the name of an empty file, which needs no free block. Apache's broker ignores the file.
//!
//! - A replica that begins at a small leader's start also stores the shared start. Otherwise it would shorten the others when it
//!   leads.
//! - The log keeps its leader epochs back to the shared start, so that it finds a follower's diverged records below its own
//!   start. If it has no such epochs, a follower outside the ISR with only older records begins again at the leader's start, if
//!   it has records beyond that start.
//! - A follower that catches up gives each file the time of its newest record. So copied records keep their age after a restart.

use std::io;
use std::path::PathBuf;

use broker_common::clock::AgeClock;
use broker_common::ids::LeaderEpoch;
use broker_common::set_aside::Cause;

use super::error::LogError;
use super::file::Disk;
use super::markers::{self, Marker};
use super::partition_log::Log;
use super::read::EpochEnd;
use super::segment::{Segment, file_name};
use super::set_aside::Prepared;

/// A segment whose records are all committed, and in no open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StableSegment {
    pub(crate) end_offset: i64,
    pub(crate) bytes: u64,
    pub(crate) newest_ms: i64,
    /// the time of the last append, or `newest_ms` if that is later or if the segment was copied to catch up
    pub(crate) written_ms: i64,
    /// A monotonic time at which this replica had all of these records.
    pub(crate) stored_at_ms: i64,
}

/// Sets the time of a segment's file back to that of its newest record.
fn backdate(segment: &mut Segment) -> io::Result<()> {
    let newest_ms = segment.largest_timestamp(Disk::Wait)?;
    if newest_ms < segment.modified_ms() {
        segment.set_modified(newest_ms)?;
    }
    Ok(())
}

impl Log {
    /// The offset below which all replicas have to delete their records.
    pub fn shared_start(&self) -> i64 {
        self.start.shared()
    }

    /// Whether the limit of a disk has made this log start later than other replicas may.
    pub fn is_shortened(&self) -> bool {
        self.shared_start() < self.first_offset()
    }

    /// Returns an end below this log's start, if a follower's last record is older than all epochs that this shortened log
    /// knows. That follower would otherwise keep records that no leader has compared.
    pub(crate) fn find_uncompared(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let first = self.epochs.earliest().filter(|first| epoch < first.epoch)?;
        let is_unknown =
            self.shared_start() < first.start_offset && first.start_offset <= self.log_start();
        is_unknown.then_some(EpochEnd { epoch, end_offset: first.start_offset - 1 })
    }

    /// Returns false if the disk has no room for the change.
    pub(super) fn store_shared_start(&mut self, offset: Option<i64>) -> Result<bool, LogError> {
        let former = self.start.stored_shared();
        if former == offset {
            return Ok(true);
        }

        let stored = markers::replace(
            &self.dir,
            former.map(Marker::SharedStart),
            offset.map(Marker::SharedStart),
        );
        if self.is_out_of_room(&stored) {
            return Ok(false);
        }

        self.poison_on_error(stored)?;
        self.start.on_shared_stored(offset);
        self.segments.note_dir_changed();
        Ok(true)
    }

    /// Removes everything, and continues at the first offset that the leader has.
    pub fn begin_at_leaders_start(&mut self, offset: i64, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        // Premise: the leader has deleted the records below `offset`. All others are kept.
        let aside = self.prepare_set_aside(offset, true, Cause::Truncation, now_ms)?;
        self.begin_again_at(offset, aside, now_ms)
    }

    pub(super) fn begin_again_at(
        &mut self,
        offset: i64,
        aside: Option<Prepared>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        // That offset may be due to the limit of the leader's disk, which this log must never pass on. The next answer corrects
        // the shared start. A full disk may have room for it only after the cut.
        let shared = Some(self.shared_start()).filter(|shared| *shared < offset);
        self.store_shared_start(shared)?;
        self.remove_all(offset, aside, now_ms)?;
        self.start.on_begun_at_leaders_start();
        self.store_shared_start(shared).map(drop)
    }

    /// Notes that this follower has fetched the records from `first` on to catch up. Their files are new, but they are not. So
    /// the files get the time of their newest record, which outlasts a restart.
    ///
    /// The first segment of a catch-up would hold back all later ones, so it counts as a whole.
    pub(crate) fn note_catch_up(&mut self, first: i64) {
        // The limit spares compacted logs, and their files' times decide about old tombstones.
        if self.config.compact {
            return;
        }

        let first = self.segments.index_of(first).unwrap_or(0);
        for segment in self.segments.range_mut(first..) {
            if let Err(e) = backdate(segment) {
                tracing::debug!("[{}] Copied records count as new: {e}", self.name);
            }
        }
    }

    /// Lists the segments below the last stable offset, oldest first.
    pub(crate) fn stable_segments(
        &mut self,
        clock: &AgeClock,
    ) -> Result<Vec<StableSegment>, LogError> {
        self.check_usable()?;
        let mut found = Vec::new();
        let last_stable = self.last_stable();
        for i in 0..self.segments.len() {
            let end_offset = self.segments.get(i + 1).map_or(self.log_end, |next| next.base_offset);
            if end_offset > last_stable || self.segments.is_active_and_empty(i) {
                break;
            }

            // a producer whose clock is ahead must not displace all other topics
            let stamped_ms = Some(self.newest_ms(i)?).filter(|ms| *ms <= clock.wall_ms());
            let modified_ms = self.segments[i].modified_ms();
            let newest_ms = stamped_ms.unwrap_or(modified_ms);
            found.push(StableSegment {
                end_offset,
                bytes: self.segments[i].size(),
                newest_ms,
                written_ms: newest_ms.max(modified_ms),
                stored_at_ms: self.segments[i].stored_at_ms(clock.mono_ms()),
            });
        }
        Ok(found)
    }

    /// Deletes the first segments for the limit of the disk. Returns their number.
    ///
    /// Premise: they are stable, and the shared start is stored, so no other replica deletes their records.
    pub(crate) fn delete_for_limit(
        &mut self,
        is_chosen: impl FnMut(&StableSegment) -> bool,
        clock: &AgeClock,
    ) -> Result<usize, LogError> {
        let count = self.stable_segments(clock)?.into_iter().take_while(is_chosen).count();
        if count == 0 || !self.store_shared_start(Some(self.shared_start()))? {
            return Ok(0);
        }
        self.delete_first(count, clock.wall_ms(), "log.dir.limit")
    }

    /// Begins a new segment, if the disk has room for it.
    pub(crate) fn roll_for_limit(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        let rolled = self.roll(self.log_end, now_ms);
        if self.is_out_of_room(&rolled) {
            // the segment may have been rolled without its flush
            self.flush_asked = self.flush_asked.min(self.recovery_point);
            return Ok(());
        }
        self.poison_on_error(rolled)
    }

    pub(crate) fn active_bytes(&self) -> u64 {
        self.segments.back().map_or(0, |active| active.size())
    }

    /// The data file of the first segment.
    pub(crate) fn first_file(&self) -> PathBuf {
        self.dir.join(file_name(self.first_segment(), ".log"))
    }
}
