//! The log's access to the disk: files of data, small files replaced as a whole, directories.
//!
//! `sectors.rs` has the reads past the page cache, and those of unreadable sectors.
//! Never retries a failed write or fsync: the caller stops appending instead.

#![allow(clippy::disallowed_methods, reason = "the log's file layer")]

mod attributes;
#[cfg(test)]
pub(in crate::log) mod crash;
pub(crate) mod overlay;
mod unsynced;
mod write_back;

use std::fs::{self, File};
use std::io::{self, IoSlice, IoSliceMut, Seek, SeekFrom};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use proto::records::V2_OVERHEAD;
use proto_runtime::process::disk_space::Volume;
use proto_runtime::process::files;
use proto_runtime::process::proc::ProcessDir;
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use super::ops::{self, Existing, Op};
use super::path_error::with_path_context;
use super::sectors;
use write_back::WRITE_BACK_BYTES;

pub(in crate::log) use attributes::{
    END_NOTE, attribute, numbers, remove_attribute, set_attribute, set_numbers,
};
pub(in crate::log) use unsynced::{UnsyncedFile, as_failed_sync};
pub use write_back::WriteBack;

/// Whether a read may wait for the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    Wait,
    /// fails with [`NotCached`] instead
    Never,
}

/// Bytes of one read where the data is not in memory.
const READ_BLOCK_BYTES: u64 = 128 << 10;

/// Bytes of a file that are not in memory. A thread that may block has to read them first.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{} bytes at {position} of {} are not in memory", len, path.display())]
pub struct NotCached {
    path: PathBuf,
    position: u64,
    len: usize,
}

impl NotCached {
    /// Returns the range that a read with [`Disk::Never`] did not find in memory.
    pub fn from_error(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    /// Adds the following `bytes` to the range in an error, if it has one.
    pub(in crate::log) fn extend(error: &mut io::Error, bytes: usize) {
        if let Some(range) = error.get_mut().and_then(|inner| inner.downcast_mut::<Self>()) {
            range.len = range.len.saturating_add(bytes);
        }
    }

    /// Brings the bytes into memory, with those around them.
    pub fn load(&self) -> io::Result<()> {
        let file = ops::open(&self.path).map_err(|e| with_path_context(&self.path, "open", e))?;
        let mut at = self.position - self.position % READ_BLOCK_BYTES;
        let end = self.position + self.len as u64;
        let mut block = vec![0; READ_BLOCK_BYTES as usize];
        while at < end {
            match file.read_at(&mut block, at) {
                Ok(0) => break,
                Ok(read) => at += read as u64,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(with_path_context(&self.path, "read", e)),
            }
        }
        Ok(())
    }
}

/// New records of up to this many bytes are copied into a response. It then leaves in one write, and sendfile would take four
/// more calls.
pub const MAX_COPIED_BYTES: usize = 32 << 10;

/// Batches that one call writes at most.
const MAX_BATCHES_PER_WRITE: usize = 32;

/// A file that is written at its end and read anywhere. Opened when first used.
#[derive(Debug)]
pub(in crate::log) struct DataFile {
    path: PathBuf,
    file: Option<Arc<File>>,
    /// Another owner writes the file, so it is not created if it is missing.
    is_read_only: bool,
    len: u64,
    /// write-back was started for everything below
    written_back: u64,
    /// the last batches of `len`, which are not in the file yet: header and records
    unwritten: Vec<([u8; V2_OVERHEAD], Bytes)>,
    /// or this part of what a leader sent
    piece: Option<(Bytes, Range<usize>)>,
}

impl DataFile {
    /// The file at `path`, which need not exist; then it is created when first written.
    pub(in crate::log) fn at_path(path: PathBuf) -> io::Result<Self> {
        let len = match fs::metadata(&path) {
            Ok(meta) => meta.len(),
            Err(e) if e.kind() == io::ErrorKind::NotFound => 0,
            Err(e) => return Err(with_path_context(&path, "stat", e)),
        };
        Ok(Self {
            path,
            file: None,
            is_read_only: false,
            len,
            written_back: len - len % WRITE_BACK_BYTES,
            unwritten: Vec::new(),
            piece: None,
        })
    }

