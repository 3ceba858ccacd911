//! Restores the files and locks that tie the data folders to this server.

use std::path::PathBuf;

use proto_runtime::process::files::{self, Access};

use super::Parts;
use crate::store::scrub::Folders;
use crate::store::{FolderLock, StoreError, membership};

const MYID: &str = "myid";

pub(super) struct Identity {
    /// the content of a member's file at the start
    myid: Option<Vec<u8>>,
    /// the locks of the two folders, if they were created again
    locks: [Option<FolderLock>; 2],
}

impl Identity {
    pub(super) fn read(parts: &Parts) -> Self {
        let myid = std::fs::read(parts.config.data_dir.join(MYID)).ok();
        let myid = if parts.config.members.distributed { myid } else { None };
        Self { myid, locks: [None, None] }
    }

    /// Returns the files that it has written again.
    pub(super) fn restore(
        &mut self,
        parts: &Parts,
        folders: &Folders,
    ) -> Result<Vec<PathBuf>, StoreError> {
        // This fails for a folder that the server has locked already.
        for (held, dir) in self.locks.iter_mut().zip([&folders.snap_dir, &folders.log_dir]) {
            if let Ok(lock) = FolderLock::acquire_folder(dir) {
                *held = Some(lock);
            }
        }

        // Another id stays, because the operator may have written it for the next start.
        let mut restored = Vec::new();
        let path = parts.config.data_dir.join(MYID);
        if let (Some(myid), Ok(false)) = (&self.myid, path.try_exists()) {
            files::replace(&path, &files::unfinished_path(&path), myid, Access::Default)
                .map_err(StoreError::io("write", &path))?;
            restored.push(path);
        }

        if let Some(voter) = &parts.voter
            && voter.restore_membership()?
        {
            restored.push(parts.config.data_dir.join(membership::NAME));
        }
        Ok(restored)
    }
}
