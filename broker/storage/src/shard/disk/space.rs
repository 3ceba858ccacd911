//! Log directories that run out of room. One is full before a write fails: its replicas take no further records
//! (`shard/partition/full_disk.rs`), and all that makes room continues. It ends by itself. Java gives the directory up, and its retention
//! with it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto_runtime::process::disk_space::{DiskState, Shortage, Volume, format_megabytes};
use proto_status::history::{self, Event, Kind};

use crate::shard::shared::full_dirs::FullDirs;
use crate::shard::shared::placement::Dirs;

/// Longest time between two checks of the free space.
pub(in crate::shard) const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Interval of retention while a directory is full.
pub(in crate::shard) const RETAIN_EVERY: Duration = Duration::from_secs(10);

/// Free space above `log.dir.min.free.bytes` for what arrives during a pass of the limit. A small disk keeps one part in `HEADROOM_PART`.
const MAX_HEADROOM_BYTES: u64 = 256 << 20;
const HEADROOM_PART: u64 = 8;

/// Returns the free space that the limit keeps above `log.dir.min.free.bytes`.
pub(in crate::shard) fn headroom_of(volume: &Volume) -> u64 {
    MAX_HEADROOM_BYTES.min(volume.total_bytes / HEADROOM_PART)
}

/// Returns the bytes that the files below a folder take on the disk. Unreadable ones do not count, which deletes less.
pub(in crate::shard) fn measure_folder(folder: &Path) -> u64 {
    const BLOCK_BYTES: u64 = 512;

    let measure = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => measure_folder(&entry.path()),
        Ok(found) => found.blocks() * BLOCK_BYTES,
        Err(_) => 0,
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(measure).sum()
}

#[derive(Debug, Default)]
pub(in crate::shard) struct WatchedDir {
    state: DiskState,
    /// time and free bytes of the last check
    last_check: Option<(Instant, u64)>,
}

/// Checks the free space, on the control thread.
pub(in crate::shard) struct SpaceWatch {
    /// `log.dir.min.free.bytes`
    min_free: Option<u64>,
    full: Arc<FullDirs>,
    pub(in crate::shard) dirs: BTreeMap<PathBuf, WatchedDir>,
}

impl SpaceWatch {
    pub(in crate::shard) fn new(min_free: Option<u64>, full: Arc<FullDirs>) -> Self {
        Self { min_free, full, dirs: BTreeMap::new() }
    }

    /// Whether disks may be full without having failed.
    pub(in crate::shard) fn is_enabled(&self) -> bool {
        self.full.broker().is_some()
    }

    pub(in crate::shard) fn is_any_full(&self) -> bool {
        !self.full.is_empty()
    }

    pub(in crate::shard) fn full_count(&self) -> usize {
        self.full.dirs.load().len()
    }

    pub(in crate::shard) fn is_full(&self, file: &Path) -> bool {
        let mut parents = file.ancestors();
        self.is_any_full() && parents.any(|dir| self.full.contains(dir))
    }

    /// A write in this directory has failed for want of room.
    pub(in crate::shard) fn mark_full(&mut self, dir: &Path, now: Instant) {
        let Ok(volume) = Volume::read(dir) else {
            return;
        };
        // a quota, or a write that is larger than the free space
        let unexplained = Shortage::Bytes(volume.min_free_bytes(self.min_free));
        let found = volume.shortage(self.min_free).or(self.full.shortage(dir));
        self.update(dir, &volume, found.or(Some(unexplained)), now);
    }

