//! The log thread: takes all orders that wait, carries them out with as few syncs as they allow, and reports
//! to the core (Java: `SyncRequestProcessor`). It owns the files. A failed write or sync stops the process:
//! nothing is certain after it. On a full disk the thread waits for room.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::escape::shell_word;
use proto_runtime::metrics::Summary;
use proto_runtime::sync::{Condvar, Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::core::Core;
use super::disk_space::DiskSpace;
use super::disk_watchdog::Waiting;
use super::jobs::{Jobs, RepairOrder};
use crate::config::DynamicFiles;
use crate::ids::Zxid;
use crate::image::Image;
use crate::quorum::View;
use crate::store::dropped::Dropped;
use crate::store::expiry::{MAX_AGE_HOURS, MAX_BYTES};
use crate::store::orders::{DiskDone, DiskOrder};
use crate::store::scrub::Prepared;
use crate::store::txnlog::Synced;
use crate::store::{DiskFile, Job, JobRunner, StoreError, Worker};

/// Between two tries to write to a full disk.
const DISK_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Order to the log thread.
#[derive(Debug)]
enum Order {
    Disk(DiskOrder),
    /// The configuration of the ensemble has changed: its files do, before what is ordered later.
    Configured {
        view: View,
        active: bool,
    },
    /// Write a snapshot for an operator.
    Snapshot(Image, SnapshotSender),
    /// Restore the small files, and report the history that the others must have.
    PrepareScrub(mpsc::Sender<Result<Prepared, StoreError>>),
    /// Report whether files that a start needs are gone.
    FindLostFiles(mpsc::Sender<Result<bool, StoreError>>),
    /// Close the log, and replace damaged files by a snapshot.
    Repair(RepairOrder),
    /// Remove old snapshots and logs.
    Purge,
    /// Apply the limits of the files that are set aside; the server has run for `hours` since the last time.
    Expire {
        hours: u64,
    },
}

impl Order {
    /// Whether it cuts or replaces the log, or may.
    fn rewrites_log(&self) -> bool {
        matches!(
            self,
            Self::Disk(DiskOrder::Truncate { .. } | DiskOrder::SaveSnapshot(_) | DiskOrder::Reload)
        )
    }
}

/// Where an operator's snapshot lies, open for reading.
#[derive(Debug)]
pub struct Taken {
    pub zxid: Zxid,
    pub bytes: u64,
    pub file: Box<dyn DiskFile>,
}

pub(super) type SnapshotSender = oneshot::Sender<Result<Taken, StoreError>>;

/// Orders on their way to the log thread. Its length is bounded by the core: a server that is alone stops
/// reading from clients when too many requests are outstanding, a member gives up its role (`peer/unlogged.rs`).
#[derive(Debug, Default)]
pub struct LogQueue {
    orders: Mutex<Orders>,
    came: Condvar,
    stop: AtomicBool,
    metrics: Mutex<LogMetrics>,
    /// for the disk, to finish what was appended
    pub(crate) waiting: Waiting,
    /// from the start of the log thread to its end
    jobs: OnceLock<Weak<Jobs>>,
}

#[derive(Debug, Default)]
struct Orders {
    waiting: Vec<Order>,
    /// records among them that came together, and when: the clock is read once for those of one turn
    arrivals: Vec<(Instant, u64)>,
    /// records of the present turn
    unnoted: u64,
    /// the thread has nothing to do and must be woken: a wake costs a system call, also when no thread waits
    idle: bool,
    /// the end has taken what was queued
    is_last: bool,
    /// the thread carries out an order that cuts or replaces the log
    is_cutting: bool,
}

impl Orders {
    /// Whether the log that lies there is what a reader has to find.
    fn is_log_settled(&self) -> bool {
        !self.is_cutting && !self.waiting.iter().any(Order::rewrites_log)
    }

    fn note_arrivals(&mut self) {
        if self.unnoted > 0 {
            let records = std::mem::take(&mut self.unnoted);
            self.arrivals.push((Instant::now(), records));
        }
    }
}

/// Metrics of the files.
#[derive(Debug, Clone, Default)]
pub struct LogMetrics {
    pub fsync_ms: Summary,
    pub batch_size: Summary,
    /// of each record, until it is taken, and until it is durable
    pub queue_ms: Summary,
    pub queue_and_flush_ms: Summary,
    pub snapshot_ms: Summary,
    pub slow_syncs: u64,
    /// zxid and end (seconds since 1970) of the last snapshot
    pub last_snapshot: Option<(Zxid, i64)>,
    pub snapshot_errors: u64,
}

impl LogMetrics {
    /// Counters back to zero; the last snapshot stays known.
    pub fn reset(&mut self) {
        *self = Self { last_snapshot: self.last_snapshot, ..Self::default() };
    }
}

impl std::task::Wake for LogQueue {
    fn wake(self: Arc<Self>) {
        Self::wake(&self);
    }
}

impl LogQueue {
    /// Queues a record; [`Self::wake`] follows when the caller has let go of its own lock.
    pub fn append(&self, zxid: Zxid, record: Bytes) {
        self.push_disk_order(DiskOrder::Append { zxid, record });
    }

    /// Queues an order; [`Self::wake`] follows. The log is read at once: a stalled disk must not keep a learner from
    /// catching up.
    pub fn push_disk_order(&self, order: DiskOrder) {
        if let DiskOrder::ReadLog { link, after, bytes } = order {
            let orders = self.lock();
            // An order that cuts the log comes after this, and waits for the reader.
            if self.jobs().is_some_and(|jobs| {
                orders.is_log_settled() && jobs.read_log(link, after, bytes).is_ok()
            }) {
                return;
            }
        }
        self.push(Order::Disk(order));
    }

    /// Free bytes on the disk of the data folders, and the shortage of a full disk.
    pub fn disk_space(&self) -> (u64, Option<proto_runtime::process::disk_space::Shortage>) {
        self.jobs().map_or((0, None), |jobs| jobs.space.free_and_shortage())
    }

    pub(super) fn jobs(&self) -> Option<Arc<Jobs>> {
        self.jobs.get().and_then(Weak::upgrade)
    }

    /// Queues a new configuration; [`Self::wake`] follows.
    pub fn push_config(&self, view: View, active: bool) {
        self.push(Order::Configured { view, active });
    }

    /// Writes a snapshot for an operator, as soon as no other one is being written.
    pub fn take_snapshot(&self, image: Image) -> oneshot::Receiver<Result<Taken, StoreError>> {
        let (sender, receiver) = oneshot::channel();
        self.push(Order::Snapshot(image, sender));
        self.wake();
        receiver
    }

    /// Waits for [`Worker::prepare_scrub`]. Returns `None` if the server is stopping.
    pub(super) fn prepare_scrub(&self) -> Option<Result<Prepared, StoreError>> {
        self.ask(Order::PrepareScrub)
    }

    /// Returns `None` if the server is stopping.
    pub(super) fn has_lost_files(&self) -> Option<Result<bool, StoreError>> {
        self.ask(Order::FindLostFiles)
    }

    fn ask<T>(&self, order: fn(mpsc::Sender<T>) -> Order) -> Option<T> {
        let (answer, result) = mpsc::channel();
        self.push(order(answer));
        self.wake();
        result.recv().ok()
    }

    /// Queues a repair. The caller holds the lock of the core, so no order can replace the history before it.
    pub(super) fn repair(&self, order: RepairOrder) {
        self.push(Order::Repair(order));
        self.wake();
    }

    /// Removes old snapshots and logs when the thread is free.
    pub fn purge(&self) {
        self.push(Order::Purge);
        self.wake();
    }

    /// Applies the limits of the files that are set aside, at once and then after each hour. Never returns.
    pub(crate) async fn expire_hourly(self: Arc<Self>) {
        let mut hours = 0;
        loop {
            self.push(Order::Expire { hours });
            self.wake();
            tokio::time::sleep(Duration::from_hours(1)).await;
            hours = 1;
        }
    }

    /// Lets the log thread look at what is queued.
    pub fn wake(&self) {
        let mut orders = self.lock();
        orders.note_arrivals();
        let idle = std::mem::take(&mut orders.idle);
        drop(orders);
        if idle {
            self.came.notify_one();
        }
    }

    pub fn metrics(&self) -> MutexGuard<'_, LogMetrics> {
        self.metrics.lock()
    }

    /// Orders that the thread has not taken yet.
    pub(crate) fn waiting_orders(&self) -> usize {
        self.lock().waiting.len()
    }

    fn push(&self, order: Order) {
        let record = matches!(order, Order::Disk(DiskOrder::Append { .. }));
        let mut orders = self.lock();
        orders.unnoted += u64::from(record);
        orders.waiting.push(order);
    }

    fn lock(&self) -> MutexGuard<'_, Orders> {
        self.orders.lock()
    }

    /// Records that were taken then are durable now.
    fn note_times(&self, arrivals: &mut Vec<(Instant, u64)>, taken: Instant) {
        if arrivals.is_empty() {
            return;
        }
        let done = Instant::now();
        let mut metrics = self.metrics();
        for (came, records) in arrivals.drain(..) {
            let queued = millis(taken - came);
            let whole = millis(done - came);
            metrics.queue_ms.record_many(queued, records);
            metrics.queue_and_flush_ms.record_many(whole, records);
        }
    }

    /// Moves all orders into `batch`. Returns false when no orders are left and none will arrive. Also returns false after
    /// the first batch of a shutdown, because a leader or reconnecting clients may send orders for ever.
    fn take_batch(&self, batch: &mut Vec<Order>, arrivals: &mut Vec<(Instant, u64)>) -> bool {
        let mut orders = self.lock();
        orders.is_cutting = false;
        let ends = self.stop.load(Ordering::Acquire);
        if ends && std::mem::replace(&mut orders.is_last, true) {
            return false;
        }

        while orders.waiting.is_empty() {
            if self.stop.load(Ordering::Acquire) {
                return false;
            }
            orders.idle = true;
            orders = self.came.wait(orders);
        }

        orders.idle = false;
        orders.note_arrivals();
        std::mem::swap(&mut orders.waiting, batch);
        orders.is_cutting = batch.iter().any(Order::rewrites_log);
        std::mem::swap(&mut orders.arrivals, arrivals);
        true
    }
}

