//! Files and folders that have to be synced before the manifest counts them.
//!
//! A new partition has two files and a folder. One sync after the other would take minutes for thousands of partitions, so
//! they are synced together, and the file system can commit many of them at once.
#![allow(clippy::disallowed_methods, reason = "syncs the folder that the user names")]

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;

use proto_runtime::process::folders;

use super::error::BackupError;
use super::manifest::error_at;

const MAX_THREADS: usize = 32;
/// More paths are synced with their whole file system, because each single sync flushes the cache of the disk.
const MAX_SINGLE_SYNCS: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Unsynced(BTreeSet<PathBuf>);

impl Unsynced {
    pub(super) fn add(&mut self, path: &Path) {
        self.0.insert(path.to_owned());
    }

    pub(super) fn append(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(super) fn sync(&mut self) -> Result<(), BackupError> {
        let paths: Vec<PathBuf> = std::mem::take(&mut self.0).into_iter().collect();
        if paths.len() > MAX_SINGLE_SYNCS
            && sync_file_system(&paths).map_err(error_at(&paths[0]))?
        {
            return Ok(());
        }
        let per_thread = paths.len().div_ceil(MAX_THREADS).max(1);

        thread::scope(|scope| {
            let mut threads = Vec::new();
            for chunk in paths.chunks(per_thread) {
                match thread::Builder::new().spawn_scoped(scope, move || sync_each(chunk)) {
                    Ok(thread) => threads.push(thread),
                    Err(_) => sync_each(chunk)?,
                }
            }
            let mut results = threads.into_iter().map(|thread| thread.join());
            results.try_for_each(|result| {
                result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })
    }
}

/// Returns false if the paths need single syncs. A FUSE mount, for example, ignores `syncfs`.
#[cfg(target_os = "linux")]
fn sync_file_system(paths: &[PathBuf]) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;

    use nix::sys::statfs::{BTRFS_SUPER_MAGIC, EXT4_SUPER_MAGIC, fstatfs};

    let Ok(first) = File::open(&paths[0]) else { return Ok(false) };
    let device = first.metadata()?.dev();
    let is_elsewhere = |path: &PathBuf| path.metadata().is_ok_and(|found| found.dev() != device);
    let is_known =
        [EXT4_SUPER_MAGIC, BTRFS_SUPER_MAGIC].contains(&fstatfs(&first)?.filesystem_type());
    if !is_known || paths.iter().any(is_elsewhere) {
        return Ok(false);
    }

    nix::unistd::syncfs(&first)?;
    Ok(true)
}

#[cfg(not(target_os = "linux"))]
fn sync_file_system(_paths: &[PathBuf]) -> io::Result<bool> {
    Ok(false)
}

fn sync_each(paths: &[PathBuf]) -> Result<(), BackupError> {
    for path in paths {
        let synced = if path.is_dir() {
            folders::sync(path)
        } else {
            File::open(path).and_then(|file| file.sync_all())
        };
        match synced {
            // The run has rolled this segment back.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            synced => synced.map_err(error_at(path))?,
        }
    }
    Ok(())
}
