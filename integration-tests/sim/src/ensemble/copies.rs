//! Rules that hold whatever accidents do: no intact copy is destroyed, and all members that serve have one tree.
//!
//! ZAB promises nothing once a server has forgotten what it acknowledged. All other rules still apply after such a start, until
//! one of `FORK_SIGNS` shows that the ensemble has begun a second history. From then on only `FORK_PROOF` rules are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zk_service::ids::{Epoch, ServerId, Zxid};
use zk_service::store::snapshot;
use zk_service::tree::Database;
use zk_service::tree::txn::Record;

use super::accidents::{DATA_DIR, LOST_DATA};
use super::operation::TTL_MS;
use super::plan::MS;
use super::server::{Server, id_of};
use super::world::World;

/// An acknowledged znode that a server had is in its tree, or in a copy that it has set aside.
pub const COPY_IS_KEPT: &str = "CopyIsKept";
/// A server that serves has the tree of its leader.
pub const ONE_TREE: &str = "OneTree";
/// A server that has one of its two folders starts with all its transactions, or not at all.
pub const STARTS_WHOLE: &str = "StartsWhole";
/// A znode lives for its whole TTL.
pub const TTL_IS_KEPT: &str = "TtlIsKept";
pub const RULES: &[&str] = &[COPY_IS_KEPT, ONE_TREE, STARTS_WHOLE, TTL_IS_KEPT];

pub const FORKED: &str = "second history begun";
pub const FOUND_ASIDE: &str = "acknowledged znode found in a copy";

/// Beginning of the paths that clients create once, and never change or delete.
pub(super) const KEPT_PREFIX: &str = "/kept-";

/// Rules that break first when a quorum has forgotten a transaction or an epoch.
const FORK_SIGNS: &[&str] =
    &["Agreement", "PrefixConsistency", "PrimaryIntegrity", "AcknowledgedIsKept"];
/// Rules that do not compare with the one history of the run.
const FORK_PROOF: &[&str] = &[
    COPY_IS_KEPT,
    ONE_TREE,
    "EqualTrees",
    "Heals",
    "StartsAgain",
    "Surface",
    super::history::DONE_IS_DURABLE,
    super::history::START_IS_DURABLE,
    "EphemeralHasSession",
];
/// Difference between the two clocks that a server does not count as a jump.
const CLOCK_TOLERANCE_US: u64 = 51 * MS;

#[derive(Debug, Default)]
pub(super) struct Copies {
    has_lost_data: bool,
    pub(super) is_forked: bool,
    /// paths with [`KEPT_PREFIX`] whose creation was acknowledged
    pub(super) acknowledged: BTreeSet<String>,
    /// simulated time of each proposal
    pub(super) proposed_at: BTreeMap<i64, u64>,
    /// last zxid and digest of a master when it began to synchronize a learner, by learner and master
    synced_to: BTreeMap<(ServerId, ServerId), (Zxid, Option<i64>)>,
}

impl Server {
    fn database(&self) -> Option<&Database> {
        self.live.as_ref()?.peer.database()
    }
}

fn kept_paths(db: &Database) -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    db.image().0.nodes(&mut |node| {
        if node.path.starts_with(KEPT_PREFIX) {
            paths.insert(node.path.to_owned());
        }
    });
    paths
}

impl World {
    /// Whether a rule still applies to this run.
    pub(super) fn applies(&self, rule: &str) -> bool {
        !self.copies.is_forked || FORK_PROOF.contains(&rule)
    }

    /// Notes that a rule is broken. That begins a second history if a server has lost its data.
    pub(super) fn note_broken(&mut self, rule: &str) {
        if FORK_SIGNS.contains(&rule) {
            self.note_fork();
        }
    }

    fn note_fork(&mut self) {
        let is_single_loss = self.plan.new_disk_at.is_some() || self.plan.removal.is_some();
        let may_fork = self.copies.has_lost_data && !is_single_loss;
        if may_fork && !std::mem::replace(&mut self.copies.is_forked, true) {
            self.log(|| FORKED.to_owned());
            self.coverage.happened(FORKED);
        }
    }

    /// Servers that have forgotten their epochs may elect a leader of a past one.
    pub(super) fn look_at_epoch(&mut self, epoch: Epoch) {
        if self.facts.leaders.keys().next_back().is_some_and(|last| *last >= epoch) {
            self.note_fork();
        }
    }

