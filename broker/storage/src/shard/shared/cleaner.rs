//! The queue and the throttle that the threads of the cleaner share.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker_common::names::TopicPartition;
use proto_runtime::sync::{Condvar, Mutex, MutexGuard};

use super::settings::CleanerSettings;
use crate::log::{CleanError, Stats};

/// A partition that the cleaner skips until its repair or the next start.
#[derive(Debug)]
pub(in crate::shard) struct Uncleanable {
    pub(in crate::shard) dir: PathBuf,
    pub(in crate::shard) bytes: u64,
}

#[derive(Debug, Default)]
pub(in crate::shard) struct State {
    pub(in crate::shard) settings: CleanerSettings,
    pub(in crate::shard) is_stopping: bool,
    pub(in crate::shard) handles: Vec<JoinHandle<()>>,
    /// by their numbers
    pub(in crate::shard) running: BTreeSet<usize>,
    /// what is to be compacted, the dirtiest at the end
    pub(in crate::shard) queue: Vec<TopicPartition>,
    /// what a thread has
    pub(in crate::shard) busy: BTreeSet<TopicPartition>,
    pub(in crate::shard) uncleanable: BTreeMap<TopicPartition, Uncleanable>,
    pub(in crate::shard) last: BTreeMap<usize, (Stats, Duration)>,
    pub(in crate::shard) max_dirty_ratio: f64,
    pub(in crate::shard) max_delay_ms: i64,
    /// The size of the tombstones and markers in all logs.
    pub(in crate::shard) deletion_bytes: u64,
    pub(in crate::shard) last_run: Option<Instant>,
    pub(in crate::shard) io_bytes: u64,
    /// until then the bytes that were read and written use up what is allowed
    pub(in crate::shard) throttled_until: Option<Instant>,
}

/// State that all cleaner threads share.
#[derive(Debug, Default)]
pub(in crate::shard) struct Cleaner {
    pub(in crate::shard) state: Mutex<State>,
    /// other settings, or the end
    pub(in crate::shard) changed: Condvar,
}

impl Cleaner {
    pub(in crate::shard) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Lets a log be compacted again after a repair.
    pub(in crate::shard) fn retry(&self, partition: &TopicPartition) {
        self.lock().uncleanable.remove(partition);
    }

    pub(in crate::shard) fn has_failed(&self, partition: &TopicPartition) -> bool {
        self.lock().uncleanable.contains_key(partition)
    }

    /// Whether this thread should continue.
    pub(in crate::shard) fn should_run(state: &State, thread: usize) -> bool {
        !state.is_stopping && thread < state.settings.threads
    }

    /// Waits for `time`, or until something changes.
    pub(in crate::shard) fn pause(&self, state: MutexGuard<'_, State>, time: Duration) {
        drop(self.changed.wait_timeout(state, time));
    }

    /// Counts what was read or written, and waits where that is more than is allowed.
    pub(in crate::shard) fn throttle_io(
        &self,
        thread: usize,
        bytes: usize,
    ) -> Result<(), CleanError> {
        let mut state = self.lock();
        if !Self::should_run(&state, thread) {
            return Err(CleanError::GivenUp);
        }

        state.io_bytes += bytes as u64;
        let rate = state.settings.bytes_per_second.max(1.0);
        let Ok(takes) = Duration::try_from_secs_f64(bytes as f64 / rate) else {
            return Ok(());
        };

        let now = Instant::now();
        let until = state.throttled_until.map_or(now, |until| until.max(now)) + takes;
        state.throttled_until = Some(until);
        let wait = until - now;
        if wait > Duration::from_millis(1) {
            self.pause(state, wait);
        }
        Ok(())
    }

    /// Ends all threads, and waits for that.
    pub(in crate::shard) fn close(&self) {
        let handles = {
            let mut state = self.lock();
            state.is_stopping = true;
            std::mem::take(&mut state.handles)
        };
        self.changed.notify_all();
        for handle in handles {
            let _ = handle.join();
        }
    }
}
