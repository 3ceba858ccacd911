//! Applies `kafka.protectedRoots` to the writes and the sessions of this server's clients. A refused write gets no zxid, and
//! never reaches the leader.

use proto::zk::ErrorCode;
use proto::zk::request::CreateMode;

use super::reply::Rejection;
use super::request::Write;
use crate::auth::kafka::KafkaRoots;
use crate::core::{Event, Server};
use crate::ids::SessionId;

impl Server {
    /// Refuses a write that needs an identity which the client does not have.
    pub(super) fn guard_kafka_write(
        &mut self,
        slot: u32,
        write: &Write<'_>,
    ) -> Result<(), Rejection> {
        let roots = &self.settings.kafka_roots;
        let Some(conn) = self.conns.get(slot).filter(|conn| roots.restricts(&conn.ids)) else {
            return Ok(());
        };

        let err = ErrorCode::NoAuth;
        let rejection = match write {
            Write::Multi(ops) => {
                let failed = ops.iter().position(|op| is_protected(roots, op));
                failed.map(|failed| Rejection::InMulti { err, failed, count: ops.len() })
            }
            Write::CloseSession => self.owns_kafka_znode(conn.session).then_some(err.into()),
            write => is_protected(roots, write).then_some(err.into()),
        };
        let Some(rejection) = rejection else {
            return Ok(());
        };

        self.report_kafka_refusal(slot);
        Err(rejection)
    }

    /// Whether a client without an identity asks for the session of a broker. Java's passwords of sessions can be computed, and the
    /// end of that session would delete the broker's znodes.
    ///
    /// A login by SASL follows the session. So a server with such logins admits the client, and refuses only `closeSession`.
    pub(super) fn is_kafka_session_denied(&self, slot: u32, session: SessionId) -> bool {
        let roots = &self.settings.kafka_roots;
        self.conns.get(slot).is_some_and(|conn| roots.restricts(&conn.ids))
            && !self.settings.sasl.is_enabled()
            && self.owns_kafka_znode(session)
    }

    /// Reports the first, second, fourth refusal and so on, so that a client in a loop cannot fill the log.
    pub(super) fn report_kafka_refusal(&mut self, slot: u32) {
        self.stats.kafka_refusals += 1;
        if self.stats.kafka_refusals.is_power_of_two()
            && let Some(client) = self.conns.get(slot).map(|conn| conn.peer)
        {
            self.push_event(Event::KafkaRefused { client });
        }
    }

    fn owns_kafka_znode(&self, session: SessionId) -> bool {
        let ephemerals = self.db.tree().ephemerals_of(session);
        ephemerals.iter().any(|path| self.settings.kafka_roots.is_protected(path))
    }
}

fn is_protected(roots: &KafkaRoots, write: &Write<'_>) -> bool {
    match write {
        // Only the leader knows the number at the end of the name.
        Write::Create(op)
            if CreateMode::from_flag(op.flags).is_some_and(CreateMode::is_sequential) =>
        {
            roots.is_protected(&format!("{}0", op.path))
        }
        Write::Create(op) => roots.is_protected(op.path),
        Write::Delete(op) => roots.is_protected(op.path),
        Write::DeleteContainer(op) => roots.is_protected(op.path),
        Write::SetData(op) => roots.is_protected(op.path),
        Write::SetAcl(op) => roots.is_protected(op.path),
        Write::Multi(ops) => ops.iter().any(|op| is_protected(roots, op)),
        // A new member gets all znodes, and another leader might be able to read the multi.
        Write::Reconfig(_) | Write::BadMulti => true,
        Write::Check(_)
        | Write::Refused { .. }
        | Write::CreateSession { .. }
        | Write::CloseSession => false,
    }
}
