//! The note that no power cut has taken an acknowledged record from this log.
//!
//! `log.flush.before.ack` and `flush.messages=1` cannot show that, because an operator may have set them after the cut. So a log
//! gets an empty file once it has been whole and synced under either key, and loses it before it runs without them.
//!
//! The file is named like one of a deleted segment. Apache's broker and earlier releases remove such files when they load a log,
//! so their runs end the note before they acknowledge anything. A field in a checkpoint would outlast the beginning of such a run.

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
    /// The log directories have never had notes, so only the keys tell how the log was written.
    Unknown,
    /// The file is created once the log is synced up to this offset.
    DueAt(i64),
    Present,
}

impl Log {
    /// Looks for the note among the markers of the log's folder.
    pub(in crate::log) fn find_sync_note(&mut self, markers: &[Marker]) {
        if markers.contains(&Marker::Synced) {
            self.sync_note.state = NoteState::Present;
        }
    }

    /// Records that no earlier run would have left a note.
    pub(crate) fn excuse_sync_note(&mut self) {
        if self.sync_note.state == NoteState::Absent {
            self.sync_note.state = NoteState::Unknown;
        }
    }

    /// Records that the log has all committed records.
    pub(crate) fn note_whole(&mut self) {
        self.sync_note.was_whole = true;
    }

    /// Whether a log that syncs each write now has done so before the last power cut too.
    pub(crate) fn counts_as_synced(&self) -> bool {
        matches!(self.sync_note.state, NoteState::Present | NoteState::Unknown)
    }

    /// Creates or removes the note. To be called after each operation, before its records are acknowledged.
    pub(crate) fn update_sync_note(&mut self, syncs_each_write: bool) -> Result<(), LogError> {
        if !syncs_each_write {
            return self.remove_sync_note();
        }

        let is_missing = matches!(self.sync_note.state, NoteState::Absent | NoteState::Unknown);
        if is_missing && self.sync_note.was_whole && !self.is_disk_full() {
            // An idle log may have records from before the key, and no append would sync them.
            let job = self.flush_job()?;
            self.flush_jobs.extend(job);
            self.sync_note.state = NoteState::DueAt(self.state.log_end);
        }

        let NoteState::DueAt(end) = self.sync_note.state else { return Ok(()) };
        if self.recovery_point < end.min(self.state.log_end) {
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
