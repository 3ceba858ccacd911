//! Keeps `dropped.*` and `damaged.*` files within [`MAX_AGE_HOURS`] and [`MAX_BYTES`].
//!
//! No time of day counts here, because the clock may be wrong and a renamed file keeps its old date. The file `set-aside.list`
//! has the order in which the files appeared, and the hours for which a server has run since. Files that appear between two
//! sweeps form a batch, and are removed together. Without the list, all files are new.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::disk::{Disk, read_small, remove_durably, replace_small};
use super::error::StoreError;
use super::names::{self, OUTDATED, SNAPSHOT, TREE};

pub const MAX_AGE_HOURS: u64 = 30 * 24;
pub const MAX_BYTES: u64 = 1 << 30;

const LIST: &str = "set-aside.list";
const HEADER: &str = "version 1";
const MAX_LIST_BYTES: u64 = 16 << 20;

#[derive(Debug)]
struct File {
    path: PathBuf,
    /// size, date and name: a new file may get the name of a removed one
    key: String,
    len: u64,
    is_tree: bool,
    is_snapshot: bool,
    /// Clients seem to have changed its znodes, so it gives way first.
    is_outdated: bool,
    batch: u64,
    hours: u64,
}

/// Adds `hours` to the age of the files, and removes those that exceed a limit. Returns their paths.
pub(super) fn sweep(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    hours: u64,
    max_bytes: u64,
) -> Result<Vec<PathBuf>, StoreError> {
    let text = read_small(disk, &snap_dir.join(LIST), MAX_LIST_BYTES).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let mut files = list_files(disk, log_dir, snap_dir, &parse(&text), hours)?;

    // Premise: a file has had its time, or newer files need its room. The newest batch never gives way, and neither does the
    // newest one with a whole tree. A snapshot does not displace a tree: it may only have lacked a digest.
    let newest = files.iter().map(|file| file.batch).max();
    let wholes = files.iter().filter(|file| file.is_tree || file.is_snapshot);
    let newest_whole = wholes.map(|file| file.batch).max();
    let newest_tree = files.iter().filter(|file| file.is_tree).map(|file| file.batch).max();

    let is_young = |file: &&File| file.hours < MAX_AGE_HOURS;
    let mut bytes: u64 = files.iter().filter(is_young).map(|file| file.len).sum();
    let mut removed = Vec::new();
    let mut evicted = None;
    files.sort_by_key(|file| (!file.is_outdated, file.batch, file.path.clone()));

    let mut list = format!("{HEADER}\n");
    for file in &files {
        let batch = Some(file.batch);
        let gives_way = evicted == batch
            || bytes > max_bytes && ![newest, newest_whole, newest_tree].contains(&batch);
        if is_young(&file) && !gives_way {
            let _ = writeln!(list, "{} {} {}", file.batch, file.hours, file.key);
            continue;
        }

        if is_young(&file) {
            bytes -= file.len;
            // The rest of its batch goes with it, unless it is only an outdated copy.
            evicted = if file.is_outdated { None } else { batch };
        }

        disk.remove(&file.path).map_err(StoreError::io("remove", &file.path))?;
        removed.push(file.path.clone());
    }

    if removed.len() == files.len() {
        remove_durably(disk, snap_dir, LIST)?;
    } else if list != text {
        replace_small(disk, snap_dir, LIST, list.as_bytes())?;
    }
    Ok(removed)
}

