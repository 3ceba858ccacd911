//! Runs a story with the real store, and checks the start after each possible stop.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use harness::rng::Rng;
use sim::disk::{Folder, Moment, SimDisk, Stop};
use zk_service::ids::Zxid;
use zk_service::store::orders::DiskOrder;
use zk_service::store::scrub::{self, Meter, Verdict};
use zk_service::store::txnlog::Synced;
use zk_service::store::{Job, JobRunner, Store, StoreConfig, Worker};

use super::model::{Model, State, Step, creation_record, database_settings};

pub(super) type Checked<T = ()> = Result<T, Box<dyn Error>>;

pub(super) const DATA_DIR: &str = "/data";
const MAX_RECORD_BYTES: usize = 1 << 20;
/// Beginnings of the notes that only say that work was interrupted.
const HARMLESS_NOTES: [&str; 2] = ["finished what", "The server ended while"];

/// Work whose results the store reports only at its end.
#[derive(Debug, Clone, Copy)]
pub(super) enum Work {
    Start,
    Close,
    Batch(&'static [Step]),
    Purge,
    /// flips a bit of the first snapshot
    Damage,
}

pub(super) struct Story {
    /// the work that prepares the files, without stops
    pub(super) past: &'static [Work],
    pub(super) stopped: &'static [Work],
}

/// A runner that finishes each job at once. So a snapshot overtakes the unsynced log, as it may on a follower.
struct Inline;

impl JobRunner for Inline {
    fn start(&mut self, job: Job) {
        job.run().1.unwrap();
    }

    fn finish(&mut self) {}

    fn synced(&mut self, _: &Synced, _: u64, _: bool) {}
}

pub(super) struct Search {
    log_dir: &'static str,
    rng: Rng,
    worker: Option<Worker>,
    model: Model,
    /// the results of starts after second stops, most of which leave the same files as an earlier one
    known: BTreeMap<Folder, State>,
    pub(super) first_stops: usize,
    pub(super) second_stops: usize,
}

impl Search {
    pub(super) fn new(log_dir: &'static str, seed: u64) -> Self {
        Self {
            log_dir,
            rng: Rng::new(seed),
            worker: None,
            model: Model::default(),
            known: BTreeMap::new(),
            first_stops: 0,
            second_stops: 0,
        }
    }

    pub(super) fn run(&mut self, story: &Story) -> Checked {
        let disk = SimDisk::with_separate_folders(0);
        for &work in story.past {
            self.perform(&disk, work)?;
        }

        for &work in story.stopped {
            let (allowed, moments) = disk.record(|| self.perform(&disk, work));
            assert!(!moments.is_empty(), "{work:?} changes no file");
            let checked = self.check_moments(&moments, &allowed?);
            checked.map_err(|error| format!("during {work:?}: {error}"))?;

            // The store has reported the work as done, so no earlier state may return.
            let checked = self.check_moments(&[disk.moment()], &[self.model.state()]);
            checked.map_err(|error| format!("after {work:?}: {error}"))?;
        }
        Ok(())
    }

    /// Does the work, and returns the states that a stop during it may leave.
    fn perform(&mut self, disk: &SimDisk, work: Work) -> Checked<Vec<State>> {
        let mut states = vec![self.model.state()];
        match work {
            Work::Start => self.worker = Some(self.start(disk, Stop::Kill)?.0),
            Work::Close => self.worker.take().unwrap().close()?,
            Work::Batch(steps) => {
                let orders = steps.iter().flat_map(|&step| self.model.apply(step, &mut states));
                let worker = self.worker.as_mut().unwrap();
                worker.execute_orders(orders, &mut Inline, &mut Vec::new())?;
            }
            Work::Purge => self.worker.as_ref().unwrap().synced_log().purge(3, &mut |_| {})?,
            Work::Damage => {
                disk.flip_bit(&Path::new(DATA_DIR).join("version-2/snapshot.0"), 1, 0);
                self.model.is_damaged = true;
            }
        }
        Ok(states)
    }

    fn check_moments(&mut self, moments: &[Moment], allowed: &[State]) -> Checked {
        let mut left_by_power_cuts = Vec::new();
        for (changes, moment) in moments.iter().enumerate() {
            let seed = self.rng.next_u64();
            for stop in [Stop::Kill, Stop::PowerCut, Stop::TearingPowerCut { seed }] {
                self.first_stops += 1;
                let disk = moment.stop(stop);

                // Nothing is unsynced after a power cut, so equal files have an equal future.
                if stop != Stop::Kill {
                    let files = disk.contents();
                    if left_by_power_cuts.contains(&files) {
                        continue;
                    }
                    left_by_power_cuts.push(files);
                }

                self.check_recovery(&disk, stop, allowed).map_err(|error| {
                    let files = moment.stop(stop).files();
                    format!("{stop:?} after {changes} changes leaves {files:?}: {error}")
                })?;
            }
        }
        Ok(())
    }

