//! The only code of this crate that changes or syncs the disk: [`create`], [`copy`] and [`Op::run`].
//!
//! A crash can fall between any two of these calls. Early write-back is not among them, because the system may do it at any time.
//! `shard/tests/stops.rs` stops the broker before each of them.
//!
//! A log opens its files through [`with_descriptor`], so a short lack of descriptors does not fail it.
#![allow(clippy::disallowed_methods, reason = "the log's file layer")]

#[cfg(test)]
pub(crate) mod tests;

use std::fs::{self, File};
use std::io::{self, IoSlice, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use nix::libc::{EMFILE, ENFILE, off_t};
use proto_runtime::process::{folders, syncs};
use proto_runtime::sync::Mutex;
use proto_status::scrub::Report;
use rustix::fs::{CWD, RenameFlags, XattrFlags, removexattr, renameat_with, setxattr};

/// An opening waits this long for a free descriptor, with growing pauses.
const MAX_DESCRIPTOR_WAIT: Duration = Duration::from_secs(10);
const MAX_DESCRIPTOR_PAUSE: Duration = Duration::from_millis(20);

/// Runs `open`, which opens `path`, and retries it while no descriptor is free. No write and no sync fails for that reason.
pub(crate) fn with_descriptor<'a, T>(
    path: &'a Path,
    open: impl Fn(&'a Path) -> io::Result<T>,
) -> io::Result<T> {
    static GIVEN_UP_AT: Mutex<Option<Instant>> = Mutex::new(None);
    retry_opening(MAX_DESCRIPTOR_WAIT, &GIVEN_UP_AT, || {
        #[cfg(test)]
        tests::refuse_first_attempt(path)?;
        open(path)
    })
}

fn retry_opening<T>(
    max_wait: Duration,
    given_up_at: &Mutex<Option<Instant>>,
    open: impl Fn() -> io::Result<T>,
) -> io::Result<T> {
    let mut begun = None;
    loop {
        let error = match open() {
            Err(error) if matches!(error.raw_os_error(), Some(EMFILE | ENFILE)) => error,
            opened => return opened,
        };

        // A limit that is too low must not stall a shard once for each of its partitions.
        let mut given_up_at = given_up_at.lock();
        if given_up_at.is_some_and(|at| at.elapsed() < max_wait) {
            return Err(error);
        }
        let waited = begun.get_or_insert_with(Instant::now).elapsed();
        if waited >= max_wait {
            *given_up_at = Some(Instant::now());
            return Err(error);
        }

        drop(given_up_at);
        std::thread::sleep(waited.min(MAX_DESCRIPTOR_PAUSE));
    }
}

/// Opens a file for reads.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    with_descriptor(path, File::open)
}

pub(crate) fn open_to_append(path: &Path) -> io::Result<File> {
    with_descriptor(path, |path| File::options().append(true).open(path))
}

pub(crate) fn read_dir(dir: &Path) -> io::Result<fs::ReadDir> {
    with_descriptor(dir, fs::read_dir)
}

/// The treatment of a file that exists already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    /// The file keeps its bytes, and is opened for reads too.
    Keep,
    Truncate,
    Refuse,
}

/// Opens a file for writes, and creates it if it is missing.
pub(crate) fn create(path: &Path, existing: Existing) -> io::Result<File> {
    #[cfg(test)]
    let _change = tests::begin_creation(path, existing);
    with_descriptor(path, |path| match existing {
        Existing::Keep => {
            File::options().read(true).write(true).create(true).truncate(false).open(path)
        }
        Existing::Truncate => File::create(path),
        Existing::Refuse => File::create_new(path),
    })
}

/// Copies up to `len` bytes between the cursors of two files, and returns their number.
pub(super) fn copy(from: &File, mut to: &File, len: u64) -> io::Result<u64> {
    #[cfg(test)]
    let _change = tests::begin_write(to);
    io::copy(&mut from.take(len), &mut to)
}

/// One change or sync of the disk.
#[derive(Debug)]
pub(crate) enum Op<'a, 'b> {
    /// Writes at the file's cursor.
    Write(&'a File, &'a [u8]),
    WriteAt(&'a File, &'a mut [IoSlice<'b>], u64),
    Truncate(&'a File, u64),
    SetModified(&'a File, SystemTime),
    SetAttribute(&'a Path, &'a str, &'a [u8]),
    RemoveAttribute(&'a Path, &'a str),
    CopyFile {
        from: &'a Path,
        to: &'a Path,
    },
    Link {
        from: &'a Path,
        to: &'a Path,
    },
    Rename {
        from: &'a Path,
        to: &'a Path,
    },
    Exchange(&'a Path, &'a Path),
    RemoveFile(&'a Path),
    CreateDir(&'a Path),
    CreateDirAll(&'a Path),
    RemoveDirAll(&'a Path),
    /// Replaces the report in a log directory atomically and durably. No decision about data rests on that file.
    ReplaceScrubReport(&'a Path, &'a Report),
    SyncData(&'a File),
    SyncAll(&'a File),
    SyncDir(&'a Path),
}

impl Op<'_, '_> {
    #[inline]
    pub(crate) fn run(self) -> io::Result<()> {
        #[cfg(test)]
        if let Some(recorder) = tests::Recorder::of(&self) {
            return recorder.run(self);
        }
        self.apply()
    }

    #[inline]
    fn apply(self) -> io::Result<()> {
        match self {
            Self::Write(mut file, bytes) => file.write_all(bytes),
            Self::WriteAt(file, slices, position) => write_all(file, slices, position),
            Self::Truncate(file, len) => file.set_len(len),
            Self::SetModified(file, time) => file.set_modified(time),
            Self::SetAttribute(path, name, value) => {
                Ok(setxattr(path, name, value, XattrFlags::empty())?)
            }
            Self::RemoveAttribute(path, name) => Ok(removexattr(path, name)?),
            Self::CopyFile { from, to } => with_descriptor(to, |to| fs::copy(from, to)).map(drop),
            Self::Link { from, to } => fs::hard_link(from, to),
            Self::Rename { from, to } => fs::rename(from, to),
            Self::Exchange(a, b) => Ok(renameat_with(CWD, a, CWD, b, RenameFlags::EXCHANGE)?),
            Self::RemoveFile(path) => fs::remove_file(path),
            Self::CreateDir(dir) => fs::create_dir(dir),
            Self::CreateDirAll(dir) => fs::create_dir_all(dir),
            Self::RemoveDirAll(dir) => with_descriptor(dir, fs::remove_dir_all),
            Self::ReplaceScrubReport(dir, report) => report.write(dir),
            Self::SyncData(file) => syncs::sync_data(file),
            Self::SyncAll(file) => syncs::sync_all(file),
            Self::SyncDir(dir) => with_descriptor(dir, folders::sync),
        }
    }
}

fn write_all(file: &File, mut slices: &mut [IoSlice<'_>], mut position: u64) -> io::Result<()> {
    // leaves out what is empty
    IoSlice::advance_slices(&mut slices, 0);
    while !slices.is_empty() {
        match nix::sys::uio::pwritev(file, slices, position as off_t) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                position += written as u64;
                IoSlice::advance_slices(&mut slices, written);
            }
            Err(nix::Error::EINTR) => {}
            Err(e) => return Err(e.into()),
        }
    }
    Ok(())
}