/// Makes room for a new copy on a full disk. Returns the path of the file that it has removed.
pub(super) fn remove_oldest_outdated(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Option<PathBuf>, StoreError> {
    let text = read_small(disk, &dir.join(LIST), MAX_LIST_BYTES).unwrap_or_default();
    let files = list_files(disk, dir, dir, &parse(&String::from_utf8_lossy(&text)), 0)?;
    // Premise: the leader's history continued this server's when that copy was written.
    let Some(oldest) =
        files.into_iter().filter(|file| file.is_outdated).min_by_key(|file| file.batch)
    else {
        return Ok(None);
    };
    disk.remove(&oldest.path).map_err(StoreError::io("remove", &oldest.path))?;
    Ok(Some(oldest.path))
}

/// A file's line in the list.
struct Listed {
    batch: u64,
    hours: u64,
}

/// Returns the lines of the list by their files' keys.
fn parse(text: &str) -> BTreeMap<&str, Listed> {
    let mut lines = text.lines();
    if lines.next() != Some(HEADER) {
        return BTreeMap::new();
    }
    let entries = lines.filter_map(|line| {
        let (batch, rest) = line.split_once(' ')?;
        let (hours, key) = rest.split_once(' ')?;
        Some((key, Listed { batch: batch.parse().ok()?, hours: hours.parse().ok()? }))
    });
    entries.collect()
}

fn list_files(
    disk: &dyn Disk,
    log_dir: &Path,
    snap_dir: &Path,
    listed: &BTreeMap<&str, Listed>,
    hours: u64,
) -> Result<Vec<File>, StoreError> {
    let next_batch = listed.values().map(|line| line.batch.saturating_add(1)).max().unwrap_or(0);
    let mut dirs = vec![log_dir, snap_dir];
    dirs.dedup();
    let mut files = Vec::new();
    for dir in dirs {
        for entry in disk.list(dir).map_err(StoreError::io("list", dir))? {
            let Some((kind, _)) = names::parse_set_aside(&entry.name) else {
                continue;
            };

            let key = format!("{} {} {}", entry.len, entry.modified_ms, entry.name);
            let known = listed.get(key.as_str());
            let batch = known.map_or(next_batch, |line| line.batch);
            let hours = known.map_or(0, |line| line.hours.saturating_add(hours));
            files.push(File {
                path: dir.join(&entry.name),
                key,
                len: entry.len,
                is_tree: kind == TREE,
                is_snapshot: kind == SNAPSHOT,
                is_outdated: kind == OUTDATED,
                batch,
                hours,
            });
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::super::real::RealDisk;
    use super::*;

    /// Writes a file with the date of a machine that has no clock.
    fn add(dir: &Path, name: &str, len: u64) {
        let file = std::fs::File::create(dir.join(name)).unwrap();
        file.set_len(len).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }

    fn removed_after(dir: &Path, hours: u64) -> Vec<String> {
        let removed = sweep(&RealDisk, dir, dir, hours, 100).unwrap();
        removed.iter().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn only_hours_of_running_age_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        for name in ["dropped.tree.5", "dropped.notes", "snapshot.5"] {
            add(dir, name, 1);
        }
        assert!(removed_after(dir, MAX_AGE_HOURS).is_empty());
        assert!(removed_after(dir, MAX_AGE_HOURS - 1).is_empty());
        add(dir, "damaged.log.1.at.16", 1);
        assert_eq!(removed_after(dir, 1), ["dropped.tree.5"]);
        assert_eq!(removed_after(dir, MAX_AGE_HOURS), ["damaged.log.1.at.16"]);
        assert_eq!(std::fs::read_dir(dir).unwrap().count(), 2, "the list is gone too");
    }

    #[test]
    fn unreadable_list_removes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        add(dir, "dropped.log.1", 90);
        assert!(removed_after(dir, 0).is_empty());
        add(dir, "dropped.log.2", 90);
        std::fs::write(dir.join(LIST), b"\xff").unwrap();
        assert!(removed_after(dir, MAX_AGE_HOURS).is_empty());
    }

    #[test]
    fn outdated_copies_give_way_first_and_alone_on_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        for name in ["dropped.znodes.1", "dropped.outdated.2"] {
            add(dir, name, 40);
            assert!(removed_after(dir, 0).is_empty());
        }
        add(dir, "dropped.outdated.3", 40);
        assert_eq!(removed_after(dir, 0), ["dropped.outdated.2"]);
        let remove = || remove_oldest_outdated(&RealDisk, dir).unwrap();
        assert_eq!([remove(), remove()], [Some(dir.join("dropped.outdated.3")), None]);
    }

    #[test]
    fn newest_batch_and_newest_tree_never_give_way() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        add(dir, "dropped.log.9", 500);
        add(dir, "dropped.tree.9", 1);
        assert!(removed_after(dir, 0).is_empty());
        add(dir, "dropped.snapshot.8", 1);
        assert!(removed_after(dir, 0).is_empty());
        add(dir, "dropped.tree.7", 50);
        assert_eq!(removed_after(dir, 0), ["dropped.log.9", "dropped.tree.9"]);
    }
}