    /// Marks the file as read-only, as another owner writes it.
    pub(in crate::log) fn set_read_only(&mut self) {
        self.is_read_only = true;
    }

    pub(in crate::log) fn path(&self) -> &Path {
        &self.path
    }

    pub(in crate::log) fn len(&self) -> u64 {
        self.len
    }

    /// The open file, shared with the connections that send its bytes.
    pub(in crate::log) fn handle(&mut self) -> io::Result<Arc<File>> {
        self.write_buffered()?;
        self.open(self.len)
    }

    /// Opens the file, which should have `stored_len` bytes.
    pub(super) fn open(&mut self, stored_len: u64) -> io::Result<Arc<File>> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }

        let opened = if self.is_read_only {
            ops::open(&self.path)
        } else {
            ops::create(&self.path, Existing::Keep)
        };
        let file = opened.map_err(|e| with_path_context(&self.path, "open", e))?;

        // A file that has vanished is empty now. Without the note, the next start would take that for the work of a compaction.
        if stored_len > 0 && !self.is_read_only && file.metadata().is_ok_and(|now| now.len() == 0) {
            let _ = set_attribute(&self.path, END_NOTE, b"1");
        }

        let file = Arc::new(file);
        self.file = Some(file.clone());
        Ok(file)
    }

    /// Closes the file until it is used again.
    pub(in crate::log) fn close_handle(&mut self) {
        self.file = None;
    }

    pub(in crate::log) fn append(&mut self, parts: [&[u8]; 2]) -> io::Result<()> {
        let file = self.handle()?;
        let mut slices = parts.map(IoSlice::new);
        let written = Op::WriteAt(&file, &mut slices, self.len).run();
        if written.is_err() {
            self.cut_to_len();
        }
        written.map_err(|e| with_path_context(&self.path, "write", e))?;
        self.len += (parts[0].len() + parts[1].len()) as u64;
        Ok(())
    }

    /// Buffers a batch. [`Self::write_buffered`] writes it, or an earlier call that needs the file.
    pub(in crate::log) fn append_soon(
        &mut self,
        head: [u8; V2_OVERHEAD],
        records: Bytes,
    ) -> io::Result<()> {
        if self.unwritten.len() == MAX_BATCHES_PER_WRITE || self.piece.is_some() {
            self.write_buffered()?;
        }
        self.len += (head.len() + records.len()) as u64;
        self.unwritten.push((head, records));
        Ok(())
    }

    /// Returns the buffered batches with their file and position, up to [`MAX_COPIED_BYTES`].
    pub(in crate::log) fn copy_unwritten(&self) -> Option<(Arc<File>, u64, Bytes)> {
        let len: usize = self.unwritten.iter().map(|(head, rest)| head.len() + rest.len()).sum();
        if !(1..=MAX_COPIED_BYTES).contains(&len) {
            return None;
        }
        let file = self.file.clone()?;
        let mut bytes = Vec::with_capacity(len);
        for (head, records) in &self.unwritten {
            bytes.extend_from_slice(head);
            bytes.extend_from_slice(records);
        }
        Some((file, self.len - len as u64, bytes.into()))
    }

    /// Buffers a part of `bytes`. Adjacent parts of the same buffer are written with one call.
    pub(in crate::log) fn append_piece(
        &mut self,
        bytes: &Bytes,
        part: Range<usize>,
    ) -> io::Result<()> {
        let size = part.len() as u64;
        match &mut self.piece {
            Some((of, piece)) if of.as_ptr() == bytes.as_ptr() && piece.end == part.start => {
                piece.end = part.end;
            }
            _ => {
                self.write_buffered()?;
                self.piece = Some((bytes.clone(), part));
            }
        }

        self.len += size;
        Ok(())
    }

    /// Writes all that was appended, with one call. What fails is not tried again.
    pub(in crate::log) fn write_buffered(&mut self) -> io::Result<()> {
        if let Some((bytes, piece)) = self.piece.take() {
            let position = self.len - piece.len() as u64;
            return self.write_at(position, &mut [IoSlice::new(&bytes[piece])]);
        }
        if self.unwritten.is_empty() {
            return Ok(());
        }

        let mut batches = std::mem::take(&mut self.unwritten);
        let mut slices = [IoSlice::new(&[]); 2 * MAX_BATCHES_PER_WRITE];
        let mut len = 0;
        for ((head, records), slots) in batches.iter().zip(slices.as_chunks_mut::<2>().0) {
            len += (head.len() + records.len()) as u64;
            slots[0] = IoSlice::new(head);
            slots[1] = IoSlice::new(records);
        }

        let written = self.write_at(self.len - len, &mut slices[..2 * batches.len()]);
        batches.clear();
        self.unwritten = batches;
        written
    }

    /// Writes what lies between `position` and the end; after an error the file ends there.
    fn write_at(&mut self, position: u64, slices: &mut [IoSlice<'_>]) -> io::Result<()> {
        let written = self.open(position).and_then(|file| {
            Op::WriteAt(&file, slices, position)
                .run()
                .map_err(|e| with_path_context(&self.path, "write", e))
        });
        if written.is_err() {
            self.len = position;
            self.cut_to_len();
        }
        written
    }

    /// Removes the bytes that a failed write may have left after `len`.
    fn cut_to_len(&mut self) {
        if let Some(file) = &self.file {
            // where that fails too, recovery does it
            let _ = Op::Truncate(file, self.len).run();
        }
    }

    /// Forgets what was appended and is not in the file.
    pub(in crate::log) fn drop_unwritten(&mut self) {
        if let Some((_, piece)) = self.piece.take() {
            self.len -= piece.len() as u64;
        }
        for (head, records) in self.unwritten.drain(..) {
            self.len -= (head.len() + records.len()) as u64;
        }
    }

    /// Returns the pieces that were completed since the last call.
    pub(in crate::log) fn take_write_back(&mut self) -> Option<WriteBack> {
        let is_written = self.unwritten.is_empty() && self.piece.is_none();
        if !is_written {
            return None;
        }

        let file = self.file.as_ref()?;
        let end = self.len - self.len % WRITE_BACK_BYTES;
        let start = std::mem::replace(&mut self.written_back, end);
        (start < end).then(|| WriteBack { file: file.clone(), range: start..end })
    }

    /// Reads into `out` from `position`; returns how much was there.
    pub(in crate::log) fn read_at(
        &mut self,
        out: &mut [u8],
        position: u64,
        disk: Disk,
    ) -> io::Result<usize> {
        if disk == Disk::Never {
            match self.read_from_memory(out, position) {
                Err(e) if e.kind() == io::ErrorKind::Unsupported => {}
                done => return done,
            }
        }
        let file = self.handle()?;
        sectors::read_fully(&file, out, position)
            .map_err(|e| with_path_context(&self.path, "read", e))
    }

    /// Reads without waiting for the disk. `Unsupported` where the system does not know what is in
    /// memory.
    fn read_from_memory(&mut self, out: &mut [u8], position: u64) -> io::Result<usize> {
        if self.file.is_none() {
            self.open_from_memory(position, out.len())?;
        }

        let file = self.handle()?;
        let mut done = 0;
        while done < out.len() {
            let at = position + done as u64;
            let left = &mut [IoSliceMut::new(&mut out[done..])];
            match preadv2(&*file, left, at, ReadWriteFlags::NOWAIT) {
                Ok(0) if at >= self.len => break,
                // Linux 5.9 and 5.10 return 0 before the end of a file (readv(2), BUGS)
                Ok(0) => return Err(io::ErrorKind::Unsupported.into()),
                Ok(n) => done += n,
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return Err(self.not_cached_error(at, out.len() - done)),
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::PERM) => {
                    return Err(io::ErrorKind::Unsupported.into());
                }
                Err(e) => return Err(with_path_context(&self.path, "read", e.into())),
            }
        }
        Ok(done)
    }

    /// Opens the file if its name is in memory too.
    fn open_from_memory(&mut self, position: u64, len: usize) -> io::Result<()> {
        let flags = OFlags::RDWR | OFlags::CLOEXEC;
        match openat2(CWD, &self.path, flags, Mode::empty(), ResolveFlags::CACHED) {
            Ok(file) => self.file = Some(Arc::new(File::from(file))),
            Err(Errno::AGAIN) => return Err(self.not_cached_error(position, len)),
            // older systems do not know what is in memory; any other error comes again when the file is opened as
            // usual
            Err(_) => {}
        }
        Ok(())
    }

    fn not_cached_error(&self, position: u64, len: usize) -> io::Error {
        let path = self.path.clone();
        io::Error::new(io::ErrorKind::WouldBlock, NotCached { path, position, len })
    }

    /// Copies a range into a new file, without waiting for the disk.
    pub(in crate::log) fn copy_range(&mut self, range: Range<u64>, to: &Path) -> io::Result<()> {
        let file = self.handle()?;
        let mut from = &*file;
        let copy =
            ops::create(to, Existing::Refuse).map_err(|e| with_path_context(to, "create", e))?;
        let len = range.end - range.start;
        let copied = from
            .seek(SeekFrom::Start(range.start))
            .and_then(|_| ops::copy(from, &copy, len))
            .or_else(|error| {
                if !sectors::is_unreadable(&error) {
                    return Err(error);
                }
                sectors::copy_readable(&file, range, &copy)
            })
            .map_err(|e| with_path_context(to, "write", e))?;

        if copied == len {
            Ok(())
        } else {
            Err(with_path_context(&self.path, "read", io::ErrorKind::UnexpectedEof.into()))
        }
    }

    /// Truncates by an exchange with `head`, a durable copy of the first `len` bytes. That path then has the whole file.
    pub(in crate::log) fn truncate_by_exchange(&mut self, len: u64, head: &Path) -> io::Result<()> {
        #[cfg(test)]
        crash::step()?;
        match Op::Exchange(&self.path, head).run() {
            Ok(()) => {
                self.file = None;
                self.len = len;
                self.written_back = len - len % WRITE_BACK_BYTES;
                Ok(())
            }
            // the limits have removed that cut already
            Err(e) if e.kind() == io::ErrorKind::NotFound => self.truncate(len),
            Err(e) => Err(with_path_context(&self.path, "rename", e)),
        }
    }

    pub(in crate::log) fn truncate(&mut self, len: u64) -> io::Result<()> {
        if len < self.len {
            Op::Truncate(&*self.handle()?, len)
                .run()
                .map_err(|e| with_path_context(&self.path, "truncate", e))?;
            self.len = len;
            #[cfg(debug_assertions)]
            sectors::simulated::free_from(&self.path, len);
        }
        Ok(())
    }

    pub(in crate::log) fn exists(&self) -> bool {
        self.file.is_some() || self.path.exists()
    }

    /// Returns the length without the batches that are buffered.
    pub(in crate::log) fn written_len(&self) -> u64 {
        let piece = self.piece.as_ref().map_or(0, |(_, part)| part.len());
        let batches: usize =
            self.unwritten.iter().map(|(head, rest)| head.len() + rest.len()).sum();
        self.len - (piece + batches) as u64
    }

    /// Returns the exact time of the last change, from the open file.
    pub(in crate::log) fn modified_ns(&mut self, disk: Disk) -> io::Result<i128> {
        if self.file.is_none() && disk == Disk::Never {
            self.open_from_memory(0, 0)?;
        }
        let modified = self.handle()?.metadata()?.modified()?;
        Ok(modified.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as i128))
    }

    /// Milliseconds since 1970 of the last change.
    pub(in crate::log) fn modified_ms(&self) -> i64 {
        let modified = fs::metadata(&self.path).and_then(|m| m.modified());
        modified
            .ok()
            .and_then(|t| t.duration_since(UNIX_EPOCH).ok())
            .map_or(0, |d| d.as_millis() as i64)
    }

    /// Sets the file's modification time.
    pub(in crate::log) fn set_modified(&mut self, ms: i64) -> io::Result<()> {
        let time = UNIX_EPOCH + Duration::from_millis(u64::try_from(ms).unwrap_or(0));
        let set = Op::SetModified(&*self.handle()?, time).run();
        set.map_err(|e| with_path_context(&self.path, "set the time of", e))
    }

    /// Renames the file if it is there.
    pub(in crate::log) fn rename(&mut self, to: PathBuf) -> io::Result<bool> {
        let moved = rename_if_exists(&self.path, &to)?;
        self.path = to;
        Ok(moved)
    }

    /// The directory above was renamed.
    pub(in crate::log) fn set_dir(&mut self, dir: &Path) {
        if let Some(name) = self.path.file_name() {
            self.path = dir.join(name);
        }
    }
}

