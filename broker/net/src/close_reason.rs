//! Reasons for which a connection stops serving requests.

use std::io;

use super::frames::FrameError;
use super::open::Eviction;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("closed by the peer")]
    Closed,
    #[error("idle")]
    Idle,
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("a request that cannot be served")]
    Refused,
    /// the only sign for a client that waits for no answer
    #[error("a request that failed")]
    Failed,
    #[error(
        "its SASL session has expired (connections.max.reauth.ms, or the end of its token), and the client did not log in again"
    )]
    Expired,
    /// no end: requests continue after the login
    #[error("the client logs in again")]
    Reauthenticates,
    #[error("{0}")]
    Evicted(Eviction),
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl CloseReason {
    /// Whether earlier requests are answered first. A client without their answers would send records again.
    pub(super) fn waits_for_answers(&self) -> bool {
        !matches!(self, Self::Closed | Self::Idle | Self::Evicted(_) | Self::Io(_))
    }
}
