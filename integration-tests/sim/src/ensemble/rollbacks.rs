//! The logs of most members end early, while their `pairing` files are whole. All of these are in doubt, and one member still has every
//! transaction. It starts last, so the ensemble has to wait for it, and then has to serve without an operator and without a loss.

use std::path::Path;

use zk_service::store::PAIRING;

use super::accidents::{DATA_DIR, Disks, LOG_DIR, Step};
use super::plan::{MS, SECOND};
use super::scenarios::Scenario;
use super::world::{Event, World};
use crate::disk::Folder;

pub(super) const VOTED_IN_DOUBT: &str = "member in doubt voted with its files";

pub(super) const MOST_ROLLED_BACK: Scenario = Scenario {
    name: "most members are in doubt",
    issues: &[],
    premise: &[VOTED_IN_DOUBT],
    build: |plan, rng| {
        (plan.voters, plan.keepers, plan.has_log_disk) = (*rng.pick(&[3, 3, 5]), 1, true);
        (plan.clients, plan.think_us, plan.snap_count) = (2, 100 * MS, 20);
        plan.backup_at = Some(3 * SECOND + rng.next_u64() % SECOND);
    },
};

impl World {
    fn copy_folders(&self, server: usize) -> [Folder; 2] {
        [DATA_DIR, LOG_DIR].map(|dir| self.servers[server].disk.folder(Path::new(dir)))
    }

    pub(super) fn back_up(&mut self) {
        let backups = (0..self.plan.voters).map(|server| self.copy_folders(server)).collect();
        self.schedule(self.now + 10 * SECOND, Event::Accident(Step::RollBack(backups)));
    }

    pub(super) fn roll_back(&mut self, backups: Vec<[Folder; 2]>) {
        let longest = self.facts.durable.iter().max_by_key(|(_, end)| **end);
        let whole = longest.map_or(0, |(id, _)| super::server::index_of(*id));
        self.power_cut(whole);
        self.schedule(self.now + 5 * SECOND, Event::Start { server: whole });

        for (server, mut folders) in
            backups.into_iter().enumerate().filter(|(server, _)| *server != whole)
        {
            for (restored, present) in folders.iter_mut().zip(self.copy_folders(server)) {
                restored.retain(|(path, _)| !path.ends_with(PAIRING));
                restored.extend(present.into_iter().filter(|(path, _)| path.ends_with(PAIRING)));
            }
            self.replace_disks(server, Disks::Both, folders);
            self.servers[server].aftermath = Default::default();

            // A restart must not end the doubt.
            let at = self.now + 50 * MS + self.rng.next_u64() % SECOND;
            self.schedule(at, Event::Start { server });
            self.schedule(at + 2 * SECOND, Event::Restart { server });
        }
    }

    /// Notes that a member counts on its files again, which end at `end`.
    pub(super) fn on_vote_in_doubt(&mut self, index: usize, end: i64) {
        self.coverage.happened(VOTED_IN_DOUBT);
        let end = self.facts.real(end);
        let server = &mut self.servers[index];
        server.refills = false;
        self.facts.durable.insert(server.id(), end);
        if let Some(live) = &mut server.live {
            live.tail = end;
        }

        // In a random run, the accidents may have left no member whole.
        if self.plan.backup_at.is_none() {
            self.note_lost_data(index, end);
        }
    }
}