/// The running thread.
#[derive(Debug)]
pub struct LogThread {
    queue: Arc<LogQueue>,
    thread: JoinHandle<()>,
}

/// `autopurge.*`
#[derive(Debug, Clone)]
pub struct Purges {
    /// `autopurge.purgeInterval` is not 0
    pub is_on: bool,
    /// `autopurge.snapRetainCount`
    pub retain: usize,
}

/// Settings of the log thread.
#[derive(Debug, Clone)]
pub struct LogSettings {
    /// where a changed configuration of the ensemble is written
    pub dynamic: Option<DynamicFiles>,
    pub purges: Purges,
    /// `diskMinFreeBytes`
    pub min_free: Option<u64>,
}

impl LogThread {
    pub fn start(
        worker: Worker,
        core: Arc<Core>,
        queue: Arc<LogQueue>,
        settings: LogSettings,
    ) -> std::io::Result<Self> {
        let store = worker.store();
        let newest = store.snapshots().list().ok().and_then(|files| files.last().cloned());
        let size = newest.and_then(|file| Some(file.path.metadata().ok()?.len()));
        let logs = store.log_dir();
        let snapshots = store.snap_dir();
        let space = DiskSpace::new(logs, snapshots, settings.min_free, size.unwrap_or(0));
        let log = worker.synced_log().clone();
        let purges = settings.purges.clone();
        let jobs = Jobs::new(core.clone(), queue.clone(), log, space, purges);

        // Set only once: a second thread would be a second owner of the files.
        let _ = queue.jobs.set(Arc::downgrade(&jobs));
        let files = Files {
            worker,
            core,
            settings,
            orders: Vec::new(),
            runner: Reports { queue: queue.clone(), jobs, is_out_of_space: false },
        };
        let thread =
            std::thread::Builder::new().name("log".to_owned()).spawn(move || files.run())?;
        Ok(Self { queue, thread })
    }

