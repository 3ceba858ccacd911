//! The thread of each log directory that runs the syncs that clients wait for. So a disk that hangs delays no other one.
//!
//! It writes the journal itself. Flushes of whole logs and the journal's checkpoints take longer, and get threads for their time.

use std::collections::VecDeque;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle, Scope};
use std::time::Duration;

use nix::sys::stat::{major, minor};
use proto_runtime::sync::Mutex;

use crate::log::{Checkpoint, Journal};
use crate::shard::shared::events::Event;
use crate::shard::shared::settings::LogManagerSettings;
use crate::shard::shared::sync_queue::{Round, SyncQueue, SyncQueues};

/// The default of `log.flush.gather.ms` on a memory card. 50 sensors then wear it less than they do without any sync on Apache's broker.
const CARD_GATHER_INTERVAL: Duration = Duration::from_millis(200);

/// A start after a crash reads the whole journal. A memory card needs half a second for this size.
const CARD_JOURNAL_BYTES: u64 = 16 << 20;
/// Each checkpoint syncs all busy segments. With a larger journal, each of those syncs writes more.
const DISK_JOURNAL_BYTES: u64 = 64 << 20;

/// The threads for the slow work of one log directory. The system writes several files together.
const MAX_HELPERS: usize = 8;

/// The running threads. A drop ends them.
pub(in crate::shard) struct Syncers(Vec<(Arc<SyncQueue>, JoinHandle<bool>)>);

impl Syncers {
    pub(in crate::shard) fn start<'a>(
        log_dirs: impl Iterator<Item = &'a Path>,
        settings: &LogManagerSettings,
        events: &mpsc::Sender<Event>,
    ) -> io::Result<Self> {
        let mut syncers = Self(Vec::new());
        for log_dir in log_dirs {
            let queue = Arc::new(SyncQueue::new(log_dir, choose_interval(log_dir, settings)));
            let own_queue = queue.clone();
            let events = events.clone();
            let thread = thread::Builder::new().name("log-sync".into());
            syncers.0.push((queue, thread.spawn(move || run_syncer(&own_queue, &events))?));
        }
        Ok(syncers)
    }

    pub(in crate::shard) fn queues(&self) -> SyncQueues {
        SyncQueues(self.0.iter().map(|(queue, _)| queue.clone()).collect())
    }

    /// Ends the threads, and waits for the syncs that are running. Returns the log directories in which one has failed.
    pub(in crate::shard) fn close(&mut self) -> Vec<PathBuf> {
        let mut failed = Vec::new();
        for (queue, thread) in self.0.drain(..) {
            queue.close();
            if !thread.join().unwrap_or(false) {
                failed.push(queue.log_dir.clone());
            }
        }
        failed
    }
}

impl Drop for Syncers {
    fn drop(&mut self) {
        self.0.iter().for_each(|(queue, _)| queue.close());
    }
}

fn choose_interval(log_dir: &Path, settings: &LogManagerSettings) -> Duration {
    if !settings.syncs_first {
        return Duration::ZERO;
    }
    if let Some(interval) = settings.gather_interval {
        return interval;
    }

    if !is_on_memory_card(log_dir) {
        return Duration::ZERO;
    }
    tracing::info!(
        "{} is on a memory card, so unhurried records wait up to {} ms to share a sync (log.flush.gather.ms)",
        log_dir.display(),
        CARD_GATHER_INTERVAL.as_millis()
    );
    CARD_GATHER_INTERVAL
}

fn is_on_memory_card(log_dir: &Path) -> bool {
    log_dir.metadata().is_ok_and(|metadata| is_memory_card(Path::new("/sys"), metadata.dev()))
}

/// Whether Linux drives this block device as an SD card or an eMMC.
fn is_memory_card(sysfs: &Path, device: u64) -> bool {
    let link = sysfs.join(format!("dev/block/{}:{}", major(device), minor(device)));
    let is_card = |name: &std::ffi::OsStr| name.as_encoded_bytes().starts_with(b"mmcblk");
    link.read_link().is_ok_and(|folder| folder.file_name().is_some_and(is_card))
}

