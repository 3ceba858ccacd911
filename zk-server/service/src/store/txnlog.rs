//! The transaction log, written (Java: `FileTxnLog`, `FilePadding`).
//!
//! A file is a header, then records `[adler32][length][bytes]['B']`, then zeros. A batch of records takes one write call and
//! one `fdatasync`, however many requests wait for it. After a failed write or sync the content of the file is unknown, so
//! the log refuses further appends. The page cache may have dropped what it could not write, and a second sync would claim
//! success. What was not synced is cut off then, so that no later process takes it for durable. A full disk is no such
//! failure: the batch stays in memory and can be written later.
//!
//! - A file is synced before its successor begins. Complete files give their padding back. Those of a killed server do so at the
//!   next start (`store/reserve.rs`). Different from Java, whose padding is sparse: a reserve has room when others fill the disk.
//! - A log that has no room to reserve space continues without a reserve.
//! - On a full disk, epochs take some of the log's reserve, so that elections continue. A sync that finds no room ends the
//!   process.
//! - `txnLogSizeLimitInKb` counts what is written. Java counts the padding too: with it a limit below `preAllocSize` starts a
//!   file with every commit.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use simd_adler32::adler32;

use super::disk::{Disk, DiskFile};
use super::error::{StoreError, is_disk_full};
use super::names;
use crate::ids::Zxid;
use crate::mutants::{self, Mutant};

pub const MAGIC: &[u8; 4] = b"ZKLG";
pub const VERSION: i32 = 2;
/// magic, version, database id (always 0)
pub const FILE_HEADER_LEN: usize = 16;
/// Last byte of a record.
pub const END_MARK: u8 = b'B';
/// checksum and length before a record
pub const PREFIX_LEN: usize = 12;

/// Maximum number of records that one sync covers, and so that a power cut can tear (Java: the default of `maxBatchSize`).
pub const MAX_BATCH_RECORDS: u64 = 1000;

/// More than this is written out before the sync asks for it.
const MAX_BUFFERED_BYTES: usize = 4 << 20;
/// Bytes that the log gives back of its reserve when a small file finds no room.
const RELEASE_STEP_BYTES: u64 = 64 << 10;
/// Maximum capacity that a buffer keeps between batches.
const MAX_SPARE_BUFFER_BYTES: usize = 256 << 10;

#[derive(Debug, Clone, Copy)]
pub struct LogOptions {
    /// bytes by which a file grows ahead of what is written; 0 for none
    pub pre_alloc: u64,
    /// `forceSync=no` leaves it to the kernel when to write
    pub force_sync: bool,
    /// a file that grows past it is followed by a new one
    pub size_limit: Option<u64>,
}

/// Result of a sync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Synced {
    /// The last transaction that is durable; `None` when none was ever appended.
    pub zxid: Option<Zxid>,
    /// Duration of the sync; zero when there was nothing to sync.
    pub elapsed: Duration,
    /// Bytes of records that this sync made durable.
    pub bytes: u64,
}

#[derive(Debug)]
struct OpenLog {
    path: PathBuf,
    /// its name until there are records in it: Java's servers do not start with a log that is empty or
    /// has zeros alone, and this process may be killed at any moment
    writing: Option<PathBuf>,
    file: Box<dyn DiskFile>,
    /// where the next record goes
    position: u64,
    /// the file's length, zeros included
    size: u64,
    name_synced: bool,
    unsynced: u64,
}

impl OpenLog {
    /// Truncates the file to its synced part. An error is ignored, because the caller reports the earlier one.
    fn drop_unsynced(&mut self) {
        // Premise: no client was answered for the bytes behind the last sync.
        let _ = self.file.set_len(self.position - self.unsynced);
    }
}

#[derive(Debug)]
pub struct TxnLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    options: LogOptions,
    current: Option<OpenLog>,
    /// time and bytes of the syncs that [`Self::sync`] has not reported yet
    unreported_time: Duration,
    unreported_bytes: u64,
    /// records not handed to the file yet
    batch: Vec<u8>,
    batch_first: Option<Zxid>,
    /// the disk was full when the batch was to be written
    is_out_of_space: bool,
    last: Option<Zxid>,
    failed: Option<String>,
    /// a file was created since the last call of [`Self::take_has_new_file`]
    has_new_file: bool,
}

