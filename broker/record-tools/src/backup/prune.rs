//! Removes runs, and then the segments that no remaining run counts.
//!
//! Each of the three steps is durable before the next begins: the runs' files go, the manifest stops counting their
//! segments, and the segments go. An interruption so leaves only unused files, which the next pruning removes.
//!
//! On a disk without room for the manifest, the last two steps change places. No run needs that file, and after an
//! interruption the next pruning corrects it.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::io::ErrorKind;
use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use proto_runtime::process::folders;

use super::Options;
use super::error::BackupError;
use super::manifest::{Backup, FORMER, LOGS, Prefix, REPLACED, State, error_at};
use super::runs::{self, RUNS, list_paths};
use super::segments::{PARTITION_METADATA, base_offsets, segment_path};

/// The segments of a log that one run counts.
struct Span {
    omitted: Prefix,
    last_segment: i64,
    /// of all segments up to the run's end, with the omitted ones
    bytes: u64,
}

impl Span {
    fn contains(&self, segment: i64) -> bool {
        (self.omitted.next_segment..=self.last_segment).contains(&segment)
    }
}

/// The folders and segments that the remaining runs need.
type Needs = HashMap<PathBuf, Vec<Span>>;

/// The numbers of `--also-keep`.
#[derive(Debug, Clone, Default)]
pub(super) struct RunList(BTreeSet<u32>);

