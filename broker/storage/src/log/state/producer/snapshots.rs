//! Reads and writes the snapshots of the producers, and exchanges them with a thread that derives them again.
//!
//! A snapshot with an open transaction is outdated once compaction has passed it. Compaction may remove that transaction's
//! marker, and a replay from the snapshot would then leave the transaction open for good.

use std::io;
use std::path::{Path, PathBuf};

use broker_common::log_files::ProducerEntry;

use super::{Producer, ProducerState, snapshot_path};
use crate::log::files::{file, hints};

/// The remembered batches of each producer that a snapshot stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum StoredBatches {
    /// Apache's broker writes this.
    Last,
    /// Each batch has an entry, in the order of the log. Apache's broker and earlier releases keep a producer's last entry.
    All,
}

impl Producer {
    fn load_entry(&mut self, entry: &ProducerEntry) {
        self.set_epoch(entry.epoch);
        self.coordinator_epoch = entry.coordinator_epoch;
        self.last_timestamp = entry.last_timestamp;
        self.txn_first_offset = entry.txn_first_offset;
        if let Some(batch) = entry.last_batch {
            self.remember(batch);
        }
    }

    fn push_entries(&self, id: i64, stored: StoredBatches, entries: &mut Vec<ProducerEntry>) {
        let mut batches = self.batches.iter().copied();
        let last = ProducerEntry {
            id,
            epoch: self.epoch,
            coordinator_epoch: self.coordinator_epoch,
            last_timestamp: self.last_timestamp,
            txn_first_offset: self.txn_first_offset,
            last_batch: batches.next_back(),
        };

        if stored == StoredBatches::All {
            entries.extend(batches.map(|batch| ProducerEntry {
                // Apache's broker skips expired entries, so none may outlive the last one.
                last_timestamp: batch.timestamp.min(last.last_timestamp),
                last_batch: Some(batch),
                ..last
            }));
        }
        entries.push(last);
    }
}

impl ProducerState {
    /// Returns the content of a snapshot, with the producers in the order of their ids.
    fn encode_snapshot(&self, stored: StoredBatches) -> Vec<u8> {
        let mut entries = Vec::with_capacity(self.producers.len());
        for (id, producer) in &self.producers {
            producer.push_entries(*id, stored, &mut entries);
        }
        entries.sort_by_key(|entry| entry.id);
        ProducerEntry::format_all(&entries)
    }

    /// Writes a snapshot at the state's end unless one exists. Returns the path for the caller to sync.
    pub(in crate::log) fn take_snapshot(&mut self) -> io::Result<Option<PathBuf>> {
        self.take_snapshot_with(StoredBatches::Last)
    }

    pub(in crate::log) fn take_snapshot_with(
        &mut self,
        stored: StoredBatches,
    ) -> io::Result<Option<PathBuf>> {
        if self.map_end_offset <= self.last_snapshot_offset {
            return Ok(None);
        }

        let path = snapshot_path(&self.dir, self.map_end_offset);
        match file::write_plain(&path, &self.encode_snapshot(stored)) {
            // Without the snapshot, a start reads more of the log.
            Err(e) if file::is_full(&e) => return file::remove_if_exists(&path).map(|_| None),
            written => written?,
        }

        self.snapshots.insert(self.map_end_offset);
        self.last_snapshot_offset = self.map_end_offset;
        Ok(Some(path))
    }

    fn read_snapshot(&self, offset: i64) -> io::Result<Result<Vec<ProducerEntry>, String>> {
        let bytes = hints::read(&snapshot_path(&self.dir, offset))?;
        let bytes = bytes.unwrap_or_else(|| Err("it is gone".to_owned()));
        Ok(bytes.and_then(|bytes| ProducerEntry::parse_all(&bytes)))
    }

    pub(in crate::log) fn has_snapshot_at(&self, offset: i64) -> bool {
        self.snapshots.contains(&offset)
    }

    /// Writes a snapshot at the state's end, also if that is the log's start, where a replay needs none.
    pub(in crate::log) fn ensure_snapshot(&mut self, stored: StoredBatches) -> io::Result<()> {
        self.last_snapshot_offset = self.snapshots.last().copied().unwrap_or(0);
        self.take_snapshot_with(stored).map(drop)
    }

    /// Goes back to the snapshot at this offset, and removes the later ones. Returns false if that snapshot is of no use.
    pub(in crate::log) fn resume_at(&mut self, offset: i64) -> io::Result<bool> {
        self.forget_all();
        self.remove_snapshots(|later| later > offset)?;
        Ok(self.load_snapshot(offset)?.is_ok())
    }

    /// Fills the empty state from a snapshot. The inner error says why that snapshot is of no use.
    pub(in crate::log) fn load_snapshot(&mut self, offset: i64) -> io::Result<Result<(), String>> {
        debug_assert!(self.is_empty(), "{}", self.partition);
        let entries = match self.read_snapshot(offset)? {
            Ok(entries) => entries,
            Err(what) => return Ok(Err(what)),
        };

        for entry in &entries {
            self.ongoing.extend(entry.txn_first_offset.map(|first| (first, entry.id)));
            self.producers.entry(entry.id).or_default().load_entry(entry);
        }
        self.last_snapshot_offset = offset;
        self.map_end_offset = offset;
        self.ends_known_from = offset;
        Ok(Ok(()))
    }

    /// Returns whether the snapshot at this offset is intact, and stays right when compaction passes it.
    pub(in crate::log) fn outlasts_compaction(&self, offset: i64) -> io::Result<bool> {
        let entries = self.read_snapshot(offset)?;
        Ok(entries
            .is_ok_and(|entries| entries.iter().all(|entry| entry.txn_first_offset.is_none())))
    }

    /// Removes snapshots until the newest one up to `end` is intact and not outdated. The log is compacted below `cleaned_to`.
    pub(in crate::log::state) fn remove_outdated_snapshots(
        &mut self,
        end: i64,
        cleaned_to: i64,
    ) -> io::Result<()> {
        while let Some(offset) = self.snapshots.range(..=end).next_back().copied() {
            let is_usable = if offset < cleaned_to {
                self.outlasts_compaction(offset)?
            } else {
                self.read_snapshot(offset)?.is_ok()
            };
            if is_usable {
                break;
            }
            self.remove_snapshot(offset)?;
        }
        Ok(())
    }

    /// Writes a snapshot under a temporary name.
    pub(in crate::log) fn write_snapshot_to(&self, path: &Path) -> io::Result<()> {
        file::write_plain(path, &self.encode_snapshot(StoredBatches::Last))
    }

    /// Takes such a file as the snapshot at this offset.
    pub(in crate::log) fn adopt_snapshot(&mut self, offset: i64, path: &Path) -> io::Result<()> {
        self.remove_snapshot(offset)?;
        if file::rename_if_exists(path, &snapshot_path(&self.dir, offset))? {
            self.snapshots.insert(offset);
        }
        Ok(())
    }
}
