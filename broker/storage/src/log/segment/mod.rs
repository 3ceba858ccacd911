//! One segment: data file, its indexes, and what is known about them. Mirrors Java's `LogSegment`.
//!
//! Knows nothing of producers, epochs or other segments; reads no clock.

pub(super) mod batches;
mod damage;
mod end;
pub(super) mod header_walk;
mod holes;
mod index;
mod indexes;
pub(super) mod names;
pub(super) mod output;
mod prefix;
pub(super) mod scan;
mod summary;
pub(super) mod txn_index;
pub(super) mod views;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker_common::log_files::{AbortedTxn, first_offset};
use broker_common::set_aside::DAMAGED;
use bytes::Bytes;
use proto::records::{BatchHeader, NO_TIMESTAMP, RecordsError, V2_OVERHEAD};

use super::files::file::{self, DataFile, Disk, UnsyncedFile, WriteBack};
use index::{OffsetIndex, TimeIndex};
use scan::{ScanError, Scanner};
use txn_index::TxnIndex;
use views::{CheckedRange, LastWrite, SealedSegment};

pub(super) use damage::{DamageEvent, Hole, SegmentDamage, Signs};
pub(super) use end::SegmentEnd;
pub(super) use holes::IntactPart;
pub(super) use prefix::Prefix;

/// Positions of the newest batches are remembered, so that consumers at the tail cost no read.
const MAX_RECENT_POSITIONS: usize = 32;

/// At the end of the names of new segments that are not complete, and of complete ones that are to take the place of
/// others.
pub(super) const CLEANED: &str = ".cleaned";
pub(super) const SWAP: &str = ".swap";
/// At the end of the names of a segment that a repair is writing. A start removes such files.
pub(super) const REPAIRED: &str = ".tmp";

static NEXT_SERIAL: AtomicU64 = AtomicU64::new(0);

/// The bytes of a batch.
#[derive(Debug)]
pub(super) enum Content<'a> {
    /// A part of what a leader sent, written by [`Segment::write_buffered`] together with what follows it there.
    Piece(&'a Bytes, Range<usize>),
    /// A new header for what a producer sent, written by [`Segment::write_buffered`].
    Parts([u8; V2_OVERHEAD], Bytes),
}

/// Where one batch lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BatchPosition {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    pub(super) position: u64,
    pub(super) size: usize,
    /// The batch has no record.
    pub(super) is_empty: bool,
}

impl BatchPosition {
    pub(super) fn new(position: u64, header: &BatchHeader) -> Self {
        Self {
            first_offset: first_offset(header),
            last_offset: header.last_offset(),
            position,
            size: header.size,
            is_empty: header.magic >= 2 && header.count == 0,
        }
    }
}

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) base_offset: i64,
    /// Tells the segment from one that has taken its place.
    pub(super) serial: u64,
    damage: Option<Box<SegmentDamage>>,
    pub(super) checked: Vec<CheckedRange>,
    log: DataFile,
    offsets: OffsetIndex,
    times: TimeIndex,
    pub(super) txns: TxnIndex,
    /// timestamp of the first batch, for time-based roll
    rolling_timestamp: Option<i64>,
    created_ms: i64,
    /// A monotonic time at which it had all of its records. An append clears it.
    pub(super) stored_at_ms: Option<i64>,
    /// newest timestamp and the last offset of its batch; read from the index when first needed
    max_timestamp: Option<(i64, i64)>,
    bytes_since_index: u64,
    recent: VecDeque<BatchPosition>,
    /// A batch of a transaction was appended since the segment was opened.
    pub(super) has_new_transactions: bool,
}

pub(super) fn file_name(base_offset: i64, suffix: &str) -> String {
    format!("{base_offset:020}{suffix}")
}

/// Returns an unused path next to `data` for what recovery removes from it at `position`.
pub(super) fn damaged_path(data: &Path, base_offset: i64, position: u64) -> PathBuf {
    let mut path = data.with_file_name(format!("{base_offset:020}-{position}{DAMAGED}"));
    // Premise: no earlier recovery has kept records under that name.
    let mut repeat = 1;
    while path.exists() {
        repeat += 1;
        path.set_file_name(format!("{base_offset:020}-{position}-{repeat}{DAMAGED}"));
    }
    path
}

