//! The segments of one log, and the only code that adds, removes or replaces one. Mirrors Java's `LogSegments`.
//!
//! - The base offsets rise, and the last segment is the active one. Only a start, which takes segments out to recover them, sees none.
//! - A segment leaves by a rename of its files, together with its marker of damage and its producer snapshot.
//! - Each truncation changes the [`Lineage`], which voids the work that other threads have begun.
//! - A segment loses its journal note before it changes other than by an append (`log/files/journal/`).

use std::collections::{VecDeque, vec_deque};
use std::io;
use std::ops::{Deref, Index, IndexMut, Range, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::cut::Prepared;
use super::producer::ProducerState;
use crate::log::files::file::{self, UnsyncedFile};
use crate::log::files::journal::note::JournalNote;
use crate::log::segment::Segment;
use crate::log::segment::names::name_as_swaps;
use crate::mutants::{self, Mutant};

/// The identity of an open log and its number of truncations. The result of background work is valid only while both are unchanged.
#[derive(Debug, Clone, Default)]
pub(in crate::log) struct Lineage {
    log: Arc<()>,
    /// how often it was truncated since it was opened
    truncations: u64,
}

impl Lineage {
    pub(in crate::log) fn is_same_log(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.log, &other.log)
    }
}

impl PartialEq for Lineage {
    fn eq(&self, other: &Self) -> bool {
        self.is_same_log(other) && self.truncations == other.truncations
    }
}

/// A file without further use, to be removed away from the log's owner: giving back the blocks of a large one takes long. A
/// file that is left over is removed when the log is opened again.
#[derive(Debug)]
pub struct FileToDelete {
    path: PathBuf,
    /// `file.delete.delay.ms`: lets a connection finish sending the file's bytes
    pub delay_ms: i64,
}

impl FileToDelete {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the file if it is there.
    pub fn remove(&self) {
        match file::remove_if_exists(&self.path) {
            Ok(_) => tracing::debug!("Removed {}", self.path.display()),
            Err(e) => tracing::warn!("{e}; it stays until the next start"),
        }
    }
}

#[derive(Debug)]
pub(in crate::log) struct Segments {
    list: VecDeque<Segment>,
    /// Files came or went since the folder was last synced.
    dir_changed: bool,
    /// The files that were renamed to `.deleted`.
    files_to_delete: Vec<PathBuf>,
    lineage: Lineage,
    /// The notes that may be on the disk, oldest first. A closed segment has one only until the flush after its roll.
    notes: Vec<JournalNote>,
}

/// Other code reads the list as it likes, but can change only single segments.
impl Deref for Segments {
    type Target = VecDeque<Segment>;

    fn deref(&self) -> &VecDeque<Segment> {
        &self.list
    }
}

impl Index<usize> for Segments {
    type Output = Segment;

    fn index(&self, index: usize) -> &Segment {
        &self.list[index]
    }
}

impl IndexMut<usize> for Segments {
    fn index_mut(&mut self, index: usize) -> &mut Segment {
        &mut self.list[index]
    }
}

impl Segments {
    /// Returns an empty list for a start. The last run may not have synced the folder.
    pub(in crate::log) fn new() -> Self {
        Self {
            list: VecDeque::new(),
            dir_changed: true,
            files_to_delete: Vec::new(),
            lineage: Lineage::default(),
            notes: Vec::new(),
        }
    }

    pub(in crate::log) fn lineage(&self) -> Lineage {
        self.lineage.clone()
    }

