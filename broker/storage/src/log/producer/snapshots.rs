//! Reads the snapshots of the producers, and exchanges them with a thread that derives them again.
//!
//! A snapshot with an open transaction is outdated once compaction has passed it. Compaction may remove that transaction's
//! marker, and a replay from the snapshot would then leave the transaction open for good.

use std::io;
use std::path::Path;

use broker_common::log_files::ProducerEntry;

use super::{Producer, ProducerState, snapshot_path};
use crate::log::{file, hints};

impl ProducerState {
    fn read_snapshot(&self, offset: i64) -> io::Result<Result<Vec<ProducerEntry>, String>> {
        let bytes = hints::read(&snapshot_path(&self.dir, offset))?;
        let bytes = bytes.unwrap_or_else(|| Err("it is gone".to_owned()));
        Ok(bytes.and_then(|bytes| ProducerEntry::parse_all(&bytes)))
    }

    pub(in crate::log) fn has_snapshot_at(&self, offset: i64) -> bool {
        self.snapshots.contains(&offset)
    }

    /// Writes a snapshot at the state's end, also if that is the log's start, where a replay needs none.
    pub(in crate::log) fn ensure_snapshot(&mut self) -> io::Result<()> {
        self.last_snapshot_offset = self.snapshots.last().copied().unwrap_or(0);
        self.take_snapshot().map(drop)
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

        for (id, producer) in entries.into_iter().map(Producer::from_entry) {
            self.ongoing.extend(producer.txn_first_offset.map(|first| (first, id)));
            self.producers.insert(id, producer);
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
    pub(in crate::log) fn remove_outdated_snapshots(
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
        file::write_plain(path, &self.encode_snapshot())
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
