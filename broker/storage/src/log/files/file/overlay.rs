//! Renames a folder of a lower layer of overlayfs, which the system refuses with EXDEV.

use std::io;
use std::path::Path;

use crate::log::files::ops::{self, Op};
use crate::log::files::path_error::with_path_context;

/// Name of the copy while it is incomplete. It is inside the original, where no loader looks at folders.
const UNFINISHED: &str = "renaming";

/// Renames a file or a folder. After a crash, at least one of the two names has all of it.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let renamed = Op::Rename { from, to }.run();
    match renamed {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices && from.is_dir() => {}
        done => return done,
    }

    let copy = from.join(UNFINISHED);
    if copy.exists() {
        Op::RemoveDirAll(&copy).run()?;
    }
    link_all(from, &copy)?;
    Op::Rename { from: &copy, to }.run()?;
    to.parent().map_or(Ok(()), super::sync_dir)?;

    // Premise: each file has a durable link under the new name.
    Op::RemoveDirAll(from).run()
}

fn link_all(from: &Path, to: &Path) -> io::Result<()> {
    let entries: Vec<_> = ops::read_dir(from)?.collect::<io::Result<_>>()?;
    Op::CreateDir(to).run()?;
    for entry in entries {
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_all(&entry.path(), &target)?;
        } else {
            Op::Link { from: &entry.path(), to: &target }.run()?;
        }
    }
    super::sync_dir(to)
}

/// Gives the folder of a deleted log another name, as [`super::rename_if_exists`] does. In a lower layer it removes the files at
/// once, because their links would be copies, for which the upper layer may have no room.
pub(crate) fn rename_deleted(from: &Path, to: &Path) -> io::Result<bool> {
    let renamed = Op::Rename { from, to }.run();
    match renamed {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            super::remove_dir(from)?;
            super::create_dir(to).map(|()| true)
        }
        Err(error) => Err(with_path_context(from, "rename", error)),
    }
}
