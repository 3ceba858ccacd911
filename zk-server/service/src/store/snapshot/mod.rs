//! Snapshots: the whole tree and the sessions at one zxid (Java: `FileSnap`, `SnapStream`).
//!
//! A file is header, sessions, ACL table, nodes and "/", then a seal: the adler32 of everything
//! before it. 3.6 adds the tree digest and a second seal, 3.9 the last processed zxid and a third;
//! older readers stop where what they know ends.
//!
//! We write to `writing.*`, sync, and rename: a snapshot that has its name is whole. Java writes in
//! place, so the loader trusts nothing but the seals.

mod input;
mod load;
mod output;
mod snappy;
pub mod wire;

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flate2::read::MultiGzDecoder;

use super::disk::{Access, Disk, DiskFile};
use super::error::StoreError;
use super::names::{self, Named, SNAPSHOT};
use crate::ids::Zxid;
use crate::image::ImageSource;

pub use load::{Loaded, Trailer, load, verify, verify_bounded};

pub const MAGIC: &[u8; 4] = b"ZKSN";
pub const VERSION: i32 = 2;
pub const DB_ID: i64 = -1;

/// `snapshot.compression.method`; the file's suffix shows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
}

impl Compression {
    /// As in the configuration; what Java does not know means none, there as here.
    pub fn from_name(name: &str) -> Self {
        match name.to_ascii_lowercase().as_str() {
            "gz" => Self::Gzip,
            "snappy" => Self::Snappy,
            _ => Self::None,
        }
    }

    pub fn from_path(path: &Path) -> Self {
        path.extension().and_then(|e| e.to_str()).map_or(Self::None, Self::from_name)
    }

    pub fn suffix(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Gzip => ".gz",
            Self::Snappy => ".snappy",
        }
    }
}

/// The snapshots of one folder. Cheap to clone: snapshots are written outside the log thread.
#[derive(Debug, Clone)]
pub struct Snapshots {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    compression: Compression,
    last_zxid_trailer: bool,
}

/// A snapshot that is on disk for good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    pub zxid: Zxid,
    pub path: PathBuf,
    pub bytes: u64,
}

impl Snapshots {
    /// `last_zxid_trailer` is `serializeLastProcessedZxid.enabled`.
    pub fn new(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        compression: Compression,
        last_zxid_trailer: bool,
    ) -> Self {
        Self { disk, dir, compression, last_zxid_trailer }
    }

    /// All files that are named as snapshots, oldest first.
    pub fn list(&self) -> Result<Vec<Named>, StoreError> {
        let entries = self.disk.list(&self.dir).map_err(StoreError::io("list", &self.dir))?;
        Ok(names::sorted_by_zxid(&self.dir, &entries, SNAPSHOT))
    }

    /// Writes `snapshot.ZXID`. When this returns, it outlives a power cut; when it fails, nothing
    /// of it is left.
    pub fn write(&self, image: &dyn ImageSource) -> Result<Written, StoreError> {
        let zxid = image.zxid();
        let name = names::snapshot_name(zxid, self.compression.suffix());
        let path = self.dir.join(&name);
        let writing = self.dir.join(format!("{}{name}", names::WRITING));
        let result = self.write_as(image, &writing, &path);
        if result.is_err() {
            // The error matters, not whether its remains could be removed: a start removes them.
            let _ = self.disk.remove(&writing);
        }
        Ok(Written { zxid, bytes: result?, path })
    }

    /// Why none is begun on a disk that is nearly full.
    pub fn disk_full_error(&self) -> StoreError {
        StoreError::io("write a snapshot into", &self.dir)(io::ErrorKind::StorageFull.into())
    }

    /// Opens the file as it is on disk, so that the caller can read it while the server continues.
    pub fn open(&self, written: &Written) -> Result<Box<dyn DiskFile>, StoreError> {
        let file = self.disk.open(&written.path, Access::Read);
        file.map_err(StoreError::io("open", &written.path))
    }

    /// Writes a snapshot with the prefix `before` in its name, so that no start loads it yet.
    pub fn write_named(
        &self,
        image: &dyn ImageSource,
        before: &str,
    ) -> Result<PathBuf, StoreError> {
        let name = names::snapshot_name(image.zxid(), self.compression.suffix());
        let path = self.dir.join(format!("{before}{name}"));
        let writing = self.dir.join(format!("{}{name}", names::WRITING));
        let written = self.write_as(image, &writing, &path);
        if written.is_err() {
            // The disk may be full.
            let _ = self.disk.remove(&writing);
        }
        written.map(|_| path)
    }

    /// Writes a snapshot without compression under a name of the caller's choice.
    pub(super) fn write_copy(
        &self,
        image: &dyn ImageSource,
        path: &Path,
    ) -> Result<(), StoreError> {
        let plain = Self { compression: Compression::None, ..self.clone() };
        let writing = self.dir.join(format!("{}copy", names::WRITING));
        let written = plain.write_as(image, &writing, path);
        if written.is_err() {
            // The disk may be full.
            let _ = self.disk.remove(&writing);
        }
        written.map(drop)
    }

    fn write_as(
        &self,
        image: &dyn ImageSource,
        writing: &Path,
        path: &Path,
    ) -> Result<u64, StoreError> {
        let disk = &*self.disk;
        if disk.exists(writing).map_err(StoreError::io("look for", writing))? {
            disk.remove(writing).map_err(StoreError::io("remove", writing))?;
        }
        let file = disk.create(writing).map_err(StoreError::io("create", writing))?;
        let bytes = output::write(file, self.compression, image, self.last_zxid_trailer)
            .map_err(StoreError::io("write", writing))?;
        // Premise: a snapshot with this name has the same state. `Store::install_snapshot` checks that for another server's.
        disk.rename(writing, path).map_err(StoreError::io("rename", writing))?;
        disk.sync_dir(&self.dir).map_err(StoreError::io("sync", &self.dir))?;
        Ok(bytes)
    }
}

/// Whether Java accepts the file as a snapshot (`SnapStream.isValidSnapshot`): the compressor's
/// magic, or the last "/". Cheap, and no proof.
pub fn looks_whole(disk: &dyn Disk, path: &Path) -> io::Result<bool> {
    let file = disk.open(path, Access::Read)?;
    let mut bytes = [0; 8];
    Ok(match Compression::from_path(path) {
        Compression::Gzip => file.read_at(&mut bytes[..2], 0)? == 2 && bytes[..2] == [0x1f, 0x8b],
        Compression::Snappy => file.read_at(&mut bytes, 0)? == 8 && bytes == proto::xerial::MAGIC,
        Compression::None => {
            let len = file.size()?;
            len >= 10
                && file.read_at(&mut bytes[..5], len - 5)? == 5
                && bytes[..5] == [0, 0, 0, 1, b'/']
        }
    })
}

/// A file's bytes, decompressed.
fn open_stream(disk: &dyn Disk, path: &Path) -> io::Result<Box<dyn Read>> {
    let file = FileReader { file: disk.open(path, Access::Read)?, at: 0 };
    Ok(match Compression::from_path(path) {
        Compression::None => Box::new(file),
        Compression::Gzip => {
            Box::new(MultiGzDecoder::new(io::BufReader::with_capacity(64 << 10, file)))
        }
        Compression::Snappy => Box::new(snappy::Reader::open(file)?),
    })
}

#[derive(Debug)]
struct FileReader {
    file: Box<dyn DiskFile>,
    at: u64,
}

impl Read for FileReader {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = self.file.read_at(buf, self.at)?;
        self.at += n as u64;
        Ok(n)
    }
}
