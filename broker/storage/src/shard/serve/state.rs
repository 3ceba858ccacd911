//! The state of a shard: its partitions, the requests that wait for them, and the end of each operation on them.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak, mpsc as std_mpsc};
use std::task::Waker;

use broker_common::names::TopicPartition;
use hashbrown::HashMap;
use proto_runtime::metrics::Latency;
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::Mutex;
use tokio::sync::mpsc;

use super::append::StagedAppends;
use super::command::{Command, DiskTask};
use super::commit_wait::{FinishedAppend, WaitingAppends};
use super::flushes::{FlushTask, WeakShard, queue_due_sync};
use crate::log::{Log, LogError, NotCached};
use crate::shard::partition::Partition;
use crate::shard::shared::burst::Burst;
use crate::shard::shared::context::ShardContext;
use crate::shard::shared::events::{Event, STEP_BYTES};
use crate::shard::shared::requests::{Tries, not_here_error};
use crate::shard::shared::subscription::StandingRead;
use crate::threads::ThreadSlot;

/// A larger decompression buffer is given back after use.
const SCRATCH_KEPT: usize = 1 << 20;

/// Bytes that the reads of one command check, apart from each partition's first batch. The shard's other commands wait meanwhile.
pub(in crate::shard) const MAX_CHECKED_BYTES: usize = 8 << 20;

pub(in crate::shard) struct Worker {
    /// A partition is large, and up to half of a table's places are empty.
    pub(in crate::shard) partitions: HashMap<TopicPartition, Box<Partition>>,
    pub(in crate::shard) waiting_appends: WaitingAppends,
    /// partitions with changes that waiting requests have not seen yet
    pub(in crate::shard) to_wake: Vec<TopicPartition>,
    /// a buffer for the standing reads of one of them
    pub(in crate::shard) concerned_reads: Vec<StandingRead>,
    pub(in crate::shard) finished_appends: Vec<FinishedAppend>,
    /// fetches that can be answered
    pub(in crate::shard) ready_fetches: Vec<Waker>,
    /// a simulator has no threads that read for the shard
    pub(in crate::shard) first_try: Tries,
    pub(in crate::shard) scratch: Vec<u8>,
    pub(in crate::shard) unwritten: StagedAppends,
    /// While the waiting fetches get the records of a write, this is the burst that all of them belong to.
    pub(in crate::shard) written_burst: Option<Burst>,
    pub(in crate::shard) flusher: std_mpsc::Sender<DiskTask>,
    pub(in crate::shard) own: WeakShard,
    pub(in crate::shard) events: std_mpsc::Sender<Event>,
    pub(in crate::shard) context: Arc<ShardContext>,
    pub(in crate::shard) flush_times: Arc<Latency>,
    pub(in crate::shard) followers_checked_ms: Option<i64>,
    /// how far the time of day was ahead of the uptime
    pub(in crate::shard) time_of_day_ahead_ms: i64,
    /// where it runs
    pub(in crate::shard) seat: Option<ThreadSlot>,
}

impl Worker {
    pub(in crate::shard) fn new(
        flusher: std_mpsc::Sender<DiskTask>,
        own: mpsc::WeakSender<Command>,
        events: std_mpsc::Sender<Event>,
        flush_times: Arc<Latency>,
        context: Arc<ShardContext>,
    ) -> Self {
        Self {
            flush_times,
            followers_checked_ms: None,
            time_of_day_ahead_ms: now_ms() - context.now_ms(),
            seat: None,
            partitions: HashMap::new(),
            waiting_appends: WaitingAppends::default(),
            to_wake: Vec::new(),
            concerned_reads: Vec::new(),
            finished_appends: Vec::new(),
            ready_fetches: Vec::new(),
            first_try: Tries::default(),
            scratch: Vec::new(),
            unwritten: StagedAppends::default(),
            written_burst: None,
            flusher,
            own: WeakShard { queue: own, inline: InlineAccess(Weak::new()) },
            events,
            context,
        }
    }

    pub(in crate::shard) fn trim_scratch(&mut self) {
        if self.scratch.capacity() > SCRATCH_KEPT {
            self.scratch = Vec::new();
        }
    }

    /// Loads `cold` on another thread, and then queues the command again. Appends and reads of data in memory continue
    /// meanwhile.
    pub(in crate::shard) fn load_first(&self, cold: Vec<NotCached>, again: Command) {
        let own = self.own.queue.clone();
        let seat = self.seat.clone();
        // a simulator's shard has no thread, and reads by itself
        let Some(seat) = seat else { return };
        seat.spawn_blocking(move || {
            for piece in cold {
                // the read that follows gets the same error again
                let _ = piece.load();
            }
            if let Some(shard) = own.upgrade() {
                // a shard that has ended has dropped its other callers too
                let _ = shard.blocking_send(again);
            }
        });
    }

