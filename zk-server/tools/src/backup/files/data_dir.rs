//! Fills the empty data folders of a server from a verified backup.
//!
//! Files are written as `writing.*` and renamed with the logs first and the newest snapshot next. A server refuses logs without
//! a snapshot, so it never starts with a part of the backup.

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, chown, fchown};
use std::path::{Path, PathBuf};

use nix::unistd::geteuid;
use proto_runtime::process::progress::{self, Unit};
use proto_status::tool::QUORUM_FOLDER;
use zk_service::store::disk::Disk;
use zk_service::store::error::StoreError;
use zk_service::store::facade::{StoreConfig, VERSION_DIR};
use zk_service::store::lock::FolderLock;
use zk_service::store::names::{LOG, SNAPSHOT, WRITING, zxid_of};
use zk_service::store::real::RealDisk;
use zk_service::store::txnlog::FILE_HEADER_LEN;

use super::manifest::{Checksum, LOG_MARK};
use super::verify::Verified;
use super::{BackupError, Folders, copy_content, file_name, remove_staged, staging_path, sync_dir};

#[derive(Clone, Copy)]
struct Owner {
    uid: u32,
    gid: u32,
}

#[derive(Debug)]
pub struct DataDirRestore<'a> {
    backup: &'a Folders,
    verified: &'a Verified,
    config: StoreConfig,
    /// the folders that get the files
    pub target: Folders,
}

impl<'a> DataDirRestore<'a> {
    pub fn new(backup: &'a Folders, verified: &'a Verified, config: StoreConfig) -> Self {
        let target = Folders {
            snapshot_dir: config.data_dir.join(VERSION_DIR),
            log_dir: config.log_dir.join(VERSION_DIR),
        };
        Self { backup, verified, config, target }
    }

    /// Returns the paths to write, in the order of their renames. Fails if the folders have other files than those of an
    /// earlier attempt.
    pub fn plan(&self) -> Result<Vec<PathBuf>, BackupError> {
        let mut names: Vec<&String> = self.verified.names.iter().collect();
        names.sort_by_key(|name| (zxid_of(name, SNAPSHOT).map(|zxid| -zxid.0), *name));
        let mut missing: Vec<PathBuf> = names.iter().map(|name| self.target_path(name)).collect();
        // A server that has started empty may have the backup's first snapshot too, but not the files before it.
        let found = missing.iter().take_while(|path| path.exists()).count();
        let copies: HashSet<PathBuf> = missing.drain(..found).collect();
        let mut dirs = vec![&self.target.snapshot_dir, &self.target.log_dir];
        dirs.dedup();

        for dir in dirs.into_iter().filter(|dir| dir.exists()) {
            if dir.canonicalize().ok() == self.backup.log_dir.canonicalize().ok() {
                return Err(BackupError::DataDirIsBackup(dir.clone()));
            }

            let entries = RealDisk.list(dir).map_err(StoreError::io("list", dir))?;
            for entry in entries.iter().filter(|it| !it.name.starts_with(WRITING)) {
                let path = dir.join(&entry.name);
                if !copies.contains(&path) || !self.is_copy(&path)? {
                    return Err(BackupError::DataDirNotEmpty {
                        dir: dir.clone(),
                        name: entry.name.clone(),
                    });
                }
            }
        }
        Ok(missing)
    }

    pub fn execute(&self) -> Result<(), BackupError> {
        // The server's user must be able to use what root restores.
        let mut data_dir = self.config.data_dir.as_path();
        // A node's format does not create the folder of its voter.
        if data_dir.ends_with(QUORUM_FOLDER) && !data_dir.exists() {
            data_dir = data_dir.parent().unwrap_or(data_dir);
        }
        let data_dir = fs::metadata(data_dir).ok();
        let owner = match data_dir {
            Some(dir) if geteuid().is_root() => Some(Owner { uid: dir.uid(), gid: dir.gid() }),
            _ => None,
        };
        for dir in [&self.config.data_dir, &self.config.log_dir] {
            create_folders(dir, owner).map_err(StoreError::io("create", dir))?;
        }

        let _lock = FolderLock::acquire(&self.config)?;
        // Premise: the folders have no data but that of an earlier attempt, and no server runs on them.
        let paths = self.plan()?;
        remove_staged(&self.target.snapshot_dir)?;
        remove_staged(&self.target.log_dir)?;

        let _step = progress::begin("Copying", Some(self.verified.bytes), Unit::Bytes);
        for path in &paths {
            let copied = copy_file(&self.source_path(path), &staging_path(path), owner);
            copied.map_err(StoreError::io("write", path))?;
        }

        for path in &paths {
            fs::rename(staging_path(path), path).map_err(StoreError::io("create", path))?;
            sync_dir(path.parent().unwrap_or(path))?;
        }
        Ok(())
    }

    fn target_path(&self, name: &str) -> PathBuf {
        match zxid_of(name, LOG) {
            Some(_) => self.target.log_dir.join(name),
            None => self.target.snapshot_dir.join(name),
        }
    }

    fn source_path(&self, target: &Path) -> PathBuf {
        self.backup.log_dir.join(file_name(target))
    }

    fn is_copy(&self, target: &Path) -> Result<bool, StoreError> {
        let offset = if is_log(target) { FILE_HEADER_LEN } else { 0 };
        let checksum = |path: &Path| Checksum::compute(path, offset as u64);
        Ok(checksum(target)? == checksum(&self.source_path(target))?)
    }
}

fn is_log(path: &Path) -> bool {
    zxid_of(&file_name(path), LOG).is_some()
}

/// Creates a data folder and its `version-2`, where they are missing.
fn create_folders(dir: &Path, owner: Option<Owner>) -> io::Result<()> {
    let inner = dir.join(VERSION_DIR);
    // The server's user must pass through the folders above its own.
    dir.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    for (folder, mode) in [(dir, 0o750), (&inner, 0o700)] {
        if !folder.exists() {
            DirBuilder::new().recursive(true).mode(mode).create(folder)?;
            chown(folder, owner.map(|it| it.uid), owner.map(|it| it.gid))?;
        }
    }
    RealDisk.sync_dir(dir)
}

fn copy_file(source: &Path, target: &Path, owner: Option<Owner>) -> io::Result<()> {
    let mut from = File::open(source)?;
    let mut options = OpenOptions::new();
    let mut to = options.write(true).create_new(true).mode(0o600).open(target)?;
    fchown(&to, owner.map(|it| it.uid), owner.map(|it| it.gid))?;
    copy_content(&mut from, &mut to)?;

    if is_log(source) {
        // With the mark, the data folder would count as a backup whose manifest is missing.
        let offset = FILE_HEADER_LEN - LOG_MARK.len();
        to.write_all_at(&[0; LOG_MARK.len()], offset as u64)?;
    }

    to.set_modified(from.metadata()?.modified()?)?;
    to.sync_all()
}
