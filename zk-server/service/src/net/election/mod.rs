//! The election port: connections among all servers of an ensemble, for votes (Java:
//! `QuorumCnxManager`). Which connections are kept is decided by `election::Links`; here they are
//! made, read and written.
//!
//! | module | what it is |
//! | --- | --- |
//! | `accept` | binding the port; identifying the peer before a connection counts as a server's |
//! | `dial` | connecting to a server |
//! | `port_check` | whether a server without a connection runs, for the status page |
//! | `wire` | a connection that is kept: one newest message out, notifications in |
//!
//! - A vote that a network swallows ends its connection after `cnxTimeout` (`TCP_USER_TIMEOUT`), and the server is dialled again.
//! - For a server with several addresses the limit is `multiAddress.reachabilityCheckTimeoutMs`, and another address is tried.
//! - A server whose connections end repeatedly logs that another server may have its id. It does not if the other end has sent
//!   nothing, because a proxy accepts for servers that are down.

mod accept;
mod dial;
mod port_check;
mod wire;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::BytesMut;
use proto::quorum::{Address, InitialMessage, Notification, PeerState};
use proto_runtime::process::limits::Descriptors;
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_security::tls::Duplex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;

use crate::clock::Clock;
use crate::config::QuorumAuth;
use crate::election::links::{Contact, Links, Order, Wire};
use crate::ids::{Now, ServerId};
use crate::net::peer_tls::PeerTls;
use crate::net::pending_handshakes::HostWarnings;
use crate::net::voter::Voter;
use crate::quorum::View;
pub use port_check::PortState;
use wire::Slot;

/// Settings of the election port.
#[derive(Debug, Clone)]
pub struct ElectionNetSettings {
    pub me: ServerId,
    /// `quorumListenOnAllIPs`
    pub listen_on_all: bool,
    /// `cnxTimeout`
    pub connect_timeout: Duration,
    /// `quorumCnxnTimeoutMs`: a new connection has to send its initial message within it
    pub hello_timeout: Duration,
    /// `electionPortBindRetry`; 0: for ever
    pub bind_retry: u32,
    /// `tcpKeepAlive`
    pub keep_alive: bool,
    /// `multiAddress.enabled`: all own addresses are sent, which servers before 3.6 don't understand
    pub multi_address: bool,
    /// `multiAddress.reachabilityCheckTimeoutMs`; `None`: no check
    pub reachability: Option<Duration>,
    /// `sslQuorum`, `portUnification`
    pub tls: Option<Arc<PeerTls>>,
    /// `quorum.auth.enableSasl`
    pub auth: Option<Arc<QuorumAuth>>,
    /// set if the port of a voter takes the place of the election port
    pub voter: Option<Arc<Voter>>,
}

impl ElectionNetSettings {
    /// Where the servers of both configurations listen for elections.
    fn election_addresses(
        &self,
        active: &View,
        proposed: Option<&View>,
    ) -> BTreeMap<ServerId, Vec<Address>> {
        let mut all: BTreeMap<ServerId, Vec<Address>> = BTreeMap::new();
        for view in [Some(active), proposed].into_iter().flatten() {
            for server in &view.config().servers {
                let known = all.entry(ServerId(server.id)).or_default();
                for (host, quorum, election) in &server.addresses {
                    let port = if self.voter.is_some() { *quorum } else { *election };
                    let address = Address { host: host.clone(), port };
                    if !known.contains(&address) {
                        known.push(address);
                    }
                }
            }
        }
        all
    }

    /// Time that sent bytes may stay unacknowledged by the other host (`TCP_USER_TIMEOUT`).
    pub(crate) fn tcp_user_timeout(&self, several_addresses: bool) -> Duration {
        match self.reachability {
            Some(limit) if several_addresses => limit.min(self.connect_timeout),
            _ => self.connect_timeout,
        }
    }
}

/// Message from another server.
#[derive(Debug)]
pub enum FromServer {
    Notification {
        from: ServerId,
        notification: Notification,
    },
    /// see `Election::set_unreachable`
    Reach {
        server: ServerId,
        gone: bool,
    },
}

/// A start waits this long for a port that is tried for ever: clients are answered then.
const BIND_WAIT: Duration = Duration::from_secs(2);

type Sink = Box<dyn Fn(FromServer) + Send + Sync>;

pub struct ElectionNet {
    settings: ElectionNetSettings,
    runtime: Handle,
    clock: Clock,
    descriptors: Arc<Descriptors>,
    state: Mutex<State>,
    host_warnings: HostWarnings,
    /// the time of the next try has changed
    wake: Notify,
    sink: OnceLock<Sink>,
    next_wire: AtomicU64,
    acceptor: Mutex<Option<AbortHandle>>,
    /// this server has its port
    bound: AtomicBool,
    /// this server probes its own address, and may accept the probe itself
    probing: AtomicBool,
}

struct State {
    links: Links,
    wires: HashMap<Wire, Arc<Slot>>,
    active: View,
    proposed: Option<View>,
}

