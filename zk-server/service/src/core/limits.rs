//! The server's own limits that clients can meet, and the reason for each. A reply of ZooKeeper has no place for a text, so only
//! the log has the reason. `docs/design/limits.md` lists the limits.

use std::fmt;

use super::conn::{MAX_IDENTITIES, MAX_IDENTITY_BYTES};
use crate::watch::table::{MAX_COST, MAX_OF_WATCHER};

/// A limit. Its text is one sentence, which also says what the user can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Watches,
    Identities,
    /// The unread replies and the unfinished requests of all clients.
    BacklogBytes(usize),
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Watches => write!(
                f,
                "A server keeps at most {MAX_OF_WATCHER} watches for a connection, and {} MiB of watches in all, so watch \
                 fewer paths, or use a recursive watch.",
                MAX_COST >> 20
            ),
            Self::Identities => write!(
                f,
                "A connection has at most {MAX_IDENTITIES} identities, of {} MiB in all, so use another connection for \
                 further users.",
                MAX_IDENTITY_BYTES >> 20
            ),
            Self::BacklogBytes(bytes) => write!(
                f,
                "A server closes slow connections when their unread replies and unfinished requests take more than {} MiB, \
                 so check the client and its network, or send fewer large requests at a time.",
                bytes >> 20
            ),
        }
    }
}
