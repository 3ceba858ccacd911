//! Sparse indexes of a segment: offset to position, and timestamp to offset. Entries byte-equal with
//! Java's `OffsetIndex` and `TimeIndex`.
//!
//! Java maps the file at its full size and trims it on roll and close; here the file simply grows, and entries wait in
//! memory until a block of them is worth a write. A crash may lose those, as it may lose Java's unsynced pages: segments
//! past the recovery point are indexed again.

use std::io;
use std::path::PathBuf;

use crate::log::files::file::{DataFile, Disk};
use crate::log::files::sectors::is_unreadable;

/// Entries are written when this many bytes have gathered.
const WRITE_BLOCK_BYTES: usize = 1024;

/// A search that has come down to this many bytes reads them at once.
const LINEAR_SEARCH_BYTES: usize = 4096;

/// Fixed-size entries in a file, the newest of them still in memory. The file is open only while it is read or
/// written: a partition keeps one descriptor, its data's.
#[derive(Debug)]
struct Entries<const N: usize> {
    file: DataFile,
    pending: Vec<u8>,
}

impl<const N: usize> Entries<N> {
    fn at_path(path: PathBuf) -> io::Result<Self> {
        Ok(Self { file: DataFile::at_path(path)?, pending: Vec::new() })
    }

    fn len(&self) -> usize {
        self.file.len() as usize / N + self.pending.len() / N
    }

    fn get(&mut self, n: usize, disk: Disk) -> io::Result<[u8; N]> {
        let mut out = [0; N];
        self.get_all(n, &mut out, disk)?;
        Ok(out)
    }

    fn push(&mut self, entry: [u8; N]) -> io::Result<()> {
        self.pending.extend_from_slice(&entry);
        if self.pending.len() >= WRITE_BLOCK_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> io::Result<()> {
        if !self.pending.is_empty() {
            self.file.append([&self.pending, &[]])?;
            self.file.close_handle();
            self.pending.clear();
        }
        Ok(())
    }

    fn truncate(&mut self, entries: usize) -> io::Result<()> {
        let len = (entries * N) as u64;
        let pending = len.saturating_sub(self.file.len());
        self.pending.truncate(pending as usize);
        self.file.truncate(len)?;
        self.file.close_handle();
        Ok(())
    }

    /// Passes on the result of a read that a change needs. If the file is damaged, it drops all entries instead: a sparse index
    /// may omit any of them, and a failed change would take the disk offline.
    fn clear_if_damaged<T>(&mut self, read: io::Result<T>) -> io::Result<Option<T>> {
        match read {
            Err(error) if is_unreadable(&error) || error.kind() == io::ErrorKind::UnexpectedEof => {
                tracing::warn!(
                    "{} is damaged, and begins again: {error}. No record is lost.",
                    self.file.path().display()
                );
                self.truncate(0).map(|()| None)
            }
            read => read.map(Some),
        }
    }

    /// Keeps the leading entries that satisfy `below`.
    fn keep_prefix(&mut self, below: impl Fn(&[u8; N]) -> bool) -> io::Result<()> {
        let found = self.partition_point(Disk::Wait, below);
        let count = self.clear_if_damaged(found)?.map_or(0, |found| found.count);
        self.truncate(count)
    }

    fn last(&mut self, disk: Disk) -> io::Result<Option<[u8; N]>> {
        let Some(n) = self.len().checked_sub(1) else {
            return Ok(None);
        };
        let entry = self.get(n, disk)?;
        self.file.close_handle();
        Ok(Some(entry))
    }

    /// Number of leading entries that satisfy `below`, which must hold for a prefix; with the last
    /// of them and the next one.
    fn partition_point(
        &mut self,
        disk: Disk,
        below: impl Fn(&[u8; N]) -> bool,
    ) -> io::Result<Found<N>> {
        let mut low = 0;
        let mut high = self.len();
        let mut last = None;
        let mut next = None;
        let mut near = [0; LINEAR_SEARCH_BYTES];
        let mut near_from = usize::MAX;
        while low < high {
            let mid = low + (high - low) / 2;
            if near_from == usize::MAX && (high - low) * N <= LINEAR_SEARCH_BYTES {
                near_from = low;
                self.get_all(low, &mut near[..(high - low) * N], disk)?;
            }

            let entry = match near_from {
                usize::MAX => self.get(mid, disk)?,
                from => entry_at(&near, mid - from),
            };
            if below(&entry) {
                low = mid + 1;
                last = Some(entry);
            } else {
                high = mid;
                next = Some(entry);
            }
        }
        Ok(Found { count: low, last, next })
    }

    /// Entries from `n` on, as many as fit into `out`.
    fn get_all(&mut self, n: usize, out: &mut [u8], disk: Disk) -> io::Result<()> {
        let at = n * N;
        let stored = self.file.len() as usize;
        let in_file = stored.saturating_sub(at).min(out.len());
        let (from_file, from_memory) = out.split_at_mut(in_file);
        if in_file > 0 && self.file.read_at(from_file, at as u64, disk)? < in_file {
            return Err(truncated_error());
        }
        let pending = &self.pending[(at + in_file).saturating_sub(stored)..];
        from_memory.copy_from_slice(&pending[..from_memory.len()]);
        Ok(())
    }
}

/// Result of a search.
struct Found<const N: usize> {
    count: usize,
    /// the last entry of those counted
    last: Option<[u8; N]>,
    /// the first one that is not
    next: Option<[u8; N]>,
}

fn entry_at<const N: usize>(bytes: &[u8], n: usize) -> [u8; N] {
    let mut entry = [0; N];
    entry.copy_from_slice(&bytes[n * N..][..N]);
    entry
}

pub(in crate::log) fn truncated_error() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "index file is shorter than it was")
}

