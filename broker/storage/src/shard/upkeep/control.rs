//! The control thread: timers of all logs, checkpoint files, what is to be removed when. Mirrors the
//! background tasks of Java's `LogManager`.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use indexmap::IndexSet;
use proto_runtime::process::allocator::release_free_pages;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::set_aside::SetAsideWatch;
use crate::log::{checkpoint, file};
use crate::shard::disk::checkpoints::{Written, collect_checkpoints, write_checkpoints};
use crate::shard::disk::removal::{Removal, Removals};
use crate::shard::disk::resume_points;
use crate::shard::disk::space::{self, SpaceWatch};
use crate::shard::partition::Partition;
use crate::shard::serve::command::Command;
use crate::shard::serve::shards::Shards;
use crate::shard::shared::events::Event;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::requests::LogCheckpoint;
use crate::shard::shared::settings::LogManagerSettings;

fn send_to_all(shards: &Shards, command: impl Fn() -> Command) {
    for sender in shards.senders() {
        let _ = sender.blocking_send(command());
    }
}

/// Each checkpoint has all partitions, however few have changed: with many of them it is written less often, so that a
/// memory card is written at this rate at most. Anything that a checkpoint misses is found again in the logs.
const MAX_CHECKPOINT_BYTES_PER_SECOND: usize = 16 << 10;

/// Time after a deletion by which metadata and fetch sessions have let go of its partitions too.
const TRIM_DELAY: Duration = Duration::from_secs(2);

/// Interval at which the time of day is compared with the monotonic clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Looks for a step of the clock, and stores what the next start has to know.
fn check_clock(dirs: &Dirs, shards: &Shards, is_stopping: bool) {
    shards.clock().read(now_ms());
    let usable: Vec<&Path> = dirs.log_dirs.paths().filter(|dir| !dirs.has_failed(dir)).collect();
    shards.clock().save(&usable, is_stopping);
}

/// The schedule of a periodic task.
struct Timer {
    every: Duration,
    due: Option<Instant>,
}

impl Timer {
    /// First after `initial`, as the scheduled tasks of Java's `LogManager`.
    fn new(initial: Duration, every: Duration) -> Self {
        Self { every, due: Instant::now().checked_add(initial) }
    }

    /// Returns whether the task is due. If it is, the next run is scheduled.
    fn is_due(&mut self, now: Instant) -> bool {
        let due = self.due.is_some_and(|due| due <= now);
        if due {
            // an interval of 0 means once, as in KafkaScheduler
            let again = !self.every.is_zero();
            self.due = again.then(|| now.checked_add(self.every)).flatten();
        }
        due
    }

    /// Delays the next run by `pause`.
    fn postpone(&mut self, now: Instant, pause: Duration) {
        self.due = self.due.map(|due| due.max(now + pause));
    }
}

/// Schedules a task that visits all logs. Thousands of logs may ask for it one after another, for example when a broker stops.
/// So the first request is served at once, and later ones after a pause.
struct PacedTask {
    timer: Timer,
    earliest: Instant,
}

impl PacedTask {
    const PAUSE_PER_LOG: Duration = Duration::from_micros(100);

    fn new(now: Instant) -> Self {
        Self { timer: Timer { every: Duration::ZERO, due: None }, earliest: now }
    }

    fn request(&mut self) {
        self.timer.due = Some(self.earliest);
    }

    /// Starts the pause, unless the last one still lasts. Returns whether the logs may be visited now.
    fn try_begin(&mut self, now: Instant, logs: usize) -> bool {
        let may_begin = self.earliest <= now;
        if may_begin {
            self.on_done(now, logs);
        }
        may_begin
    }

    /// Starts the pause after a visit of this number of logs.
    fn on_done(&mut self, now: Instant, logs: usize) {
        self.timer.due = None;
        self.earliest = now + Self::PAUSE_PER_LOG * u32::try_from(logs).unwrap_or(u32::MAX);
    }
}

/// Queued events that one round takes. They share one visit of all logs.
const MAX_EVENTS_PER_ROUND: usize = 100_000;

