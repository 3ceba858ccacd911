//! The places of the log directories. They tell a folder that somebody has emptied from one whose disk is absent.
//!
//! Both look the same from inside, so ZooKeeper's record of each run has the mount point above each directory. A directory in
//! `/tmp` also has the identity of its topmost folder there, which changes when the system empties `/tmp`. All functions may wait
//! for a disk.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use broker_cluster::log_election::FormerDirs;
use broker_common::zk::log_reports::{CONTAINER_DIRS_VARIABLE, RunRecord};
use broker_storage::shard::boot_id;
use proto_runtime::process::console::env_var;
use proto_runtime::process::proc::{MountInfo, ProcessDir};

const TMP: &str = "/tmp";

/// The kernel's escapes in the table of mounts. The backslash comes last.
const ESCAPES: [(&str, &str); 4] =
    [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];

fn unescape(path: &str) -> PathBuf {
    ESCAPES.iter().fold(path.to_owned(), |text, (from, to)| text.replace(from, to)).into()
}

/// Returns the point of the mount that has `dir`, and the path of `dir` within that file system. A folder that is mounted onto
/// itself, as by systemd's `ReadWritePaths`, does not count.
fn find_mount(table: &[MountInfo], dir: &Path) -> Option<(String, String)> {
    let mut above = Vec::new();
    for mount in table {
        let point = unescape(&mount.mount_point.to_string_lossy());
        if let Ok(rest) = dir.strip_prefix(&point) {
            let source = (&mount.majmin, unescape(&mount.root).join(rest));
            above.push((point, source));
        }
    }

    // The sort is stable, so the last of several mounts at one point stays last.
    above.sort_by_key(|(point, _)| point.components().count());
    above.dedup_by(|(_, later), (_, earlier)| later == earlier);
    let (point, (_, source)) = above.pop()?;
    Some((point.display().to_string(), source.display().to_string()))
}

/// Whether a bound folder now lies below the bare mount point of its former disk, as `/mnt/ssd/kafka` does for `/kafka`.
fn is_below_bare_mount(source: &str, former: &str) -> bool {
    let source = Path::new(source);
    source != Path::new(former) && source.ends_with(former.trim_start_matches('/'))
}

fn read_table() -> Vec<MountInfo> {
    ProcessDir::own().mounts().unwrap_or_default()
}

/// Returns the topmost folder in `/tmp` above a directory whose mount is at this point. Another disk may be mounted in `/tmp`.
fn find_tmp_folder(dir: &str, mount_point: &str) -> Option<PathBuf> {
    let name = Path::new(dir).strip_prefix(TMP).ok()?.components().next()?;
    Path::new(TMP).starts_with(mount_point).then(|| Path::new(TMP).join(name))
}

/// Returns a text that differs for a later folder with the same name.
fn identify(folder: &Path) -> std::io::Result<String> {
    let metadata = folder.metadata()?;
    let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let birth = created.map_or_else(boot_id, |time| time.as_nanos().to_string());
    Ok(format!("{} {birth}", metadata.ino()))
}

/// Whether all directories of the record were in folders of `/tmp` that no longer exist.
fn is_tmp_emptied(record: &RunRecord) -> bool {
    let mut places = record.log_dirs.iter().zip(&record.mounts).zip(&record.tmp_folders);
    let is_gone = |((dir, mount_point), former): ((&String, &String), &String)| {
        find_tmp_folder(dir, mount_point).is_some_and(|folder| match identify(&folder) {
            Ok(identity) => identity != *former,
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        })
    };
    places.len() == record.log_dirs.len().max(1) && places.all(is_gone)
}

/// Adds the places of its directories to a record.
pub(super) fn add_to(mut record: RunRecord) -> RunRecord {
    let table = read_table();
    let mounts = record.log_dirs.iter().map(|dir| find_mount(&table, Path::new(dir)));
    (record.mounts, record.sources) = mounts.collect::<Option<_>>().unwrap_or_default();

    let places = record.log_dirs.iter().zip(&record.mounts);
    let folders = places.map(|(dir, point)| identify(&find_tmp_folder(dir, point)?).ok());
    record.tmp_folders = folders.collect::<Option<_>>().unwrap_or_default();
    record
}

/// Compares the record of the last run with the machine, and with the present `log.dirs`.
pub(super) fn find_former_dirs(record: &RunRecord, log_dirs: &[String]) -> FormerDirs {
    let table = read_table();
    let has_other_mount = record.log_dirs.iter().enumerate().any(|(index, dir)| {
        find_mount(&table, Path::new(dir)).is_some_and(|(point, source)| {
            record.mounts.get(index).is_some_and(|former| point != *former)
                || record
                    .sources
                    .get(index)
                    .is_some_and(|former| is_below_bare_mount(&source, former))
        })
    });

    // A new container may name its folder after itself, in a new volume.
    let is_container = env_var(CONTAINER_DIRS_VARIABLE).is_some();
    let may_have_logs = |dir: &Path| !is_container || dir.join("meta.properties").exists();
    let present = Vec::from_iter(log_dirs.iter().flat_map(|dir| Path::new(dir).canonicalize()));
    let is_left_out = |dir: &Path| !present.iter().any(|own| own == dir) && may_have_logs(dir);
    let has_other_dirs = record.log_dirs.iter().map(Path::new).any(is_left_out);

    // A folder that was moved out of `/tmp` is gone from there too, so a changed `log.dirs` counts first.
    if record.awaits_disk || has_other_dirs {
        FormerDirs::Away
    } else if is_tmp_emptied(record) {
        FormerDirs::Erased
    } else if has_other_mount {
        FormerDirs::Away
    } else {
        FormerDirs::InPlace
    }
}
