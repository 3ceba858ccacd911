//! Connects to another broker, with the TLS and the login of the listener between brokers.
//!
//! An address is no proof of identity: containers get theirs in the order of their starts. So the other broker is asked for its id.

use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::ids::BrokerId;
use broker_storage::mutants::{self, Mutant};
use proto_client::kafka_client::{CallError, Connection, Options, Security};

/// Silence of a machine that ends its connection. After a long cut the system's retransmissions are rare, and a connection to
/// a machine's former address would stay in use until a request times out.
const MAX_SILENCE: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub enum Unreachable {
    #[error("it has no listener {0}, which this broker connects to, or is not registered yet")]
    NoAddress(String),
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Timeouts of connections and requests.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// an answer (request.timeout.ms)
    pub answer: Duration,
    /// a first try to connect, twice as long each further one (socket.connection.setup.timeout.ms)
    pub(crate) connect: Duration,
    /// and no longer than this (socket.connection.setup.timeout.max.ms, controller.socket.timeout.ms)
    connect_at_most: Duration,
    silence: Option<Duration>,
}

impl Timeouts {
    pub fn from_config(config: &KafkaConfig) -> Self {
        let millis = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(30_000));
        let ready = millis(config.controller_socket_timeout_ms.into());
        Self {
            answer: millis(config.request_timeout_ms.into()),
            connect: millis(config.socket_connection_setup_timeout_ms).min(ready),
            connect_at_most: millis(config.socket_connection_setup_timeout_max_ms).min(ready),
            silence: Some(MAX_SILENCE),
        }
    }

    /// One limit for the connection and for each answer.
    pub fn of(limit: Duration) -> Self {
        Self { answer: limit, connect: limit, connect_at_most: limit, silence: None }
    }

    /// Keeps the connection to a silent machine, for a caller to which its end means more.
    pub fn allow_silence(self) -> Self {
        Self { silence: None, ..self }
    }

    /// Returns the timeouts after `failed` failures in a row.
    pub(crate) fn after_failures(self, failed: u32) -> Self {
        let grown = self.connect.saturating_mul(1 << failed.min(16));
        Self { connect: grown.min(self.connect_at_most.max(self.connect)), ..self }
    }
}

/// Whether the id that a broker has named shows that it is not the `expected` one.
pub fn is_other_broker(expected: BrokerId, named: BrokerId) -> bool {
    named != expected && !mutants::is_active(Mutant::TrustAddress)
}

/// Looks the host up, and connects to broker `id` there. Fails if another broker answers.
pub async fn dial(
    id: BrokerId,
    host: &str,
    port: u16,
    security: &Security,
    client_id: &str,
    timeouts: Timeouts,
) -> Result<Connection, CallError> {
    let options = Options {
        client_id: client_id.into(),
        connect_timeout: timeouts.connect,
        request_timeout: timeouts.answer,
        silence: timeouts.silence,
        security: security.clone(),
        expected_broker: Some(id.get()),
        ..Options::default()
    };
    let connection = Connection::connect(host, port, options).await?;

    match connection.broker_id() {
        Some(found) if is_other_broker(id, BrokerId(found)) => {
            Err(CallError::OtherBroker { address: connection.address().to_owned(), found })
        }
        _ => Ok(connection),
    }
}