impl Segment {
    pub(super) fn open(dir: &Path, base_offset: i64, now_ms: i64) -> io::Result<Self> {
        Self::open_as(dir, base_offset, "", now_ms)
    }

    /// Opens a segment whose file names have the suffix `end`.
    fn open_as(dir: &Path, base_offset: i64, end: &str, now_ms: i64) -> io::Result<Self> {
        let path = |suffix: &str| -> PathBuf {
            dir.join(format!("{}{end}", file_name(base_offset, suffix)))
        };
        let log = DataFile::at_path(path(".log"))?;
        Ok(Self {
            base_offset,
            serial: NEXT_SERIAL.fetch_add(1, Ordering::AcqRel),
            damage: None,
            checked: Vec::new(),
            offsets: OffsetIndex::at_path(path(".index"), base_offset)?,
            times: TimeIndex::at_path(path(".timeindex"), base_offset)?,
            txns: TxnIndex::at_path(path(".txnindex"), &log)?,
            log,
            rolling_timestamp: None,
            created_ms: now_ms,
            stored_at_ms: None,
            max_timestamp: None,
            bytes_since_index: 0,
            recent: VecDeque::new(),
            has_new_transactions: false,
        })
    }

    /// Creates an empty segment next to the segments that it will replace.
    pub(super) fn create_cleaned(dir: &Path, base_offset: i64, now_ms: i64) -> io::Result<Self> {
        Self::create_as(dir, base_offset, CLEANED, now_ms)
    }

    /// Creates an empty segment whose files have this at the end of their names.
    pub(super) fn create_as(
        dir: &Path,
        base_offset: i64,
        end: &str,
        now_ms: i64,
    ) -> io::Result<Self> {
        let open = || Self::open_as(dir, base_offset, end, now_ms);
        // An interrupted attempt may have left files with these names.
        open()?.remove()?;
        open()
    }

    /// Opens a segment read-only. Its owner may remove it at any time.
    pub(super) fn to_read(dir: &Path, base_offset: i64) -> io::Result<Self> {
        let mut segment = Self::open(dir, base_offset, 0)?;
        segment.files().into_iter().for_each(DataFile::set_read_only);
        Ok(segment)
    }

    /// Data, offsets, times and transactions.
    fn files(&mut self) -> [&mut DataFile; 4] {
        [&mut self.log, self.offsets.file(), self.times.file(), self.txns.file()]
    }

    /// Makes the files exist, as Java's do from the start. A new segment's data stays open for appends; what a start finds
    /// is opened by the first one.
    pub(super) fn create_files(&mut self) -> io::Result<()> {
        if !self.log.exists() {
            self.log.handle()?;
        }
        for index in [self.offsets.file(), self.times.file()] {
            if !index.exists() {
                index.handle()?;
                index.close_handle();
            }
        }
        Ok(())
    }

    /// Creates an empty segment with its files, or leaves none of them.
    pub(super) fn create(dir: &Path, base_offset: i64, now_ms: i64) -> io::Result<Self> {
        let mut segment = Self::open(dir, base_offset, now_ms)?;
        match segment.create_files() {
            Ok(()) => Ok(segment),
            Err(error) => segment.remove().and(Err(error)),
        }
    }

    pub(super) fn size(&self) -> u64 {
        self.log.len()
    }

    /// The first offset of the batches whose positions are remembered.
    pub(super) fn first_recent_offset(&self) -> Option<i64> {
        self.recent.front().map(|first| first.first_offset)
    }

    /// Returns the size of the last batch, if its position is remembered.
    pub(super) fn last_batch_bytes(&self) -> Option<u64> {
        self.recent.back().map(|last| self.size() - last.position)
    }

    pub(super) fn has_recent_empty_batch(&self) -> bool {
        self.recent.iter().any(|batch| batch.is_empty)
    }

    /// Whether everything from here on is of the last appends.
    pub(super) fn is_in_recent_appends(&self, position: u64) -> bool {
        self.recent.front().is_some_and(|first| first.position <= position)
    }

    pub(super) fn handle(&mut self) -> io::Result<Arc<File>> {
        self.log.handle()
    }

