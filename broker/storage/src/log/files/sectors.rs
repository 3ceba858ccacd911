//! Reads files of which some sectors cannot be read, and reads past the page cache.
//!
//! An unreadable sector is read as zeros, so it costs only the batches that lie in it.
#![allow(clippy::disallowed_methods, reason = "the log's file layer")]

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::libc;

use super::ops::{self, Op};
use super::path_error::{os_error_of, with_path_context};

/// The unit in which reads fail, and the alignment of direct reads.
pub(in crate::log) const SECTOR_BYTES: u64 = 4096;

const COPY_BYTES: u64 = 128 << 10;

/// Returns whether a read has failed because of the medium. File systems with checksums have errors of their own for that.
pub(in crate::log) fn is_unreadable(error: &io::Error) -> bool {
    let damage = [libc::EIO, libc::EBADMSG, libc::EUCLEAN, libc::ENODATA, libc::EILSEQ];
    os_error_of(error).is_some_and(|number| damage.contains(&number))
}

/// Fills `out` from `position` with `read`, and returns the number of bytes. Calls `on_unreadable` with the position of each
/// sector that was replaced by zeros.
pub(in crate::log) fn read_around_damage(
    out: &mut [u8],
    position: u64,
    mut read: impl FnMut(&mut [u8], u64) -> io::Result<usize>,
    mut on_unreadable: impl FnMut(u64),
) -> io::Result<usize> {
    match read(out, position) {
        Err(error) if is_unreadable(&error) => {}
        result => return result,
    }

    let mut done = 0;
    while done < out.len() {
        let at = position + done as u64;
        let sector = at - at % SECTOR_BYTES;
        let len = ((sector + SECTOR_BYTES - at) as usize).min(out.len() - done);
        let part = &mut out[done..done + len];
        match read(part, at) {
            Ok(count) if count < len => return Ok(done + count),
            Ok(_) => {}
            Err(error) if is_unreadable(&error) => {
                part.fill(0);
                on_unreadable(sector);
            }
            Err(error) => return Err(error),
        }
        done += len;
    }
    Ok(done)
}

/// Reads until `out` is full or the file ends, and returns the number of bytes.
pub(in crate::log) fn read_fully(file: &File, out: &mut [u8], position: u64) -> io::Result<usize> {
    read_units(file, out, position, 1)
}

