//! Connecting to an address of another server of the ensemble (Java: `QuorumCnxManager.initiateConnection`,
//! `Learner.connectToLeader`). The time for the look-up of its name does not count.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use proto::quorum::Address;
use proto_runtime::net::resolver;
use proto_security::tls::Duplex;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::peer_tls::{self, PeerTls};

pub(super) struct Failed {
    /// every address has a host, which refused the connection: nothing listens there
    pub(super) refused: bool,
    /// the name has no address
    pub(super) is_unresolved: bool,
    /// the address and what went wrong
    pub(super) reason: String,
}

/// Connects to the first address of a name that answers; each gets `connect_timeout`.
pub(super) async fn connect(
    address: &Address,
    connect_timeout: Duration,
    tls: Option<&PeerTls>,
) -> Result<(Duplex, IpAddr), Failed> {
    let resolved = resolver::look_up(&address.host, address.port).await;
    let resolved = resolved.map_err(|error| Failed {
        refused: false,
        is_unresolved: true,
        reason: format!("{address}: {error}"),
    })?;
    let mut last = String::new();
    let mut all_refused = true;
    for resolved in resolved {
        let why = match timeout(connect_timeout, TcpStream::connect(resolved)).await {
            Ok(Ok(stream)) => {
                match peer_tls::secure_outgoing(tls, &address.host, stream, connect_timeout).await {
                    Ok(duplex) => return Ok((duplex, resolved.ip())),
                    Err(why) => {
                        all_refused = false;
                        why.to_string()
                    }
                }
            }
            Ok(Err(error)) => {
                all_refused &= error.kind() == io::ErrorKind::ConnectionRefused;
                error.to_string()
            }
            Err(_) => {
                all_refused = false;
                format!("no answer in {} ms", connect_timeout.as_millis())
            }
        };

        last = if resolved.ip().to_string() == address.host {
            format!("{address}: {why}")
        } else {
            format!("{address} ({}): {why}", resolved.ip())
        };
    }
    Err(Failed { refused: all_refused, is_unresolved: false, reason: last })
}
