//! Room that a log has reserved for records. A server that is killed leaves it on the disk, 64 MB each time
//! (`preAllocSize`); the next start gives it back.

use std::io;
use std::path::{Path, PathBuf};

use super::disk::{Access, Disk, DiskFile, clamp_len};
use super::error::StoreError;
use super::names::{self, LOG};
use super::txnlog::END_MARK;

const CHUNK: usize = 1 << 20;

/// Shortens the logs of a folder to their last record. Syncs none: the caller syncs the newest one and knows what a failed
/// sync means, and a shortening that a power cut takes back is repeated. Nothing may be writing them. Java's servers read such
/// logs too; one without a record stays as it is, because these do not start with it when it is empty. So do
/// those in `torn`: their padding shows that Java's server has left them.
pub(super) fn trim_preallocation(
    disk: &dyn Disk,
    dir: &Path,
    torn: &[PathBuf],
) -> Result<(), StoreError> {
    let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
    for log in names::sorted_by_zxid(dir, &entries, LOG) {
        let path = &log.path;
        if torn.contains(path) {
            continue;
        }

        // Premise: only zeros follow the end mark of the last record.
        let file = disk.open(path, Access::Read);
        let end = file.and_then(|file| end_of_records(&*file));
        let Some(end) = end.map_err(StoreError::io("read", path))? else {
            continue;
        };

        // Another user's old log may be read only.
        let Ok(mut file) = disk.open(path, Access::ReadWrite) else {
            continue;
        };
        file.set_len(end).map_err(StoreError::io("shorten", path))?;
    }
    Ok(())
}

/// Returns the position of the last byte that is not zero.
pub(super) fn last_nonzero(bytes: &[u8]) -> Option<usize> {
    // Most of a log was reserved and never written. Comparing it as a whole is much faster than byte by byte.
    let (first, rest) = bytes.split_first()?;
    if *first == 0 && *rest == bytes[..rest.len()] {
        return None;
    }
    bytes.iter().rposition(|byte| *byte != 0)
}

/// Where the last record ends, if nothing but zeros follow it.
fn end_of_records(file: &dyn DiskFile) -> io::Result<Option<u64>> {
    let len = file.size()?;
    let mut last = [END_MARK];
    file.read_at(&mut last, len.saturating_sub(1))?;
    if last != [0] {
        return Ok(None);
    }

    let mut bytes = vec![0; clamp_len(CHUNK, len)];
    let mut end = len;
    while end > 0 {
        let part = clamp_len(CHUNK, end);
        let start = end - part as u64;
        let read = file.read_at(&mut bytes[..part], start)?;
        if let Some(at) = last_nonzero(&bytes[..read]) {
            return Ok((bytes[at] == END_MARK).then_some(start + at as u64 + 1));
        }
        end = start;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::super::real::RealDisk;
    use super::*;

    #[test]
    fn reserves_are_given_back_and_damaged_or_empty_logs_stay() {
        let dir = tempfile::tempdir().unwrap();
        let log = |name: &str, records: &[u8], reserve: usize| {
            let bytes = [records, &vec![0; reserve]].concat();
            std::fs::write(dir.path().join(name), bytes).unwrap();
        };
        log("log.1", b"ZKLG, a record B", 3 << 20);
        log("log.2", b"ZKLG, a record B", 0);
        log("log.3", b"ZKLG, a torn rec", 100);
        log("log.4", b"", 100);
        log("log.5", b"", 0);
        log("snapshot.6", b"B", 100);
        let length = |name: &str| std::fs::metadata(dir.path().join(name)).unwrap().len();
        for _ in 0..2 {
            trim_preallocation(&RealDisk, dir.path(), &[]).unwrap();
            let files = ["log.1", "log.2", "log.3", "log.4", "log.5", "snapshot.6"];
            assert_eq!(files.map(length), [16, 16, 116, 100, 0, 101]);
        }
    }
}
