//! Whether the logs may lack what was written to them. What a process has written is there when it was killed; when its
//! machine ends, only what was synced. So each log directory has a note of the boot in which its logs were last known whole:
//! a start that finds neither that boot nor the mark of a clean shutdown comes after a power cut, or finds another disk.
//! A directory that fails loses its note: the kernel may have dropped what it could not write. A disk that was unplugged keeps
//! its note, so the note also identifies the disk's attachment.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::stat::{major, minor};
use tokio::sync::watch;

use super::dirs::LogDirs;
use crate::log::checkpoint;

/// The kernel gives each boot an id; containers have that of their host.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

#[derive(Debug)]
pub struct BootNotes {
    /// directories without a note of this boot
    due: Vec<PathBuf>,
    /// directories that have failed since
    failed: watch::Receiver<BTreeSet<PathBuf>>,
    may_lack_records: bool,
}

/// The id of this boot, or an empty string where the system has none.
pub fn boot_id() -> String {
    let boot = std::fs::read_to_string(BOOT_ID).unwrap_or_default();
    boot.trim().to_owned()
}

/// The note that `dir` gets now. It is empty without a boot id: then every boot is another one.
fn current_note(dir: &Path) -> String {
    let boot = boot_id();
    match attachment_id(dir) {
        Some(attachment) if !boot.is_empty() => format!("{boot} {attachment}"),
        _ => boot,
    }
}

/// The inode of the block device's entry in sysfs. The kernel creates a new entry each time a disk is plugged in.
fn attachment_id(dir: &Path) -> Option<u64> {
    let device = std::fs::metadata(dir).ok()?.dev();
    let entry = format!("/sys/dev/block/{}:{}", major(device), minor(device));
    Some(std::fs::metadata(entry).ok()?.ino())
}

/// Whether neither the machine has ended nor the disk was unplugged since the logs of this directory were last known whole.
pub(super) fn is_same_boot(dir: &Path) -> io::Result<bool> {
    let note = current_note(dir);
    Ok(!note.is_empty() && checkpoint::read_boot(dir)?.is_some_and(|noted| noted == note))
}

/// Takes the note of a directory that has failed away. A disk that accepts no writes keeps the note and blocks the thread
/// that touches it, so the caller does not wait.
pub(super) fn remove_boot_note(dir: PathBuf) {
    let thread = std::thread::Builder::new().name("log-boot-note".into());
    let begun = thread.spawn(move || {
        if let Err(error) = checkpoint::forget_boot(&dir) {
            tracing::warn!("{error}: a start in this boot assumes that its logs are intact");
        }
    });
    drop(begun);
}

impl BootNotes {
    /// To be called before the logs are loaded, which takes the marks of a clean shutdown away.
    pub fn read(dirs: &LogDirs) -> io::Result<Self> {
        let (mut due, mut may_lack_records) = (Vec::new(), false);
        for dir in dirs.paths() {
            if !is_same_boot(dir)? {
                may_lack_records |= !checkpoint::was_clean_shutdown(dir);
                due.push(dir.to_owned());
            }
        }
        Ok(Self { due, failed: watch::channel(BTreeSet::new()).1, may_lack_records })
    }

    /// Directories that fail get no note.
    pub fn set_failed_dirs(&mut self, failed: watch::Receiver<BTreeSet<PathBuf>>) {
        self.failed = failed;
    }

    /// Ignores the notes, because the directories belonged to another broker or to none.
    pub fn assume_lost_records(&mut self) {
        self.may_lack_records = true;
    }

    pub fn may_lack_records(&self) -> bool {
        self.may_lack_records
    }

    /// The logs are whole, or the cluster knows that they are not.
    pub fn write(&self) -> io::Result<()> {
        let has_failed = |dir: &Path| self.failed.borrow().contains(dir);
        let due = self.due.iter().filter(|dir| !has_failed(dir));
        // one that cannot be written keeps none of the others from it
        due.map(|dir| {
            checkpoint::write_boot(dir, &current_note(dir))?;
            match has_failed(dir) {
                true => checkpoint::forget_boot(dir),
                false => Ok(()),
            }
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
        let path = folder.path().join("logs");
        let notes =
            || BootNotes::read(&LogDirs::open(std::slice::from_ref(&path)).unwrap()).unwrap();
        let new = notes();
        assert!(new.may_lack_records(), "a new disk has nothing");
        assert!(notes().may_lack_records(), "and the cluster does not know yet");
        new.write().unwrap();
        assert!(!notes().may_lack_records(), "a process was killed");
        checkpoint::write_boot(&path, &format!("{} 0", boot_id())).unwrap();
        assert!(notes().may_lack_records(), "its disk was unplugged");
        checkpoint::write_boot(&path, "another boot").unwrap();
        assert!(notes().may_lack_records());
        checkpoint::write_clean_shutdown(&path, BrokerEpoch(1)).unwrap();
        let stopped = notes();
        assert!(!stopped.may_lack_records());
        stopped.write().unwrap();
        assert!(checkpoint::take_clean_shutdown(&path).unwrap());
        assert!(!notes().may_lack_records(), "killed after a clean start");
        checkpoint::forget_boot(&path).unwrap();
        assert!(notes().may_lack_records(), "its disk has failed");
    }
}
