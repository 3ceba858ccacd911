//! `backup.json`: the size and checksum of each file of a backup.
//!
//! A listed file never changes. A run takes a file off the list before it changes or removes it, and lists a new file after
//! it has its name. An interrupted run so leaves files that are not listed, but none that contradicts the list.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use proto_runtime::process::files::{self, Access};
use proto_runtime::process::progress::{self, Unit};
use serde::{Deserialize, Serialize};
use zk_service::store::disk::{DirEntry, Disk, read_small};
use zk_service::store::epochs::EpochFile;
use zk_service::store::error::StoreError;
use zk_service::store::names::{LOG, SNAPSHOT, zxid_of};
use zk_service::store::real::RealDisk;

use super::{BackupDamage, BackupError, damaged_error, file_name, staging_path};

pub(super) const MANIFEST: &str = "backup.json";
/// Database id, which servers ignore, in the header of a backup's logs. It reveals that a manifest is missing.
pub(super) const LOG_MARK: [u8; 8] = *b"zkBackup";
pub(super) const VERSION: u32 = 1;
const MAX_MANIFEST_BYTES: u64 = 256 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    pub(super) bytes: u64,
    crc32: u32,
}

impl Checksum {
    /// Reads a file from `offset` to its end.
    pub(super) fn compute(path: &Path, offset: u64) -> Result<Self, StoreError> {
        let read = || -> io::Result<Self> {
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(offset))?;
            let mut hasher = crc32fast::Hasher::new();
            let mut bytes = 0;
            let mut buffer = vec![0; 1 << 16];
            loop {
                let count = file.read(&mut buffer)?;
                if count == 0 {
                    let crc32 = hasher.finalize();
                    return Ok(Self { bytes, crc32 });
                }
                hasher.update(&buffer[..count]);
                bytes += count as u64;
                progress::advance(count as u64);
            }
        };
        read().map_err(StoreError::io("read", path))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    version: u32,
    /// empty until the first run is complete
    pub(super) files: BTreeMap<String, Checksum>,
    /// checksum of `files`
    crc32: u32,
}

impl Manifest {
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, BackupError> {
        let path = dir.join(MANIFEST);
        let bytes = match read_small(&RealDisk, &path, MAX_MANIFEST_BYTES) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(StoreError::io("read", &path))?,
        };
        let manifest: Self = serde_json::from_slice(&bytes)
            .map_err(|error| damaged_error(dir, BackupDamage::UnparsableManifest(error)))?;
        if manifest.version != VERSION {
            return Err(BackupError::UnknownVersion { path, version: manifest.version });
        }
        if manifest.crc32 != manifest.compute_crc32() {
            return Err(damaged_error(dir, BackupDamage::WrongChecksum(MANIFEST.to_owned())));
        }
        Ok(Some(manifest))
    }

    fn compute_crc32(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        for (name, checksum) in &self.files {
            hasher.update(name.as_bytes());
            hasher.update(&checksum.bytes.to_be_bytes());
            hasher.update(&checksum.crc32.to_be_bytes());
        }
        hasher.finalize()
    }

    pub(super) fn is_listed(&self, path: &Path) -> bool {
        self.files.contains_key(&file_name(path))
    }

    /// Adds the files of `dir` that are not listed, and writes the manifest.
    pub(super) fn list_new_files(&mut self, dir: &Path) -> Result<(), StoreError> {
        self.add_new_files(dir)?;
        self.write(dir)
    }

    /// Adds the files of `dir` that are not listed. The next write stores them.
    pub(super) fn add_new_files(&mut self, dir: &Path) -> Result<(), StoreError> {
        let mut new = data_files(dir)?;
        new.retain(|file| !self.files.contains_key(&file.name));
        let total = new.iter().map(|file| file.len).sum();
        let _step = progress::begin("Computing checksums", Some(total), Unit::Bytes);
        for file in new {
            let checksum = Checksum::compute(&dir.join(&file.name), 0)?;
            self.files.insert(file.name, checksum);
        }
        Ok(())
    }

    /// Takes files off the list, and writes the manifest.
    pub(super) fn unlist(
        &mut self,
        dir: &Path,
        names: impl IntoIterator<Item = String>,
    ) -> Result<(), StoreError> {
        for name in names {
            self.files.remove(&name);
        }
        self.write(dir)
    }

    fn write(&mut self, dir: &Path) -> Result<(), StoreError> {
        self.version = VERSION;
        self.crc32 = self.compute_crc32();

        let path = dir.join(MANIFEST);
        let staged = staging_path(&path);
        let write = || {
            let text = serde_json::to_vec_pretty(self)?;
            match files::replace(&path, &staged, &text, Access::Default) {
                Err(full) if full.kind() == io::ErrorKind::StorageFull => {
                    overwrite(&path, text).or(Err(full))
                }
                replaced => replaced,
            }
        };
        write().map_err(StoreError::io("write", &path))
    }
}

/// Writes a manifest into the blocks of a longer one. Nothing could be removed from a disk without any free block otherwise.
fn overwrite(path: &Path, mut text: Vec<u8>) -> io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    let size = file.metadata()?.len() as usize;
    if text.len() > size {
        return Err(io::ErrorKind::StorageFull.into());
    }

    text.resize(size, b' ');
    file.write_all(&text)?;
    file.sync_all()
}

/// Lists the files that a server reads: snapshots, logs and epochs.
pub(super) fn data_files(dir: &Path) -> Result<Vec<DirEntry>, StoreError> {
    let mut files = RealDisk.list(dir).map_err(StoreError::io("list", dir))?;
    let epochs = [EpochFile::Current, EpochFile::Accepted].map(EpochFile::file_name);
    files.retain(|DirEntry { name, .. }| {
        zxid_of(name, LOG).or(zxid_of(name, SNAPSHOT)).is_some() || epochs.contains(&&**name)
    });
    Ok(files)
}
