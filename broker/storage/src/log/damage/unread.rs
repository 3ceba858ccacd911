//! The offsets that damage has hidden while the log derived its state from the batches.
//!
//! The state of the producers, its snapshots and the indexes of aborted transactions each build on all earlier batches. So they
//! stay wrong after a repair or a deletion of the damage, until the log reads them again. It does so once it has no other damage.
//! Until then the name of an empty file stores the offsets, and the log bases none of these decisions on that state:
//!
//! - It serves no transaction below their end to a reader of committed records.
//! - It refuses no batch as out of order.
//! - It is not compacted.

use std::io;
use std::ops::Range;

use crate::log::error::LogError;
use crate::log::file;
use crate::log::partition_log::Log;

const MARKER_PREFIX: &str = "unread-offsets-";

#[derive(Debug, Default)]
pub(in crate::log) struct Unread {
    /// From the first unread offset to the last one.
    offsets: Option<Range<i64>>,
    /// The names of the marker files. A crash can leave more than one.
    markers: Vec<String>,
}

fn parse_marker(name: &str) -> Option<Range<i64>> {
    let (start, end) = name.strip_prefix(MARKER_PREFIX)?.split_once('-')?;
    Some(start.parse().ok()?..end.parse().ok()?)
}

impl Unread {
    /// Finds the markers among the names of a log's files.
    pub(super) fn find(names: &[String]) -> Self {
        let mut unread = Self::default();
        for name in names {
            if let Some(offsets) = parse_marker(name) {
                unread.offsets = Some(unread.joined_with(offsets));
                unread.markers.push(name.clone());
            }
        }
        unread
    }

    fn joined_with(&self, more: Range<i64>) -> Range<i64> {
        match &self.offsets {
            Some(known) => known.start.min(more.start)..known.end.max(more.end),
            None => more,
        }
    }

    pub(super) fn is_present(&self) -> bool {
        self.offsets.is_some()
    }

    pub(super) fn overlaps(&self, offsets: &Range<i64>) -> bool {
        self.offsets.as_ref().is_some_and(|unread| super::overlap(unread, offsets))
    }
}

impl Log {
    /// Returns the end of the offsets that the state of the producers has missed.
    pub(in crate::log) fn unread_end(&self) -> Option<i64> {
        self.damage.unread.offsets.as_ref().map(|offsets| offsets.end)
    }

    /// Records that the derived state has missed the batches with these offsets.
    pub(in crate::log) fn note_unread(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.set_unread(Some(self.damage.unread.joined_with(offsets)));
        }
    }

    /// Forgets the unread offsets from `end` on, because the log ends there.
    pub(in crate::log) fn cut_unread(&mut self, end: i64) {
        let Some(offsets) = &self.damage.unread.offsets else {
            return;
        };
        let rest = offsets.start..offsets.end.min(end);
        self.set_unread((!rest.is_empty()).then_some(rest));
    }

    pub(in crate::log) fn set_unread(&mut self, offsets: Option<Range<i64>>) {
        if offsets == self.damage.unread.offsets {
            return;
        }
        self.damage.unread.offsets = offsets;
        self.damage.has_news = true;

        if let Err(error) = self.store_unread() {
            tracing::warn!(
                "[{}] The state of the producers may be wrong after a restart: {error}",
                self.name
            );
        }
    }

    fn store_unread(&mut self) -> io::Result<()> {
        let unread = &mut self.damage.unread;
        let name =
            unread.offsets.as_ref().map(|at| format!("{MARKER_PREFIX}{}-{}", at.start, at.end));
        if let Some(name) = &name {
            file::write_plain(&self.dir.join(name), b"")?;
        }

        // Premise: after the sync, a power cut can neither take the new marker nor bring back a wrong snapshot.
        let mut former = std::mem::replace(&mut unread.markers, Vec::from_iter(name.clone()));
        former.retain(|one| Some(one) != name.as_ref());
        file::sync_dir(&self.dir)?;
        former.iter().try_for_each(|one| file::remove_if_exists(&self.dir.join(one)).map(drop))
    }

    /// Derives the state again from the first unread offset on, if the log has no other damage.
    pub(super) fn read_again_if_whole(&mut self, now_ms: i64) -> Result<(), LogError> {
        let Some(unread) = self.damage.unread.offsets.clone() else {
            return Ok(());
        };
        if self.has_damaged_files() || self.is_disk_full() {
            return Ok(());
        }

        // A replay across damage that is not found yet would spoil the state again. Its repair leads back here.
        let first = self.segment_index_of(unread.start).unwrap_or(0);
        let snapshot = self.producers.latest_snapshot_until(self.segments[first].base_offset);
        let first_read = snapshot.and_then(|offset| self.segment_index_of(offset)).unwrap_or(0);
        self.inspect_now(first_read);
        if self.has_damaged_files() {
            return Ok(());
        }

        let are_indexes_stored = match self.replay_transactions(first, now_ms) {
            Err(LogError::Io(error)) => return self.poison_on_error(Err(error)),
            replayed => replayed?,
        };
        if are_indexes_stored && !self.has_damaged_files() {
            self.set_unread(None);
        }
        Ok(())
    }

    /// Inspects the segments from the index `first` on.
    fn inspect_now(&mut self, first: usize) {
        for index in first..self.segments.len() {
            let Some(inspection) = self.inspection_from(self.segments[index].base_offset) else {
                break;
            };
            match inspection.run(&mut |_bytes| true) {
                Ok(findings) => _ = self.apply_findings(findings),
                Err(_) => self.suspect(index),
            }
        }
    }
}