/// Starts a thread that periodically asks the shards to check their followers' lag. It touches no disk and waits for no
/// shard, so a late check shows that this broker or that shard has stalled. The thread ends with the shards.
pub(in crate::shard) fn spawn_follower_checks(
    shards: &Shards,
    lag_max: Duration,
) -> std::io::Result<()> {
    // Java checks only twice in `lag_max`, so its followers leave the ISR up to 50 % late.
    let every = (lag_max / 8).max(Duration::from_millis(1));
    let senders: Vec<_> = shards.senders().iter().map(|s| s.downgrade()).collect();
    let thread = std::thread::Builder::new().name("log-followers".into());
    thread.spawn(move || {
        loop {
            std::thread::sleep(every);
            let mut open = senders.iter().filter_map(|sender| sender.upgrade()).peekable();
            if open.peek().is_none() {
                return;
            }
            open.for_each(|sender| drop(sender.try_send(Command::CheckFollowers)));
        }
    })?;
    Ok(())
}

/// The periodic tasks of the control thread.
struct Timers {
    retention: Timer,
    flush: Timer,
    recovery_points: Timer,
    log_starts: Timer,
    high_watermarks: Timer,
    producer_expiry: Timer,
    /// Checks whether the broker knows too many producers.
    producer_count: Timer,
    free_space: Timer,
    /// Returns free memory to the system, once after each deletion of logs.
    trim: Timer,
    clock: Timer,
    sole_isr: PacedTask,
    resume_points: PacedTask,
    /// Looks for folders of logs that were removed by hand.
    removed_logs: PacedTask,
}

impl Timers {
    fn new(settings: &LogManagerSettings, watches_space: bool) -> Self {
        let delayed = |every| Timer::new(settings.initial_task_delay, every);
        let periodic = |every| Timer::new(every, every);
        let never = || periodic(Duration::MAX);

        Self {
            retention: delayed(settings.retention_check_interval),
            flush: delayed(settings.flush_check_interval),
            recovery_points: delayed(settings.recovery_checkpoint_interval),
            log_starts: delayed(settings.start_offset_checkpoint_interval),
            high_watermarks: periodic(settings.high_watermark_checkpoint_interval),
            producer_expiry: periodic(settings.producer_expiration_check_interval),
            producer_count: periodic(Duration::from_secs(30)),
            free_space: if watches_space {
                Timer::new(Duration::ZERO, space::MAX_CHECK_INTERVAL)
            } else {
                never()
            },
            trim: never(),
            clock: Timer::new(Duration::ZERO, CLOCK_CHECK_INTERVAL),
            sole_isr: PacedTask::new(Instant::now()),
            resume_points: PacedTask::new(Instant::now()),
            removed_logs: PacedTask::new(Instant::now()),
        }
    }

    fn deadlines(&self) -> impl Iterator<Item = Instant> {
        let timers = [
            &self.retention,
            &self.flush,
            &self.recovery_points,
            &self.log_starts,
            &self.high_watermarks,
            &self.producer_expiry,
            &self.producer_count,
            &self.free_space,
            &self.trim,
            &self.clock,
            &self.sole_isr.timer,
            &self.resume_points.timer,
        ];
        timers.into_iter().filter_map(|timer| timer.due)
    }
}

/// The work that the events and timers of one round of the control loop ask for.
#[derive(Default)]
struct RoundWork {
    /// The names of the checkpoint files to write.
    checkpoints: IndexSet<&'static str>,
    /// The callers that wait until their deletions of logs are durable.
    deletions: Vec<oneshot::Sender<Vec<PathBuf>>>,
}

/// The state of the control thread.
struct Control<'a> {
    dirs: &'a Arc<Dirs>,
    shards: &'a Shards,
    settings: &'a LogManagerSettings,
    timers: Timers,
    started: Instant,
    last_retention: Option<Instant>,
    written: Written<'a>,
    set_aside: SetAsideWatch,
    space: SpaceWatch,
    removals: Removals,
}