fn i32_of(bytes: &[u8]) -> i32 {
    i32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
}

/// Offset to file position.
#[derive(Debug)]
pub(in crate::log) struct OffsetIndex {
    entries: Entries<8>,
    base: i64,
}

impl OffsetIndex {
    pub(in crate::log) fn at_path(path: PathBuf, base: i64) -> io::Result<Self> {
        Ok(Self { entries: Entries::at_path(path)?, base })
    }

    pub(in crate::log) fn file(&mut self) -> &mut DataFile {
        &mut self.entries.file
    }

    pub(in crate::log) fn written_size(&self) -> u64 {
        self.entries.file.len()
    }

    /// Size in bytes, with the entries that are not written yet.
    pub(in crate::log) fn size(&self) -> u64 {
        self.entries.len() as u64 * 8
    }

    /// Whether the index can be what it claims for a data file of this size.
    pub(super) fn is_sane(&mut self, log_size: u64) -> io::Result<bool> {
        if !self.entries.file.len().is_multiple_of(8) || !self.entries.file.exists() {
            return Ok(false);
        }
        let Some((offset, position)) = self.last(Disk::Wait)? else {
            return Ok(true);
        };
        Ok(offset >= self.base && position < log_size)
    }

    fn decode(&self, entry: [u8; 8]) -> (i64, u64) {
        (self.base + i64::from(i32_of(&entry)), u64::from(i32_of(&entry[4..]) as u32))
    }

    pub(in crate::log) fn last(&mut self, disk: Disk) -> io::Result<Option<(i64, u64)>> {
        let entry = self.entries.last(disk)?;
        Ok(entry.map(|entry| self.decode(entry)))
    }

    pub(in crate::log) fn is_full(&self, max_bytes: u64) -> bool {
        self.entries.len() as u64 >= max_bytes / 8
    }

    pub(in crate::log) fn append(&mut self, offset: i64, position: u64) -> io::Result<()> {
        let relative = (offset - self.base) as i32;
        let mut entry = [0; 8];
        entry[..4].copy_from_slice(&relative.to_be_bytes());
        entry[4..].copy_from_slice(&(position as u32).to_be_bytes());
        self.entries.push(entry)
    }

    /// Position of the last entry at or below `offset`, or 0.
    pub(in crate::log) fn lookup(&mut self, offset: i64, disk: Disk) -> io::Result<u64> {
        let relative = offset - self.base;
        let found = self.entries.partition_point(disk, |e| i64::from(i32_of(e)) <= relative)?;
        self.entries.file.close_handle();
        Ok(found.last.map_or(0, |entry| self.decode(entry).1))
    }

