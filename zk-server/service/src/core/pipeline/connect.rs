//! The first frame of a connection: a new session, or an old one resumed (Java:
//! `ZooKeeperServer.processConnectRequest`, `finishSessionInit`).

use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::ConnectRequest;
use proto::zk::response::ConnectResponse;

use crate::session::Owner;

use crate::core::conn::Phase;
use crate::core::io::{Mode, Output};
use crate::core::lease::ConnLease;
use crate::core::proposals::Requester;
use crate::core::{Event, Server};
use crate::ids::{ConnId, SessionId, Zxid};

use super::request::Write;

impl Server {
    pub(crate) fn connect(&mut self, slot: u32, frame: &[u8], out: &mut Vec<Output>) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let client = conn.peer;
        let Ok((request, knows_read_only)) = ConnectRequest::read_lenient(frame) else {
            self.push_event(Event::Malformed { client });
            return self.close(slot, out);
        };

        let resumed = request.session_id != 0;
        if !self.throttle.try_admit(resumed, self.now.mono_us / 1000) {
            self.stats.connections_throttled += 1;
            // At the first, second, fourth and so on: a crowd must not fill the log.
            if self.stats.connections_throttled.is_power_of_two() {
                self.push_event(Event::ConnectionThrottled { client });
            }
            return self.close(slot, out);
        }

        self.stats.token_deficit.add(self.throttle.deficit());
        self.stats.connection_requests += 1;
        if self.mode == Mode::Leading && !self.settings.leader_serves {
            return self.close(slot, out);
        }
        if self.mode == Mode::ReadOnly && !request.read_only {
            self.push_event(Event::ReadWriteClient { client });
            return self.close(slot, out);
        }

        let ours = self.db.last_zxid();
        let seen = Zxid(request.last_zxid_seen);
        if seen > ours {
            self.push_event(Event::ClientAhead { client, seen, ours });
            return self.close(slot, out);
        }

        let timeout = request
            .timeout
            .max(self.settings.min_session_timeout_ms)
            .min(self.settings.max_session_timeout_ms);
        conn.knows_read_only = knows_read_only;
        conn.timeout_ms = timeout;
        conn.lease = ConnLease::requested_at(self.now.mono_us);

        if request.session_id == 0 {
            let session = self.next_session;
            self.next_session = session.next();
            conn.session = session;
            conn.phase = Phase::Connecting;
            self.by_session.insert(session, slot);
            self.create_session(slot, session, timeout, out);
        } else {
            self.resume_session(slot, &request, timeout, out);
        }
    }

    fn create_session(
        &mut self,
        slot: u32,
        session: SessionId,
        timeout: i32,
        out: &mut Vec<Output>,
    ) {
        let local = self.settings.local_sessions && self.mode != Mode::Standalone;
        if local || self.mode == Mode::ReadOnly {
            self.tracker.track_local(session, timeout);
            return self.finish_session_init(slot, true, out);
        }

        let conn = self.conns.get(slot).map_or(ConnId(0), |conn| conn.id);
        let requester = Requester {
            slot,
            conn,
            token: 0,
            xid: 0,
            at_us: self.now.mono_us,
            large: 0,
            asked: None,
        };

        let token = if self.is_learner() {
            let body = timeout.to_vec().into();
            self.forward(OpCode::CreateSession, body, requester, out)
        } else {
            self.tracker.track(session, timeout);
            self.tracker.set_owner(session, Owner::Here);
            self.propose(&Write::CreateSession { timeout }, requester, out)
        };
        if let Some(conn) = self.conns.get_mut(slot) {
            conn.queue.push_write(token);
        }
    }

    fn resume_session(
        &mut self,
        slot: u32,
        request: &ConnectRequest<'_>,
        timeout: i32,
        out: &mut Vec<Output>,
    ) {
        let session = SessionId(request.session_id);
        self.stats.connection_revalidations += 1;
        if self.is_kafka_session_denied(slot, session) {
            self.report_kafka_refusal(slot);
            return self.close(slot, out);
        }

        let has_password = request.password == Some(&self.settings.session_password(session)[..]);
        let local = self.tracker.is_local(session);
        if self.mode == Mode::ReadOnly && !local {
            if self.db.sessions().contains_key(&session) {
                // A read-only server can neither close this session nor keep it alive.
                return self.close(slot, out);
            }
            // The ensemble may have a session that has not reached this server, so it is not reported as expired. Java also
            // lets it read.
            if has_password {
                self.tracker.track_local(session, timeout);
            }
        }

        if has_password && self.is_learner() && !local {
            return self.request_revalidation(slot, session, out);
        }
        if !has_password {
            if let Some(client) = self.conns.get(slot).map(|conn| conn.peer) {
                self.push_event(Event::IncorrectPassword { client, session });
            }
            return self.report_invalid_session(slot, session, out);
        }
        if !self.tracker.touch(session, timeout) {
            return self.refuse_session(slot, session, out);
        }

        self.tracker.set_owner(session, Owner::Here);
        self.attach_session(slot, session, out);
        self.accept_session(slot, out);
    }

    /// Attaches the session to this connection. Unlike in Java, the client must know the password.
    pub(crate) fn attach_session(&mut self, slot: u32, session: SessionId, out: &mut Vec<Output>) {
        self.last_connections.remove(&session);
        if let Some(old) = self.by_session.insert(session, slot) {
            self.close(old, out);
            self.by_session.insert(session, slot);
        }
        if let Some(conn) = self.conns.get_mut(slot) {
            conn.session = session;
        }
    }

    /// Logs the session that the client has asked for, and answers that it has expired. The connection may not have that session.
    pub(crate) fn report_invalid_session(
        &mut self,
        slot: u32,
        session: SessionId,
        out: &mut Vec<Output>,
    ) {
        let Some(client) = self.conns.get(slot).map(|conn| conn.peer) else {
            return;
        };

        tracing::info!("Invalid session 0x{session:x} for client /{client}, probably expired");
        self.finish_session_init(slot, false, out);
    }

    /// Sends the client its session, or that it has none any more.
    pub(crate) fn finish_session_init(&mut self, slot: u32, valid: bool, out: &mut Vec<Output>) {
        let Some(conn) = self.conns.get_for_write(slot) else {
            return;
        };

        let password = if valid { self.settings.session_password(conn.session) } else { [0; 16] };
        let start = conn.out.len();
        conn.out.extend_from_slice(&[0; 4]);
        ConnectResponse {
            protocol_version: 0,
            timeout: if valid { conn.timeout_ms } else { 0 },
            session_id: if valid { conn.session.0 } else { 0 },
            password: Some(&password),
            read_only: self.mode == Mode::ReadOnly,
        }
        .write(&mut conn.out);
        if !conn.knows_read_only {
            conn.out.pop();
        }

        let len = (conn.out.len() - start - 4) as u32;
        conn.out[start..start + 4].copy_from_slice(&len.to_be_bytes());
        self.stats.packets_sent += 1;
        let session = conn.session;
        let client = conn.peer;
        if valid {
            conn.phase = Phase::Open;
            tracing::debug!(
                "Established session 0x{session:x} with negotiated timeout {} for client /{client}",
                conn.timeout_ms
            );
        } else {
            self.close(slot, out);
        }
    }
}