/// Whether the file system of a folder exchanges two files atomically.
pub(in crate::log) fn can_exchange(dir: &Path) -> io::Result<bool> {
    let probes = [dir.join("probe-a.tmp"), dir.join("probe-b.tmp")];
    probes.iter().try_for_each(|path| write_plain(path, &[]))?;
    let is_supported = Op::Exchange(&probes[0], &probes[1]).run().is_ok();
    probes.iter().try_for_each(|path| remove_if_exists(path).map(drop))?;
    Ok(is_supported)
}

/// Fails as a write to a full disk does, if the disk of a folder has fewer free bytes.
pub(in crate::log) fn require_space(dir: &Path, bytes: u64) -> io::Result<()> {
    let (total, free) = volume_space(dir)?;
    // some file systems report no size
    if total == 0 || free >= bytes {
        return Ok(());
    }
    let why = format!("{bytes} bytes are needed in {}, and {free} are free", dir.display());
    Err(io::Error::new(io::ErrorKind::StorageFull, why))
}

/// Copies a file if it exists, and syncs the copy. A copy that has the right size is not written again.
pub(in crate::log) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let size = |path: &Path| fs::metadata(path).map(|found| found.len()).ok();
    if size(to).is_none() || size(from) != size(to) {
        let copied = Op::CopyFile { from, to }.run();
        match copied {
            Err(e) if e.kind() == io::ErrorKind::NotFound && !from.exists() => {}
            copied => copied.map_err(|e| with_path_context(to, "write", e))?,
        }
    }
    sync_path(to)
}

