//! Identities of clients: `auth` requests, logins by SASL, and the schemes that are enforced (Java:
//! `ZooKeeperServer.processPacket` and `processSasl`, `AuthenticationHelper`).

use proto::buf::{Reader, RepairedText};
use proto::jute::Jute;
use proto::zk::ErrorCode;
use proto::zk::request::AuthPacket;
use proto::zk::response::ReplyHeader;
use proto_security::kerberos::{KerberosError, MAX_TOKEN_BYTES, ServerStep};

use super::reply;
use crate::auth::sasl::{LoginError, LoginFailure, LoginStep};
use crate::auth::{Identity, Proof};
use crate::core::io::{Output, Ticket};
use crate::core::limits::Limit;
use crate::core::{Event, Server};
use crate::ids::ConnId;

impl Server {
    /// Has the client an identity of one of the schemes that are enforced?
    pub(super) fn is_authenticated(&self, slot: u32) -> bool {
        let schemes = &self.settings.enforced_schemes;
        let enforced = |scheme: &str| schemes.iter().any(|enforced| enforced == scheme);
        schemes.is_empty()
            || self
                .conns
                .get(slot)
                .is_some_and(|conn| conn.ids.iter().any(|id| enforced(&id.scheme)))
    }

    pub(super) fn authenticate(&mut self, slot: u32, xid: i32, body: &[u8], out: &mut Vec<Output>) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let client = conn.peer;
        let mended = RepairedText::default();
        let Ok(packet) = AuthPacket::read(&mut Reader::with_utf8_repair(body, &mended)) else {
            self.push_event(Event::Malformed { client });
            return self.close(slot, out);
        };

        let address = crate::auth::ip::format_host_address(conn.peer.ip());
        let providers = &self.settings.providers;
        let has_certificate = conn.ids.iter().any(|id| &*id.scheme == "x509");
        let mut is_over_limit = false;
        let ok = match providers.authenticate(packet.scheme, packet.auth, &address) {
            Proof::Proved(ids) => {
                is_over_limit = !conn.add_identities(ids);
                !is_over_limit
            }
            // What its certificate says counts since the handshake.
            Proof::Failed => packet.scheme == "x509" && has_certificate,
            Proof::RightEnsemble { checked: true } => {
                self.stats.ensemble_auth_ok += 1;
                true
            }
            Proof::RightEnsemble { checked: false } => {
                self.stats.ensemble_auth_skipped += 1;
                true
            }
            Proof::WrongEnsemble => {
                self.stats.ensemble_auth_failed += 1;
                let scheme = packet.scheme.to_owned();
                self.push_event(Event::AuthFailed { client, scheme });
                return self.close(slot, out);
            }
        };

        if let Some(conn) = self.conns.get_for_write(slot) {
            let err = if ok { ErrorCode::Ok } else { ErrorCode::AuthFailed };
            reply::write_error(&mut conn.out, xid, 0, err);
            self.stats.packets_sent += 1;
        }

