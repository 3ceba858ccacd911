//! State of a leader and its learners for operators (Java: `LeaderBean`, `getLearnerHandlerInfo`,
//! the gauges of `LeaderZooKeeperServer`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use proto_runtime::metrics::Summary;

use super::{Leader, Phase};
use crate::config::Role;
use crate::ids::{Epoch, LinkId, ServerId, Zxid};
use crate::zab::handler::Handler;

/// Bytes of the proposals of this leader; -1 before the first (Java: `BufferStats`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProposalSizes {
    pub last: i64,
    pub min: i64,
    pub max: i64,
}

impl Default for ProposalSizes {
    fn default() -> Self {
        Self { last: -1, min: -1, max: -1 }
    }
}

impl ProposalSizes {
    pub(super) fn record(&mut self, bytes: usize) {
        self.last = i64::try_from(bytes).unwrap_or(i64::MAX);
        if self.min == -1 || self.last < self.min {
            self.min = self.last;
        }
        self.max = self.max.max(self.last);
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LearnerStatus {
    pub link: LinkId,
    /// when it connected, in milliseconds since 1970
    pub since_ms: i64,
    pub server: Option<ServerId>,
    pub peer: SocketAddr,
    pub role: Role,
    /// it may serve, and has sent something in time
    pub synced: bool,
    pub received: u64,
    pub sent: u64,
    pub requests: u64,
    pub last_zxid: Zxid,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderStatus {
    pub phase: Phase,
    pub epoch: Epoch,
    pub learners: Vec<LearnerStatus>,
    /// without observers
    pub synced_followers: usize,
    /// followers that do not vote
    pub synced_non_voting_followers: usize,
    pub synced_observers: usize,
    pub outstanding: usize,
    pub pending_syncs: usize,
    pub last_proposed: Zxid,
    pub last_committed: Zxid,
    pub proposal_sizes: ProposalSizes,
    /// when this leader was elected, on the monotonic clock
    pub began_us: u64,
}

impl Leader {
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// The new epoch, once it is decided.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn status(&self) -> LeaderStatus {
        let followers = self.learners.forwarding_ids(Role::Participant);
        let non_voting = followers.iter().filter(|&&id| !self.views.active.is_voter(id));
        LeaderStatus {
            phase: self.phase,
            epoch: self.epoch,
            learners: self.learners.status(self.ticks),
            synced_followers: followers.len(),
            synced_non_voting_followers: non_voting.count(),
            synced_observers: self.learners.forwarding_ids(Role::Observer).len(),
            outstanding: self.outstanding.len(),
            pending_syncs: self.rounds.pending_syncs(),
            last_proposed: self.last_proposed,
            last_committed: self.last_committed,
            proposal_sizes: self.proposal_sizes,
            began_us: self.began_us,
        }
    }

    /// Milliseconds from the making of a transaction to the ACK of each server.
    pub fn ack_ms(&self) -> &BTreeMap<ServerId, Summary> {
        &self.ack_ms
    }

    /// `srst`
    pub fn reset_proposal_sizes(&mut self) {
        self.proposal_sizes = ProposalSizes::default();
    }

    /// Resets the counters of observers (Java: `resetObserverConnectionStats`).
    pub fn reset_observers(&mut self) {
        self.learners.reset_observers();
    }

    /// Servers that are connected and in step: what a reconfiguration needs a quorum of.
    pub fn synced_servers(&self) -> BTreeSet<ServerId> {
        let synced = |l: &&Handler| l.is_forwarding() && l.counts_until_tick >= self.ticks;
        let followers = self.learners.current().filter(synced);
        let followers = followers.filter(|l| l.role == Role::Participant);
        let me = std::iter::once(self.start.me);
        followers.filter_map(|l| l.server).chain(me).collect()
    }
}
