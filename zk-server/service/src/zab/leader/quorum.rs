//! The active configuration and the one that may follow it: a quorum is one of both (Java:
//! `SyncedLearnerTracker`). In an ensemble of two an oracle may stand in for the other server (Java:
//! `QuorumOracleMaj`).

use std::collections::BTreeSet;

use crate::config::Role;
use crate::ids::ServerId;
use crate::quorum::View;

use super::Leader;

#[derive(Debug, Clone)]
pub(super) struct Views {
    pub active: View,
    pub last_seen: View,
}

impl Views {
    pub(super) fn new(active: View, last_seen: View) -> Self {
        Self { active, last_seen }
    }

    /// The one that is proposed, not active.
    pub(super) fn pending(&self) -> Option<&View> {
        (self.last_seen.version() > self.active.version()).then_some(&self.last_seen)
    }

    /// `ids` has each once.
    pub(super) fn have_quorum<'a>(
        &self,
        ids: impl IntoIterator<Item = &'a ServerId> + Copy,
    ) -> bool {
        self.active.is_quorum(ids) && self.pending().is_none_or(|view| view.is_quorum(ids))
    }

    /// Whether one of them lists the server.
    pub(super) fn has_member(&self, id: ServerId) -> bool {
        [&self.active, &self.last_seen].iter().any(|view| view.server(id).is_some())
    }

    /// Java: `hasSid`.
    pub(super) fn is_voter_in_all(&self, id: ServerId) -> bool {
        self.active.is_voter(id) && self.pending().is_none_or(|view| view.is_voter(id))
    }

    /// Java: `ackSetsToString`, as `java.util.HashSet` prints it.
    pub(super) fn describe(&self, ids: &BTreeSet<ServerId>) -> String {
        let set = |view: &View| {
            let ids: Vec<String> =
                ids.iter().filter(|&&id| view.is_voter(id)).map(ServerId::to_string).collect();
            format!("[{}]", ids.join(", "))
        };
        match self.pending() {
            Some(pending) => format!("{},{}", set(&self.active), set(pending)),
            None => set(&self.active),
        }
    }
}

impl Leader {
    /// Whether `ids` contains this server, and is a quorum or has the oracle's permission.
    pub(super) fn is_quorum_with_self(&self, ids: &BTreeSet<ServerId>) -> bool {
        ids.contains(&self.start.me) && (self.views.have_quorum(ids) || self.is_backed_by_oracle())
    }

    /// False when disks are nearly full, and the voters that have room are no quorum. `is_full`: this server's disk.
    pub fn has_free_space(&self, is_full: bool) -> bool {
        let followers =
            self.learners.current().filter(|l| l.role == Role::Participant && l.is_forwarding());
        let (full, with_space): (Vec<_>, Vec<_>) = followers.partition(|l| l.is_disk_full);
        let mut ids: BTreeSet<ServerId> = with_space.iter().filter_map(|l| l.server).collect();
        if !is_full {
            ids.insert(self.start.me);
        }
        let is_any_full = is_full || !full.is_empty();
        !is_any_full || self.views.have_quorum(&ids) || !is_full && self.is_backed_by_oracle()
    }

    /// The oracle wants this server to go on without the other voter, which does not follow.
    pub(super) fn is_backed_by_oracle(&self) -> bool {
        let follows = |l: &super::Handler| l.role == Role::Participant && l.is_forwarding();
        self.start.oracle == Some(true)
            && self.restore.is_none()
            && self.views.pending().is_none()
            && self.views.active.voters().len() == 2
            && self.views.active.is_voter(self.start.me)
            && !self.learners.values().any(follows)
    }
}
