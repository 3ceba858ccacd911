//! Messages from the rest of the ensemble to this server, and what follows from them (Java: the server sides
//! of `Leader`, `Follower` and `Observer`).

use bytes::Bytes;
use proto::buf::{Reader, RepairedText};
use proto::jute::Jute;
use proto::zk::request::PathRequest;
use proto::zk::{ErrorCode, OpCode};

use crate::mutants::{self, Mutant};
use crate::session::Owner;

use crate::core::conn::Phase;
use crate::core::forwards::Sync;
use crate::core::io::{FromQuorum, Mode, Output, RemoteRequest, ToQuorum};
use crate::core::server::Server;
use crate::core::views::Views;
use crate::ids::{ConnId, LinkId, SessionId};

use super::prep::Allowed;
use super::request::Write;

impl Server {
    pub(crate) fn handle_quorum_input(&mut self, message: FromQuorum, out: &mut Vec<Output>) {
        if self.mode == Mode::Leading {
            self.handle_as_leader(message, out);
        } else if self.is_learner() {
            self.handle_as_learner(message, out);
        }
    }

    fn handle_as_leader(&mut self, message: FromQuorum, out: &mut Vec<Output>) {
        match message {
            FromQuorum::Commit { zxid } => self.commit_to(zxid, out),
            FromQuorum::Remote(request) => self.handle_forwarded(&request, out),
            FromQuorum::Synced => self.on_sync_reply(out),
            FromQuorum::Confirmed { at_us } => self.on_confirmed(at_us, out),
            FromQuorum::Vouched { at_us } => self.on_vouched(at_us, out),
            FromQuorum::Covered { until_us, max_report_ms } => {
                self.leases.covered_us = until_us;
                self.leases.max_report_ms = max_report_ms;
            }
            FromQuorum::Touch { session, timeout_ms } => {
                if !mutants::is_active(Mutant::ForgetTouches) {
                    self.tracker.touch(session, timeout_ms);
                }
            }
            FromQuorum::Revalidate { link, session, timeout_ms } => {
                self.revalidate(link, session, timeout_ms, out)
            }
            FromQuorum::Views { active, seen } => {
                let synced = self.views.take().map(|views| views.synced);
                self.views =
                    Some(Box::new(Views { active, seen, synced: synced.unwrap_or_default() }));
            }
            FromQuorum::SyncedLearners(synced) => {
                if let Some(views) = &mut self.views {
                    views.synced = synced;
                }
            }
            FromQuorum::Proposal { .. }
            | FromQuorum::Pending { .. }
            | FromQuorum::Revalidated { .. }
            | FromQuorum::Renewed { .. } => {}
        }
    }

    fn handle_as_learner(&mut self, message: FromQuorum, out: &mut Vec<Output>) {
        match message {
            FromQuorum::Commit { zxid } => self.commit_to(zxid, out),
            FromQuorum::Proposal { zxid, record } => self.on_proposal(zxid, record, false, out),
            FromQuorum::Pending { zxid, record } => self.on_proposal(zxid, record, true, out),
            FromQuorum::Revalidated { session, valid } => self.on_revalidated(session, valid, out),
            FromQuorum::Synced => self.on_sync_reply(out),
            FromQuorum::Confirmed { at_us } => self.on_confirmed(at_us, out),
            FromQuorum::Renewed { age_us } => self.on_renewed(age_us, out),
            FromQuorum::Vouched { at_us } => self.on_vouched(at_us, out),
            // of an observer that this follower serves
            FromQuorum::Touch { session, timeout_ms } => {
                self.touch_session(session, timeout_ms);
            }
            FromQuorum::Remote(_)
            | FromQuorum::Covered { .. }
            | FromQuorum::Revalidate { .. }
            | FromQuorum::Views { .. }
            | FromQuorum::SyncedLearners(_) => {}
        }
    }

    /// Proposes a write that a learner has forwarded. A refused write gets an error transaction, which is its answer.
    fn handle_forwarded(&mut self, request: &RemoteRequest, out: &mut Vec<Output>) {
        let Some(op) = OpCode::from_code(request.op) else {
            return;
        };

        let RemoteRequest { session, xid, .. } = *request;
        let owner = Owner::Link(request.link);
        let mut allowed = Allowed::ALL;
        let mended = RepairedText::default();
        let write = match op {
            OpCode::CreateSession => self.prepare_remote_session(session, owner, &request.body),
            OpCode::CloseSession => Write::CloseSession,
            // The leader itself answers it.
            OpCode::Sync => {
                self.stats.remote_syncs += 1;
                return;
            }
            op => match Write::read(op, &request.body, &mended) {
                Ok(write) => {
                    allowed = self.session_permissions(session, owner);
                    write
                }
                Err(_) => Write::Refused { op, err: ErrorCode::MarshallingError },
            },
        };
        self.propose_remote(session, xid, &write, &request.ids, allowed, out);
    }