impl ElectionNet {
    /// Nothing is bound or dialled yet.
    pub fn new(
        settings: ElectionNetSettings,
        view: &View,
        clock: Clock,
        runtime: Handle,
        descriptors: Arc<Descriptors>,
    ) -> Arc<Self> {
        let mut links = Links::new(settings.me);
        links.configure(settings.election_addresses(view, None));
        Arc::new(Self {
            settings,
            runtime,
            clock,
            descriptors,
            state: Mutex::new(State {
                links,
                wires: HashMap::new(),
                active: view.clone(),
                proposed: None,
            }),
            host_warnings: HostWarnings::default(),
            wake: Notify::new(),
            sink: OnceLock::new(),
            next_wire: AtomicU64::new(1),
            acceptor: Mutex::new(None),
            bound: AtomicBool::new(false),
            probing: AtomicBool::new(false),
        })
    }

    /// Binds the port and begins. `sink` gets what comes in, never from within a call of `notify` or
    /// `configure`. An error says what to change; Java leaves with exit code 14 then. Without a limit for the tries
    /// this returns after `BIND_WAIT`, and they go on.
    pub async fn start(
        self: &Arc<Self>,
        sink: impl Fn(FromServer) + Send + Sync + 'static,
    ) -> Result<(), String> {
        let _ = self.sink.set(Box::new(sink));
        self.runtime.spawn(run_timer(self.clone()));
        if self.settings.voter.is_some() {
            return Ok(());
        }

        let net = self.clone();
        let (done, bound) = oneshot::channel();
        self.accept(async move {
            let (result, listeners) = match accept::bind(&net, net.settings.bind_retry).await {
                Ok(listeners) => (Ok(()), listeners),
                Err(error) => (Err(error), Vec::new()),
            };
            let _ = done.send(result);
            if !listeners.is_empty() {
                // Without the flag, the probe would take this server for another one.
                net.bound.store(true, Ordering::Release);
                net.runtime.spawn(accept::probe_own_address(net.clone()));
                accept::run(net, listeners).await;
            }
        });

        let is_limited = self.settings.bind_retry > 0;
        tokio::select! {
            // A reconfiguration that moves the port binds it again.
            bound = bound => bound.unwrap_or(Ok(())),
            () = tokio::time::sleep(BIND_WAIT), if !is_limited => Ok(()),
        }
    }

    /// Sends a notification; the newest takes the place of an unsent older one. Does not wait.
    pub fn notify(self: &Arc<Self>, to: ServerId, notification: &Notification) {
        let mut message = Vec::with_capacity(64 + notification.config.len());
        message.extend_from_slice(&[0; 4]);
        notification.encode(&mut message);
        let length = (message.len() - 4) as u32;
        message[..4].copy_from_slice(&length.to_be_bytes());
        let looking = notification.state == PeerState::Looking;
        self.update_links(|links, now, out| links.send(to, message.into(), looking, now, out));
    }

    /// Sends a message, and ends the connection if the other machine does not acknowledge it soon.
    pub fn probe(self: &Arc<Self>, to: ServerId, notification: &Notification) {
        let state = self.lock();
        let of_server = state.wires.values().filter(|s| s.server() == Some(to));
        of_server.for_each(|slot| slot.expect_answer());
        drop(state);
        self.notify(to, notification);
    }

    /// Closes the connections with a server.
    pub(crate) fn disconnect(&self, server: ServerId) {
        let state = self.lock();
        let of_server = state.wires.values().filter(|slot| slot.server() == Some(server));
        of_server.for_each(|slot| slot.close());
    }

    /// Sets the members of the ensemble. Binds the port again if this server's own address has changed.
    pub fn configure(self: &Arc<Self>, view: &View) {
        let moved = {
            let mut state = self.lock();
            let old = self.own_addresses(&state.active);
            state.active = view.clone();
            let newer = |proposed: &View| proposed.version() > view.version();
            state.proposed = state.proposed.take().filter(newer);
            let all = self.settings.election_addresses(&state.active, state.proposed.as_ref());
            state.links.configure(all);
            let own = self.own_addresses(view);
            !own.is_empty() && !self.has_same_sockets(&own, &old)
        };
        if moved && self.sink.get().is_some() {
            self.accept(accept::rebind(self.clone()));
        }
    }

    /// Adds members of a proposed configuration: they can be reached too.
    pub fn add_proposed_view(&self, view: &View) {
        let mut state = self.lock();
        state.proposed = Some(view.clone());
        let all = self.settings.election_addresses(&state.active, state.proposed.as_ref());
        state.links.configure(all);
    }

    /// State of the connections to the other servers.
    pub fn contacts(&self) -> Vec<Contact> {
        self.lock().links.contacts()
    }

    fn accept(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut acceptor = self.acceptor.lock();
        if let Some(old) = acceptor.take() {
            old.abort();
        }
        self.bound.store(false, Ordering::Release);
        *acceptor = Some(self.runtime.spawn(task).abort_handle());
    }

    /// Whether this server has its port.
    fn is_bound(&self) -> bool {
        self.bound.load(Ordering::Acquire)
    }

