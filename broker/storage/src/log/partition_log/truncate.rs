//! Cutting a log's end off, or all of it. Mirrors `truncateTo` and `truncateFullyAndStartAt` of
//! Java's `UnifiedLog`.

use std::io;

use super::Log;
use super::read::Isolation;
use crate::log::files::error::LogError;
use crate::log::files::file::{self, Disk};
use crate::log::segment::{Segment, to_io_error};
use crate::log::state::cut::Prepared;

/// The part of a log that a truncation has to remove.
pub(in crate::log) enum Truncation {
    Nothing,
    Tail,
    All,
}

impl Log {
    /// Returns the part that is due for a truncation to `offset`. No record is removed yet.
    pub(in crate::log) fn begin_truncation(&mut self, offset: i64) -> Result<Truncation, LogError> {
        self.check_usable()?;
        if offset >= self.state.log_end {
            // A leader that wrote nothing in its epoch may still have left an entry.
            self.state.epochs.truncate_from_end(self.state.log_end);
            return Ok(Truncation::Nothing);
        }
        if self.state.segments[0].base_offset > offset {
            return Ok(Truncation::All);
        }

        self.check_cut_is_known(offset)?;
        Ok(Truncation::Tail)
    }

    /// Fails if damage that is not inspected yet hides where an offset lies. A cut there could leave a gap.
    fn check_cut_is_known(&mut self, offset: i64) -> Result<(), LogError> {
        match self.read(offset.max(self.log_start()), 1, Isolation::LogEnd, false, Disk::Wait) {
            Err(LogError::Missing { partition, missing }) if missing.offsets.is_empty() => {
                Err(LogError::Missing { partition, missing })
            }
            _ => Ok(()),
        }
    }

    /// Removes the records of an append that has found no room.
    pub(super) fn discard_unwritten(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        // Premise: no client and no leader was sent an acknowledgement beyond `written_end`.
        let offset = self.free_space.written_end;
        if offset >= self.state.log_end {
            return self.begin_truncation(offset).map(drop);
        }
        self.remove_from(offset, None, now_ms)
    }

    /// Removes everything from `offset` on, which is not before the first segment.
    pub(in crate::log) fn remove_from(
        &mut self,
        offset: i64,
        aside: Option<Prepared>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        debug_assert!(
            offset < self.state.log_end,
            "{}: nothing to remove at {offset}",
            self.state.name
        );

        tracing::info!("[{}] Truncating to offset {offset}", self.state.name);
        let note = self.commit_note();
        let removed =
            self.state.segments.remove_after(offset, aside.as_ref(), &mut self.state.producers);
        self.poison_on_error(removed)?;

        // A power cut must not bring later segments back behind a shortened one.
        let synced = aside.as_ref().map_or(Ok(()), |aside| aside.sync_renames(&self.state.dir));
        self.poison_on_error(synced)?;
        let head = aside.as_ref().and_then(Prepared::head);
        let cut =
            self.state.segments.active_mut().truncate_to(offset, head, now_ms).map_err(to_io_error);

        // A batch that holds the offset went as a whole, so the log ends where it began: it is
        // fetched again as a whole.
        let cut = self.poison_on_error(cut)?;
        let end = self.find_end_after_cut(cut);
        let offset = self.poison_on_error(end)?;
        let active = self.state.segments.active_mut().create_files();
        self.poison_on_error(active)?;

        self.state.log_end = offset;
        self.recovery_point = self.recovery_point.min(offset);
        self.durable.end = self.durable.end.min(offset);
        self.flush_asked = self.flush_asked.min(offset);
        self.state.start.on_truncated(offset);
        self.retry_repairs();
        self.state.cleaned_to = self.state.cleaned_to.map(|to| to.min(offset));
        self.state.epochs.truncate_from_end(offset);

        if head.is_some() {
            self.sync_cut(aside.as_ref())?;
        }

        // The next records may have an earlier epoch. An outdated file would assign them to the epoch that was cut off.
        self.write_epochs_after_cut()?;
        self.free_space.written_end = offset;
        self.state.rebuild_producers(self.first_offset(), offset, false, now_ms)?;
        self.state.cut_unread(offset);

        // The replay counts each transaction that it ends as unreplicated. This clears those below the high watermark.
        self.set_high_watermark(self.high_watermark.min(offset));
        self.renew_commit_note(note);
        self.assert_layout();
        self.finish_set_aside(aside)
    }