    fn prepare_remote_session(
        &mut self,
        session: SessionId,
        owner: Owner,
        body: &Bytes,
    ) -> Write<'static> {
        let refused = |err| Write::Refused { op: OpCode::CreateSession, err };
        let Ok(timeout) = i32::read(&mut Reader::new(body)) else {
            return refused(ErrorCode::MarshallingError);
        };
        self.tracker.track(session, timeout);
        if !self.tracker.is_alive(session) {
            return refused(ErrorCode::SessionExpired);
        }
        self.tracker.set_owner(session, owner);
        Write::CreateSession { timeout }
    }

    /// A learner's client has come back with this session: it belongs to that learner from here on
    /// (Java: `Leader.revalidateSession`).
    fn revalidate(
        &mut self,
        link: LinkId,
        session: SessionId,
        timeout_ms: i32,
        out: &mut Vec<Output>,
    ) {
        self.stats.revalidations += 1;
        let valid = self.tracker.is_global(session)
            && self.tracker.touch(session, timeout_ms)
            && !mutants::is_active(Mutant::ForgetSessions);
        if valid {
            self.tracker.set_owner(session, Owner::Link(link));
            // Its connection here, if it still has one, must not write any more.
            if let Some(&slot) = self.by_session.get(&session) {
                self.close(slot, out);
            }
        }
        out.push(Output::Quorum(ToQuorum::Revalidated { link, session, valid }));
    }

    /// Asks the leader whether a session lives that a client has come back with.
    pub(crate) fn request_revalidation(
        &mut self,
        slot: u32,
        session: SessionId,
        out: &mut Vec<Output>,
    ) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };
        conn.session = session;
        conn.phase = Phase::Connecting;
        let waiting = self.revalidations.entry(session).or_default();
        waiting.push_back((slot, conn.id));
        out.push(crate::core::lease::client_waiting(conn.timeout_ms));
        out.push(Output::Quorum(ToQuorum::Revalidate { session, timeout_ms: conn.timeout_ms }));
    }

    fn on_revalidated(&mut self, session: SessionId, valid: bool, out: &mut Vec<Output>) {
        let Some(waiting) = self.revalidations.get_mut(&session) else {
            return;
        };

        let oldest: Option<(u32, ConnId)> = waiting.pop_front();
        if waiting.is_empty() {
            self.revalidations.remove(&session);
        }

        let Some((slot, conn)) = oldest else { return };
        if self.conns.get(slot).is_none_or(|there| there.id != conn) {
            return;
        }
        if !valid {
            return self.report_invalid_session(slot, session, out);
        }

        // The leader may know it before its CreateSession has come here. (Java drops the requests of
        // a client that has moved so early, and its clients wait for answers that never come.)
        if self.settings.local_sessions && !self.db.sessions().contains_key(&session) {
            self.upgrading.insert(session);
        }

        self.attach_session(slot, session, out);
        if self.mode == Mode::Observing {
            return self.wait_for_writes_of(slot, session, out);
        }

        self.accept_session(slot, out);
        self.begin_requests(slot, out);
    }

    /// Delays a session that has moved to this observer until a `sync` returns. An observer sees no proposals, so it could
    /// mistake a late write through the previous server for the answer to the client's next one.
    fn wait_for_writes_of(&mut self, slot: u32, session: SessionId, out: &mut Vec<Output>) {
        let Some(conn) = self.conns.get(slot) else {
            return;
        };
        self.forwards.syncs.push_back(Sync::Own { slot, conn: conn.id });
        out.push(Output::Quorum(ToQuorum::Forward {
            session,
            xid: 0,
            op: OpCode::Sync.code(),
            body: PathRequest { path: "/" }.to_vec().into(),
            ids: conn.ids.clone(),
        }));
    }

    /// The client's session is known; what it sent meanwhile gets its turn.
    pub(crate) fn begin_requests(&mut self, slot: u32, out: &mut Vec<Output>) {
        self.drain_and_resume(slot, out);
        if let Some(conn) = self.conns.get_mut(slot) {
            conn.queue.shrink_if_empty();
        }
    }

    /// Resets the timeout of a session whose client has sent something. False when there is no such
    /// session any more.
    pub(crate) fn touch_session(&mut self, session: SessionId, timeout_ms: i32) -> bool {
        if !self.is_learner() {
            return self.tracker.touch(session, timeout_ms);
        }

        if self.settings.local_sessions {
            if self.tracker.is_local(session) {
                return self.tracker.touch(session, timeout_ms);
            }
            let known = self.db.sessions().contains_key(&session);
            if !known && !self.upgrading.contains(&session) {
                return false;
            }
        }

        self.touched.insert(session, timeout_ms);
        true
    }

    /// Ephemerals whose session is gone are deleted everywhere, by transactions (Java's leader deletes
    /// its own alone; alone, Java's server writes a snapshot without them before it serves).
    pub(crate) fn close_orphans(&mut self, out: &mut Vec<Output>) {
        for session in std::mem::take(&mut self.orphans) {
            self.close_session_of(session, out);
        }
    }
}