    /// Writes and syncs what is queued, then ends the thread.
    pub fn stop(self) {
        self.queue.stop.store(true, Ordering::Release);
        // Under the lock, so that the thread is either before its check or already waiting.
        drop(self.queue.lock());
        self.queue.came.notify_one();
        if self.thread.join().is_err() {
            tracing::error!("the log thread ended by a panic");
        }
    }
}

struct Files {
    worker: Worker,
    core: Arc<Core>,
    settings: LogSettings,
    runner: Reports,
    /// kept for its capacity
    orders: Vec<DiskOrder>,
}

impl Files {
    fn run(mut self) {
        let mut batch = Vec::new();
        let mut arrivals = Vec::new();
        let mut done = Vec::new();
        while self.runner.queue.clone().take_batch(&mut batch, &mut arrivals) {
            let taken = Instant::now();
            if let Err(error) = self.execute_batch(&mut batch, &mut done) {
                exit_on_log_error(&error);
            }
            self.runner.queue.note_times(&mut arrivals, taken);
        }

        // Snapshots that are being written end with the process, and the next start removes them.
        if let Err(error) = self.worker.close() {
            exit_on_log_error(&error);
        }
    }

    fn execute_batch(
        &mut self,
        batch: &mut Vec<Order>,
        done: &mut Vec<DiskDone>,
    ) -> Result<(), StoreError> {
        let mut purge = false;
        for order in batch.drain(..) {
            match order {
                Order::Disk(order) => self.orders.push(order),
                Order::Configured { view, active } => {
                    self.write(done)?;
                    self.write_config(&view, active);
                }
                Order::Snapshot(image, sender) => {
                    self.write(done)?;
                    let snapshots = self.worker.store().snapshots().clone();
                    let job = Job::Snapshot { snapshots, image };
                    self.runner.jobs.begin(job, Some(sender));
                }
                Order::PrepareScrub(answer) => {
                    self.write(done)?;
                    // The receiver waits for as long as the process runs.
                    let _ = answer.send(self.worker.prepare_scrub());
                }
                Order::FindLostFiles(answer) => {
                    self.write(done)?;
                    let _ = answer.send(self.worker.store().has_lost_files());
                }
                Order::Repair(order) => {
                    self.orders.push(DiskOrder::Roll);
                    self.write(done)?;
                    let snapshots = self.worker.store().snapshots().clone();
                    self.runner.jobs.repair(order, snapshots);
                }
                Order::Purge => purge = true,
                Order::Expire { hours } => {
                    self.write(done)?;
                    self.worker.update_pairing();
                    self.expire_set_aside(hours);
                }
            }
        }

        self.write(done)?;
        if purge {
            self.runner.jobs.purge();
        }
        Ok(())
    }

