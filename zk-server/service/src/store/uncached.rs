//! Reads that reach the device, for the scrub. A page in the cache would hide damage on the disk, and a pass through all
//! files would push live data out of the cache.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use nix::fcntl::{OFlag, PosixFadviseAdvice, posix_fadvise};

use super::disk::DiskFile;

/// Direct reads need offsets, lengths and addresses that are multiples of the device's block. None has a larger one.
const ALIGNMENT: usize = 4096;
/// Bytes of one read. A sync of the log may have to wait for it.
const MAX_READ_BYTES: usize = 128 << 10;

/// A file that can only be read.
#[derive(Debug)]
pub(super) struct UncachedFile {
    file: File,
    /// opened with `O_DIRECT`
    is_direct: bool,
}

impl UncachedFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let direct = OpenOptions::new().read(true).custom_flags(OFlag::O_DIRECT.bits()).open(path);
        // Some file systems refuse the flag, and others refuse only the reads.
        if let Ok(file) = direct {
            let direct = Self { file, is_direct: true };
            let probe = direct.read_at(&mut [0], 0);
            if !probe.is_err_and(|error| error.kind() == io::ErrorKind::InvalidInput) {
                return Ok(direct);
            }
        }

        let plain = Self { file: File::open(path)?, is_direct: false };
        plain.drop_cached_pages();
        Ok(plain)
    }

    fn drop_cached_pages(&self) {
        if !self.is_direct {
            // The advice is only a hint, so its failure changes nothing.
            let _ = posix_fadvise(&self.file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
        }
    }
}

impl DiskFile for UncachedFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let block_len = (buf.len() + ALIGNMENT).next_multiple_of(ALIGNMENT).min(MAX_READ_BYTES);
        let mut memory = vec![0; block_len + ALIGNMENT];
        let aligned = memory.as_ptr().align_offset(ALIGNMENT);
        let block = &mut memory[aligned..aligned + block_len];

        let mut filled = 0;
        while filled < buf.len() {
            let position = offset + filled as u64;
            let skipped = (position % ALIGNMENT as u64) as usize;
            let read = match self.file.read_at(block, position - skipped as u64) {
                Ok(read) => read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            if read <= skipped {
                break;
            }

            let len = (read - skipped).min(buf.len() - filled);
            buf[filled..filled + len].copy_from_slice(&block[skipped..skipped + len]);
            filled += len;
        }

        self.drop_cached_pages();
        Ok(filled)
    }

    fn write_at(&mut self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync(&mut self) -> io::Result<Duration> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
