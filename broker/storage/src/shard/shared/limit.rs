//! The rules of `log.dir.limit`, and the count of appended bytes that wakes its thread.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{JoinHandle, Thread};

use arc_swap::ArcSwap;
use broker_common::config::DiskLimit;
use proto_runtime::sync::Mutex;

use super::placement::Dirs;

/// The limit's state that all shards share.
#[derive(Debug, Default)]
pub(in crate::shard) struct Limiter {
    pub(in crate::shard) rules: ArcSwap<DiskLimit>,
    /// the log directories, and `log.dir.min.free.bytes`
    disks: OnceLock<(Weak<Dirs>, Option<u64>)>,
    pub(in crate::shard) thread: OnceLock<Thread>,
    /// the thread ends when this is taken
    running: Mutex<Option<JoinHandle<()>>>,
    /// bytes since the last pass
    pub(in crate::shard) appended: AtomicU64,
    /// bytes that cause the next pass
    pub(in crate::shard) pass_bytes: AtomicU64,
}

impl Limiter {
    pub(in crate::shard) fn attach(&self, dirs: &Arc<Dirs>, min_free: Option<u64>) {
        let _ = self.disks.set((Arc::downgrade(dirs), min_free));
    }

    pub(in crate::shard) fn disks(&self) -> Option<(Arc<Dirs>, Option<u64>)> {
        let (dirs, min_free) = self.disks.get()?;
        Some((dirs.upgrade()?, *min_free))
    }

    pub(in crate::shard) fn running(
        &self,
    ) -> proto_runtime::sync::MutexGuard<'_, Option<JoinHandle<()>>> {
        self.running.lock()
    }

    pub(in crate::shard) fn count_append(&self, bytes: usize) {
        let Some(thread) = self.thread.get() else { return };
        let appended = self.appended.fetch_add(bytes as u64, Ordering::AcqRel) + bytes as u64;
        if appended >= self.pass_bytes.load(Ordering::Acquire) {
            thread.unpark();
        }
    }

    /// Waits for the end of the thread.
    pub(in crate::shard) fn close(&self) {
        let Some(running) = self.running().take() else { return };
        running.thread().unpark();
        let _ = running.join();
    }
}
