//! The reasons why a request gets no answer.

use std::io;
use std::time::Duration;

use proto::buf::ReadError;
use proto::kafka::encode::EncodeError;
use proto::kafka::{ApiKey, Refusal, Str};

/// Why a call brought no answer.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("cannot connect to {address}: {error}")]
    Connect { address: String, error: io::Error },
    #[error(
        "broker {broker} tells its clients to connect to {address} (advertised.listeners), but that fails: {error}: \
         is it an address that is known and can be reached from here?"
    )]
    Advertised { broker: i32, address: String, error: io::Error },
    #[error(
        "broker {broker} is probably not running: {address} refuses connections (if it runs, its advertised.listeners \
         name another port than it listens at)"
    )]
    Down { broker: i32, address: String },
    /// the words that Java's admin client has for it come first
    #[error(
        "Timed out waiting for a node assignment: no broker answered within {} ms{}",
        .after.as_millis(),
        .last.as_ref().map_or_else(String::new, |last| format!(": {last}"))
    )]
    NoBroker { after: Duration, last: Option<Box<CallError>> },
    /// in the words of Java's clients, with the names
    #[error("No resolvable bootstrap urls given in bootstrap.servers: {0}")]
    Unresolvable(String),
    #[error(
        "{0} is a ZooKeeper server, not a Kafka broker: brokers listen at port 9092 unless told otherwise"
    )]
    ZooKeeper(String),
    #[error("there is no broker {broker}: those that run are {running}")]
    NoSuchBroker { broker: i32, running: String },
    #[error(
        "{0} does not know the brokers and topics of its cluster yet: it waits for a controller"
    )]
    UnknownCluster(String),
    #[error("{of} has no coordinator yet: {}", .refusal.reason().map_or(.refusal.code.to_string(), Str::to_string))]
    NoCoordinator { of: String, refusal: Refusal },
    #[error("{address} leads to broker {found} at the moment")]
    OtherBroker { address: String, found: i32 },
    #[error("the connection to {0} is closed")]
    Closed(String),
    #[error("{address} did not answer {api:?} within {} ms", .after.as_millis())]
    Timeout { address: String, api: ApiKey, after: Duration },
    #[error("{address} does not speak a version of {api:?} that we do")]
    Unsupported { address: String, api: ApiKey },
    #[error("{api:?}: {error}")]
    Encode { api: ApiKey, error: EncodeError },
    #[error("the answer of {address} to {api:?} can't be read: {error}")]
    Read { address: String, api: ApiKey, error: ReadError },
}

impl CallError {
    /// Whether trying again is of no use: what is wrong is the address, a certificate or a user.
    pub fn is_final(&self) -> bool {
        match self {
            Self::ZooKeeper(_) | Self::Unresolvable(_) => true,
            // of a TLS handshake or a login: a certificate or a user that one side refuses, or a port without them
            Self::Connect { error, .. } => error.kind() == io::ErrorKind::InvalidData,
            _ => false,
        }
    }

    /// Whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::NoCoordinator { refusal, .. } => refusal.code.is_retriable(),
            Self::Unsupported { .. } | Self::Encode { .. } => false,
            _ => !self.is_final(),
        }
    }

    /// Whether the machine answers, but no process listens on the port.
    pub fn is_refused(&self) -> bool {
        let refused = io::ErrorKind::ConnectionRefused;
        matches!(self, Self::Connect { error, .. } if error.kind() == refused)
    }
}
