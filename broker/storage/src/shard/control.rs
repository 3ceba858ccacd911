//! The control thread: timers of all logs, checkpoint files, what is to be removed when. Mirrors the
//! background tasks of Java's `LogManager`.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use indexmap::IndexSet;
use proto_runtime::process::allocator::release_free_pages;
use proto_runtime::process::clock::now_ms;
use tokio::sync::oneshot;

use super::checkpoints::{Written, collect_checkpoints, write_checkpoints};
use super::command::{Command, LogCheckpoint};
use super::manager::Dirs;
use super::partition::Partition;
use super::removal::{Removal, Removals};
use super::set_aside::SetAsideWatch;
use super::settings::LogManagerSettings;
use super::shards::Shards;
use super::space::{self, SpaceWatch};
use crate::log::{FileToDelete, KnownProducers, checkpoint, file};

/// The control thread's events.
pub(super) enum Event {
    /// a recovery point fell
    CheckpointRecoveryPoints,
    /// a leader that is alone in sync has everything on its disk, and the next power cut may come at any moment
    StandsAlone,
    /// logs were deleted; answered once the checkpoints know nothing of them any more
    Deleted(oneshot::Sender<()>),
    /// a renamed directory is to be removed
    RemoveDir(PathBuf),
    /// the same for a copy that has had no readers
    RemoveCopy(PathBuf),
    /// renamed files are to be removed
    RemoveFiles(Vec<FileToDelete>),
    /// a log in this directory could not be written
    DirFailed(PathBuf),
    /// one found no room there
    NoRoom(PathBuf),
    /// a disk is close to full, so deleted files must not wait for their delay
    RoomNeeded(PathBuf),
    /// end the thread
    Stop,
}

fn send_to_all(shards: &Shards, command: impl Fn() -> Command) {
    for sender in shards.senders() {
        let _ = sender.blocking_send(command());
    }
}

/// Each checkpoint has all partitions, however few have changed: with many of them it is written less often, so that a
/// memory card is written at this rate at most. Anything that a checkpoint misses is found again in the logs.
const BYTES_A_SECOND: usize = 16 << 10;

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

/// A thing to do again and again.
struct Timer {
    every: Duration,
    due: Option<Instant>,
}

impl Timer {
    /// First after `initial`, as the scheduled tasks of Java's `LogManager`.
    fn new(initial: Duration, every: Duration) -> Self {
        Self { every, due: Instant::now().checked_add(initial) }
    }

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

/// Schedules the checkpoint of the logs that are alone in sync. Thousands of logs ask for it one after another when a broker
/// stops, and each checkpoint visits all logs. So the first request is served at once, and later ones after a pause.
struct AloneCheckpoint {
    timer: Timer,
    earliest: Instant,
}

impl AloneCheckpoint {
    const PAUSE_PER_LOG: Duration = Duration::from_micros(100);

    fn new(now: Instant) -> Self {
        Self { timer: Timer { every: Duration::ZERO, due: None }, earliest: now }
    }

    fn request(&mut self) {
        self.timer.due = Some(self.earliest);
    }

