//! Work outside the log thread: snapshots, purges, and reading the log for learners. A job has a thread of its own.
//! Snapshots are written one at a time.

use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use proto_runtime::sync::{Mutex, MutexGuard};
use proto_status::history::{self, Event, Kind};

use super::core::Core;
use super::disk_space::DiskSpace;
use super::log::{LogQueue, Purges, SnapshotSender, Taken, millis};
use super::throttled_image::ThrottledImage;
use crate::ids::{LinkId, Zxid};
use crate::image::Image;
use crate::store::names::Named;
use crate::store::orders::DiskDone;
use crate::store::scrub::{self, RepairError, StoredFile};
use crate::store::snapshot::Written;
use crate::store::{Job, Snapshots, StoreError, SyncedLog};

/// Time that a learner waits for the log while the disk hangs. Then it gets a snapshot from memory.
const READ_LIMIT: Duration = Duration::from_secs(5);

/// Request to replace damaged files by a snapshot.
#[derive(Debug)]
pub(super) struct RepairOrder {
    /// a committed state
    pub(super) image: Image,
    pub(super) damaged: Vec<StoredFile>,
    /// a transaction that a start would not reach
    pub(super) broken_at: Option<Zxid>,
    pub(super) answer: mpsc::Sender<Result<Repaired, RepairError>>,
}

#[derive(Debug)]
pub(super) struct Repaired {
    pub(super) snapshot: PathBuf,
    /// the new names of the files that were set aside
    pub(super) set_aside: Vec<PathBuf>,
}

/// Jobs that run.
#[derive(Debug)]
pub(super) struct Jobs {
    core: Arc<Core>,
    queue: Arc<LogQueue>,
    pub(super) log: SyncedLog,
    pub(super) space: DiskSpace,
    purges: Purges,
    running: Mutex<Vec<JoinHandle<()>>>,
    /// learners for which the log is being read
    reads: Mutex<Vec<(LinkId, Instant)>>,
}

impl Jobs {
    pub(super) fn new(
        core: Arc<Core>,
        queue: Arc<LogQueue>,
        log: SyncedLog,
        space: DiskSpace,
        purges: Purges,
    ) -> Arc<Self> {
        Arc::new(Self {
            space,
            purges,
            core,
            queue,
            log,
            running: Mutex::default(),
            reads: Mutex::default(),
        })
    }

    /// Drops the handles of the threads that have ended: each keeps its thread's stack.
    fn running(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        let mut running = self.running.lock();
        running.retain(|job| !job.is_finished());
        running
    }