        if !ok {
            self.stats.auth_failed += 1;
            self.push_event(if is_over_limit {
                Event::LimitReached { client, limit: Limit::Identities }
            } else {
                Event::AuthFailed { client, scheme: packet.scheme.to_owned() }
            });
            self.close(slot, out);
        }
    }

    /// Answers a `sasl` request. A server without users answers with an empty token, and the login is over.
    pub(super) fn handle_sasl(&mut self, slot: u32, xid: i32, body: &[u8], out: &mut Vec<Output>) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let client = conn.peer;
        let Ok(token) = Option::<&[u8]>::read(&mut Reader::new(body)) else {
            self.push_event(Event::Malformed { client });
            return self.close(slot, out);
        };

        let logins = &self.settings.sasl;
        if !logins.is_enabled() {
            return self.send_token(slot, xid, None);
        }

        let id = conn.id;
        let token = token.unwrap_or_default();
        let step = std::mem::replace(&mut conn.login, LoginStep::Ended);
        let result = match (step, self.exchanges.remove(&id)) {
            (LoginStep::New, _) if logins.kerberos.is_some() => {
                conn.login = LoginStep::Checking;
                // One byte too many is enough for the refusal.
                let token = token[..token.len().min(MAX_TOKEN_BYTES + 1)].to_vec();
                let conn = id;
                return out.push(Output::CheckTicket(Box::new(Ticket { conn, xid, token })));
            }
            (LoginStep::New, _) => {
                conn.login = LoginStep::Challenged;
                Ok((Vec::new(), logins.challenge(id)))
            }
            (LoginStep::Challenged, Some(exchange)) => {
                let user = Some(exchange.principal().to_owned());
                let step = exchange.step(token);
                let step = step.map_err(|error| LoginFailure {
                    user,
                    why: LoginError::Kerberos(Box::new(error)),
                });
                return self.continue_kerberos(slot, xid, step, out);
            }
            (LoginStep::Challenged, None) => logins.check(id, token),
            (LoginStep::Checking | LoginStep::Ended, _) => {
                Err(LoginFailure { user: None, why: LoginError::SecondLogin })
            }
        };
        match result {
            Ok((ids, message)) => self.grant_identities(slot, xid, ids, Some(&message), out),
            Err(failure) => self.on_login_failed(slot, xid, failure, out),
        }
    }

    pub(crate) fn on_ticket_checked(
        &mut self,
        id: ConnId,
        xid: i32,
        result: Result<ServerStep, KerberosError>,
        out: &mut Vec<Output>,
    ) {
        let Some(slot) = self.slot_of(id) else {
            return;
        };

        match self.conns.get_mut(slot) {
            Some(conn) if conn.login == LoginStep::Checking => conn.login = LoginStep::Ended,
            // A second token has ended the login, and a reply now would be out of order.
            _ => return self.close(slot, out),
        }

        let step = result.map_err(|error| LoginFailure {
            user: None,
            why: LoginError::Kerberos(Box::new(error)),
        });
        self.continue_kerberos(slot, xid, step, out);
    }

    fn continue_kerberos(
        &mut self,
        slot: u32,
        xid: i32,
        step: Result<ServerStep, LoginFailure>,
        out: &mut Vec<Output>,
    ) {
        let ids = match step {
            Ok(ServerStep::Challenge(exchange, token)) => {
                if let Some(conn) = self.conns.get_mut(slot) {
                    conn.login = LoginStep::Challenged;
                    self.exchanges.insert(conn.id, exchange);
                }
                return self.send_token(slot, xid, Some(&token));
            }
            Ok(ServerStep::Complete(client)) => self.settings.sasl.identities_of(&client),
            Err(failure) => Err(failure),
        };

        match ids {
            // Java's client waits for a token that is null, not empty.
            Ok(ids) => self.grant_identities(slot, xid, ids, None, out),
            Err(failure) => self.on_login_failed(slot, xid, failure, out),
        }
    }

    /// Adds identities to a connection, and sends the token.
    fn grant_identities(
        &mut self,
        slot: u32,
        xid: i32,
        ids: Vec<Identity>,
        token: Option<&[u8]>,
        out: &mut Vec<Output>,
    ) {
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };
        if conn.add_identities(ids) {
            return self.send_token(slot, xid, token);
        }
        let client = conn.peer;
        self.push_event(Event::LimitReached { client, limit: Limit::Identities });
        self.close(slot, out);
    }

    fn on_login_failed(
        &mut self,
        slot: u32,
        xid: i32,
        failure: LoginFailure,
        out: &mut Vec<Output>,
    ) {
        self.stats.auth_failed += 1;
        if let Some(client) = self.conns.get(slot).map(|conn| conn.peer) {
            self.push_event(Event::LoginFailed { client, failure });
        }

        let schemes = &self.settings.enforced_schemes;
        let is_required = schemes.iter().any(|scheme| scheme == "sasl");
        if self.settings.sasl.keeps_failed && !is_required {
            return self.send_token(slot, xid, None);
        }

        let err = if is_required {
            ErrorCode::SessionClosedRequireSaslAuth
        } else {
            ErrorCode::AuthFailed
        };
        if let Some(conn) = self.conns.get_for_write(slot) {
            let err = err.code();
            reply::write_frame(&mut conn.out, ReplyHeader { xid, zxid: 0, err }, |out| {
                None::<&[u8]>.write(out);
            });
            self.stats.packets_sent += 1;
        }
        self.close(slot, out);
    }

    fn send_token(&mut self, slot: u32, xid: i32, token: Option<&[u8]>) {
        if let Some(conn) = self.conns.get_for_write(slot) {
            reply::write_ok(&mut conn.out, xid, 0, |out| token.write(out));
            self.stats.packets_sent += 1;
        }
    }
}