    pub(in crate::log) fn range_mut(
        &mut self,
        indexes: impl RangeBounds<usize>,
    ) -> vec_deque::IterMut<'_, Segment> {
        self.list.range_mut(indexes)
    }

    pub(in crate::log) fn active_index(&self) -> usize {
        self.list.len() - 1
    }

    pub(in crate::log) fn active(&self) -> &Segment {
        &self.list[self.active_index()]
    }

    pub(in crate::log) fn active_mut(&mut self) -> &mut Segment {
        let index = self.active_index();
        &mut self.list[index]
    }

    pub(in crate::log) fn is_active_and_empty(&self, index: usize) -> bool {
        index == self.active_index() && self.active().size() == 0
    }

    /// Returns the index of the segment that an offset falls into.
    pub(in crate::log) fn index_of(&self, offset: i64) -> Option<usize> {
        self.list.partition_point(|one| one.base_offset <= offset).checked_sub(1)
    }

    /// Adds a segment, which becomes the active one.
    pub(in crate::log) fn push(&mut self, segment: Segment) {
        let follows_last =
            self.list.back().is_none_or(|last| last.base_offset < segment.base_offset);
        debug_assert!(follows_last, "{} is out of order", segment.data_path().display());

        // Most logs of a large cluster have one segment, and the list would begin with room for four.
        if self.list.len() == self.list.capacity() {
            self.list.reserve_exact(self.list.len().max(1));
        }
        self.list.push_back(segment);
        self.dir_changed = true;
    }

    /// Takes the segments from `index` on out, so that a start can recover them. Their files stay.
    pub(in crate::log) fn take_from(&mut self, index: usize) -> VecDeque<Segment> {
        self.list.split_off(index)
    }

    /// Seals the active segment. Returns the files of all segments from the offset `unflushed` on.
    pub(in crate::log) fn seal(&mut self, unflushed: i64) -> io::Result<Vec<UnsyncedFile>> {
        self.active_mut().seal()?;

        // After a crash there are older segments that were not flushed either.
        let first = self.index_of(unflushed).unwrap_or(0);
        let mut files = Vec::new();
        for segment in self.list.range_mut(first..) {
            files.extend(segment.files_to_sync()?);
            segment.close_handles();
        }
        Ok(files)
    }

    /// Gives a closed segment the offset index and the time index that were derived again.
    pub(in crate::log) fn adopt_indexes(
        &mut self,
        index: usize,
        rebuilt: &mut Segment,
    ) -> io::Result<()> {
        debug_assert!(index < self.active_index());
        debug_assert_eq!(self.list[index].base_offset, rebuilt.base_offset);

        self.dir_changed = true;
        self.list[index].adopt_indexes(rebuilt)
    }

    /// Removes the oldest `count` segments.
    pub(in crate::log) fn remove_first(
        &mut self,
        count: usize,
        producers: &mut ProducerState,
    ) -> io::Result<()> {
        debug_assert!(count <= self.active_index(), "the active segment stays");

        for segment in Vec::from_iter(self.list.drain(..count)) {
            let base = segment.base_offset;
            self.retire(segment, None)?;
            producers.remove_snapshot(base)?;
        }
        Ok(())
    }

    /// Begins a truncation: removes the segments that begin after `offset`, newest first. The first segment stays.
    pub(in crate::log) fn remove_after(
        &mut self,
        offset: i64,
        aside: Option<&Prepared>,
        producers: &mut ProducerState,
    ) -> io::Result<()> {
        self.begin_truncation()?;

        let kept = self.index_of(offset).unwrap_or(0) + 1;
        for segment in self.list.split_off(kept).into_iter().rev() {
            let base = segment.base_offset;
            self.retire(segment, aside)?;
            producers.remove_snapshot(base)?;
        }
        Ok(())
    }

    /// Removes all segments. The caller then adds a new one, which may have the name of a removed one.
    pub(in crate::log) fn remove_all(
        &mut self,
        aside: Option<&Prepared>,
        is_newest_first: bool,
    ) -> io::Result<()> {
        self.begin_truncation()?;

        let mut removed = Vec::from(std::mem::take(&mut self.list));
        if is_newest_first {
            removed.reverse();
        }
        removed.into_iter().try_for_each(|segment| self.retire(segment, aside))
    }

    fn begin_truncation(&mut self) -> io::Result<()> {
        self.lineage.truncations += 1;
        self.dir_changed = true;
        if mutants::is_active(Mutant::TruncateWithJournalNote) {
            self.notes.clear();
        }
        self.release_notes_below(i64::MAX)
    }

    /// Replaces the closed segments with these indexes. A crash between two steps leaves the old segments or the new ones, because
    /// a start continues from what it finds (`log/jobs/swap.rs`).
    pub(in crate::log) fn replace(
        &mut self,
        replaced: Range<usize>,
        mut new: Vec<Segment>,
        aside: Option<&Prepared>,
        producers: &mut ProducerState,
    ) -> io::Result<()> {
        debug_assert!(replaced.end <= self.active_index(), "the active segment stays");

        if !mutants::is_active(Mutant::ReplaceWithJournalNote) {
            self.release_notes_below(self.list[replaced.end].base_offset)?;
        }

        self.dir_changed = true;
        let dir = self.active().dir();
        name_as_swaps(dir, &mut new)?;
        if aside.is_some() {
            // A move into another folder may reach the disk before a rename in this one.
            file::sync_dir(dir)?;
        }

        let later = self.list.split_off(replaced.end);
        let old = self.list.split_off(replaced.start);
        let mut merged: Vec<i64> = old.iter().map(|segment| segment.base_offset).collect();
        merged.retain(|base| new.binary_search_by_key(base, |one| one.base_offset).is_err());

        let removed = old.into_iter().try_for_each(|old| self.retire(old, aside));
        let renamed = removed.and_then(|()| new.iter_mut().try_for_each(|one| one.rename("")));

        // The new segments are inserted even after an error, so that the list has no gap.
        new.into_iter().chain(later).for_each(|segment| self.push(segment));
        renamed?;
        merged.into_iter().try_for_each(|base| producers.remove_snapshot(base))
    }

    /// Moves a segment's data into the cut if it belongs there, and renames the remaining files for their deletion.
    fn retire(&mut self, segment: Segment, aside: Option<&Prepared>) -> io::Result<()> {
        if let Some(aside) = aside {
            aside.take(&segment)?;
        }
        if segment.damage().is_marked() {
            segment.remove_marker();
        }
        self.files_to_delete.extend(segment.mark_deleted()?);
        Ok(())
    }

    pub(in crate::log) fn take_files_to_delete(&mut self, delay_ms: i64) -> Vec<FileToDelete> {
        let paths = std::mem::take(&mut self.files_to_delete);
        paths.into_iter().map(|path| FileToDelete { path, delay_ms }).collect()
    }

    /// Removes the files of former segments without their delay, because the disk needs their space.
    pub(in crate::log) fn free_space(&mut self) {
        self.take_files_to_delete(0).iter().for_each(FileToDelete::remove);
    }

    /// Has the next flush sync the folder.
    pub(in crate::log) fn note_dir_changed(&mut self) {
        self.dir_changed = true;
    }

    pub(in crate::log) fn take_dir_changed(&mut self) -> bool {
        std::mem::take(&mut self.dir_changed)
    }

    pub(in crate::log) fn has_dir_changed(&self) -> bool {
        self.dir_changed
    }

    pub(in crate::log) fn active_note(&self) -> Option<JournalNote> {
        self.notes.last().copied().filter(|note| note.base_offset == self.active().base_offset)
    }

    /// Returns the journal note of the active segment, which it creates if there is none.
    pub(in crate::log) fn ensure_active_note(&mut self) -> io::Result<JournalNote> {
        if let Some(note) = self.active_note() {
            return Ok(note);
        }

        let note = JournalNote::create(self.active().dir(), self.active().base_offset)?;
        self.notes.push(note);
        self.dir_changed = true;
        Ok(note)
    }

    /// Returns the journal notes of the segments that begin below an offset.
    pub(in crate::log) fn notes_below(&self, offset: i64) -> &[JournalNote] {
        &self.notes[..self.notes.partition_point(|note| note.base_offset < offset)]
    }

    /// Makes the journal forget the segments that begin below an offset. Waits for the disk if one of them has a note.
    pub(in crate::log) fn release_notes_below(&mut self, offset: i64) -> io::Result<()> {
        let notes = self.notes_below(offset);
        if notes.is_empty() {
            return Ok(());
        }

        let dir = self.active().dir();
        notes.iter().try_for_each(|note| note.release(dir))?;
        file::sync_dir(dir)?;
        self.on_notes_released(offset);
        Ok(())
    }

    /// Records that the segments below an offset have durably lost their notes.
    pub(in crate::log) fn on_notes_released(&mut self, offset: i64) {
        self.notes.retain(|note| note.base_offset >= offset);
    }

    /// Updates all paths after the log's folder was renamed to `dir`.
    pub(in crate::log) fn set_dir(&mut self, dir: &Path) {
        self.list.iter_mut().for_each(|segment| segment.set_dir(dir));
        for path in &mut self.files_to_delete {
            *path = dir.join(path.file_name().unwrap_or_default());
        }
    }
}
