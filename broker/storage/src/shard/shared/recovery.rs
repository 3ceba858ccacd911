//! Logs that a start does not wait for, since much of them is to be checked after a crash. Threads of their own recover
//! them, the smallest first, and hand each to its shard. Until then this broker does not know the partition: clients get
//! NOT_LEADER_OR_FOLLOWER, and retry. In Java's `LogManager.loadLogs` all partitions wait for the last log.
//!
//! What the checkpoints have of such a log stays in them, and its directory is not marked as closed cleanly.
//!
//! A role for such a log is accepted and postponed, because Java's controllers do not elect again where a replica was refused. If
//! another replica in sync lives, the broker leaves the ISR before it registers. Otherwise the registration waits for a
//! replicated log in the ISR, whose end may be damaged.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::requests::LogCheckpoint;

/// Between two lines that say what is left.
const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The logs that are not ready yet.
#[derive(Debug)]
pub struct Recovery {
    state: Mutex<State>,
    /// how many they are; changes when the shard has one, or it is gone
    left: watch::Sender<usize>,
}

#[derive(Debug)]
pub(in crate::shard) struct State {
    pub(in crate::shard) logs: BTreeMap<TopicPartition, PendingLog>,
    pub(in crate::shard) threads: Vec<JoinHandle<()>>,
    logged_at: Instant,
    is_stopping: bool,
}

#[derive(Debug)]
pub(in crate::shard) struct PendingLog {
    /// what the checkpoints have of it
    known: LogCheckpoint,
    pub(in crate::shard) to_check: u64,
    /// a recovery thread reads the log and writes to its folder
    is_begun: bool,
    /// its partition is being deleted
    is_unwanted: bool,
}

impl Default for Recovery {
    fn default() -> Self {
        let state = State {
            logs: BTreeMap::new(),
            threads: Vec::new(),
            logged_at: Instant::now(),
            is_stopping: false,
        };
        Self { state: Mutex::new(state), left: watch::Sender::new(0) }
    }
}

impl Recovery {
    pub(in crate::shard) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Whether this partition's log is not ready.
    pub fn is_pending(&self, partition: &TopicPartition) -> bool {
        self.lock().logs.contains_key(partition)
    }

    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.lock().logs.keys().cloned().collect()
    }

    /// Watches the number of logs that are not recovered yet.
    pub fn watch_remaining(&self) -> watch::Receiver<usize> {
        self.left.subscribe()
    }

    /// Number of unrecovered logs in each log directory that has some.
    pub fn remaining_by_dir(&self) -> BTreeMap<PathBuf, usize> {
        let mut left = BTreeMap::new();
        for log in self.lock().logs.values() {
            let dir = log.known.dir.parent().unwrap_or(&log.known.dir);
            *left.entry(dir.to_owned()).or_default() += 1;
        }
        left
    }

    /// Returns when this partition's log is ready, or gone.
    pub async fn wait_for(&self, partition: &TopicPartition) {
        let _ = self.watch_remaining().wait_for(|_| !self.is_pending(partition)).await;
    }

    /// Returns when no log is left.
    pub async fn finish(&self) {
        let _ = self.watch_remaining().wait_for(|left| *left == 0).await;
    }

    /// For the checkpoints.
    pub(in crate::shard) fn checkpoints(&self) -> Vec<LogCheckpoint> {
        let state = self.lock();
        state.logs.values().map(|log| log.known.clone()).collect()
    }

    pub(in crate::shard) fn add(&self, known: LogCheckpoint, to_check: u64) {
        let log = PendingLog { known, to_check, is_begun: false, is_unwanted: false };
        let partition = log.known.partition.clone();
        self.lock().logs.insert(partition, log);
        self.left.send_modify(|left| *left += 1);
    }

    /// Whether this log is to be recovered. If so, only the caller may touch its folder until it is [`Self::remove`]d.
    pub(in crate::shard) fn begin(&self, partition: &TopicPartition) -> bool {
        let mut state = self.lock();
        if state.is_stopping {
            return false;
        }
        let log = state.logs.get_mut(partition);
        log.is_some_and(|log| {
            log.is_begun = !log.is_unwanted;
            log.is_begun
        })
    }

    /// Counts `bytes` more of a log as checked. Returns whether its recovery should continue.
    pub(in crate::shard) fn record_progress(&self, partition: &TopicPartition, bytes: u64) -> bool {
        let mut state = self.lock();
        let Some(log) = state.logs.get_mut(partition) else {
            return false;
        };

        log.to_check = log.to_check.saturating_sub(bytes);
        let goes_on = !log.is_unwanted;
        if state.logged_at.elapsed() >= PROGRESS_LOG_INTERVAL {
            state.logged_at = Instant::now();
            tracing::info!(
                "Recovering logs: {} partitions with {} MB to be checked are left, the others are served",
                state.logs.len(),
                megabytes(state.logs.values())
            );
        }
        goes_on && !state.is_stopping
    }

    /// Forgets a log whose recovery has finished, has failed or was cancelled.
    pub(in crate::shard) fn remove(&self, partition: &TopicPartition) {
        if self.lock().logs.remove(partition).is_some() {
            // without the lock, which the notified tasks may take
            self.left.send_modify(|left| *left -= 1);
        }
    }

    pub(in crate::shard) fn is_stopping(&self) -> bool {
        self.lock().is_stopping
    }

    /// Cancels the recovery of a partition that is to be deleted. Returns when no thread touches its folder any longer.
    pub(in crate::shard) async fn cancel(&self, partition: &TopicPartition) {
        let unwanted = self.lock().logs.get_mut(partition).map(|log| {
            log.is_unwanted = true;
            log.is_begun
        });
        let Some(is_begun) = unwanted else { return };
        if is_begun { self.wait_for(partition).await } else { self.remove(partition) }
    }

    /// Ends all threads. What is not ready is recovered by the next start.
    pub(in crate::shard) fn close(&self) {
        let threads = {
            let mut state = self.lock();
            state.is_stopping = true;
            std::mem::take(&mut state.threads)
        };
        for thread in threads {
            let _ = thread.join();
        }
    }
}