    fn write(&mut self, done: &mut Vec<DiskDone>) -> Result<(), StoreError> {
        let orders = self.orders.drain(..);
        let result = self.worker.execute_orders(orders, &mut self.runner, done);
        // What is durable is durable, even when a later order has failed.
        self.core.handle_disk_results(done.drain(..));
        result
    }

    fn expire_set_aside(&self, hours: u64) {
        match self.worker.store().expire_set_aside(hours) {
            Ok(removed) => {
                for path in removed {
                    tracing::warn!(
                        "Removed {}: files that are set aside are kept for {} days, and up to {} GiB",
                        path.display(),
                        MAX_AGE_HOURS / 24,
                        MAX_BYTES >> 30
                    );
                }
            }
            Err(error) => tracing::warn!("Files that are set aside stay for another hour: {error}"),
        }
    }

    fn write_config(&self, view: &View, active: bool) {
        let Some(files) = &self.settings.dynamic else {
            return;
        };

        let written = if active {
            files.write_active(view.config())
        } else {
            files.write_proposed(view.config())
        };
        match written {
            Ok(()) if active => tracing::info!(
                "The configuration of version {:x} is in use: its file is beside zoo.cfg",
                view.version()
            ),
            Ok(()) => {}
            Err(error) => tracing::error!(
                "Error writing the dynamic config file of version {:x}: {error}: make the folder of \
                 zoo.cfg writable for this server, or the next start uses the old configuration",
                view.version()
            ),
        }
    }
}