/// Returns `len` bytes from `position` if all of them are in memory.
pub fn read_cached(file: &File, position: u64, len: usize) -> Option<Bytes> {
    let mut bytes = vec![0; len];
    let out = &mut [IoSliceMut::new(&mut bytes)];
    let read = preadv2(file, out, position, ReadWriteFlags::NOWAIT);
    (read == Ok(len)).then(|| bytes.into())
}

/// Whether a write failed for want of room.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Waits until a file's bytes and size are on stable storage.
pub(in crate::log) fn sync(file: &File) -> io::Result<()> {
    Op::SyncData(file).run().map_err(|e| {
        let link = ProcessDir::own().read_link(&format!("fd/{}", file.as_raw_fd()));
        with_path_context(&link.unwrap_or_default(), "fsync", e)
    })
}

/// Waits until a file's bytes are on stable storage, if it is there.
pub(in crate::log) fn sync_path(path: &Path) -> io::Result<()> {
    match ops::open(path) {
        Ok(file) => Op::SyncAll(&file).run().map_err(|e| with_path_context(path, "fsync", e)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(e) => Err(with_path_context(path, "open", e)),
    }
}

/// Makes creations, renames and removals in a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    Op::SyncDir(dir).run().map_err(|e| with_path_context(dir, "fsync", e))
}

