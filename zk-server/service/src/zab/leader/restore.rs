//! A leader that brings an operator's snapshot in the place of its own history.
//!
//! Election and discovery are those of any leader, by its own history. So it has all that any quorum has committed, and its
//! epoch is later than any before. Then learners, including Java's, get the snapshot as if they were far behind. The
//! snapshot's zxid is in an epoch that this leader skips and that no server can have. This server writes it last, when its
//! own copy completes a quorum: until then a crash here leaves no trace of it. A learner may have the snapshot while no
//! quorum does. Its epoch is then older than that of any leader without the snapshot, so it drops the snapshot like any
//! history that was not established.

use crate::ids::Now;
use crate::tree::Database;
use crate::zab::io::Effect;
use crate::zab::settings::{Settings, Start};

use super::{Leader, Phase};

/// Step of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoreStep {
    /// no quorum has accepted the epoch
    Waiting,
    /// learners get it
    Offered,
    /// this server's files get it
    Persisting,
}

impl Leader {
    /// Creates a leader whose history will be an operator's snapshot (`Effect::InstallRestored`).
    pub fn for_restore(settings: Settings, start: Start, now: Now) -> Self {
        let mut leader = Self::new(settings, start, now);
        leader.restore = Some(RestoreStep::Waiting);
        leader.epoch = leader.start.accepted_epoch.offset(leader.epoch_increment());
        leader
    }

    /// Distance of the new epoch from the accepted ones. The epoch in between is the snapshot's: a server that accepts the
    /// new epoch follows no leader of that one.
    pub(super) fn epoch_increment(&self) -> i64 {
        1 + i64::from(self.restore.is_some())
    }

    /// Why this leader can't bring a snapshot, if it can't.
    pub fn restore_obstacle(&self) -> Option<&'static str> {
        if self.phase != Phase::Serving {
            return Some("this server does not serve yet: try again");
        }
        if self.resigned || self.views.pending().is_some() {
            return Some("a reconfiguration is under way: try again when it is in force");
        }
        let synced = self.synced_servers();
        (!self.views.have_quorum(&synced))
            .then_some("no quorum of the servers is in step: start the others first")
    }

    /// Orders that the snapshot replaces the database in memory, once a quorum has accepted the epoch.
    pub(super) fn request_install(&mut self, out: &mut Vec<Effect>) {
        // Not an epoch's first zxid: a learner that ends there counts as having all before it.
        let zxid = self.epoch.offset(-1).zxid(1);
        out.push(Effect::InstallRestored { zxid });
    }

    /// `db` is the snapshot from here on.
    pub fn on_restored_installed(&mut self, db: &Database, now: Now, out: &mut Vec<Effect>) {
        self.restore = Some(RestoreStep::Offered);
        // The log still has the former history.
        self.learners.set_force_snap_sync(true);
        self.synchronize_elected(db, now, out);
        self.check_established(now, out);
    }

    /// Writes the snapshot to this server's files once they complete a quorum that has it.
    pub(super) fn persist_when_replicated(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.restore != Some(RestoreStep::Offered) {
            return;
        }

        let mut with_me = self.established.clone();
        with_me.insert(self.start.me);
        if self.views.have_quorum(&with_me) {
            self.restore = Some(RestoreStep::Persisting);
            // No deadline applies, because a large snapshot takes long on a slow disk.
            self.deadline_us = None;
            self.learners.suspend_deadlines();
            self.next_half_us = now.mono_us;
            let epoch = self.epoch;
            out.push(Effect::PersistRestored { epoch });
        }
    }

    pub(super) fn is_persisting(&self) -> bool {
        self.restore == Some(RestoreStep::Persisting) && self.phase == Phase::Establishing
    }

    /// Learners wait for UPTODATE no longer than `syncLimit` in silence.
    pub(super) fn ping_while_persisting(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.next_half_us = now.mono_us + self.settings.ticks_us(1) / 2;
        self.learners.suspend_deadlines();
        self.ping(None, now, out);
    }

    /// Ends the restore, so that learners can get a DIFF again.
    pub(super) fn end_restore(&mut self) {
        if self.restore.take().is_some() {
            self.learners.set_force_snap_sync(self.settings.force_snap_sync);
        }
    }
}
