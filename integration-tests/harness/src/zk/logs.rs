//! Reader for a server's transaction logs, independent of the server.
#![allow(clippy::disallowed_methods, reason = "reads the files of real servers")]

use std::path::{Path, PathBuf};

/// The logs of a `version-2` folder.
#[track_caller]
pub fn logs(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let files = std::fs::read_dir(dir).expect("the folder of a server's logs");
    files.flatten().map(|entry| entry.path()).filter(|path| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log."))
    })
}

/// Whether a log of this folder has these bytes.
#[track_caller]
pub fn logged(dir: &Path, bytes: &[u8]) -> bool {
    logs(dir).any(|path| {
        let text = std::fs::read(path).unwrap_or_default();
        text.windows(bytes.len()).any(|window| window == bytes)
    })
}