    /// Offset of the first entry whose position is at least `position`.
    pub(in crate::log) fn offset_at_or_after(
        &mut self,
        position: u64,
        disk: Disk,
    ) -> io::Result<Option<i64>> {
        let found =
            self.entries.partition_point(disk, |e| u64::from(i32_of(&e[4..]) as u32) < position)?;
        self.entries.file.close_handle();
        Ok(found.next.map(|entry| self.decode(entry).0))
    }

    /// Removes the entries at or above `offset`.
    pub(in crate::log) fn truncate_to(&mut self, offset: i64) -> io::Result<()> {
        let relative = offset - self.base;
        self.entries.keep_prefix(|e| i64::from(i32_of(e)) < relative)
    }

    /// Removes all entries.
    pub(in crate::log) fn clear(&mut self) -> io::Result<()> {
        self.entries.truncate(0)
    }

    pub(in crate::log) fn write(&mut self) -> io::Result<()> {
        self.entries.write()
    }
}

/// Timestamp to offset: up to the offset of an entry no record is newer than its timestamp.
#[derive(Debug)]
pub(in crate::log) struct TimeIndex {
    entries: Entries<12>,
    base: i64,
}

impl TimeIndex {
    pub(in crate::log) fn at_path(path: PathBuf, base: i64) -> io::Result<Self> {
        Ok(Self { entries: Entries::at_path(path)?, base })
    }

    pub(in crate::log) fn file(&mut self) -> &mut DataFile {
        &mut self.entries.file
    }

    pub(in crate::log) fn written_size(&self) -> u64 {
        self.entries.file.len()
    }

    pub(in crate::log) fn size(&self) -> u64 {
        self.entries.len() as u64 * 12
    }

    pub(super) fn is_sane(&mut self) -> io::Result<bool> {
        if !self.entries.file.len().is_multiple_of(12) {
            return Ok(false);
        }
        let Some((timestamp, offset)) = self.last(Disk::Wait)? else {
            return Ok(true);
        };
        let first = self.entries.get(0, Disk::Wait)?;
        Ok(offset >= self.base && self.decode(first).0 <= timestamp)
    }

    fn decode(&self, e: [u8; 12]) -> (i64, i64) {
        let timestamp = i64::from_be_bytes([e[0], e[1], e[2], e[3], e[4], e[5], e[6], e[7]]);
        (timestamp, self.base + i64::from(i32_of(&e[8..])))
    }

    pub(in crate::log) fn last(&mut self, disk: Disk) -> io::Result<Option<(i64, i64)>> {
        let entry = self.entries.last(disk)?;
        Ok(entry.map(|entry| self.decode(entry)))
    }

    /// One slot is kept for the entry written on roll.
    pub(in crate::log) fn is_full(&self, max_bytes: u64) -> bool {
        self.entries.len() as u64 + 1 >= max_bytes / 12
    }

    /// Appends if the timestamp is above the last one.
    pub(super) fn maybe_append(&mut self, timestamp: i64, offset: i64) -> io::Result<()> {
        let last = self.last(Disk::Wait);
        let last = self.entries.clear_if_damaged(last)?.flatten();
        let (last_timestamp, last_offset) = last.unwrap_or((-1, self.base));
        if timestamp <= last_timestamp || offset < last_offset {
            return Ok(());
        }
        let mut entry = [0; 12];
        entry[..8].copy_from_slice(&timestamp.to_be_bytes());
        entry[8..].copy_from_slice(&((offset - self.base) as i32).to_be_bytes());
        self.entries.push(entry)
    }

    /// Offset up to which every record is older than or as old as some timestamp at or below this.
    pub(in crate::log) fn lookup(&mut self, timestamp: i64, disk: Disk) -> io::Result<i64> {
        let found = self.entries.partition_point(disk, |e| {
            i64::from_be_bytes([e[0], e[1], e[2], e[3], e[4], e[5], e[6], e[7]]) <= timestamp
        })?;
        self.entries.file.close_handle();
        Ok(found.last.map_or(self.base, |entry| self.decode(entry).1))
    }

