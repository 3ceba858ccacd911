//! Facts about an expired session, and the sentence that explains it. Each server reports what it saw of the client.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;

use proto_runtime::format::text::{self, format_duration};

use crate::ids::{ServerId, SessionId};

/// Ephemerals that a sentence names.
pub const MAX_NAMED_EPHEMERALS: usize = 3;

/// Latest connection of a session to this server. Times are microseconds of the monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastConnection {
    pub client: SocketAddr,
    pub heard_us: u64,
    /// `None` while it is open
    pub closed_us: Option<u64>,
    pub is_closed_by_server: bool,
}

/// Closed connections of sessions that still live: one for each session at most.
pub type LastConnections = BTreeMap<SessionId, LastConnection>;

/// An expired session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiry {
    pub session: SessionId,
    pub timeout_ms: u64,
    pub at_us: u64,
    /// `None`: the client was not connected to this server last
    pub connection: Option<LastConnection>,
    /// id of this server in its ensemble; `None` if no other server knows the session
    pub member: Option<ServerId>,
    /// the first ones
    pub ephemerals: Vec<String>,
    pub ephemeral_count: usize,
}

impl Expiry {
    /// Id of the server that opened the session, if that is the one to ask. It is the first byte of the session's id.
    pub fn server_to_ask(&self) -> Option<ServerId> {
        let opener = self.session.server_byte();
        let is_other = self.member.is_some_and(|me| me.0 as u8 != opener);
        (self.connection.is_none() && is_other).then_some(ServerId(opener.into()))
    }

    fn reason(&self) -> String {
        let timeout = format_duration(self.timeout_ms);
        let Some(connection) = self.connection else {
            let place = match (self.server_to_ask(), self.member) {
                (Some(id), _) => format!(
                    "It was not connected to this server: ask server {id}, which opened the session."
                ),
                (None, Some(_)) => {
                    "It had moved to another server, or did not reconnect after the last election."
                        .to_owned()
                }
                (None, None) => "It did not reconnect after this server had started.".to_owned(),
            };
            return format!("no server heard its client for the timeout of {timeout}. {place}");
        };

        let ms_since = |us: u64| self.at_us.saturating_sub(us) / 1000;
        let silent_ms = ms_since(connection.heard_us);
        let silent = format_duration(silent_ms);

        // A follower closes the connection of a silent client before the leader expires the session.
        let open_ms = silent_ms.saturating_sub(connection.closed_us.map_or(0, ms_since));
        match connection.closed_us.map(|us| format_duration(ms_since(us))) {
            _ if open_ms >= self.timeout_ms => format!(
                "its client was silent for {silent} while its connection was open, and the timeout is {timeout}. Was the \
                 client paused, or its machine or network down?"
            ),
            None => format!(
                "the leader heard nothing of it for the timeout of {timeout}, although this server heard its client {silent} \
                 earlier. Was the client late, or the link to the leader slow?"
            ),
            Some(ago) if connection.is_closed_by_server => format!(
                "this server had closed its connection {ago} earlier, and the client did not reconnect. It was silent for \
                 {silent}, and the timeout is {timeout}. The log of this server may have the reason."
            ),
            Some(ago) => format!(
                "its connection had ended {ago} earlier, and the client did not reconnect. It was silent for {silent}, and the \
                 timeout is {timeout}. Was the client killed, or did it end without closing its session?"
            ),
        }
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session 0x{:x}", self.session)?;
        if let Some(connection) = &self.connection {
            write!(f, " of {}", connection.client)?;
        }

        write!(f, " expired: {}", self.reason())?;
        if self.ephemeral_count > 0 {
            let names: Vec<String> =
                self.ephemerals.iter().map(|path| text::format_name(path)).collect();
            let names = text::format_list(&names, self.ephemeral_count);
            write!(f, " Deleted with it: {names}.")?;
        }
        Ok(())
    }
}
