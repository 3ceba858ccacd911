//! Keeps the data of two quorums apart. Their cluster ids are equal, because each format gives the same one.
//!
//! - A leader without data draws a new quorum id before it accepts a learner. So an empty history never has the id of an
//!   existing one.
//! - A learner stores its leader's id before it sends its first packet. An empty learner gets a snapshot, so it has all of the
//!   leader's data or none.
//! - A voter with data follows only a leader with its id.
//!
//! # Further rules and limits
//!
//! - A voter has data if a client's znode is in its tree, or if its files are damaged.
//! - A voter with data exchanges votes only with voters that have its id, or that have neither data nor a later epoch.
//! - A candidate without a history waits three seconds for missing voters. So a running voter with data wins.
//! - Data without the file `membership`, such as a restored backup, has the id 0. Rejected: letting it adopt an id. Two fresh
//!   voters would overwrite it.
//! - A crash can leave the very first znode on one voter, while the others form a new quorum. That voter is then refused until it
//!   is formatted again.
//! - One fresh voter and one that lags are a quorum after the wait of `election/machine/empty.rs`. So a voter is formatted again
//!   only while the others run.

use super::{Voter, VoterError};
use crate::extensions::greeting::Mismatch;
use crate::ids::{Epoch, Membership, QuorumId, Zxid};
use crate::net::deferred_flush;
use crate::store;
use crate::tree::Database;

/// The number of a role of this voter. Work for an earlier role has no effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Term(u64);

#[derive(Debug, Default)]
pub(super) struct Leadership {
    term: Term,
    /// set while learners are accepted
    membership: Option<Membership>,
}

/// State of this voter's data.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct History {
    /// `None` without data
    pub(super) data_of: Option<QuorumId>,
    pub(super) epoch: Epoch,
}

/// Reason for which this voter does not lead or follow now.
#[derive(Debug, thiserror::Error)]
pub(in crate::net) enum RoleError {
    #[error("this voter is changing its role")]
    Changing,
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
    #[error(transparent)]
    Failed(#[from] VoterError),
}

/// Whether a client has created a znode. Damaged files count as data, because their content is not known.
fn has_data(database: &Database) -> bool {
    /// The root, which counts twice as in Java, and `/zookeeper` with its two children.
    const BUILT_IN_ZNODES: usize = 5;
    database.last_zxid() == Zxid::NONE || database.tree().node_count() > BUILT_IN_ZNODES
}

/// The quorum of existing data.
fn quorum_of(stored: Option<Membership>) -> QuorumId {
    stored.map_or(QuorumId::UNRECORDED, |stored| stored.quorum)
}

impl Voter {
    pub(super) fn history(&self) -> Result<History, RoleError> {
        deferred_flush::flush_and_block(|| self.history_with(&self.stored.lock()))
    }

    fn history_with(&self, stored: &Option<Membership>) -> Result<History, RoleError> {
        let core = self.core().ok_or(RoleError::Changing)?;
        // A lone voter refuses each other one for its list of voters.
        let mut history = Some(History::default());
        core.visit_peer(&mut |peer| {
            let data_of = peer.database().map(|data| has_data(data).then(|| quorum_of(*stored)));
            history =
                data_of.map(|data_of| History { data_of, epoch: peer.status().current_epoch });
        });
        history.ok_or(RoleError::Changing)
    }

    /// Stops accepting learners, and returns the number of the next role.
    pub(in crate::net) fn begin_term(&self) -> Term {
        let mut leadership = self.leadership.lock();
        *leadership = Leadership { term: Term(leadership.term.0 + 1), membership: None };
        leadership.term
    }

    pub(crate) fn is_current(&self, term: Term) -> bool {
        self.leadership.lock().term == term
    }

    /// The present role, if it is that of a leader that accepts learners.
    pub(super) fn leading(&self) -> Option<(Term, Membership)> {
        let leadership = self.leadership.lock();
        Some((leadership.term, leadership.membership?))
    }

    /// Decides the quorum that this voter leads, and then accepts learners. Waits for the disk.
    pub(in crate::net) fn lead(&self, term: Term) -> Result<(), RoleError> {
        let mut stored = self.stored.lock();
        if !self.is_current(term) {
            return Err(RoleError::Changing);
        }

        let data_of = self.history_with(&stored)?.data_of;
        let membership = choose_membership(*stored, data_of)?;
        self.store(&mut stored, membership)?;

        let mut leadership = self.leadership.lock();
        if leadership.term == term {
            leadership.membership = Some(membership);
        }
        Ok(())
    }

    /// Joins the quorum of a leader, if `is_current` says that this voter still follows it. Waits for the disk.
    pub(super) fn follow(
        &self,
        leader: Membership,
        is_current: impl FnOnce() -> bool,
    ) -> Result<(), RoleError> {
        let mut stored = self.stored.lock();
        if !is_current() {
            return Err(RoleError::Changing);
        }

        // The id of existing data is never replaced.
        if self.history_with(&stored)?.data_of.is_some_and(|own| own != leader.quorum) {
            return Err(Mismatch::OtherQuorum.into());
        }
        Ok(self.store(&mut stored, leader)?)
    }

    /// The key of a lone voter's sessions. Without a login, any client may do more than take a session.
    pub fn lone_session_key(&self, database: &Database) -> Result<Option<[u8; 16]>, VoterError> {
        if self.logins.is_none() {
            return Ok(None);
        }
        let mut stored = self.stored.lock();
        let data_of = has_data(database).then(|| quorum_of(*stored));
        let membership = choose_membership(*stored, data_of)?;
        self.store(&mut stored, membership)?;
        Ok(Some(membership.session_key))
    }

    /// Writes the membership again if its file is missing or wrong. Returns whether it was.
    pub(crate) fn restore_membership(&self) -> Result<bool, store::StoreError> {
        let stored = self.stored.lock();
        let Some(membership) = &*stored else { return Ok(false) };
        if store::membership::read(&self.data_dir).ok() == Some(*stored) {
            return Ok(false);
        }

        store::membership::write(&self.data_dir, membership)?;
        Ok(true)
    }

    fn store(&self, stored: &mut Option<Membership>, new: Membership) -> Result<(), VoterError> {
        if *stored != Some(new) {
            store::membership::write(&self.data_dir, &new)?;
            *stored = Some(new);
        }
        if let Some(core) = self.core() {
            core.visit_peer(&mut |peer| peer.set_session_key(new.session_key));
        }
        Ok(())
    }
}

/// The membership of a leader. Its key stays, so that sessions outlive an election.
fn choose_membership(
    stored: Option<Membership>,
    data_of: Option<QuorumId>,
) -> Result<Membership, VoterError> {
    let mut random_key = [0; 16];
    getrandom::fill(&mut random_key).map_err(VoterError::NoRandomness)?;
    let random_id = getrandom::u64().map_err(VoterError::NoRandomness)?;
    Ok(Membership {
        quorum: data_of.unwrap_or(QuorumId(random_id.max(1))),
        session_key: stored.map_or(random_key, |stored| stored.session_key),
    })
}
