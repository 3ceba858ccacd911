//! Errors as Java's tools show them: the exception's class and its message (Java: `Errors`).

use std::fmt;
use std::io;

use broker_common::java_errors::java_exception_of;
use broker_common::zk::acls::AclError;
use proto::kafka::{ErrorCode, Refusal, Str};
use proto_client::kafka_client::CallError;
use proto_client::kafka_client::admin::AdminError;
use proto_client::kafka_client::cluster::AddressError;

/// Error that ends a tool early: a message for the user, and exit code 1.
#[derive(Debug)]
pub struct Failure(pub String);

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    /// A broker's error code, with its message.
    pub fn from_code(code: ErrorCode, message: Option<&Str>) -> Self {
        match message {
            Some(message) => Self(message.to_string()),
            None => Self(code.name().unwrap_or("UNKNOWN_SERVER_ERROR").to_owned()),
        }
    }
}

impl From<AclError> for Failure {
    fn from(error: AclError) -> Self {
        Self(error.to_string())
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        Self(error.to_string())
    }
}

/// Names Java's exception. A tool that prints only the broker's message uses [`Failure::from_code`].
impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self(exception_with_reason(refusal.code, refusal.message.as_ref()))
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Call(error) => error.into(),
            AdminError::Refused(refusal) => refusal.into(),
        }
    }
}

impl From<AddressError> for Failure {
    fn from(error: AddressError) -> Self {
        Self(error.to_string())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self(error.to_string())
    }
}

/// `org.apache.kafka.common.errors.X: message`, or the code's name where tools rarely meet it.
pub fn format_exception(error: ErrorCode) -> String {
    exception_with_reason(error, None)
}

/// The exception's class alone; `None` where there was no error.
pub fn exception_class(error: ErrorCode) -> Option<String> {
    error.is_some().then(|| match java_exception_of(error) {
        Some((class, _)) => format!("org.apache.kafka.common.errors.{class}"),
        None => error.to_string(),
    })
}

/// Formats an error with the broker's message.
pub fn exception_with_reason(error: ErrorCode, why: Option<&Str>) -> String {
    match java_exception_of(error) {
        Some((class, message)) => {
            let message = why.map_or(message, Str::as_str);
            format!("org.apache.kafka.common.errors.{class}: {message}")
        }
        None => message(error, why),
    }
}

/// The broker's message for an error, else Java's for its code.
pub fn message(error: ErrorCode, why: Option<&Str>) -> String {
    match (why, java_exception_of(error)) {
        (Some(why), _) => why.to_string(),
        (None, Some((_, message))) => message.to_owned(),
        (None, None) => error.to_string(),
    }
}
