//! The log directories that are full. `shard/disk/space.rs` watches their free space.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use broker_common::ids::BrokerId;
use proto_runtime::process::disk_space::Shortage;

use crate::log::LogError;

/// The directories that are full.
#[derive(Debug, Default)]
pub(in crate::shard) struct FullDirs {
    /// none: a full disk is one that has failed, as for Java
    broker: OnceLock<BrokerId>,
    pub(in crate::shard) dirs: ArcSwap<BTreeMap<PathBuf, Shortage>>,
    /// rises whenever a replica may have lost or regained its room
    generation: AtomicU64,
}

impl FullDirs {
    /// Disks of this broker may be full from now on.
    pub(in crate::shard) fn enable(&self, broker: BrokerId) {
        let _ = self.broker.set(broker);
    }

    /// Returns this broker's id, or `None` if a full disk counts as a failed disk.
    pub(in crate::shard) fn broker(&self) -> Option<BrokerId> {
        self.broker.get().copied()
    }

    pub(in crate::shard) fn is_empty(&self) -> bool {
        self.dirs.load().is_empty()
    }

    pub(in crate::shard) fn shortage(&self, dir: &Path) -> Option<Shortage> {
        self.dirs.load().get(dir).copied()
    }

    pub(in crate::shard) fn contains(&self, dir: &Path) -> bool {
        self.shortage(dir).is_some()
    }

    /// Whether the folder of a log is in a full directory.
    pub(in crate::shard) fn contains_log(&self, log: &Path) -> bool {
        !self.is_empty() && log.parent().is_some_and(|dir| self.contains(dir))
    }

    pub(in crate::shard) fn error(&self) -> LogError {
        let broker = self.broker().unwrap_or(BrokerId::NONE);
        LogError::DiskFull { broker }
    }

    pub(in crate::shard) fn set(&self, dirs: BTreeMap<PathBuf, Shortage>) {
        self.dirs.store(Arc::new(dirs));
    }

    pub(in crate::shard) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Has the fetchers check the room of their replicas.
    pub(in crate::shard) fn next_generation(&self) {
        self.generation.fetch_add(1, Ordering::Release);
    }
}
