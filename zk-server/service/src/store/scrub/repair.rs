//! Sets damaged files aside, once a new snapshot has all that they had.
//!
//! The files that stay must be a history without a hole, as after a purge. A new epoch can hide a hole, and Java's server
//! does not look for one: it would replay across it, or send a follower the transactions around it. So the files that are
//! older than a damaged log leave with it. So do those before a leader's snapshot, which is the only sign of its hole.

use std::io;
use std::path::PathBuf;

use super::{FileKind, Folders, StoredFile};
use crate::ids::Zxid;
use crate::store::cut;
use crate::store::error::StoreError;
use crate::store::names::Named;
use crate::store::scan::{LogScan, ScanStep};
use crate::store::snapshot::{self, Written};

#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error("the damaged file has transactions that are not committed yet")]
    Uncommitted,
    #[error("the server does not serve clients, so its state may not be committed")]
    NotServing,
    #[error("the new snapshot {path} is damaged too: {source}")]
    BadSnapshot { path: PathBuf, source: io::Error },
    #[error("a start would not reach the last transaction with the new snapshot either")]
    Unproven,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The files that a new snapshot replaces.
#[derive(Debug)]
pub struct RepairPlan {
    /// in the order in which they leave
    files: Vec<PathBuf>,
}

/// Plans the repair with a snapshot of the committed transaction `state`. The log is closed at the transaction `log_end`, and
/// no order may cut it until the repair has ended. `broken_at` is a transaction that a start would not reach.
pub fn plan_repair(
    folders: &Folders,
    damaged: &[StoredFile],
    broken_at: Option<Zxid>,
    state: Zxid,
    log_end: Zxid,
) -> Result<RepairPlan, RepairError> {
    let breaks = damaged.iter().filter(|file| breaks_history(folders, file));
    // A leader may have cut the log since the check, and the next log must stay.
    let broken_at = broken_at.map(|zxid| zxid.min(log_end));
    let newest_break = breaks.map(|file| file.named.zxid).max().max(broken_at);

    // Logs leave first, oldest first, so that a learner never finds a hole between them.
    let mut older = Vec::new();
    if let Some(newest_break) = newest_break {
        let logs = folders.logs()?;
        let (leaving, staying) =
            logs.split_at(logs.partition_point(|log| log.zxid <= newest_break));
        let end = staying.first().map_or(log_end, |next| log_end.min(Zxid(next.zxid.0 - 1)));
        if state < end {
            return Err(RepairError::Uncommitted);
        }

        older.extend_from_slice(leaving);
        older.extend(folders.snapshots()?.into_iter().filter(|snapshot| snapshot.zxid < end));
    }

    // The damaged files leave last, so that the next pass repeats a repair that a crash has interrupted.
    let is_damaged = |file: &Named| damaged.iter().any(|one| one.named.path == file.path);
    older.retain(|file| !is_damaged(file));
    let files = older.iter().chain(damaged.iter().map(|file| &file.named));
    Ok(RepairPlan { files: files.map(|file| file.path.clone()).collect() })
}

/// Whether the older files have no way to the present without this one.
fn breaks_history(folders: &Folders, file: &StoredFile) -> bool {
    if file.kind == FileKind::Log {
        return true;
    }

    // A snapshot of a transaction that no log has came from a leader.
    let zxid = file.named.zxid;
    let Ok(mut scan) = LogScan::new(&*folders.disk, &folders.log_dir, Zxid(zxid.0 - 1)) else {
        return true;
    };
    !matches!(scan.advance(), Ok(ScanStep::Entry)) || scan.last() != zxid
}

impl RepairPlan {
    /// Reads the new snapshot back from the device, and then renames the files. Returns their new paths.
    pub fn set_aside(self, folders: &Folders, new: &Written) -> Result<Vec<PathBuf>, RepairError> {
        let device = folders.device();
        if let Err(source) = snapshot::verify_bounded(&device, &new.path, usize::MAX) {
            return Err(RepairError::BadSnapshot { path: new.path.clone(), source });
        }

        // Premise: a whole and synced snapshot has every transaction of these files. It has replaced a file of its own name.
        let disk = &*folders.disk;
        let mut kept = Vec::new();
        for path in self.files.iter().filter(|path| **path != new.path) {
            // A purge may have removed the file.
            if disk.exists(path).map_err(StoreError::io("look for", path))? {
                kept.push(cut::set_aside_file(disk, path)?);
            }
        }
        Ok(kept)
    }
}
