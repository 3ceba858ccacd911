//! Accepts the connections of a voter's one port, and gives each to the code that serves its channel on any other server.
//!
//! ZooKeeper's protocol opens a session before the login. Such a session can do nothing, but it costs two records in the log, and
//! may last for `maxSessionTimeout`. `maxClientCnxns` limits the connections of one address.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::net::listen::Listener;
use proto_security::tls::Duplex;
use tokio::net::TcpStream;

use super::{Clients, connection};
use crate::net::admission::Refusal as Crowded;
use crate::net::peer_tls::Incoming;
use crate::net::pending_handshakes::{PendingHandshakes, Place};
use crate::net::voter::port::identify_or_warn;
use crate::net::voter::{Greeted, Voter};

/// Accepts until it is dropped.
pub(crate) async fn accept(mut listener: Listener, clients: Arc<Clients>, voter: Arc<Voter>) {
    let pending = Arc::new(PendingHandshakes::default());
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!("Error accepting new connection: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };

        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let _ = stream.set_nodelay(true);
        let is_crowded = clients.ports.descriptors.is_crowded(&stream);
        let place = pending.acquire(peer.ip(), is_crowded);
        tokio::spawn(serve(stream, peer, place, clients.clone(), voter.clone()));
        if is_crowded {
            pending.wait_for_evictions().await;
        }
    }
}

async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    place: Place,
    clients: Arc<Clients>,
    voter: Arc<Voter>,
) {
    let Some((stream, greeted)) = identify_or_warn(stream, peer, &place, &voter).await else {
        return;
    };

    let Some(greeted) = greeted else {
        drop(place);
        return serve_client(stream, peer, &clients, &voter).await;
    };
    let Some(ensemble) = clients.core.ensemble() else {
        return;
    };
    let stream = Incoming::Greeted(Box::new(stream));
    match greeted {
        Greeted::Election => ensemble.election.admit(stream, peer, place),
        Greeted::Zab(term) => {
            ensemble.quorum.admit(stream, peer, place, move || voter.is_current(term));
        }
    }
}

/// The limits of clients apply only here, so that clients cannot keep the voters apart.
async fn serve_client(stream: Duplex, peer: SocketAddr, clients: &Arc<Clients>, voter: &Voter) {
    if !clients.ports.descriptors.has_room_for_client(stream.socket()) {
        clients.ports.admission.rejected.add(1);
        return voter.warn_of_peer(peer, "file descriptors are short");
    }
    match clients.ports.admission.admit(peer.ip()) {
        Ok(_place) => connection::serve_duplex(stream, peer, clients).await,
        Err(Crowded::Address { max } | Crowded::Total { max, .. }) => {
            voter.warn_of_peer(peer, &format!("{max} connections are open already"));
        }
    }
}
