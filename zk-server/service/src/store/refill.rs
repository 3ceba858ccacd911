//! A member of an ensemble whose files are damaged, or whose logs are missing: it begins without data and without a vote, and a snapshot
//! of the leader takes the place of everything.
//!
//! Nothing is changed until that snapshot is complete on the disk. A start in between thus finds the damage again, and needs
//! no note that this server may not vote.
//!
//! The epochs that it promised stay, so that only the leader of its last epoch can give it anything, or one
//! that a quorum without this server has elected since: both have all that was ever committed with its help.
//! Rejected: an empty folder that votes at once, which with a slow third member forgets what two had logged.

use std::path::Path;

use super::cut;
use super::disk::Disk;
use super::epochs::{self, EpochFile, Epochs};
use super::error::{Mismatch, StoreError};
use super::names::{self, DAMAGED, DROPPED, INSTALLING, LOG, REFILLING, REPLACING, SNAPSHOT};

impl StoreError {
    /// Whether the files hold something else than what was written. What else keeps a server from starting
    /// (no rights, a full disk, folders of another server) no leader can mend.
    fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::DamagedLog { .. }
                | Self::DamagedSnapshot { .. }
                | Self::Hole { .. }
                | Self::Replay { .. }
                | Self::OtherTree { .. }
        )
    }

    /// Whether the files are readable, and show a sign of a loss that sound files can have too.
    pub(super) fn is_doubt(&self) -> bool {
        matches!(
            self,
            Self::OtherTree { .. } | Self::Unpaired { mismatch: Mismatch::RolledBack, .. }
        )
    }

    /// Whether the logs in `dataLogDir` are absent, or end too early.
    pub(super) fn is_missing_logs(&self) -> bool {
        matches!(
            self,
            Self::Unpaired { mismatch: Mismatch::MissingLogs | Mismatch::RolledBack, .. }
        )
    }
}

/// Whether a leader's snapshot can mend this. A server that does not know what it promised could help two
/// leaders of one epoch, and is left to its operator.
pub(super) fn can_mend(
    disk: &dyn Disk,
    snap_dir: &Path,
    error: &StoreError,
) -> Result<bool, StoreError> {
    // A later start would finish an interrupted replacement, and so undo the refill.
    let is_mendable = error.is_damage()
        || error.is_missing_logs() && !has_unfinished_replacement(disk, snap_dir)?;
    Ok(is_mendable && epochs::read(disk, snap_dir, EpochFile::Accepted)?.is_some())
}

fn has_unfinished_replacement(disk: &dyn Disk, snap_dir: &Path) -> Result<bool, StoreError> {
    let entries = disk.list(snap_dir).map_err(StoreError::io("list", snap_dir))?;
    let mut names = entries.iter().map(|entry| &entry.name);
    Ok(names.any(|name| name.starts_with(INSTALLING) || name.starts_with(REPLACING)))
}

/// The epochs of a server whose transactions can't show any.
pub(super) fn read_epochs(disk: &dyn Disk, snap_dir: &Path) -> Result<Epochs, StoreError> {
    let accepted = epochs::read(disk, snap_dir, EpochFile::Accepted)?.unwrap_or_default();
    let current = epochs::read(disk, snap_dir, EpochFile::Current)?;
    Ok(Epochs { current: current.unwrap_or(accepted), accepted, notes: Vec::new() })
}

/// Sets aside every log and snapshot, and then gives a `refilling.*` or `replacing.*` snapshot its final name. Can be repeated
/// after a crash at any point.
pub(super) fn finish(disk: &dyn Disk, log_dir: &Path, unfinished: &Path) -> Result<(), StoreError> {
    let snap_dir = unfinished.parent().unwrap_or(Path::new("."));
    let name = unfinished.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let (prefix, name) = match name.strip_prefix(REPLACING) {
        Some(name) => (DROPPED, name),
        None => (DAMAGED, name.strip_prefix(REFILLING).unwrap_or(SNAPSHOT)),
    };
    set_all_aside(disk, log_dir, snap_dir, prefix)?;
    disk.rename(unfinished, &snap_dir.join(name)).map_err(StoreError::io("rename", unfinished))?;
    disk.sync_dir(snap_dir).map_err(StoreError::io("sync", snap_dir))
}

/// Puts `prefix` before the name of every log and every snapshot.
pub(super) fn set_all_aside(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    prefix: &str,
) -> Result<(), StoreError> {
    for (dir, kind) in [(log_dir, LOG), (snap_dir, SNAPSHOT)] {
        let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
        for file in names::sorted_by_zxid(dir, &entries, kind) {
            cut::rename_with_prefix(disk, &file.path, prefix)?;
        }
    }
    Ok(())
}
