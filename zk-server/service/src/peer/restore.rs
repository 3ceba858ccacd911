//! An operator's snapshot takes the place of an ensemble's state (Java:
//! `ZooKeeperServer.restoreFromSnapshot`).
//!
//! Java swaps the tree below the running server: members differ until all of them were restored, and a restart brings the
//! old state back. Here the leader gives up its role, is elected again and sends the snapshot as its history
//! (`zab/leader/restore.rs`). Either a quorum gets it or the restore fails. Until a quorum has the snapshot this server's
//! files know nothing of it, and it comes back with what it had.
//!
//! - The leader wins that election because it alone has logged one more transaction, which changes nothing.
//! - Rejected: a snapshot with an epoch far ahead. It would replace writes that the others acknowledge meanwhile.

use bytes::Bytes;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::error::ErrorCode;
use proto::zk::txn::{ErrorTxn, TxnHeader};

use crate::ids::{Epoch, Zxid};
use crate::mutants::{self, Mutant};
use crate::store::dropped::Replacement;
use crate::store::epochs::EpochFile;
use crate::store::orders::DiskOrder;
use crate::tree::Database;

use super::events::{PeerEvent, Replaced};
use super::io::PeerOutput;
use super::machine::{DatabaseOwner, Peer, Role};

/// An operator's snapshot on its way to be the ensemble's state.
#[derive(Debug)]
pub(super) struct Restoring {
    step: Step,
    /// the snapshot's own last zxid
    taken: Zxid,
    /// the last zxid of the history that it replaces
    ours: Zxid,
    /// until when this server has to be elected
    until_us: u64,
}

#[derive(Debug)]
enum Step {
    /// for this server to be the leader of a new epoch
    Waiting(Box<Database>),
    /// The snapshot is the database, and learners get it; `before` is the state of the files.
    Offered { before: Box<Database> },
    /// the files get it
    Persisting,
}

impl Peer {
    /// Why this server takes no operator's snapshot now.
    pub fn restore_obstacle(&self) -> Option<String> {
        if self.restoring.is_some() {
            return Some("another snapshot is being restored".to_owned());
        }

        match &self.role {
            Role::Leading(_) if self.last_in_epoch().is_none() => {
                Some("the zxids of this epoch are used up: try again".to_owned())
            }
            Role::Leading(leader) => leader.restore_obstacle().map(str::to_owned),
            Role::Learning(learner) => Some(format!(
                "this server does not lead: ask server {}, the leader",
                learner.leader()
            )),
            Role::Looking(_) | Role::Retiring(_) => {
                Some("the ensemble has no leader: start more servers, or try again".to_owned())
            }
        }
    }

    /// Whether an operator's snapshot is on its way.
    pub fn is_restoring(&self) -> bool {
        self.restoring.is_some()
    }

    /// A zxid for one more transaction of the epoch that this server leads.
    fn last_in_epoch(&self) -> Option<Zxid> {
        let last = self.last_appended.max(self.current_epoch.zxid(0));
        let next = last.next();
        (next.epoch() == last.epoch() && next.counter() != u32::MAX).then_some(next)
    }

    /// Begins a restore: ends the leader's role, and prepares its election for a new epoch.
    pub(super) fn restore(&mut self, database: Box<Database>, out: &mut Vec<PeerOutput>) {
        if let Some(reason) = self.restore_obstacle() {
            self.events.push(PeerEvent::NotRestored { reason });
            return;
        }

        let ours = self.last_appended;
        let last = self.last_in_epoch();
        let links = std::mem::take(&mut self.links);
        self.retire("a snapshot is restored".to_owned(), out);

        // Logs a transaction that changes nothing and that no other server has, so this server wins the election among
        // equals. No other log then has the end of this history. So a leader that has the snapshot already, even a Java one,
        // never assumes that this server needs only later transactions.
        if let (Some(zxid), Role::Retiring(retiring)) = (last, &mut self.role) {
            let record = error_txn(zxid, self.now.wall_ms);
            retiring.hold_until_logged(zxid, record.clone(), links);
            self.send_disk_order(DiskOrder::Append { zxid, record }, out);
        }

        self.send_disk_order(DiskOrder::Flush, out);
        self.restoring = Some(Restoring {
            taken: database.last_zxid(),
            step: Step::Waiting(database),
            ours,
            until_us: self.now.mono_us + self.settings.zab.ticks_us(self.settings.zab.init_limit),
        });
    }

    /// Replaces the database in memory by the snapshot, once a quorum has accepted this leader's epoch.
    pub(super) fn install_restored(&mut self, zxid: Zxid, out: &mut Vec<PeerOutput>) {
        // Both always hold: only a restoring leader asks for this, and it does not serve yet.
        let (Some(restoring), DatabaseOwner::Idle(idle)) =
            (&mut self.restoring, &mut self.db_owner)
        else {
            return;
        };

        let Step::Waiting(database) = &mut restoring.step else {
            return;
        };

        database.restore_at(zxid);
        let view = &self.active;
        database.set_config(view.text(), view.version(), self.now.wall_ms);
        database.committed_mut().set_limit(self.settings.commit_log_count);
        std::mem::swap(idle, database);

        // After the swap the step holds the former database, which returns if the restore fails.
        let step = std::mem::replace(&mut restoring.step, Step::Persisting);
        if let Step::Waiting(before) = step {
            restoring.step = Step::Offered { before };
        }

        let taken = restoring.taken;
        self.events.push(PeerEvent::Offers { at: zxid, taken });
        self.inject_restore_bug(zxid, out);
        let mut effects = Vec::new();
        if let (Role::Leading(leader), Some(db)) = (&mut self.role, self.db_owner.database()) {
            leader.on_restored_installed(db, self.now, &mut effects);
        }
        self.effects.extend(effects);
    }

