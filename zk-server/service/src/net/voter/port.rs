//! The one port of a voter. A connection passes TLS, and its first bytes then show its channel: other voters send a preamble,
//! and clients do not. Until then it has one of the places for unidentified connections.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use proto_security::tls::{Duplex, HandshakeError as TlsHandshakeError, Refusal, finish};
use tokio::net::TcpStream;

use super::Voter;
use super::handshake::{Greeted, HandshakeError};
use crate::extensions::greeting::PREAMBLE;
use crate::net::pending_handshakes::Place;

/// Time for TLS, the first bytes, and a voter's login and greeting.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(10);
/// Kafka's user of a peer without a certificate.
const ANONYMOUS: &str = "ANONYMOUS";

/// The reason in the warning about a Kafka request.
pub(crate) const KAFKA_REQUEST: &str = "it sent a Kafka request, but this node does not speak KRaft, so no node of Apache Kafka can \
     join it, and clients and tools must use a broker's listener";
/// The reason in the warning about a TLS hello on a port without TLS.
pub(crate) const TLS_HELLO: &str =
    "it sent a TLS hello, and this listener has no TLS: give all nodes the same security protocol";

/// Reason for which a connection is closed. Each text continues a sentence that begins with the peer.
#[derive(Debug, thiserror::Error)]
enum PortRefusal {
    /// Health checks close their connection without a byte, and a learner may arrive before its leader leads.
    #[error("it needs no log line")]
    Harmless,
    #[error("it does not use TLS, which this listener requires")]
    PlainText,
    #[error(transparent)]
    Tls(Refusal),
    #[error("no rule of ssl.principal.mapping.rules matches its certificate {0:?}")]
    NoRule(String),
    #[error("User:{} is not one of super.users", .0.escape_debug())]
    NotSuperUser(String),
    #[error(transparent)]
    Handshake(HandshakeError),
    #[error("it has not identified itself in {} s", IDENTIFY_TIMEOUT.as_secs())]
    Timeout,
    #[error("it has not identified itself, and its place is needed")]
    Evicted,
}

/// As [`identify`], within the limits of an unidentified connection. Returns `None` if the connection is refused.
pub(crate) async fn identify_or_warn(
    stream: TcpStream,
    peer: SocketAddr,
    place: &Place,
    voter: &Voter,
) -> Option<(Duplex, Option<Greeted>)> {
    let identified = tokio::select! {
        biased;
        identified = Box::pin(identify(stream, voter)) => identified,
        () = tokio::time::sleep(IDENTIFY_TIMEOUT) => Err(PortRefusal::Timeout),
        () = place.wait_for_eviction() => Err(PortRefusal::Evicted),
    };
    match &identified {
        Ok(_) | Err(PortRefusal::Harmless) => {}
        Err(refusal) => voter.warn_of_peer(peer, &refusal.to_string()),
    }
    identified.ok()
}

/// Returns the connection, and the channel of a voter. A client's first bytes are still in the stream.
async fn identify(
    stream: TcpStream,
    voter: &Voter,
) -> Result<(Duplex, Option<Greeted>), PortRefusal> {
    let mut stream = secure(stream, voter).await?;
    let mut buffer = BytesMut::new();
    while buffer.len() < PREAMBLE.len() && PREAMBLE.starts_with(&buffer) {
        if stream.read_buf(&mut buffer).await.unwrap_or(0) == 0 {
            return Err(PortRefusal::Harmless);
        }
    }
    if !buffer.starts_with(PREAMBLE) {
        stream.unread(&buffer);
        return Ok((stream, None));
    }

    buffer.advance(PREAMBLE.len());
    match voter.answer(&mut stream, buffer).await {
        Ok(greeted) => Ok((stream, Some(greeted))),
        Err(error) if error.is_transient() => Err(PortRefusal::Harmless),
        Err(error) => Err(PortRefusal::Handshake(error)),
    }
}

/// Does the handshake of TLS, and checks the user of the certificate.
async fn secure(stream: TcpStream, voter: &Voter) -> Result<Duplex, PortRefusal> {
    let Some(tls) = &voter.tls else {
        return Ok(Duplex::plain(stream));
    };

    let accepted = match tls.acceptor().accept(&stream).await {
        Ok(accepted) => accepted,
        Err(Refusal::Silent) => return Err(PortRefusal::Harmless),
        Err(Refusal::Failed(TlsHandshakeError::PlainText)) => return Err(PortRefusal::PlainText),
        Err(refusal) => {
            finish(&stream).await;
            return Err(PortRefusal::Tls(refusal));
        }
    };

    if let Some(rules) = &voter.rules {
        let user = match accepted.subject {
            Some(subject) => rules.apply(&subject).ok_or(PortRefusal::NoRule(subject))?,
            None => ANONYMOUS.to_owned(),
        };
        if voter.allowed_users.as_ref().is_some_and(|allowed| !allowed.contains(&user)) {
            return Err(PortRefusal::NotSuperUser(user));
        }
    }
    Ok(Duplex::plain(stream).with_records(accepted.records, &accepted.first_bytes))
}
