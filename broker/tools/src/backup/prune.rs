//! Removes runs, and then the segments that no remaining run counts.
//!
//! Each of the three steps is durable before the next begins: the runs' files go, the manifest stops counting their
//! segments, and the segments go. An interruption so leaves only unused files, which the next pruning removes.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use proto_runtime::process::folders;

use super::Options;
use super::error::BackupError;
use super::manifest::{Backup, FORMER, LOGS, Prefix, REPLACED, State, error_at};
use super::runs::{self, RUNS, list_paths};
use super::segments::{PARTITION_METADATA, base_offsets, segment_path};

/// The folders that the remaining runs need, each with the part that all of them omit.
type Needs = HashMap<PathBuf, Prefix>;

/// The numbers of `--also-keep`.
#[derive(Debug, Clone, Default)]
pub(super) struct RunList(BTreeSet<u32>);

impl FromStr for RunList {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.split(',').map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

pub(super) fn run(backup: &mut Backup, options: &Options) -> Result<(), BackupError> {
    let dir = backup.dir().to_owned();
    let all = runs::list_numbers(&dir)?;
    let kept = choose_kept(&dir, &all, options)?;
    if kept.is_empty() {
        println!("{} has no numbered run yet, so nothing is removed.", dir.display());
        return Ok(());
    }

    // Premise: each remaining run was read whole, and counts none of the removed segments.
    let mut needs = read_needs(backup, &kept).map_err(|why| BackupError::NotPruned(why.into()))?;

    for number in all.difference(&kept) {
        let path = runs::path(&dir, *number);
        fs::remove_file(&path).map_err(error_at(&path))?;
    }
    folders::sync(&dir.join(RUNS)).map_err(error_at(&dir))?;

    shrink_manifest(backup, &mut needs);
    backup.save_between_runs()?;

    let bytes = remove_unused(&dir, &needs)?;
    let removed = all.len() - kept.len();
    println!("Removed {removed} run(s) and {bytes} bytes. {} run(s) remain.", kept.len());
    Ok(())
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
                let omitted = &partition.omitted;
                let folder = backup.partition_dir(&topic, index);
                let shortest = needs.entry(folder).or_insert_with(|| omitted.clone());
                if omitted.next_segment < shortest.next_segment {
                    shortest.clone_from(omitted);
                }
            }
        }
    }
    Ok(needs)
}

/// Takes the deleted topics and records that no run has out of the manifest. Adds the rest of it to `needs`.
fn shrink_manifest(backup: &mut Backup, needs: &mut Needs) {
    for mut topic in std::mem::take(&mut backup.manifest.topics) {
        let indexes = 0..topic.partitions.len();
        let folders = Vec::from_iter(indexes.map(|index| backup.partition_dir(&topic, index)));
        let is_gone = matches!(topic.state, State::Deleted | State::Replaced);
        if is_gone && !folders.iter().any(|folder| needs.contains_key(folder)) {
            continue;
        }

        for (partition, folder) in topic.partitions.iter_mut().zip(folders) {
            let unused = needs.entry(folder).or_insert_with(|| partition.omitted.clone());
            partition.omit(unused.clone());
        }
        backup.manifest.topics.push(topic);
    }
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
            if let Some(unused) = needs.get(folder) {
                bytes += remove_segments(folder, unused.next_segment)?;
            } else if !spellings.contains(&fold(folder)) {
                bytes += remove_segments(folder, i64::MAX)?;
                // A folder with a file of the user stays.
                let _ = fs::remove_file(folder.join(PARTITION_METADATA));
                let _ = fs::remove_dir(folder);
            }
        }
        let _ = fs::remove_dir(home);
    }
    Ok(bytes)
}

fn remove_segments(folder: &Path, below: i64) -> Result<u64, BackupError> {
    let mut bytes = 0;
    let bases = base_offsets(folder).map_err(error_at(folder))?;
    for base in bases.into_iter().take_while(|base| *base < below) {
        let path = segment_path(folder, base);
        bytes += fs::metadata(&path).map_err(error_at(&path))?.len();
        fs::remove_file(&path).map_err(error_at(&path))?;
    }
    Ok(bytes)
}
