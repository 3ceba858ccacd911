//! The client ports: their listeners and connections. Frames go to the core whole, and four-letter words to the operators'
//! interface. Nothing of the protocol beyond a frame's length is read here.
//!
//! | module | what it is | in Java |
//! | --- | --- | --- |
//! | `listener` | binds, accepts | `NIOServerCnxnFactory` |
//! | `voter_port` | accepts on the one port of a Kafka node's voter | |
//! | `connection`, `frames` | one connection | `NIOServerCnxn` |
//! | `turns` | clients that wait while the server is busy | |
//! | `sniff` | the protocol of a client, by the first bytes | `checkFourLetterWord` |
#![allow(
    clippy::disallowed_methods,
    reason = "this module serves sockets: it starts tasks and reads clocks"
)]

mod connection;
mod frames;
pub(crate) mod listener;
mod sniff;
mod turns;
pub(crate) mod voter_port;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use self::turns::Turns;
use crate::admin::AdminState;
use crate::config::Limits;
use crate::net::ClientPorts;
use crate::net::voter::Voter;
use crate::threads::core::Core;

/// What all connections of clients share.
#[derive(Debug)]
pub(crate) struct Clients {
    core: Arc<Core>,
    limits: Limits,
    ports: Arc<ClientPorts>,
    /// answers four-letter words
    admin: Arc<AdminState>,
    /// set if this server is the voter of a Kafka node
    voter: Option<Arc<Voter>>,
    turns: Turns,
    wrong_port: WrongPort,
}

impl Clients {
    pub(crate) fn new(
        core: Arc<Core>,
        limits: Limits,
        ports: Arc<ClientPorts>,
        admin: Arc<AdminState>,
        voter: Option<Arc<Voter>>,
    ) -> Self {
        Self {
            core,
            limits,
            ports,
            admin,
            voter,
            turns: Turns::default(),
            wrong_port: WrongPort::default(),
        }
    }
}

/// Warns once of each wrong protocol on the client port.
#[derive(Debug, Default)]
struct WrongPort {
    http: AtomicBool,
    tls: AtomicBool,
    kafka: AtomicBool,
}

impl WrongPort {
    fn warn_of_http(&self, peer: SocketAddr, admin_port: Option<u16>) {
        if !self.http.swap(true, Ordering::AcqRel) {
            let advice = admin_port.map_or_else(String::new, |port| {
                format!("; the AdminServer answers on port {port}")
            });
            tracing::warn!("{peer} sent an HTTP request to the client port{advice}. Said once.");
        }
    }

    fn warn_of_tls(&self, peer: SocketAddr) {
        if !self.tls.swap(true, Ordering::AcqRel) {
            tracing::warn!(
                "{peer} sent a TLS hello to the client port, which serves plain text: take TLS off in \
                 the client, or use the secureClientPort. Said once."
            );
        }
    }

    fn warn_of_kafka(&self, peer: SocketAddr) {
        if !self.kafka.swap(true, Ordering::AcqRel) {
            tracing::warn!(
                "{peer} sent a Kafka request to ZooKeeper's client port: its bootstrap.servers or \
                 --broker-list should name a broker. Said once."
            );
        }
    }
}
