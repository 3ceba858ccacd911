//! Restores the logs of a backup into the empty log directory of a stopped broker, with their offsets.
//!
//! The copy grows in a folder whose name is not that of a partition. Our broker and Apache's refuse to start next to it,
//! so they never serve half of a restore.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use broker_common::meta_properties::FILE_NAME as META_FILE;
use broker_common::names::{
    INVENTORY, RESTORE_COPIED as COPIED, RESTORE_COPYING as COPYING, RESTORED_INVENTORY,
};
use broker_common::node::QUORUM_FOLDER;
use broker_common::node::storage::read_folder;
use nix::fcntl::FlockArg;
use nix::unistd::geteuid;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::process::folders;
use proto_runtime::process::progress::{self, Unit};

use super::Options;
use super::error::{BackupError, Consequence};
use super::manifest::{
    Backup, LOG_STARTS, Partition, State, Topic, error_at, lock, log_starts_text,
    make_new_files_private, write_synced,
};
use super::reader::Reader;
use super::segments::{self, BUFFER_BYTES, counted_segments, segment_path};
use super::unsynced::Unsynced;
use super::verify;

const CONTINUE: &str = "The log directory is incomplete, so do not start the broker. Run the same command again to continue.";

/// Topics and partition indexes, by the name of their folder.
type Chosen<'a> = BTreeMap<String, (&'a Topic, usize)>;

pub(super) fn run(backup: &mut Backup, to: &Path, options: &Options) -> Result<i32, BackupError> {
    check_target(backup, to)?;
    let is_restored = |topic: &Topic| {
        topic.state == State::Current || topic.state == State::Deleted && options.include_deleted
    };
    verify::scan(backup, is_restored).refuse_damage(Consequence::LogsNotRestored)?;

    let topics = || backup.manifest.topics.iter().filter(|one| is_restored(one));
    let chosen = choose_partitions(topics(), options.broker_id)?;
    let partitions = chosen.values().map(|(topic, at)| &topic.partitions[*at]);
    let bytes: u64 = partitions.map(|partition| partition.bytes).sum();
    let summary = format!("{} partition(s) with {bytes} bytes to {}", chosen.len(), to.display());
    if let Some(time_ms) = topics().map(|topic| topic.time_ms).max() {
        println!(
            "The topics were backed up at {}. The backup of the znodes must have been made after that: older znodes \
             lack the topics and settings of the time in between.",
            LocalTime::from_millis(time_ms)
        );
    }

    println!("copy {summary}");
    if !options.include_deleted {
        print_deleted(backup);
    }

    if options.execute {
        let log_starts = log_starts_text(topics(), options.include_deleted);
        make_new_files_private();
        fs::create_dir_all(to).map_err(error_at(to))?;
        let _lock = lock(to, FlockArg::LockExclusiveNonblock)?;
        // Another program may have written to the folder before it was locked.
        check_target(backup, to)?;
        progress::set_advice(CONTINUE);

        let step = progress::begin("Restoring the logs", Some(bytes), Unit::Bytes);
        execute(backup, &chosen, &log_starts, to).map_err(|error| BackupError::Interrupted {
            error: Box::new(error),
            advice: CONTINUE.to_owned(),
        })?;
        drop(step);
        println!("Restored {summary}.");
    } else {
        println!("Nothing was changed. Add --execute to restore.");
    }

    match backup.manifest.incomplete_reason() {
        Some(why) => Err(BackupError::RestoredIncomplete(why)),
        None => Ok(0),
    }
}

fn choose_partitions<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    broker_id: Option<i32>,
) -> Result<Chosen<'a>, BackupError> {
    let mut chosen = Chosen::new();
    for topic in topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            if broker_id.is_none_or(|id| partition.replicas.contains(&id)) {
                chosen.insert(format!("{}-{index}", topic.name), (topic, index));
            }
        }
    }

    match broker_id {
        Some(id) if chosen.is_empty() => Err(BackupError::NoReplicaOnBroker(id)),
        _ => Ok(chosen),
    }
}

fn print_deleted(backup: &Backup) {
    for topic in &backup.manifest.topics {
        let has_deleted = |one: &Partition| one.deleted_below > one.start_offset;
        let what = match topic.state {
            State::Deleted => "the deleted topic",
            State::Current if topic.partitions.iter().any(has_deleted) => "the deleted records of",
            _ => continue,
        };
        println!("leave out {what} {} (see --include-deleted)", topic.name);
    }
}

