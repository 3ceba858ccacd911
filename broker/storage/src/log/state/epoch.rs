//! Which leader epoch began at which offset, kept in `leader-epoch-checkpoint`. Mirrors Java's
//! `LeaderEpochFileCache` (KIP-101, KIP-279).
//!
//! The entries are one value, which the log's owner changes in memory. A flush of the log writes them first. The file is
//! thus correct below the recovery point, and recovery reads the rest from the records. So a new epoch of thousands of
//! partitions makes no thread wait for the disk.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::EpochEntry;
use proto_runtime::sync::Mutex;

use crate::log::files::hints;

pub(in crate::log) const FILE: &str = "leader-epoch-checkpoint";

/// The epochs of one log. Pure.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeaderEpochs {
    /// epochs and offsets both grow
    entries: Vec<EpochEntry>,
    /// grows with every change
    version: u64,
}

impl LeaderEpochs {
    fn parse(bytes: &[u8]) -> Result<Self, String> {
        let mut epochs = Self::default();
        for entry in EpochEntry::parse_all(bytes)? {
            epochs.assign(entry.epoch, entry.start_offset);
        }
        epochs.version = 0;
        Ok(epochs)
    }

    fn to_text(&self) -> String {
        debug_assert!(
            self.entries.is_sorted_by(|a, b| a.epoch < b.epoch && a.start_offset < b.start_offset),
            "epochs and their offsets grow: {:?}",
            self.entries
        );
        EpochEntry::format_all(&self.entries)
    }

    pub(crate) fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    pub(crate) fn latest(&self) -> Option<EpochEntry> {
        self.entries.last().copied()
    }

    pub(in crate::log) fn earliest(&self) -> Option<EpochEntry> {
        self.entries.first().copied()
    }

    /// Records that `epoch` writes from `start_offset` on; whether that was new.
    pub(crate) fn assign(&mut self, epoch: LeaderEpoch, start_offset: i64) -> bool {
        let is_known = |l: EpochEntry| l.epoch == epoch && l.start_offset <= start_offset;
        if self.latest().is_some_and(is_known) || epoch.known().is_none() || start_offset < 0 {
            return false;
        }
        // Entries that contradict the new one came from a leader whose records were truncated.
        while self.latest().is_some_and(|l| l.epoch >= epoch || l.start_offset >= start_offset) {
            self.entries.pop();
        }
        self.entries.push(EpochEntry { epoch, start_offset });
        self.version += 1;
        true
    }

    /// Adds an epoch that recovery found, which may be older than the known ones.
    pub(in crate::log) fn recover(&mut self, epoch: LeaderEpoch, start_offset: i64) {
        if self.latest().is_none_or(|l| epoch > l.epoch) {
            self.assign(epoch, start_offset);
        }
    }

    /// Returns the epoch of the batch after the known ones. If the following batch has an earlier epoch that fits the known ones,
    /// damage has raised this one.
    pub(in crate::log) fn confirm(&self, epoch: i32, following: Option<i32>) -> LeaderEpoch {
        let latest = self.latest().map_or(0, |entry| entry.epoch.get());
        LeaderEpoch(following.filter(|next| (latest..epoch).contains(next)).unwrap_or(epoch))
    }

    /// Returns whether a batch at this offset may have this epoch. A follower of a compacted log records an epoch at the first
    /// batch that it gets, so the epoch may have begun earlier.
    pub(in crate::log) fn allows(&self, epoch: LeaderEpoch, offset: i64) -> bool {
        let begun = self.entries.partition_point(|entry| entry.start_offset <= offset);
        let lowest = self.entries[..begun].last();
        let highest = self.entries.get(begun).or(lowest);
        lowest.is_none_or(|entry| entry.epoch <= epoch)
            && highest.is_none_or(|entry| epoch <= entry.epoch)
    }