    /// Removes the entries at or above `offset`.
    pub(in crate::log) fn truncate_to(&mut self, offset: i64) -> io::Result<()> {
        let relative = offset - self.base;
        self.entries.keep_prefix(|e| i64::from(i32_of(&e[8..])) < relative)
    }

    /// Removes all entries.
    pub(in crate::log) fn clear(&mut self) -> io::Result<()> {
        self.entries.truncate(0)
    }

    pub(in crate::log) fn write(&mut self) -> io::Result<()> {
        self.entries.write()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_across_file_and_memory() {
        let dir = tempfile::tempdir().unwrap();
        let mut index =
            OffsetIndex::at_path(dir.path().join("00000000000000000100.index"), 100).unwrap();
        for i in 0..300 {
            index.append(100 + i * 10, i as u64 * 4096).unwrap();
        }
        for (offset, want) in
            [(99, 0), (100, 0), (109, 0), (110, 4096), (3095, 299 * 4096), (9999, 299 * 4096)]
        {
            assert_eq!(index.lookup(offset, Disk::Wait).unwrap(), want, "{offset}");
        }
        assert_eq!(index.offset_at_or_after(4097, Disk::Wait).unwrap(), Some(120));
        index.truncate_to(150).unwrap();
        assert_eq!(index.last(Disk::Wait).unwrap(), Some((140, 4 * 4096)));
        let mut again =
            OffsetIndex::at_path(dir.path().join("00000000000000000100.index"), 100).unwrap();
        assert!(again.is_sane(1 << 20).unwrap());
        assert!(!again.is_sane(4096).unwrap(), "points past the data");
        assert_eq!(again.last(Disk::Wait).unwrap(), Some((140, 4 * 4096)));
    }

    #[test]
    fn unreadable_index_fails_no_append_and_no_truncation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("00000000000000000000.timeindex");
        let mut index = TimeIndex::at_path(path.clone(), 0).unwrap();
        for offset in 1..3 {
            index.maybe_append(offset * 10, offset).unwrap();
            index.write().unwrap();
            assert_eq!(index.last(Disk::Wait).unwrap(), Some((offset * 10, offset)));
            crate::log::simulated_sectors::set_unreadable(&path, 0).unwrap();
        }

        index.truncate_to(2).unwrap();
        assert_eq!(index.last(Disk::Wait).unwrap(), None);
    }

    #[test]
    fn every_entry_is_found_in_a_long_index() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = OffsetIndex::at_path(dir.path().join("0.index"), 0).unwrap();
        let count = 3 * LINEAR_SEARCH_BYTES as u64 / 8 + 17;
        for n in 0..count {
            index.append(10 + n as i64 * 10, n * 100).unwrap();
        }
        for n in 0..count {
            let offset = 10 + n as i64 * 10;
            for (at, position) in [(offset, n * 100), (offset + 9, n * 100)] {
                assert_eq!(index.lookup(at, Disk::Wait).unwrap(), position);
            }
            let next = index.offset_at_or_after(n * 100, Disk::Wait).unwrap();
            assert_eq!(next, Some(offset));
        }
        let behind = index.offset_at_or_after(count * 100, Disk::Wait).unwrap();
        assert_eq!(behind, None);
    }

    #[test]
    fn time_entries_only_grow() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = TimeIndex::at_path(dir.path().join("x.timeindex"), 5).unwrap();
        for (t, o) in [(10, 6), (9, 7), (10, 8), (20, 9)] {
            index.maybe_append(t, o).unwrap();
        }
        assert_eq!(index.last(Disk::Wait).unwrap(), Some((20, 9)));
        assert_eq!(
            (
                index.lookup(9, Disk::Wait).unwrap(),
                index.lookup(10, Disk::Wait).unwrap(),
                index.lookup(99, Disk::Wait).unwrap()
            ),
            (5, 6, 9)
        );
        index.truncate_to(9).unwrap();
        assert_eq!(index.last(Disk::Wait).unwrap(), Some((10, 6)));
    }
}