    fn reads(&self) -> MutexGuard<'_, Vec<(LinkId, Instant)>> {
        self.reads.lock()
    }

    /// Runs a job of the log thread.
    pub(super) fn begin(self: &Arc<Self>, job: Job, sender: Option<SnapshotSender>) {
        let failed = job.failure_result();
        if let Err(error) = self.spawn(job, sender) {
            tracing::error!("cannot start a thread for a snapshot: {error}");
            self.core.handle_disk_results([failed]);
        }
    }

    /// Reads the synced part of the log for a learner. The caller may hold the lock of the core.
    pub(super) fn read_log(
        self: &Arc<Self>,
        link: LinkId,
        after: Zxid,
        bytes: u64,
    ) -> std::io::Result<()> {
        self.spawn(self.log.read(link, after, bytes), None)
    }

    /// Work that the core does not wait for.
    pub(super) fn run(&self, name: &str, work: impl FnOnce() + Send + 'static) {
        let thread = std::thread::Builder::new().name(name.to_owned());
        match thread.spawn(work) {
            Ok(thread) => self.running().push(thread),
            Err(error) => tracing::error!("cannot start a thread for the {name}: {error}"),
        }
    }

    /// Repairs on a thread of its own, after the running jobs. The log thread has just closed the log.
    pub(super) fn repair(self: &Arc<Self>, order: RepairOrder, snapshots: Snapshots) {
        let log_end = self.log.last_zxid();
        // Two jobs must not write a snapshot of the same name at once.
        self.finish_before("repair", move |jobs| {
            let repaired = jobs.replace_damaged(&order, &snapshots, log_end);
            // The receiver waits for as long as the process runs.
            let _ = order.answer.send(repaired);
        });
    }

    /// Runs `work` on a new thread, when all jobs that were started have ended.
    fn finish_before(self: &Arc<Self>, name: &str, work: impl FnOnce(&Self) + Send + 'static) {
        let before = std::mem::take(&mut *self.running());
        let jobs = self.clone();
        self.run(name, move || {
            join(before);
            work(&jobs);
        });
    }

    fn replace_damaged(
        &self,
        order: &RepairOrder,
        snapshots: &Snapshots,
        log_end: Zxid,
    ) -> Result<Repaired, RepairError> {
        let folders = self.log.folders();
        let plan = scrub::plan_repair(
            &folders,
            &order.damaged,
            order.broken_at,
            order.image.0.zxid(),
            log_end,
        )?;
        if !self.space.has_room_for_snapshot() {
            return Err(snapshots.disk_full_error().into());
        }

        let begun = Instant::now();
        let written = snapshots.write(&ThrottledImage(order.image.clone()))?;
        note_snapshot(&written, begun, self);

        let set_aside = plan.set_aside(&folders, &written)?;
        Ok(Repaired { snapshot: written.path, set_aside })
    }

    /// Returns when all jobs that were started have ended.
    pub(super) fn finish(&self) {
        let running = std::mem::take(&mut *self.running());
        join(running);
    }

    /// Looks whether the disks have room, and notifies the core of changes.
    pub(super) fn check_disk_space(&self) {
        let Some(change) = self.space.check_disks() else {
            return;
        };

        self.core.set_disk_full(change.shortage.is_some());
        let folder = change.folder.display();
        let free = proto_runtime::process::disk_space::format_megabytes(change.free);
        let Some(shortage) = change.shortage else {
            let sentence = format!("The disk of {folder} has room again: {free} are free");
            tracing::info!("{sentence}");
            return history::record(Event::new(Kind::Disk, &format!("{sentence}.")));
        };

        let sentence = format!(
            "The disk of {folder} is full: {free} are free, and {shortage}. Writes that need more room are refused, in an \
             ensemble once no quorum has room."
        );
        history::record(Event::new(Kind::Disk, &sentence));
        tracing::error!(
            "The disk of {folder} is nearly full: {free} are free, and {shortage} (diskMinFreeBytes). \
             Writes that need more room get SystemError, in an ensemble once no quorum has room. All else goes on. Make \
             room there: zkCleanup.sh -n 3 removes snapshots and logs that no start needs. No restart is needed"
        );
        if self.purges.is_on {
            self.queue.purge();
        }
    }

    /// With autopurge, when the log finds no room. No order may be replacing files meanwhile.
    pub(super) fn purge_if_enabled(&self) {
        if self.purges.is_on {
            self.purge();
        }
    }

    /// Removes old snapshots and logs outside the log thread. The newest snapshot is read in full before anything is
    /// removed.
    pub(super) fn purge(&self) {
        let log = self.log.clone();
        let retain = self.purges.retain;
        self.run("purge", move || {
            tracing::info!("Purge task started.");
            let mut removing = |file: &Named| {
                tracing::info!("Removing file: {}", file.path.display());
            };
            if let Err(error) = log.purge(retain, &mut removing) {
                tracing::error!("Error occurred while purging: {error}");
            }
            tracing::info!("Purge task completed.");
        });
    }

    /// Called while the disk hangs: learners whose part of the log cannot be read get a snapshot.
    pub(super) fn cancel_log_reads(&self) {
        let mut given_up = Vec::new();
        self.reads().retain(|&(link, since)| {
            let is_late = since.elapsed() >= READ_LIMIT;
            if is_late {
                given_up.push(link);
            }
            !is_late
        });

        for link in given_up {
            tracing::warn!(
                "The log cannot be read for a learner while the disk hangs: it gets a snapshot"
            );
            let records = Vec::new();
            self.core.handle_disk_results([DiskDone::LogRead { link, records }]);
        }
    }

    fn spawn(self: &Arc<Self>, job: Job, sender: Option<SnapshotSender>) -> std::io::Result<()> {
        let mut running = self.running();
        // A snapshot's thread waits for the others, so that joining it waits for all of them.
        let (before, job, link) = match job {
            Job::Snapshot { snapshots, image } => {
                let image = Image(Arc::new(ThrottledImage(image)));
                let job = Job::Snapshot { snapshots, image };
                (std::mem::take(&mut *running), job, None)
            }
            Job::ReadLog { link, .. } => (Vec::new(), job, Some(link)),
        };

        self.reads().extend(link.map(|link| (link, Instant::now())));
        let jobs = self.clone();
        let thread = std::thread::Builder::new().name("snap".to_owned());
        let started = thread.spawn(move || {
            join(before);
            run_job(job, sender, &jobs);
            jobs.reads().retain(|&(reading, _)| Some(reading) != link);
        });
        match started {
            Ok(thread) => running.push(thread),
            Err(error) => {
                self.reads().retain(|&(reading, _)| Some(reading) != link);
                return Err(error);
            }
        }
        Ok(())
    }
}