    /// Injects a known bug, for the simulator.
    fn inject_restore_bug(&mut self, zxid: Zxid, out: &mut Vec<PeerOutput>) {
        if mutants::is_active(Mutant::RestoreAhead) {
            let value = zxid.epoch().offset(16);
            let which = EpochFile::Accepted;
            self.send_disk_order(DiskOrder::WriteEpoch { which, value }, out);
            self.persist_restored(value, out);
        }

        if mutants::is_active(Mutant::RestoreUnheard) {
            let taken = Zxid::ZERO;
            let ours = self.last_appended;
            let replaced = Replaced { at: zxid, taken, ours };
            self.events.push(PeerEvent::Restored(replaced));
        }
    }

    /// Writes the snapshot and then the epoch to this server's files, which completes the quorum.
    pub(super) fn persist_restored(&mut self, epoch: Epoch, out: &mut Vec<PeerOutput>) {
        let (Some(restoring), DatabaseOwner::Idle(database)) =
            (&mut self.restoring, &self.db_owner)
        else {
            return;
        };

        let step = std::mem::replace(&mut restoring.step, Step::Persisting);
        let image = database.image();
        self.last_appended = database.last_zxid();
        if let Step::Offered { before } = step {
            let replacement = Replacement::Snapshot(image.clone());
            self.send_disk_order(DiskOrder::SetAside { ours: before.image(), replacement }, out);
        }

        self.send_disk_order(DiskOrder::SaveSnapshot(image), out);
        let which = EpochFile::Current;
        let value = epoch;
        self.send_disk_order(DiskOrder::WriteEpoch { which, value }, out);
    }

    /// Ends the restore once a quorum has the state.
    pub(super) fn finish_restore(&mut self) {
        let at = self.last_appended;
        if let Some(Restoring { taken, ours, .. }) = self.restoring.take() {
            let replaced = Replaced { at, taken, ours };
            self.events.push(PeerEvent::Restored(replaced));
        }
    }

    /// Gives up a restore whose state may not have reached a quorum.
    pub(super) fn abort_restore(&mut self, why: &str) {
        let Some(restoring) = self.restoring.take() else {
            return;
        };

        let now = match restoring.step {
            Step::Waiting(_) => "nothing has changed: try again",
            Step::Offered { before } => {
                self.db_owner = DatabaseOwner::Idle(before);
                "this server has what it had; if another had taken the snapshot already and is elected now, it \
                 is the ensemble's state all the same: look at the data before you try again. A member of \
                 Apache's keeps what it was given: let it begin again with an empty version-2"
            }
            Step::Persisting => {
                "others have the snapshot, and no quorum says so: look at the data before you try again. A \
                 member of Apache's keeps what it was given: let it begin again with an empty version-2 if the \
                 ensemble goes on without the snapshot"
            }
        };
        let reason = format!("{why}; {now}");
        self.events.push(PeerEvent::NotRestored { reason });
    }

    pub(super) fn restore_deadline(&self) -> Option<u64> {
        let restoring = self.restoring.as_ref()?;
        let waits = matches!(restoring.step, Step::Waiting(_));
        // A leader has limits of its own.
        (waits && !matches!(self.role, Role::Leading(_))).then_some(restoring.until_us)
    }

    pub(super) fn tick_restoring(&mut self) {
        if self.restore_deadline().is_some_and(|at| at <= self.now.mono_us) {
            self.abort_restore("no quorum has elected this server in time (initLimit)");
        }
    }

    /// Reports to the operator if the leader's `database` has a restore that this server missed, or undoes one that it had.
    pub(super) fn note_restore(&mut self, database: &Database) {
        let ours = self.last_appended;
        let here = self.db_owner.database().and_then(Database::last_restore);
        let here = here.map_or(Zxid::ZERO, |(at, _)| at);
        let (at, taken) = database.last_restore().unwrap_or_default();
        if ours <= Zxid::ZERO || at == here {
            return;
        }

        self.events.push(if at > here {
            PeerEvent::Replaced(Replaced { at, taken, ours })
        } else {
            PeerEvent::RestoreUndone { at: here, ours }
        });
    }
}

/// A request that failed, as leaders log it.
fn error_txn(zxid: Zxid, time: i64) -> Bytes {
    let header = TxnHeader { zxid: zxid.0, time, op: OpCode::Error.code(), ..TxnHeader::default() };
    let mut record = header.to_vec();
    let err = ErrorCode::RuntimeInconsistency.code();
    ErrorTxn { err }.write(&mut record);
    record.into()
}
