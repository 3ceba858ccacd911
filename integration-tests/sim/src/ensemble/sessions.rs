//! Follows the sessions of clients, for the rules `OneHolder` and `LiveSessionStays`.

use proto::quorum::payload::Touch;
use proto::quorum::{PacketType, QuorumPacket};
use zk_service::ids::SessionId;

use super::connections::Conn;
use super::history::{self, LIVE_SESSION_STAYS};
use super::world::World;

impl World {
    /// A client has received an answer that its server sent at `sent_at`.
    pub(super) fn look_at_answer(&mut self, index: usize, sent_at: u64) {
        let view = &self.clients[index].view;
        if !view.read_only {
            let judged = history::answered(&self.facts, view.session, sent_at);
            self.judge([judged]);
        }
    }

    /// Whether Apache's servers keep a session that this server hears from. A replaced leader counts too after a single
    /// fault, because Apache's followers then leave no sooner than it gives up.
    fn renews_sessions(&self, server: usize) -> bool {
        let server = &self.servers[server];
        let is_latest = || self.facts.leaders.keys().next_back() == Some(&server.epoch());
        server.leads() && (self.plan.has_single_faults || is_latest())
    }

    /// A server sends something on a connection.
    pub(super) fn look_at_send(&mut self, server: usize, number: u64) {
        let (now, timeout) = (self.now, self.timeout_us());
        let renews = self.renews_sessions(server);
        let Some(conn) = self.conns.get_mut(&number) else {
            return;
        };
        conn.answered_at = now;
        let client = &mut self.clients[conn.client];
        if client.open_conn() == Some(number) && renews {
            client.view.deadline.touch(conn.read_at, timeout);
        }
    }

    /// A learner's answer to a ping lists the sessions that it has heard from.
    pub(super) fn look_at_touches(&mut self, server: usize, packet: &QuorumPacket) {
        if packet.kind != PacketType::Ping || !self.renews_sessions(server) {
            return;
        }
        let timeout = self.timeout_us();
        for touch in Touch::read(packet).flatten() {
            let mut clients = self.clients.iter_mut();
            if let Some(client) =
                clients.find(|client| client.session() == SessionId(touch.session))
            {
                client.view.deadline.touch(self.now, timeout);
            }
        }
    }

    /// A leader starts to serve.
    pub(super) fn renew_deadlines(&mut self) {
        let (now, led_until, timeout) = (self.now, self.led_until, self.timeout_us());
        for client in &mut self.clients {
            client.view.deadline.renew(now, led_until, timeout);
        }
    }

    /// The first server has applied the end of a session that no client has closed.
    pub(super) fn look_at_timeout(&mut self, session: SessionId) {
        self.facts.timed_out.entry(session).or_insert(self.now);
        let mut clients = self.clients.iter();
        let Some(client) = clients.find(|c| c.session() == session && !c.view.cut_off) else {
            return;
        };
        let conn = client.open_conn().and_then(|conn| self.conns.get(&conn));
        // A server that is cut off and then stops cannot close its connections at the end of their leases.
        let is_judged = |conn: &&Conn| {
            let server = &self.servers[conn.server];
            let can_close = server.life == conn.life
                && server.deferred.is_empty()
                && self.now >= server.paused_until;
            // Only a read-only server answers without a role, and it tells its client so.
            let is_read_only =
                server.live.is_some() && server.life == conn.life && !server.serves();
            !conn.is_closed && !is_read_only && (can_close || self.plan.has_single_faults)
        };
        if let Some(conn) = conn.filter(is_judged) {
            let since_answer = self.now - conn.answered_at;
            self.judge([history::timed_out(session, since_answer, self.timeout_us())]);
        }
        if self.plan.keeps_sessions {
            let what = format!("session 0x{session:x} ends, and its client can reach a quorum");
            self.fail(LIVE_SESSION_STAYS, what);
        }
    }

    /// A server has answered that a client's session is over.
    pub(super) fn look_at_loss(&mut self, index: usize) {
        let client = &self.clients[index];
        let session = client.session();
        // The deadline does not count for a client that was silent, nor for a session that a restore has removed.
        let was_silent = client.silent_until > client.connected_at;
        if !was_silent && self.facts.timed_out.contains_key(&session) {
            self.judge([client.view.deadline.judge(session, self.now)]);
        }
    }
}