pub(in crate::shard) fn megabytes<'a>(logs: impl Iterator<Item = &'a PendingLog>) -> u64 {
    logs.map(|log| log.to_check).sum::<u64>() >> 20
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Offsets;

    fn add(recovery: &Recovery, partition: i32) -> TopicPartition {
        let partition = TopicPartition::new("t", partition);
        let known = LogCheckpoint {
            partition: partition.clone(),
            dir: format!("/logs/{partition}").into(),
            offsets: Offsets::default(),
            first_segment: 0,
            cleaned_to: None,
            sole_isr_epoch: None,
            size: 0,
            bytes_to_recover: 0,
            is_assigned: false,
            sound: false,
        };
        recovery.add(known, 1 << 20);
        partition
    }

    #[tokio::test]
    async fn deletion_waits_for_a_running_recovery() {
        let recovery = Recovery::default();
        let [begun, queued] = [0, 1].map(|partition| add(&recovery, partition));
        assert!(recovery.begin(&begun) && recovery.record_progress(&begun, 1000));
        recovery.cancel(&queued).await;
        assert!(!recovery.is_pending(&queued) && !recovery.begin(&queued));
        let mut deletion = Box::pin(recovery.cancel(&begun));
        let polled = std::future::poll_fn(|cx| std::task::Poll::Ready(deletion.as_mut().poll(cx)));
        assert!(polled.await.is_pending());
        assert!(!recovery.record_progress(&begun, 1000), "it is to end");
        recovery.remove(&begun);
        deletion.await;
        recovery.finish().await;
    }

    #[test]
    fn interrupted_recovery_keeps_checkpoints() {
        let recovery = Recovery::default();
        let [begun, queued] = [0, 1].map(|partition| add(&recovery, partition));
        assert!(recovery.begin(&begun));
        recovery.close();
        assert!(!recovery.record_progress(&begun, 0) && !recovery.begin(&queued));
        assert_eq!(recovery.checkpoints().len(), 2);
        let left = BTreeMap::from([(PathBuf::from("/logs"), 2)]);
        assert_eq!(recovery.remaining_by_dir(), left);
    }
}
