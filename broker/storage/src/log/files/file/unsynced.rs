//! A file that waits in a queue for its sync. It holds no descriptor, because all partitions may roll in the same second.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use super::{DataFile, WriteBack, sync, sync_dir};
use crate::log::files::ops;
use crate::log::files::path_error::with_path_context;

#[derive(Debug, Clone)]
pub(in crate::log) struct UnsyncedFile {
    pub(super) path: PathBuf,
    /// The log's own descriptor, for as long as the log uses it.
    handle: Weak<File>,
}

/// Drops the kind of an error. A failed sync has lost data even on a full disk, so no caller may wait for room and continue.
pub(in crate::log) fn as_failed_sync(error: io::Error) -> io::Error {
    io::Error::other(error.to_string())
}

impl DataFile {
    /// Writes all that was appended, and returns the file for a later sync.
    pub(in crate::log) fn prepare_sync(&mut self) -> io::Result<UnsyncedFile> {
        let handle = Arc::downgrade(&self.handle()?);
        Ok(UnsyncedFile { path: self.path.clone(), handle })
    }
}

impl UnsyncedFile {
    pub(in crate::log) fn open(&self) -> io::Result<Arc<File>> {
        self.handle.upgrade().map_or_else(|| ops::open(&self.path).map(Arc::new), Ok)
    }

    /// Hands the file's last pages to the disk. The sync reports any error.
    pub(in crate::log) fn start_write_back(&self) {
        if let Ok(file) = self.open() {
            WriteBack::last_piece(file).start();
        }
    }

    /// Waits until the file is on stable storage, or else the rename that has taken it out of its log.
    pub(in crate::log) fn sync(&self) -> io::Result<()> {
        match self.open() {
            Ok(file) => sync(&file).map_err(as_failed_sync),
            // The segment was deleted, or replaced by a synced one. A power cut must not bring it back.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.path.parent().map_or(Ok(()), sync_dir)
            }
            Err(error) => Err(with_path_context(&self.path, "open", error)),
        }
    }

    /// Syncs a file whose log may have been deleted or moved. The rename of its folder is then synced instead.
    pub(in crate::log) fn sync_unless_folder_is_gone(&self) -> io::Result<()> {
        match self.sync() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.path.ancestors().nth(2).map_or(Ok(()), sync_dir)
            }
            synced => synced,
        }
    }
}