fn entry_names(dir: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(dir)?;
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Refuses a folder that has anything but an interrupted restore, a node's format, and the data of its voter.
fn check_target(backup: &Backup, to: &Path) -> Result<(), BackupError> {
    if to.to_string_lossy().contains(',') {
        return Err(BackupError::SeveralLogDirs);
    }

    let mut names = match entry_names(to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        names => names.map_err(error_at(to))?,
    };
    // An interrupted restore has already moved some partitions into the log directory.
    if names.iter().any(|name| name == COPIED) {
        return Ok(());
    }

    if let Some(meta) = read_folder(to).ok().and_then(|folder| folder.meta) {
        let ids = backup.manifest.cluster_id.clone().zip(meta.cluster_id);
        if let Some((known, found)) = ids.filter(|(known, found)| known != found) {
            return Err(BackupError::FormattedForOther { dir: to.to_owned(), known, found });
        }
        names.retain(|name| name != META_FILE);
    }

    names.retain(|name| ![COPYING, QUORUM_FOLDER, "lost+found"].contains(&name.as_str()));
    match names.iter().min() {
        Some(name) => Err(BackupError::LogDirNotEmpty { dir: to.to_owned(), name: name.clone() }),
        None => Ok(()),
    }
}

fn execute(
    backup: &Backup,
    chosen: &Chosen<'_>,
    log_starts: &str,
    to: &Path,
) -> Result<(), BackupError> {
    // Premise: the log directory has no logs but those of an interrupted restore. See `check_target`.
    let copying = to.join(COPYING);
    let copied = to.join(COPIED);
    if copied.exists() {
        // The interrupted restore may have been that of another backup.
        for (name, (topic, index)) in chosen {
            let home = if copied.join(name).exists() { &copied } else { to };
            Reader::verify(&home.join(name), &topic.partitions[*index])?;
        }
    } else {
        copy_and_sync(backup, chosen, log_starts, to)?;
        fs::rename(&copying, &copied).map_err(error_at(&copying))?;
        folders::sync(to).map_err(error_at(to))?;
    }
    move_up(&copied, to).map_err(error_at(to))
}

/// Fills the folder [`COPYING`] in `to`. Keeps the intact partitions of an interrupted restore.
fn copy_and_sync(
    backup: &Backup,
    chosen: &Chosen<'_>,
    log_starts: &str,
    to: &Path,
) -> Result<(), BackupError> {
    let copying = to.join(COPYING);
    fs::create_dir_all(&copying).map_err(error_at(&copying))?;
    remove_unchosen(&copying, chosen).map_err(error_at(&copying))?;
    let mut unsynced = Unsynced::default();
    for (name, (topic, index)) in chosen {
        let partition = &topic.partitions[*index];
        let dir = copying.join(name);
        if !dir.exists() || Reader::verify(&dir, partition).is_err() {
            let from = backup.partition_dir(topic, *index);
            copy_segments(&from, &dir, partition).map_err(error_at(&dir))?;
        }
        segments::reset(&dir, partition, topic.id.as_deref(), &mut unsynced)?;
    }

    let mut complete = || {
        write_synced(&copying.join(LOG_STARTS), log_starts.as_bytes())?;
        write_synced(&copying.join(INVENTORY), RESTORED_INVENTORY.as_bytes())?;
        hand_over(&copying, &fs::metadata(to)?, &mut unsynced)
    };
    complete().map_err(error_at(&copying))?;
    unsynced.sync()
}

/// Removes the partitions that an interrupted restore with other options has copied.
fn remove_unchosen(copying: &Path, chosen: &Chosen<'_>) -> io::Result<()> {
    for name in entry_names(copying)? {
        if name != LOG_STARTS && name != INVENTORY && !chosen.contains_key(&name) {
            fs::remove_dir_all(copying.join(name))?;
        }
    }
    Ok(())
}

fn copy_segments(from: &Path, to: &Path, partition: &Partition) -> io::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }

    fs::create_dir(to)?;
    let mut checksum = None;
    for (base, size) in counted_segments(from, partition)? {
        let source = File::open(segment_path(from, base))?.take(size);
        let mut source = BufReader::with_capacity(BUFFER_BYTES, source);
        let mut target = File::create_new(segment_path(to, base))?;
        loop {
            let bytes = source.fill_buf()?;
            let size = bytes.len();
            if size == 0 {
                break;
            }
            checksum = Some(proto::checksum::crc32c_append(checksum.unwrap_or(0), bytes));
            target.write_all(bytes)?;
            source.consume(size);
            progress::advance(size as u64);
        }
    }

    if checksum == partition.checksum {
        Ok(())
    } else {
        Err(io::Error::other("the backup has changed since it was verified"))
    }
}

/// Adds a tree to `unsynced`. A restore by root also gives it to the owner of the log directory.
fn hand_over(path: &Path, log_dir: &fs::Metadata, unsynced: &mut Unsynced) -> io::Result<()> {
    if geteuid().is_root() && log_dir.uid() != 0 {
        lchown(path, Some(log_dir.uid()), Some(log_dir.gid()))?;
    }
    unsynced.add(path);

    if path.is_dir() {
        for name in entry_names(path)? {
            hand_over(&path.join(name), log_dir, unsynced)?;
        }
    }
    Ok(())
}

/// Moves the complete copy into the log directory. Its folder keeps brokers from starting, so it is removed last.
fn move_up(copied: &Path, to: &Path) -> io::Result<()> {
    for name in entry_names(copied)? {
        if to.join(&name).exists() {
            return Err(io::Error::other(format!("it has {name} already")));
        }
        fs::rename(copied.join(&name), to.join(&name))?;
    }
    folders::sync(to)?;
    fs::remove_dir(copied)?;
    folders::sync(to)
}
