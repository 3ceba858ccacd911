//! Collects the facts about sessions that expire: their last connections, and their ephemerals.
//!
//! Only the leader expires a session, but a follower may have had its client. So each member reports its own view when it applies
//! the CloseSession. That transaction has the xid 0 if no client requested it, in Java too.

use proto::jute::Jute;
use proto::zk::txn::TxnHeader;

use super::conn::{Conn, Phase};
use super::events::Event;
use super::io::Mode;
use super::server::Server;
use crate::ids::SessionId;
use crate::session::expiry::{Expiry, LastConnection, MAX_NAMED_EPHEMERALS};

impl Server {
    /// Remembers a connection that ends before its session does.
    pub(super) fn note_closed_connection(&mut self, conn: &Conn, is_closed_by_server: bool) {
        let session = conn.session;
        let lives = self.tracker.is_alive(session) || self.db.sessions().contains_key(&session);
        if conn.phase == Phase::Open && lives {
            let last = LastConnection {
                client: conn.peer,
                heard_us: conn.heard_us,
                closed_us: Some(self.now.mono_us),
                is_closed_by_server,
            };
            self.last_connections.insert(session, last);
        }
    }

    /// Takes a CloseSession before it is applied. One without a client's xid is the leader's, for an expired session.
    pub(crate) fn note_close_session(&mut self, session: SessionId, record: &[u8]) {
        let is_expiry = TxnHeader::from_bytes(record).is_ok_and(|header| header.cxid == 0);
        match self.db.sessions().get(&session) {
            Some(&timeout_ms) if is_expiry => self.note_expiry(session, timeout_ms),
            _ => drop(self.last_connections.remove(&session)),
        }
    }

    pub(super) fn note_expiry(&mut self, session: SessionId, timeout_ms: i32) {
        let timeout_ms = u64::try_from(timeout_ms).unwrap_or(0);
        let is_shared = self.mode != Mode::Standalone && !self.tracker.is_local(session);
        let now = self.now.mono_us;

        // A client that outlived its connection by more than this was connected to another server.
        let max_absence_us = (timeout_ms + 3 * self.settings.tick_time_ms) * 1000;
        let closed = self.last_connections.remove(&session);
        let closed = closed.filter(|last| {
            !is_shared || last.closed_us.is_some_and(|at| now <= at + max_absence_us)
        });
        let slot = self.by_session.get(&session);
        let open = slot.and_then(|slot| self.conns.get(*slot));
        let open = open.map(|conn| LastConnection {
            client: conn.peer,
            heard_us: conn.heard_us,
            closed_us: None,
            is_closed_by_server: false,
        });

        let tree = self.db.tree();
        let named = tree.ephemeral_ids(session).take(MAX_NAMED_EPHEMERALS);
        let mut ephemerals: Vec<String> = named.map(|id| tree.arena().path_of(id)).collect();
        ephemerals.sort();

        let expiry = Expiry {
            session,
            timeout_ms,
            at_us: now,
            connection: open.or(closed),
            member: is_shared.then_some(self.settings.server_id),
            ephemerals,
            ephemeral_count: tree.ephemeral_ids(session).count(),
        };
        self.push_event(Event::Expiry(Box::new(expiry)));
    }
}
