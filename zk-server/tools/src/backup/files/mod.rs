//! Reads the files of a running server, or a backup of them, without changing them: the work of `zkBackup.sh`.
//!
//! | module | what it is |
//! | --- | --- |
//! | `error` | the errors of all these modules |
//! | `transactions` | the records of logs that may still grow |
//! | `copy` | an incremental backup |
//! | `manifest` | the sizes and checksums of a backup's files |
//! | `verify` | whether a backup is whole |
//! | `past` | the znodes of a subtree at a moment |
//! | `counters` | the highest sequence numbers of these znodes |
//! | `data_dir` | the data folders of a server, from a backup |
//!
//! - The tool reads files, because only the log has the past.
//! - The header of the backup's last transaction identifies the history. A snapshot whose zxid the log passes over marks a gap,
//!   which a new epoch would otherwise hide.
//! - A snapshot with changes after the wanted moment is fuzzy, and the previous one is used.
//! - A backup's logs have a mark in the database id of their header. It distinguishes a lost `backup.json` from an earlier
//!   release, and a backup from a copy on which a server has run.

mod copy;
mod counters;
mod data_dir;
mod error;
mod manifest;
mod past;
mod transactions;
mod verify;

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto_runtime::process::progress;

use zk_service::store::disk::Disk;
use zk_service::store::error::StoreError;
use zk_service::store::facade::VERSION_DIR;
use zk_service::store::names::{self, LOG, Named, SNAPSHOT, WRITING};
use zk_service::store::real::RealDisk;

pub use copy::{Copied, back_up};
pub use counters::Counters;
pub use data_dir::DataDirRestore;
pub use error::{BackupDamage, BackupError, SnapshotError};
pub use past::{Moment, Past, Point, Scope, Znode, format_time, is_within};
pub use transactions::{Transactions, operations};
pub use verify::{Verified, check_source, verify};

const COPY_CHUNK_BYTES: u64 = 4 << 20;

/// The `version-2` folders of a server or of a backup. Both may be one snapshot that a server has set aside.
#[derive(Debug, Clone)]
pub struct Folders {
    pub snapshot_dir: PathBuf,
    pub log_dir: PathBuf,
}

impl Folders {
    /// Takes `dataDir` and `dataLogDir`, or the `version-2` in them.
    pub fn new(data_dir: &Path, log_dir: &Path) -> Self {
        let inner = |dir: &Path| {
            let below = dir.join(VERSION_DIR);
            if below.is_dir() { below } else { dir.to_owned() }
        };
        Self { snapshot_dir: inner(data_dir), log_dir: inner(log_dir) }
    }

    /// Returns the snapshot that stands in the place of the folders, if one does.
    pub fn set_aside_snapshot(&self) -> Option<Named> {
        let path = &self.snapshot_dir;
        let name = file_name(path);
        let (_, zxid) = names::parse_set_aside(&name).filter(|(kind, _)| *kind != LOG)?;
        let file = path.metadata().ok().filter(fs::Metadata::is_file)?;
        Some(Named { zxid, path: path.clone(), len: file.len(), modified_ms: file.mtime() * 1000 })
    }

    /// Lists the snapshots, oldest first.
    fn snapshots(&self) -> Result<Vec<Named>, StoreError> {
        if let Some(file) = self.set_aside_snapshot() {
            return Ok(vec![file]);
        }
        list(&self.snapshot_dir, SNAPSHOT)
    }

    /// Lists the logs, oldest first.
    fn logs(&self) -> Result<Vec<Named>, StoreError> {
        if self.set_aside_snapshot().is_some() {
            return Ok(Vec::new());
        }
        list(&self.log_dir, LOG)
    }
}

fn list(dir: &Path, prefix: &str) -> Result<Vec<Named>, StoreError> {
    let entries = RealDisk.list(dir).map_err(StoreError::io("list", dir))?;
    Ok(names::sorted_by_zxid(dir, &entries, prefix))
}

fn damaged_error(dir: &Path, damage: BackupDamage) -> BackupError {
    BackupError::Damaged { dir: dir.to_owned(), damage }
}

fn file_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn staging_path(path: &Path) -> PathBuf {
    path.with_file_name(format!("{WRITING}{}", file_name(path)))
}

/// Copies the rest of a file, and counts the bytes as progress.
fn copy_content(from: &mut File, to: &mut File) -> io::Result<()> {
    loop {
        match io::copy(&mut from.by_ref().take(COPY_CHUNK_BYTES), to)? {
            0 => return Ok(()),
            count => progress::advance(count),
        }
    }
}

/// Removes the remains of an interrupted run.
fn remove_staged(dir: &Path) -> Result<(), StoreError> {
    for entry in RealDisk.list(dir).map_err(StoreError::io("list", dir))? {
        // Premise: the source still has what an unfinished file has, and the caller has locked the folder.
        if entry.name.starts_with(WRITING) {
            let path = dir.join(entry.name);
            fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
        }
    }
    Ok(())
}

fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    RealDisk.sync_dir(dir).map_err(StoreError::io("sync", dir))
}
