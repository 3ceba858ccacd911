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
//! - A follower that catches up sets the time of each file back. So `log.dir.limit.min.age.ms` does not protect old records
//!   again after their copying, even after a restart.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use broker_common::ids::LeaderEpoch;

use super::Log;
use super::read::EpochEnd;
use crate::log::files::error::LogError;
use crate::log::files::file::Disk;
use crate::log::files::markers::{self, Marker};
use crate::log::segment::{Segment, file_name};
use crate::log::state::cut::Prepared;

/// Sets the time of a segment's file back to that of its newest record, but not before `earliest_ms`.
fn backdate(segment: &mut Segment, earliest_ms: i64) -> io::Result<()> {
    let newest_ms = segment.largest_timestamp(Disk::Wait)?.max(earliest_ms);
    if newest_ms < segment.modified_ms() {
        segment.set_modified(newest_ms)?;
    }
    Ok(())
}

impl Log {
    /// The offset below which all replicas have to delete their records.
    pub fn shared_start(&self) -> i64 {
        self.state.start.shared()
    }

    /// Whether the limit of a disk has made this log start later than other replicas may.
    pub fn is_shortened(&self) -> bool {
        self.shared_start() < self.first_offset()
    }

    /// Returns an end below this log's start, if a follower's last record is older than all epochs that this shortened log
    /// knows. That follower would otherwise keep records that no leader has compared.
    pub(crate) fn find_uncompared(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let first = self.state.epochs.earliest().filter(|first| epoch < first.epoch)?;
        let is_unknown =
            self.shared_start() < first.start_offset && first.start_offset <= self.log_start();
        is_unknown.then_some(EpochEnd { epoch, end_offset: first.start_offset - 1 })
    }

    /// Returns false if the disk has no room for the change.
    pub(in crate::log) fn store_shared_start(
        &mut self,
        offset: Option<i64>,
    ) -> Result<bool, LogError> {
        let former = self.state.start.stored_shared();
        if former == offset {
            return Ok(true);
        }

        let stored = markers::replace(
            &self.state.dir,
            former.map(Marker::SharedStart),
            offset.map(Marker::SharedStart),
        );
        if self.is_out_of_room(&stored) {
            return Ok(false);
        }

        self.poison_on_error(stored)?;
        self.state.start.on_shared_stored(offset);
        self.state.segments.note_dir_changed();
        Ok(true)
    }

    pub(in crate::log) fn begin_again_at(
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
        self.state.start.on_begun_at_leaders_start();
        self.store_shared_start(shared).map(drop)
    }

    /// Notes that this follower has fetched the records from `first` on to catch up. Their files are new, but they are not. So
    /// the files get the time of their newest record, which outlasts a restart. `min_age_ms` is the age that the limit of the
    /// disk guarantees to this log.
    ///
    /// The first segment of a catch-up would hold back all later ones, so it counts as a whole.
    pub(crate) fn note_catch_up(&mut self, first: i64, min_age_ms: i64, now_ms: i64) {
        // The limit spares compacted logs, and their files' times decide about old tombstones.
        if self.state.config.compact {
            return;
        }

        // Retention takes the arrival from the same time, so that goes back only as far as the limit needs it.
        let earliest_ms = match (self.state.config.retains_from_arrival, min_age_ms) {
            (true, 0) => return,
            (true, _) => now_ms.saturating_sub(min_age_ms),
            (false, _) => i64::MIN,
        };

        let first = self.state.segments.index_of(first).unwrap_or(0);
        for segment in self.state.segments.range_mut(first..) {
            if let Err(e) = backdate(segment, earliest_ms) {
                tracing::debug!("[{}] Copied records count as new: {e}", self.state.name);
            }
        }
    }

    /// Gives the segments from the offset `first` on the time of the file that their records were copied from.
    pub(crate) fn take_time_of(&mut self, source: &File, first: i64) -> io::Result<()> {
        let modified = source.metadata()?.modified()?;
        let modified_ms =
            modified.duration_since(UNIX_EPOCH).map_err(io::Error::other)?.as_millis();

        let first = self.state.segments.index_of(first).unwrap_or(0);
        for segment in self.state.segments.range_mut(first..) {
            segment.set_modified(modified_ms as i64)?;
        }
        Ok(())
    }

    /// Begins a new segment, if the disk has room for it.
    pub(crate) fn roll_for_limit(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        let rolled = self.roll(self.state.log_end, now_ms);
        if self.is_out_of_room(&rolled) {
            // the segment may have been rolled without its flush
            self.flush_asked = self.flush_asked.min(self.recovery_point);
            return Ok(());
        }
        self.poison_on_error(rolled)
    }

    pub(crate) fn active_bytes(&self) -> u64 {
        self.state.segments.back().map_or(0, |active| active.size())
    }

    /// The data file of the first segment.
    pub(crate) fn first_file(&self) -> PathBuf {
        self.state.dir.join(file_name(self.first_segment(), ".log"))
    }
}
