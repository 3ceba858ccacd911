//! Folders on disk: which of them last, and that what was created, renamed or removed in one outlives a power cut.
#![allow(clippy::disallowed_methods, reason = "opens folders")]

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::libc::{EINVAL, EOPNOTSUPP};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

/// Syncs a folder. Where its file system knows no such thing (shared folders of VirtualBox, for one) it is used all the
/// same, as Java does, and a warning says once what a power cut may take.
pub fn sync(dir: &Path) -> io::Result<()> {
    static WARNED: AtomicBool = AtomicBool::new(false);
    match File::open(dir)?.sync_all() {
        Err(error) if matches!(error.raw_os_error(), Some(EINVAL | EOPNOTSUPP)) => {
            if !WARNED.swap(true, Ordering::Relaxed) {
                tracing::warn!(
                    "The file system of {} cannot sync folders ({error}): a power cut may take the newest files with it. \
                     A disk of this machine is the place for data that must last",
                    dir.display()
                );
            }
            Ok(())
        }
        done => done,
    }
}

/// Whether a folder, or the one where it would come, is in memory.
pub fn is_tmpfs(folder: &Path) -> bool {
    let existing = folder.ancestors().find(|parent| parent.exists());
    let found = existing.and_then(|folder| statfs(folder).ok());
    found.is_some_and(|found| found.filesystem_type() == TMPFS_MAGIC)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_cannot_be_synced_is_used() {
        let proc = Path::new("/proc");
        let refused = File::open(proc).unwrap().sync_all().unwrap_err();
        assert_eq!(refused.raw_os_error(), Some(EINVAL));
        sync(proc).unwrap();
        sync(Path::new("/no/such/folder")).unwrap_err();
    }
}
