//! Servers that a quorum could not work with as their leader, however good their history: one that does not answer on its
//! quorum port, and one that others insist on not following.
//!
//! Java has nothing of the kind. It elects a server whose port a firewall closes again and again, and there is no quorum
//! while two others could be one.

use std::collections::{BTreeMap, BTreeSet};

use proto::quorum::PeerState;

use super::ballot::{Ballots, Vote};
use crate::ids::ServerId;

/// Time for which an unreachable server is not voted for.
const PASSED_OVER_US: u64 = 10_000_000;
/// Time before a leader that others follow is tried again. If none of them reaches it, they need the time to elect another one.
const TRIED_AGAIN_US: u64 = 1_000_000;

/// Time that a server votes for the highest id while others with the same history vote for a lower one. It has to exceed a
/// round trip. Otherwise two servers take each other's first votes for refusals, and follow each other.
const INSIST_US: u64 = 400_000;
const SLOW_LINK_INSIST_US: u64 = 2_000_000;
const MAX_DOUBLINGS: u32 = 3;

/// Servers that all others come before.
#[derive(Debug, Default)]
pub(super) struct PassedOver {
    /// when each could not be reached the last time
    unreached: BTreeMap<ServerId, u64>,
    /// in this round others vote for a lower id, and must have a reason
    refused: BTreeSet<ServerId>,
    /// for the rest of this round none is
    is_off: bool,
    has_slow_links: bool,
    /// how often this server has given way since it served
    refusals: u32,
}

impl PassedOver {
    pub(super) fn expect_slow_links(&mut self) {
        self.has_slow_links = true;
    }

    /// Returns the time before this server gives way. It doubles while giving way leads to nothing.
    pub(super) fn insist_us(&self) -> u64 {
        let first_us = if self.has_slow_links { SLOW_LINK_INSIST_US } else { INSIST_US };
        first_us << self.refusals.saturating_sub(1).min(MAX_DOUBLINGS)
    }

    /// Forgets the past election. A server that was unreachable then may be the only one that can lead next.
    pub(super) fn on_serving(&mut self) {
        self.unreached.clear();
        self.refusals = 0;
    }

    pub(super) fn mark_unreached(&mut self, server: ServerId, now_us: u64) {
        self.unreached.insert(server, now_us);
    }

    /// There is a new connection with it: it may have started again, with another port.
    pub(super) fn mark_reachable(&mut self, server: ServerId) {
        self.unreached.remove(&server);
    }

    pub(super) fn begin_new_round(&mut self, now_us: u64) {
        self.unreached.retain(|_, at| now_us < *at + PASSED_OVER_US);
        self.refused.clear();
        self.is_off = false;
    }

    /// The round has lasted too long: Apache's servers vote for the highest id whatever happens, and their votes may be needed.
    pub(super) fn end_for_this_round(&mut self) {
        self.is_off = true;
    }

    pub(super) fn mark_refused(&mut self, server: ServerId) {
        self.refused.insert(server);
        self.refusals = self.refusals.saturating_add(1);
    }

    /// Whether this server could not reach that one lately.
    pub(super) fn is_unreached(&self, server: ServerId) -> bool {
        self.unreached.contains_key(&server)
    }

    /// Whether a leader that others follow may be tried.
    pub(super) fn may_follow(&self, server: ServerId, now_us: u64) -> bool {
        let at = self.unreached.get(&server);
        at.is_none_or(|at| now_us >= at + TRIED_AGAIN_US)
    }

    pub(super) fn contains(&self, server: ServerId) -> bool {
        !self.is_off && (self.unreached.contains_key(&server) || self.refused.contains(&server))
    }
}

/// Votes of this round for a server with the same history as that of `vote`, and a lower id. The sender of such a vote has
/// seen `vote`, and could not follow that server.
pub(super) fn insistent_votes(received: &Ballots, vote: &Vote) -> impl Iterator<Item = Vote> {
    let vote = *vote;
    received.values().filter_map(move |ballot| {
        let other = ballot.vote;
        let same_history = (other.peer_epoch, other.zxid) == (vote.peer_epoch, vote.zxid);
        let insists = ballot.state == PeerState::Looking && other.leader < vote.leader;
        (same_history && insists).then_some(other)
    })
}

/// Votes of this round for a server with a later history than that of `vote`, given by another server than that one. A server
/// that has no weight here may get one in a proposed configuration that only the others have in their logs.
pub(super) fn endorsed_votes(received: &Ballots, vote: &Vote) -> impl Iterator<Item = Vote> {
    let vote = *vote;
    received.iter().filter_map(move |(from, ballot)| {
        let other = ballot.vote;
        let is_later = (other.peer_epoch, other.zxid) > (vote.peer_epoch, vote.zxid);
        let endorses = ballot.state == PeerState::Looking && other.leader != *from;
        (is_later && endorses).then_some(other)
    })
}
