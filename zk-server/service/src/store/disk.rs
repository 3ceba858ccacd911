//! The file system as the store sees it. Two implementations: [`super::real::RealDisk`], and a
//! simulated one among the integration tests, which loses, tears and refuses writes from a seed.
//!
//! Paths are whole paths. Nothing here retries.

use std::fmt;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::error::StoreError;
use super::names::WRITING;

/// One file of a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirEntry {
    pub name: String,
    pub len: u64,
    /// milliseconds since 1970
    pub modified_ms: i64,
}

/// Access mode for an existing file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    ReadWrite,
}

pub trait Disk: Send + Sync + fmt::Debug {
    /// Makes a file that must not exist yet, for reading and writing.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file for reads that reach the device, and leave the page cache as it is.
    fn open_uncached(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.open(path, Access::Read)
    }
    /// The plain files of a folder, in no order.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;
    /// Whether a file or folder of this name exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Whether this process may create files there.
    fn writable(&self, dir: &Path) -> io::Result<()>;
    /// Replaces what `to` names.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in `dir` outlive a power cut.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// For measuring what reading takes: time since any moment. It may stand still.
    fn clock(&self) -> Duration {
        Duration::ZERO
    }
    /// Bytes that this process may still write there.
    fn free_space(&self, dir: &Path) -> io::Result<u64>;
}

pub trait DiskFile: Send + fmt::Debug {
    fn size(&self) -> io::Result<u64>;
    /// Fills `buf` from `offset` on as far as the file goes; returns how far.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of `bytes`, growing the file as needed.
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Grows the file to `len` with zeros, with blocks reserved where the file system can.
    fn allocate(&mut self, len: u64) -> io::Result<()>;
    fn set_len(&mut self, len: u64) -> io::Result<()>;
    /// `fdatasync`. Returns how long the device took.
    fn sync(&mut self) -> io::Result<Duration>;
    /// Whether `path` still names this file. Another process may have removed or replaced it.
    fn is_at(&self, _path: &Path) -> bool {
        true
    }
}

/// Number of a file's remaining bytes that fit into `room`: files outgrow what a system of 32 bits can count.
pub fn clamp_len(room: usize, left: u64) -> usize {
    usize::try_from(left).map_or(room, |left| left.min(room))
}

/// The whole of a small file; refuses one longer than `limit`.
pub fn read_small(disk: &dyn Disk, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = disk.open(path, Access::Read)?;
    let len = file.size()?;
    if len > limit {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("{len} bytes, expected at most {limit}"),
        ));
    }

    let mut bytes = vec![0; len as usize];
    let n = file.read_at(&mut bytes, 0)?;
    bytes.truncate(n);
    Ok(bytes)
}

/// Replaces a small file. After a power cut it has the old bytes or the new ones.
pub(super) fn replace_small(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    bytes: &[u8],
) -> Result<(), StoreError> {
    // Not Java's `.tmp`: that has a meaning of its own next to an epoch file.
    let tmp = dir.join(format!("{WRITING}{name}"));
    if disk.exists(&tmp).map_err(StoreError::io("look for", &tmp))? {
        disk.remove(&tmp).map_err(StoreError::io("remove", &tmp))?;
    }
    let mut file = disk.create(&tmp).map_err(StoreError::io("create", &tmp))?;
    file.write_at(bytes, 0).map_err(StoreError::io("write to", &tmp))?;
    file.sync().map_err(StoreError::io("sync", &tmp))?;
    disk.rename(&tmp, &dir.join(name)).map_err(StoreError::io("rename", &tmp))?;
    disk.sync_dir(dir).map_err(StoreError::io("sync", dir))
}

/// Removes a file, if it exists, so that a power cut does not bring it back.
pub(super) fn remove_durably(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), StoreError> {
    let path = dir.join(name);
    if disk.exists(&path).map_err(StoreError::io("look for", &path))? {
        disk.remove(&path).map_err(StoreError::io("remove", &path))?;
        disk.sync_dir(dir).map_err(StoreError::io("sync", dir))?;
    }
    Ok(())
}
