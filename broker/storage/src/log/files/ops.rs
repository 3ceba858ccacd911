//! The only code of this crate that changes or syncs the disk: [`create`], [`copy`] and [`Op::run`].
//!
//! A crash can fall between any two of these calls. Early write-back is not among them, because the system may do it at any time.
#![allow(clippy::disallowed_methods, reason = "the log's file layer")]

use std::fs::{self, File};
use std::io::{self, IoSlice, Read, Write};
use std::path::Path;
use std::time::SystemTime;

use nix::libc::off_t;
use proto_runtime::process::{folders, syncs};
use proto_status::scrub::Report;
use rustix::fs::{CWD, RenameFlags, XattrFlags, removexattr, renameat_with, setxattr};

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
    match existing {
        Existing::Keep => {
            File::options().read(true).write(true).create(true).truncate(false).open(path)
        }
        Existing::Truncate => File::create(path),
        Existing::Refuse => File::create_new(path),
    }
}

/// Copies up to `len` bytes between the cursors of two files, and returns their number.
pub(super) fn copy(from: &File, mut to: &File, len: u64) -> io::Result<u64> {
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
        match self {
            Self::Write(mut file, bytes) => file.write_all(bytes),
            Self::WriteAt(file, slices, position) => write_all(file, slices, position),
            Self::Truncate(file, len) => file.set_len(len),
            Self::SetModified(file, time) => file.set_modified(time),
            Self::SetAttribute(path, name, value) => {
                Ok(setxattr(path, name, value, XattrFlags::empty())?)
            }
            Self::RemoveAttribute(path, name) => Ok(removexattr(path, name)?),
            Self::CopyFile { from, to } => fs::copy(from, to).map(drop),
            Self::Link { from, to } => fs::hard_link(from, to),
            Self::Rename { from, to } => fs::rename(from, to),
            Self::Exchange(a, b) => Ok(renameat_with(CWD, a, CWD, b, RenameFlags::EXCHANGE)?),
            Self::RemoveFile(path) => fs::remove_file(path),
            Self::CreateDir(dir) => fs::create_dir(dir),
            Self::CreateDirAll(dir) => fs::create_dir_all(dir),
            Self::RemoveDirAll(dir) => fs::remove_dir_all(dir),
            Self::ReplaceScrubReport(dir, report) => report.write(dir),
            Self::SyncData(file) => syncs::sync_data(file),
            Self::SyncAll(file) => syncs::sync_all(file),
            Self::SyncDir(dir) => folders::sync(dir),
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