/// Runs the control thread until [`Event::Stop`]. Each round takes the queued events, and then runs the tasks that are due.
pub(in crate::shard) fn run_control_loop(
    inbox: &mpsc::Receiver<Event>,
    dirs: &Arc<Dirs>,
    shards: &Shards,
    settings: &LogManagerSettings,
    removals: Removals,
    space: SpaceWatch,
) {
    let mut control = Control {
        dirs,
        shards,
        settings,
        timers: Timers::new(settings, space.is_enabled()),
        started: Instant::now(),
        last_retention: None,
        set_aside: SetAsideWatch::new(settings.set_aside),
        written: Written::new(settings.notes_commits.then_some(shards)),
        space,
        removals,
    };

    loop {
        let first = control.wait_for_event(inbox);

        let now = Instant::now();
        let mut work = RoundWork::default();
        let full_before = control.space.full_count();
        for event in first.into_iter().chain(inbox.try_iter()).take(MAX_EVENTS_PER_ROUND) {
            if control.handle(event, &mut work, now).is_break() {
                return check_clock(dirs, shards, true);
            }
        }

        if control.timers.clock.is_due(now) {
            check_clock(dirs, shards, false);
            // The scrub shares this timer, so that an idle broker wakes no more often.
            shards.context().scrubber.poll(shards);
            dirs.poll_deleted_topics();
        }
        control.check_free_space(full_before, now);
        control.run_retention_if_due(now);
        if control.timers.flush.is_due(now) {
            send_to_all(shards, || Command::FlushDue);
        }
        control.expire_producers_if_due(now);
        if control.timers.resume_points.timer.is_due(now) {
            control.add_resume_points();
        }

        // The checkpoints are written before deletions are confirmed, because they know logs only by name.
        control.add_due_checkpoints(&mut work.checkpoints, now);
        if !work.checkpoints.is_empty() {
            let full_dirs = control.checkpoint_all_dirs(&Vec::from_iter(work.checkpoints), now);
            if !work.deletions.is_empty() {
                control.confirm_deletions(work.deletions, &full_dirs);
            }
        }

        if control.timers.trim.is_due(now) {
            release_free_pages();
        }
        control.removals.begin_due(now);
    }
}