    /// Records the epoch of a batch that a repair puts between the others.
    pub(in crate::log) fn insert(&mut self, epoch: LeaderEpoch, start_offset: i64) {
        let begun = self.entries.partition_point(|entry| entry.start_offset <= start_offset);
        let is_new = self.entries[..begun]
            .last()
            .is_none_or(|last| last.epoch < epoch && last.start_offset < start_offset);
        if !is_new || epoch.known().is_none() {
            return;
        }

        match self.entries.get_mut(begun) {
            Some(next) if next.epoch == epoch => next.start_offset = start_offset,
            Some(next) if next.epoch > epoch => {
                self.entries.insert(begun, EpochEntry { epoch, start_offset })
            }
            _ => return,
        }
        self.version += 1;
    }

    /// Removes the epochs that began at or after `end_offset`.
    pub(crate) fn truncate_from_end(&mut self, end_offset: i64) {
        let before = self.entries.len();
        self.entries.retain(|e| e.start_offset < end_offset);
        if self.entries.len() != before {
            self.version += 1;
        }
    }

    /// Moves the epoch that holds `start_offset` up to it and removes those before.
    pub(crate) fn truncate_from_start(&mut self, start_offset: i64) {
        let passed = self.entries.partition_point(|e| e.start_offset <= start_offset);
        let Some(last) = passed.checked_sub(1) else {
            return;
        };
        if last == 0 && self.entries[0].start_offset == start_offset {
            return;
        }
        self.entries[last].start_offset = start_offset;
        self.entries.drain(..last);
        self.version += 1;
    }

    /// Skips the next write if the file already has the entries that the start has rebuilt.
    pub(in crate::log) fn compare_with_stored(&mut self, stored: &Self) {
        if self.entries == stored.entries {
            self.version = 0;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.version += 1;
    }

    /// Returns the entries of the epochs that have written these offsets.
    pub(in crate::log) fn entries_for(&self, offsets: &Range<i64>) -> &[EpochEntry] {
        let begun = self.entries.partition_point(|entry| entry.start_offset <= offsets.start);
        let end = self.entries.partition_point(|entry| entry.start_offset < offsets.end);
        &self.entries[begun.saturating_sub(1).min(end)..end]
    }

    /// The epoch that wrote `offset`.
    pub(in crate::log) fn epoch_for(&self, offset: i64) -> Option<LeaderEpoch> {
        let n = self.entries.partition_point(|e| e.start_offset <= offset);
        n.checked_sub(1).map(|i| self.entries[i].epoch)
    }

    /// The largest epoch at or below the requested one and the offset where it ends
    /// (OffsetForLeaderEpoch); `None` where Java answers "undefined".
    pub(crate) fn end_offset_for(
        &self,
        requested: LeaderEpoch,
        log_end: i64,
    ) -> Option<(LeaderEpoch, i64)> {
        let latest = self.latest()?;
        if requested == latest.epoch {
            return Some((requested, log_end));
        }
        let requested = requested.known()?;
        let n = self.entries.partition_point(|e| e.epoch <= requested);
        let higher = self.entries.get(n)?;
        let epoch = if n == 0 { requested } else { self.entries[n - 1].epoch };
        Some((epoch, higher.start_offset))
    }
}

/// Content and path of the file on the disk.
#[derive(Debug)]
struct Written {
    /// none once the log is gone: another one may have its name
    path: Option<PathBuf>,
    /// of the entries
    version: u64,
}

/// The file of a log that is open.
#[derive(Debug)]
pub(in crate::log) struct EpochFile(Arc<Mutex<Written>>);

/// Entries to be written away from the log's owner.
#[derive(Debug)]
pub(in crate::log) struct EpochWrite {
    file: Arc<Mutex<Written>>,
    epochs: LeaderEpochs,
}

impl Drop for EpochFile {
    fn drop(&mut self) {
        self.0.lock().path = None;
    }
}

impl EpochFile {
    /// Reads the file in `dir`; `Err` with its text: it is damaged and must be rebuilt.
    pub(in crate::log) fn open(dir: &Path) -> io::Result<(Self, Result<LeaderEpochs, String>)> {
        let path = dir.join(FILE);
        let epochs = match hints::read(&path)? {
            Some(bytes) => bytes.and_then(|bytes| LeaderEpochs::parse(&bytes)),
            None => Ok(LeaderEpochs::default()),
        };
        let written = Written { path: Some(path), version: 0 };
        Ok((Self(Arc::new(Mutex::new(written))), epochs))
    }