    fn check_recovery(&mut self, disk: &SimDisk, first: Stop, allowed: &[State]) -> Checked {
        let (started, mut moments) = disk.record(|| self.start(disk, first));
        let (mut worker, state) = started?;
        check_state(state, allowed)?;

        moments.push(disk.moment());
        for (changes, moment) in moments.iter().enumerate() {
            for second in [Stop::Kill, Stop::PowerCut] {
                self.second_stops += 1;

                // A power cut may drop what a kill has left unsynced, but only until the member can vote with it.
                let is_recovering = changes + 1 < moments.len();
                let may_differ = first == Stop::Kill && second == Stop::PowerCut && is_recovering;
                let allowed = if may_differ { allowed } else { &[state] };

                let worst = if first == Stop::Kill { second } else { first };
                let found = self.read_state(&moment.stop(second), worst);
                let checked = found.and_then(|found| check_state(found, allowed));
                checked.map_err(|error| {
                    format!("{second:?} after {changes} changes of the recovery: {error}")
                })?;
            }
        }

        check_service(&mut worker, state)
    }

    fn read_state(&mut self, disk: &SimDisk, stop: Stop) -> Checked<State> {
        let files = disk.contents();
        if let Some(state) = self.known.get(&files) {
            return Ok(*state);
        }

        let (_, state) = self.start(disk, stop)?;
        self.known.insert(files, state);
        Ok(state)
    }

    /// Starts a member, and fails if it reports anything that `stop` does not explain.
    fn start(&self, disk: &SimDisk, stop: Stop) -> Checked<(Worker, State)> {
        let config = StoreConfig {
            log_dir: self.log_dir.into(),
            pre_alloc: 1024,
            ..StoreConfig::new(DATA_DIR)
        };
        let store = Store::open(Arc::new(disk.clone()), config)?;
        let (mut worker, loaded) = Worker::open_member(store, database_settings())?;
        let epochs = worker.load_epochs(loaded.found.zxid)?;

        for note in loaded.found.notes.iter().chain(&epochs.notes) {
            let is_harmless = HARMLESS_NOTES.iter().any(|harmless| note.starts_with(harmless));
            let is_explained = stop != Stop::Kill && note.starts_with("the torn end");
            if !is_harmless && !is_explained {
                return Err(format!("the start reports: {note}").into());
            }
        }

        let state = State {
            zxid: loaded.database.last_zxid(),
            digest: loaded.database.tree().digest(),
            current: epochs.current,
            accepted: epochs.accepted,
        };
        Ok((worker, state))
    }
}

fn check_state(found: State, allowed: &[State]) -> Checked {
    if allowed.contains(&found) {
        return Ok(());
    }
    Err(format!("the start finds {found:x?}, and the model allows {allowed:x?}").into())
}

/// Checks that the recovered member logs its next transaction, and that a scrub then raises no alarm.
fn check_service(worker: &mut Worker, state: State) -> Checked {
    // A member that the story has damaged waits for a leader's snapshot.
    if state.zxid == Zxid::NONE {
        return Ok(());
    }

    let zxid = state.zxid.next();
    let order = DiskOrder::Append { zxid, record: creation_record(zxid, "/next").into() };
    worker.execute_orders([order], &mut Inline, &mut Vec::new())?;

    let prepared = worker.prepare_scrub()?;
    let has_wrong_files = !prepared.restored.is_empty() || !prepared.wrong_epochs.is_empty();
    if has_wrong_files || worker.store().has_lost_files()? {
        return Err(format!("the scrub misses files: {prepared:?}").into());
    }

    let folders = worker.synced_log().folders();
    let meter: Arc<dyn Meter> = Arc::new(());
    let trail = prepared.trail.unwrap();
    let mut verdicts = vec![scrub::check_start(&folders, &trail, MAX_RECORD_BYTES, &meter)];
    let pass = scrub::Pass::new(folders, zxid, MAX_RECORD_BYTES)?;
    verdicts.extend(pass.files_from(Zxid::ZERO).iter().map(|file| pass.check(file, &meter)));
    if verdicts.iter().all(|verdict| matches!(verdict, Verdict::Intact)) {
        return Ok(());
    }
    Err(format!("the scrub reports {verdicts:?}").into())
}
