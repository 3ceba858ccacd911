//! Log directories that run out of room. One is full before a write fails: producers are refused, followers here fetch
//! internal topics alone, and all that makes room continues. It ends by itself. Java gives the directory up, and its
//! retention with it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;

use super::manager::Dirs;
use crate::log::{LogError, file};

/// Default of `log.dir.min.free.bytes`. A smaller volume keeps one part in `LEAST_FREE_PART` free instead.
const LEAST_FREE_BYTES: u64 = 512 << 20;
const LEAST_FREE_PART: u64 = 50;

/// Time for which a full directory must have twice the minimum free space before it no longer counts as full.
const SETTLED: Duration = Duration::from_secs(10);

/// Between two looks at the free space.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Interval of retention while a directory is full.
pub(super) const RETAIN_EVERY: Duration = Duration::from_secs(10);

/// Free bytes below which a volume of `total` bytes is full. `configured` is `log.dir.min.free.bytes`.
pub(crate) fn min_free_bytes(configured: Option<u64>, total: u64) -> u64 {
    configured.unwrap_or(LEAST_FREE_BYTES.min(total / LEAST_FREE_PART))
}

/// The directories that are full.
#[derive(Debug, Default)]
pub(super) struct FullDirs {
    /// none: a full disk is one that has failed, as for Java
    broker: OnceLock<i32>,
    dirs: ArcSwap<BTreeSet<PathBuf>>,
}

impl FullDirs {
    /// Disks of this broker may be full from now on.
    pub(super) fn enable(&self, broker: i32) {
        let _ = self.broker.set(broker);
    }

    /// Log directories whose disks may be full.
    pub(super) fn broker(&self) -> Option<i32> {
        self.broker.get().copied()
    }

    pub(super) fn contains(&self, dir: &Path) -> bool {
        let dirs = self.dirs.load();
        !dirs.is_empty() && dirs.contains(dir)
    }

    /// Refuses what would fill the directory of this log further.
    pub(super) fn check(&self, log: &Path) -> Result<(), LogError> {
        match self.broker() {
            Some(broker) if log.parent().is_some_and(|dir| self.contains(dir)) => {
                Err(LogError::DiskFull { broker })
            }
            _ => Ok(()),
        }
    }
}

/// Free space of one directory.
#[derive(Debug, Default)]
struct Room {
    is_full: bool,
    enough_since: Option<Instant>,
}

impl Room {
    fn update(&mut self, free: u64, least: u64, now: Instant) {
        if free < least {
            *self = Self {
                is_full: true,
                enough_since: None,
            };
        } else if self.is_full && free >= least.saturating_mul(2) {
            let since = *self.enough_since.get_or_insert(now);
            self.is_full = now.duration_since(since) < SETTLED;
        } else {
            self.enough_since = None;
        }
    }
}

/// Looks at the free space, on the control thread.
pub(super) struct SpaceWatch {
    /// `log.dir.min.free.bytes`
    least: Option<u64>,
    full: Arc<FullDirs>,
    rooms: BTreeMap<PathBuf, Room>,
}

impl SpaceWatch {
    pub(super) fn new(least: Option<u64>, full: Arc<FullDirs>) -> Self {
        Self {
            least,
            full,
            rooms: BTreeMap::new(),
        }
    }

    /// Whether disks may be full without having failed.
    pub(super) fn is_enabled(&self) -> bool {
        self.full.broker().is_some()
    }

    pub(super) fn is_any_full(&self) -> bool {
        !self.full.dirs.load().is_empty()
    }

    pub(super) fn is_full(&self, file: &Path) -> bool {
        let mut parents = file.ancestors();
        self.is_any_full() && parents.any(|dir| self.full.contains(dir))
    }

    /// A write in this directory has failed for want of room. True if it was not full before.
    pub(super) fn mark_full(&mut self, dir: &Path) -> bool {
        let room = self.rooms.entry(dir.to_owned()).or_default();
        let is_new = !std::mem::replace(&mut room.is_full, true);
        room.enough_since = None;
        if is_new {
            self.publish();
            tracing::error!("{}", disk_full_message(dir, None));
        }
        is_new
    }

    /// True if a directory is full that was not before.
    pub(super) fn check_dirs(&mut self, dirs: &Dirs, now: Instant) -> bool {
        let (mut is_new, mut has_changed) = (false, false);
        for dir in dirs.log_dirs.paths().filter(|dir| !dirs.has_failed(dir)) {
            // a disk that does not answer this fails elsewhere
            let Ok((total, free)) = file::volume_space(dir) else {
                continue;
            };
            let least = min_free_bytes(self.least, total);
            let room = self.rooms.entry(dir.to_owned()).or_default();
            let was_full = room.is_full;
            room.update(free, least, now);
            match (was_full, room.is_full) {
                (false, true) => {
                    tracing::error!("{}", disk_full_message(dir, Some((free, total, least))))
                }
                (true, false) => tracing::info!(
                    "{} has room again ({} MB): producers are served",
                    dir.display(),
                    free >> 20
                ),
                _ => continue,
            }
            has_changed = true;
            is_new |= room.is_full;
        }
        if has_changed {
            self.publish();
        }
        is_new
    }

    fn publish(&self) {
        let full = self.rooms.iter().filter(|(_, room)| room.is_full);
        let full = full.map(|(dir, _)| dir.clone()).collect();
        self.full.dirs.store(Arc::new(full));
    }
}

fn disk_full_message(dir: &Path, space: Option<(u64, u64, u64)>) -> String {
    let found = match space {
        Some((free, total, least)) => format!(
            "{} of {} MB are free, and log.dir.min.free.bytes asks for {} MB",
            free >> 20,
            total >> 20,
            least >> 20
        ),
        None => "a write found no room".into(),
    };
    format!(
        "The disk of {} is full ({found}): producers are refused (NOT_ENOUGH_REPLICAS) until there is room, while consumers, \
         offset commits and retention continue. Remove other files from that disk, or have topics keep less \
         (kafka-configs.sh, retention.ms and retention.bytes); remove nothing below log.dirs by hand",
        dir.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_until_twice_the_least_is_free_for_a_while() {
        let (mut room, start) = (Room::default(), Instant::now());
        let mut look = |free, seconds| {
            room.update(free, 100, start + Duration::from_secs(seconds));
            room.is_full
        };
        assert!(!look(100, 0));
        assert!(look(99, 1));
        assert!(look(199, 20));
        assert!(look(200, 21));
        assert!(look(150, 25), "it was less again");
        assert!(look(200, 30));
        assert!(look(300, 39));
        assert!(!look(300, 40));
        assert!(!look(150, 41));
    }
}