fn join(jobs: Vec<JoinHandle<()>>) {
    for job in jobs {
        if job.join().is_err() {
            tracing::error!("a helper thread of the log thread panicked");
        }
    }
}

fn run_job(job: Job, sender: Option<SnapshotSender>, jobs: &Jobs) {
    let Jobs { core, queue, .. } = jobs;
    let begun = Instant::now();
    if let Job::Snapshot { image, .. } = &job {
        tracing::info!("Snapshotting: 0x{:x}", image.0.zxid().0);
    }

    let snapshots = job.snapshots();
    let (done, result) = match &snapshots {
        Some(snapshots) if !jobs.space.has_room_for_snapshot() => {
            (job.failure_result(), Err(snapshots.disk_full_error()))
        }
        _ => job.run(),
    };

    let wanted = sender.as_ref().and(snapshots);
    let result = match (sender, wanted, result) {
        (Some(sender), Some(snapshots), result) => {
            return send_snapshot(sender, &snapshots, result, begun, jobs);
        }
        (.., result) => result,
    };

    match result {
        Ok(None) => {}
        Ok(Some(written)) => {
            note_snapshot(&written, begun, jobs);
        }
        Err(error) => {
            if matches!(done, DiskDone::SnapshotDone { .. }) {
                queue.metrics().snapshot_errors += 1;
                tracing::error!(
                    "The snapshot failed; the log keeps everything and the next one is tried later: \
                     {error}. Look at the disk (full? read-only?): without snapshots logs pile up"
                );
            } else {
                tracing::warn!("The log cannot be read for a learner, it gets a snapshot: {error}");
            }
        }
    }
    core.handle_disk_results([done]);
}

/// Sends an operator's snapshot to the waiting request. The core has not asked for it and is not notified.
fn send_snapshot(
    sender: SnapshotSender,
    snapshots: &Snapshots,
    result: Result<Option<Written>, StoreError>,
    begun: Instant,
    jobs: &Jobs,
) {
    let taken = result.and_then(|written| match written {
        Some(written) => {
            note_snapshot(&written, begun, jobs);
            let file = snapshots.open(&written)?;
            let bytes = file.size().map_err(StoreError::io("read", &written.path))?;
            Ok(Taken { zxid: written.zxid, bytes, file })
        }
        None => Err(StoreError::Datadir("nothing was written".to_owned())),
    });
    // The receiver is gone if the operator has disconnected.
    let _ = sender.send(taken);
}

fn note_snapshot(written: &Written, begun: Instant, jobs: &Jobs) {
    jobs.space.set_snapshot_size(written.bytes);
    // It makes older ones superfluous.
    if jobs.purges.is_on && jobs.space.free_and_shortage().1.is_some() {
        jobs.queue.purge();
    }

    {
        let mut metrics = jobs.queue.metrics();
        metrics.snapshot_ms.record(millis(begun.elapsed()));
        metrics.last_snapshot =
            Some((written.zxid, proto_runtime::process::clock::now_ms() / 1000));
    }

    tracing::info!(
        "Snapshot {} taken in {} ms",
        written.path.display(),
        begun.elapsed().as_millis()
    );
}
