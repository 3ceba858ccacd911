//! Decides whether logs without any snapshot are a server's whole history. ZooKeeper 3.4 writes its first snapshot only after
//! tens of thousands of transactions.

use std::path::Path;

use super::disk::Disk;
use super::epochs::EpochFile;
use super::error::StoreError;
use super::facade::VERSION_DIR;
use super::names::{self, INSTALLING, LOG, REFILLING, REPLACING, SNAPSHOT};
use super::pairing;
use super::scan::{LogScan, ScanStep};
use crate::ids::Zxid;

/// A member may have got any part of its tree in a leader's snapshot, and a new epoch hides that in its log. This holds for the
/// first epoch too: the leader may have run alone before.
const OF_MEMBER: &str =
    "they are those of an ensemble's member, and do not show whether it had a snapshot";

/// Returns the error of a start for want of a snapshot, if the folders can be read. A server may be running in them.
pub fn predict_refusal(
    disk: &dyn Disk,
    data_log_dir: &Path,
    data_dir: &Path,
) -> Option<StoreError> {
    let log_dir = data_log_dir.join(VERSION_DIR);
    let snap_dir = data_dir.join(VERSION_DIR);
    let is_snapshot = |name: &str| {
        [SNAPSHOT, INSTALLING, REFILLING, REPLACING].iter().any(|prefix| name.starts_with(prefix))
    };
    if names::sorted_by_zxid(&log_dir, &disk.list(&log_dir).ok()?, LOG).is_empty()
        || disk.list(&snap_dir).ok()?.iter().any(|entry| is_snapshot(&entry.name))
    {
        return None;
    }

    let error = check_whole(disk, &log_dir, &snap_dir).err();
    error.filter(|error| matches!(error, StoreError::LogsWithoutSnapshot { .. }))
}

/// Fails unless the logs have all transactions from the first one on, and no file shows that the server had more. Changes nothing.
pub(super) fn check_whole(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
) -> Result<(), StoreError> {
    let refuse = |why| {
        Err(StoreError::LogsWithoutSnapshot { dir: log_dir.into(), snap_dir: snap_dir.into(), why })
    };
    let mut scan = LogScan::new(disk, log_dir, Zxid::ZERO)?;
    let mut end = Zxid::ZERO;
    loop {
        match scan.advance()? {
            ScanStep::Entry if scan.last() == end.next() => end = scan.last(),
            ScanStep::Entry if scan.last().epoch() != end.epoch() => return refuse(OF_MEMBER),
            ScanStep::Entry => return refuse("transactions are missing from them"),
            // An interrupted copy looks like a torn end.
            ScanStep::Damaged(_) => return refuse("one of them is damaged or cut short"),
            ScanStep::End if end == Zxid::ZERO => return refuse("they have no transaction"),
            ScanStep::End => break,
        }
    }

    for dir in [log_dir, snap_dir] {
        for entry in disk.list(dir).map_err(StoreError::io("list", dir))? {
            let name = entry.name.as_str();
            if [EpochFile::Current, EpochFile::Accepted].map(EpochFile::file_name).contains(&name) {
                return refuse(OF_MEMBER);
            }
            if names::parse_set_aside(name).is_some() {
                return refuse("files of this server were set aside");
            }
            if names::zxid_of(name, LOG).is_some_and(|first| first > end) {
                return refuse("the newest one is empty");
            }
        }

        if pairing::records_more(disk, dir, end)? {
            return refuse("the file pairing shows that this server had further files");
        }
    }
    Ok(())
}
