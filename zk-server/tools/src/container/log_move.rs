//! Moves the transaction logs from an anonymous volume to the volume of the snapshots. A start may end at any step.
//!
//! 1. The logs are copied into `logs.copying` of `dataDir`, which is renamed to `logs.copied` when it is durable.
//! 2. The former folder is renamed to `version-2.moved`. Until then it counts, and the next start copies it again.
//! 3. The copies are renamed into `version-2`. The next start finishes that.
#![allow(clippy::disallowed_methods, reason = "a driver: moves files")]

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use proto_runtime::process::{folders, syncs};
use zk_service::store::FolderLock;

const COPYING: &str = "logs.copying";
/// The folder in `dataDir` with copies of all logs.
pub(super) const COPIED: &str = "logs.copied";
const BLOCK_BYTES: usize = 64 << 10;

/// Takes the first two steps. After an error, the logs are still in their former folder.
pub(super) fn copy_logs(logs: &Path, data: &Path) -> io::Result<()> {
    let source = logs.join("version-2");
    let lock = |folder: &Path| FolderLock::acquire_folder(folder).map_err(io::Error::other);
    let _locks = [lock(&source)?, lock(&data.join("version-2"))?];

    let copying = data.join(COPYING);
    let copied = data.join(COPIED);
    remove_copies(&copying, &source)?;
    if copied.exists() {
        check_originals(&copied, &source)?;
        fs::rename(&copied, &copying)?;
        folders::sync(data)?;
        remove_copies(&copying, &source)?;
    }

    if let Err(error) = copy_all(&source, &copying) {
        // The server needs the room.
        let _ = remove_copies(&copying, &source);
        return Err(error);
    }
    fs::rename(&copying, &copied)?;
    folders::sync(data)?;
    fs::rename(&source, find_free_name(logs))
}

/// Takes the last step, if `data` has the copies. `logs` is their former folder, if this start has renamed it.
pub(super) fn install_copies(logs: Option<&Path>, data: &Path) -> io::Result<()> {
    logs.map_or(Ok(()), folders::sync)?;
    let copied = data.join(COPIED);
    let target = data.join("version-2");
    let _lock = FolderLock::acquire_folder(&target).map_err(io::Error::other)?;

    for name in list_logs(&copied)? {
        if target.join(&name).exists() {
            return Err(io::Error::other(format!("{name} is in {} already", target.display())));
        }
        fs::rename(copied.join(&name), target.join(&name))?;
    }
    folders::sync(&target)?;
    fs::remove_dir(&copied)?;
    folders::sync(data)
}

fn list_logs(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().into_string().ok();
        names.extend(name.filter(|name| name.starts_with("log.")));
    }
    Ok(names)
}

/// Fails unless `source` still has a log for each of the copies in `folder`.
fn check_originals(folder: &Path, source: &Path) -> io::Result<()> {
    match list_logs(folder)?.iter().find(|name| !source.join(name).exists()) {
        Some(name) => Err(io::Error::other(format!("only {} has {name}", folder.display()))),
        None => Ok(()),
    }
}

fn remove_copies(folder: &Path, source: &Path) -> io::Result<()> {
    if !folder.exists() {
        return Ok(());
    }
    // Premise: these are copies from an interrupted start, and the originals are still in use.
    check_originals(folder, source)?;
    list_logs(folder)?.iter().try_for_each(|name| fs::remove_file(folder.join(name)))?;
    fs::remove_dir(folder)
}

fn copy_all(source: &Path, folder: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    for name in list_logs(source)? {
        copy_sparse(&source.join(&name), &folder.join(&name))?;
    }
    folders::sync(folder)
}

/// Copies a log without the zeros of its preallocation, which take no room in the original either.
fn copy_sparse(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from)?;
    let copy = File::create_new(to)?;
    copy.set_permissions(original.metadata()?.permissions())?;

    let zeros = vec![0; BLOCK_BYTES];
    let mut block = zeros.clone();
    let mut position = 0;
    while let count @ 1.. = original.read(&mut block)? {
        if block[..count] != zeros[..count] {
            copy.write_all_at(&block[..count], position)?;
        }
        position += count as u64;
    }
    copy.set_len(position)?;
    syncs::sync_all(&copy)
}

fn find_free_name(logs: &Path) -> PathBuf {
    let mut name = "version-2.moved".to_owned();
    while logs.join(&name).exists() {
        name.push_str(".again");
    }
    logs.join(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, path: &str, text: &str) {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), text).unwrap();
    }

    /// Returns folders with a snapshot and two logs, and with what an interrupted start has left.
    fn folders_with(leftover: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), "data/version-2/snapshot.0", "");
        write(dir.path(), "logs/version-2/log.1", "first");
        write(dir.path(), "logs/version-2/log.5", &format!("second{}", "\0".repeat(200_000)));
        write(dir.path(), leftover, "sec");
        dir
    }

    #[test]
    fn interrupted_copy_of_the_logs_is_made_again() {
        let leftovers =
            ["data/logs.copying/log.5", "data/logs.copied/log.5", "logs/version-2.moved/log.5"];
        for leftover in leftovers {
            let dir = folders_with(leftover);
            let [logs, data] = ["logs", "data"].map(|name| dir.path().join(name));
            let original = fs::read(logs.join("version-2/log.5")).unwrap();
            copy_logs(&logs, &data).unwrap();
            assert!(!logs.join("version-2").exists());

            // The start ends again, after one rename.
            fs::rename(data.join("logs.copied/log.1"), data.join("version-2/log.1")).unwrap();
            install_copies(None, &data).unwrap();
            assert_eq!(fs::read(data.join("version-2/log.1")).unwrap(), b"first");
            assert!(fs::read(data.join("version-2/log.5")).unwrap() == original, "{leftover}");
            assert_eq!(fs::read_dir(&data).unwrap().count(), 1);
        }
    }

    #[test]
    fn copy_of_a_log_stays_if_its_original_is_gone() {
        for leftover in ["data/logs.copying/log.3", "data/logs.copied/log.3"] {
            let dir = folders_with(leftover);
            assert!(copy_logs(&dir.path().join("logs"), &dir.path().join("data")).is_err());
            assert!(dir.path().join(leftover).exists());
            assert!(dir.path().join("logs/version-2/log.1").exists());
        }
    }

    #[test]
    fn logs_of_a_running_server_are_not_moved() {
        let dir = folders_with("data/myid");
        let _server = FolderLock::acquire_folder(&dir.path().join("logs/version-2")).unwrap();
        assert!(copy_logs(&dir.path().join("logs"), &dir.path().join("data")).is_err());
        assert!(dir.path().join("logs/version-2/log.1").exists());
    }
}
