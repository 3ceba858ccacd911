//! Connecting to a server's election port (Java: `QuorumCnxManager.initiateConnection`). Of several addresses the
//! first that answers is taken.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use proto::quorum::{Address, InitialMessage};
use proto_security::tls::Duplex;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::{ElectionNet, ElectionNetSettings};
use crate::election::links::DialFailure;
use crate::ids::ServerId;
use crate::net::dial::{self, Failed};
use crate::net::peer_auth;
use crate::net::peer_tls::PeerTls;

/// Time without an answer from the earlier addresses after which the next address is tried.
const HEAD_START: Duration = Duration::from_millis(250);

/// Dials, sends the initial message, and serves the connection if it is kept.
pub(super) async fn run(
    net: Arc<ElectionNet>,
    server: ServerId,
    addresses: Vec<Address>,
    initial: InitialMessage,
) {
    let connect_timeout = net.settings.connect_timeout;
    let tls = net.settings.tls.clone();
    let host = addresses.first().map_or_else(String::new, |first| first.host.clone());
    let (mut stream, remote) = match connect(addresses, connect_timeout, tls).await {
        Ok(connected) => connected,
        Err(failed) => {
            let failure = if failed.refused {
                DialFailure::Refused
            } else if failed.is_unresolved {
                DialFailure::Unresolved
            } else {
                DialFailure::Other
            };
            return net.update_and_forward(|links, now, out| {
                links.on_dial_failed(server, failure, &failed.reason, now, out);
            });
        }
    };

    set_socket_options(stream.socket(), &net.settings);
    if let Some(voter) = &net.settings.voter
        && let Err(reason) = voter.open_election(server, &mut stream, connect_timeout).await
    {
        return net.update_and_forward(|links, now, out| {
            links.on_dial_failed(server, DialFailure::Other, &reason, now, out);
        });
    }

    let mut hello = Vec::new();
    initial.encode(net.settings.multi_address, &mut hello);
    let greeting = async {
        let sent = stream.write_all(&hello).await;
        sent.map_err(|error| (DialFailure::Other, error.to_string()))?;
        peer_auth::log_in(net.settings.auth.as_deref(), &host, &mut stream, connect_timeout)
            .await
            .map_err(|error| (DialFailure::Login, error.to_string()))
    };

    if let Err((failure, why)) = greeting.await {
        let reason = format!("{remote}: {why}");
        return net.update_and_forward(|links, now, out| {
            links.on_dial_failed(server, failure, &reason, now, out);
        });
    }

    let (wire, slot) = net.add();
    net.update_and_forward(|links, now, out| links.on_dialled(server, wire, remote, now, out));
    net.run(wire, &slot, stream, BytesMut::new()).await;
}

/// Options of any connection of the election port.
pub(super) fn set_socket_options(stream: &TcpStream, settings: &ElectionNetSettings) {
    let _ = stream.set_nodelay(true);
    if settings.keep_alive {
        let _ = SockRef::from(stream).set_keepalive(true);
    }
}

/// Limits how long sent bytes may stay unacknowledged by the other host: a vote must not wait for a network
/// that is gone, while another address of that server would answer. Java checks that a server can be reached
/// before it sends a vote.
pub(super) fn set_user_timeout(stream: &TcpStream, timeout: Duration) {
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(stream).set_tcp_user_timeout(Some(timeout));
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, timeout);
}

async fn connect(
    addresses: Vec<Address>,
    connect_timeout: Duration,
    tls: Option<Arc<PeerTls>>,
) -> Result<(Duplex, IpAddr), Failed> {
    let mut tries = JoinSet::new();
    for (before, address) in (0u32..).zip(addresses) {
        let tls = tls.clone();
        tries.spawn(async move {
            tokio::time::sleep(HEAD_START * before).await;
            dial::connect(&address, connect_timeout, tls.as_deref()).await
        });
    }

    let mut all = Failed { refused: true, is_unresolved: true, reason: String::new() };
    while let Some(tried) = tries.join_next().await {
        match tried {
            Ok(Ok(connected)) => return Ok(connected),
            Ok(Err(failed)) => {
                all.refused &= failed.refused;
                all.is_unresolved &= failed.is_unresolved;
                if !all.reason.is_empty() {
                    all.reason.push_str("; ");
                }
                all.reason.push_str(&failed.reason);
            }
            Err(_) => all.refused = false,
        }
    }
    Err(all)
}
