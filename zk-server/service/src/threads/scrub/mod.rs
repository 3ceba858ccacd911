//! The thread that checks the snapshots and logs in the background, and has damaged ones replaced. `store/scrub/` judges the
//! files.
//!
//! `zkServer.sh scrub` requests a pass with the file [`REQUEST_FILE`], and reads the progress from the report's file. So it
//! needs no port and no login, and only a user who may write the data folder can start a pass.
//!
//! Files that were removed, moved or replaced are only reported, because their owner may have meant it. A requested pass stores
//! the znodes again.

mod identity;
mod pace;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, SystemTime};

use proto_runtime::format::text::{format_count, format_first_names, format_size};
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::Mutex;
use proto_status::history::{self, Event, Kind};
use proto_status::scrub::{Damage, Progress, Report};

use super::core::Core;
use super::jobs::{RepairOrder, Repaired};
use super::log::LogQueue;
use crate::config::Config;
use crate::core::io::Mode;
use crate::ids::Zxid;
use crate::net::voter::Voter;
use crate::store::StoreError;
use crate::store::VERSION_DIR;
use crate::store::orders::SyncedLog;
use crate::store::scrub::{Meter, Pass, RepairError, StoredFile, Verdict, check_start};
use crate::store::trail::Trail;
use identity::Identity;
use pace::Pace;

/// Name of the file in `dataDir` that requests a pass.
pub const REQUEST_FILE: &str = "scrub.request";

const WRONG_EPOCH: &str = "it was missing or had another epoch at the last scrub";

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time after a start, or after a pass that has failed, in which no pass begins by itself.
const START_DELAY: Duration = Duration::from_mins(10);
/// Time between two writes of the place of a pass.
const SAVE_INTERVAL: Duration = Duration::from_mins(1);
/// Time until a repair is tried again after an error of the disk. Each try may write a snapshot.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);
/// Seconds for which a pass waits for the commit of the damaged log's last transactions.
const COMMIT_WAIT_SECONDS: u32 = 5;
/// A record of up to this size is never too long, because `jute.maxbuffer` may have been larger when it was written.
const MIN_RECORD_LIMIT_BYTES: usize = 32 << 20;

/// The report, which the page and the metrics read too, and the operators' requests.
#[derive(Debug)]
pub struct ScrubState {
    data_dir: PathBuf,
    request_file: PathBuf,
    report: Mutex<Report>,
    /// requests that no finished pass has answered
    open_requests: AtomicU64,
}

impl ScrubState {
    pub(crate) fn read(data_dir: &Path) -> Self {
        // This start has read the epochs, and has no other znodes than those of its files.
        let mut report = Report::read(data_dir).unwrap_or_default();
        let loss = Damage::of_lost_files("", 0);
        report.damage.retain(|one| one.reason != loss.reason && one.reason != WRONG_EPOCH);

        Self {
            data_dir: data_dir.to_owned(),
            request_file: data_dir.join(REQUEST_FILE),
            report: Mutex::new(report),
            open_requests: AtomicU64::new(0),
        }
    }

    pub fn report(&self) -> Report {
        self.update(|report| report.clone())
    }

    fn update<T>(&self, change: impl FnOnce(&mut Report) -> T) -> T {
        change(&mut self.report.lock())
    }

    fn save(&self) {
        if let Err(error) = self.report().write(&self.data_dir) {
            let folder = self.data_dir.display();
            tracing::warn!("The state of the scrub cannot be written to {folder}: {error}");
        }
    }

    fn take_request(&self) {
        if self.request_file.exists() && std::fs::remove_file(&self.request_file).is_ok() {
            self.open_requests.fetch_add(1, Ordering::AcqRel);
        }
    }

    fn has_request(&self) -> bool {
        self.open_requests.load(Ordering::Acquire) > 0
    }
}

/// Names the data folders in a sentence.
pub fn describe_folders(config: &Config) -> String {
    let data_dir = config.data_dir.display();
    if config.data_log_dir == config.data_dir {
        return data_dir.to_string();
    }
    format!("{data_dir} or {}", config.data_log_dir.display())
}

/// The parts of the server that the scrub uses.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) config: Arc<Config>,
    pub(crate) core: Arc<Core>,
    pub(crate) log: Arc<LogQueue>,
    pub(crate) state: Arc<ScrubState>,
    /// set if this server is the voter of a Kafka node
    pub(crate) voter: Option<Arc<Voter>>,
}

