//! Accepting learners (Java: `Leader.LearnerCnxAcceptor`), or observers (Java: `ObserverMaster`). Only while
//! leading, or while a master of observers: a learner that connects too early is refused by the system, and
//! tries again as Java's learners do.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use proto_runtime::net::listen::Listener;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{QuorumNet, link_task, set_socket_options};
use crate::net::bind;
use crate::net::deferred_flush;
use crate::net::peer_tls::Incoming;
use crate::net::pending_handshakes::Place;
use crate::net::voter::{Term, Voter};
use crate::peer::PeerInput;
use crate::peer::io::Port;

/// Links beyond this many are closed at once.
const MAX_LINKS: usize = 1024;

/// Accepts on all addresses until it is dropped.
pub(super) async fn accept(net: Arc<QuorumNet>, port: Port) {
    let mut acceptors = JoinSet::new();
    for listener in bind(&net, port).await {
        acceptors.spawn(accept_on(listener, net.clone()));
    }
    if let (Some(core), Port::Quorum) = (net.core(), port) {
        net.report_can_lead();
        core.handle_peer_input(PeerInput::Listening);
    }
    while acceptors.join_next().await.is_some() {}
}

async fn accept_on(mut listener: Listener, net: Arc<QuorumNet>) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                let crowded = net.descriptors.is_crowded(&stream);
                let place = net.pending_handshakes.acquire(peer.ip(), crowded);
                net.admit(Incoming::Socket(stream), peer, place, || true);
                if crowded {
                    net.pending_handshakes.wait_for_evictions().await;
                }
            }
            Err(error) => {
                tracing::warn!("Exception while accepting follower: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// A voter's port is open all the time. It accepts learners when the quorum that it leads is on its disk.
pub(super) async fn lead_as_voter(net: Arc<QuorumNet>, voter: Arc<Voter>, term: Term) {
    while let Err(error) = deferred_flush::flush_and_block(|| voter.lead(term)) {
        if voter.is_current(term) && may_log_unbound(&net) {
            tracing::error!("This voter cannot lead: {error}");
        }
        tokio::time::sleep(REPORT_AFTER).await;
    }
    if let (Some(core), true) = (net.core(), voter.is_current(term)) {
        core.handle_peer_input(PeerInput::Listening);
    }
}

impl QuorumNet {
    /// Serves a connection that a learner has opened, if `is_wanted` still holds when its first packet arrives.
    pub(crate) fn admit(
        self: &Arc<Self>,
        stream: Incoming,
        peer: SocketAddr,
        place: Place,
        is_wanted: impl FnOnce() -> bool + Send + 'static,
    ) {
        if self.link_count() >= MAX_LINKS {
            tracing::warn!(
                "Closing the connection of {peer} to the quorum port: {MAX_LINKS} are open"
            );
            return;
        }
        let settings = &self.settings;
        set_socket_options(stream.socket(), settings.accepted_nodelay, settings.keep_alive);
        // A task of its own: it outlives the listener.
        self.runtime.spawn(link_task::run_incoming(self.clone(), stream, peer, place, is_wanted));
    }
}

/// A port that stays in use for longer is not held by the listener that was just closed.
const REPORT_AFTER: Duration = Duration::from_millis(100);
/// A leader whose port is taken for as long gives up its role, and helps others to a leader while the port is
/// taken. Java's gives up at once, and is elected again and again.
const BIND_TIMEOUT: Duration = Duration::from_millis(1500);
/// Between two lines about a port that stays taken.
const LOG_AGAIN_AFTER: Duration = Duration::from_mins(1);

/// Binds the addresses of this server, and tries again until that succeeds.
async fn bind(net: &Arc<QuorumNet>, port: Port) -> Vec<Listener> {
    let began = Instant::now();
    let mut given_up = false;
    let mut is_passing = None;
    let mut pause = Duration::from_millis(2);
    loop {
        let unbound = match timeout(BIND_TIMEOUT, try_bind(net, port)).await {
            Ok(Ok(listeners)) => return listeners,
            Ok(Err(unbound)) => unbound,
            Err(_) => {
                Unbound::because("the name service has no answer yet for the name of this server")
            }
        };

        let waited = began.elapsed();
        let is_lasting =
            waited > REPORT_AFTER && !*is_passing.get_or_insert_with(|| unbound.is_passing());
        if is_lasting || waited > BIND_TIMEOUT {
            log_unbound(net, port, &unbound);
        }
        if port == Port::Quorum && !given_up && began.elapsed() > BIND_TIMEOUT {
            given_up = true;
            net.report_cannot_lead("learners can't connect: the quorum port can't be bound");
        }

        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(2 * REPORT_AFTER);
    }
}

/// Waits until a port that could not be bound can be, without listening on it.
pub(super) async fn wait_until_bindable(net: Weak<QuorumNet>) {
    loop {
        tokio::time::sleep(REPORT_AFTER * 5).await;
        let Some(net) = net.upgrade() else { return };
        let bound = try_bind(&net, Port::Quorum).await;
        if !net.is_watched() {
            // A leader has it.
            return;
        }

        match bound {
            Ok(_) => return net.report_can_lead(),
            Err(unbound) if net.is_voter() => log_unbound(&net, Port::Quorum, &unbound),
            Err(_) => {}
        }
    }
}

/// Whether a line about a port that can't be bound is due; then it counts as logged.
pub(super) fn may_log_unbound(net: &QuorumNet) -> bool {
    let mut last_logged = net.logged_unbound_at.lock();
    let due = last_logged.is_none_or(|at| at.elapsed() > LOG_AGAIN_AFTER);
    if due {
        *last_logged = Some(Instant::now());
    }
    due
}

fn log_unbound(net: &QuorumNet, port: Port, unbound: &Unbound) {
    if may_log_unbound(net) {
        let why = unbound.why();
        match port {
            Port::Quorum => tracing::error!(
                "Couldn't bind to the quorum port, so that this server can't lead: {why}"
            ),
            Port::Observers => tracing::error!(
                "Couldn't bind to observerMasterPort, so that no observer can connect here: {why}"
            ),
        }
    }
}

/// Why a port could not be bound. The search for a port's holder reads all sockets and processes of the machine, which takes
/// longer on a busy one than followers wait. So it runs only on demand.
pub(super) struct Unbound {
    explain: Box<dyn Fn() -> String + Send + Sync>,
    port_in_use: Option<u16>,
}

impl Unbound {
    fn because(why: &'static str) -> Self {
        Self { explain: Box::new(|| why.to_owned()), port_in_use: None }
    }

    pub(super) fn why(&self) -> String {
        (self.explain)()
    }

    /// Whether no listener holds the port, only an outgoing connection. Most of those end soon.
    pub(super) fn is_passing(&self) -> bool {
        let is_listened = proto_runtime::net::port_holder::is_listened;
        self.port_in_use.is_some_and(|port| !is_listened(port))
    }
}

pub(super) async fn try_bind(net: &QuorumNet, which: Port) -> Result<Vec<Listener>, Unbound> {
    let Some(server) = net.server(net.settings.me) else {
        return Err(Unbound::because("this server is not in the configuration"));
    };

    let opened = bind::open_all(net.addresses(&server, which), net.settings.listen_on_all).await;
    opened.map_err(|bind::Obstacle { host, port, error }| {
        let (what, line) = match which {
            Port::Quorum => ("quorum", format!("server.{} ({})", server.id, server.place)),
            Port::Observers => ("observer", "observerMasterPort".to_owned()),
        };
        Unbound {
            port_in_use: (error.kind() == ErrorKind::AddrInUse).then_some(port),
            explain: Box::new(move || bind::explain_bind_error(what, &host, port, &line, &error)),
        }
    })
}
