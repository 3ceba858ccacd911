//! Whether the logs may lack what was written to them. What a process has written is there when it was killed; when its
//! machine ends, only what was synced. So each log directory has a note of the boot in which its logs were last known whole:
//! a start that finds neither that boot nor the mark of a clean shutdown comes after a power cut, or finds another disk.
//! A directory that fails loses its note: the kernel may have dropped what it could not write. A disk that was unplugged keeps
//! its note, so the note also identifies the disk's attachment. A copy of a directory has its note too, so the note also has
//! the time at which the directory's lock file was created.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::stat::{major, minor};
use proto_runtime::process::proc::BOOT_ID;
use tokio::sync::watch;

use crate::log::{checkpoint, ops};
use crate::shard::shared::dirs::LogDirs;

#[derive(Debug)]
pub struct BootNotes {
    /// directories without a note of this boot, or without the mark that their synced logs have notes
    due: Vec<PathBuf>,
    /// directories that have failed since
    pub(in crate::shard) failed: watch::Receiver<BTreeSet<PathBuf>>,
    /// directories whose logs may have lost what was not synced
    unsynced: Vec<PathBuf>,
}

/// The id of this boot, or an empty string where the system has none.
pub fn boot_id() -> String {
    let boot =
        ops::with_descriptor(Path::new(BOOT_ID), std::fs::read_to_string).unwrap_or_default();
    boot.trim().to_owned()
}

/// The boot and the attachment of the disk. It is empty without a boot id: then every boot is another one.
fn current_boot(dir: &Path) -> String {
    let boot = boot_id();
    match attachment_id(dir) {
        Some(attachment) if !boot.is_empty() => format!("{boot} {attachment}"),
        _ => boot,
    }
}

/// The note that `dir` gets now.
fn current_note(dir: &Path) -> String {
    let created = std::fs::metadata(dir.join(".lock")).and_then(|lock| lock.created());
    match created.ok().and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok()) {
        Some(created) => format!("{}\n{}", current_boot(dir), created.as_nanos()),
        None => current_boot(dir),
    }
}

/// The inode of the block device's entry in sysfs. The kernel creates a new entry each time a disk is plugged in.
fn attachment_id(dir: &Path) -> Option<u64> {
    let device = std::fs::metadata(dir).ok()?.dev();
    let entry = format!("/sys/dev/block/{}:{}", major(device), minor(device));
    Some(std::fs::metadata(entry).ok()?.ino())
}

/// Whether neither the machine has ended nor the disk was unplugged since the logs of this directory were last known whole.
pub(in crate::shard) fn is_same_boot(dir: &Path) -> io::Result<bool> {
    // Earlier releases wrote only the first line.
    let boot = current_boot(dir);
    let is_current = |noted: String| noted == boot || noted == current_note(dir);
    Ok(!boot.is_empty() && checkpoint::read_boot(dir)?.is_some_and(is_current))
}

impl BootNotes {
    /// To be called before the logs are loaded, which takes the marks of a clean shutdown away.
    pub fn read(dirs: &LogDirs) -> io::Result<Self> {
        let mut due = Vec::new();
        let mut unsynced = Vec::new();
        for dir in dirs.paths() {
            if !is_same_boot(dir)? {
                unsynced.extend((!checkpoint::was_clean_shutdown(dir)).then(|| dir.to_owned()));
                due.push(dir.to_owned());
            } else if !checkpoint::has_sync_notes(dir) {
                due.push(dir.to_owned());
            }
        }
        Ok(Self { due, failed: watch::channel(BTreeSet::new()).1, unsynced })
    }

    /// Directories that fail get no note.
    pub fn set_failed_dirs(&mut self, failed: watch::Receiver<BTreeSet<PathBuf>>) {
        self.failed = failed;
    }

    pub fn may_lack_records(&self, dir: &Path) -> bool {
        self.unsynced.iter().any(|one| one == dir)
    }

    /// The logs are whole, or the cluster knows that they are not.
    pub fn write(&self) -> io::Result<()> {
        let has_failed = |dir: &Path| self.failed.borrow().contains(dir);
        let due = self.due.iter().filter(|dir| !has_failed(dir));
        // one that cannot be written keeps none of the others from it
        due.map(|dir| {
            // The note of the boot syncs the directory.
            checkpoint::begin_sync_notes(dir)?;
            checkpoint::write_boot(dir, &current_note(dir))?;
            if has_failed(dir) { checkpoint::forget_boot(dir) } else { Ok(()) }
        })
        .fold(Ok(()), io::Result::and)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use broker_common::ids::BrokerEpoch;

    #[test]
    fn records_may_be_lost_after_reboot_or_unplugged_disk() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().canonicalize().unwrap().join("logs");
        let notes =
            || BootNotes::read(&LogDirs::open(std::slice::from_ref(&path)).unwrap()).unwrap();
        let new = notes();
        assert!(new.may_lack_records(&path), "a new disk has nothing");
        assert!(notes().may_lack_records(&path), "and the cluster does not know yet");
        new.write().unwrap();
        assert!(!notes().may_lack_records(&path), "a process was killed");
        if std::fs::metadata(&path).unwrap().created().is_ok() {
            checkpoint::write_boot(&path, &format!("{}\n1", current_boot(&path))).unwrap();
            assert!(notes().may_lack_records(&path), "it is a copy of the directory");
        }
        checkpoint::write_boot(&path, &current_boot(&path)).unwrap();
        assert!(!notes().may_lack_records(&path), "an earlier release was killed");
        checkpoint::write_boot(&path, &format!("{} 0", boot_id())).unwrap();
        assert!(notes().may_lack_records(&path), "its disk was unplugged");
        checkpoint::write_boot(&path, "another boot").unwrap();
        assert!(notes().may_lack_records(&path));
        checkpoint::write_clean_shutdown(&path, BrokerEpoch(1)).unwrap();
        let stopped = notes();
        assert!(!stopped.may_lack_records(&path));
        stopped.write().unwrap();
        assert!(checkpoint::take_clean_shutdown(&path).unwrap());
        assert!(!notes().may_lack_records(&path), "killed after a clean start");
        checkpoint::forget_boot(&path).unwrap();
        assert!(notes().may_lack_records(&path), "its disk has failed");
    }
}
