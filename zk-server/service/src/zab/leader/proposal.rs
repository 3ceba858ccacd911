//! Proposals that no quorum has logged yet (Java: `Leader.Proposal`, `outstandingProposals`).

use std::collections::VecDeque;

use bytes::Bytes;
use proto::quorum::{PacketType, QuorumPacket};

use crate::ids::{ServerId, Zxid};
use crate::quorum::View;

use super::acks::Acks;
use super::quorum::Views;

#[derive(Debug)]
pub(super) struct Proposal {
    pub zxid: Zxid,
    pub record: Bytes,
    /// a quorum of these has to log it
    pub views: Views,
    pub acks: Acks,
    /// the configuration that it brings
    pub config: Option<View>,
}

impl Proposal {
    /// Session, cxid and zxid stand before the time.
    fn made_ms(&self) -> Option<i64> {
        let time = self.record.get(20..28)?.try_into().ok()?;
        Some(i64::from_be_bytes(time))
    }

    pub(super) fn to_packet(&self) -> QuorumPacket {
        QuorumPacket::with_data(PacketType::Proposal, self.zxid.0, self.record.clone())
    }
}

/// In order and without holes: a leader gives zxids one by one.
#[derive(Debug, Default)]
pub(super) struct Outstanding {
    proposals: VecDeque<Proposal>,
    /// up to this zxid this server has logged them
    logged: Zxid,
}

impl Outstanding {
    pub(super) fn push(&mut self, proposal: Proposal) {
        let previous = self.proposals.back();
        debug_assert!(
            previous.is_none_or(|previous| previous.zxid.next() == proposal.zxid),
            "proposals have no holes"
        );
        self.proposals.push_back(proposal);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.proposals.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.proposals.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Proposal> {
        self.proposals.iter()
    }

    /// False when there is no such proposal.
    pub(super) fn acknowledge(&mut self, server: ServerId, zxid: Zxid) -> bool {
        let found = self.index_of(zxid).and_then(|at| self.proposals.get_mut(at));
        found.is_some_and(|proposal| proposal.acks.insert(server))
    }

    /// When it was made, in milliseconds since 1970.
    pub(super) fn made_ms(&self, zxid: Zxid) -> Option<i64> {
        self.proposals.get(self.index_of(zxid)?)?.made_ms()
    }

    /// Proposals up to `zxid` that this server had not logged yet, with their times.
    pub(super) fn unlogged_up_to(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, i64)> + '_ {
        let from = self.index_of(self.logged.next()).unwrap_or(0);
        let rest = self.proposals.iter().skip(from);
        rest.take_while(move |proposal| proposal.zxid <= zxid)
            .filter_map(|proposal| Some((proposal.zxid, proposal.made_ms()?)))
    }

    /// Marks everything up to `zxid` as logged by this server.
    pub(super) fn mark_logged(&mut self, me: ServerId, zxid: Zxid) {
        let from = self.index_of(self.logged.next()).unwrap_or(0);
        for proposal in self.proposals.iter_mut().skip(from) {
            if proposal.zxid > zxid {
                break;
            }
            proposal.acks.insert(me);
        }
        self.logged = self.logged.max(zxid);
    }

    /// Adds a server's acknowledgement to all proposals up to `zxid`.
    pub(super) fn acknowledge_up_to(&mut self, server: ServerId, zxid: Zxid) {
        for proposal in self.proposals.iter_mut().take_while(|proposal| proposal.zxid <= zxid) {
            proposal.acks.insert(server);
        }
    }

    /// Removes the acknowledgements of a server that has connected again, as its log may change.
    pub(super) fn remove_acks_of(&mut self, server: ServerId) {
        for proposal in &mut self.proposals {
            proposal.acks.remove(server);
        }
    }

    /// Removes the oldest proposal if a quorum has logged it, or the server `alone`, which is enough by itself.
    pub(super) fn pop_committed(&mut self, alone: Option<ServerId>) -> Option<Proposal> {
        let oldest = self.proposals.front()?;
        let enough = alone.is_some_and(|id| oldest.acks.contains(id));
        if enough || oldest.views.have_quorum(oldest.acks.servers()) {
            self.proposals.pop_front()
        } else {
            None
        }
    }

    fn index_of(&self, zxid: Zxid) -> Option<usize> {
        let first = self.proposals.front()?.zxid;
        let at = usize::try_from(zxid.0.checked_sub(first.0)?).ok()?;
        (at < self.proposals.len()).then_some(at)
    }
}
