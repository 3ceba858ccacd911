//! Takes a partition's name away from its folder: the log is deleted, has moved, or is set aside. A folder that is set aside
//! ends in `-stray`, as with Apache's brokers in KRaft mode. Only the operator removes it, and the broker takes it back when
//! the controller asks for its topic again. A log that never had a record leaves no such folder (`empty_logs.rs`).
//!
//! - The checkpoints know logs by name. So if a full disk keeps a removed log in them, a new log with that name waits for room.
//! - The id in the name of a `-stray` folder is its topic's id, so one lookup finds it again. Apache's is random. Rejected: a
//!   name that Kafka 2.7 accepts. It would load the folder as a log without settings, and apply its default retention. Such a
//!   folder has its own `log-start-offset-checkpoint` until the broker takes it back.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{MutexGuard, PoisonError};

use broker_common::names::TopicPartition;
use proto::kafka::Uuid;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::empty_logs;
use super::folders::{self, StoredLog};
use crate::log::{Log, LogError, checkpoint, file};
use crate::shard::command::Command;
use crate::shard::manager::{Dirs, LogManager, run_blocking};
use crate::shard::shards::ShardGone;
use crate::shard::startup::dirs::{delete_name, kept_name, stray_name};
use crate::shard::upkeep::control::Event;
use crate::shard::upkeep::deleted_topics::is_kept;

/// The reason why a folder loses its partition's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::shard) enum Fate {
    Deleted,
    /// deleted with the topic that has this id, and kept for as long as its note is
    Kept(Uuid),
    /// another log directory has the log
    Moved,
    SetAside,
}

/// Flushes a log, and stores its start offset in its folder: the checkpoint of its directory knows logs only by name.
fn save_for_return(partition: &TopicPartition, log: &mut Log) {
    if let Err(error) = log.flush(now_ms()) {
        tracing::warn!("The last records of {partition} may be missing: {error}");
    }
    let start = [(partition.clone(), log.log_start())].into();
    if let Err(error) = checkpoint::write_offsets(log.dir(), checkpoint::LOG_START, &start) {
        tracing::warn!("Deleted records of {partition} may return with its folder: {error}");
    }
}

/// Stores how far a log is on its disk, so that its return does not check all of it.
fn save_recovery_point(partition: &TopicPartition, log: &Log) {
    let point = [(partition.clone(), log.offsets().recovery_point)].into();
    let _ = checkpoint::write_offsets(log.dir(), checkpoint::RECOVERY_POINT, &point);
}

impl LogManager {
    /// Reads the facts about a partition's log. Returns `None` if this broker has none.
    pub async fn read_stored_log(
        &self,
        partition: &TopicPartition,
    ) -> Result<io::Result<Option<StoredLog>>, ShardGone> {
        let dirs = self.dirs.clone();
        let name = partition.to_string();
        let stored = run_blocking(move || dirs.dir_of(&name).map(StoredLog::read).transpose());
        let mut stored = stored.await?;
        if let Ok(Some(stored)) = &mut stored {
            // the file gets an epoch with the next flush
            let open = self.shards().run_on(partition.clone(), |one| Ok(one.log.latest_epoch()));
            stored.latest_epoch = stored.latest_epoch.max(open.await?.unwrap_or_default());
        }
        Ok(stored)
    }

    /// Takes a partition's log away: its directory is renamed at once and removed after
    /// `file.delete.delay.ms`. False if there was none. It is durable after [`Self::forget_deleted`].
    pub async fn delete(
        &self,
        partition: TopicPartition,
    ) -> Result<Result<bool, LogError>, ShardGone> {
        let renamed = self.close_and_retire(&partition, Fate::Deleted).await?;
        Ok(renamed.map(|renamed| {
            let Some(to) = renamed else { return false };
            tracing::info!(
                "Log for partition {partition} is renamed to {} and is scheduled for deletion",
                to.display()
            );
            true
        }))
    }

    /// Deletes a log of the topic `id`, and keeps its folder if [`Self::note_deletion`] has succeeded on its disk.
    pub async fn delete_and_keep(
        &self,
        partition: &TopicPartition,
        id: Uuid,
    ) -> Result<Result<(), LogError>, ShardGone> {
        Ok(self.close_and_retire(partition, Fate::Kept(id)).await?.map(drop))
    }

