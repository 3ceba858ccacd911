//! Damaged snapshots: how far the other files reach, and how an operator can continue from there.

use std::path::{Path, PathBuf};

use proto::escape::shell_word;

use super::disk::Disk;
use super::error::{REFILL, StoreError};
use super::names::{self, DAMAGED, LOG, Named, SNAPSHOT};
use super::scan::{LogScan, ScanStep};
use crate::ids::Zxid;

/// No snapshot can be read; `newest` is one of them.
pub(super) fn all_damaged_error(
    disk: &dyn Disk,
    log_dir: &Path,
    newest: &Named,
    why: &str,
) -> Result<StoreError, StoreError> {
    let dir = newest.path.parent().unwrap_or(Path::new("."));
    let whole = end_of_full_history(disk, log_dir)?.filter(|last| *last >= newest.zxid);
    let advice = match whole {
        Some(_) => format!(
            "No other snapshot can be read, but the logs hold everything from the first transaction on. To \
             make the data anew from them, put the snapshots aside with: cd {} && for f in {SNAPSHOT}.*; do \
             mv --backup=t $f {DAMAGED}$f; done; then start once with snapshot.trust.empty=true in zoo.cfg",
            shell_word(&dir.to_string_lossy())
        ),
        None => format!(
            "No other snapshot can be read, and the logs in {} do not go back to the first transaction. \
             Restore a snapshot from a copy, or, {REFILL}. If no server has one, move these folders away on all, and \
             restore a backup with zkBackup.sh",
            log_dir.display()
        ),
    };

    Ok(StoreError::DamagedSnapshot {
        path: newest.path.clone(),
        why: why.to_owned(),
        last_good: whole.unwrap_or(Zxid(0)),
        advice,
    })
}

/// The last transaction, when the logs have all of them. A new epoch may hide that some are missing, so only
/// the logs of a server that was always alone are proof.
fn end_of_full_history(disk: &dyn Disk, log_dir: &Path) -> Result<Option<Zxid>, StoreError> {
    let mut scan = LogScan::new(disk, log_dir, Zxid(0))?;
    let mut last = Zxid(0);
    loop {
        match scan.advance()? {
            ScanStep::Entry if scan.last().0 == last.0 + 1 => last = scan.last(),
            ScanStep::End => return Ok(Some(last)),
            // The next start repairs a torn end, or names it.
            ScanStep::Damaged(damaged) if damaged.newest => return Ok(Some(last)),
            _ => return Ok(None),
        }
    }
}

/// Fails unless the logs lead from the loaded snapshot `base` to the newest damaged one. A snapshot from a leader may be the
/// only copy of its transactions, and the server would otherwise serve an older state.
pub(super) fn check_logs_cover(
    disk: &dyn Disk,
    log_dir: &Path,
    damaged: &[(Named, String)],
    base: Zxid,
) -> Result<(), StoreError> {
    let Some((newest, why)) = damaged.first() else {
        return Ok(());
    };

    let mut scan = LogScan::new(disk, log_dir, base)?;
    let mut last_good = base;
    while scan.last() < newest.zxid {
        if !matches!(scan.advance()?, ScanStep::Entry) {
            break;
        }
        if scan.last() <= newest.zxid && scan.gaps().is_empty() {
            last_good = scan.last();
        }
    }

    // A snapshot of a transaction that no log has was a leader's.
    let is_in_logs = scan.last() == newest.zxid || newest.zxid.begins_epoch();
    if is_in_logs && scan.last() >= newest.zxid && scan.gaps().is_empty() {
        return Ok(());
    }

    let entries = disk.list(log_dir).map_err(StoreError::io("list", log_dir))?;
    let logs = names::sorted_by_zxid(log_dir, &entries, LOG);
    let snapshots = damaged.iter().map(|(file, _)| file);
    let later = logs.iter().rev().chain(snapshots);
    let commands: Vec<_> = later
        .filter(|file| file.zxid > last_good)
        .map(|file| {
            let path = file.path.to_string_lossy();
            let aside = damaged_path(&file.path);
            let aside = aside.to_string_lossy();
            format!("mv --backup=t {} {}", shell_word(&path), shell_word(&aside))
        })
        .collect();

    Err(StoreError::DamagedSnapshot {
        path: newest.path.clone(),
        why: why.clone(),
        last_good,
        advice: format!(
            "The logs do not lead from there up to this snapshot. Restore it from a copy, or, {REFILL}; \
             or go back to that transaction (all files are kept) with: {}",
            commands.join(" && ")
        ),
    })
}

fn damaged_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!("{DAMAGED}{name}"))
}