    pub(super) fn can_hold(&self, offset: i64) -> bool {
        (0..=i64::from(i32::MAX)).contains(&(offset - self.base_offset))
    }

    /// Returns the newest timestamp, and the last offset of its batch.
    pub(super) fn newest_timestamp(&mut self, disk: Disk) -> io::Result<(i64, i64)> {
        if let Some(newest) = self.max_timestamp {
            return Ok(newest);
        }
        let newest = self.times.last(disk)?.unwrap_or((NO_TIMESTAMP, self.base_offset));
        self.max_timestamp = Some(newest);
        Ok(newest)
    }

    /// The timestamp that retention by time uses: that of the newest record, or the file's age if no record has one.
    pub(super) fn largest_timestamp(&mut self, disk: Disk) -> io::Result<i64> {
        let (timestamp, _) = self.newest_timestamp(disk)?;
        Ok(if timestamp >= 0 { timestamp } else { self.log.modified_ms() })
    }

    /// Returns a monotonic time at which the segment had all of its records. Without an earlier one, that is `mono_ms`.
    pub(super) fn stored_at_ms(&mut self, mono_ms: i64) -> i64 {
        *self.stored_at_ms.get_or_insert(mono_ms)
    }

    pub(super) fn modified_ms(&self) -> i64 {
        self.log.modified_ms()
    }

    pub(super) fn set_modified(&mut self, ms: i64) -> io::Result<()> {
        self.log.set_modified(ms)
    }

    /// Describes the segment for the cleaner.
    pub(super) fn describe(&self) -> SealedSegment {
        SealedSegment {
            base_offset: self.base_offset,
            size: self.log.len(),
            index_size: self.offsets.size().max(self.times.size()),
            newest_timestamp: self.max_timestamp.map_or(NO_TIMESTAMP, |newest| newest.0),
        }
    }

    /// Age of this segment when a batch with this timestamp arrives. With `uses_clock`, it is at least the time since its opening.
    pub(super) fn age_for_roll(
        &mut self,
        now_ms: i64,
        timestamp: i64,
        uses_clock: bool,
    ) -> io::Result<i64> {
        if self.rolling_timestamp.is_none() && self.log.len() > 0 {
            let first = Scanner::new(&mut self.log, 0, Disk::Wait)
                .next_header_past_damage(self.base_offset)?;
            self.rolling_timestamp = first.map(|(_, h)| h.max_timestamp);
        }

        let open_ms = now_ms - self.created_ms;
        Ok(match self.rolling_timestamp {
            Some(first @ 0..) if uses_clock => timestamp.saturating_sub(first).max(open_ms),
            Some(first @ 0..) => timestamp.saturating_sub(first),
            _ => open_ms,
        })
    }

    pub(super) fn is_index_full(&self, max_index_bytes: u64) -> bool {
        self.offsets.is_full(max_index_bytes) || self.times.is_full(max_index_bytes)
    }

    /// Appends one batch.
    pub(super) fn append(
        &mut self,
        header: &BatchHeader,
        content: Content<'_>,
        interval: u64,
    ) -> io::Result<()> {
        self.stored_at_ms = None;
        self.has_new_transactions |= header.is_transactional();
        let position = self.log.len();
        match content {
            Content::Piece(bytes, piece) => self.log.append_piece(bytes, piece)?,
            Content::Parts(head, records) => self.log.append_soon(head, records)?,
        }

        if position == 0 {
            self.rolling_timestamp = Some(header.max_timestamp);
        }

        self.index_batch(header, position, interval)?;
        if self.recent.len() == MAX_RECENT_POSITIONS {
            self.recent.pop_front();
        }

        self.recent.push_back(BatchPosition::new(position, header));
        Ok(())
    }

    /// Discards the buffered batches that are not written yet.
    pub(super) fn drop_unwritten(&mut self) {
        self.log.drop_unwritten();
    }

    pub(super) fn copy_unwritten(&self) -> Option<LastWrite> {
        let (file, position, bytes) = self.log.copy_unwritten()?;
        Some(LastWrite { file, position, bytes })
    }

    /// Writes the batches that were appended.
    pub(super) fn write_buffered(&mut self) -> io::Result<()> {
        self.log.write_buffered()
    }