    pub(super) fn note_lost_data(&mut self, index: usize, had: i64) {
        self.coverage.happened(LOST_DATA);
        self.copies.has_lost_data = true;
        self.facts.lost.entry(id_of(index)).or_insert(had);
    }

    /// Whether an observer refuses a leader of an earlier epoch than its own, as Java's does. It has no vote to change that.
    pub(super) fn refuses_leader(&self, server: &Server) -> bool {
        let epoch = self.leader().map(|leader| self.servers[leader].epoch());
        let accepted = server.status().map(|status| status.accepted_epoch);
        self.copies.has_lost_data
            && self.facts.active().is_observer(server.id())
            && accepted > epoch
    }

    pub(super) fn check_start_is_whole(&mut self, index: usize, had: i64, has: i64) {
        let result = match has >= had {
            true => Ok(()),
            false => {
                Err(format!("{} had 0x{had:x} on its disk, and starts with 0x{has:x}", index + 1))
            }
        };
        self.judge([(STARTS_WHOLE, result)]);
    }

    /// Notes the znodes of a server whose history is about to be cut or replaced.
    pub(super) fn note_owed(&mut self, index: usize) {
        let server = &mut self.servers[index];
        if self.plan.keepers > 0 {
            let paths = server.database().map(kept_paths);
            server.owed.extend(paths.into_iter().flatten());
        }
    }

    pub(super) fn check_copy_is_kept(&mut self, index: usize) {
        let server = &mut self.servers[index];
        let mut missing = std::mem::take(&mut server.owed);
        let Some(db) = server.database().filter(|_| !missing.is_empty()) else {
            return;
        };
        missing.retain(|path| {
            self.copies.acknowledged.contains(path) && db.tree().find(path).is_none()
        });
        let replaced = missing.len();
        // Logs and other snapshots do not count: a purge removes them.
        for (path, _) in server.disk.files().iter().filter(|_| replaced > 0) {
            let name = path.strip_prefix(Path::new(DATA_DIR)).unwrap_or(path).to_string_lossy();
            let mut copy = server.database_settings().for_snapshot();
            if name.starts_with("dropped.") && snapshot::load(&server.disk, path, &mut copy).is_ok()
            {
                missing.retain(|path| copy.tree().find(path).is_none());
            }
        }
        if missing.len() < replaced {
            self.coverage.happened(FOUND_ASIDE);
        }
        let lost = |path| {
            Err(format!("{} had {path}, which is neither in its tree nor set aside", index + 1))
        };
        self.judge([(COPY_IS_KEPT, missing.first().map_or(Ok(()), lost))]);
    }

    pub(super) fn note_synchronizing(&mut self, master: usize, learner: ServerId) {
        if let Some(db) = self.servers[master].database() {
            self.copies
                .synced_to
                .insert((learner, id_of(master)), (db.last_zxid(), db.tree().digest()));
        }
    }

    /// Compares the tree of a server that serves with its master's at the same zxid.
    pub(super) fn check_one_tree(&mut self, index: usize) {
        let server = &self.servers[index];
        let learner = server.live.as_ref().and_then(|live| live.peer.learner());
        let (Some(learner), Some(db)) = (learner, server.database()) else {
            return;
        };
        let Some(&(synced, digest)) = self.copies.synced_to.get(&(server.id(), learner.master()))
        else {
            return;
        };
        let zxid = db.last_zxid();
        let expected = match db.committed().iter().last() {
            _ if zxid == synced => digest,
            Some((last, record)) if last == zxid => Record::tree_digest(record),
            _ => return,
        };
        let result = match expected.is_none() || expected == db.tree().digest() {
            true => Ok(()),
            false => Err(format!(
                "{} serves another tree at 0x{zxid:x} than {}",
                index + 1,
                learner.master()
            )),
        };
        self.judge([(ONE_TREE, result)]);
    }

    /// Checks the deletion at `deleted` of a znode with a TTL, which was last changed at `changed`.
    pub(super) fn check_ttl(&mut self, changed: i64, deleted: i64) {
        let at = |zxid| self.copies.proposed_at.get(&zxid).copied();
        let Some(lived_us) =
            at(deleted).zip(at(changed)).map(|(end, begin)| end.saturating_sub(begin))
        else {
            return;
        };
        let result = match lived_us + CLOCK_TOLERANCE_US >= TTL_MS as u64 * MS {
            true => Ok(()),
            false => {
                Err(format!("0x{deleted:x} deletes a znode {lived_us} us after its last change"))
            }
        };
        self.judge([(TTL_IS_KEPT, result)]);
    }
}