impl FromStr for RunList {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split(',').map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

/// The runs and bytes that a command has removed so far.
#[derive(Default)]
pub(super) struct Removed {
    runs: usize,
    bytes: u64,
}

/// Prunes, and prints the result together with an `earlier` one.
pub(super) fn run(
    backup: &mut Backup,
    options: &Options,
    earlier: Removed,
) -> Result<(), BackupError> {
    let removed = remove(backup, options)?;
    let runs = earlier.runs + removed.runs;
    let bytes = earlier.bytes + removed.bytes;
    match runs::list_numbers(backup.dir())?.len() {
        0 => println!("{} has no numbered run yet, so nothing is removed.", backup.dir().display()),
        kept => println!("Removed {runs} run(s) and {bytes} bytes. {kept} run(s) remain."),
    }
    Ok(())
}

pub(super) fn remove(backup: &mut Backup, options: &Options) -> Result<Removed, BackupError> {
    let dir = backup.dir().to_owned();
    let all = runs::list_numbers(&dir)?;
    let kept = choose_kept(&dir, &all, options)?;
    if kept.is_empty() {
        return Ok(Removed::default());
    }

    // Premise: each remaining run was read whole, and counts none of the removed segments.
    let mut needs = read_needs(backup, &kept).map_err(|why| BackupError::NotPruned(why.into()))?;

    for number in all.difference(&kept) {
        let path = runs::path(&dir, *number);
        fs::remove_file(&path).map_err(error_at(&path))?;
    }
    folders::sync(&dir.join(RUNS)).map_err(error_at(&dir))?;

    let has_shrunk = shrink_manifest(backup, &mut needs);
    let saved = if has_shrunk { backup.save_between_runs() } else { Ok(()) };
    let needs_room = saved.as_ref().is_err_and(is_disk_full);
    if !needs_room {
        saved?;
    }

    let bytes = remove_unused(&dir, &needs)?;
    if needs_room {
        backup.save_between_runs()?;
    }
    Ok(Removed { runs: all.len() - kept.len(), bytes })
}

fn is_disk_full(error: &BackupError) -> bool {
    let BackupError::File { error, .. } = error else { return false };
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

fn choose_kept(
    dir: &Path,
    all: &BTreeSet<u32>,
    options: &Options,
) -> Result<BTreeSet<u32>, BackupError> {
    let RunList(mut kept) = options.also_keep.clone().unwrap_or_default();
    if let Some(&number) = kept.difference(all).next() {
        return Err(BackupError::UnknownRun { dir: dir.to_owned(), number });
    }

    kept.extend(all.iter().rev().take(options.keep.unwrap_or(1) as usize));

    // Failed runs must not displace the last good one.
    let is_complete = |number: &&u32| {
        runs::read(dir, **number).is_ok_and(|run| run.incomplete_reason().is_none())
    };
    kept.extend(all.iter().rev().find(is_complete));
    Ok(kept)
}

fn read_needs(backup: &Backup, kept: &BTreeSet<u32>) -> Result<Needs, BackupError> {
    let mut needs = Needs::new();
    for number in kept {
        for topic in runs::read(backup.dir(), *number)?.topics {
            for (index, partition) in topic.partitions.iter().enumerate() {
                needs.entry(backup.partition_dir(&topic, index)).or_default().push(Span {
                    omitted: partition.omitted.clone(),
                    last_segment: partition.tail.map_or(-1, |tail| tail.segment),
                    bytes: partition.bytes,
                });
            }
        }
    }
    Ok(needs)
}

/// Returns the part of a log before its last unbroken row of needed segments.
fn find_unbroken_start(spans: &mut [Span]) -> Option<Prefix> {
    spans.sort_by_key(|span| Reverse(span.omitted.bytes));
    let mut start = &spans.first()?.omitted;
    for span in &*spans {
        if span.bytes >= start.bytes {
            start = &span.omitted;
        }
    }
    Some(start.clone())
}

/// Takes the deleted topics and records that no run has out of the manifest. Adds the rest of it to `needs`.
/// Returns whether the manifest has changed.
fn shrink_manifest(backup: &mut Backup, needs: &mut Needs) -> bool {
    let mut has_shrunk = false;
    for mut topic in std::mem::take(&mut backup.manifest.topics) {
        let indexes = 0..topic.partitions.len();
        let folders = Vec::from_iter(indexes.map(|index| backup.partition_dir(&topic, index)));
        let is_gone = matches!(topic.state, State::Deleted | State::Replaced);
        if is_gone && !folders.iter().any(|folder| needs.contains_key(folder)) {
            has_shrunk = true;
            continue;
        }

        for (partition, folder) in topic.partitions.iter_mut().zip(folders) {
            let spans = needs.entry(folder).or_default();
            let unused = find_unbroken_start(spans).unwrap_or_default();
            has_shrunk |= unused.bytes > partition.omitted.bytes;
            partition.omit(unused);
            spans.push(Span {
                omitted: partition.omitted.clone(),
                last_segment: i64::MAX,
                bytes: partition.bytes,
            });
        }
        backup.manifest.topics.push(topic);
    }
    has_shrunk
}

/// Returns the bytes of the removed segments.
fn remove_unused(dir: &Path, needs: &Needs) -> Result<u64, BackupError> {
    // A file system that ignores case may list a needed folder under another spelling.
    let fold = |path: &Path| path.as_os_str().to_ascii_lowercase();
    let spellings = BTreeSet::from_iter(needs.keys().map(|path| fold(path)));

    let mut homes = list_paths(&dir.join(REPLACED))?;
    homes.extend(list_paths(&dir.join(FORMER))?);
    homes.push(dir.join(LOGS));

    let mut bytes = 0;
    for home in homes.iter().filter(|home| home.is_dir()) {
        for folder in list_paths(home)?.iter().filter(|one| one.is_dir() && !one.is_symlink()) {
            if let Some(spans) = needs.get(folder) {
                bytes += remove_segments(folder, spans)?;
            } else if !spellings.contains(&fold(folder)) {
                bytes += remove_segments(folder, &[])?;
                // A folder with a file of the user stays.
                let _ = fs::remove_file(folder.join(PARTITION_METADATA));
                let _ = fs::remove_dir(folder);
            }
        }
        let _ = fs::remove_dir(home);
    }
    Ok(bytes)
}

fn remove_segments(folder: &Path, needed: &[Span]) -> Result<u64, BackupError> {
    let mut bytes = 0;
    let bases = base_offsets(folder).map_err(error_at(folder))?;
    for base in bases.into_iter().filter(|base| !needed.iter().any(|span| span.contains(*base))) {
        let path = segment_path(folder, base);
        bytes += fs::metadata(&path).map_err(error_at(&path))?.len();
        fs::remove_file(&path).map_err(error_at(&path))?;
    }
    Ok(bytes)
}
