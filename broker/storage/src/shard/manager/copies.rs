//! Lists the records that this broker keeps and does not serve, and removes them when the operator orders it.

use std::io;
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use broker_common::recover_orders::{CopyKind, Extent, KeptCopy};
use broker_common::set_aside::{self, Cut};
use proto::kafka::Uuid;

use super::LogManager;
use crate::log::{Log, checkpoint, file};
use crate::shard::disk::folders;
use crate::shard::shared::dirs::{delete_name, parse_stray_name};
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::{ShardGone, run_blocking};

fn describe_folder(
    partition: &TopicPartition,
    kind: CopyKind,
    folder: &Path,
    topic_id: Uuid,
) -> io::Result<KeptCopy> {
    let cut_bytes: u64 = set_aside::list(folder)?.iter().map(|cut| cut.bytes).sum();
    Ok(KeptCopy {
        name: partition.into(),
        kind,
        path: folder.display().to_string(),
        topic_id: Some(topic_id.to_string()),
        extent: Some(folders::read_extent(folder)?),
        bytes: file::size_of_logs(folder, 0)? + cut_bytes,
        is_from_repair: Some(false),
    })
}

fn describe_cut(partition: &TopicPartition, cut: &Cut) -> KeptCopy {
    let extent =
        cut.note.map(|note| Extent { start: note.first_offset, end: note.end_offset, epoch: -1 });
    KeptCopy {
        name: partition.into(),
        kind: CopyKind::Cut,
        path: cut.path.display().to_string(),
        topic_id: None,
        extent,
        bytes: cut.bytes,
        is_from_repair: cut.note.map(|note| note.cause == set_aside::Cause::Repair),
    }
}

impl Dirs {
    fn list_set_aside(&self) -> io::Result<Vec<KeptCopy>> {
        let mut copies = Vec::new();
        for dir in self.usable() {
            for name in file::list(dir, true)? {
                let folder = dir.join(&name);
                if let Some((partition, id)) = parse_stray_name(&name) {
                    copies.push(describe_folder(&partition, CopyKind::Stray, &folder, id)?);
                } else if let Some(partition) = self.partition_of(&folder) {
                    let cuts = set_aside::list(&folder)?;
                    copies.extend(cuts.iter().map(|cut| describe_cut(&partition, cut)));
                }
            }
        }
        Ok(copies)
    }

    /// Returns the partition whose log is in this folder.
    fn partition_of(&self, folder: &Path) -> Option<TopicPartition> {
        if !self.folders().contains(folder) {
            return None;
        }
        set_aside::partition_of(folder.file_name()?.to_str()?)
    }

    fn remove_set_aside(&self, partition: &TopicPartition, path: &Path) -> io::Result<bool> {
        // Premise: the operator has named the copy, and it is a `-stray` folder or a cut of this partition in `log.dirs`.
        let name = path.file_name().and_then(|name| name.to_str());
        let is_stray = name.and_then(parse_stray_name).is_some_and(|(of, _)| of == *partition)
            && self.usable().any(|dir| path.parent() == Some(dir));
        let log_dir = if is_stray {
            path.parent().map(Path::to_owned)
        } else {
            self.find_log_dir_of_cut(partition, path)?
        };
        let Some(log_dir) = log_dir else { return Ok(false) };
        if path.is_file() {
            return file::remove_if_exists(path);
        }

        // After a crash, the next start removes the rest.
        let renamed = log_dir.join(delete_name(partition));
        if !file::rename_if_exists(path, &renamed)? {
            return Ok(false);
        }
        file::remove_dir(&renamed)?;
        Ok(true)
    }

    fn find_log_dir_of_cut(
        &self,
        partition: &TopicPartition,
        path: &Path,
    ) -> io::Result<Option<PathBuf>> {
        let Some(folder) = self.usable_dir_of(partition) else { return Ok(None) };
        if !set_aside::list(&folder)?.iter().any(|cut| cut.path == path) {
            return Ok(None);
        }
        Ok(folder.parent().map(Path::to_owned))
    }
}

impl LogManager {
    /// Lists the `-stray` folders and the cuts.
    pub async fn list_set_aside(&self) -> Result<io::Result<Vec<KeptCopy>>, ShardGone> {
        let dirs = self.dirs.clone();
        run_blocking(move || dirs.list_set_aside()).await
    }

    /// Lists the partitions that have a folder.
    pub fn stored_partitions(&self) -> Vec<TopicPartition> {
        let folders = self.dirs.folders();
        let names = folders.iter().filter_map(|folder| folder.file_name()?.to_str());
        names.filter_map(set_aside::partition_of).collect()
    }

    /// Describes the folder of a partition that this broker does not serve. A folder without a topic id gets the id zero.
    pub async fn describe_unserved(
        &self,
        partition: &TopicPartition,
        kind: CopyKind,
    ) -> Result<io::Result<Option<KeptCopy>>, ShardGone> {
        let dirs = self.dirs.clone();
        let partition = partition.clone();
        run_blocking(move || {
            let Some(folder) = dirs.usable_dir_of(&partition) else { return Ok(None) };
            let stored_id = checkpoint::read_partition_metadata(&folder)?.unwrap_or_default();
            let id = stored_id.and_then(|id| id.parse().ok()).unwrap_or(Uuid::ZERO);
            describe_folder(&partition, kind, &folder, id).map(Some)
        })
        .await
    }

    /// Removes a `-stray` folder or a cut of this partition. Returns false if the path is neither.
    pub async fn remove_set_aside(
        &self,
        partition: &TopicPartition,
        path: PathBuf,
    ) -> Result<io::Result<bool>, ShardGone> {
        let dirs = self.dirs.clone();
        let partition = partition.clone();
        run_blocking(move || dirs.remove_set_aside(&partition, &path)).await
    }

    /// Notes in the folder of a partition that its records may be those of a deleted topic.
    pub async fn mark_adopted(
        &self,
        partition: &TopicPartition,
    ) -> Result<io::Result<()>, ShardGone> {
        let dirs = self.dirs.clone();
        let partition = partition.clone();
        run_blocking(move || {
            Log::mark_adopted(&dirs.usable_dir_of(&partition).ok_or(io::ErrorKind::NotFound)?)
        })
        .await
    }

    /// Replaces the topic id in the folder of a partition.
    pub async fn set_topic_id(
        &self,
        partition: &TopicPartition,
        topic_id: &str,
    ) -> Result<io::Result<()>, ShardGone> {
        let dirs = self.dirs.clone();
        let partition = partition.clone();
        let topic_id = topic_id.to_owned();
        run_blocking(move || {
            let folder = dirs.usable_dir_of(&partition).ok_or(io::ErrorKind::NotFound)?;
            checkpoint::write_partition_metadata(&folder, &topic_id)?;
            if let Some(loaded) = dirs.loaded().get_mut(&partition) {
                *loaded = Some(topic_id);
            }
            Ok(())
        })
        .await
    }
}
