//! Writes that have their zxid and wait to be durable, in order (Java: `toBeApplied`, `outstandingProposals`), and the
//! client that waits for each.

use std::collections::VecDeque;

use bytes::Bytes;
use proto::zk::OpCode;

use super::audit::Asked;
use crate::ids::{ConnId, SessionId, Zxid};

/// Client that waits for a write.
#[derive(Debug)]
pub(crate) struct Requester {
    pub(crate) slot: u32,
    pub(crate) conn: ConnId,
    /// its place in the connection's queue
    pub(crate) token: i64,
    pub(crate) xid: i32,
    pub(crate) at_us: u64,
    /// its bytes, when it counts as a large request
    pub(crate) large: usize,
    /// for the audit log
    pub(crate) asked: Option<Box<Asked>>,
}

/// A write that has its zxid and waits to be durable.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) zxid: Zxid,
    /// what was asked for; the record may be an error instead
    pub(crate) op: OpCode,
    pub(crate) session: SessionId,
    pub(crate) record: Bytes,
    pub(crate) requester: Option<Requester>,
}

#[derive(Debug, Default)]
pub(crate) struct Proposals {
    queue: VecDeque<Proposal>,
    /// of their records
    bytes: usize,
}

impl Proposals {
    pub(crate) fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.record.len();
        debug_assert!(self.queue.back().is_none_or(|last| last.zxid < proposal.zxid));
        self.queue.push_back(proposal);
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the zxids from the oldest proposal to the newest.
    #[cfg(debug_assertions)]
    pub(super) fn zxids(&self) -> Option<std::ops::RangeInclusive<i64>> {
        Some(self.queue.front()?.zxid.0..=self.queue.back()?.zxid.0)
    }

    /// Returns the pending records, as they were appended.
    pub(crate) fn into_records(self) -> Vec<(Zxid, Bytes)> {
        let record = |p: Proposal| (p.zxid, p.record);
        self.queue.into_iter().map(record).collect()
    }

    /// Proposals behind `after` up to `zxid`.
    pub(crate) fn between(&self, after: Zxid, zxid: Zxid) -> impl Iterator<Item = &Proposal> {
        let from = self.queue.partition_point(|proposal| proposal.zxid <= after);
        let rest = self.queue.range(from..);
        rest.take_while(move |proposal| proposal.zxid <= zxid)
    }

    pub(crate) fn pop_to(&mut self, zxid: Zxid) -> Option<Proposal> {
        if self.queue.front()?.zxid > zxid {
            return None;
        }
        let proposal = self.queue.pop_front()?;
        self.bytes -= proposal.record.len();
        Some(proposal)
    }
}
