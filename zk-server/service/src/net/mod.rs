//! Sockets, below the core: the links between servers, and the parts of the client ports that the core writes to or that
//! operators look at. Nothing here knows the core. What arrives from another server goes to a [`Member`].
//!
//! | module | what it is | in Java |
//! | --- | --- | --- |
//! | [`admission`] | how many clients may come in | `maxClientCnxns`, `maxCnxns` |
//! | [`outbox`] | the bytes that wait for one client | `NIOServerCnxn` |
//! | [`limit_log`] | the lines for limits that clients meet | |
//! | [`secure`] | the TLS of clients | `NettyServerCnxnFactory` |
//! | [`quorum`] | links between leader and learners | `LearnerHandler`, `Learner` |
//! | [`deferred_flush`] | writes that wait for the end of a thread's turn | |
//! | `bind`, `dial` | listens on the ports between servers, connects to them | |
//! | [`election`] | the election port | `QuorumCnxManager` |
//! | [`voter`] | the one port of a Kafka node's voter | |
//! | `pending_handshakes` | connections to those ports that are not identified as servers | |
#![allow(
    clippy::disallowed_methods,
    reason = "this module is the driver of sockets: it starts tasks and reads clocks"
)]

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proto::quorum::QuorumPacket;
use proto_runtime::metrics::Counter;
use proto_runtime::process::limits::Descriptors;
use proto_runtime::sync::Mutex;

use crate::ids::{LinkId, Now, ServerId};
use crate::peer::{Peer, PeerInput};

pub mod admission;
pub(crate) mod bind;
pub mod deferred_flush;
mod dial;
pub mod election;
pub mod environment;
pub mod limit_log;
pub mod outbox;
mod peer_auth;
pub mod peer_tls;
pub(crate) mod pending_handshakes;
pub mod quorum;
pub mod secure;
pub mod voter;

/// This server, as the ports between servers see it.
pub trait Member: Debug + Send + Sync {
    fn now(&self) -> Now;

    fn handle_peer_input(&self, input: PeerInput);

    /// Takes the packets of one socket read.
    fn handle_packets(&self, link: LinkId, packets: &mut dyn Iterator<Item = QuorumPacket>);

    /// Calls `visit` under the lock of the core, unless this server is alone.
    fn visit_peer(&self, visit: &mut dyn FnMut(&mut Peer));

    /// Warns that a connection to the quorum port was closed because it did not come from a server.
    fn warn_of_non_server(&self, peer: SocketAddr, why: &str);

    /// Counts the time that it took to close a link.
    fn record_closing(&self, took: Duration);

    /// Closes the connection for the votes of another server.
    fn disconnect_election(&self, other: ServerId);
}

/// The state of the client ports. Their connections change it, and operators read it.
#[derive(Debug)]
pub struct ClientPorts {
    pub admission: Arc<admission::Admission>,
    pub counters: NetCounters,
    pub bound: ClientPortBound,
    /// `secureClientPort` as it is bound
    pub secure_bound: ClientPortBound,
    /// none where no port takes TLS
    pub secure: Option<secure::Secure>,
    pub descriptors: Arc<Descriptors>,
}

/// The client port as it is bound: zoo.cfg may say 0, and a reconfiguration another one.
#[derive(Debug, Default)]
pub struct ClientPortBound(Mutex<Option<SocketAddr>>);

impl ClientPortBound {
    pub fn set(&self, address: Option<SocketAddr>) {
        *self.0.lock() = address;
    }

    pub fn address(&self) -> Option<SocketAddr> {
        *self.0.lock()
    }

    pub fn get(&self) -> Option<u16> {
        self.address().map(|address| address.port())
    }
}

/// Counters of the network layer.
#[derive(Debug, Default)]
pub struct NetCounters {
    pub sessionless_expired: Counter,
    pub dropped: Counter,
    /// connections without TLS to an HTTP port that serves both
    pub insecure_admin: Arc<Counter>,
}

impl NetCounters {
    pub fn reset(&self) {
        self.sessionless_expired.reset();
        self.dropped.reset();
        self.insecure_admin.reset();
    }
}
