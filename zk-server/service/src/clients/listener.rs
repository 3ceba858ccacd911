//! Binds the client ports and accepts (Java: `NIOServerCnxnFactory`). Sets the socket options, and decides which connections
//! are admitted.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use proto::host_port::is_wildcard;
use proto_runtime::logging::STARTUP;
use proto_runtime::net::listen::{Listener, Options};
use proto_runtime::sync::Mutex;
use proto_security::tls::{self, finish, is_tls};
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

use super::{Clients, connection};
use crate::config::ClientPort;
use crate::net::admission::Refusal;
use crate::net::bind;
use crate::net::secure::{ClientRefusal, PortProtocols};

/// The system takes as much of it as it allows. Java's default, 50, makes clients that come together
/// wait for seconds.
const BACKLOG: i32 = 4096;
/// Connections over a limit that may send a four-letter word, at a time.
const MAX_REFUSED: usize = 64;

/// Binds a port for clients. An error says what to change.
pub(crate) async fn bind(port: &ClientPort) -> Result<Listener, String> {
    let failed = |address: &str, error: &io::Error| {
        let line = port.server.map(|id| format!("server.{id}"));
        let what = match (error.kind(), &line) {
            (io::ErrorKind::AddrInUse, Some(line)) => bind::describe_port_holder(port.port, line),
            (io::ErrorKind::AddrInUse, None) => {
                let who = proto_runtime::net::port_holder::describe(port.port);
                format!(
                    "the port is taken{who}: {}change {}",
                    bind::stop_advice(port.port),
                    port.key
                )
            }
            (io::ErrorKind::PermissionDenied, _) => {
                "this user may not listen there: take a port over 1023".to_owned()
            }
            (io::ErrorKind::AddrNotAvailable, Some(line)) => format!(
                "this machine has no such address: if it is another server of the ensemble, correct its myid; \
                 otherwise change the line {line}"
            ),
            (io::ErrorKind::AddrNotAvailable, None) => {
                format!("this machine has no such address: change {}Address", port.key)
            }
            _ => format!("change {} or {0}Address", port.key),
        };
        format!("{}: cannot bind {address}: {error}: {what}.", port.place)
    };

    let host = port.host.as_deref().unwrap_or_default();
    let backlog = port.backlog.and_then(|count| i32::try_from(count).ok());
    let options = Options { backlog: backlog.unwrap_or(BACKLOG), ..Options::default() };
    let address = format!("{}:{}", if is_wildcard(host) { "0.0.0.0" } else { host }, port.port);
    let listener = Listener::open(host, port.port, options).await;
    let listener = listener.require_bound().map_err(|error| failed(&address, &error))?;
    if let Ok(bound) = listener.local_addr() {
        let shown = format_address(host, bound.ip());
        tracing::info!(target: STARTUP, "binding to port {shown}:{}", port.port);
    }
    Ok(listener)
}

/// Name and address as Java prints them: tests wait for such a line.
fn format_address(host: &str, address: IpAddr) -> String {
    if is_wildcard(host) {
        return "0.0.0.0/0.0.0.0".to_owned();
    }
    match host.parse::<IpAddr>() {
        Ok(_) => format!("/{address}"),
        Err(_) => format!("{host}/{address}"),
    }
}

/// Accepts until it is dropped.
pub(crate) async fn accept(mut listener: Listener, clients: Arc<Clients>, speaks: PortProtocols) {
    let places = Arc::new(Semaphore::new(MAX_REFUSED));
    let warned = Mutex::new(HashSet::new());
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!("Error accepting new connection: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };

        // A client of an IPv4 address on a socket of both families.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        if let Err(error) = set_socket_options(&stream, clients.limits.keep_alive) {
            tracing::debug!("connection of {peer}: {error}");
        }

        if !clients.ports.descriptors.has_room_for_client(&stream) {
            clients.ports.admission.rejected.add(1);
            if let Some(complaint) = clients.ports.descriptors.warning_if_due() {
                tracing::error!("{complaint}, or set maxCnxns in zoo.cfg");
            }
            if !clients.ports.descriptors.is_crowded(&stream) && speaks != PortProtocols::Tls {
                reply_to_refused(stream, peer, &clients, &places);
            }
            continue;
        }

        match clients.ports.admission.admit(peer.ip()) {
            Ok(place) => {
                let clients = clients.clone();
                tokio::spawn(async move {
                    match speaks {
                        PortProtocols::PlainText => {
                            connection::serve(stream, None, peer, &clients).await
                        }
                        _ => Box::pin(serve_tls(stream, peer, &clients, speaks)).await,
                    }
                    drop(place);
                });
            }
            Err(refusal) => {
                log_refusal(refusal, peer, &warned);
                if speaks != PortProtocols::Tls {
                    reply_to_refused(stream, peer, &clients, &places);
                }
            }
        }
    }
}

/// Serves an admitted connection of a port that takes TLS.
async fn serve_tls(
    stream: TcpStream,
    peer: SocketAddr,
    clients: &Arc<Clients>,
    speaks: PortProtocols,
) {
    let Some(secure) = &clients.ports.secure else {
        return;
    };

    if speaks == PortProtocols::Both {
        let limit = Duration::from_millis(clients.limits.sessionless_timeout_ms);
        let mut first = [0];
        match tokio::time::timeout(limit, stream.peek(&mut first)).await {
            Ok(Ok(1)) if !is_tls(first[0]) => {
                return connection::serve(stream, None, peer, clients).await;
            }
            Ok(Ok(1)) => {}
            _ => return,
        }
    }

    // On the heap, and gone after the handshake: the connection may last for months.
    match Box::pin(secure.accept(&stream, peer)).await {
        Ok(accepted) => connection::serve(stream, Some(Box::new(accepted)), peer, clients).await,
        Err(ClientRefusal::Handshake(tls::Refusal::Silent)) => {}
        Err(refusal) => {
            secure.record_refusal(peer, &refusal);
            finish(&stream).await;
        }
    }
}

/// Monitors are answered even now; a client cannot be: it would take any answer for the end of its
/// session.
fn reply_to_refused(
    stream: TcpStream,
    peer: SocketAddr,
    clients: &Arc<Clients>,
    places: &Arc<Semaphore>,
) {
    if let Ok(place) = places.clone().try_acquire_owned() {
        let clients = clients.clone();
        tokio::spawn(async move {
            connection::reply_to_refused(stream, peer, &clients).await;
            drop(place);
        });
    }
}

/// One line for each address; a client in a loop must not fill the log.
fn log_refusal(refusal: Refusal, peer: SocketAddr, warned: &Mutex<HashSet<IpAddr>>) {
    /// Limit of the remembered addresses. The set is cleared when it is full.
    const MAX_REMEMBERED_ADDRESSES: usize = 1000;

    let mut warned = warned.lock();
    if warned.len() >= MAX_REMEMBERED_ADDRESSES {
        warned.clear();
    }

    if !warned.insert(peer.ip()) {
        return;
    }

    match refusal {
        Refusal::Address { max } => tracing::warn!(
            "Too many connections from /{} - max is {max} (raise maxClientCnxns in zoo.cfg if it \
             should have more)",
            peer.ip()
        ),
        Refusal::Total { open, max } => tracing::error!(
            "Too many connections {open} - max is {max} (raise maxCnxns in zoo.cfg if there should \
             be more)"
        ),
    }
}

fn set_socket_options(stream: &TcpStream, keep_alive: bool) -> io::Result<()> {
    stream.set_nodelay(true)?;
    if keep_alive {
        SockRef::from(stream).set_keepalive(true)?;
    }
    Ok(())
}