    pub(super) fn take_write_back(&mut self) -> Option<WriteBack> {
        self.log.take_write_back()
    }

    fn index_batch(
        &mut self,
        header: &BatchHeader,
        position: u64,
        interval: u64,
    ) -> io::Result<()> {
        let newest = self.newest_timestamp(Disk::Wait)?;
        // what compaction has emptied has no record of that time
        if header.max_timestamp > newest.0 && header.count > 0 {
            self.max_timestamp = Some((header.max_timestamp, header.last_offset()));
        }

        if self.bytes_since_index > interval {
            let (timestamp, offset) = self.newest_timestamp(Disk::Wait)?;
            self.offsets.append(header.last_offset(), position)?;
            self.times.maybe_append(timestamp, offset)?;
            self.bytes_since_index = 0;
        }

        self.bytes_since_index += header.size as u64;
        Ok(())
    }

    pub(super) fn append_aborted(&mut self, txn: AbortedTxn) -> io::Result<()> {
        self.txns.append(txn)
    }

    /// The first batch whose last offset is at or above `offset`.
    pub(super) fn locate(
        &mut self,
        offset: i64,
        disk: Disk,
    ) -> Result<Option<BatchPosition>, ScanError> {
        // A remembered batch may lie in a hole. A cut there would forget the hole's first part.
        if let Some(hole) = self.locate_hole(offset) {
            return Ok(Some(hole));
        }
        if self.recent.front().is_some_and(|first| first.first_offset <= offset) {
            let n = self.recent.partition_point(|b| b.last_offset < offset);
            return Ok(self.recent.get(n).copied());
        }
        let found = self.locate_header(offset, disk)?;
        Ok(found.map(|(position, header)| BatchPosition::new(position, &header)))
    }

    pub(super) fn locate_header(
        &mut self,
        offset: i64,
        disk: Disk,
    ) -> Result<Option<(u64, BatchHeader)>, ScanError> {
        let after_holes = self.intact_part(offset, i64::MAX).bytes.start;
        let indexed = self.offsets.lookup(offset, disk)?;
        let mut start = indexed.max(after_holes);
        loop {
            let mut scanner = Scanner::new(&mut self.log, start, disk);
            while let Some((position, header)) = scanner.next_header()? {
                // A wrong entry that leads to a later batch would hide the records before it.
                if position == indexed && indexed > after_holes && first_offset(&header) > offset {
                    return Err(RecordsError::Corrupt("the offset index is wrong".into()).into());
                }
                if header.last_offset() >= offset {
                    return Ok(Some((position, header)));
                }
            }

            // A damaged size that reaches beyond the file does not hide the batches behind it.
            let end = scanner.position();
            if end >= self.log.len() {
                return Ok(None);
            }
            let Some(behind) = self.offsets.offset_at_or_after(end + 1, disk)? else {
                return Ok(None);
            };

            let next_start = self.offsets.lookup(behind, disk)?;
            // A damaged index may lead back.
            if next_start <= start {
                return Ok(None);
            }
            start = next_start;
        }
    }

    /// Offset of the first index entry at or after a position: a bound that aborted transactions
    /// are collected for.
    pub(super) fn offset_at_or_after(
        &mut self,
        position: u64,
        disk: Disk,
    ) -> io::Result<Option<i64>> {
        self.offsets.offset_at_or_after(position, disk)
    }

