//! Requests that describe and change a cluster, as methods of [`Cluster`](super::Cluster) (Java: `KafkaAdminClient`).
//! Each tool gives an [`AdminError`] the words that its original prints.

mod broker;
mod configs;
mod groups;
#[cfg(test)]
mod tests;
mod topics;

use proto::kafka::{ErrorCode, Refusal};

pub use self::broker::WithLogs;
pub use self::configs::{Keys, Resource};
pub use self::topics::election_request;
use super::CallError;

/// The result for an entry that an answer leaves out. Java's client fails too.
pub const UNANSWERED: ErrorCode = ErrorCode::UNKNOWN_SERVER_ERROR;

/// A request without an answer, or the error in its answer.
#[derive(Debug)]
pub enum AdminError {
    Call(CallError),
    Refused(Refusal),
}

impl From<CallError> for AdminError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NoCoordinator { refusal, .. } => refusal.code.into(),
            error => Self::Call(error),
        }
    }
}

impl From<Refusal> for AdminError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<ErrorCode> for AdminError {
    fn from(code: ErrorCode) -> Self {
        Self::Refused(code.into())
    }
}
