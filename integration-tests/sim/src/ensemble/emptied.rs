//! An operator removes the files of a running member, which then stops in the middle of a scrub or of a synchronization. It starts
//! again with a member of an older epoch. If its folder has got an epoch without the history, the ensemble becomes empty.

use std::path::Path;

use zk_service::store::Disk;
use zk_service::store::orders::DiskOrder;
use zk_service::store::scrub::{RepairError, plan_repair};

use super::accidents::{DATA_DIR, Step};
use super::files::Later;
use super::plan::{MS, Plan, SECOND};
use super::scenarios::{Scenario, base, by_snapshot};
use super::server::Live;
use super::world::{Event, World};

const REMOVAL_AT: u64 = 10 * SECOND;
const REMOVED: &str = "files of a running member removed";
/// The member has stopped only after its work, so a later stop shows nothing new.
pub const WORK_FINISHED: &str = "emptied member finished its work";

/// The work that the emptied member does until it stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Scrub,
    /// a new epoch, with the tree that it has in memory
    SyncFromMemory,
    /// a start, and a leader's snapshot
    SyncAfterStart,
}

impl Work {
    pub const ALL: [Self; 3] = [Self::Scrub, Self::SyncFromMemory, Self::SyncAfterStart];
}

#[derive(Debug, Clone, Copy)]
pub struct Removal {
    work: Work,
    /// the change of the files, from 1, at which the member stops
    step: u64,
    emptied: usize,
    outdated: usize,
    whole: usize,
}

pub(super) const EMPTIED_WHILE_RUNNING: Scenario = Scenario {
    name: "a running member is emptied",
    issues: &[],
    premise: &[REMOVED],
    build: |plan, rng| {
        *plan = Plan::with_removal(plan.seed, *rng.pick(&Work::ALL), 1 + rng.next_u64() % 30);
    },
};

impl Plan {
    /// Returns a run in which the emptied member stops at this step of its work.
    pub fn with_removal(seed: u64, work: Work, step: u64) -> Self {
        let emptied = (seed % 3) as usize;
        let outdated = (emptied + 1 + (seed % 2) as usize) % 3;
        let whole = 3 - emptied - outdated;

        let mut plan = base(seed);
        plan.removal = Some(Removal { work, step, emptied, outdated, whole });
        (plan.clients, plan.keepers, plan.think_us) = (1, 1, 300 * MS);
        // A regular snapshot would give the folder a history again.
        plan.snap_count = 10_000;
        if work == Work::SyncAfterStart {
            by_snapshot(&mut plan);
        }
        plan
    }
}

impl World {
    pub(super) fn schedule_removal(&mut self) {
        let Some(removal) = self.plan.removal else { return };
        self.schedule(2 * SECOND, Event::Accident(Step::Outdate(removal.outdated)));
        self.schedule(3 * SECOND, Event::Restart { server: removal.whole });
        self.schedule(REMOVAL_AT, Event::Accident(Step::Remove(removal)));
        self.schedule(16 * SECOND, Event::Accident(Step::RestartAfter(removal)));
    }

    pub(super) fn remove_files(&mut self, removal: Removal) {
        let Removal { work, step, emptied, whole, .. } = removal;
        self.coverage.happened(REMOVED);
        if work == Work::SyncAfterStart {
            self.kill(emptied);
        }

        let server = &mut self.servers[emptied];
        server.disk.sync_dir(Path::new(DATA_DIR)).expect("the disk works");
        server.disk.replace_folder(Path::new(DATA_DIR), Vec::new());
        server.owed.clear();
        server.aftermath.is_struck = true;
        if work == Work::SyncAfterStart {
            self.start(emptied);
        }

        // The member stays down after its stop, because the whole one would refill it.
        let server = &mut self.servers[emptied];
        server.enlisted = false;
        server.fail_after(step, self.rng.chance(50));
        match work {
            Work::Scrub => self.scrub(emptied),
            Work::SyncFromMemory => self.schedule(self.now, Event::Restart { server: whole }),
            Work::SyncAfterStart => {}
        }
    }

    fn scrub(&mut self, index: usize) {
        let server = &mut self.servers[index];
        let result = server.live.as_deref_mut().map(store_znodes_again);
        if server.disk.powered() {
            self.coverage.happened(WORK_FINISHED);
        }
        self.log(|| format!("the scrub of server {} ends: {result:?}", index + 1));
        self.disk_failed(index);
    }

    pub(super) fn restart_after(&mut self, removal: Removal) {
        let Removal { emptied, outdated, whole, .. } = removal;
        // A leader that serves needs the emptied member for its quorum.
        if self.led_since > REMOVAL_AT {
            self.coverage.happened(WORK_FINISHED);
        }
        if self.servers[emptied].live.is_some() {
            self.kill(emptied);
        }
        self.power_cut(whole);

        // A start refuses logs without a snapshot.
        let server = &mut self.servers[emptied];
        (server.enlisted, server.aftermath.may_refuse) = (true, true);
        for (server, delay_us) in [(emptied, 50 * MS), (outdated, 50 * MS), (whole, 2 * SECOND)] {
            self.schedule(self.now + delay_us, Event::Start { server });
        }
    }

    /// Checks that no server withholds its epoch from a folder that is whole.
    pub(super) fn check_no_false_loss(&mut self, index: usize) {
        let Some(live) = &self.servers[index].live else { return };
        if self.plan.removal.is_none() && matches!(live.worker.store().has_lost_files(), Ok(true)) {
            self.fail("Surface", format!("{} takes its files for lost", index + 1));
        }
    }
}

/// Changes the files as a requested scrub does.
fn store_znodes_again(live: &mut Live) -> Result<(), RepairError> {
    let worker = &mut live.worker;
    worker.prepare_scrub()?;
    let image = live.peer.database().ok_or(RepairError::NotServing)?.image();
    worker.execute_orders([DiskOrder::Roll], &mut Later::default(), &mut Vec::new())?;

    let folders = worker.synced_log().folders();
    let end = worker.synced_log().last_zxid();
    let plan = plan_repair(&folders, &[], Some(end), image.0.zxid(), end)?;
    let written = worker.store().snapshots().write(&*image.0)?;
    plan.set_aside(&folders, &written)?;
    worker.prepare_scrub()?;
    Ok(())
}
