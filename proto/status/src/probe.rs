//! The probe of a ZooKeeper server's client port, which the status page and the doctor share.

use std::io::{self, ErrorKind};
use std::time::Duration;

use proto_client::four_letter::{Error, Srvr};
use proto_security::tls::Connector;

/// The result of sending `srvr` to a server.
#[derive(Debug)]
pub(crate) enum Probe {
    Answered(Srvr),
    /// The machine answers, and no process listens on the port.
    Closed,
    /// The name has no address, or the machine does not answer.
    Unreachable,
    /// The answer did not arrive in time.
    Silent,
    /// The server has closed the connection without an answer.
    HungUp,
    /// One side has refused the other's TLS.
    Refused(io::Error),
}

/// The time limits of a probe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// The time for the look-up, for the connection, for the handshake, and for each read.
    pub step: Duration,
    pub total: Duration,
}

pub(crate) async fn probe_server(
    host: &str,
    port: u16,
    tls: Option<&Connector>,
    timeouts: Timeouts,
) -> Probe {
    let query = Srvr::query(host, port, tls, timeouts.step);
    let Ok(answer) = tokio::time::timeout(timeouts.total, query).await else {
        return Probe::Silent;
    };

    match answer {
        Ok(srvr) => Probe::Answered(srvr),
        Err(Error::Connect(error)) if error.kind() == ErrorKind::ConnectionRefused => Probe::Closed,
        Err(Error::Connect(_)) => Probe::Unreachable,
        Err(Error::Exchange(error)) => match error.kind() {
            ErrorKind::TimedOut => Probe::Silent,
            ErrorKind::InvalidData => Probe::Refused(error),
            _ => Probe::HungUp,
        },
    }
}