/// Starts the thread. It ends with the process, which may interrupt a pass or a repair at any point.
pub(crate) fn start(parts: &Arc<Parts>) {
    let scrubber = Scrubber {
        parts: parts.clone(),
        identity: Identity::read(parts),
        damaged: Findings::default(),
        wrong_epochs: Vec::new(),
        is_requested: false,
        has_passed: false,
        idle_since: Instant::now(),
        failed_repair: None,
    };
    let thread = std::thread::Builder::new().name("scrub".to_owned());
    if let Err(error) = thread.spawn(move || scrubber.run()) {
        tracing::error!("cannot start a thread for the scrub: {error}");
    }
}

/// The damage that waits for a repair.
#[derive(Default)]
struct Findings {
    /// the names in the report, also those of small files
    subjects: Vec<String>,
    files: Vec<StoredFile>,
    /// a transaction that a start would not reach
    broken_at: Option<Zxid>,
}

impl Findings {
    fn is_empty(&self) -> bool {
        self.subjects.is_empty()
    }
}

/// Returns the last changes of `dataDir` and of the folders `version-2`.
fn read_change_times(config: &Config) -> [Option<SystemTime>; 3] {
    let snap_dir = config.data_dir.join(VERSION_DIR);
    let log_dir = config.data_log_dir.join(VERSION_DIR);
    [&config.data_dir, &snap_dir, &log_dir].map(|dir| dir.metadata().ok()?.modified().ok())
}

fn stopping_error() -> StoreError {
    StoreError::Datadir("the server is stopping".to_owned())
}

struct Scrubber {
    parts: Arc<Parts>,
    identity: Identity,
    damaged: Findings,
    wrong_epochs: Vec<PathBuf>,
    /// an operator has requested the last pass
    is_requested: bool,
    /// a pass has ended since the start of the server
    has_passed: bool,
    /// the start of the server, or the end of the last pass
    idle_since: Instant,
    /// the time of the last repair that the disk has refused
    failed_repair: Option<Instant>,
}

