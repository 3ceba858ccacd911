//! Binds the election port, and reads the peer's identity before a connection counts as that of a server (Java:
//! `QuorumCnxManager.Listener`, `handleConnection`).

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BytesMut;
use proto::quorum::{Address, InitialMessage};
use proto_runtime::net::listen::Listener;
use proto_security::tls::Duplex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{ElectionNet, dial};
use crate::ids::ServerId;
use crate::net::peer_tls::Incoming;
use crate::net::pending_handshakes::{PendingHandshakes, Place};
use crate::net::{bind, dial as server, peer_auth, peer_tls};

const RETRY_AFTER: Duration = Duration::from_secs(1);
/// With more tries than that a failure is logged before the last one,
const MANY_TRIES: u32 = 5;
/// and again each time this number of tries has passed.
const TRIES_BETWEEN_LINES: u32 = 60;

/// Binds the own addresses, with no limit if `max_tries` is 0.
pub(super) async fn bind(net: &Arc<ElectionNet>, max_tries: u32) -> Result<Vec<Listener>, String> {
    let mut tries = 0;
    loop {
        let own = net.own_addresses(&net.lock().active);
        let addresses = own.iter().map(|one| (one.host.clone(), one.port)).collect();
        let error = match bind::open_all(addresses, net.settings.listen_on_all).await {
            Ok(_) if own.is_empty() => format!(
                "server {0} is not in the configuration: write a line server.{0}, or another number in myid.",
                net.settings.me
            ),
            Ok(listeners) => {
                own.iter()
                    .zip(&listeners)
                    .for_each(|(address, one)| log_listener(net, address, one));
                return Ok(listeners);
            }
            Err(bind::Obstacle { host, port, error }) => {
                bind::explain_bind_error("election", &host, port, &net.own_line(), &error)
            }
        };

        tries += 1;
        if tries == 1 {
            net.runtime.spawn(probe_own_address(net.clone()));
        }

        if max_tries != 0 && tries >= max_tries {
            return Err(format!(
                "{error} As I'm leaving the listener thread, I won't be able to participate in leader election any longer ({tries} tries: electionPortBindRetry)."
            ));
        }

        // With few tries the error of the last one is soon there.
        let many_tries = max_tries == 0 || max_tries > MANY_TRIES;
        if many_tries && tries % TRIES_BETWEEN_LINES == 1 {
            tracing::error!("Exception while listening: {error} It is tried again every second.");
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Connects to this server's own address. The process that listens there may be the server whose id this one was given by
/// mistake. Then both log it.
pub(super) async fn probe_own_address(net: Arc<ElectionNet>) {
    /// A server closes a connection that names its own id.
    const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
    /// The other one may dial this server by that id in the same moment, which looks like this server's own
    /// probe.
    const PROBES: usize = 5;
    for _ in 0..PROBES {
        if try_probe(&net, PROBE_TIMEOUT).await {
            return;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Returns whether the process that listens there is now identified.
async fn try_probe(net: &ElectionNet, limit: Duration) -> bool {
    let own = net.own_addresses(&net.lock().active);
    let mut certain = true;
    for address in &own {
        let tls = net.settings.tls.as_deref();
        let Ok((mut stream, at)) = server::connect(address, limit, tls).await else {
            continue;
        };

        // this machine, which 0.0.0.0 is too; when the port was free, this server
        let local = stream.socket().local_addr();
        let here = local.is_ok_and(|local| local.ip() == at);
        let here = here || at.is_unspecified();
        if here && net.is_bound() {
            continue;
        }

        let mut hello = Vec::new();
        let initial = InitialMessage { server: net.settings.me.0, addresses: own.clone() };
        initial.encode(net.settings.multi_address, &mut hello);
        net.probing.store(true, Ordering::Release);

        let sent = stream.write_all(&hello).await;
        let _ = timeout(limit, stream.read_buf(&mut BytesMut::new())).await;

        // A translated address may have led back to this server.
        let elsewhere = net.probing.swap(false, Ordering::AcqRel);
        certain &= elsewhere;

        if elsewhere && sent.is_ok() && net.is_bound() {
            tracing::warn!(
                "Another server listens at {address}, the address of this server's own line {}: if this is not server {}, correct its myid",
                net.own_line(),
                net.settings.me
            );
        }
    }
    certain
}

/// After a change of this server's own address: the old one is free when this begins.
pub(super) async fn rebind(net: Arc<ElectionNet>) {
    if let Ok(listeners) = bind(&net, 0).await {
        run(net, listeners).await;
    }
}

/// Accepts until it is dropped.
pub(super) async fn run(net: Arc<ElectionNet>, listeners: Vec<Listener>) {
    net.bound.store(true, Ordering::Release);
    let pending_handshakes = Arc::new(PendingHandshakes::default());
    let mut acceptors = JoinSet::new();
    for listener in listeners {
        acceptors.spawn(accept(net.clone(), listener, pending_handshakes.clone()));
    }
    while acceptors.join_next().await.is_some() {}
}

async fn accept(
    net: Arc<ElectionNet>,
    mut listener: Listener,
    pending_handshakes: Arc<PendingHandshakes>,
) {
    loop {
        let (stream, remote) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!("Exception while accepting on the election port: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };

        let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
        let crowded = net.descriptors.is_crowded(&stream);
        let place = pending_handshakes.acquire(remote.ip(), crowded);
        net.admit(Incoming::Socket(stream), remote, place);

        // When it can go itself: it may be the one that another acceptor has evicted.
        if crowded {
            pending_handshakes.wait_for_evictions().await;
        }
    }
}

impl ElectionNet {
    /// Serves a connection that another server has opened.
    pub(crate) fn admit(self: &Arc<Self>, stream: Incoming, remote: SocketAddr, place: Place) {
        let net = self.clone();
        self.runtime.spawn(async move {
            let identified = read_initial_message(&net, stream, remote, place).await;
            let Some((stream, read, initial)) = identified else {
                return;
            };
            tracing::debug!("Received connection request from {remote}: server {}", initial.server);
            let (wire, slot) = net.add();
            net.on_accepted(wire, remote, initial);
            net.run(wire, &slot, stream, read).await;
        });
    }
}

/// The first message, and what was read behind it.
async fn read_initial_message(
    net: &ElectionNet,
    stream: Incoming,
    remote: SocketAddr,
    place: Place,
) -> Option<(Duplex, BytesMut, InitialMessage)> {
    dial::set_socket_options(stream.socket(), &net.settings);
    let hello_timeout = net.settings.hello_timeout;
    let mut read = BytesMut::with_capacity(256);
    let received = tokio::select! {
        biased;
        received = first_message(net, stream, remote, &mut read) => received,
        () = tokio::time::sleep(hello_timeout) => {
            let ms = hello_timeout.as_millis();
            Err(format!("it has not said who it is in {ms} ms (quorumCnxnTimeoutMs)"))
        }
        () = place.wait_for_eviction() => {
            Err("it has not said who it is, and its place is needed".to_owned())
        }
    };

    match received {
        Ok(first) => first.map(|(stream, initial)| (stream, read, initial)),
        Err(why) => {
            net.warn_of_non_server(remote, &why);
            None
        }
    }
}

/// None when the connection ends without a byte: a check whether the port is open. None for this server's own probe, too.
async fn first_message(
    net: &ElectionNet,
    stream: Incoming,
    remote: SocketAddr,
    read: &mut BytesMut,
) -> Result<Option<(Duplex, InitialMessage)>, String> {
    let hosts = {
        let state = net.lock();
        peer_auth::hosts_of(&state.active, state.proposed.as_ref())
    };
    let tls = net.settings.tls.as_deref();
    let secured = peer_tls::secure_incoming(tls, &hosts, stream).await;
    let Some(mut stream) = secured.map_err(|error| error.to_string())? else {
        return Ok(None);
    };

    loop {
        if let Some(initial) = InitialMessage::decode(read).map_err(|error| error.to_string())? {
            if is_own_probe(net, &stream, remote, &initial) {
                return Ok(None);
            }
            peer_auth::accept_login(net.settings.auth.as_deref(), hosts, &mut stream, read)
                .await
                .map_err(|error| error.to_string())?;
            return Ok(Some((stream, initial)));
        }

        match stream.read_buf(read).await {
            Ok(0) if read.is_empty() => return Ok(None),
            Ok(0) => return Err(format!("it ended after {} bytes", read.len())),
            Ok(_) => {}
            Err(error) => return Err(error.to_string()),
        }
    }
}

/// Whether a translated address has led this server's probe back to it.
fn is_own_probe(
    net: &ElectionNet,
    stream: &Duplex,
    remote: SocketAddr,
    initial: &InitialMessage,
) -> bool {
    // Of this machine it is a dial of a line that names this machine by another number.
    let here = stream.socket().local_addr();
    let here = here.is_ok_and(|at| at.ip().to_canonical() == remote.ip());
    let own = ServerId(initial.server) == net.settings.me;
    own && !here && net.probing.swap(false, Ordering::AcqRel)
}

fn log_listener(net: &ElectionNet, address: &Address, listener: &Listener) {
    if let Some(error) = listener.obstacle() {
        tracing::warn!(
            "This server uses only its other addresses until it can bind {address}: {error}"
        );
    }
    if let Ok(at) = listener.local_addr() {
        warn_of_loopback(net, address, at.ip());
        tracing::info!(
            "{} is accepting connections now, my election bind port: {address} ({at})",
            net.settings.me
        );
    }
}

/// A name may stay, and mean something else; a number means the same everywhere.
fn loopback_advice(host: &str, me: ServerId) -> String {
    if host.parse::<IpAddr>().is_ok() {
        return format!(
            "Write the address at which the others reach this machine into the line server.{me}, on all servers"
        );
    }
    format!(
        "Give {host} this machine's own address in /etc/hosts, or set quorumListenOnAllIPs=true"
    )
}

/// Debian's installer writes `127.0.1.1 NAME` into /etc/hosts: such a server reaches the others, and none reaches it.
fn warn_of_loopback(net: &ElectionNet, own: &Address, at: IpAddr) {
    let local = |host: &str| {
        host == own.host
            || host == "localhost"
            || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    let me = net.settings.me;
    let others_are_elsewhere = net.lock().active.config().servers.iter().any(|server| {
        ServerId(server.id) != me && server.addresses.iter().any(|(host, ..)| !local(host))
    });
    if at.is_loopback() && others_are_elsewhere {
        let advice = loopback_advice(&own.host, me);
        tracing::warn!(
            "Other machines cannot reach this server: {own} of its line server.{me} is {at} here. {advice}"
        );
    }
}
