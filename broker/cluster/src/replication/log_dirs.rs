//! Requests of operators about log directories: what lies where, and moves from one to another.
//! Mirrors ReplicaManager.describeLogDirs and alterReplicaLogDirs.

use std::path::PathBuf;

use broker_common::names::TopicPartition;
use broker_storage::shard::{LogDir, MoveRefused};

use super::replica_manager::ReplicaManager;

impl ReplicaManager {
    /// The log directories, and whether each has failed.
    pub async fn log_dirs(&self) -> Vec<(PathBuf, bool)> {
        let logs = self.logs().await;
        let Some(logs) = logs.as_ref() else {
            return Vec::new();
        };
        let failed = logs.watch_failed_dirs().borrow().clone();
        let dirs = logs.paths().into_iter();
        dirs.map(|dir| {
            let gone = failed.contains(&dir);
            (dir, gone)
        })
        .collect()
    }

    /// Bytes of the volume of each log directory that has not failed: all of them, and those that are free.
    pub async fn log_dir_space(&self) -> Vec<(PathBuf, (u64, u64))> {
        let dirs = self.log_dirs().await;
        // a stalled disk must not block other tasks
        let looked = tokio::task::spawn_blocking(move || {
            let sound = dirs.into_iter().filter(|(_, has_failed)| !has_failed);
            let spaces = sound.filter_map(|(dir, _)| {
                let space = broker_storage::log::file::volume_space(&dir).ok()?;
                Some((dir, space))
            });
            spaces.collect()
        });
        looked.await.unwrap_or_default()
    }

    /// Describes all log directories with all their partitions.
    pub async fn describe_log_dirs(&self) -> Vec<LogDir> {
        match self.logs().await.as_ref() {
            Some(logs) => logs.describe().await.unwrap_or_default(),
            None => Vec::new(),
        }
    }

    /// Moves a replica to another log directory of this broker, while it serves. `exists`: the cluster has such a
    /// partition.
    pub async fn move_log(
        &self,
        partition: &TopicPartition,
        dir: &str,
        exists: bool,
    ) -> Result<(), MoveRefused> {
        let logs = self.logs().await;
        let logs = logs.as_ref().ok_or(MoveRefused::Failed)?;
        logs.move_to(partition, dir, exists).await
    }

    /// To be called before moves are acknowledged.
    pub async fn sync_moves(&self) {
        if let Some(logs) = self.logs().await.as_ref() {
            logs.sync_moves().await;
        }
    }
}
