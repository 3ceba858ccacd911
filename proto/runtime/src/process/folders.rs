//! Folders on disk: which of them last, and that what was created, renamed or removed in one outlives a power cut.
#![allow(clippy::disallowed_methods, reason = "opens folders")]

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::libc::{EINVAL, EOPNOTSUPP};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};

/// Syncs a folder. Where its file system knows no such thing (shared folders of VirtualBox, for one) it is used all the
/// same, as Java does, and a warning says once what a power cut may take.
pub fn sync(dir: &Path) -> io::Result<()> {
    static WARNED: AtomicBool = AtomicBool::new(false);

    match super::syncs::sync_all(&File::open(dir)?) {
        Err(error) if matches!(error.raw_os_error(), Some(EINVAL | EOPNOTSUPP)) => {
            if !WARNED.swap(true, Ordering::AcqRel) {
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

/// Whether this process runs in one of our images, and the folder is on a mount. No system empties that, even below `/tmp`.
pub fn is_mounted_in_image(folder: &Path) -> bool {
    let device = |path: &Path| Some(path.metadata().ok()?.dev());
    let is_image = Path::new("/opt/container/start").exists();
    is_image && folder.ancestors().find_map(device) != device(Path::new("/"))
}

/// Reason to refuse the folder of an option.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum FolderError {
    #[error("{option} needs the name of a folder")]
    Empty { option: &'static str },
    #[error(
        "{option} {name}: the shell did not expand the {sign}. Write the full path, {LITERAL_NAME_ADVICE}"
    )]
    Unexpanded { option: &'static str, name: String, sign: char },
    #[error(
        "{option} {name}: this is not the name of a folder. Write the full path, {LITERAL_NAME_ADVICE}"
    )]
    LeadingHyphen { option: &'static str, name: String },
    #[error(
        "{option} {name}: this is not a folder of this machine. Name a local or mounted folder, {LITERAL_NAME_ADVICE}"
    )]
    Remote { option: &'static str, name: String },
}

const LITERAL_NAME_ADVICE: &str = "or begin with ./ for a folder that has this very name";

/// Returns the folder that the user gave to `option`. Refuses a name that is legal, but means something else to its user:
/// a folder of another machine, or a word that the shell did not expand.
pub fn parse_option(option: &'static str, name: &str) -> Result<PathBuf, FolderError> {
    let name = name.to_owned();
    match name.chars().next() {
        None => Err(FolderError::Empty { option }),
        Some(sign @ ('~' | '$')) => Err(FolderError::Unexpanded { option, name, sign }),
        Some('-') => Err(FolderError::LeadingHyphen { option, name }),
        Some(_) if is_remote(&name) => Err(FolderError::Remote { option, name }),
        Some(_) => Ok(PathBuf::from(name)),
    }
}

/// Whether a name has the form of a URL, of a network share, or of `HOST:PATH`.
fn is_remote(name: &str) -> bool {
    let first_part = |path: &str| path.split('/').next().unwrap_or_default().to_owned();
    if let Some(share) = name.strip_prefix("//") {
        return !Path::new("/").join(first_part(share)).exists();
    }
    let first = first_part(name);
    let is_in_time_of_day = |colon: usize| {
        let after = first[colon + 1..].bytes().take_while(u8::is_ascii_digit);
        first[..colon].ends_with(|c: char| c.is_ascii_digit()) && after.count() == 2
    };
    name.starts_with("\\\\") || first.find(':').is_some_and(|at| !is_in_time_of_day(at))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_and_unexpanded_folders_are_refused() {
        for name in [
            "",
            "~",
            "~/backup",
            "~kafka/backup",
            "$HOME/backup",
            "-",
            "nas:",
            "nas:/backup",
            "root@nas:backup",
            "10.0.0.5:/backup",
            "nas1:2026/backup",
            "[::1]:/backup",
            "s3://bucket/backup",
            "//no-such-host/share",
            r"\\nas\share",
            r"C:\backup",
        ] {
            let refused = parse_option("--to", name).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("--to {name}")), "{refused}");
        }
    }

    #[test]
    fn local_folders_are_accepted() {
        for name in [
            "backup",
            "backup~",
            "./~",
            "./nas:/backup",
            "/mnt/nas:/backup",
            "//proc/backup",
            "backup-2026-12-24T14:30:05+01:00/kafka",
        ] {
            assert_eq!(parse_option("--to", name), Ok(PathBuf::from(name)));
        }
    }

    #[test]
    fn a_folder_that_cannot_be_synced_is_used() {
        let proc = Path::new("/proc");
        let refused = File::open(proc).unwrap().sync_all().unwrap_err();
        assert_eq!(refused.raw_os_error(), Some(EINVAL));
        sync(proc).unwrap();
        sync(Path::new("/no/such/folder")).unwrap_err();
    }
}
