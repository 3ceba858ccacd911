//! The state of each log directory's scrub. `schedule` decides when it reads, and `previews` limits a loss.

mod previews;
pub(in crate::shard) mod schedule;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;
use std::time::Instant;

use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::{Condvar, Mutex, MutexGuard};
use proto_status::history::{self, Event, Kind};
use proto_status::scrub::Report;

use super::placement::Dirs;
use super::settings::ScrubSettings;
use crate::log::ops::Op;
use previews::Previews;
use schedule::{Now, Schedule};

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

    pub(in crate::shard) fn all(&self) -> impl Iterator<Item = &Arc<DirScrub>> {
        self.0.get().into_iter().flatten()
    }

    pub(in crate::shard) fn usable(&self) -> impl Iterator<Item = &Arc<DirScrub>> {
        self.all().filter(|dir| dir.is_usable())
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
pub(in crate::shard) struct DirScrub {
    pub(in crate::shard) path: PathBuf,
    /// the path as `log.dirs` has it
    pub(in crate::shard) name: PathBuf,
    dirs: Weak<Dirs>,
    pub(in crate::shard) bytes_per_second: u64,
    started_at: Instant,
    /// No holder of this lock waits for a disk or a shard.
    pub(in crate::shard) state: Mutex<State>,
    /// ends the pause of a pass that has to give way
    pub(in crate::shard) changed: Condvar,
}

#[derive(Debug)]
pub(in crate::shard) struct State {
    pub(in crate::shard) schedule: Schedule,
    pub(in crate::shard) previews: Previews,
    /// `Some` while a thread runs the schedule's jobs
    pub(in crate::shard) thread: Option<JoinHandle<()>>,
    pub(in crate::shard) is_closed: bool,
}

impl DirScrub {
    pub(in crate::shard) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(in crate::shard) fn now(&self) -> Now {
        Now { uptime_ms: self.started_at.elapsed().as_millis() as u64, wall_ms: now_ms() }
    }

    pub(in crate::shard) fn is_usable(&self) -> bool {
        self.dirs.upgrade().is_some_and(|dirs| !dirs.has_failed(&self.path))
    }

    /// A failure costs only the place of a pass, so it does not fail the directory.
    pub(in crate::shard) fn save(&self, report: &Report) {
        if let Err(error) = Op::ReplaceScrubReport(&self.path, report).run() {
            let name = self.name.display();
            tracing::warn!("The state of the scrub cannot be written to {name}: {error}");
            self.lock().schedule.on_failed_save(self.now());
        }
    }
}
