//! Keeps the other users of the machine out of new data folders and files. The group keeps what the umask gives it.
#![allow(clippy::disallowed_methods, reason = "creates folders and changes modes")]

use std::fs::{self, DirBuilder, File, Metadata};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::Path;

use nix::sys::stat::{Mode, umask};

const DATA_FOLDER_MODE: u32 = 0o770;

/// Gives others no right to anything that this process or its children create from now on.
pub fn close_to_others() {
    // Only a change returns the mask. The first one is the stricter, because another thread may create a file meanwhile.
    let inherited = umask(Mode::S_IRWXG | Mode::S_IRWXO);
    umask(inherited | Mode::S_IRWXO);
}

/// Creates a folder to which others have no right, unless it exists. The umask decides about new folders above it, which other
/// services may share.
pub fn create_data_folder(folder: &Path) -> io::Result<()> {
    if let Some(parent) = folder.parent() {
        fs::create_dir_all(parent)?;
    }
    DirBuilder::new().recursive(true).mode(DATA_FOLDER_MODE).create(folder)
}

/// Gives a new file the owner, the group and the mode of `model`, as far as this user and the file system allow.
pub fn copy_rights(file: &File, model: &Metadata) {
    let _ = fchown(file, None, Some(model.gid()));
    let _ = fchown(file, Some(model.uid()), None);
    let _ = file.set_permissions(model.permissions());
}