impl TxnLog {
    /// `last` is the last transaction on disk: what follows must be newer.
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, options: LogOptions, last: Option<Zxid>) -> Self {
        Self {
            disk,
            dir,
            options,
            current: None,
            unreported_time: Duration::ZERO,
            unreported_bytes: 0,
            batch: Vec::new(),
            batch_first: None,
            is_out_of_space: false,
            last,
            failed: None,
            has_new_file: false,
        }
    }

    pub fn last_zxid(&self) -> Option<Zxid> {
        self.last
    }

    pub(super) fn take_has_new_file(&mut self) -> bool {
        std::mem::take(&mut self.has_new_file)
    }

    /// Whether further records would go to a file that no start can find.
    pub(super) fn is_detached(&self) -> bool {
        self.current.as_ref().is_some_and(|log| !log.file.is_at(&log.path))
    }

    /// Bytes of records in the current file.
    pub fn current_bytes(&self) -> u64 {
        self.current.as_ref().map_or(0, |log| log.position)
    }

    /// Takes a record; it is durable after the next [`Self::sync`].
    pub fn append(&mut self, zxid: Zxid, record: &[u8]) -> Result<(), StoreError> {
        self.check_not_poisoned()?;
        if let Some(last) = self.last.filter(|last| zxid <= *last) {
            return Err(StoreError::OutOfOrder { zxid, last });
        }

        self.batch_first.get_or_insert(zxid);
        push_record(&mut self.batch, record);
        self.last = Some(zxid);

        if self.batch.len() >= MAX_BUFFERED_BYTES && !self.is_out_of_space {
            match self.write_batch() {
                // The sync reports it.
                Err(error) if error.is_disk_full() => {}
                done => done?,
            }
        }
        Ok(())
    }

    /// Gives back a part of the space that is reserved for records. Returns false if no space is reserved.
    pub fn release_preallocation(&mut self) -> bool {
        let Some(log) = &mut self.current else {
            return false;
        };
        let size = log.size.saturating_sub(RELEASE_STEP_BYTES);
        // Premise: all records end before the new size.
        let is_released = size > log.position && log.file.set_len(size).is_ok();
        if is_released {
            log.size = size;
        }
        is_released
    }

    /// Makes everything appended durable.
    pub fn sync(&mut self) -> Result<Synced, StoreError> {
        self.check_not_poisoned()?;
        self.write_batch()?;
        if let Some(mut log) = self.current.take() {
            self.sync_file(&mut log)?;
            let limit = self.options.size_limit;
            let full = limit.is_some_and(|limit| log.position > limit);
            self.current = Some(log);
            if full {
                self.roll()?;
            }
        }

        let elapsed = std::mem::take(&mut self.unreported_time);
        let bytes = std::mem::take(&mut self.unreported_bytes);
        Ok(Synced { zxid: self.last, elapsed, bytes })
    }

    /// The next record starts a new file. This one is synced first: a newer file that outlives a
    /// power cut must never follow one that lost its end.
    pub fn roll(&mut self) -> Result<(), StoreError> {
        self.check_not_poisoned()?;
        self.write_batch()?;
        if let Some(mut log) = self.current.take() {
            self.sync_file(&mut log)?;
            self.trim_preallocation(log)?;
        }
        Ok(())
    }

    /// Syncs and gives the reserved space back.
    pub fn close(&mut self) -> Result<Synced, StoreError> {
        self.roll()?;
        self.sync()
    }

    fn check_not_poisoned(&self) -> Result<(), StoreError> {
        match &self.failed {
            Some(why) => Err(StoreError::Poisoned(why.clone())),
            None => Ok(()),
        }
    }

    fn poison(&mut self, op: &'static str, path: &Path, source: io::Error) -> StoreError {
        let error = StoreError::io(op, path)(source);
        self.failed = Some(error.to_string());
        error
    }

    /// Hands the batch to the file with one write call. After [`StoreError::is_disk_full`] it can be called again.
    fn write_batch(&mut self) -> Result<(), StoreError> {
        let Some(first) = self.batch_first else {
            return Ok(());
        };

        let mut log = match self.current.take() {
            Some(log) => log,
            None => self.create(first)?,
        };
        if log.position == 0 {
            let mut header = [0; FILE_HEADER_LEN];
            header[..4].copy_from_slice(MAGIC);
            header[4..8].copy_from_slice(&VERSION.to_be_bytes());
            self.batch.splice(0..0, header);
        }

        let end = log.position + self.batch.len() as u64;
        let size = padded_size(log.position, end, log.size, self.options.pre_alloc);
        if size > log.size {
            if let Err(e) = log.file.allocate(size) {
                return Err(self.undo_failed_write(log, "reserve space for", e));
            }
            log.size = size;
        }

        if let Err(e) = log.file.write_at(&self.batch, log.position) {
            return Err(self.undo_failed_write(log, "write to", e));
        }

        if let Some(writing) = &log.writing {
            if let Err(e) = self.disk.rename(writing, &log.path) {
                return Err(self.undo_failed_write(log, "rename", e));
            }
            log.writing = None;
            self.has_new_file = true;
        }

        log.unsynced += self.batch.len() as u64;
        log.position = end;
        log.size = log.size.max(end);
        self.current = Some(log);
        self.batch_first = None;
        self.is_out_of_space = false;
        self.batch.clear();
        self.batch.shrink_to(MAX_SPARE_BUFFER_BYTES);
        Ok(())
    }

    /// Truncates a partly written batch, which the next start would otherwise have to copy on a disk that may be full. On a full
    /// disk the batch stays in memory for a retry. Any other error poisons the log.
    fn undo_failed_write(
        &mut self,
        mut log: OpenLog,
        op: &'static str,
        source: io::Error,
    ) -> StoreError {
        if is_disk_full(&source) && log.file.set_len(log.position).is_ok() {
            let error = StoreError::io(op, &log.path)(source);
            if log.position == 0 {
                // The retry adds the file header again.
                self.batch.drain(..FILE_HEADER_LEN);
            }
            log.size = log.position;
            self.current = Some(log);
            self.is_out_of_space = true;
            return error;
        }

        log.drop_unsynced();
        self.poison(op, &log.path, source)
    }

    fn create(&mut self, first: Zxid) -> Result<OpenLog, StoreError> {
        let name = names::log_name(first);
        let path = self.dir.join(&name);
        let writing = self.dir.join(format!("{}{name}", names::WRITING));
        // Premise: no log has this name, so the rename of the new one replaces nothing.
        let created = match self.disk.exists(&path) {
            Ok(false) => self.disk.create(&writing),
            Ok(true) => Err(io::ErrorKind::AlreadyExists.into()),
            Err(e) => Err(e),
        };

        match created {
            Ok(file) => Ok(OpenLog {
                path,
                writing: Some(writing),
                file,
                position: 0,
                size: 0,
                name_synced: false,
                unsynced: 0,
            }),
            Err(e) if is_disk_full(&e) => Err(StoreError::io("create", &path)(e)),
            Err(e) => Err(self.poison("create", &path, e)),
        }
    }

    fn sync_file(&mut self, log: &mut OpenLog) -> Result<(), StoreError> {
        if log.unsynced == 0 || !self.options.force_sync || mutants::is_active(Mutant::SkipSync) {
            log.unsynced = 0;
            return Ok(());
        }

        match log.file.sync() {
            Ok(elapsed) => self.unreported_time += elapsed,
            Err(e) => {
                // What the device has refused may stay in memory as if it were written, and the next start
                // would read it, sync with success, and count on it. It was never acknowledged.
                if !mutants::is_active(Mutant::KeepAfterFailedSync) {
                    log.drop_unsynced();
                }
                return Err(self.poison("sync", &log.path, e));
            }
        }

        // A power cut can lose a new file's directory entry, so its first sync also covers the folder.
        if !log.name_synced {
            if let Err(e) = self.disk.sync_dir(&self.dir) {
                let dir = self.dir.clone();
                return Err(self.poison("sync", &dir, e));
            }
            log.name_synced = true;
        }

        self.unreported_bytes += log.unsynced;
        log.unsynced = 0;
        Ok(())
    }

    /// Gives back what was reserved past the last record of a complete file.
    fn trim_preallocation(&mut self, mut log: OpenLog) -> Result<(), StoreError> {
        if log.size > log.position
            && let Err(e) = log.file.set_len(log.position)
        {
            return Err(self.poison("shorten", &log.path, e));
        }
        Ok(())
    }
}

