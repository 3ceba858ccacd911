//! Room on the disks of the data folders. A disk is `full` before any write fails: when less than `diskMinFreeBytes` is
//! free, or too few inodes.

use std::path::{Path, PathBuf};
use std::time::Instant;

use proto_runtime::process::disk_space::{DiskState, Shortage, Volume};
use proto_runtime::sync::Mutex;

#[derive(Debug)]
pub(super) struct DiskSpace {
    /// of the log, then of the snapshots where that is another
    folders: Vec<PathBuf>,
    /// `diskMinFreeBytes`
    min_free: Option<u64>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_snapshot: u64,
    disk: DiskState,
    /// free on the disk that has the least of what it should
    free: u64,
}

/// The folder whose disk has become full, or has room again.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) folder: PathBuf,
    /// `None`: it has room again
    pub(super) shortage: Option<Shortage>,
    pub(super) free: u64,
}

impl DiskSpace {
    pub(super) fn new(log: &Path, snapshots: &Path, min_free: Option<u64>, last: u64) -> Self {
        let mut folders = vec![log.to_owned()];
        if snapshots != log {
            folders.push(snapshots.to_owned());
        }
        let state = State { last_snapshot: last, ..State::default() };
        Self { folders, min_free, state: Mutex::new(state) }
    }

    /// Whether a full disk ends the server.
    pub(super) fn is_ignored(&self) -> bool {
        self.min_free == Some(0)
    }

    /// Free bytes, and the shortage of a full disk.
    pub(super) fn free_and_shortage(&self) -> (u64, Option<Shortage>) {
        let state = self.state.lock();
        (state.free, state.disk.shortage())
    }

    pub(super) fn set_snapshot_size(&self, bytes: u64) {
        self.state.lock().last_snapshot = bytes;
    }

    /// Whether another snapshot as large as the last one fits: one that does not would take the log's room for a while.
    pub(super) fn has_room_for_snapshot(&self) -> bool {
        if self.is_ignored() {
            return true;
        }
        let last = self.state.lock().last_snapshot;
        let space = self.folders.last().map(|folder| Volume::read(folder));
        !matches!(space, Some(Ok(space)) if space.free_bytes < last)
    }

    /// Whether the disk of the snapshots would not count as full with `bytes` more on it.
    pub(super) fn has_spare_room(&self, bytes: u64) -> bool {
        let Some(Ok(volume)) = self.folders.last().map(|folder| Volume::read(folder)) else {
            return true;
        };
        let left = volume.free_bytes.checked_sub(bytes);
        left.is_some_and(|free_bytes| {
            Volume { free_bytes, ..volume }.shortage(self.min_free).is_none()
        })
    }

    /// Looks at the disks. Gives what has changed.
    pub(super) fn check_disks(&self) -> Option<Change> {
        let spaces =
            self.folders.iter().filter_map(|folder| Some((folder, Volume::read(folder).ok()?)));
        let spaces: Vec<(&PathBuf, Volume)> = spaces.collect();
        self.state.lock().update(&spaces, self.min_free, Instant::now())
    }
}

impl State {
    fn update(
        &mut self,
        spaces: &[(&PathBuf, Volume)],
        min_free: Option<u64>,
        now: Instant,
    ) -> Option<Change> {
        let is_check_off = min_free == Some(0);
        let shortage =
            |volume: &Volume| if is_check_off { None } else { volume.shortage(min_free) };
        // A full one, or else the one with the least part of what it should have.
        let (folder, volume) = spaces.iter().min_by_key(|(_, volume)| {
            let needed = u128::from(volume.min_free_bytes(min_free).max(1));
            let part = u128::from(volume.free_bytes) * 1024 / needed;
            (shortage(volume).is_none(), part)
        })?;
        self.free = volume.free_bytes;
        self.disk.update(shortage(volume), now).then(|| Change {
            folder: (*folder).clone(),
            shortage: self.disk.shortage(),
            free: volume.free_bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    #[test]
    fn full_disk_of_either_folder_counts() {
        let log = PathBuf::from("/log");
        let data = PathBuf::from("/data");
        let volume = |free_bytes, inodes| Volume {
            total_bytes: 1 << 40,
            free_bytes,
            free_inodes: Some(inodes),
        };
        let check = |of_log, of_data, min_free| {
            let spaces = [(&log, of_log), (&data, of_data)];
            let change = State::default().update(&spaces, min_free, Instant::now())?;
            Some((change.folder, change.shortage?))
        };
        let roomy = volume(100 * MB, 1000);
        assert_eq!(check(roomy, roomy, None), None);
        assert_eq!(check(volume(0, 0), roomy, Some(0)), None);
        assert_eq!(
            check(roomy, volume(31 * MB, 1000), None),
            Some((data.clone(), Shortage::Bytes(32 * MB)))
        );
        assert_eq!(check(volume(900 * MB, 2), roomy, None), Some((log.clone(), Shortage::Inodes)));
    }
}
