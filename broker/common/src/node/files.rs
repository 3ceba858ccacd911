//! Reads and replaces the small files of a node.
#![allow(clippy::disallowed_methods, reason = "reads and writes a node's own files")]

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use proto_runtime::process::files::{self, Access};
use proto_runtime::process::{folders, modes};

#[derive(Debug, thiserror::Error)]
#[error("{} cannot be {action}: {error}", .path.display())]
pub struct FileError {
    pub path: PathBuf,
    action: &'static str,
    pub error: io::Error,
}

pub fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError { path: path.to_owned(), action: "read", error }),
    }
}

/// Replaces a file that may have secrets.
pub fn write_private(path: &Path, text: &str) -> Result<(), FileError> {
    write(path, text, Access::Owner)?;

    // An unchanged file is not replaced, and the owner of a volume may have widened its mode. Some file systems have no modes.
    let _ = fs::set_permissions(path, Permissions::from_mode(0o600));
    Ok(())
}

/// Replaces a file that the umask alone protects.
pub fn write_public(path: &Path, text: &str) -> Result<(), FileError> {
    write(path, text, Access::Default)
}

fn write(path: &Path, text: &str, access: Access<'_>) -> Result<(), FileError> {
    // A start usually finds its files as they should be, and must also succeed on a full disk.
    if read_if_exists(path)?.is_some_and(|former| former == text.as_bytes()) {
        return Ok(());
    }

    let failed = |error| FileError { path: path.to_owned(), action: "written", error };
    create_folder(path.parent().unwrap_or(Path::new("."))).map_err(failed)?;
    files::replace(path, &files::unfinished_path(path), text.as_bytes(), access).map_err(failed)
}

/// As [`create_folder`], with the folder's name in the error.
pub(super) fn create_data_folder(folder: &Path) -> Result<(), FileError> {
    let failed = |error| FileError { path: folder.to_owned(), action: "created", error };
    create_folder(folder).map_err(failed)
}

/// Creates a data folder and the folders above it, so that they outlast a power cut.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    let folder = std::path::absolute(folder)?;
    let missing = folder.ancestors().take_while(|above| !above.is_dir()).count();

    modes::create_data_folder(&folder)?;
    folder.ancestors().skip(1).take(missing).try_for_each(folders::sync)
}