impl Control<'_> {
    /// Returns the next event, or `None` if a timer or a removal is due first.
    fn wait_for_event(&self, inbox: &mpsc::Receiver<Event>) -> Option<Event> {
        let next = self.timers.deadlines().chain(self.removals.next_deadline()).min();
        let wait = next
            .map_or(Duration::from_mins(1), |due| due.saturating_duration_since(Instant::now()));

        match inbox.recv_timeout(wait) {
            Ok(event) => Some(event),
            Err(mpsc::RecvTimeoutError::Timeout) => None,
            Err(mpsc::RecvTimeoutError::Disconnected) => Some(Event::Stop),
        }
    }

    /// Handles an event, or adds it to `work`. Returns `Break` if the thread has to end.
    fn handle(&mut self, event: Event, work: &mut RoundWork, now: Instant) -> ControlFlow<()> {
        match event {
            Event::Truncated => work.checkpoints.extend(checkpoint::ALL_FILES),
            Event::SoleIsrFlushed => self.timers.sole_isr.request(),
            Event::BytesToRecoverChanged => self.timers.resume_points.request(),
            Event::Deleted(done) => {
                work.checkpoints.extend(checkpoint::ALL_FILES);
                work.deletions.push(done);
            }
            Event::RemoveDir(dir) => {
                self.shards.context().sync_queues.note_deletion(&dir);
                let delay = self.removal_delay(&dir, self.settings.file_delete_delay);
                self.removals.schedule(now + delay, Removal::Dir(dir));
            }
            Event::RemoveCopy(dir) => self.removals.schedule(now, Removal::Dir(dir)),
            Event::RemoveFiles(files) => {
                for file in files {
                    self.shards.context().sync_queues.note_deletion(file.path());
                    let configured = Duration::from_millis(file.delay_ms.max(0) as u64);
                    let delay = self.removal_delay(file.path(), configured);
                    // If the time overflows, the next start removes the file.
                    if let Some(at) = now.checked_add(delay) {
                        self.removals.schedule(at, Removal::File(file));
                    }
                }
            }
            Event::DirFailed(dir) => fail_dir(&dir, self.dirs, self.shards),
            Event::NoRoom(dir) => self.space.mark_full(&dir, now),
            Event::RoomNeeded(dir) => self.removals.make_due_in(&dir),
            Event::Stop => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    /// Returns the delay before a deleted file or folder is removed. A full disk needs the space at once.
    fn removal_delay(&self, path: &Path, configured: Duration) -> Duration {
        if self.space.is_full(path) { Duration::ZERO } else { configured }
    }

    /// Measures the free space if that is due, and reacts to full disks. `full_before` is the number of directories that were
    /// full before this round's events.
    fn check_free_space(&mut self, full_before: usize, now: Instant) {
        let is_check_due = self.timers.free_space.is_due(now);
        if is_check_due {
            self.timers.free_space.due = Some(now + self.space.check_dirs(self.dirs, now));
            self.dirs.poll_deleted_topics();
        }

        // A log whose write has found the disk full refuses appends until it is asked to retry.
        let has_filled = self.space.full_count() > full_before;
        let is_retry_due = is_check_due && (full_before > 0 || has_filled);
        if is_retry_due {
            send_to_all(self.shards, || Command::TryRoom);
        }

        // A new generation makes the fetchers check which of their replicas have free space.
        if is_retry_due || has_filled {
            self.dirs.full.next_generation();
        }
        if has_filled {
            self.removals.make_all_due();
        }
    }

    /// Starts retention at its interval, and more often while a disk is full.
    fn run_retention_if_due(&mut self, now: Instant) {
        let is_long_ago = |at: Instant| now.duration_since(at) >= space::RETAIN_EVERY;
        let is_urgent = self.space.is_any_full() && self.last_retention.is_none_or(is_long_ago);
        if self.timers.retention.is_due(now) || is_urgent {
            self.last_retention = Some(now);
            self.set_aside.begin_pass(self.dirs);
            send_to_all(self.shards, || Command::Retain);
        }
    }

    /// Expires inactive producers at the configured interval, and more often while the broker knows many producers.
    fn expire_producers_if_due(&mut self, now: Instant) {
        let producers = self.shards.producers();
        let is_crowded = self.timers.producer_count.is_due(now) && producers.is_crowded();
        if self.timers.producer_expiry.is_due(now) || is_crowded {
            send_to_all(self.shards, || Command::ExpireProducers);
        }

        if is_crowded {
            producers.report_crowding(now.duration_since(self.started).as_millis() as u64);
        }
    }

    /// Adds resume points in the directories whose recovery would take too long.
    fn add_resume_points(&mut self) {
        let logs = collect_checkpoints(self.shards);
        for dir in self.dirs.usable() {
            let here = logs.iter().filter(|log| log.dir.parent() == Some(dir));
            let sizes = here.map(|log| (log.bytes_to_recover, &log.partition));
            for partition in resume_points::choose(sizes.collect()) {
                // A log that fails reports that itself.
                let _ = self.shards.blocking_run_on(partition, |one| one.log.add_resume_point());
            }
        }
        self.timers.resume_points.on_done(Instant::now(), logs.len());
    }

    /// Adds the checkpoint files whose timers are due to `names`.
    fn add_due_checkpoints(&mut self, names: &mut IndexSet<&'static str>, now: Instant) {
        if self.timers.recovery_points.is_due(now) {
            names.extend([checkpoint::RECOVERY_POINT, checkpoint::CLEANED]);
            // A log may have moved, or may have got no resume point on a full disk.
            self.timers.resume_points.request();
        }
        if self.timers.log_starts.is_due(now) {
            names.insert(checkpoint::LOG_START);
        }

        if self.timers.high_watermarks.is_due(now) {
            // An idle broker does not visit its partitions.
            let has_commits = self.shards.context().take_has_commits();
            if has_commits || self.dirs.usable().any(|dir| self.written.is_overdue(dir, now)) {
                names.extend([checkpoint::HIGH_WATERMARK, checkpoint::SOLE_ISR]);
            }
        }
        if self.timers.sole_isr.timer.is_due(now) {
            names.insert(checkpoint::SOLE_ISR);
        }
    }

    /// Writes the checkpoint files `names` in each usable log directory. Returns the directories that had no room.
    fn checkpoint_all_dirs(&mut self, names: &[&'static str], now: Instant) -> Vec<PathBuf> {
        let logs = collect_checkpoints(self.shards);
        // Each deletion writes the checkpoints, and must not cost a system call for each other log.
        if names.contains(&checkpoint::RECOVERY_POINT)
            && self.timers.removed_logs.try_begin(Instant::now(), logs.len())
        {
            fail_removed_logs(&logs, self.dirs, self.shards);
        }

        let mut bytes = 0;
        let mut full_dirs = Vec::new();
        for dir in self.dirs.usable() {
            match write_checkpoints(dir, &logs, names, &mut self.written) {
                Ok(more) => bytes += more,
                // The former checkpoint stays. `note_commit` makes a later round retry the high watermarks.
                Err(e) if self.space.is_enabled() && file::is_full(&e) => {
                    self.space.mark_full(dir, now);
                    self.shards.context().note_commit();
                    full_dirs.push(dir.to_owned());
                }
                Err(e) => {
                    let shown = dir.display();
                    tracing::error!("Checkpoints of {shown} could not be written: {e}");
                    fail_dir(dir, self.dirs, self.shards);
                }
            }
        }

        if names.contains(&checkpoint::SOLE_ISR) {
            self.timers.sole_isr.on_done(Instant::now(), logs.len());
        }

        // Large checkpoints are written less often, to limit the wear of a memory card.
        let pause = Duration::from_secs((bytes / MAX_CHECKPOINT_BYTES_PER_SECOND) as u64);
        self.timers.recovery_points.postpone(now, pause);
        self.timers.log_starts.postpone(now, pause);
        self.timers.high_watermarks.postpone(now, pause);
        full_dirs
    }

    /// Makes the renames of deleted logs' folders durable, and notifies the callers that wait for that.
    fn confirm_deletions(
        &mut self,
        deletions: Vec<oneshot::Sender<Vec<PathBuf>>>,
        full_dirs: &[PathBuf],
    ) {
        if let Err(e) = self.dirs.sync() {
            tracing::error!("Deletions may be forgotten in a power cut: {e}");
        }
        for done in deletions {
            let _ = done.send(full_dirs.to_vec());
        }

        self.timers.trim = Timer::new(TRIM_DELAY, Duration::ZERO);
    }
}

/// Fails the directory of a partition whose folder was removed: its writes would be lost when this process ends. Java meets
/// that at the next new segment, and gives the log directory up too.
fn fail_removed_logs(logs: &[LogCheckpoint], dirs: &Dirs, shards: &Shards) {
    let is_gone = |dir: &Path| matches!(dir.try_exists(), Ok(false));
    for log in logs.iter().filter(|log| is_gone(&log.dir)) {
        // a log that is deleted leaves its shard before its folder is renamed, and one that moves has another folder there
        let looked = move |hosted: &mut Partition| Ok(is_gone(hosted.log.dir()));
        if !matches!(shards.blocking_run_on(&log.partition, looked), Ok(true)) {
            continue;
        }
        let Some(dir) = log.dir.parent().filter(|dir| !dirs.has_failed(dir)) else {
            continue;
        };

        tracing::error!(
            "{} was removed by hand or by a program that empties folders (such as systemd-tmpfiles in /tmp): its records are lost. Delete topics with kafka-topics.sh --delete, and set log.dirs to a folder that no program cleans up",
            log.dir.display()
        );
        fail_dir(dir, dirs, shards);
    }
}

/// Marks a log directory as failed. Its logs take no appends until the next start (Java: `LogManager.handleLogDirFailure`).
pub(in crate::shard) fn fail_dir(dir: &Path, dirs: &Dirs, shards: &Shards) {
    if dirs.mark_failed(dir) {
        tracing::warn!(
            "Stopping serving logs in dir {}: none of them takes further appends",
            dir.display()
        );
        send_to_all(shards, || Command::FailDir(dir.to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_that_become_alone_one_after_another_share_checkpoints() {
        for logs in [1_200, 12_000] {
            let mut now = Instant::now();
            let mut alone = PacedTask::new(now);
            let mut written_at = Vec::new();
            for log in 0..logs {
                alone.request();
                if alone.timer.is_due(now) {
                    alone.on_done(now, logs);
                    written_at.push(log);
                }
                now += Duration::from_millis(1);
            }

            assert_eq!(written_at[0], 0);
            assert_eq!(written_at.len(), 10, "with {logs} logs");
            assert!(alone.timer.is_due(now), "the last requests are served too");
        }
    }

    #[test]
    fn deletions_in_a_row_share_the_search_for_removed_logs() {
        for logs in [1_000, 10_000] {
            let start = Instant::now();
            let mut search = PacedTask::new(start);
            let times = (0..).map(|ms| start + Duration::from_millis(ms)).take(logs);
            assert_eq!(times.filter(|now| search.try_begin(*now, logs)).count(), 10);
        }
    }

    #[test]
    fn timers_begin_after_their_delay_and_repeat() {
        let delay = Duration::from_secs(30);
        let every = Duration::from_secs(5);
        let mut timer = Timer::new(delay, every);
        let start = timer.due.unwrap();
        assert!(!timer.is_due(start - Duration::from_millis(1)));
        assert!(timer.is_due(start));
        assert!(!timer.is_due(start));
        assert!(timer.is_due(start + every));
        let mut once = Timer::new(delay, Duration::ZERO);
        assert!(once.is_due(start + every));
        assert_eq!(once.due, None);
        let due = timer.due.unwrap();
        timer.postpone(due, Duration::from_secs(20));
        assert!(!timer.is_due(due + every) && timer.is_due(due + 4 * every));
        assert_eq!(Timer::new(Duration::MAX, Duration::MAX).due, None);
    }
}