/// Serves the queue until it is closed. Returns whether all syncs of the journal have succeeded.
fn run_syncer(queue: &Arc<SyncQueue>, events: &mpsc::Sender<Event>) -> bool {
    let is_card = !queue.interval.is_zero() || is_on_memory_card(&queue.log_dir);
    let max_bytes = if is_card { CARD_JOURNAL_BYTES } else { DISK_JOURNAL_BYTES };
    let mut journal = Journal::new(&queue.log_dir, max_bytes);
    let helpers = Helpers::default();
    thread::scope(|scope| {
        while let Some(Round { tasks, has_deletion }) = queue.take_due() {
            let mut tails = Vec::with_capacity(tasks.len());
            let mut waiters = Vec::with_capacity(tasks.len());
            for task in tasks {
                if task.job.tail_size().is_some() {
                    tails.push(task.job);
                    waiters.push(Some(task.done));
                } else {
                    helpers.run(scope, Box::new(move || task.run()));
                }
            }

            journal.sync(&tails, &mut |index, result| {
                if let Some(done) = waiters[index].take() {
                    done(tails[index].ticket(), result);
                }
            });

            if has_deletion {
                journal.drain();
            }
            if let Err(error) = journal.remove_if_drained() {
                tracing::warn!("The journal keeps copies of deleted records for now: {error}");
            }
            if let Some(checkpoint) = journal.begin_checkpoint() {
                let queue = queue.clone();
                let events = events.clone();
                helpers.run(scope, Box::new(move || run_checkpoint(&checkpoint, &queue, &events)));
            }
        }
    });
    journal.is_sound()
}

/// A later sync of the same file may succeed although its pages are lost. So a failure stops the directory, which keeps its journal.
fn run_checkpoint(checkpoint: &Checkpoint, queue: &SyncQueue, events: &mpsc::Sender<Event>) {
    if let Err(error) = checkpoint.run() {
        tracing::error!("The logs in {} cannot be synced: {error}", queue.log_dir.display());
        let _ = events.send(Event::DirFailed(queue.log_dir.clone()));
    }
    queue.wake();
}

type SlowWork = Box<dyn FnOnce() + Send>;

/// Threads that exist only while they have work.
#[derive(Default)]
struct Helpers(Mutex<HelperState>);

#[derive(Default)]
struct HelperState {
    waiting: VecDeque<SlowWork>,
    threads: usize,
}

impl Helpers {
    fn run<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>, work: SlowWork) {
        let mut state = self.0.lock();
        state.waiting.push_back(work);
        if state.threads == MAX_HELPERS {
            return;
        }
        state.threads += 1;
        drop(state);

        // Under a low limit of threads, the caller does the work.
        let helper = thread::Builder::new().name("log-sync".into());
        if helper.spawn_scoped(scope, || self.work()).is_err() {
            self.work();
        }
    }

    fn work(&self) {
        while let Some(work) = self.take_next() {
            work();
        }
    }

    /// Returns the next work, or else counts the caller's thread as ended.
    fn take_next(&self) -> Option<SlowWork> {
        let mut state = self.0.lock();
        let next = state.waiting.pop_front();
        state.threads -= usize::from(next.is_none());
        next
    }
}

#[cfg(test)]
mod tests {
    use nix::sys::stat::makedev;

    use super::*;

    #[test]
    fn only_a_device_of_the_mmc_driver_is_a_memory_card() {
        let sysfs = tempfile::tempdir().unwrap();
        let links = sysfs.path().join("dev/block");
        crate::log::file::create_dir(&links).unwrap();
        let card = "../../devices/platform/emmc2bus/mmc_host/mmc0/block/mmcblk0/mmcblk0p2";
        std::os::unix::fs::symlink(card, links.join("179:2")).unwrap();
        std::os::unix::fs::symlink("../../devices/usb2/block/sda/sda1", links.join("8:1")).unwrap();

        let found = [(179, 2), (8, 1), (0, 40)]
            .map(|(major, minor)| is_memory_card(sysfs.path(), makedev(major, minor)));
        assert_eq!(found, [true, false, false]);
    }
}
