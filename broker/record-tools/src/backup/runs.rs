//! The runs of a backup. Each is a copy of the manifest in `runs/NUMBER.json`, which never changes.
//!
//! A log of the backup only grows at its end, so the bytes that a run counts stay as they are. A log that must change in
//! another way is moved away whole, and `Backup::partition_dir` finds it there. A run needs no other manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use proto_runtime::format::local_time::LocalTime;
use proto_runtime::process::folders;
use serde::{Deserialize, Serialize};

use super::error::BackupError;
use super::manifest::{self, Backup, Manifest, State, error_at};

pub(super) const RUNS: &str = "runs";
/// The run with the state in which a release without runs has left the folder.
const INHERITED_RUN: u32 = 0;

/// The fields that only the manifest of a run has.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RunDetails {
    pub(super) time_ms: i64,
    /// the brokers' values for the retention of records and of offsets
    pub(super) defaults: BTreeMap<String, String>,
    /// the keys among them whose values are stored in ZooKeeper, and override the brokers' files
    pub(super) stored_keys: BTreeSet<String>,
}

pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(RUNS).join(format!("{number:06}.json"))
}

/// Lists the entries of a folder that may not exist.
pub(super) fn list_paths(dir: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(error_at(dir))?,
    };
    entries.map(|entry| Ok(entry.map_err(error_at(dir))?.path())).collect()
}

pub(super) fn list_numbers(dir: &Path) -> Result<BTreeSet<u32>, BackupError> {
    let number = |path: &PathBuf| path.file_name()?.to_str()?.strip_suffix(".json")?.parse().ok();
    Ok(list_paths(&dir.join(RUNS))?.iter().filter_map(number).collect())
}

pub(super) fn read(dir: &Path, number: u32) -> Result<Manifest, BackupError> {
    let found = manifest::read(path(dir, number))?;
    found.ok_or_else(|| BackupError::UnknownRun { dir: dir.to_owned(), number })
}

/// Opens a run. Without a number, it opens the folder's manifest, or the newest run if that has more to restore.
pub(super) fn open(dir: &Path, number: Option<u32>) -> Result<Backup, BackupError> {
    if let Some(number) = number {
        return Backup::open_run(dir, number);
    }
    let Some(newest) = list_numbers(dir)?.pop_last() else {
        return Backup::open_to_read(dir);
    };

    match Backup::open_to_read(dir) {
        Ok(backup) if backup.manifest.is_half_copied() => {
            eprintln!("The last run was interrupted, so this command uses run {newest}.");
        }
        Ok(mut backup) => {
            backup.manifest.run = read(dir, newest).ok().and_then(|manifest| manifest.run);
            return Ok(backup);
        }
        Err(error @ BackupError::Locked(_)) => return Err(error),
        Err(error) => eprintln!("{error}. This command uses run {newest} instead."),
    }
    Backup::open_run(dir, newest)
}

/// Turns the content of a folder without runs into a run, before a new one changes it.
pub(super) fn save_inherited(backup: &Backup) -> Result<(), BackupError> {
    let manifest = &backup.manifest;
    if manifest.topics.is_empty() || backup.dir().join(RUNS).exists() {
        return create_folder(backup.dir());
    }

    // The folder of the runs appears together with this run, because a later call takes it for the proof.
    let unfinished = backup.dir().join("runs.tmp");
    fs::create_dir_all(&unfinished).map_err(error_at(&unfinished))?;
    backup.write_manifest(&unfinished.join(format!("{INHERITED_RUN:06}.json")), manifest)?;
    backup.move_folder(&unfinished, &backup.dir().join(RUNS))
}

fn create_folder(dir: &Path) -> Result<(), BackupError> {
    fs::create_dir_all(dir.join(RUNS)).and_then(|()| folders::sync(dir)).map_err(error_at(dir))
}

/// Saves the topics and records that the cluster has now as a new run. Returns its number.
pub(super) fn save(
    backup: &Backup,
    details: RunDetails,
    min_number: Option<u32>,
) -> Result<u32, BackupError> {
    debug_assert!(!backup.manifest.is_running, "the records of a run are synced first");
    let mut manifest = backup.manifest.clone();
    manifest.run = Some(details);
    manifest.topics.retain(|topic| topic.state == State::Current);
    for partition in manifest.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.omit_deleted_segments();
    }

    let last = list_numbers(backup.dir())?.pop_last().unwrap_or(INHERITED_RUN);
    let next = last.checked_add(1).ok_or(BackupError::NoRunNumber)?;
    let number = next.max(min_number.unwrap_or(next));
    backup.write_manifest(&path(backup.dir(), number), &manifest)?;
    Ok(number)
}

/// Carries out `--list-runs`, and returns the exit code.
pub(super) fn print(dir: &Path) -> Result<i32, BackupError> {
    let numbers = list_numbers(dir)?;
    if numbers.is_empty() {
        Backup::open_to_read(dir)?;
        println!("{} has no numbered run yet. --list prints its topics.", dir.display());
    }

    let mut code = 0;
    for number in numbers {
        match read(dir, number) {
            Ok(manifest) => println!("run {number}: {}", describe(&manifest)),
            Err(error) => {
                eprintln!("run {number}: {error}");
                code = 1;
            }
        }
    }
    Ok(code)
}

fn describe(manifest: &Manifest) -> String {
    let of_topics = manifest.topics.iter().map(|topic| topic.time_ms).max();
    let time_ms = manifest.run.as_ref().map(|run| run.time_ms).or(of_topics);
    let time = LocalTime::from_millis(time_ms.unwrap_or_default());

    let partitions = manifest.topics.iter().flat_map(|topic| &topic.partitions);
    let offsets: i64 =
        partitions.map(|one| one.end_offset - one.first_restored_offset(false)).sum();
    let state = manifest.incomplete_reason().map_or("complete", |_| "INCOMPLETE");
    let skipped = manifest.describe_skipped().map(|text| format!(". {text}")).unwrap_or_default();
    format!("{time}, {} topic(s), {offsets} offset(s), {state}{skipped}", manifest.topics.len())
}
