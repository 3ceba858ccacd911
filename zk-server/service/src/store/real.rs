//! The real disk: `std::fs` and a few system calls.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc::off_t;
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{AccessFlags, access};
use proto_runtime::process::disk_space::Volume;

use super::disk::{Access, DirEntry, Disk, DiskFile};
use super::uncached::UncachedFile;

#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

#[derive(Debug)]
struct RealFile(File);

impl Disk for RealDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path)?;
        Ok(Box::new(RealFile(file)))
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(access == Access::ReadWrite).open(path)?;
        Ok(Box::new(RealFile(file)))
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(UncachedFile::open(path)?))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let meta = match fs::metadata(entry.path()) {
                Ok(meta) => meta,
                // removed since, or a link to nowhere: not a file of ours
                Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
                Err(e) => return Err(e),
            };
            if !meta.is_file() {
                continue;
            }
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };

            let modified = meta.modified()?.duration_since(UNIX_EPOCH);
            entries.push(DirEntry {
                name,
                len: meta.len(),
                modified_ms: modified.map_or(0, |d| d.as_millis() as i64),
            });
        }
        Ok(entries)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)
    }

    fn writable(&self, dir: &Path) -> io::Result<()> {
        Ok(access(dir, AccessFlags::W_OK | AccessFlags::X_OK)?)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        proto_runtime::process::folders::sync(dir)
    }

    fn clock(&self) -> Duration {
        clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
    }

    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        Ok(Volume::read(dir)?.free_bytes)
    }
}

impl DiskFile for RealFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, mut buf: &mut [u8], mut offset: u64) -> io::Result<usize> {
        let mut total = 0;
        while !buf.is_empty() {
            match self.0.read_at(buf, offset) {
                Ok(0) => break,
                Ok(n) => {
                    total += n;
                    offset += n as u64;
                    buf = &mut buf[n..];
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        Ok(total)
    }

    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn allocate(&mut self, len: u64) -> io::Result<()> {
        let now = self.size()?;
        if len <= now {
            return Ok(());
        }

        // `off_t` has 32 bits on some systems, and a log may be larger than that.
        let (Ok(at), Ok(more)) = (off_t::try_from(now), off_t::try_from(len - now)) else {
            return self.0.set_len(len);
        };

        match fallocate(&self.0, FallocateFlags::empty(), at, more) {
            Ok(()) => Ok(()),
            // a file system without fallocate: a sparse tail, as Java makes it
            Err(Errno::EOPNOTSUPP | Errno::ENOSYS | Errno::EINVAL) => self.0.set_len(len),
            // A nearly full disk may still have space for the records. The partial allocation is freed for other files, and
            // the tail becomes sparse.
            Err(Errno::ENOSPC | Errno::EDQUOT) => {
                self.0.set_len(now)?;
                self.0.set_len(len)
            }
            Err(e) => Err(e.into()),
        }
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&mut self) -> io::Result<Duration> {
        let start = Instant::now();
        proto_runtime::process::syncs::sync_data(&self.0)?;
        Ok(start.elapsed())
    }

    fn is_at(&self, path: &Path) -> bool {
        let both = self.0.metadata().ok().zip(fs::metadata(path).ok());
        both.is_some_and(|(own, named)| own.dev() == named.dev() && own.ino() == named.ino())
    }
}