impl Scrubber {
    fn run(mut self) {
        let parts = self.parts.clone();
        let mut previous_times = None;
        let mut checked_times = None;
        loop {
            std::thread::sleep(POLL_INTERVAL);
            parts.state.take_request();

            // The check waits until the folders are quiet, because a new report would make a running `rm -r` fail.
            let times = Some(read_change_times(&parts.config));
            if times == previous_times && times != checked_times {
                self.report_lost_files();
                checked_times = times;
            }
            previous_times = times;

            let is_retry_due = self.failed_repair.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL);
            if parts.state.has_request() || self.is_pass_due() {
                self.scrub();
            } else if !self.damaged.is_empty() && is_retry_due && self.repair().is_ok() {
                parts.state.save();
            }
        }
    }

    /// Lists lost files as damage for as long as they are lost, and warns once.
    fn report_lost_files(&self) {
        let Some(Ok(is_lost)) = self.parts.log.has_lost_files() else { return };
        let scrub = &self.parts.state;
        let loss = Damage::of_lost_files(&describe_folders(&self.parts.config), now_ms());

        if !is_lost {
            scrub.update(|report| report.damage.retain(|known| known.subject != loss.subject));
        } else if scrub.update(|report| report.add_damage(loss.clone())) {
            tracing::warn!("{} ({})", loss.sentence(), loss.remedy);
        }

        let stored = Report::read(&scrub.data_dir).unwrap_or_default();
        if stored.damage != scrub.report().damage && scrub.data_dir.exists() {
            scrub.save();
        }
    }

    /// Fails if files are lost, and no operator has asked to store them again.
    fn check_may_write(&self) -> Result<(), StoreError> {
        if !self.is_requested && self.parts.log.has_lost_files().ok_or_else(stopping_error)?? {
            return Err(StoreError::LostFiles);
        }
        Ok(())
    }

    fn is_pass_due(&self) -> bool {
        let Some(interval_ms) = self.parts.config.files.scrub_interval_ms else {
            return false;
        };
        if self.idle_since.elapsed() < START_DELAY.min(Duration::from_millis(interval_ms)) {
            return false;
        }

        // Damage from before the start has to be found again, or shown to be gone.
        self.parts.state.update(|report| {
            let has_former_damage = !self.has_passed && !report.damage.is_empty();
            has_former_damage || report.is_pass_due(now_ms(), interval_ms)
        })
    }

    /// Runs a pass, and repairs what it has found.
    fn scrub(&mut self) {
        let parts = self.parts.clone();
        // A request that arrives during this pass gets a whole pass of its own.
        let requests = parts.state.open_requests.load(Ordering::Acquire);
        self.is_requested = requests > 0;
        if self.is_requested {
            parts.state.update(|report| report.place = None);
        }

        let checked = self.check_files();
        self.idle_since = Instant::now();
        match checked {
            Ok(()) => {}
            Err(StoreError::LostFiles) => return,
            Err(error) => {
                tracing::error!("The scrub cannot check the snapshots and logs: {error}");
                parts.state.update(|report| report.unchecked_files = 1);
            }
        }

        if !self.damaged.is_empty() {
            self.repair_after_pass();
        }
        self.report_wrong_epochs();

        parts.state.open_requests.fetch_sub(requests, Ordering::AcqRel);
        parts.state.update(|report| report.requested_passes += u64::from(requests > 0));
        parts.state.save();
    }

    fn report_wrong_epochs(&mut self) {
        const REMEDY: &str = "an election writes it again, so first scrub again; if only this remains and all other members serve, \
                              stop this one, remove that file, and start it";
        for path in self.wrong_epochs.drain(..) {
            let damage = Damage {
                subject: path.display().to_string(),
                reason: WRONG_EPOCH.to_owned(),
                found_ms: now_ms(),
                remedy: REMEDY.to_owned(),
            };
            tracing::error!("{} ({REMEDY})", damage.sentence());
            self.parts.state.update(|report| report.add_damage(damage));
        }
    }

    fn check_files(&mut self) -> Result<(), StoreError> {
        let parts = self.parts.clone();
        self.damaged = Findings::default();
        self.restore_small_files()?;

        let log = self.synced_log()?;
        let pass = Pass::new(log.folders(), log.last_zxid(), self.max_record_bytes())?;

        let place = parts.state.report().place;
        let first = place.and_then(|place| i64::from_str_radix(&place, 16).ok());
        let files = pass.files_from(Zxid(first.unwrap_or(0)));
        let total_bytes = files.iter().map(|file| file.named.len).sum();
        parts.state.update(|report| {
            report.progress = Progress { checked_bytes: 0, total_bytes };
            report.unchecked_files = 0;
        });

        let meter: Arc<dyn Meter> = Arc::new(Pace::new(parts.clone()));
        let mut last_save = Instant::now();
        let mut checked_bytes = 0;
        for file in &files {
            // After a restart, the pass has to find the damaged files again.
            if self.damaged.is_empty() && last_save.elapsed() >= SAVE_INTERVAL {
                parts
                    .state
                    .update(|report| report.place = Some(format!("{:x}", file.named.zxid.0)));
                parts.state.save();
                last_save = Instant::now();
            }

            if self.note_verdict(file.named.path.display().to_string(), pass.check(file, &meter)) {
                self.damaged.files.push(file.clone());
            }
            checked_bytes += file.named.len;
            parts.state.update(|report| report.progress.checked_bytes = checked_bytes);
        }

        // With a damaged file, the proof follows the repair.
        if self.damaged.files.is_empty() {
            self.prove_start()?;
        }

        self.finish_pass(files.len());
        Ok(())
    }

    fn synced_log(&self) -> Result<SyncedLog, StoreError> {
        self.parts.log.jobs().map(|jobs| jobs.log.clone()).ok_or_else(stopping_error)
    }

    fn max_record_bytes(&self) -> usize {
        self.parts.config.limits.longest_record.max(MIN_RECORD_LIMIT_BYTES)
    }

    /// Restores the folders and small files that a start needs. Returns the history that the other files must have.
    fn restore_small_files(&mut self) -> Result<Option<Trail>, StoreError> {
        self.check_may_write()?;
        let mut prepared = self.parts.log.prepare_scrub().ok_or_else(stopping_error)??;
        self.wrong_epochs = prepared.wrong_epochs;
        let folders = self.synced_log()?.folders();
        prepared.restored.extend(self.identity.restore(&self.parts, &folders)?);

        for path in prepared.restored {
            let reason = "it was missing or wrong, and is written again".to_owned();
            self.note_verdict(path.display().to_string(), Verdict::Damaged(reason));
        }
        Ok(prepared.trail)
    }

    /// Returns false, and notes the damage, if a start would not reach the last synced transaction.
    fn prove_start(&mut self) -> Result<bool, StoreError> {
        let mut checked = self.check_start()?;
        // A history that a leader replaces meanwhile looks broken, but only once.
        if matches!(checked, (Verdict::Damaged(_), _)) {
            checked = self.check_start()?;
        }

        let (verdict, last) = checked;
        let is_broken = self.note_verdict(describe_folders(&self.parts.config), verdict);
        self.damaged.broken_at = is_broken.then_some(last);
        Ok(!is_broken)
    }

    /// Returns the verdict, and the transaction that it is about.
    fn check_start(&mut self) -> Result<(Verdict, Zxid), StoreError> {
        let Some(trail) = self.restore_small_files()? else {
            let reason = std::io::Error::other("this member waits for a leader's snapshot");
            return Ok((Verdict::Unchecked(reason), Zxid::NONE));
        };

        let meter: Arc<dyn Meter> = Arc::new(Pace::unplanned(self.parts.clone()));
        let verdict =
            check_start(&self.synced_log()?.folders(), &trail, self.max_record_bytes(), &meter);
        Ok((verdict, trail.last()))
    }

    /// Returns whether the verdict is damage.
    fn note_verdict(&mut self, subject: String, verdict: Verdict) -> bool {
        match verdict {
            Verdict::Intact => false,
            Verdict::Unchecked(error) => {
                tracing::warn!("The scrub cannot open {subject}: {error}");
                self.parts.state.update(|report| report.unchecked_files += 1);
                false
            }
            Verdict::Damaged(reason) => {
                if !self.damaged.subjects.contains(&subject) {
                    self.damaged.subjects.push(subject.clone());
                }

                let damage = Damage { subject, reason, found_ms: now_ms(), remedy: String::new() };
                let sentence = damage.sentence();
                tracing::error!("{sentence} The server replaces it by a new snapshot");
                if self.parts.state.update(|report| report.add_damage(damage)) {
                    history::record(Event::new(Kind::Damage, &sentence));
                }
                true
            }
        }
    }

    fn finish_pass(&mut self, files: usize) {
        self.has_passed = true;
        let subjects = &self.damaged.subjects;
        let report = self.parts.state.update(|report| {
            report.last_pass_ms = Some(now_ms());
            report.place = None;
            report.damage.retain(|damage| subjects.contains(&damage.subject));
            report.clone()
        });

        let sentence = format!(
            "The scrub has read {} with {}: {} damaged, {} not checked",
            format_count(files, "file"),
            format_size(report.progress.total_bytes),
            subjects.len(),
            report.unchecked_files
        );
        tracing::info!("{sentence}");
        history::record(Event::new(Kind::Scrub, &format!("{sentence}.")));
    }

    fn repair_after_pass(&mut self) {
        let mut result = self.repair();
        for _ in 0..COMMIT_WAIT_SECONDS {
            if !matches!(result, Err(RepairError::Uncommitted)) {
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
            result = self.repair();
        }

        let Err(error) = result else {
            return;
        };
        let remedy = format!(
            "the repair waits, because {error}; keep the server running, and run zkServer.sh scrub when that is solved"
        );
        tracing::error!("Damaged files are not replaced yet: {remedy}");
        self.parts.state.update(|report| {
            for damage in &mut report.damage {
                damage.remedy.clone_from(&remedy);
            }
        });
    }

    fn repair(&mut self) -> Result<(), RepairError> {
        let repaired = self.order_repair().and_then(|repaired| self.confirm_repair(repaired));
        let has_disk_failed = matches!(
            repaired,
            Err(RepairError::Store(_) | RepairError::BadSnapshot { .. } | RepairError::Unproven)
        );
        self.failed_repair = has_disk_failed.then(Instant::now);
        let Repaired { snapshot, set_aside } = repaired?;

        let subject = format_first_names(std::mem::take(&mut self.damaged).subjects.into_iter());
        let report = self.parts.state.update(|report| {
            report.damage.clear();
            report.add_repair(&subject, now_ms());
            report.clone()
        });
        self.report_wrong_epochs();

        let sentence = format!("The new snapshot {} replaces {subject}", snapshot.display());
        tracing::warn!("{sentence}");
        history::record(Event::new(Kind::Damage, &format!("{sentence}.")));
        for path in set_aside {
            tracing::info!("Set aside as {}", path.display());
        }

        if let Some(finding) = report.failing_disk(&describe_folders(&self.parts.config), now_ms())
        {
            tracing::error!("{}", finding.sentence);
            history::record(Event::new(Kind::Damage, &finding.sentence));
        }
        Ok(())
    }

    /// Checks the files after a repair. A damaged file may have hidden a missing one, which then gets a repair of its own.
    fn confirm_repair(&mut self, repaired: Repaired) -> Result<Repaired, RepairError> {
        let was_broken = self.damaged.broken_at.is_some();
        self.damaged.files.clear();
        if self.prove_start()? {
            return Ok(repaired);
        }
        if was_broken {
            return Err(RepairError::Unproven);
        }

        let second = self.order_repair()?;
        self.confirm_repair(second)
    }

    /// Hands the present state to the log thread, and waits for the result.
    fn order_repair(&self) -> Result<Repaired, RepairError> {
        self.check_may_write()?;

        let (answer, result) = mpsc::channel();
        self.parts.core.with_server(move |server| {
            // A server without a quorum has also applied transactions that a leader may still cut.
            if server.mode() != Mode::ReadOnly {
                let damaged = self.damaged.files.clone();
                let broken_at = self.damaged.broken_at;
                self.parts.log.repair(RepairOrder {
                    image: server.image(),
                    damaged,
                    broken_at,
                    answer,
                });
            }
        });
        result.recv().unwrap_or(Err(RepairError::NotServing))
    }
}
