//! The note that no power cut has taken an acknowledged record from this log.
//!
//! `log.flush.before.ack` and `flush.messages=1` cannot show that, because an operator may have set them after the cut. So a log
//! gets an empty file once it has been whole and synced under either key, and loses it before it runs without them.
//!
//! The file is named like one of a deleted segment. Apache's broker and earlier releases remove such files when they load a log,
//! so their runs end the note before they acknowledge anything. A field in a checkpoint would outlast the beginning of such a run.

use std::io;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;
use crate::log::files::markers::{self, Marker};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SyncNote {
    state: NoteState,
    /// In this run the log has led, or has had all that a leader had committed.
    pub(super) was_whole: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum NoteState {
    #[default]
    Absent,
    /// The file is created once the log is synced up to this offset.
    DueAt(i64),
    Present,
}

impl Log {
    /// Looks for the note among the markers of the log's folder.
    pub(in crate::log) fn find_sync_note(&mut self, markers: &[Marker]) -> io::Result<()> {
        // The folder is synced before the journal gets an entry of this log, so no former release finds its note after that.
        let has_former = markers.contains(&Marker::SyncedWithoutJournal);
        if has_former {
            let former = Some(Marker::SyncedWithoutJournal);
            match markers::replace(&self.state.dir, former.clone(), Some(Marker::Synced)) {
                Err(error) if file::is_full(&error) => {
                    return markers::replace(&self.state.dir, former, None);
                }
                renamed => renamed?,
            }
        }

        if has_former || markers.contains(&Marker::Synced) {
            self.sync_note.state = NoteState::Present;
        }
        Ok(())
    }

    /// Records that the log has all committed records.
    pub(crate) fn note_whole(&mut self) {
        self.sync_note.was_whole = true;
    }

    /// Whether a log that syncs each write now has done so before the last power cut too.
    pub(crate) fn counts_as_synced(&self) -> bool {
        self.sync_note.state == NoteState::Present && !self.may_lack_records()
    }

    /// Whether the load has lost records that the log has not fetched again.
    fn may_lack_records(&self) -> bool {
        self.has_lost_at_load && !self.sync_note.was_whole
    }

    /// Creates or removes the note. To be called after each operation, before its records are acknowledged.
    pub(crate) fn update_sync_note(&mut self, syncs_each_write: bool) -> Result<(), LogError> {
        if !syncs_each_write || self.may_lack_records() {
            return self.remove_sync_note();
        }

        let is_missing = self.sync_note.state == NoteState::Absent;
        if is_missing && self.sync_note.was_whole && !self.is_disk_full() {
            // An idle log may have records from before the key, and no append would sync them.
            let job = self.flush_job()?;
            self.flush_jobs.extend(job);
            self.sync_note.state = NoteState::DueAt(self.state.log_end);
        }

        let NoteState::DueAt(end) = self.sync_note.state else { return Ok(()) };
        if self.durable_end() < end.min(self.state.log_end) {
            return Ok(());
        }

        // Without the file an election only waits longer, so a failure stops nothing. The next start tries again.
        if let Err(error) = markers::replace(&self.state.dir, None, Some(Marker::Synced)) {
            tracing::debug!("{error}");
        }
        self.state.segments.note_dir_changed();
        self.sync_note.state = NoteState::Present;
        Ok(())
    }

    fn remove_sync_note(&mut self) -> Result<(), LogError> {
        if std::mem::take(&mut self.sync_note.state) != NoteState::Present {
            return Ok(());
        }

        let dir = &self.state.dir;
        let removed =
            markers::replace(dir, Some(Marker::Synced), None).and_then(|()| file::sync_dir(dir));
        self.poison_on_error(removed)
    }
}
