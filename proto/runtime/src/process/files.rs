//! Replaces small files so that a power cut leaves the former content or the new one.
#![allow(clippy::disallowed_methods, reason = "writes files")]

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::{folders, modes, syncs};

/// The users who may read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access<'a> {
    Owner,
    /// The umask decides.
    Default,
    /// The users who may read this other file.
    Like(&'a Path),
}

/// Returns the usual name of an unfinished file: `path` with `.tmp` at its end.
pub fn unfinished_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    name.into()
}

/// Replaces or creates `path`, and returns when it is durable. The content is first written to `unfinished`, which must be on the
/// same file system.
pub fn replace(
    path: &Path,
    unfinished: &Path,
    content: &[u8],
    access: Access<'_>,
) -> io::Result<()> {
    debug_assert_ne!(path, unfinished);

    let mode = match access {
        Access::Owner | Access::Like(_) => 0o600,
        Access::Default => 0o666,
    };
    // The file of an interrupted call may have a wider mode, or another owner.
    if unfinished.is_file() {
        fs::remove_file(unfinished)?;
    }

    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(unfinished)?;
    if let Access::Like(model) = access {
        modes::copy_rights(&file, &model.metadata()?);
    }
    file.write_all(content)?;
    syncs::sync_all(&file)?;

    fs::rename(unfinished, path)?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folders::sync(folder.unwrap_or(Path::new(".")))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn interrupted_call_leaves_neither_its_content_nor_its_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let unfinished = unfinished_path(&path);
        fs::write(&unfinished, "a longer content").unwrap();

        replace(&path, &unfinished, b"new", Access::Owner).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!unfinished.exists());
    }

    #[test]
    fn failed_call_keeps_the_former_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        fs::write(&path, "former").unwrap();

        replace(&path, &dir.path().join("absent/key"), b"new", Access::Default).unwrap_err();
        assert_eq!(fs::read(&path).unwrap(), b"former");
    }
}