    /// Makes the names in a cut durable, before the write of the epochs syncs the folder that those files have left.
    fn sync_cut(&mut self, aside: Option<&Prepared>) -> Result<(), LogError> {
        let synced = aside.map_or(Ok(()), |aside| file::sync_dir_if_exists(aside.dir()));
        self.poison_on_error(synced)
    }

    /// Returns the end of the last batch or hole that a cut at this offset has left.
    ///
    /// A gap before the cut is fetched again if only a removed batch has shown it. The offset of that batch may have been damaged.
    fn find_end_after_cut(&mut self, cut: i64) -> io::Result<i64> {
        let log_start = self.log_start();
        let active = self.state.segments.active_mut();
        let Some(batches) = active.find_end()? else {
            return Ok(cut);
        };

        let holes_end = active.damage().holes().last().map_or(0, |hole| hole.range.offsets.end);
        let known_end = batches.offset.max(holes_end).max(log_start);
        if known_end >= cut || self.state.is_gap_recorded(known_end) {
            return Ok(cut);
        }
        Ok(known_end)
    }

    /// Removes all segments, or moves them into a cut. The log continues at `offset`.
    pub(in crate::log) fn remove_all(
        &mut self,
        offset: i64,
        aside: Option<Prepared>,
        now_ms: i64,
    ) -> Result<(), LogError> {
        // A start takes the offsets between the recorded start and the first segment for lost. So an earlier start is recorded
        // last, and the first segment stays for as long as any other.
        let is_earlier = offset < self.first_segment();
        if !is_earlier {
            self.record_start(offset)?;
        }
        self.state.damage.on_emptied(offset);
        tracing::info!("[{}] Truncating fully, to start at offset {offset}", self.state.name);

        let opened = self.state.segments.remove_all(aside.as_ref(), is_earlier).and_then(|()| {
            let created = Segment::create(&self.state.dir, offset, now_ms);
            if !self.is_out_of_room(&created) {
                return created;
            }
            // the old files have the inodes that the new ones need
            self.state.segments.free_space();
            Segment::create(&self.state.dir, offset, now_ms)
        });

        let segment = match opened {
            Ok(segment) => segment,
            Err(e) => {
                // The log serves no further requests, but still reports its size.
                self.poisoned = true;
                if let Ok(unopened) = Segment::open(&self.state.dir, offset, now_ms) {
                    self.state.segments.push(unopened);
                }
                return Err(e.into());
            }
        };

        self.state.segments.push(segment);
        self.state.start.reset(offset);
        self.state.cleaned_to = self.state.cleaned_to.map(|to| to.min(offset));
        self.state.log_end = offset;
        self.free_space.written_end = offset;
        self.recovery_point = self.recovery_point.min(offset);
        self.durable.end = self.durable.end.min(offset);
        self.flush_asked = self.flush_asked.min(offset);
        self.high_watermark = offset;
        self.state.epochs.clear();
        self.assert_offsets();
        if is_earlier {
            self.record_start(offset)?;
        }
        self.sync_cut(aside.as_ref())?;
        self.write_epochs_after_cut()?;

        let done = self.state.producers.truncate_fully(offset);
        self.poison_on_error(done)?;
        self.state.cut_unread(0);
        self.state.purged.cut(0, &self.state.dir);
        self.state.damage.missed.clear(&self.state.dir);
        self.finish_set_aside(aside)
    }
}
