//! Closes a log to delete it or to set it aside, and takes it back. `shard/disk/retirement.rs` renames its folder.

use std::io;
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use proto::kafka::Uuid;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::LogManager;
use crate::log::{Log, LogError, checkpoint, file};
use crate::shard::disk::empty_logs;
use crate::shard::disk::folders::StoredLog;
use crate::shard::disk::retirement::Fate;
use crate::shard::serve::command::Command;
use crate::shard::shared::dirs::stray_name;
use crate::shard::shared::events::Event;
use crate::shard::shared::requests::{ShardGone, run_blocking};

/// Flushes a log, and stores its start offset in its folder: the checkpoint of its directory knows logs only by name.
fn save_for_return(partition: &TopicPartition, log: &mut Log) {
    if let Err(error) = log.flush(now_ms()).and_then(|()| log.leave_journal()) {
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
        if shards.context().moving().contains(partition) {
            let moves = self.moves.clone();
            let partition = partition.clone();
            run_blocking(move || moves.cancel(&partition)).await?;
        }
        shards.recovery().cancel(partition).await;
        self.dirs.loaded().remove(partition);
        self.dirs.starts().remove(partition);

        let (reply, answer) = oneshot::channel();
        let evict = Command::Evict { partition: partition.clone(), reply };
        shards.send(shards.shard_index(partition), evict).await?;
        let log = answer.await.map_err(|_| ShardGone)?;
        shards.routes().remove(partition);
        if let Some(log) = &log {
            shards.context().sync_queues.note_deletion(log.dir());
        }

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
