//! The empty file `BASE.journal-TOKEN.deleted`, which ties the journal's entries with that token to one segment.

use std::io;
use std::path::{Path, PathBuf};

use crate::log::files::file;
use crate::mutants::{self, Mutant};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct JournalNote {
    pub(in crate::log) base_offset: i64,
    pub(in crate::log) token: u64,
}

/// Returns a number that no other note or journal has.
pub(in crate::log) fn random_number() -> u64 {
    let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
    high ^ low
}

fn suffix() -> &'static str {
    if mutants::is_active(Mutant::KeepForeignJournalNote) { ".note" } else { ".deleted" }
}

impl JournalNote {
    /// Creates the file in a log's folder. The caller syncs that folder.
    pub(in crate::log) fn create(folder: &Path, base_offset: i64) -> io::Result<Self> {
        let note = Self { base_offset, token: random_number() };
        file::write_plain(&note.path_in(folder), b"")?;
        Ok(note)
    }

    pub(in crate::log) fn parse(name: &str) -> Option<Self> {
        let (base_offset, token) = name.strip_suffix(suffix())?.split_once(".journal-")?;
        Some(Self {
            base_offset: base_offset.parse().ok()?,
            token: u64::from_str_radix(token, 16).ok()?,
        })
    }

    fn path_in(self, folder: &Path) -> PathBuf {
        folder.join(format!("{:020}.journal-{:016x}{}", self.base_offset, self.token, suffix()))
    }

    pub(in crate::log) fn segment_in(self, folder: &Path) -> PathBuf {
        folder.join(format!("{:020}.log", self.base_offset))
    }

    /// Syncs the segment, and then removes the note. The caller syncs the folder.
    pub(in crate::log) fn release(self, folder: &Path) -> io::Result<()> {
        if !mutants::is_active(Mutant::RemoveJournalNoteUnsynced) {
            file::sync_path(&self.segment_in(folder)).map_err(file::as_failed_sync)?;
        }
        self.remove(folder)
    }

    /// Removes the note. Premise: its segment is synced.
    pub(in crate::log) fn remove(self, folder: &Path) -> io::Result<()> {
        file::remove_if_exists(&self.path_in(folder)).map(drop)
    }
}