    pub(in crate::shard) fn run_work<T>(
        &mut self,
        partition: &TopicPartition,
        work: impl FnOnce(Result<&mut Partition, LogError>) -> T,
    ) -> T {
        let Some(hosted) = self.partitions.get_mut(partition) else {
            return work(Err(not_here_error(partition)));
        };

        let before = hosted.log.offsets();
        // `work` answers its caller, whose next fetch has to see the change
        hosted.announce_change();
        let result = work(Ok(hosted));
        let after = hosted.log.offsets();
        if after.recovery_point < before.recovery_point
            || after.high_watermark < before.high_watermark
        {
            // After a crash, the former checkpoints would report a loss, or hide the next records.
            let _ = self.events.send(Event::Truncated);
        }

        hosted.mark_changed();
        send_files_to_delete(&mut hosted.log, &self.events);
        finish_operation(hosted, &self.flusher, &self.own, &self.events, &mut self.to_wake);
        result
    }
}

/// A log that has failed takes its whole directory with it, as in Java.
fn report_failure(hosted: &mut Partition, events: &std_mpsc::Sender<Event>) {
    if hosted.log.is_poisoned() && !hosted.failure_reported {
        hosted.failure_reported = true;
        if let Some(dir) = hosted.log.dir().parent() {
            let _ = events.send(Event::DirFailed(dir.to_owned()));
        }
    }

    if hosted.log.is_disk_full() && !hosted.full_disk_reported {
        hosted.full_disk_reported = true;
        hosted.room.on_failed_write();
        if let Some(dir) = hosted.log.dir().parent() {
            let _ = events.send(Event::NoRoom(dir.to_owned()));
        }
    }
}

/// Notifies the control thread after each step by which the logs' bytes to recover have changed.
fn count_bytes_to_recover(hosted: &mut Partition, events: &std_mpsc::Sender<Event>) {
    let bytes = hosted.log.bytes_to_recover();
    let change = bytes.abs_diff(std::mem::replace(&mut hosted.bytes_to_recover, bytes));
    if change == 0 {
        return;
    }

    let before = hosted.context.changed_bytes.fetch_add(change, Ordering::AcqRel);
    if before % STEP_BYTES + change >= STEP_BYTES {
        let _ = events.send(Event::BytesToRecoverChanged);
    }
}

/// Files to be removed go to the control thread.
pub(in crate::shard) fn send_files_to_delete(log: &mut Log, events: &std_mpsc::Sender<Event>) {
    let files_to_delete = log.take_files_to_delete();
    if !files_to_delete.is_empty() {
        // Without the thread they stay until the next start.
        let _ = events.send(Event::RemoveFiles(files_to_delete));
    }
}

/// Ends any operation on a partition: reports failures and damage, sends due flushes to the flusher, and adds the partition to
/// `to_wake` if requests wait for the change.
pub(in crate::shard) fn finish_operation(
    hosted: &mut Partition,
    flusher: &std_mpsc::Sender<DiskTask>,
    own: &WeakShard,
    events: &std_mpsc::Sender<Event>,
    to_wake: &mut Vec<TopicPartition>,
) {
    finish_in_burst(hosted, None, flusher, own, events, to_wake);
}

/// As [`finish_operation`]. The sync that clients wait for begins at the end of the `burst`.
pub(super) fn finish_in_burst(
    hosted: &mut Partition,
    burst: Option<&Burst>,
    flusher: &std_mpsc::Sender<DiskTask>,
    own: &WeakShard,
    events: &std_mpsc::Sender<Event>,
    to_wake: &mut Vec<TopicPartition>,
) {
    hosted.update_sync_note();
    report_failure(hosted, events);
    count_bytes_to_recover(hosted, events);
    hosted.publish_damage();

    // The job of a roll is taken first, because the plan of a sync drops it.
    let mut unawaited = hosted.log.take_flush_jobs();
    if hosted.sync_queue().is_some() {
        queue_due_sync(hosted, own, burst);
    } else {
        // A simulator runs all jobs itself.
        unawaited.extend(hosted.sync_due());
    }

    for job in unawaited {
        let task = FlushTask { partition: hosted.name.clone(), job, shard: own.clone() };
        if flusher.send(DiskTask::Flush(Box::new(task))).is_err() {
            tracing::error!(
                "[{}] the flusher is gone; a rolled segment is flushed on close",
                hosted.name
            );
        }
    }

    if let Some(range) = hosted.log.take_write_back() {
        // without the flusher the system writes it in its own time
        let _ = flusher.send(DiskTask::WriteBack(range));
    }
    if hosted.should_wake_waiters() {
        to_wake.push(hosted.name.clone());
    }
}

/// The state of a shard; `None` once it has ended.
pub(in crate::shard) type SharedWorker = Mutex<Option<Worker>>;

/// Access to a shard from other threads than its own.
#[derive(Debug, Clone)]
pub(in crate::shard) struct InlineAccess(pub(in crate::shard) Weak<SharedWorker>);

impl InlineAccess {
    /// Calls `run` on this thread if the shard is idle. Returns `input` otherwise, which `run` may do too. `queue` is that of
    /// the same shard.
    pub(in crate::shard) fn try_run<I, T>(
        &self,
        queue: &mpsc::Sender<Command>,
        input: I,
        run: impl FnOnce(&mut Worker, I) -> Result<T, I>,
    ) -> Result<T, I> {
        let Some(shared) = self.0.upgrade() else {
            return Err(input);
        };
        let mut guard = shared.try_lock();
        let Some(Some(worker)) = guard.as_deref_mut() else {
            return Err(input);
        };
        let is_idle = queue.capacity() == queue.max_capacity() && worker.unwritten.is_empty();
        if is_idle { run(worker, input) } else { Err(input) }
    }
}
