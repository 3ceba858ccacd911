//! Jobs of large installations. Ours runs each at its full size and at a tenth of it, and Apache's at the tenth, because
//! its idle brokers would fill a small machine at the full size.
//!
//! A job runs once, because the large ones take minutes. The jobs on partitions share one cluster. If one of them fails,
//! the next one gets a new cluster, so that it does not pay for the unfinished work.
//!
//! - The goals next to Apache's are for the tenth, at which it runs the jobs of the shared cluster. Its brokers use Apache's ZooKeeper,
//!   and may have 3 GB of heap.
//! - At the tenth, both the job and its cluster are smaller. The job with 30 brokers has 3 brokers then, and the same partitions.
//! - The job that creates topics has a cluster of its own, and sends 400 topics in each request.
//! - A change of settings, quotas or passwords ends with its response.
//! - The restore fills the log directories of four brokers one after the other, and starts these brokers.
//! - A job that takes more than 10 minutes fails the run. `--shrink 100` tries the jobs out.

mod admin;
mod backup;
mod failures;
mod groups;
mod jobs;
mod meter;
mod separate;
mod shared;
mod site;
pub(crate) mod tables;
mod topics;

use std::path::Path;

use anyhow::{Result, ensure};

use crate::plan::{Group, Plan};
use crate::program::Program;
use crate::report::Report;
use jobs::Job;
use meter::{Meter, Size};
use site::Site;

/// A file system in memory, where an `fdatasync` costs nothing.
pub(crate) const RAM: &str = "/dev/shm";

/// The jobs that the manual shows. A run without options has only these, at their full size.
const PUBLISHED_JOBS: [Job; 8] = [
    jobs::KILL_LEADER,
    jobs::WIPED,
    jobs::KILL_CONTROLLER,
    jobs::RECOVER,
    jobs::POWER_CUT,
    jobs::ONE_BROKER,
    jobs::CREATE_ZNODES,
    jobs::LOAD_ZNODES,
];

pub(crate) fn is_published(name: &str) -> bool {
    PUBLISHED_JOBS.iter().any(|job| job.name == name)
}

/// Jobs that depend on each other, and the function that runs them.
struct Stage<F> {
    jobs: &'static [Job],
    run: F,
}

/// Begins and ends with all replicas in sync.
type OnSharedCluster = fn(&mut Meter, &mut Site) -> Result<()>;
/// Starts servers of its own in a folder.
type OnOwnServers = fn(&mut Meter, &Path) -> Result<()>;

const SHARED_STAGES: [Stage<OnSharedCluster>; 12] = [
    Stage { jobs: &[jobs::SETTINGS], run: admin::change_settings },
    Stage { jobs: &[jobs::CREATE_ACLS, jobs::DELETE_ACLS], run: admin::change_acls },
    Stage { jobs: &[jobs::USERS], run: admin::add_users },
    Stage { jobs: &[jobs::GROUPS], run: groups::join_and_commit },
    Stage { jobs: &[jobs::DELETE], run: admin::delete_topic },
    Stage { jobs: &[jobs::IDLE], run: shared::stay_idle },
    Stage {
        jobs: &[jobs::SHUTDOWN, jobs::LAST_IN_SYNC, jobs::RESTART, jobs::ELECT],
        run: failures::stop_two_brokers,
    },
    Stage { jobs: &[jobs::KILL_LEADER, jobs::WIPED], run: failures::replace_broker },
    Stage { jobs: &[jobs::KILL_CONTROLLER, jobs::RECOVER], run: failures::kill_controller },
    Stage { jobs: &[jobs::POWER_CUT], run: failures::cut_power },
    Stage { jobs: &[jobs::REASSIGN], run: admin::reassign },
    Stage { jobs: &[jobs::BACKUP, jobs::RESTORE], run: backup::back_up_and_restore },
];

const SEPARATE_STAGES: [Stage<OnOwnServers>; 5] = [
    Stage { jobs: &[jobs::CREATE], run: separate::create_topics },
    Stage { jobs: &[jobs::ONE_BROKER], run: separate::fill_one_broker },
    Stage { jobs: &[jobs::RETENTION], run: separate::expire_segments },
    Stage { jobs: &[jobs::BROKERS], run: separate::start_many_brokers },
    Stage { jobs: &[jobs::CREATE_ZNODES, jobs::LOAD_ZNODES], run: separate::fill_zookeeper },
];

impl<F> Stage<F> {
    fn is_wanted(&self, plan: &Plan) -> bool {
        plan.wants_any(Group::Scale, self.jobs.iter().map(|job| job.name))
    }
}

pub(crate) fn run(plan: &Plan, _: &Path, report: &mut Report) -> Result<()> {
    let dir = tempfile::Builder::new().prefix("bench").tempdir_in(RAM)?;

    let mut failures = 0;
    for program in plan.programs(&[Program::Apache, Program::Ours, Program::Baseline]) {
        if !plan.has_default_loads() {
            failures += run_stages(&mut Meter::new(plan, program, Size::Tenth, report), dir.path());
        }
        if !program.is_java() {
            failures += run_stages(&mut Meter::new(plan, program, Size::Full, report), dir.path());
        }
    }

    ensure!(failures == 0, "{failures} jobs have failed");
    Ok(())
}

/// Returns the number of stages that have failed.
#[allow(clippy::print_stderr, reason = "the benchmark's output")]
fn run_stages(meter: &mut Meter, dir: &Path) -> usize {
    let plan = meter.plan;
    let title = meter.program.title();
    let mut failures = 0;
    let mut note = |error: anyhow::Error| {
        eprintln!("{title}: {error:#}");
        failures += 1;
    };

    let mut intact = None;
    for stage in SHARED_STAGES.iter().filter(|stage| stage.is_wanted(plan)) {
        let mut site = match intact.take().map_or_else(|| shared::start(meter, dir), Ok) {
            Ok(site) => site,
            Err(error) => {
                note(error);
                break;
            }
        };
        match (stage.run)(meter, &mut site) {
            Ok(()) => intact = Some(site),
            Err(error) => note(error),
        }
    }
    drop(intact);
    if meter.program.is_java() {
        return failures;
    }

    for stage in SEPARATE_STAGES.iter().filter(|stage| stage.is_wanted(plan)) {
        if let Err(error) = (stage.run)(meter, dir) {
            note(error);
        }
    }
    failures
}
