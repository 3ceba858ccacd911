//! The threads that wait for the disk, so that shards need not: one for write-back and the fsyncs of rolled segments, and
//! some for syncs that clients wait for.
//!
//! The fsync of a full segment commits the file system's journal, and appends wait for that. So the flusher starts write-back for
//! each complete 8 MB, which keeps that fsync short. It yields after each 256 KB, because one call for 8 MB keeps a core for a
//! millisecond.

use std::sync::mpsc;
use std::thread::JoinHandle;

use proto_runtime::sync::Mutex;

use crate::shard::serve::command::{Command, DiskTask, FlushTask};

/// Syncs that clients wait for, at a time: the system writes those of several files together.
const MAX_CONCURRENT_SYNCS: usize = 8;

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

/// Starts the threads; they end when all senders are gone.
pub(in crate::shard) fn start() -> std::io::Result<(mpsc::Sender<DiskTask>, JoinHandle<()>)> {
    let (tasks, inbox) = mpsc::channel();
    let thread =
        std::thread::Builder::new().name("log-flush".into()).spawn(move || run_flusher(inbox))?;
    Ok((tasks, thread))
}

fn run_flusher(inbox: mpsc::Receiver<DiskTask>) {
    let (urgent, waiting) = mpsc::channel::<FlushTask>();
    let waiting = Mutex::new(waiting);
    let next = || {
        let waiting = waiting.lock();
        waiting.recv()
    };
    let run_urgent = || {
        while let Ok(task) = next() {
            task.run();
        }
    };

    std::thread::scope(|scope| {
        let mut threads = 0;
        for task in inbox {
            // Most brokers never need these threads.
            let is_urgent = matches!(&task, DiskTask::Flush(task) if task.is_urgent);
            if is_urgent && threads < MAX_CONCURRENT_SYNCS {
                let started = std::thread::Builder::new().spawn_scoped(scope, run_urgent);
                threads += usize::from(started.is_ok());
            }

            match task {
                DiskTask::Flush(task) if is_urgent && threads > 0 => drop(urgent.send(task)),
                DiskTask::Flush(task) => task.run(),
                DiskTask::WriteBack(range) => range.start(),
            }
        }
        drop(urgent);
    });
}