    /// Closes a partition's log and keeps it under another name. Returns that folder, or `None` if there was no log or it
    /// never had a record. It is durable after [`Self::forget_deleted`].
    pub async fn set_aside(
        &self,
        partition: &TopicPartition,
    ) -> Result<Result<Option<PathBuf>, LogError>, ShardGone> {
        self.close_and_retire(partition, Fate::SetAside).await
    }

    /// Takes logs that were deleted out of the checkpoints, which know them by their names: after a crash others of
    /// the same names would begin where the old ones did. Before the deletion is answered.
    ///
    /// A deletion has to free a full disk, so it does not wait for room. [`Self::create`] refuses the name instead.
    pub async fn forget_deleted(&self) {
        let retired = self.dirs.retired().clone();
        let (done, written) = oneshot::channel();
        let _ = self.dirs.events.send(Event::Deleted(done));
        // at the end of this broker all of them are written anyway
        let full_dirs = written.await.unwrap_or_default();

        let is_on_full_disk =
            |folder: &Path| full_dirs.iter().any(|dir| folder.parent() == Some(dir));
        self.dirs.retired().retain(|folder| !retired.contains(folder) || is_on_full_disk(folder));
    }

    /// Fails while a checkpoint on a full disk has the offsets of a former log with this name.
    pub(in crate::shard) async fn check_forgotten(
        &self,
        partition: &TopicPartition,
    ) -> io::Result<()> {
        let name = partition.to_string();
        let is_named =
            || self.dirs.usable().any(|dir| self.dirs.retired().contains(&dir.join(&name)));
        if is_named() {
            self.forget_deleted().await;
        }
        if is_named() {
            let why = "the disk has no room to remove the former log from its checkpoints";
            return Err(io::Error::new(io::ErrorKind::StorageFull, why));
        }
        Ok(())
    }

    /// Finds the folder that was set aside with this partition's log of this topic.
    pub async fn find_set_aside(
        &self,
        partition: &TopicPartition,
        topic_id: &str,
    ) -> Result<Option<PathBuf>, ShardGone> {
        let dirs = self.dirs.clone();
        let name = stray_name(partition, Some(topic_id));
        let topic_id = topic_id.to_owned();
        run_blocking(move || {
            let _naming = dirs.lock_naming();
            let found = dirs.usable().find(|dir| dir.join(&name).is_dir());
            let was_unused =
                |dir: &&Path| empty_logs::recreate(dir, &name, &topic_id).unwrap_or(false);
            found.or_else(|| dirs.usable().find(was_unused)).map(|dir| dir.join(&name))
        })
        .await
    }

    /// Gives a folder that was set aside its partition's name again. [`Self::create`] then opens it.
    pub async fn take_back(
        &self,
        partition: &TopicPartition,
        stray: PathBuf,
    ) -> Result<Result<(), LogError>, ShardGone> {
        let dirs = self.dirs.clone();
        let name = partition.to_string();
        let partition = partition.clone();
        run_blocking(move || {
            let _naming = dirs.lock_naming();
            dirs.check_name_is_free(&name)?;
            let folder = stray.with_file_name(&name);
            let starts = checkpoint::read_offsets(&stray, checkpoint::LOG_START)?;
            file::remove_if_exists(&stray.join(checkpoint::LOG_START))?;
            file::rename_dir(&stray, &folder)?;
            dirs.starts().extend(starts.unwrap_or_default().remove_entry(&partition));
            dirs.add_folder(&folder);
            tracing::warn!(
                "The log in {} belongs to its topic again, so it is renamed to {name}",
                stray.display()
            );
            Ok(())
        })
        .await
    }

