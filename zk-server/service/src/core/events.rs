//! Events of a server for its operator. The driver logs them.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;

use super::limits::Limit;
use crate::auth::sasl::LoginFailure;
use crate::ids::{SessionId, Zxid};
use crate::session::expiry::Expiry;

/// Something an operator should read; the driver logs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    SessionExpired {
        session: SessionId,
    },
    /// The end of an expired session is applied here.
    Expiry(Box<Expiry>),
    /// A line of the audit log.
    Audit {
        text: String,
        failed: bool,
    },
    Quota(QuotaExceeded),
    ReconfigRefused {
        why: String,
    },
    /// The server was stalled for the given time. Session deadlines moved by the same amount.
    Stalled {
        ms: u64,
    },
    /// Connections were closed because no quorum has confirmed the leader for the given time.
    LeasesEnded {
        connections: usize,
        ms: u64,
    },
    /// A client has asked for a session, and does not know its password.
    IncorrectPassword {
        client: SocketAddr,
        session: SessionId,
    },
    /// A client was refused because it has seen a later zxid than this server has.
    ClientAhead {
        client: SocketAddr,
        seen: Zxid,
        ours: Zxid,
    },
    /// A request cannot be read; its connection is closed.
    Malformed {
        client: SocketAddr,
    },
    UnknownRequest {
        client: SocketAddr,
        op: i32,
    },
    LargeRequestRefused {
        client: SocketAddr,
        bytes: usize,
    },
    AuthFailed {
        client: SocketAddr,
        scheme: String,
    },
    /// A login by SASL failed.
    LoginFailed {
        client: SocketAddr,
        failure: LoginFailure,
    },
    /// A client without one of the identities that `enforce.auth.schemes` asks for.
    NotAuthenticated {
        client: SocketAddr,
    },
    /// A client without an identity has tried to change Kafka's znodes, or to take a broker's session.
    KafkaRefused {
        client: SocketAddr,
    },
    /// Sessions are opened faster than the connection throttle allows.
    ConnectionThrottled {
        client: SocketAddr,
    },
    /// A request waited longer than its session's timeout.
    StaleRequest {
        client: SocketAddr,
    },
    /// A reply that only clients with a larger `jute.maxbuffer` than ours can read.
    LongReply {
        client: SocketAddr,
        op: &'static str,
        bytes: usize,
    },
    /// There is no room for a watch, or for an identity, of this connection.
    LimitReached {
        client: SocketAddr,
        limit: Limit,
    },
    /// A local session has become one of the ensemble.
    SessionUpgraded {
        session: SessionId,
    },
    /// A write was refused because its session has moved to another server; its connection is closed.
    SessionMoved {
        session: SessionId,
    },
    /// The tree is not the leader's after this transaction. Reported once; the rest is counted.
    DigestMismatch {
        zxid: Zxid,
    },
    /// The most used paths, and how often each was counted (`pathStats.enabled`).
    TopPaths {
        reads: Vec<(String, u64)>,
        writes: Vec<(String, u64)>,
    },
    /// A client that wants to write came while this server can only read.
    ReadWriteClient {
        client: SocketAddr,
    },
}

/// A quota that a write went over, or would have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaExceeded {
    pub prefix: String,
    /// `count` or `bytes`
    pub what: &'static str,
    pub current: i64,
    pub limit: i64,
    pub hard: bool,
}

/// In Java's words.
impl fmt::Display for QuotaExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.hard { "hard" } else { "soft" };
        let of = if self.what == "count" { "Count" } else { "Byte" };
        let prefix = &self.prefix;
        let what = self.what;
        let current = self.current;
        let limit = self.limit;
        write!(f, "{prefix} [current {what}={current}, {kind}{of}Limit={limit}]")
    }
}

/// The last warning about each quota: once a quota is exceeded, each write exceeds it again.
#[derive(Debug, Default)]
pub(crate) struct QuotaWarnings(HashMap<String, (u64, bool)>);

impl QuotaWarnings {
    const AGAIN_US: u64 = 60_000_000;
    const MAX_EVENTS: usize = 100;

    /// Once a minute, and at once when writes begin to be refused.
    pub(crate) fn is_due(&mut self, quota: &QuotaExceeded, now_us: u64) -> bool {
        let fresh = |at: u64| now_us < at + Self::AGAIN_US;
        if let Some((at, hard)) = self.0.get_mut(&quota.prefix) {
            let due = !fresh(*at) || quota.hard && !*hard;
            if due {
                *at = now_us;
                *hard = quota.hard;
            }
            return due;
        }

        if self.0.len() >= Self::MAX_EVENTS {
            self.0.retain(|_, (at, _)| fresh(*at));
        }

        let due = self.0.len() < Self::MAX_EVENTS;
        if due {
            self.0.insert(quota.prefix.clone(), (now_us, quota.hard));
        }
        due
    }
}
