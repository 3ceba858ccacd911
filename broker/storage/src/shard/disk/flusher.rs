//! The thread for write-back and for the flushes that no client waits for, such as those of rolled segments.
//!
//! The fsync of a full segment commits the file system's journal, and appends wait for that. So the flusher starts write-back for
//! each complete 8 MB, which keeps that fsync short. It yields after each 256 KB, because one call for 8 MB keeps a core for a
//! millisecond.

use std::sync::mpsc;
use std::thread::JoinHandle;

use crate::shard::serve::command::DiskTask;

/// Starts the thread. It ends when all senders are gone.
pub(in crate::shard) fn start() -> std::io::Result<(mpsc::Sender<DiskTask>, JoinHandle<()>)> {
    let (tasks, inbox) = mpsc::channel();
    let thread =
        std::thread::Builder::new().name("log-flush".into()).spawn(move || run_flusher(inbox))?;
    Ok((tasks, thread))
}

fn run_flusher(inbox: mpsc::Receiver<DiskTask>) {
    for task in inbox {
        match task {
            DiskTask::Flush(task) => task.into_sync_task().run(),
            DiskTask::WriteBack(range) => range.start(),
        }
    }
}
