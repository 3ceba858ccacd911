//! A learner's writes: sent to the leader, answered when their transaction is applied here (Java:
//! `FollowerRequestProcessor`, `ObserverRequestProcessor`, `CommitProcessor`).
//!
//! The leader makes one transaction of every request that it gets, if only an error, and keeps their
//! order. So a session's transactions answer its requests one by one, and a transaction that is not
//! the oldest request's came through another server before the session moved here.
//!
//! When a write leaves for the leader, the learner notes its last proposal. No transaction up to there can answer the write. So a
//! client that moves, and counts its requests from 1 again, gets no other request's answer. An observer gets no proposals. A
//! session that moves to one begins behind a `sync`.

use std::sync::Arc;

use bytes::Bytes;
use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::RequestHeader;
use proto::zk::txn::TxnHeader;

use crate::core::forwards::{Forwarded, Sync};
use crate::core::io::{Mode, Output, ToQuorum};
use crate::core::proposals::{Proposal, Requester};
use crate::core::queue::Waiting;
use crate::core::server::Server;
use crate::ids::{SessionId, Zxid};

impl Server {
    pub(crate) fn is_learner(&self) -> bool {
        matches!(self.mode, Mode::Following | Mode::Observing)
    }

    /// Writes that were taken on and are not done.
    pub(crate) fn outstanding_writes(&self) -> usize {
        if self.is_learner() {
            self.forwards.len()
        } else {
            self.proposals.len() + self.forwards.len()
        }
    }

    /// Asks the leader to upgrade a local session to a global one.
    pub(crate) fn forward_session(
        &mut self,
        session: SessionId,
        timeout: i32,
        out: &mut Vec<Output>,
    ) {
        let forwarded = Forwarded {
            op: OpCode::CreateSession,
            xid: 0,
            after: self.last_assigned,
            requester: None,
        };
        self.forwards.push(session, forwarded);
        self.stats.forwards_waiting.add(self.forwards.len() as u64);
        out.push(Output::Quorum(ToQuorum::Forward {
            session,
            xid: 0,
            op: OpCode::CreateSession.code(),
            body: Bytes::copy_from_slice(&timeout.to_be_bytes()),
            ids: Arc::default(),
        }));
    }

    /// Sends a client's write to the leader. Returns the token of its reply.
    pub(crate) fn forward(
        &mut self,
        op: OpCode,
        body: Bytes,
        mut requester: Requester,
        out: &mut Vec<Output>,
    ) -> i64 {
        let token = self.forwards.next_token();
        requester.token = token;
        let conn = self.conns.get(requester.slot);
        let session = conn.map_or(SessionId::NONE, |conn| conn.session);
        let ids = conn.map(|conn| conn.ids.clone()).unwrap_or_default();
        let xid = requester.xid;
        let forwarded =
            Forwarded { op, xid, after: self.last_assigned, requester: Some(requester) };
        self.forwards.push(session, forwarded);
        self.stats.forwards_waiting.add(self.forwards.len() as u64);
        out.push(Output::Quorum(ToQuorum::Forward { session, xid, op: op.code(), body, ids }));
        token
    }

    /// A `sync` goes through the leader, so that what was committed before is here when it comes back. A leader
    /// confirms meanwhile that it still leads.
    pub(crate) fn forward_sync(
        &mut self,
        body: Bytes,
        mut requester: Requester,
        out: &mut Vec<Output>,
    ) -> i64 {
        let token = self.forwards.next_token();
        requester.token = token;
        let conn = self.conns.get(requester.slot);
        out.push(Output::Quorum(ToQuorum::Forward {
            session: conn.map_or(SessionId::NONE, |conn| conn.session),
            xid: requester.xid,
            op: OpCode::Sync.code(),
            body: body.clone(),
            ids: conn.map(|conn| conn.ids.clone()).unwrap_or_default(),
        }));
        self.forwards.syncs.push_back(Sync::Asked(body, requester));
        token
    }

    /// The leader has answered the oldest `sync`.
    pub(crate) fn on_sync_reply(&mut self, out: &mut Vec<Output>) {
        let (body, requester) = match self.forwards.syncs.pop_front() {
            Some(Sync::Asked(body, requester)) => (body, requester),
            Some(Sync::Own { slot, conn }) => {
                if self.conns.get(slot).is_some_and(|there| there.id == conn) {
                    self.accept_session(slot, out);
                    self.begin_requests(slot, out);
                }
                return;
            }
            None => return,
        };

        self.large_bytes -= requester.large;
        let slot = requester.slot;
        let Some(conn) = self.conns.get_mut(slot).filter(|c| c.id == requester.conn) else {
            return;
        };

        // The transactions of the connection's earlier writes came before.
        if !matches!(conn.queue.front(), Some(Waiting::Write(token)) if *token == requester.token) {
            return self.close(slot, out);
        }

        conn.queue.pop();
        let header = RequestHeader { xid: requester.xid, op: OpCode::Sync.code() };
        self.stats.syncs += u64::from(self.is_learner());
        self.answer_read(slot, header, &body, requester.at_us, out);
        self.drain_queue(slot, out);
        self.resume_if_idle(slot, out);
    }

    /// The leader proposes a transaction, which `zab` has found to be one that can be applied. `logged`: it
    /// is in the log already.
    pub(crate) fn on_proposal(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        logged: bool,
        out: &mut Vec<Output>,
    ) {
        let header = match TxnHeader::read(&mut Reader::new(&record)) {
            Ok(header) if Zxid(header.zxid) == zxid && zxid > self.last_assigned => header,
            Ok(header) => {
                let last = self.last_assigned;
                let reason = format!(
                    "the leader proposed 0x{:x} as 0x{zxid:x} after 0x{last:x}",
                    header.zxid
                );
                return self.abandon_role(&reason, out);
            }
            Err(error) => {
                let reason = format!("the leader's proposal 0x{zxid:x} cannot be read: {error}");
                return self.abandon_role(&reason, out);
            }
        };

        self.last_assigned = zxid;
        if self.mode == Mode::Following {
            self.stats.proposals_received += 1;
            if let Ok(ms) = u64::try_from(self.now.wall_ms.saturating_sub(header.time)) {
                self.stats.proposal_ms.record(ms);
            }
        }

        if !logged {
            let len = record.len();
            out.push(Output::Append { zxid, record: record.clone() });
            if self.snapshots.on_appended(zxid, len) {
                out.push(Output::RollLog);
            }
        }

        self.proposals.push(Proposal {
            zxid,
            op: OpCode::from_code(header.op).unwrap_or(OpCode::Error),
            session: SessionId(header.client_id),
            record,
            requester: None,
        });
    }
}