/// Receiver of the store's reports.
struct Reports {
    queue: Arc<LogQueue>,
    jobs: Arc<Jobs>,
    /// the log waits until others have made room
    is_out_of_space: bool,
}

impl JobRunner for Reports {
    fn start(&mut self, job: Job) {
        self.jobs.begin(job, None);
    }

    fn finish(&mut self) {
        self.jobs.finish();
    }

    fn set_aside(&mut self, dropped: &Dropped) {
        let Dropped { path, znodes, is_outdated } = dropped;
        let path = path.to_string_lossy();
        let copy = format!(
            "A copy is kept for {} days. This command prints it: zkBackup.sh --from {} export /",
            MAX_AGE_HOURS / 24,
            shell_word(&path)
        );

        if *is_outdated {
            tracing::info!(
                "The snapshot changes or deletes {znodes} znode(s) of this server. {copy}"
            );
        } else {
            tracing::warn!(
                "{znodes} znode(s) of this server are dropped, because another history replaces its own. {copy}"
            );
        }
    }

    fn has_spare_room(&self, bytes: u64) -> bool {
        let has_room = self.jobs.space.has_spare_room(bytes);
        if !has_room {
            tracing::info!(
                "Serving begins without a new snapshot, because the disk has too little room"
            );
        }
        has_room
    }

    fn syncing(&mut self) {
        self.queue.waiting.begin();
    }

    fn synced(&mut self, sync: &Synced, records: u64, slow: bool) {
        self.queue.waiting.end();
        self.jobs.check_disk_space();
        if std::mem::take(&mut self.is_out_of_space) {
            tracing::info!("The transaction log is written again");
        }

        {
            let mut metrics = self.queue.metrics();
            metrics.fsync_ms.record(millis(sync.elapsed));
            metrics.batch_size.record(records);
            metrics.slow_syncs += u64::from(slow);
        }

        if slow {
            tracing::warn!(
                "fsync-ing the write ahead log in {} took {}ms which will adversely effect \
                 operation latency. {} bytes were synced. See the ZooKeeper troubleshooting guide",
                std::thread::current().name().unwrap_or("log"),
                sync.elapsed.as_millis(),
                sync.bytes
            );
        }
    }

    fn wait_for_free_space(&mut self, full: &StoreError) -> bool {
        if self.jobs.space.is_ignored() || self.queue.stop.load(Ordering::Acquire) {
            return false;
        }

        let is_first = !std::mem::replace(&mut self.is_out_of_space, true);
        if is_first {
            tracing::error!(
                "{full}. This server goes on, but counts no write as done until there is room. Make room there: zkCleanup.sh \
                 -n 3 removes snapshots and logs that no start needs. No restart is needed"
            );
        }

        // It is no disk that hangs.
        let was_syncing = self.queue.waiting.since().is_some();
        // Other orders may be in the middle of replacing files.
        if was_syncing && is_first {
            self.jobs.purge_if_enabled();
        }

        self.queue.waiting.end();
        self.jobs.check_disk_space();
        std::thread::sleep(DISK_FULL_RETRY_INTERVAL);
        if was_syncing {
            self.queue.waiting.begin();
        }
        true
    }
}

pub(super) fn millis(elapsed: Duration) -> u64 {
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// Ends the process at once: what was not synced was not acknowledged.
fn exit_on_log_error(error: &StoreError) -> ! {
    let is_missing = match error {
        StoreError::Io { source, .. } => source.kind() == std::io::ErrorKind::NotFound,
        other => matches!(other, StoreError::LostFiles),
    };
    let remedy =
        if is_missing { "Check dataDir and dataLogDir" } else { "Free the disk or replace it" };
    tracing::error!(
        target: proto_runtime::logging::STARTUP,
        "The transaction log cannot be written, stopping: {error}. {remedy}, then \
         start again; if its files are still there, nothing that was acknowledged is lost"
    );
    // The lines may go to the disk that has failed.
    proto_runtime::logging::flush(Duration::from_secs(1));
    std::process::exit(1);
}