    /// Returns the time until the next check.
    pub(in crate::shard) fn check_dirs(&mut self, dirs: &Dirs, now: Instant) -> Duration {
        let mut interval = MAX_CHECK_INTERVAL;
        for dir in dirs.log_dirs.paths().filter(|dir| !dirs.has_failed(dir)) {
            // a disk that does not answer this fails elsewhere
            let Ok(volume) = Volume::read(dir) else {
                continue;
            };

            self.update(dir, &volume, volume.shortage(self.min_free), now);
            let watched = self.dirs.entry(dir.to_owned()).or_default();
            let last = watched.last_check.replace((now, volume.free_bytes));
            // A full directory has no reserve that a quicker check could save.
            if watched.state.shortage().is_some() {
                continue;
            }
            let Some((then, free)) = last else { continue };

            let min_free = volume.min_free_bytes(self.min_free);
            let spare = volume.free_bytes.saturating_sub(min_free);
            let used = free.saturating_sub(volume.free_bytes);
            interval = interval.min(check_interval(spare, used, now - then));
        }
        interval
    }

    fn update(&mut self, dir: &Path, volume: &Volume, found: Option<Shortage>, now: Instant) {
        let state = &mut self.dirs.entry(dir.to_owned()).or_default().state;
        if !state.update(found, now) {
            return;
        }

        match state.shortage() {
            Some(shortage) => {
                let message = disk_full_message(dir, volume, shortage, self.min_free);
                tracing::error!("{message}");
            }
            None => tracing::info!(
                "{} has room again ({}): producers are served",
                dir.display(),
                format_megabytes(volume.free_bytes)
            ),
        }

        let name = dir.display();
        let free = format_megabytes(volume.free_bytes);
        let sentence = match state.shortage() {
            Some(shortage) => format!(
                "The disk of {name} is full: {free} are free, and {shortage}. Its replicas take no further records."
            ),
            None => format!("The disk of {name} has room again: {free} are free."),
        };
        history::record(Event::new(Kind::Disk, &sentence));

        let full = self
            .dirs
            .iter()
            .filter_map(|(dir, watched)| Some((dir.clone(), watched.state.shortage()?)));
        self.full.set(full.collect());
    }
}

/// Half the time in which the `spare` bytes are gone, if `used` bytes went in `elapsed`. Fast producers would otherwise use
/// up the reserve between two checks.
fn check_interval(spare: u64, used: u64, elapsed: Duration) -> Duration {
    let seconds = elapsed.as_secs_f64() * spare as f64 / used as f64 / 2.0;
    let interval = Duration::try_from_secs_f64(seconds).unwrap_or(MAX_CHECK_INTERVAL);
    interval.clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL)
}

fn disk_full_message(
    dir: &Path,
    volume: &Volume,
    shortage: Shortage,
    min_free: Option<u64>,
) -> String {
    let [free, total] = [volume.free_bytes, volume.total_bytes].map(format_megabytes);
    let space = format!("{free} of {total} are free");
    let inodes = volume.free_inodes.unwrap_or(0);
    let found = match volume.shortage(min_free) {
        Some(Shortage::Bytes(_) | Shortage::Unknown) => {
            format!("{space}, and {shortage}: log.dir.min.free.bytes")
        }
        Some(Shortage::Inodes) => format!("{inodes} inodes are free, and {shortage}: df -i"),
        Some(Shortage::BytesAndInodes(_)) => format!("{space} and {inodes} inodes, and {shortage}"),
        None => format!("a write found no room although {space}; within any quota, {shortage}"),
    };

    format!(
        "The disk of {} is full ({found}): other replicas take over where enough of them have room. Producers of the other \
         partitions are refused (NOT_ENOUGH_REPLICAS), while consumers and retention continue. Remove other files from that \
         disk, or have topics keep less (kafka-configs.sh, retention.ms and retention.bytes); remove nothing below log.dirs by hand",
        dir.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_that_fills_quickly_is_checked_before_its_reserve_is_used() {
        let second = Duration::from_secs(1);
        assert_eq!(check_interval(0, 0, second), MAX_CHECK_INTERVAL);
        assert_eq!(check_interval(1000, 0, second), MAX_CHECK_INTERVAL);
        assert_eq!(check_interval(1000, 100, second), MAX_CHECK_INTERVAL);
        assert_eq!(check_interval(100, 100, second), second / 2);
        assert_eq!(check_interval(0, 100, second), MIN_CHECK_INTERVAL);
    }
}
