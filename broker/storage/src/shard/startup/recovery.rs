//! The threads that recover the logs for which a start does not wait (`shard/shared/recovery.rs`).

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use proto_runtime::sync::Mutex;

use super::load::{Job, describe, load_one};
use crate::log::LogConfig;
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::recovery::megabytes;
use crate::shard::upkeep::control::fail_dir;

/// The logs of one directory whose recovery has not begun.
type Queue = Arc<Mutex<VecDeque<(Job, LogConfig)>>>;

/// Recovers these logs, with `threads` threads for each directory.
pub(in crate::shard) fn recover(
    jobs: Vec<(Job, LogConfig)>,
    dirs: &Arc<Dirs>,
    shards: &Shards,
    threads: usize,
) -> io::Result<()> {
    let recovery = shards.recovery();
    let mut by_dir: BTreeMap<PathBuf, VecDeque<(Job, LogConfig)>> = BTreeMap::new();
    for (job, config) in jobs {
        recovery.add(job.read_checkpointed()?, job.to_check);
        let queue = by_dir.entry(job.log_dir().to_owned()).or_default();
        queue.push_back((job, config));
    }

    if by_dir.is_empty() {
        return Ok(());
    }

    {
        let state = recovery.lock();
        tracing::warn!(
            "{} partitions with {} MB to be checked are recovered while the others are served: clients wait for them \
             (NOT_LEADER_OR_FOLLOWER)",
            state.logs.len(),
            megabytes(state.logs.values())
        );
    }

    for queue in by_dir.into_values() {
        let count = threads.clamp(1, queue.len());
        let queue: Queue = Arc::new(Mutex::new(queue));
        for _ in 0..count {
            let queue = queue.clone();
            let dirs = dirs.clone();
            let shards = shards.clone();
            let thread = std::thread::Builder::new().name("log-recovery".into());
            let handle = thread.spawn(move || run_queue(&queue, &dirs, &shards))?;
            recovery.lock().threads.push(handle);
        }
    }
    Ok(())
}

fn run_queue(queue: &Queue, dirs: &Dirs, shards: &Shards) {
    let next = || {
        let mut queue = queue.lock();
        queue.pop_front()
    };
    while let Some((job, config)) = next() {
        let recovery = shards.recovery();
        if recovery.begin(&job.partition) && recover_one(&job, config, dirs, shards) {
            recovery.remove(&job.partition);
        }
    }
}

/// Recovers one log. Returns false if the broker's stop has interrupted that, so that the log stays in the checkpoints.
fn recover_one(job: &Job, config: LogConfig, dirs: &Dirs, shards: &Shards) -> bool {
    let recovery = shards.recovery();
    let log_dir = job.log_dir();
    if dirs.has_failed(log_dir) {
        return true;
    }

    let began = Instant::now();
    let observer = |bytes| recovery.record_progress(&job.partition, bytes);
    match load_one(job, dirs, shards, config, &observer) {
        Ok(description) => {
            let took = began.elapsed().as_millis();
            tracing::info!("Completed load of {description} in {took}ms");
            if dirs.has_failed(log_dir) {
                let shard = &shards.senders()[shards.shard_index(&job.partition)];
                let _ = shard.blocking_send(Command::FailDir(log_dir.to_owned()));
            }
        }
        Err(_) if recovery.is_stopping() => return false,
        // The recovery was cancelled, because the partition is being deleted.
        Err(_) if !recovery.record_progress(&job.partition, 0) => {}
        Err(error) => {
            tracing::error!("Error while loading log dir {}", describe(job, &error).0);
            fail_dir(log_dir, dirs, shards);
        }
    }
    true
}