    /// Starts the pause after a checkpoint of this number of logs.
    fn on_written(&mut self, now: Instant, logs: usize) {
        self.timer.due = None;
        self.earliest = now + Self::PAUSE_PER_LOG * u32::try_from(logs).unwrap_or(u32::MAX);
    }
}

/// Queued events that one round takes. They share one visit of all logs.
const MAX_EVENTS_PER_ROUND: usize = 100_000;

/// Has the shards look at their followers, from a thread that touches no disk and waits for no shard: a look that is late shows
/// that this broker or that shard stood still. Ends with the shards.
pub(super) fn spawn_follower_checks(shards: &Shards, lag_max: Duration) -> std::io::Result<()> {
    // Java looks each half of it, so that one leaves after up to half as long again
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

/// The control thread: timers, checkpoints, directories that have failed.
pub(super) fn run_control_loop(
    inbox: &mpsc::Receiver<Event>,
    dirs: &Dirs,
    shards: &Shards,
    settings: &LogManagerSettings,
    (mut removals, mut space): (Removals, SpaceWatch),
) {
    let later = |every| Timer::new(settings.initial_task_delay, every);
    let again = |every| Timer::new(every, every);
    let mut retention = later(settings.retention_check_interval);
    let mut flush = later(settings.flush_check_interval);
    let mut recovery = later(settings.recovery_checkpoint_interval);
    let mut starts = later(settings.start_offset_checkpoint_interval);
    let mut marks = again(settings.high_watermark_checkpoint_interval);
    let mut producers = again(settings.producer_expiration_check_interval);
    let mut crowd = again(Duration::from_secs(30));

    let mut room = if space.is_enabled() {
        Timer::new(Duration::ZERO, space::MAX_CHECK_INTERVAL)
    } else {
        again(Duration::MAX)
    };
    let mut trim = again(Duration::MAX);
    let mut clock = Timer::new(Duration::ZERO, CLOCK_CHECK_INTERVAL);
    let mut alone = AloneCheckpoint::new(Instant::now());
    let set_aside = SetAsideWatch::new(settings.set_aside);
    let mut retained = None;
    let mut written =
        Written { takers_of_notes: settings.notes_commits.then_some(shards), ..Written::default() };

    loop {
        let timers = [
            &retention,
            &flush,
            &recovery,
            &starts,
            &marks,
            &producers,
            &crowd,
            &room,
            &trim,
            &clock,
            &alone.timer,
        ];
        let next = timers.iter().filter_map(|t| t.due).chain(removals.next_deadline()).min();
        let wait = next
            .map_or(Duration::from_secs(60), |due| due.saturating_duration_since(Instant::now()));
        let first = match inbox.recv_timeout(wait) {
            Ok(event) => Some(event),
            Err(mpsc::RecvTimeoutError::Timeout) => None,
            Err(mpsc::RecvTimeoutError::Disconnected) => Some(Event::Stop),
        };

        let now = Instant::now();
        let mut names = IndexSet::new();
        let mut waits = Vec::new();
        let full_before = space.full_count();
        for event in first.into_iter().chain(inbox.try_iter()).take(MAX_EVENTS_PER_ROUND) {
            match event {
                Event::CheckpointRecoveryPoints => {
                    names.extend([checkpoint::RECOVERY_POINT, checkpoint::CLEANED]);
                }
                Event::StandsAlone => alone.request(),
                Event::Deleted(done) => {
                    names.extend([
                        checkpoint::RECOVERY_POINT,
                        checkpoint::LOG_START,
                        checkpoint::HIGH_WATERMARK,
                        checkpoint::CLEANED,
                        checkpoint::ALONE,
                    ]);
                    waits.push(done);
                }
                Event::RemoveDir(dir) => {
                    let delay = if space.is_full(&dir) {
                        Duration::ZERO
                    } else {
                        settings.file_delete_delay
                    };
                    removals.schedule(now + delay, Removal::Dir(dir));
                }
                Event::RemoveCopy(dir) => removals.schedule(now, Removal::Dir(dir)),
                Event::RemoveFiles(files) => {
                    for file in files {
                        let delay = if space.is_full(file.path()) {
                            Duration::ZERO
                        } else {
                            Duration::from_millis(file.delay_ms.max(0) as u64)
                        };
                        // A time that no clock reaches: left to the next start.
                        if let Some(at) = now.checked_add(delay) {
                            removals.schedule(at, Removal::File(file));
                        }
                    }
                }
                Event::DirFailed(dir) => fail_dir(&dir, dirs, shards),
                Event::NoRoom(dir) => space.mark_full(&dir, now),
                Event::RoomNeeded(dir) => removals.make_due_in(&dir),
                Event::Stop => return check_clock(dirs, shards, true),
            }
        }

        if clock.is_due(now) {
            check_clock(dirs, shards, false);
            // The scrub shares this timer, so that an idle broker wakes no more often.
            shards.context().scrubber.poll(shards);
        }
        let is_check_due = room.is_due(now);
        if is_check_due {
            room.due = Some(now + space.check_dirs(dirs, now));
        }
        let has_filled = space.full_count() > full_before;
        let is_retry_due = is_check_due && (full_before > 0 || has_filled);
        if is_retry_due {
            send_to_all(shards, || Command::TryRoom);
        }
        if is_retry_due || has_filled {
            dirs.full.next_generation();
        }
        if has_filled {
            removals.make_all_due();
        }
        let rested = |at: Instant| now.duration_since(at) >= space::RETAIN_EVERY;
        let is_urgent = space.is_any_full() && retained.is_none_or(rested);
        if retention.is_due(now) || is_urgent {
            retained = Some(now);
            set_aside.begin_pass(dirs);
            send_to_all(shards, || Command::Retain);
        }
        if flush.is_due(now) {
            send_to_all(shards, || Command::FlushDue);
        }
        let is_crowded = crowd.is_due(now) && shards.producers().is_crowded();
        if producers.is_due(now) || is_crowded {
            send_to_all(shards, || Command::ExpireProducers);
        }
        if is_crowded && !shards.producers().has_room() {
            tracing::warn!(
                "The partitions of this broker know {} producers that wrote within the hour, which is the most: new ones \
                 are refused (NOT_ENOUGH_REPLICAS) and try again. Does a client make a new producer for each record?",
                KnownProducers::MAX_PRODUCERS
            );
        }
        for (timer, due) in [
            (&mut recovery, &[checkpoint::RECOVERY_POINT, checkpoint::CLEANED][..]),
            (&mut starts, &[checkpoint::LOG_START]),
        ] {
            if timer.is_due(now) {
                names.extend(due.iter().copied());
            }
        }
        let is_overdue =
            |dir: &Path| written.marks.get(dir).is_some_and(|marks| marks.is_overdue(now));
        // an idle broker does not visit its partitions
        if marks.is_due(now)
            && (shards.context().take_has_commits() || dirs.usable().any(is_overdue))
        {
            names.extend([checkpoint::HIGH_WATERMARK, checkpoint::ALONE]);
        }
        if alone.timer.is_due(now) {
            names.insert(checkpoint::ALONE);
        }
        if !names.is_empty() {
            let names = Vec::from_iter(names);
            let logs = collect_checkpoints(shards);
            if names.contains(&checkpoint::RECOVERY_POINT) {
                fail_removed_logs(&logs, dirs, shards);
            }

            let mut bytes = 0;
            for dir in dirs.log_dirs.paths().filter(|dir| !dirs.has_failed(dir)) {
                match write_checkpoints(dir, &logs, &names, &mut written) {
                    Ok(more) => bytes += more,
                    // what is older is found again in the logs
                    Err(e) if space.is_enabled() && file::is_full(&e) => {
                        space.mark_full(dir, now);
                        shards.context().note_commit();
                    }
                    Err(e) => {
                        let shown = dir.display();
                        tracing::error!("Checkpoints of {shown} could not be written: {e}");
                        fail_dir(dir, dirs, shards);
                    }
                }
            }

            if names.contains(&checkpoint::ALONE) {
                alone.on_written(Instant::now(), logs.len());
            }

            let pause = Duration::from_secs((bytes / BYTES_A_SECOND) as u64);
            for timer in [&mut recovery, &mut starts, &mut marks] {
                timer.postpone(now, pause);
            }
        }
        if !waits.is_empty() {
            // the folders of deleted logs have other names since
            if let Err(e) = dirs.sync() {
                tracing::error!("Deletions may be forgotten in a power cut: {e}");
            }
            for done in waits {
                let _ = done.send(());
            }
            trim = Timer::new(TRIM_DELAY, Duration::ZERO);
        }
        if trim.is_due(now) {
            release_free_pages();
        }
        removals.begin_due(now);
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

/// Nothing more is written there until the next start (Java: `LogManager.handleLogDirFailure`).
pub(super) fn fail_dir(dir: &Path, dirs: &Dirs, shards: &Shards) {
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
            let mut alone = AloneCheckpoint::new(now);
            let mut written_at = Vec::new();
            for log in 0..logs {
                alone.request();
                if alone.timer.is_due(now) {
                    alone.on_written(now, logs);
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
