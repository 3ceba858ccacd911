//! The quorum port: connections between leader and learners, and those of observers with a follower
//! (Java: `Leader.LearnerCnxAcceptor`, `ObserverMaster`, `LearnerHandler`, `Learner.connectToLeader`). Carries packets and snapshots; which of them go where
//! is the peer's business.
//!
//! | module | what it is |
//! | --- | --- |
//! | [`link`] | one connection, shared |
//! | `link_task` | its task: reads packets, streams snapshots |
//! | `dial` | connecting to a server: all its addresses, names resolved each time |
//! | `listen` | accepting: learners while leading, observers while a master of observers |
//!
//! - The port listens only while the peer leads, because Java's learners take a refused connection for "not yet".
//! - Neither side holds a whole snapshot as bytes. Proposals that arrive meanwhile wait in the link's queue, which is given up at
//!   1 GiB.
//! - Learners that no configuration lists are served, up to 128. They have no say in the new epoch, unlike in Java.

mod dial;
pub mod link;
mod link_task;
mod listen;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use proto::quorum::{LearnerInfo, QuorumPacket};
use proto_runtime::process::limits::Descriptors;
use proto_runtime::sync::Mutex;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use crate::config::{QuorumAuth, QuorumServer, Role};
use crate::ids::{LinkId, ServerId, Zxid};
use crate::image::Image;
use crate::net::Member;
use crate::net::peer_tls::PeerTls;
use crate::net::pending_handshakes::PendingHandshakes;
use crate::net::voter::Voter;
use crate::peer::PeerInput;
use crate::peer::io::Port;
use crate::quorum::View;
use crate::store::DatabaseSettings;

pub use link::Link;

/// Settings of the quorum connections.
#[derive(Debug, Clone)]
pub struct QuorumNetSettings {
    pub me: ServerId,
    /// `quorumListenOnAllIPs`
    pub listen_on_all: bool,
    /// `observerMasterPort`
    pub observer_port: Option<u16>,
    /// how long connecting may take
    pub connect_timeout: Duration,
    /// how long a snapshot may stand still (`initLimit`)
    pub stall_timeout: Duration,
    /// longest data of a packet
    pub max_packet: usize,
    /// `leader.nodelay`, `follower.nodelay`
    pub accepted_nodelay: bool,
    pub dialled_nodelay: bool,
    /// `tcpKeepAlive`
    pub keep_alive: bool,
    /// `sslQuorum`, `portUnification`
    pub tls: Option<Arc<PeerTls>>,
    /// `quorum.auth.enableSasl`
    pub auth: Option<Arc<QuorumAuth>>,
    /// set if the port of a voter takes the place of the quorum port
    pub voter: Option<Arc<Voter>>,
    pub database: DatabaseSettings,
}

#[derive(Debug)]
pub struct QuorumNet {
    settings: QuorumNetSettings,
    descriptors: Arc<Descriptors>,
    runtime: Handle,
    core: OnceLock<Weak<dyn Member>>,
    links: Mutex<HashMap<LinkId, Arc<Link>>>,
    next_accepted: AtomicU64,
    /// where servers are
    views: Mutex<Views>,
    listening: Mutex<Option<AbortHandle>>,
    /// a task waits until the quorum port can be bound
    watched: AtomicBool,
    /// connections that have not sent a packet
    pending_handshakes: Arc<PendingHandshakes>,
    /// when the last line about a port that can't be bound was logged
    logged_unbound_at: Mutex<Option<Instant>>,
}

#[derive(Debug)]
struct Views {
    active: View,
    proposed: Option<View>,
}

impl QuorumNet {
    /// On the current runtime. Nothing happens before [`Self::attach_core`].
    pub fn new(settings: QuorumNetSettings, view: View, descriptors: Arc<Descriptors>) -> Self {
        Self {
            settings,
            descriptors,
            runtime: Handle::current(),
            core: OnceLock::new(),
            links: Mutex::default(),
            next_accepted: AtomicU64::new(1),
            views: Mutex::new(Views { active: view, proposed: None }),
            listening: Mutex::default(),
            watched: AtomicBool::new(false),
            pending_handshakes: Arc::default(),
            logged_unbound_at: Mutex::default(),
        }
    }

    pub fn attach_core(&self, core: Weak<dyn Member>) {
        let _ = self.core.set(core);
    }

    /// Whole days until the certificate for other servers expires.
    pub fn certificate_days_left(&self) -> Option<i64> {
        self.settings.tls.as_ref()?.days_left()
    }

    fn core(&self) -> Option<Arc<dyn Member>> {
        self.core.get().and_then(Weak::upgrade)
    }

    /// Links that are open or being opened.
    pub fn link_count(&self) -> usize {
        self.links.lock().len()
    }

    /// Bytes that wait to be written on a link.
    pub fn queued_bytes(&self, link: LinkId) -> usize {
        self.links.lock().get(&link).map_or(0, |link| link.queued_bytes())
    }

    /// One that is only proposed adds to the one in use.
    pub fn configure(&self, view: View, active: bool) {
        let mut views = self.views.lock();
        if active {
            views.active = view;
            views.proposed = None;
        } else {
            views.proposed = Some(view);
        }
    }

    fn server(&self, id: ServerId) -> Option<QuorumServer> {
        let views = self.views.lock();
        let proposed = views.proposed.as_ref().and_then(|view| view.server(id));
        views.active.server(id).or(proposed).cloned()
    }

