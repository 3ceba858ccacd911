//! The syncs that clients wait for, in a queue for each log directory. `shard/disk/syncer.rs` has its thread.
//!
//! # Gathering
//!
//! A memory card wears with each write, so `log.flush.gather.ms` lets *unhurried* records wait for the next tick and share its sync.
//! The ticks are multiples of that interval in the time of day, so brokers with good clocks sync together.
//!
//! - Only a producer's connection can call an append unhurried (`handlers/records/pace.rs`).
//! - A queue that has been idle, or that has 32 KiB, does not wait. A hurried sync takes all waiting records along.
//! - A follower's fetch waits at the leader until just before the tick (`replication/parking.rs`). Hurried records release it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use indexmap::IndexMap;
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::{Condvar, Mutex};

use crate::log::{FlushJob, FlushTicket};

/// This many bytes are worth a sync of their own.
pub const MAX_GATHERED_BYTES: usize = 32 << 10;

/// A queue is idle after this many intervals without a sync. Steady traffic never leaves such a pause.
const IDLE_INTERVALS: u32 = 2;

/// A sync waits this long for the end of a burst whose shard has stalled.
pub(in crate::shard) const MAX_BURST_WAIT: Duration = Duration::from_millis(20);

/// Whether records may wait for the next tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    Hurried,
    Unhurried,
}

/// Returns the time from `wall_ms` until the next tick of an interval that is not zero.
pub fn until_tick(interval: Duration, wall_ms: i64) -> Duration {
    let interval_ms = interval.as_millis() as i64;
    Duration::from_millis((interval_ms - wall_ms.rem_euclid(interval_ms)) as u64)
}

/// Receives the result of a sync, on the thread that has run it.
pub(in crate::shard) type WhenSynced = Box<dyn FnOnce(FlushTicket, io::Result<()>) + Send>;

pub(in crate::shard) struct SyncTask {
    pub(in crate::shard) job: FlushJob,
    pub(in crate::shard) done: WhenSynced,
}

impl SyncTask {
    pub(in crate::shard) fn run(self) {
        (self.done)(self.job.ticket(), self.job.run());
    }
}

/// The work of one round of the queue's thread.
pub(in crate::shard) struct Round {
    pub(in crate::shard) tasks: Vec<SyncTask>,
    /// Records were deleted since the last round.
    pub(in crate::shard) has_deletion: bool,
}

#[derive(Default)]
struct Waiting {
    /// The newest tail of each leader's segment, by its token. It covers the earlier ones, so the queue has a bound.
    tails: IndexMap<u64, SyncTask>,
    /// The bytes of those tails.
    tail_bytes: u64,
    /// Each of these has a caller that waits for it, or is the only flush of its log.
    others: Vec<SyncTask>,
    has_deletion: bool,
    /// A tail waits only for the end of its burst.
    is_held: bool,
    due: Option<Instant>,
    /// The start of the last sync.
    taken_at: Option<Instant>,
    is_closed: bool,
}

impl Waiting {
    /// Returns whether the tasks are now due earlier than before.
    fn advance_due(&mut self, due: Instant) -> bool {
        let is_earlier = self.due.is_none_or(|former| due < former);
        if is_earlier {
            self.due = Some(due);
        }
        is_earlier
    }
}

pub(in crate::shard) struct SyncQueue {
    pub(in crate::shard) log_dir: PathBuf,
    /// `log.flush.gather.ms`, or its default for this disk.
    pub(in crate::shard) interval: Duration,
    waiting: Mutex<Waiting>,
    due_changed: Condvar,
}

impl SyncQueue {
    pub(in crate::shard) fn new(log_dir: &Path, interval: Duration) -> Self {
        Self {
            log_dir: log_dir.to_owned(),
            interval,
            waiting: Mutex::default(),
            due_changed: Condvar::new(),
        }
    }

    /// Whether an unhurried record would probably share its sync with others.
    pub(in crate::shard) fn is_gathering(&self) -> bool {
        let is_recent = |at: Instant| at.elapsed() < self.interval * IDLE_INTERVALS;
        self.waiting.lock().taken_at.is_some_and(is_recent)
    }

    /// Queues the sync of a leader. It replaces an earlier tail of the same segment, whose result is then not reported.
    pub(in crate::shard) fn submit(&self, task: SyncTask, urgency: Urgency) {
        self.submit_tail(task, urgency, Duration::ZERO);
    }

