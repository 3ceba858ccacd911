//! The error of a start, as the operator reads it.

/// Why a broker does not start, in one sentence with the line to change.
#[derive(Debug, thiserror::Error)]
#[error("{}", proto_runtime::logging::without_hidden(.0))]
pub struct StartError(pub(crate) String);

pub(crate) fn to_start_error(error: impl ToString) -> StartError {
    StartError(error.to_string())
}
