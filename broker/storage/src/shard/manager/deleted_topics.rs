//! Lists, removes and reopens the kept logs of deleted topics.

use std::io;
use std::path::PathBuf;

use broker_common::names::TopicPartition;
use broker_common::recover_orders::deleted_topics::{
    DeletionNote, KeptTopic, Outages, successor_id,
};
use proto::kafka::Uuid;
use proto_runtime::process::clock::now_ms;

use super::LogManager;
use crate::log::{LogConfig, LogError, checkpoint, file};
use crate::shard::disk::folders::{self, read_saved};
use crate::shard::shared::deleted_topics::{is_kept, note_path, read_note};
use crate::shard::shared::dirs::kept_name;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::{ShardGone, run_blocking};
use crate::shard::startup::load::{Job, load_one};
use crate::shard::upkeep::deleted_topics::Stored;

impl Dirs {
    fn list_deleted_topics(&self) -> io::Result<Vec<KeptTopic>> {
        let mut all = Vec::new();
        for dir in self.usable() {
            for stored in Stored::list(dir)? {
                let Some(note) = read_note(dir, stored.id)? else { continue };
                let mut kept = KeptTopic {
                    id: stored.id.to_string(),
                    bytes: stored.measure(),
                    left_ms: self.deleted.left_ms(&note),
                    note,
                    ..KeptTopic::default()
                };

                // A log that cannot be read counts as missing, so another replica has to supply it.
                for (index, folder) in &stored.folders {
                    let Ok(mut extent) = folders::read_extent(folder) else { continue };
                    let Ok(start) = read_saved(folder, checkpoint::LOG_START) else { continue };
                    extent.start = extent.start.max(start);
                    kept.logs.insert(*index, extent);
                }
                all.push(kept);
            }
        }
        Ok(all)
    }

    fn find_kept(&self, partition: &TopicPartition, id: Uuid) -> io::Result<PathBuf> {
        let mut paths = self.usable().map(|dir| dir.join(kept_name(partition, id)));
        let found = paths.find(|folder| folder.is_dir() && is_kept(folder));
        found.ok_or_else(|| io::Error::other(format!("the copy of {partition} is no longer kept")))
    }

    /// Gives a kept log its partition's name, and returns its folder.
    fn rename_kept(&self, partition: &TopicPartition, id: Uuid) -> Result<PathBuf, LogError> {
        let name = partition.to_string();
        let _notes = self.deleted.lock_notes();
        let _naming = self.lock_naming();
        self.check_name_is_free(&name)?;

        let kept = self.find_kept(partition, id)?;
        let folder = kept.with_file_name(name);
        checkpoint::write_partition_metadata(&kept, &successor_id(id).to_string())?;
        file::rename_dir(&kept, &folder)?;
        self.add_folder(&folder);
        Ok(folder)
    }
}

impl LogManager {
    pub fn keeps_deleted_topics(&self) -> bool {
        !self.dirs.deleted.is_empty()
    }

    /// Decides which copies age. With `None`, none does.
    pub fn set_outages(&self, outages: Option<Outages>) {
        self.dirs.deleted.set_outages(outages);
    }

    /// Creates or changes the note of a deleted topic in each log directory. A disk that refuses the note keeps no logs.
    pub async fn note_deletion(
        &self,
        topic: &str,
        id: Uuid,
        change: impl Fn(&mut DeletionNote) + Send + 'static,
    ) -> Result<(), ShardGone> {
        let dirs = self.dirs.clone();
        let blank = DeletionNote { topic: topic.into(), time_ms: now_ms(), ..Default::default() };
        run_blocking(move || {
            let _notes = dirs.deleted.lock_notes();
            for dir in dirs.usable() {
                let written = read_note(dir, id).and_then(|note| {
                    let mut note = note.unwrap_or_else(|| blank.clone());
                    change(&mut note);
                    file::write_atomically(&note_path(dir, id), &note.encode())
                });
                if let Err(error) = written {
                    tracing::warn!("The deleted topic {} cannot be kept: {error}", blank.topic);
                }
            }
            dirs.deleted.request_pass();
        })
        .await
    }

    pub async fn list_deleted_topics(&self) -> Result<io::Result<Vec<KeptTopic>>, ShardGone> {
        let dirs = self.dirs.clone();
        run_blocking(move || dirs.list_deleted_topics()).await
    }

    /// Removes the note and the logs of a deleted topic at once.
    pub async fn remove_deleted_topic(
        &self,
        topic: &str,
        id: Uuid,
    ) -> Result<io::Result<()>, ShardGone> {
        let dirs = self.dirs.clone();
        let topic = topic.to_owned();
        run_blocking(move || {
            for dir in dirs.usable() {
                // The operator's permission concerns the name.
                if read_note(dir, id)?.is_some_and(|note| note.topic == topic) {
                    dirs.deleted.remove(
                        dir,
                        Stored::unlisted(id),
                        "kafka-recover.sh has ordered it",
                    )?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Opens the kept log of the deleted topic `id` in the place of a partition's empty log. No shard waits for the load.
    pub async fn reopen_deleted(
        &self,
        partition: &TopicPartition,
        id: Uuid,
        config: LogConfig,
    ) -> Result<Result<(), LogError>, ShardGone> {
        if let Err(error) = self.delete_placeholder(partition, id).await? {
            return Ok(Err(error));
        }

        let dirs = self.dirs.clone();
        let shards = self.shards().clone();
        let partition = partition.clone();
        let opened = run_blocking(move || {
            let folder = dirs.rename_kept(&partition, id)?;
            let log_start = read_saved(&folder, checkpoint::LOG_START)?;
            let recovery_point = read_saved(&folder, checkpoint::RECOVERY_POINT)?;
            let saved_start = folder.join(checkpoint::LOG_START);
            file::remove_if_exists(&folder.join(checkpoint::RECOVERY_POINT))?;

            let job = Job::for_kept_log(partition, folder, log_start, recovery_point);
            load_one(&job, &dirs, &shards, config, &|_| true).map(|_| saved_start)
        })
        .await?;

        // This makes the rename durable, and gives the checkpoints the offsets of the reopened log.
        self.forget_deleted().await;

        // Until now, a start has needed this file to keep deleted records deleted.
        run_blocking(move || Ok(file::remove_if_exists(&opened?).map(drop)?)).await
    }

    async fn delete_placeholder(
        &self,
        partition: &TopicPartition,
        id: Uuid,
    ) -> Result<Result<bool, LogError>, ShardGone> {
        // Premise: the present log has no records, and the kept one is there to replace it.
        let dirs = self.dirs.clone();
        let name = partition.clone();
        let checked = run_blocking(move || {
            dirs.find_kept(&name, id)?;
            match dirs.dir_of(&name.to_string()) {
                Some(folder) if folders::has_records(&folder)? => {
                    Err(io::Error::other(format!("{name} has records already")))
                }
                _ => Ok(()),
            }
        });

        match checked.await? {
            Ok(()) => self.delete(partition.clone()).await,
            Err(error) => Ok(Err(error.into())),
        }
    }
}