    /// Walks batches from the one that holds `offset` on.
    pub(super) fn scan_from(&mut self, offset: i64, disk: Disk) -> io::Result<Scanner<'_>> {
        let start = self.offsets.lookup(offset, disk)?;
        Ok(Scanner::new(&mut self.log, start, disk))
    }

    /// Walks batches from where a search for `timestamp` may start.
    pub(super) fn scan_from_timestamp(
        &mut self,
        timestamp: i64,
        from_offset: i64,
        disk: Disk,
    ) -> io::Result<Scanner<'_>> {
        let start = from_offset.max(self.base_offset);
        let indexed = self.times.lookup(timestamp, disk)?;
        let is_usable = indexed > start && self.confirms_time_entry(timestamp, indexed, disk)?;

        // A wrong offset index may lead past the batches.
        let position = match self.locate_header(if is_usable { indexed } else { start }, disk) {
            Ok(Some((position, _))) => position,
            Ok(None) | Err(ScanError::Records(_)) => 0,
            Err(ScanError::Io(error)) => return Err(error),
        };
        Ok(self.scan_with(position, disk))
    }

    /// Clears the indexes, so that `reindex` can rebuild them.
    pub(super) fn reset_indexes(&mut self) -> io::Result<()> {
        self.offsets.clear()?;
        self.times.clear()?;
        self.txns.clear()?;
        self.max_timestamp = None;
        self.bytes_since_index = 0;
        self.recent.clear();
        Ok(())
    }

    /// Enters a batch that recovery found sound at `position` into the indexes.
    pub(super) fn reindex(
        &mut self,
        header: &BatchHeader,
        position: u64,
        interval: u64,
    ) -> io::Result<()> {
        self.index_batch(header, position, interval)
    }

    /// Completes the rebuilt indexes, and writes them.
    pub(super) fn finish_reindex(&mut self) -> io::Result<()> {
        self.finish_active_reindex()?;
        self.close_indexes()
    }

    /// Finishes the new index of the active segment, whose last entries are in memory.
    pub(super) fn finish_active_reindex(&mut self) -> io::Result<()> {
        self.bytes_since_index = 0;
        match self.max_timestamp {
            Some((timestamp, offset)) => self.times.maybe_append(timestamp, offset),
            None => Ok(()),
        }
    }

    /// Cuts off what lies at `position` and after it, of which no index has an entry.
    pub(super) fn truncate_data(&mut self, position: u64) -> io::Result<()> {
        self.log.truncate(position)
    }

    /// Copies the bytes from `position` on into a file in the same folder, under a name that no log loads.
    pub(super) fn save_tail_copy(&mut self, position: u64) -> io::Result<PathBuf> {
        let to = damaged_path(self.log.path(), self.base_offset, position);
        self.log.copy_range(position..self.log.len(), &to)?;
        file::sync_path(&to)?;
        to.parent().map_or(Ok(()), file::sync_dir)?;
        Ok(to)
    }

    /// Removes the indexes, and gives the data the name that `save_tail_copy` gives to a copy.
    pub(super) fn keep_as_damaged(self) -> io::Result<PathBuf> {
        let to = damaged_path(self.log.path(), self.base_offset, 0);
        file::rename_if_exists(self.log.path(), &to)?;
        self.remove()?;
        Ok(to)
    }

    /// Copies a range of the data into a new file.
    pub(super) fn copy_data(&mut self, range: Range<u64>, to: &Path) -> io::Result<()> {
        self.log.copy_range(range, to)
    }

    /// Moves the data into another folder, if that exists. The segment is then to be deleted.
    pub(super) fn move_data_to(&self, dir: &Path) -> io::Result<()> {
        let to = dir.join(file_name(self.base_offset, ".log"));
        file::rename_if_exists(self.log.path(), &to).map(drop)
    }

    pub(super) fn scan(&mut self, position: u64) -> Scanner<'_> {
        self.scan_with(position, Disk::Wait)
    }

    pub(super) fn scan_with(&mut self, position: u64, disk: Disk) -> Scanner<'_> {
        Scanner::new(&mut self.log, position, disk)
    }

    /// Removes every batch that holds or follows `offset`; returns where the removed offsets begin. `head` is a copy of the data that
    /// stays, and gets the former data in exchange.
    pub(super) fn truncate_to(
        &mut self,
        offset: i64,
        head: Option<&Path>,
        now_ms: i64,
    ) -> Result<i64, ScanError> {
        self.check_index_before_cut(offset)?;
        let cut = self.locate(offset, Disk::Wait)?;

        // A hole goes as a whole, and may have had several batches before the offset.
        let end = cut.map_or(offset, |cut| cut.first_offset.min(offset));
        self.offsets.truncate_to(end)?;
        self.times.truncate_to(end)?;
        if !self.txns.truncate_to(end)? {
            self.distrust_aborts();
        }

        match (cut, head) {
            (Some(cut), Some(head)) => self.log.truncate_by_exchange(cut.position, head)?,
            (Some(cut), None) => self.log.truncate(cut.position)?,
            (None, _) => {}
        }

        if self.log.len() == 0 {
            self.created_ms = now_ms;
            self.rolling_timestamp = None;
        }

        self.recent.retain(|b| b.last_offset < end);
        self.forget_damage_from(end);
        self.bytes_since_index = 0;
        self.reload_newest_timestamp()?;
        Ok(end)
    }

    fn reload_newest_timestamp(&mut self) -> io::Result<()> {
        let (mut newest, mut at) =
            self.times.last(Disk::Wait)?.unwrap_or((NO_TIMESTAMP, self.base_offset));
        let base = self.base_offset;
        let mut scanner = self.scan_from(at, Disk::Wait)?;
        while let Some((_, header)) = scanner.next_header_past_damage(base)? {
            if header.max_timestamp > newest {
                newest = header.max_timestamp;
                at = header.last_offset();
            }
        }

        self.max_timestamp = Some((newest, at));
        Ok(())
    }

    fn close_indexes(&mut self) -> io::Result<()> {
        self.txns.store_checksum(&self.log);
        self.write_indexes()
    }

    fn write_indexes(&mut self) -> io::Result<()> {
        if let Some((timestamp, offset)) = self.max_timestamp {
            self.times.maybe_append(timestamp, offset)?;
        }
        self.offsets.write()?;
        self.times.write()
    }

    /// Ends the appends, and writes the last time index entry, as Java does on roll and close.
    pub(super) fn seal(&mut self) -> io::Result<()> {
        self.newest_timestamp(Disk::Wait)?;
        self.recent = VecDeque::new();
        self.close_indexes()
    }

    /// Closes the files until they are used again.
    pub(super) fn close_handles(&mut self) {
        self.files().into_iter().for_each(DataFile::close_handle);
    }

    pub(super) fn data_to_sync(&mut self) -> io::Result<UnsyncedFile> {
        self.log.prepare_sync()
    }

    /// The files to fsync so that everything appended so far is durable.
    pub(super) fn files_to_sync(&mut self) -> io::Result<Vec<UnsyncedFile>> {
        self.offsets.write()?;
        self.times.write()?;
        let mut files = vec![self.data_to_sync()?];
        let aborted = Some(self.txns.file()).filter(|txns| txns.len() > 0);
        for index in [self.offsets.file(), self.times.file()].into_iter().chain(aborted) {
            files.push(index.prepare_sync()?);
            index.close_handle();
        }
        Ok(files)
    }

    pub(super) fn has_suffix(&self, end: &str) -> bool {
        self.log.path().to_string_lossy().ends_with(end)
    }

    /// Renames the segment's files to their usual names plus the suffix `end`.
    pub(super) fn rename(&mut self, end: &str) -> io::Result<()> {
        let base = self.base_offset;
        let kinds = [".log", ".index", ".timeindex", ".txnindex"];
        for (data, kind) in self.files().into_iter().zip(kinds) {
            let name = format!("{}{end}", file_name(base, kind));
            let to = data.path().with_file_name(name);
            data.rename(to)?;
        }
        Ok(())
    }

    /// Renames all files to `.deleted` and returns their new paths.
    pub(super) fn mark_deleted(mut self) -> io::Result<Vec<PathBuf>> {
        let mut marked = Vec::with_capacity(4);
        for data in self.files() {
            let mut to = data.path().as_os_str().to_owned();
            to.push(".deleted");
            if data.rename(PathBuf::from(&to))? {
                marked.push(PathBuf::from(to));
            }
        }
        Ok(marked)
    }

    /// Removes all files now.
    pub(super) fn remove(mut self) -> io::Result<()> {
        for data in self.files() {
            file::remove_if_exists(data.path())?;
        }
        Ok(())
    }

    pub(super) fn set_dir(&mut self, dir: &Path) {
        for data in self.files() {
            data.set_dir(dir);
        }
    }
}

/// Reports unreadable batches as damage of the medium, for callers that only read.
pub(super) fn to_io_error(e: ScanError) -> io::Error {
    match e {
        ScanError::Io(e) => e,
        ScanError::Records(e) => io::Error::new(io::ErrorKind::InvalidData, e.to_string()),
    }
}