/// Fills `out` from a file that is read in multiples of `unit` bytes, unless it ends before. Returns the number of bytes.
fn read_units(file: &File, out: &mut [u8], position: u64, unit: usize) -> io::Result<usize> {
    #[cfg(debug_assertions)]
    simulated::check(file, position..position + out.len() as u64)?;

    let mut done = 0;
    // A read that ends within a unit has reached the end of the file.
    while done < out.len() && done % unit == 0 {
        match file.read_at(&mut out[done..], position + done as u64) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

/// Copies a range of a file to the start of `to`, with zeros for unreadable sectors. Returns the number of bytes.
pub(in crate::log) fn copy_readable(
    from: &File,
    range: Range<u64>,
    mut to: &File,
) -> io::Result<u64> {
    io::Seek::rewind(&mut to)?;
    let mut buffer = vec![0; COPY_BYTES as usize];
    let mut position = range.start;
    while position < range.end {
        let part = &mut buffer[..COPY_BYTES.min(range.end - position) as usize];
        let count = read_around_damage(part, position, |out, at| read_fully(from, out, at), drop)?;
        if count == 0 {
            break;
        }
        Op::Write(to, &part[..count]).run()?;
        position += count as u64;
    }
    Ok(position - range.start)
}

/// Removes a file from the page cache, so that later reads get what the disk has.
pub(in crate::log) fn evict(path: &Path) {
    if let Ok(file) = ops::open(path) {
        // The advice is a hint, and nothing rests on it.
        let _ = posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    }
}

/// A file that is read from its disk. Its pages neither enter the page cache nor leave it.
#[derive(Debug)]
pub(in crate::log) struct DirectFile {
    file: File,
    len: u64,
    buffer: Vec<u8>,
}

impl DirectFile {
    /// Opens a file, or returns `None` if there is none. A file system without direct reads serves ordinary ones.
    pub(in crate::log) fn open(path: &Path) -> io::Result<Option<Self>> {
        // A new access time would cost a write for each file, but only the file's owner may prevent it.
        let open = |flags| {
            ops::with_descriptor(path, |path| {
                OpenOptions::new().read(true).custom_flags(flags).open(path)
            })
        };
        let direct = open(libc::O_DIRECT | libc::O_NOATIME).or_else(|_| open(libc::O_DIRECT));
        let file = match direct.or_else(|_| ops::open(path)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(with_path_context(path, "open", error)),
        };
        let len = file.metadata()?.len();
        Ok(Some(Self { file, len, buffer: Vec::new() }))
    }

    pub(in crate::log) fn len(&self) -> u64 {
        self.len
    }

    /// Reads into `out` from `position`, and returns the number of bytes.
    pub(in crate::log) fn read_at(&mut self, out: &mut [u8], position: u64) -> io::Result<usize> {
        // The position, the length and the address of a direct read must all be aligned.
        let alignment = SECTOR_BYTES as usize;
        let skipped = (position % SECTOR_BYTES) as usize;
        let len = (skipped + out.len()).next_multiple_of(alignment);
        if skipped == 0 && len == out.len() && out.as_ptr().align_offset(alignment) == 0 {
            return read_units(&self.file, out, position, alignment);
        }

        if self.buffer.len() < len + alignment {
            self.buffer = vec![0; len + alignment];
        }
        let start = self.buffer.as_ptr().align_offset(alignment);
        let aligned = &mut self.buffer[start..start + len];
        let done = read_units(&self.file, aligned, position - skipped as u64, alignment)?;

        let count = done.saturating_sub(skipped).min(out.len());
        out[..count].copy_from_slice(&aligned[skipped..skipped + count]);
        Ok(count)
    }
}

/// Unreadable sectors for tests and simulators. They concern the reads of one thread, and only builds with assertions.
pub mod simulated {
    use std::cell::RefCell;
    use std::fs::File;
    use std::io;
    use std::ops::Range;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    use super::SECTOR_BYTES;

    struct BadSector {
        /// The open file keeps another one from getting its inode.
        _file: File,
        inode: u64,
        position: u64,
    }

    thread_local! {
        static BAD_SECTORS: RefCell<Vec<BadSector>> = const { RefCell::new(Vec::new()) };
    }

    /// Makes the sector with this position unreadable. It stays so when the file is renamed.
    pub fn set_unreadable(path: &Path, position: u64) -> io::Result<()> {
        let file = File::open(path)?;
        let inode = file.metadata()?.ino();
        let position = position - position % SECTOR_BYTES;
        BAD_SECTORS.with_borrow_mut(|all| all.push(BadSector { _file: file, inode, position }));
        Ok(())
    }

    /// Forgets the bad sectors from this position on, which a truncation has freed.
    #[cfg(debug_assertions)]
    pub(in crate::log) fn free_from(path: &Path, position: u64) {
        let is_freed = |bad: &BadSector| {
            bad.position >= position && path.metadata().is_ok_and(|file| file.ino() == bad.inode)
        };
        BAD_SECTORS.with_borrow_mut(|all| all.retain(|bad| !is_freed(bad)));
    }

    /// Makes all sectors readable again.
    pub fn clear() {
        BAD_SECTORS.take();
    }

    /// Fails as a read of this range would.
    pub fn check(file: &File, range: Range<u64>) -> io::Result<()> {
        BAD_SECTORS.with_borrow(|all| {
            if all.is_empty() {
                return Ok(());
            }

            let inode = file.metadata()?.ino();
            let is_hit = |bad: &BadSector| {
                bad.inode == inode
                    && bad.position < range.end
                    && range.start < bad.position + SECTOR_BYTES
            };
            if all.iter().any(is_hit) {
                return Err(io::Error::from_raw_os_error(nix::libc::EIO));
            }
            Ok(())
        })
    }
}
