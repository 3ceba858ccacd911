//! A snapshot that an operator brings (Java: `ZooKeeperServer.restoreFromSnapshot`,
//! `ZKDatabase.deserializeSnapshot`): kept in a file until it is whole, then read and checked as at a
//! start. Nothing that the server has is touched here, and the file goes away in every case; what
//! a kill leaves of it is removed by the next start.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::disk::{Disk, DiskFile};
use super::error::StoreError;
use super::names::WRITING;
use super::restoring::DatabaseSettings;
use super::snapshot::{self, Compression};
use crate::ids::Zxid;
use crate::tree::Database;

/// Space to leave free for the log: a full disk stops the server.
const RESERVE: u64 = 128 << 20;
/// Number of bytes after which the free space is checked again.
const SPACE_CHECK_INTERVAL_BYTES: u64 = 16 << 20;

/// Epochs that a snapshot may have: enough later ones must remain for elections.
const VALID_EPOCHS: std::ops::Range<i64> = 0..(1 << 31) - 1000;

/// Where such snapshots are kept meanwhile.
#[derive(Debug, Clone)]
pub struct SnapshotUpload {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    settings: DatabaseSettings,
    names: Arc<AtomicU64>,
}

/// An upload in progress.
#[derive(Debug)]
pub struct Incoming {
    upload: SnapshotUpload,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    len: u64,
    space_checked_at: u64,
}

/// A complete upload that has been checked.
#[derive(Debug)]
pub struct Received {
    pub database: Box<Database>,
    /// the last transaction in it, as far as it holds that
    pub zxid: Zxid,
    pub nodes: u64,
    /// bytes of the longest data of a node
    pub longest: usize,
    /// its digest is that of its tree, or cannot be compared
    pub same_digest: bool,
}

/// Why there is no snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotUploadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(
        "{dir} has {free} bytes left, and the snapshot must leave {RESERVE} for the log: free some space"
    )]
    NoSpace { dir: String, free: u64 },
    #[error("{0}")]
    NoSnapshot(String),
}

impl SnapshotUpload {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, settings: DatabaseSettings) -> Self {
        Self { disk, dir: dir.to_owned(), settings, names: Arc::default() }
    }

    /// `expected`: how many bytes are announced.
    pub fn begin(&self, expected: Option<u64>) -> Result<Incoming, SnapshotUploadError> {
        self.check_free_space(expected.unwrap_or(0))?;
        let name = self.names.fetch_add(1, Ordering::AcqRel);
        let path = self.dir.join(format!("{WRITING}restore.{name}"));
        let file = self.disk.create(&path);
        Ok(Incoming {
            upload: self.clone(),
            file: file.map_err(StoreError::io("create", &path))?,
            path,
            len: 0,
            space_checked_at: 0,
        })
    }

    fn check_free_space(&self, wanted: u64) -> Result<(), SnapshotUploadError> {
        let free = self.disk.free_space(&self.dir);
        let free = free.map_err(StoreError::io("look at the space of", &self.dir))?;
        if free < wanted.saturating_add(RESERVE) {
            let dir = self.dir.display().to_string();
            return Err(SnapshotUploadError::NoSpace { dir, free });
        }
        Ok(())
    }
}

impl Incoming {
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotUploadError> {
        if self.len - self.space_checked_at >= SPACE_CHECK_INTERVAL_BYTES {
            self.space_checked_at = self.len;
            self.upload.check_free_space(0)?;
        }
        let written = self.file.write_at(bytes, self.len);
        written.map_err(StoreError::io("write to", &self.path))?;
        self.len += bytes.len() as u64;
        Ok(())
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Names the file by the compression of its content, as snapshots are read by their names' endings.
    fn name_by_compression(&mut self) -> Result<(), SnapshotUploadError> {
        let mut head = [0; 8];
        let read = self.file.read_at(&mut head, 0);
        let read = read.map_err(StoreError::io("read", &self.path))?;
        let compression = match &head[..read] {
            [0x1f, 0x8b, ..] => Compression::Gzip,
            proto::xerial::MAGIC => Compression::Snappy,
            _ => return Ok(()),
        };

        let mut name = self.path.clone().into_os_string();
        name.push(compression.suffix());
        let named = PathBuf::from(name);
        let renamed = self.upload.disk.rename(&self.path, &named);
        renamed.map_err(StoreError::io("rename", &self.path))?;
        self.path = named;
        Ok(())
    }

    /// Reads what has come; an error says why that is no snapshot.
    pub fn read(mut self) -> Result<Received, SnapshotUploadError> {
        self.name_by_compression()?;
        let mut database = Box::new(self.upload.settings.for_snapshot());
        let loaded = snapshot::load(&*self.upload.disk, &self.path, &mut *database)
            .map_err(SnapshotUploadError::NoSnapshot)?;
        let trailer = loaded.trailer;

        // Snapshots of 3.8 and older have a zxid only in their digest.
        let digest = trailer.digest.map(|digest| Zxid(digest.zxid));
        let zxid = trailer.last_processed.or(digest).unwrap_or_default();
        if !VALID_EPOCHS.contains(&(zxid.0 >> 32)) {
            let why = format!("no server can go on from its zxid 0x{:x}", zxid.0);
            return Err(SnapshotUploadError::NoSnapshot(why));
        }

        let same_digest = database.finish_load(zxid);
        database.committed_mut().set_limit(self.upload.settings.commit_log);
        Ok(Received { database, zxid, nodes: loaded.nodes, longest: loaded.longest, same_digest })
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // A start removes it, should this fail.
        let _ = self.upload.disk.remove(&self.path);
    }
}