    fn hosts(&self) -> Vec<String> {
        let views = self.views.lock();
        super::peer_auth::hosts_of(&views.active, views.proposed.as_ref())
    }

    /// Whether a learner's first packet is from a server that a configuration lists.
    fn is_from_member(&self, first: &QuorumPacket) -> bool {
        let id = LearnerInfo::read(first).server.map(ServerId);
        id.is_some_and(|id| self.server(id).is_some())
    }

    fn add(&self, id: LinkId) -> Arc<Link> {
        let link = Arc::new(Link::new(id));
        self.links.lock().insert(id, link.clone());
        link
    }

    fn remove_link(&self, id: LinkId) {
        self.links.lock().remove(&id);
    }

    /// Queues a packet; the caller flushes the link that comes back when it has let go of its lock.
    pub fn send(&self, id: LinkId, packet: &QuorumPacket) -> Option<Arc<Link>> {
        let link = self.links.lock().get(&id)?.clone();
        link.queue_packet(packet);
        Some(link)
    }

    pub fn send_snapshot(&self, id: LinkId, image: Image) -> Option<Arc<Link>> {
        let link = self.links.lock().get(&id)?.clone();
        link.queue_snapshot(image);
        Some(link)
    }

    pub fn receive_snapshot(&self, id: LinkId, zxid: Zxid) {
        if let Some(link) = self.links.lock().get(&id) {
            link.receive(zxid);
        }
    }

    pub fn link(&self, id: LinkId) -> Option<Arc<Link>> {
        self.links.lock().get(&id).cloned()
    }

    pub fn dial(self: &Arc<Self>, id: LinkId, server: ServerId, port: Port) {
        let link = self.add(id);
        self.runtime.spawn(link_task::run_outgoing(self.clone(), link, server, port));
    }

    /// Where that port of a server is.
    fn addresses(&self, server: &QuorumServer, port: Port) -> Vec<(String, u16)> {
        server
            .addresses
            .iter()
            .filter_map(|(host, quorum, _)| match port {
                Port::Quorum => Some((host.clone(), *quorum)),
                Port::Observers => Some((host.clone(), self.settings.observer_port?)),
            })
            .collect()
    }

    /// Accepts connections on that port from here on, or on none.
    pub fn listen(self: &Arc<Self>, port: Option<Port>) {
        let mut listening = self.listening.lock();
        if let Some(task) = listening.take() {
            task.abort();
        }

        let voter = self.settings.voter.clone().map(|voter| (voter.begin_term(), voter));
        let task = match (port, voter) {
            (None, _) => return,
            (Some(port), None) => self.runtime.spawn(listen::accept(self.clone(), port)),
            (Some(_), Some((term, voter))) => {
                self.runtime.spawn(listen::lead_as_voter(self.clone(), voter, term))
            }
        };
        *listening = Some(task.abort_handle());
    }

    /// Why this server could not lead, if its quorum port can't be bound: for the caller to log. Until it can
    /// be bound this server is no candidate in elections.
    pub async fn bind_failure(self: &Arc<Self>) -> Option<String> {
        if self.settings.voter.is_some() {
            return None;
        }
        let unbound = listen::try_bind(self, Port::Quorum).await.err()?;
        let why = unbound.why();
        if !unbound.is_passing() && self.is_voter() {
            listen::may_log_unbound(self);
            self.report_cannot_lead(&why);
        }
        Some(why)
    }

    fn report_cannot_lead(self: &Arc<Self>, reason: &str) {
        if !self.watched.swap(true, Ordering::AcqRel) {
            self.runtime.spawn(listen::wait_until_bindable(Arc::downgrade(self)));
        }
        if let Some(core) = self.core() {
            let reason = reason.to_owned();
            core.handle_peer_input(PeerInput::NotListening { reason });
        }
    }

    /// The quorum port was bound just now.
    fn report_can_lead(&self) {
        if !self.watched.swap(false, Ordering::AcqRel) {
            return;
        }
        tracing::info!("The quorum port could be bound: this server can lead");
        if let Some(core) = self.core() {
            core.handle_peer_input(PeerInput::CouldListen);
        }
    }

    /// Whether this server votes, as only voters are elected.
    fn is_voter(&self) -> bool {
        let server = self.server(self.settings.me);
        server.is_some_and(|server| server.role == Role::Participant)
    }

    fn is_watched(&self) -> bool {
        self.watched.load(Ordering::Acquire)
    }

    fn next_accepted(&self) -> LinkId {
        LinkId(self.next_accepted.fetch_add(1, Ordering::AcqRel))
    }
}

/// Options of the socket of a link.
fn set_socket_options(stream: &TcpStream, nodelay: bool, keep_alive: bool) {
    let _ = stream.set_nodelay(nodelay);
    if keep_alive {
        let _ = SockRef::from(stream).set_keepalive(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_obey_their_options() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let connected = TcpStream::connect(listener.local_addr().unwrap());
        let stream = runtime.block_on(connected).unwrap();
        for (nodelay, keep_alive) in [(true, false), (false, false), (true, true)] {
            set_socket_options(&stream, nodelay, keep_alive);
            assert_eq!(stream.nodelay().unwrap(), nodelay);
            assert_eq!(SockRef::from(&stream).keepalive().unwrap(), keep_alive);
        }
    }
}
