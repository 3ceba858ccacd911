//! Proves that a start from the files would reach the server's last synced transaction. The checks of single files cannot show
//! that: a file that is gone has no fault, and a new epoch hides the lost end of the previous one.

use std::io;
use std::sync::Arc;

use super::metered::MeteredDisk;
use super::{Folders, Meter, Verdict, into_io_error, is_damage};
use crate::store::error::StoreError;
use crate::store::scan::{LogScan, ScanStep};
use crate::store::trail::Trail;

/// Follows the logs from the newest snapshot, as a start does. The pass reads that snapshot itself.
pub fn check_start(
    folders: &Folders,
    trail: &Trail,
    max_record_bytes: usize,
    meter: &Arc<dyn Meter>,
) -> Verdict {
    let disk = MeteredDisk::new(folders.disk.clone(), meter.clone());
    match follow(folders, &disk, trail, max_record_bytes).map_err(into_io_error) {
        Ok(verdict) => verdict,
        Err(error) if is_damage(&error) || error.kind() == io::ErrorKind::NotFound => {
            Verdict::Damaged(error.to_string())
        }
        Err(error) => Verdict::Unchecked(error),
    }
}

fn follow(
    folders: &Folders,
    disk: &MeteredDisk,
    trail: &Trail,
    max_record_bytes: usize,
) -> Result<Verdict, StoreError> {
    let newest = folders.snapshots()?.pop();
    let Some(snapshot) = newest.filter(|snapshot| snapshot.zxid >= trail.base()) else {
        return Ok(Verdict::Damaged("the snapshot that a start needs is missing".to_owned()));
    };

    let mut scan = LogScan::new(disk, &folders.log_dir, snapshot.zxid)?;
    scan.max_record_bytes = max_record_bytes;
    while scan.last() < trail.last() {
        let reached = scan.last();
        if !matches!(scan.advance()?, ScanStep::Entry) || !trail.is_next(reached, scan.last()) {
            return Ok(Verdict::Damaged(format!(
                "transactions after 0x{reached:x} are missing, and the server is at 0x{:x}",
                trail.last()
            )));
        }
    }

    if scan.entry().is_some_and(|(_, entry)| !trail.ends_with(entry.bytes)) {
        return Ok(Verdict::Damaged("the newest log belongs to another history".to_owned()));
    }
    Ok(Verdict::Intact)
}
