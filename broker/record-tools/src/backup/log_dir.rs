//! Restores the logs of a backup into the empty log directory of a stopped broker, with their offsets.
//!
//! The copy grows in a folder whose name is not that of a partition. Our broker and Apache's refuse to start next to it,
//! so they never serve half of a restore.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use broker_common::meta_properties::FILE_NAME as META_FILE;
use broker_common::names::{
    INVENTORY, OFFSETS_TOPIC, RESTORE_COPIED as COPIED, RESTORE_COPYING as COPYING,
    RESTORED_INVENTORY,
};
use broker_common::node::QUORUM_FOLDER;
use broker_common::node::storage::read_folder;
use nix::fcntl::FlockArg;
use nix::unistd::geteuid;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::process::folders;
use proto_runtime::process::progress::{self, Unit};

use super::error::{BackupError, Consequence};
use super::manifest::{
    Backup, LOG_STARTS, Partition, State, Topic, error_at, lock, log_starts_text,
    make_new_files_private, write_synced,
};
use super::restored_log::RestoredLog;
use super::retention::{DEFAULTS, Defaults};
use super::unsynced::Unsynced;
use super::{Options, group_offsets};
use crate::shared::settings::parse_key_values;

const CONTINUE: &str = "The log directory is incomplete, so do not start the broker. Run the same command again to continue.";
const REJOIN: &str = "One of Apache's brokers, or ours up to 1.4.0, must not rejoin running brokers with these logs: \
    it would not notice where they differ from its leaders'.";

/// The logs, by the name of their folder.
type Chosen<'a> = BTreeMap<String, RestoredLog<'a>>;

pub(super) async fn run(backup: &Backup, to: &Path, options: &Options) -> Result<i32, BackupError> {
    check_target(backup, to)?;
    let is_restored = |topic: &Topic| {
        topic.state == State::Current || topic.state == State::Deleted && options.include_deleted
    };

    let topics = || backup.manifest.topics.iter().filter(|one| is_restored(one));
    let mut chosen = plan_logs(backup, topics(), options)?;
    let groups = group_offsets::plan(backup, &Vec::from_iter(topics())).await?;
    for commit in &groups.commits {
        if let Some(log) = chosen.get_mut(&format!("{OFFSETS_TOPIC}-{}", commit.partition)) {
            log.add_commit(commit)?;
        }
    }

    let bytes: u64 = chosen.values().map(RestoredLog::bytes).sum();
    let summary = format!("{} partition(s) with {bytes} bytes to {}", chosen.len(), to.display());
    if let Some(time_ms) = topics().map(|topic| topic.time_ms).max() {
        println!(
            "The topics were backed up at {}. The backup of the znodes must have been made after that: older znodes \
             lack the topics and settings of the time in between.",
            LocalTime::from_millis(time_ms)
        );
    }

    println!("copy {summary}");
    if let Some(skipped) = backup.manifest.describe_skipped() {
        println!("{skipped}");
    }
    if !options.include_deleted {
        print_deleted(backup);
    }
    println!("{REJOIN}");

    if options.execute {
        let log_starts = log_starts_text(topics(), options.include_deleted);
        make_new_files_private();
        fs::create_dir_all(to).map_err(error_at(to))?;
        let _lock = lock(to, FlockArg::LockExclusiveNonblock)?;
        // Another program may have written to the folder before it was locked.
        check_target(backup, to)?;
        progress::set_advice(CONTINUE);

        let step = progress::begin("Restoring the logs", Some(bytes), Unit::Bytes);
        execute(&chosen, &log_starts, to).map_err(|error| BackupError::Interrupted {
            error: Box::new(error),
            advice: CONTINUE.to_owned(),
        })?;
        drop(step);
        println!("Restored {summary}.");
    } else {
        println!("Nothing was changed. Add --execute to restore.");
    }

    for warning in &groups.warnings {
        println!("Warning: {warning}");
    }

    let errors = Vec::from_iter(chosen.into_values().filter_map(|log| log.damage));
    if !errors.is_empty() {
        return Err(BackupError::DamagedPartitions {
            errors,
            consequence: Consequence::PartlyRestored,
        });
    }
    match backup.manifest.incomplete_reason() {
        Some(why) => Err(BackupError::RestoredIncomplete(why)),
        None => Ok(0),
    }
}

/// Verifies the logs of the broker, and prints what retention would delete of them.
fn plan_logs<'a>(
    backup: &Backup,
    topics: impl Iterator<Item = &'a Topic>,
    options: &Options,
) -> Result<Chosen<'a>, BackupError> {
    let given = BTreeMap::from_iter(parse_key_values(&options.broker_default)?);
    if let Some(key) = given.keys().find(|key| DEFAULTS.iter().all(|(known, _)| known != key)) {
        return Err(BackupError::UnknownDefault(key.clone()));
    }
    let defaults = Defaults::new(backup.manifest.run.as_ref(), given);

    let _step = progress::begin("Verifying the backup", None, Unit::Bytes);
    let mut chosen = Chosen::new();
    for topic in topics {
        let retention = defaults.retention_of(topic);
        let mut expired = 0;
        for (index, partition) in topic.partitions.iter().enumerate() {
            if options.broker_id.is_none_or(|id| partition.replicas.contains(&id)) {
                let log =
                    RestoredLog::plan(backup, topic, index, options.include_deleted, retention)?;
                expired += log.expired_records;
                chosen.insert(format!("{}-{index}", topic.name), log);
            }
        }

        if expired > 0 {
            let name = &topic.name;
            let limits = retention.describe(topic);
            progress::suspend(|| {
                println!(
                    "Warning: Retention will delete up to {expired} restored record(s) of {name}, because of {limits}."
                );
            });
        }
    }

    match options.broker_id {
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

fn execute(chosen: &Chosen<'_>, log_starts: &str, to: &Path) -> Result<(), BackupError> {
    // Premise: the log directory has no logs but those of an interrupted restore. See `check_target`.
    let copying = to.join(COPYING);
    let copied = to.join(COPIED);
    if copied.exists() {
        // The interrupted restore may have been that of another backup.
        for (name, log) in chosen {
            let home = if copied.join(name).exists() { &copied } else { to };
            log.verify_copy(&home.join(name))?;
        }
    } else {
        copy_and_sync(chosen, log_starts, to)?;
        fs::rename(&copying, &copied).map_err(error_at(&copying))?;
        folders::sync(to).map_err(error_at(to))?;
    }
    move_up(&copied, to).map_err(error_at(to))
}

/// Fills the folder [`COPYING`] in `to`. Keeps the intact partitions of an interrupted restore.
fn copy_and_sync(chosen: &Chosen<'_>, log_starts: &str, to: &Path) -> Result<(), BackupError> {
    let copying = to.join(COPYING);
    fs::create_dir_all(&copying).map_err(error_at(&copying))?;
    remove_unchosen(&copying, chosen).map_err(error_at(&copying))?;
    let mut unsynced = Unsynced::default();
    for (name, log) in chosen {
        let dir = copying.join(name);
        if dir.exists() {
            if log.reuse(&dir, &mut unsynced)? {
                continue;
            }
            fs::remove_dir_all(&dir).map_err(error_at(&dir))?;
        }
        log.write(&dir, &mut unsynced)?;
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
