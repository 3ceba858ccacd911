//! Finds out whether a server without a connection runs. The check sends no initial message, so it does not disturb an
//! election.

use std::time::Duration;

use bytes::BytesMut;
use proto::quorum::Address;
use proto_runtime::net::resolver;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::ElectionNet;
use crate::net::peer_tls;

/// Time for the look-up and the connection, and again for the handshake.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// A proxy without a server behind it closes the connection within this time. So does a server that refuses a certificate.
const CLOSE_WAIT: Duration = Duration::from_millis(150);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PortState {
    /// no process listens on the election port, or the machine does not answer
    Absent,
    Listening,
    /// the handshake fails for this reason
    Refused(String),
}

impl ElectionNet {
    /// Checks the first of a server's addresses that accepts a connection.
    pub async fn check_port(&self, addresses: &[Address]) -> PortState {
        for address in addresses {
            if let Ok(Some(stream)) = timeout(STEP_TIMEOUT, connect(address)).await {
                return self.greet(address, stream).await;
            }
        }
        PortState::Absent
    }

    async fn greet(&self, address: &Address, stream: TcpStream) -> PortState {
        if timeout(CLOSE_WAIT, stream.peek(&mut [0])).await.is_ok() {
            return PortState::Absent;
        }
        let Some(tls) = self.settings.tls.as_deref() else {
            return PortState::Listening;
        };

        let secured = peer_tls::secure_outgoing(Some(tls), &address.host, stream, STEP_TIMEOUT);
        let error = match secured.await {
            // With TLS 1.3 the other side judges this one's certificate after the handshake.
            Ok(mut duplex) => {
                let read = timeout(CLOSE_WAIT, duplex.read_buf(&mut BytesMut::new())).await;
                read.ok().and_then(Result::err)
            }
            Err(error) => Some(error).filter(|error| error.kind() != std::io::ErrorKind::TimedOut),
        };
        error
            .map_or(PortState::Listening, |error| PortState::Refused(format!("{address}: {error}")))
    }
}

async fn connect(address: &Address) -> Option<TcpStream> {
    let resolved = resolver::look_up(&address.host, address.port).await.ok()?;
    TcpStream::connect(&resolved[..]).await.ok()
}