    /// Returns the pending write, if anything has changed.
    pub(in crate::log) fn to_write(&self, epochs: &LeaderEpochs) -> Option<EpochWrite> {
        (self.0.lock().version < epochs.version)
            .then(|| EpochWrite { file: self.0.clone(), epochs: epochs.clone() })
    }

    /// Writes what has changed; durable when it returns.
    pub(in crate::log) fn write(&self, epochs: &LeaderEpochs) -> io::Result<()> {
        self.to_write(epochs).map_or(Ok(()), |write| write.run())
    }

    pub(in crate::log) fn set_dir(&self, dir: &Path) {
        self.0.lock().path = Some(dir.join(FILE));
    }
}

impl EpochWrite {
    /// Durable when it returns; a later state that is there already stays.
    pub(in crate::log) fn run(&self) -> io::Result<()> {
        let mut written = self.file.lock();
        if written.version < self.epochs.version {
            if let Some(path) = &written.path {
                hints::write(path, self.epochs.to_text().as_bytes())?;
            }
            written.version = self.epochs.version;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(epochs: &LeaderEpochs) -> Vec<(i32, i64)> {
        let entries = epochs.entries().iter();
        entries.map(|e| (e.epoch.get(), e.start_offset)).collect()
    }

    #[test]
    fn ends_of_epochs_as_java_answers() {
        let mut epochs = LeaderEpochs::default();
        for (epoch, offset) in [(2, 0), (2, 5), (4, 10), (7, 20)] {
            epochs.assign(LeaderEpoch(epoch), offset);
        }
        assert_eq!(epochs.to_text(), "0\n3\n2 0\n4 10\n7 20\n");
        let ends: Vec<_> = [0, 2, 3, 4, 6, 7, 8]
            .map(|e| {
                epochs.end_offset_for(LeaderEpoch(e), 30).map(|(epoch, end)| (epoch.get(), end))
            })
            .into();
        assert_eq!(
            ends,
            [
                Some((0, 0)),
                Some((2, 10)),
                Some((2, 10)),
                Some((4, 20)),
                Some((4, 20)),
                Some((7, 30)),
                None
            ]
        );
        let holders = [9, 10, 99].map(|offset| epochs.epoch_for(offset));
        assert_eq!(holders, [2, 4, 7].map(LeaderEpoch).map(Some));
        epochs.truncate_from_start(15);
        assert_eq!(entries(&epochs), [(4, 15), (7, 20)]);
        epochs.truncate_from_end(20);
        epochs.assign(LeaderEpoch(9), 12);
        assert_eq!(entries(&epochs), [(9, 12)]);
    }

    #[test]
    fn a_late_write_replaces_neither_a_later_one_nor_another_logs() {
        let dir = tempfile::tempdir().unwrap();
        let text = || std::fs::read_to_string(dir.path().join(FILE)).ok();
        let (of_log, read) = EpochFile::open(dir.path()).unwrap();
        let mut epochs = read.unwrap();
        assert!(of_log.to_write(&epochs).is_none());
        epochs.assign(LeaderEpoch(1), 0);
        let late = of_log.to_write(&epochs).unwrap();
        epochs.assign(LeaderEpoch(2), 5);
        of_log.write(&epochs).unwrap();
        late.run().unwrap();
        assert_eq!(text().unwrap(), "0\n2\n1 0\n2 5\n");
        assert!(of_log.to_write(&epochs).is_none());
        let (_, again) = EpochFile::open(dir.path()).unwrap();
        assert_eq!(again.unwrap().entries(), epochs.entries());

        epochs.assign(LeaderEpoch(3), 9);
        let late = of_log.to_write(&epochs).unwrap();
        drop(of_log);
        crate::log::file::remove_if_exists(&dir.path().join(FILE)).unwrap();
        late.run().unwrap();
        assert_eq!(text(), None);
    }
}
