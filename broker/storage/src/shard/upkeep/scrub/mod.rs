//! The scrub: reads each segment about once a month, so that damage is found while other replicas still have the records.
//! Java has no such reader.
//!
//! Each log directory has its own schedule, and a thread only while a pass runs. The control thread starts due passes, and is the
//! only writer of the report's file until the broker stops. No decision about data rests on that file.
//!
//! `schedule` decides, `pace` sets the speed, `pass` reads, and `status` answers operators. `previews` limits a loss.
//!
//! - The tool repeats its request for a pass with each poll. So a pass at full speed ends soon after its tool, without a request
//!   to cancel it.
//! - Rejected: a date for each segment. Compaction and repairs would have to keep it, and each date is a write.

mod pace;
mod pass;
mod previews;
mod schedule;
mod status;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use broker_common::config::KafkaConfig;
use proto_runtime::process::clock::now_ms;
use proto_status::history::{self, Event, Kind};
use proto_status::scrub::Report;

use crate::shard::manager::Dirs;
use crate::shard::shards::Shards;
use pass::Pass;
use previews::Previews;
use schedule::{Job, Now, Schedule};

/// Priority of a scrub thread. The disk schedulers that know priorities derive theirs from it.
const NICE: i32 = 10;

#[derive(Debug, Clone, Copy)]
pub struct ScrubSettings {
    /// `log.scrub.interval.ms`; `None`: only requested passes run
    pub interval_ms: Option<u64>,
    /// `log.scrub.bytes.per.second`
    pub bytes_per_second: u64,
}

impl ScrubSettings {
    pub(in crate::shard) const OFF: Self = Self { interval_ms: None, bytes_per_second: u64::MAX };

    pub(in crate::shard) fn from_config(config: &KafkaConfig) -> Self {
        Self {
            interval_ms: u64::try_from(config.log_scrub_interval_ms).ok().filter(|ms| *ms > 0),
            bytes_per_second: config.log_scrub_bytes_per_second,
        }
    }
}

/// The scrubs of all log directories.
#[derive(Debug, Default)]
pub(in crate::shard) struct Scrubber(OnceLock<Vec<Arc<DirScrub>>>);

impl Scrubber {
    /// Reads the reports. A directory without a readable one begins with a new pass.
    pub(in crate::shard) fn attach(&self, dirs: &Arc<Dirs>, settings: ScrubSettings) {
        let scrub_of = |path: &Path| {
            let report = Report::read(path).unwrap_or_default();
            let schedule = Schedule::new(settings.interval_ms, report);
            Arc::new(DirScrub {
                path: path.to_owned(),
                name: dirs.log_dirs.configured_path(path),
                dirs: Arc::downgrade(dirs),
                bytes_per_second: settings.bytes_per_second,
                started_at: Instant::now(),
                state: Mutex::new(State {
                    schedule,
                    previews: Previews::default(),
                    thread: None,
                    is_closed: false,
                }),
                changed: Condvar::new(),
            })
        };
        let _ = self.0.set(dirs.log_dirs.paths().map(scrub_of).collect());
    }

    fn all(&self) -> impl Iterator<Item = &Arc<DirScrub>> {
        self.0.get().into_iter().flatten()
    }

    fn usable(&self) -> impl Iterator<Item = &Arc<DirScrub>> {
        self.all().filter(|dir| dir.is_usable())
    }

    /// Starts the passes that are due, and writes the reports that are due. Waits for the disk.
    pub(in crate::shard) fn poll(&self, shards: &Shards) {
        for dir in self.usable() {
            dir.start_if_due(shards);

            let report = dir.lock().schedule.take_due_report(dir.now());
            if let Some(report) = report {
                dir.save(&report);
            }
        }
    }

    /// Records a finished repair in the report of its log directory.
    pub(in crate::shard) fn add_repair(&self, log_dir: &Path, subject: &str) {
        let Some(dir) = self.all().find(|dir| dir.path == log_dir) else {
            return;
        };
        let now = dir.now();

        let mut state = dir.lock();
        if !state.schedule.add_repair(subject, now) {
            return;
        }
        let advice = state.schedule.report().failing_disk(&dir.name.to_string_lossy(), now.wall_ms);
        drop(state);

        if let Some(finding) = advice {
            tracing::error!("{}", finding.sentence);
            history::record(Event::new(Kind::Damage, &finding.sentence));
        }
    }

    /// Ends the passes, and stores their places. The control thread must have ended.
    pub(in crate::shard) fn close(&self) {
        for dir in self.all() {
            let mut state = dir.lock();
            state.is_closed = true;
            let thread = state.thread.take();
            drop(state);

            dir.changed.notify_all();
            if let Some(thread) = thread {
                let _ = thread.join();
            }
        }

        for dir in self.usable() {
            let report = dir.lock().schedule.take_changed_report();
            if let Some(report) = report {
                dir.save(&report);
            }
        }
    }
}

/// The scrub of one log directory.
#[derive(Debug)]
struct DirScrub {
    path: PathBuf,
    /// the path as `log.dirs` has it
    name: PathBuf,
    dirs: Weak<Dirs>,
    bytes_per_second: u64,
    started_at: Instant,
    /// No holder of this lock waits for a disk or a shard.
    state: Mutex<State>,
    /// ends the pause of a pass that has to give way
    changed: Condvar,
}

#[derive(Debug)]
struct State {
    schedule: Schedule,
    previews: Previews,
    /// `Some` while a thread runs the schedule's jobs
    thread: Option<JoinHandle<()>>,
    is_closed: bool,
}

impl DirScrub {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Now {
        Now { uptime_ms: self.started_at.elapsed().as_millis() as u64, wall_ms: now_ms() }
    }

    fn is_usable(&self) -> bool {
        self.dirs.upgrade().is_some_and(|dirs| !dirs.has_failed(&self.path))
    }

    fn next_job(&self, state: &mut State) -> Option<Job> {
        if state.is_closed || !self.is_usable() {
            return None;
        }
        state.schedule.next_job(self.now())
    }

    fn start_if_due(self: &Arc<Self>, shards: &Shards) {
        let mut state = self.lock();
        if state.thread.is_some() || self.next_job(&mut state).is_none() {
            return;
        }

        let dir = self.clone();
        let shards = shards.clone();
        let builder = std::thread::Builder::new().name("log-scrub".into());
        match builder.spawn(move || dir.run_jobs(&shards)) {
            Ok(thread) => state.thread = Some(thread),
            Err(error) => {
                tracing::warn!("The scrub waits, because its thread cannot start: {error}")
            }
        }
    }

    fn run_jobs(&self, shards: &Shards) {
        let _ = rustix::process::nice(NICE);
        loop {
            let mut state = self.lock();
            let Some(job) = self.next_job(&mut state) else {
                state.thread = None;
                return;
            };
            drop(state);

            Pass::run(self, shards, &job);
        }
    }

    /// Waits for `time`. Returns false as soon as the job has to end.
    fn wait_while_wanted(&self, job: &Job, time: Duration) -> bool {
        let is_wanted = |state: &mut State| {
            !state.is_closed && self.is_usable() && state.schedule.is_wanted(job, self.now())
        };
        let waited = self.changed.wait_timeout_while(self.lock(), time, is_wanted);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        is_wanted(&mut state)
    }

    /// A failure costs only the place of a pass, so it does not fail the directory.
    fn save(&self, report: &Report) {
        if let Err(error) = report.write(&self.path) {
            let name = self.name.display();
            tracing::warn!("The state of the scrub cannot be written to {name}: {error}");
            self.lock().schedule.on_failed_save(self.now());
        }
    }
}
