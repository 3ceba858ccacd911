//! Votes: which of two is better, and which count as the same (Java: `Vote`,
//! `FastLeaderElection.totalOrderPredicate`, `getVoteTracker`).

use std::collections::{BTreeMap, BTreeSet};

use proto::quorum::{Notification, PeerState};

use crate::extensions::doubt;
use crate::ids::{Epoch, ServerId, Zxid};
use crate::mutants::{self, Mutant};

/// History of a server that starts to look for a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Basis {
    /// the last zxid in its log; -1: it has lost its data, or never had any
    pub zxid: Zxid,
    /// its `currentEpoch`
    pub epoch: Epoch,
}

impl Basis {
    /// Whether this server has a history to vote with. One without looks for a leader that others have
    /// elected.
    pub(super) fn has_vote(&self) -> bool {
        self.zxid != Zxid::NONE
    }
}

/// A vote for a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vote {
    pub leader: ServerId,
    pub zxid: Zxid,
    /// the election in which it was given
    pub round: i64,
    pub peer_epoch: Epoch,
}

impl Vote {
    /// Every other vote is better than this one, whomever it names.
    pub(super) fn abstention(leader: ServerId, round: i64) -> Self {
        Self { leader, zxid: Zxid(i64::MIN), round, peer_epoch: Epoch(i64::MIN) }
    }

    pub(super) fn is_abstention(&self) -> bool {
        self.zxid == Zxid(i64::MIN) || self.is_in_doubt()
    }

    /// Returns the abstention by which a member in doubt shows how far its files reach.
    pub(super) fn in_doubt(me: ServerId, basis: Basis, round: i64) -> Self {
        Self { leader: me, zxid: basis.zxid, round, peer_epoch: doubt::mark(basis.epoch) }
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        doubt::read(self.peer_epoch).is_some()
    }

    /// Returns the vote that its sender would give without a doubt.
    pub(super) fn without_doubt(self) -> Self {
        Self { peer_epoch: doubt::read(self.peer_epoch).unwrap_or(self.peer_epoch), ..self }
    }

    /// Whether that leader's history is at least this long.
    pub(super) fn covers_history(&self, basis: &Basis) -> bool {
        (self.peer_epoch, self.zxid) >= (basis.epoch, basis.zxid)
    }

    /// Whether it takes the place of another one of the same round. `weight`: of a server, in the configurations that count.
    /// `passed_over`: all others come before that server.
    pub(super) fn is_better_than(
        &self,
        other: &Self,
        weight: impl Fn(ServerId) -> i64,
        passed_over: impl Fn(ServerId) -> bool,
    ) -> bool {
        if mutants::is_active(Mutant::VoteById) {
            return self.leader > other.leader;
        }

        // A server of weight 0 votes for itself at first, but no other server does. Among equals it yields, because a
        // reconfiguration may need its vote (in Java its high id never yields).
        let id = |vote: &Self| match weight(vote.leader) {
            0 => ServerId(i64::MIN),
            _ => vote.leader,
        };
        let order = |vote: &Self| {
            let is_reached = !passed_over(vote.leader);
            // A voter only ever votes for a history that has its own. So this counts an unreachable server as one that is
            // down, and all that was committed is kept.
            (is_reached, vote.peer_epoch, vote.zxid, id(vote))
        };
        weight(self.leader) != 0 && order(self) > order(other)
    }
}

/// A vote as another server sent it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ballot {
    pub vote: Vote,
    pub state: PeerState,
    /// format of the message
    version: i32,
}

impl Ballot {
    pub(super) fn from_notification(notification: &Notification) -> Self {
        Self {
            vote: Vote {
                leader: ServerId(notification.leader),
                zxid: Zxid(notification.zxid),
                round: notification.round,
                peer_epoch: Epoch(notification.peer_epoch),
            },
            state: notification.state,
            version: notification.version,
        }
    }

    pub(super) fn looking(vote: Vote) -> Self {
        Self { vote, state: PeerState::Looking, version: 0 }
    }

    /// Java does not keep the format with the votes of a round: those of servers that have a leader
    /// are then the same by leader alone.
    pub(super) fn without_version(self) -> Self {
        Self { version: 0, ..self }
    }

    /// Zxid and round of servers that have a leader may differ (ZOOKEEPER-1805), and those before 3.4.6 send
    /// another epoch (ZOOKEEPER-1732).
    fn agrees_with(&self, other: &Self) -> bool {
        if self.state == PeerState::Looking || other.state == PeerState::Looking {
            return self.vote == other.vote;
        }
        let same_age = (self.version > 0) == (other.version > 0);
        self.vote.leader == other.vote.leader
            && (!same_age || self.vote.peer_epoch == other.vote.peer_epoch)
    }
}

/// The last ballot of each server.
pub(super) type Ballots = BTreeMap<ServerId, Ballot>;

/// Servers with an equal ballot.
pub(super) fn supporters(ballots: &Ballots, like: &Ballot) -> BTreeSet<ServerId> {
    let same = ballots.iter().filter(|(_, ballot)| like.agrees_with(ballot));
    same.map(|(id, _)| *id).collect()
}