    /// Whether the same sockets serve both lists of own addresses.
    fn has_same_sockets(&self, one: &[Address], other: &[Address]) -> bool {
        let ports = |all: &[Address]| all.iter().map(|a| a.port).collect::<Vec<_>>();
        one == other || (self.settings.listen_on_all && ports(one) == ports(other))
    }

    fn own_addresses(&self, view: &View) -> Vec<Address> {
        let mut all = self.settings.election_addresses(view, None);
        all.remove(&self.settings.me).unwrap_or_default()
    }

    /// Configuration line of this server, with the place where it is written.
    fn own_line(&self) -> String {
        let me = self.settings.me;
        match self.lock().active.server(me) {
            Some(server) => format!("server.{me} ({})", server.place),
            None => format!("server.{me}"),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn forward_event(&self, event: FromServer) {
        if let Some(sink) = self.sink.get() {
            sink(event);
        }
    }

    /// Calls the rules and carries out their orders. Returns the events for the election, which are forwarded
    /// without the lock.
    fn update_links(
        self: &Arc<Self>,
        f: impl FnOnce(&mut Links, Now, &mut Vec<Order>),
    ) -> Vec<FromServer> {
        let mut orders = Vec::new();
        let mut events = Vec::new();
        let mut state = self.lock();
        let before = state.links.next_deadline();
        f(&mut state.links, self.clock.now(), &mut orders);

        for order in orders {
            match order {
                Order::Dial { server, addresses } => {
                    let initial = state.links.initial_message();
                    let task = dial::run(self.clone(), server, addresses, initial);
                    self.runtime.spawn(task);
                }
                Order::Write { wire, message } => {
                    if let Some(slot) = state.wires.get(&wire) {
                        slot.write(message);
                    }
                }
                Order::Close { wire } => {
                    if let Some(slot) = state.wires.remove(&wire) {
                        slot.close();
                    }
                }
                Order::Keep { wire, server } => {
                    if let Some(slot) = state.wires.get(&wire) {
                        slot.set_server(server);
                    }
                }
                Order::Reach { server, gone } => events.push(FromServer::Reach { server, gone }),
                Order::Warn(text) => tracing::warn!("{text}"),
                Order::Info(text) => tracing::info!("{text}"),
            }
        }

        if state.links.next_deadline() != before {
            self.wake.notify_one();
        }
        events
    }

    fn update_and_forward(self: &Arc<Self>, f: impl FnOnce(&mut Links, Now, &mut Vec<Order>)) {
        for event in self.update_links(f) {
            self.forward_event(event);
        }
    }

    /// A connection that has to find out whether it is kept. If so, its task continues to serve it.
    fn add(&self) -> (Wire, Arc<Slot>) {
        let wire = Wire(self.next_wire.fetch_add(1, Ordering::AcqRel));
        let slot = Arc::new(Slot::default());
        self.lock().wires.insert(wire, slot.clone());
        (wire, slot)
    }

    /// Reads and writes until the connection ends, when it is kept at all.
    async fn run(self: &Arc<Self>, wire: Wire, slot: &Slot, stream: Duplex, read: BytesMut) {
        if let Some(server) = slot.server() {
            let several = |view: &View| view.server(server).is_some_and(|s| s.addresses.len() > 1);
            let several = several(&self.lock().active);
            dial::set_user_timeout(stream.socket(), self.settings.tcp_user_timeout(several));
            let end = wire::run(self, server, wire, slot, stream, read).await;
            tracing::debug!(
                "Connection broken for id {server}, my id = {}: {}",
                self.settings.me,
                end.why
            );
            self.lock().wires.remove(&wire);
            self.update_and_forward(|links, now, out| {
                if end.is_unanswered {
                    links.on_unanswered(wire, now, out)
                } else {
                    links.on_closed(wire, now, out)
                }
            });
        }
        self.lock().wires.remove(&wire);
    }

    /// Warns of a connection that is not from a server, though not every time.
    fn warn_of_non_server(&self, remote: SocketAddr, why: &str) {
        let line = format!("Closing the connection of {remote} on the election port");
        self.warn_of(remote.ip(), &line, why);
    }

    fn warn_of(&self, remote: IpAddr, line: &str, why: &str) {
        let now = self.clock.now().mono_us;
        self.host_warnings.warn(remote, now, line, why);
    }

    fn on_accepted(self: &Arc<Self>, wire: Wire, remote: SocketAddr, initial: InitialMessage) {
        self.update_and_forward(|links, now, out| {
            links.on_accepted(wire, remote.ip(), initial, now, out);
        });
    }
}

impl fmt::Debug for ElectionNet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ElectionNet").field("settings", &self.settings).finish_non_exhaustive()
    }
}

/// Tries again when it is time.
async fn run_timer(net: Arc<ElectionNet>) {
    loop {
        let deadline = net.lock().links.next_deadline();
        match deadline {
            Some(at) => {
                let at = tokio::time::Instant::from_std(net.clock.instant(at));
                tokio::select! {
                    () = tokio::time::sleep_until(at) => {}
                    () = net.wake.notified() => {}
                }
            }
            None => net.wake.notified().await,
        }
        net.update_and_forward(Links::tick);
    }
}
