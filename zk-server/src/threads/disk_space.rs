//! Room on the disks of the data folders. A disk is `full` before any write fails: when less than `diskMinFreeBytes` is
//! free. It is no longer when twice that has been free for a while.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;

/// Space needed in addition to a snapshot, for what sessions, deletions and elections write until an operator frees space.
const LOG_ROOM: u64 = 128 << 20;
/// Small disks keep their size divided by this number free.
const PART_OF_DISK: u64 = 20;
/// Time for which there has to be room again.
const ROOM_LASTS: Duration = Duration::from_secs(10);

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
    is_full: bool,
    /// free on the disk that has the least of what it should
    free: u64,
    roomy_since: Option<Instant>,
}

/// The folder whose disk has become full, or has room again.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) folder: PathBuf,
    pub(super) is_full: bool,
    pub(super) free: u64,
    pub(super) min_free: u64,
}

/// Free space of a disk.
#[derive(Debug, Clone, Copy)]
struct Space {
    free: u64,
    total: u64,
}

impl DiskSpace {
    pub(super) fn new(log: &Path, snapshots: &Path, min_free: Option<u64>, last: u64) -> Self {
        let mut folders = vec![log.to_owned()];
        if snapshots != log {
            folders.push(snapshots.to_owned());
        }
        let state = State {
            last_snapshot: last,
            ..State::default()
        };
        Self {
            folders,
            min_free,
            state: Mutex::new(state),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a full disk ends the server.
    pub(super) fn is_ignored(&self) -> bool {
        self.min_free == Some(0)
    }

    /// Free bytes, and whether that is too little.
    pub(super) fn free_and_full(&self) -> (u64, bool) {
        let state = self.state();
        (state.free, state.is_full)
    }

    pub(super) fn set_snapshot_size(&self, bytes: u64) {
        self.state().last_snapshot = bytes;
    }

    /// Whether another snapshot as large as the last one fits: one that does not would take the log's room for a while.
    pub(super) fn has_room_for_snapshot(&self) -> bool {
        if self.is_ignored() {
            return true;
        }
        let last = self.state().last_snapshot;
        let space = self.folders.last().map(|folder| volume_space(folder));
        !matches!(space, Some(Ok(space)) if space.free < last)
    }

    /// Looks at the disks. Gives what has changed.
    pub(super) fn check_disks(&self) -> Option<Change> {
        let all = self.folders.iter();
        let spaces = all.filter_map(|folder| Some((folder, volume_space(folder).ok()?)));
        let spaces: Vec<(&PathBuf, Space)> = spaces.collect();
        self.state().update(&spaces, self.min_free, Instant::now())
    }
}

impl State {
    fn update(
        &mut self,
        spaces: &[(&PathBuf, Space)],
        min_free: Option<u64>,
        now: Instant,
    ) -> Option<Change> {
        let least = |space: Space| {
            let by_size = (LOG_ROOM + self.last_snapshot).min(space.total / PART_OF_DISK);
            min_free.unwrap_or(by_size)
        };
        let all = spaces
            .iter()
            .map(|&(folder, space)| (folder, space.free, least(space)));
        // The one with the least part of what it should have.
        let (folder, free, min_free) =
            all.min_by_key(|&(_, free, least)| u128::from(free) * 1024 / u128::from(least.max(1)))?;
        self.free = free;
        let has_room = free >= min_free.saturating_mul(2);
        let since = *self.roomy_since.get_or_insert(now);
        if !has_room {
            self.roomy_since = None;
        }
        let is_full = match self.is_full {
            true => !has_room || now.saturating_duration_since(since) < ROOM_LASTS,
            false => free < min_free,
        };
        let has_changed = is_full != self.is_full;
        self.is_full = is_full;
        has_changed.then(|| Change {
            folder: folder.clone(),
            is_full,
            free,
            min_free,
        })
    }
}

fn volume_space(folder: &Path) -> io::Result<Space> {
    let stat = statvfs(folder)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.fragment_size() as u64);
    Ok(Space {
        free: bytes(stat.blocks_available() as u64),
        total: bytes(stat.blocks() as u64),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[test]
    fn full_ends_when_there_has_been_twice_the_room_for_a_while() {
        let (begun, folder) = (Instant::now(), PathBuf::from("/data"));
        let mut state = State::default();
        let mut look = |free, seconds| {
            let space = Space {
                free,
                total: 1000 * MB,
            };
            let now = begun + Duration::from_secs(seconds);
            let change = state.update(&[(&folder, space)], None, now);
            change.map(|change| (change.is_full, change.min_free))
        };
        assert_eq!(look(50 * MB, 0), None);
        assert_eq!(look(49 * MB, 20), Some((true, 50 * MB)));
        assert_eq!(look(99 * MB, 40), None);
        assert_eq!(look(100 * MB, 41), None);
        assert_eq!(look(99 * MB, 50), None);
        assert_eq!(look(100 * MB, 52), None);
        assert_eq!(look(100 * MB, 61), None);
        assert_eq!(look(100 * MB, 62), Some((false, 50 * MB)));
        assert_eq!(look(51 * MB, 63), None);
    }

    #[test]
    fn large_disk_keeps_room_for_a_snapshot_and_the_smallest_counts() {
        let (log, data) = (PathBuf::from("/log"), PathBuf::from("/data"));
        let mut state = State {
            last_snapshot: 72 * MB,
            ..State::default()
        };
        let mut look = |log_free, data_free, min_free| {
            let space = |free| Space {
                free,
                total: 1 << 40,
            };
            let spaces = [(&log, space(log_free)), (&data, space(data_free))];
            let change = state.update(&spaces, min_free, Instant::now());
            change.map(|change| (change.folder.clone(), change.min_free))
        };
        assert_eq!(look(200 * MB, 300 * MB, None), None);
        assert_eq!(look(0, 0, Some(0)), None);
        assert_eq!(
            look(300 * MB, 199 * MB, None),
            Some((data.clone(), 200 * MB))
        );
    }
}