/// A record as the file holds it.
pub fn push_record(out: &mut Vec<u8>, record: &[u8]) {
    out.reserve(PREFIX_LEN + record.len() + 1);
    out.extend_from_slice(&u64::from(adler32(&record)).to_be_bytes());
    out.extend_from_slice(&(record.len() as u32).to_be_bytes());
    out.extend_from_slice(record);
    out.push(END_MARK);
}

/// The length that a file of `size` gets before bytes from `position` to `end` are written, in
/// Java's steps: it grows when fewer than 4 KiB of zeros are left.
pub fn padded_size(position: u64, end: u64, size: u64, step: u64) -> u64 {
    if step == 0 {
        return size;
    }

    let grow = |position: u64, size: u64| {
        if position + 4096 < size {
            size
        } else if position > size {
            let grown = position + step;
            grown - grown % step
        } else {
            size + step
        }
    };

    // Java pads when the header alone is in the file.
    let header = FILE_HEADER_LEN as u64;
    let size = grow(position.max(header), size.max(header));
    if end > size { grow(end, size) } else { size }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::real::RealDisk;
    use super::*;

    const OPTIONS: LogOptions = LogOptions { pre_alloc: 8192, force_sync: true, size_limit: None };

    fn log(dir: &Path, options: LogOptions) -> TxnLog {
        TxnLog::new(Arc::new(RealDisk), dir.to_owned(), options, None)
    }

    #[test]
    fn files_grow_in_javas_steps() {
        let mib64 = 64 << 20;
        assert_eq!(padded_size(0, 100, 0, mib64), 67_108_880);
        assert_eq!(padded_size(100, 200, 67_108_880, mib64), 67_108_880);
        assert_eq!(padded_size(67_108_000, 67_109_000, 67_108_880, mib64), 2 * mib64 + 16);
        assert_eq!(padded_size(0, 100_000, 0, 8192), 106_496);
        assert_eq!(padded_size(0, 100, 0, 0), 0);
    }

    #[test]
    fn a_rolled_file_keeps_its_records_and_loses_its_padding() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log(dir.path(), OPTIONS);
        log.append(Zxid(1), &[1; 40]).unwrap();
        log.append(Zxid(2), &[2; 50]).unwrap();
        let done = log.sync().unwrap();
        assert_eq!(done.zxid, Some(Zxid(2)));
        assert_eq!(done.bytes, 16 + 53 + 63);
        let first = dir.path().join("log.1");
        assert_eq!(std::fs::metadata(&first).unwrap().len(), 8192 + 16);
        log.roll().unwrap();
        log.append(Zxid(3), &[3; 40]).unwrap();
        log.sync().unwrap();
        assert_eq!(std::fs::metadata(&first).unwrap().len(), 16 + 53 + 63);
        assert!(dir.path().join("log.3").exists());
    }

    #[test]
    fn a_file_over_the_limit_is_followed_by_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions { size_limit: Some(1024), ..OPTIONS };
        let mut log = log(dir.path(), options);
        for zxid in 1..=3 {
            log.append(Zxid(zxid), &[0; 600]).unwrap();
            log.sync().unwrap();
        }
        assert!(dir.path().join("log.1").exists());
        assert!(!dir.path().join("log.2").exists());
        assert!(dir.path().join("log.3").exists());
    }

    #[test]
    fn reserve_is_given_back_only_behind_the_records() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = log(dir.path(), LogOptions { pre_alloc: 4 * RELEASE_STEP_BYTES, ..OPTIONS });
        log.append(Zxid(1), &[7; 70_000]).unwrap();
        log.sync().unwrap();
        let releases = std::iter::repeat_with(|| log.release_preallocation());
        assert_eq!(releases.take(10).filter(|is_released| *is_released).count(), 2);
        let bytes = std::fs::read(dir.path().join("log.1")).unwrap();
        assert!(bytes.iter().filter(|byte| **byte == 7).count() >= 70_000);
    }

    /// A disk that is full while the flag is set. A write then fails halfway.
    #[derive(Debug, Clone, Default)]
    struct FullDisk(Arc<std::sync::atomic::AtomicBool>);

    #[derive(Debug)]
    struct FullFile(Box<dyn DiskFile>, FullDisk);

    impl FullDisk {
        fn set(&self, is_full: bool) {
            self.0.store(is_full, std::sync::atomic::Ordering::Release);
        }
        fn check(&self) -> io::Result<()> {
            if self.0.load(std::sync::atomic::Ordering::Acquire) {
                Err(io::ErrorKind::StorageFull.into())
            } else {
                Ok(())
            }
        }
    }

    impl Disk for FullDisk {
        fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
            Ok(Box::new(FullFile(RealDisk.create(path)?, self.clone())))
        }
        fn open(
            &self,
            path: &Path,
            access: super::super::disk::Access,
        ) -> io::Result<Box<dyn DiskFile>> {
            RealDisk.open(path, access)
        }
        fn list(&self, dir: &Path) -> io::Result<Vec<super::super::disk::DirEntry>> {
            RealDisk.list(dir)
        }
        fn exists(&self, path: &Path) -> io::Result<bool> {
            RealDisk.exists(path)
        }
        fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
            RealDisk.create_dir_all(dir)
        }
        fn writable(&self, dir: &Path) -> io::Result<()> {
            RealDisk.writable(dir)
        }
        fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
            self.check()?;
            RealDisk.rename(from, to)
        }
        fn remove(&self, path: &Path) -> io::Result<()> {
            RealDisk.remove(path)
        }
        fn sync_dir(&self, dir: &Path) -> io::Result<()> {
            RealDisk.sync_dir(dir)
        }
        fn free_space(&self, dir: &Path) -> io::Result<u64> {
            RealDisk.free_space(dir)
        }
    }

    impl DiskFile for FullFile {
        fn size(&self) -> io::Result<u64> {
            self.0.size()
        }
        fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
            self.0.read_at(buf, offset)
        }
        fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
            if let Err(full) = self.1.check() {
                self.0.write_at(&bytes[..bytes.len() / 2], offset)?;
                return Err(full);
            }
            self.0.write_at(bytes, offset)
        }
        fn allocate(&mut self, len: u64) -> io::Result<()> {
            self.0.allocate(len)
        }
        fn set_len(&mut self, len: u64) -> io::Result<()> {
            self.0.set_len(len)
        }
        fn sync(&mut self) -> io::Result<Duration> {
            self.0.sync()
        }
    }

    /// Both for a new file and for one with records.
    #[test]
    fn batch_is_written_when_a_full_disk_has_room_again() {
        let dir = tempfile::tempdir().unwrap();
        let disk = FullDisk::default();
        let sound = tempfile::tempdir().unwrap();
        let mut log = TxnLog::new(Arc::new(disk.clone()), dir.path().to_owned(), OPTIONS, None);
        let mut other = self::log(sound.path(), OPTIONS);
        for zxid in 1..=3 {
            log.append(Zxid(zxid), &[7; 60]).unwrap();
            other.append(Zxid(zxid), &[7; 60]).unwrap();
            disk.set(true);
            for _ in 0..2 {
                assert!(log.sync().unwrap_err().is_disk_full());
                let left = std::fs::metadata(dir.path().join("log.1"));
                assert_eq!(left.map_or(0, |file| file.len()), log.current_bytes());
            }
            disk.set(false);
            assert_eq!(log.sync().unwrap().zxid, Some(Zxid(zxid)));
            other.sync().unwrap();
        }
        log.close().unwrap();
        other.close().unwrap();
        let bytes = |dir: &Path| std::fs::read(dir.join("log.1")).unwrap();
        assert_eq!(bytes(dir.path()), bytes(sound.path()));
    }

    #[test]
    fn zxids_only_grow_and_no_file_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("log.7"), b"precious").unwrap();
        let mut log = log(dir.path(), OPTIONS);
        log.append(Zxid(7), &[0; 40]).unwrap();
        assert_matches!(log.append(Zxid(7), &[0; 40]), Err(StoreError::OutOfOrder { .. }));
        assert_matches!(log.sync(), Err(StoreError::Io { .. }));
        assert_matches!(log.sync(), Err(StoreError::Poisoned(_)));
        assert_matches!(log.append(Zxid(8), &[0; 40]), Err(StoreError::Poisoned(_)));
        let kept = std::fs::read(dir.path().join("log.7")).unwrap();
        assert_eq!(kept, b"precious");
    }
}