    /// As [`Self::submit`], but a tail waits for [`Self::release`].
    pub(super) fn submit_held(&self, task: SyncTask, urgency: Urgency) {
        self.submit_tail(task, urgency, MAX_BURST_WAIT);
    }

    /// Begins a round if a tail is held.
    pub(super) fn release(&self) {
        let is_held = self.waiting.lock().is_held;
        if is_held {
            self.wake();
        }
    }

    fn submit_tail(&self, task: SyncTask, urgency: Urgency, max_hold: Duration) {
        let now = Instant::now();
        let Some((token, bytes)) = task.job.tail_size() else {
            return self.submit_all([task], now);
        };

        let mut waiting = self.waiting.lock();
        let former = waiting.tails.insert(token, task);
        waiting.tail_bytes += bytes;
        waiting.tail_bytes -= former.and_then(|task| task.job.tail_size()).map_or(0, |size| size.1);

        let may_wait = urgency == Urgency::Unhurried
            && !self.interval.is_zero()
            && waiting.tail_bytes < MAX_GATHERED_BYTES as u64;
        let delay = if may_wait { until_tick(self.interval, now_ms()) } else { max_hold };
        waiting.is_held |= !may_wait && !max_hold.is_zero();
        let is_earlier = waiting.advance_due(now + delay);
        drop(waiting);
        if is_earlier {
            self.due_changed.notify_one();
        }
    }

    /// Queues syncs together, so that one write of the journal serves them. It begins no later than `due`.
    pub(in crate::shard) fn submit_all(
        &self,
        tasks: impl IntoIterator<Item = SyncTask>,
        due: Instant,
    ) {
        let mut waiting = self.waiting.lock();
        // Dropped tasks show their callers that the broker is stopping.
        if waiting.is_closed {
            return;
        }

        waiting.others.extend(tasks);
        let is_earlier = waiting.advance_due(due);
        drop(waiting);
        if is_earlier {
            self.due_changed.notify_one();
        }
    }

    /// Begins a round, even without a task.
    pub(in crate::shard) fn wake(&self) {
        self.submit_all([], Instant::now());
    }

    /// Waits until a round is due, and takes all that is queued. Returns `None` once the queue is closed.
    pub(in crate::shard) fn take_due(&self) -> Option<Round> {
        let mut waiting = self.waiting.lock();
        while !waiting.is_closed {
            let now = Instant::now();
            waiting = match waiting.due {
                None => self.due_changed.wait(waiting),
                Some(due) if now < due => self.due_changed.wait_timeout(waiting, due - now),
                Some(_) => {
                    let empty = Waiting { taken_at: Some(now), ..Waiting::default() };
                    let taken = std::mem::replace(&mut *waiting, empty);
                    let mut tasks = taken.others;
                    tasks.extend(taken.tails.into_values());
                    return Some(Round { tasks, has_deletion: taken.has_deletion });
                }
            };
        }
        None
    }

    /// Ends the thread, and drops the waiting tasks. The closing of a log syncs it.
    pub(in crate::shard) fn close(&self) {
        *self.waiting.lock() = Waiting { is_closed: true, ..Waiting::default() };
        self.due_changed.notify_one();
    }
}

/// The queues of all log directories. A simulated shard has none.
#[derive(Debug, Default)]
pub(in crate::shard) struct SyncQueues(pub(in crate::shard) Vec<Arc<SyncQueue>>);

impl SyncQueues {
    /// Returns the queue for the log in this folder.
    pub(in crate::shard) fn of(&self, folder: &Path) -> Option<&Arc<SyncQueue>> {
        match &self.0[..] {
            [only] => Some(only),
            all => all.iter().find(|queue| folder.parent() == Some(&queue.log_dir)),
        }
    }

    /// Tells the journal that this file or folder of its log directory is deleted.
    pub(in crate::shard) fn note_deletion(&self, path: &Path) {
        for queue in self.0.iter().filter(|queue| path.starts_with(&queue.log_dir)) {
            queue.waiting.lock().has_deletion = true;
            queue.wake();
        }
    }

    /// Returns the longest interval. It is zero if no log directory gathers.
    pub(in crate::shard) fn interval(&self) -> Duration {
        self.0.iter().map(|queue| queue.interval).max().unwrap_or_default()
    }
}

impl std::fmt::Debug for SyncQueue {
    fn fmt(&self, out: &mut std::fmt::Formatter) -> std::fmt::Result {
        self.log_dir.fmt(out)
    }
}