    async fn close_and_retire(
        &self,
        partition: &TopicPartition,
        fate: Fate,
    ) -> Result<Result<Option<PathBuf>, LogError>, ShardGone> {
        let shards = self.shards();
        self.moves.cancel(partition);
        shards.recovery().cancel(partition).await;
        self.dirs.loaded().remove(partition);
        self.dirs.starts().remove(partition);

        let (reply, answer) = oneshot::channel();
        let evict = Command::Evict { partition: partition.clone(), reply };
        shards.send(shards.shard_index(partition), evict).await?;
        let log = answer.await.map_err(|_| ShardGone)?;
        shards.routes().remove(partition);

        let dirs = self.dirs.clone();
        let partition = partition.clone();
        run_blocking(move || {
            let folder = match log {
                Some(mut log) => {
                    if fate == Fate::SetAside {
                        if dirs.discard_if_unused(&partition, &log)? {
                            return Ok(None);
                        }
                        save_for_return(&partition, &mut log);
                    }
                    if matches!(fate, Fate::Kept(_)) {
                        save_for_return(&partition, &mut log);
                        save_recovery_point(&partition, &log);
                    }
                    Some(log.dir().to_owned())
                }
                // an earlier caller may have been cancelled after the log was closed, and before its folder was renamed
                None => dirs.usable_dir_of(&partition),
            };

            match folder {
                Some(folder) => Ok(dirs.retire_folder(&partition, &folder, fate)?),
                // it may lie where the disk has failed, and would be back with it
                None if dirs.any_has_failed() => {
                    Err(LogError::Offline { partition: partition.to_string() })
                }
                None => Ok(None),
            }
        })
        .await
    }
}

impl Dirs {
    fn retired(&self) -> MutexGuard<'_, HashSet<PathBuf>> {
        self.retired.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes a closed log instead of setting it aside, if it never had a record. Returns whether it did.
    fn discard_if_unused(&self, partition: &TopicPartition, log: &Log) -> io::Result<bool> {
        // Premise: the log has given out no offset, and its folder has no other file.
        let folder = log.dir();
        if log.log_end() > 0 || !folders::is_unused(folder)? {
            return Ok(false);
        }

        let topic_id = checkpoint::read_partition_metadata(folder)?.unwrap_or_default();
        if let (Some(id), Some(log_dir)) = (topic_id, folder.parent()) {
            let _naming = self.lock_naming();
            // On a full disk the folder is cheaper than the line.
            if empty_logs::add(log_dir, &stray_name(partition, Some(&id))).is_err() {
                return Ok(false);
            }
        }
        self.retire_folder(partition, folder, Fate::Deleted)?;
        Ok(true)
    }

    /// Renames the folder of a partition whose log is closed. Every folder loses its partition's name here. Returns its new
    /// path, or `None` if an earlier caller has renamed it.
    pub(in crate::shard) fn retire_folder(
        &self,
        partition: &TopicPartition,
        folder: &Path,
        fate: Fate,
    ) -> io::Result<Option<PathBuf>> {
        // Premise: this broker has loaded or created the folder under exactly this name. On a file system that ignores
        // case, the path `Orders-0` leads to the folder of `orders`.
        if !self.folders().contains(folder) {
            return Ok(None);
        }

        let _notes = matches!(fate, Fate::Kept(_)).then(|| self.deleted.lock_notes());
        let to = folder.with_file_name(match fate {
            Fate::Deleted | Fate::Moved => delete_name(partition),
            Fate::Kept(id) => kept_name(partition, id),
            Fate::SetAside => {
                let topic_id = checkpoint::read_partition_metadata(folder)?.unwrap_or_default();
                stray_name(partition, topic_id.as_deref())
            }
        });

        if fate == Fate::SetAside {
            // the latest log of a topic gets the name by which it is found again
            file::rename_if_exists(&to, &to.with_file_name(stray_name(partition, None)))?;
        }

        // An older ZooKeeper can delete the same topic twice. The later log is kept.
        if matches!(fate, Fate::Kept(_)) {
            let earlier = to.with_file_name(delete_name(partition));
            if file::rename_if_exists(&to, &earlier)? {
                let _ = self.events.send(Event::RemoveDir(earlier));
            }
        }

        let is_renamed = match fate {
            Fate::Deleted => file::overlay::rename_deleted(folder, &to)?,
            _ => file::rename_if_exists(folder, &to)?,
        };
        if self.folders().remove(folder) {
            self.count(folder, -1);
        }
        if fate != Fate::Moved {
            self.retired().insert(folder.to_owned());
        }
        if matches!(fate, Fate::Kept(_)) && is_kept(&to) {
            tracing::info!(
                "The log of {partition} is kept in {}, and kafka-recover.sh can restore it",
                to.display()
            );
            self.deleted.request_pass();
        } else if is_renamed && fate != Fate::SetAside {
            let _ = self.events.send(Event::RemoveDir(to.clone()));
        }
        Ok(is_renamed.then_some(to))
    }
}
