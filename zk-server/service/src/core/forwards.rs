//! Requests of a learner that its leader has not answered yet (Java: `pendingRequests` of
//! `CommitProcessor`, `pendingSyncs`).

use std::collections::VecDeque;

use bytes::Bytes;
use hashbrown::HashMap;
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;

use super::proposals::Requester;
use crate::ids::{ConnId, SessionId, Zxid};

/// A write that the leader has been asked for.
#[derive(Debug)]
pub(crate) struct Forwarded {
    pub(crate) op: OpCode,
    pub(crate) xid: i32,
    /// the last proposal that was here when it left: none of those before is its own
    pub(crate) after: Zxid,
    /// `None` for what the server itself asked for
    pub(crate) requester: Option<Requester>,
}

/// A `sync` that the leader has been asked for.
#[derive(Debug)]
pub(crate) enum Sync {
    /// a client's, with its body
    Asked(Bytes, Requester),
    /// this server's, before a client that has moved here may write
    Own { slot: u32, conn: ConnId },
}

/// Requests that wait for the leader.
#[derive(Debug, Default)]
pub(crate) struct Forwards {
    by_session: HashMap<SessionId, VecDeque<Forwarded>>,
    writes: usize,
    /// the leader answers them in order
    pub(crate) syncs: VecDeque<Sync>,
    /// of the places in the queues of connections
    last_token: i64,
}

impl Forwards {
    pub(crate) fn len(&self) -> usize {
        self.writes + self.syncs.len()
    }

    pub(crate) fn push(&mut self, session: SessionId, forwarded: Forwarded) {
        self.writes += 1;
        let queue = self.by_session.entry(session).or_default();
        queue.push_back(forwarded);
    }

    /// The request that this transaction answers, if it came through this server.
    pub(crate) fn pop_answered(&mut self, header: &TxnHeader) -> Option<Forwarded> {
        let session = SessionId(header.client_id);
        let queue = self.by_session.get_mut(&session)?;
        let oldest = queue.front()?;
        let failed = header.op == OpCode::Error.code();
        let same_op = failed || header.op == oldest.op.code();
        if oldest.xid != header.cxid || Zxid(header.zxid) <= oldest.after || !same_op {
            return None;
        }

        let answered = queue.pop_front();
        if queue.is_empty() {
            self.by_session.remove(&session);
        }

        self.writes -= 1;
        answered
    }

    pub(crate) fn next_token(&mut self) -> i64 {
        self.last_token += 1;
        self.last_token
    }
}