/// Syncs a directory that another thread may have removed.
pub(crate) fn sync_dir_if_exists(dir: &Path) -> io::Result<()> {
    match sync_dir(dir) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(()),
        synced => synced,
    }
}

/// Replaces a small file as a whole: temporary file, fsync, rename, fsync of the directory.
pub(crate) fn write_atomically(path: &Path, contents: &[u8]) -> io::Result<()> {
    replace(path, contents).map_err(|e| with_path_context(path, "write", e))
}

/// Takes the steps of [`files::replace`], each as an operation of its own.
fn replace(path: &Path, contents: &[u8]) -> io::Result<()> {
    // The file of an interrupted call may have another owner.
    let unfinished = files::unfinished_path(path);
    if unfinished.is_file() {
        Op::RemoveFile(&unfinished).run()?;
    }
    let file = ops::create(&unfinished, Existing::Truncate)?;
    Op::Write(&file, contents).run()?;
    Op::SyncAll(&file).run()?;

    Op::Rename { from: &unfinished, to: path }.run()?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    Op::SyncDir(folder.unwrap_or(Path::new("."))).run()
}

/// Writes a small file in one go, without waiting for the disk.
pub(crate) fn write_plain(path: &Path, contents: &[u8]) -> io::Result<()> {
    ops::create(path, Existing::Truncate)
        .and_then(|file| Op::Write(&file, contents).run())
        .map_err(|e| with_path_context(path, "write", e))
}

