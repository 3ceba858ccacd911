//! Several links of one id at a leader. A copied card runs next to its original, or a member returns while its former link is
//! half open.
//!
//! The rules know the copy by its machine, and the servers know it by the original's id. All dials go to the original. An
//! election port keeps one connection for each id, so votes go to the twin that has sent the last one.

use std::path::Path;

use proto::quorum::PacketType;
use zk_service::ids::ServerId;

use super::accidents::{DATA_DIR, Step};
use super::faults::Kind;
use super::net::End;
use super::plan::{MS, SECOND};
use super::scenarios::{Scenario, TRUNC, often, uncommitted_tails};
use super::server::index_of;
use super::world::{Event, World};

const COPIED: &str = "copied card started";
pub(super) const LEFT_HALF_OPEN: &str = "link left half open after a restart";

pub(super) const COPIED_CARD: Scenario = Scenario {
    name: "a copied card runs next to its original",
    issues: &[],
    premise: &[COPIED],
    build: |plan, _| {
        (plan.spares, plan.keepers) = (1, 1);
        plan.copy_at = Some(2 * SECOND);
    },
};

pub(super) const HALF_OPEN_LINKS: Scenario = Scenario {
    name: "members return while their former links are half open",
    issues: &[],
    premise: &[LEFT_HALF_OPEN, TRUNC],
    build: |plan, rng| {
        plan.leaves_links_half_open = true;
        uncommitted_tails(plan, rng);
        often(plan, rng, Kind::PowerCut, 100 * MS);
        often(plan, rng, Kind::PowerCut, 100 * MS);
    },
};

impl World {
    /// Copies a follower's card to the spare machine, and starts both. The other follower then restarts again and again.
    pub(super) fn copy_card(&mut self) {
        let Some(leader) = self.leader() else { return };
        let original = (leader + 1 + self.rng.below(2)) % 3;
        let follower = 3 - leader - original;
        let copy = self.plan.members();

        self.kill(original);
        let files = self.servers[original].disk.folder(Path::new(DATA_DIR));
        let (myid, received) =
            (self.servers[original].myid, self.servers[original].received.clone());
        let server = &mut self.servers[copy];
        (server.myid, server.received, server.enlisted) = (myid, received, true);
        self.facts.originals.insert(server.id(), myid);

        // The first start creates the folder.
        self.start(copy);
        self.kill(copy);
        self.servers[copy].disk.replace_folder(Path::new(DATA_DIR), files);
        self.start(copy);
        self.coverage.happened(COPIED);
        self.schedule(self.now + SECOND, Event::Start { server: original });

        let mut at = self.now + 3 * SECOND;
        while at + 3 * SECOND < self.plan.heal_at {
            self.schedule(at, Event::Accident(Step::Outdate(follower)));
            at += 100 * MS + self.rng.next_u64() % SECOND;
            self.schedule(at, Event::Start { server: follower });
            at += SECOND;
        }
        self.schedule(at, Event::Discharge { server: copy });
    }

    fn has_twin(&self, id: ServerId) -> bool {
        self.servers.iter().filter(|server| server.myid == id).count() > 1
    }

    /// Returns the machine that gets the votes which `from` sends to an id.
    pub(super) fn vote_receiver(&self, from: usize, to: ServerId) -> usize {
        let live = self.servers[from].live.as_ref();
        let sender = live.and_then(|live| live.vote_senders.get(&to)).copied();
        sender.filter(|&index| self.servers[index].live.is_some()).unwrap_or(index_of(to))
    }

    /// Notes the end of the history that a master has chosen for an id. Only the first packet shows which link gets that history.
    pub(super) fn note_offered_target(&mut self, learner: ServerId, zxid: i64) {
        if let Some(server) = self.servers.get_mut(index_of(learner)) {
            server.offered_target = self.facts.real(zxid);
        }
    }

    /// Notes the end of the history that a learner is being sent, if this packet begins one.
    pub(super) fn note_sync_target(&mut self, master: usize, link: (u64, usize), kind: PacketType) {
        let begins_sync = matches!(kind, PacketType::Diff | PacketType::Trunc | PacketType::Snap);
        if !begins_sync {
            return;
        }
        let (number, own_end) = link;
        let Some(link) = self.links.get(&number) else { return };

        // A master keeps the former links of an id, and may begin to synchronize one that its learner has left.
        let End { server: to, life, open, .. } = link.ends[1 - own_end];
        if !open || life != self.servers[to].life {
            return;
        }

        // The id of twins does not say for which of them the history was chosen.
        self.servers[to].sync_target = if self.has_twin(self.servers[to].myid) {
            let db = self.servers[master].live.as_ref().and_then(|live| live.peer.database());
            self.facts.real(db.map_or(0, |db| db.last_zxid().0))
        } else {
            self.servers[to].offered_target
        };
    }
}
