//! The threads that wait for the disk, so that shards need not: one for write-back and the fsyncs of rolled segments, and
//! some for syncs that clients wait for.

use std::sync::{Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;

use broker_common::names::TopicPartition;

use super::command::Command;
use crate::log::{FlushJob, WriteBack};

/// Syncs that clients wait for, at a time: the system writes those of several files together.
const MAX_CONCURRENT_SYNCS: usize = 8;

pub(super) enum DiskTask {
    Flush(FlushTask),
    WriteBack(WriteBack),
}

pub(super) struct FlushTask {
    pub(super) partition: TopicPartition,
    pub(super) job: FlushJob,
    /// the shard to report to
    pub(super) shard: tokio::sync::mpsc::WeakSender<Command>,
    /// a client waits for it; it covers all that came before in its log
    pub(super) is_urgent: bool,
}

impl FlushTask {
    fn run(self) {
        let result = self.job.run();
        if let Some(shard) = self.shard.upgrade() {
            let done =
                Command::Flushed { partition: self.partition, ticket: self.job.ticket(), result };
            // A shard that has ended has flushed by itself.
            let _ = shard.blocking_send(done);
        }
    }
}

/// Starts the threads; they end when all senders are gone. `syncs_first`: clients may wait for them.
pub(super) fn start(
    syncs_first: bool,
) -> std::io::Result<(mpsc::Sender<DiskTask>, JoinHandle<()>)> {
    let (tasks, inbox) = mpsc::channel();
    let helpers = if syncs_first { MAX_CONCURRENT_SYNCS } else { 0 };
    let thread = std::thread::Builder::new()
        .name("log-flush".into())
        .spawn(move || run_flusher(inbox, helpers))?;
    Ok((tasks, thread))
}

fn run_flusher(inbox: mpsc::Receiver<DiskTask>, helpers: usize) {
    let (urgent, waiting) = mpsc::channel::<FlushTask>();
    let waiting = Mutex::new(waiting);
    let next = || {
        let waiting = waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.recv()
    };
    std::thread::scope(|scope| {
        for _ in 0..helpers {
            scope.spawn(|| {
                while let Ok(task) = next() {
                    task.run();
                }
            });
        }

        for task in inbox {
            match task {
                DiskTask::Flush(task) if task.is_urgent && helpers > 0 => drop(urgent.send(task)),
                DiskTask::Flush(task) => task.run(),
                DiskTask::WriteBack(range) => range.start(),
            }
        }
        drop(urgent);
    });
}