/// A small file's bytes; `None` if there is no such file.
pub(crate) fn read_if_exists(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match ops::with_descriptor(path, fs::read) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(with_path_context(path, "read", e)),
    }
}

/// Removes a file; true if there was one.
pub(crate) fn remove_if_exists(path: &Path) -> io::Result<bool> {
    match Op::RemoveFile(path).run() {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(with_path_context(path, "remove", e)),
    }
}

pub(crate) fn rename_if_exists(from: &Path, to: &Path) -> io::Result<bool> {
    #[cfg(test)]
    crash::step()?;
    match overlay::rename(from, to) {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(with_path_context(from, "rename", e)),
    }
}

pub(crate) fn create_dir(dir: &Path) -> io::Result<()> {
    Op::CreateDirAll(dir).run().map_err(|e| with_path_context(dir, "create", e))
}

pub(crate) fn rename_dir(from: &Path, to: &Path) -> io::Result<()> {
    overlay::rename(from, to).map_err(|e| with_path_context(from, "rename", e))?;
    to.parent().map_or(Ok(()), sync_dir)
}

pub(crate) fn remove_dir(dir: &Path) -> io::Result<()> {
    Op::RemoveDirAll(dir).run().map_err(|e| with_path_context(dir, "remove", e))
}

/// Bytes of the volume that a folder is on: all of them, and those that are free to this process.
pub fn volume_space(dir: &Path) -> io::Result<(u64, u64)> {
    let volume = Volume::read(dir).map_err(|e| with_path_context(dir, "statvfs", e))?;
    #[cfg(test)]
    if crash::is_disk_full() {
        return Ok((volume.total_bytes, 0));
    }
    Ok((volume.total_bytes, volume.free_bytes))
}

/// Bytes in the data files of a partition's folder, from the one on that has this offset.
pub(crate) fn size_of_logs(dir: &Path, from: i64) -> io::Result<u64> {
    let names = list(dir, false)?;
    let base = |name: &str| name.strip_suffix(".log")?.parse::<i64>().ok();
    let logs = names.iter().filter_map(|name| Some((base(name)?, name)));
    let logs: Vec<(i64, &String)> = logs.collect();
    let first = logs.partition_point(|(base, _)| *base <= from);
    let logs = logs[first.saturating_sub(1)..].iter();
    logs.map(|(_, name)| Ok(DataFile::at_path(dir.join(name))?.len())).sum()
}

/// Names of the plain files (`dirs` false) or directories in `dir`, sorted. A link counts as what it leads to: operators
/// move parts of a log to another disk and leave one.
pub(crate) fn list(dir: &Path, dirs: bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in ops::read_dir(dir).map_err(|e| with_path_context(dir, "list", e))? {
        let entry = entry.map_err(|e| with_path_context(dir, "list", e))?;
        let mut kind = entry.file_type().map_err(|e| with_path_context(dir, "list", e))?;
        if kind.is_symlink() {
            let path = entry.path();
            kind = match fs::metadata(&path) {
                Ok(meta) => meta.file_type(),
                // leads nowhere
                Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
                Err(e) => return Err(with_path_context(&path, "stat", e)),
            };
        }

        let is_wanted = if dirs { kind.is_dir() } else { kind.is_file() };
        if is_wanted && let Ok(name) = entry.file_name().into_string() {
            names.push(name);
        }
    }

    names.sort();
    Ok(names)
}
