//! Decides which connections between the election ports are kept, which server dials, and what is resent (Java:
//! `QuorumCnxManager`). Pure: the driver in `net/election/` dials, reads and writes.
//!
//! Of two servers the one with the higher id dials. A server that is dialled by a lower id dials back. One connection a
//! pair. The election is notified of a new connection and sends its vote of that moment: the old connection may have lost
//! the last message.
//!
//! Different from Java on purpose: the connection of the lower id stays open until the higher one has dialled back, and
//! is used where that fails (a firewall on the machine of the lower one); Java's servers close it. No message is kept (Java sends its last one again over a new connection,
//! however old it is); a server for which there was a message is dialled again with growing pauses (Java:
//! with the next message); an unreachable server has one warning a minute, not one for each try.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use bytes::Bytes;
use proto::quorum::{Address, InitialMessage};

use crate::config::is_wildcard;
use crate::ids::{Now, ServerId};

/// A connection, named by the driver; never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Wire(pub u64);

/// Maximum number of connected servers that are in no configuration (they may join).
const MAX_NON_MEMBERS: usize = 64;
const FIRST_PAUSE_US: u64 = 50_000;
const LONGEST_PAUSE_US: u64 = 2_000_000;
/// A server that holds this one's connection is about to dial back, which takes up to its `cnxTimeout`.
const DIAL_BACK_US: u64 = 10_000_000;
/// Time between two warnings of one kind.
const LOG_AGAIN_US: u64 = 60_000_000;
/// Two connections of one id from two addresses within this time: two servers, likely.
const CLASH_US: u64 = 5_000_000;
/// Addresses that are taken from a server's own message: each costs a try.
const MAX_OWN_ADDRESSES: usize = 8;
/// Short connections in a row after which the next dial waits.
const SHORT_LINKS_IN_A_ROW: u32 = 4;
/// Two servers that dial at the same moment replace each other's connections until one waits. So a warning needs further ones.
const SHORT_LINKS_FOR_WARNING: u32 = 8;
/// The id that observers without an id of their own come with.
const ANY_OBSERVER: ServerId = ServerId(i64::MAX);

/// Order to the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Answered by `on_dialled` or `on_dial_failed`. The first of these that answers, in this order.
    Dial {
        server: ServerId,
        addresses: Vec<Address>,
    },
    /// The newest takes the place of an unsent older one.
    Write {
        wire: Wire,
        message: Bytes,
    },
    /// Close once what was written is out.
    Close {
        wire: Wire,
    },
    /// Messages of this connection are this server's.
    Keep {
        wire: Wire,
        server: ServerId,
    },
    /// A server refuses connections, or its machine acknowledges nothing: nothing runs there. Or it is back.
    Reach {
        server: ServerId,
        gone: bool,
    },
    /// For the operator.
    Warn(String),
    Info(String),
}

#[derive(Debug, Default)]
struct Peer {
    wire: Option<Wire>,
    /// of the two the lower id has made this one, and the higher one has not dialled back yet
    offered: Option<(Wire, IpAddr)>,
    /// since when this server has offered connections, and it has not dialled back
    offering_since: Option<u64>,
    remote: Option<IpAddr>,
    /// when the connection was made
    since: u64,
    /// a message came on it
    is_heard: bool,
    /// connections in a row that it closed soon after they were made, and the last warning about that
    short: u32,
    short_warned_at: Option<u64>,
    /// the last warning about a server that can connect and can't be reached
    one_way_warned_at: Option<u64>,
    dialling: bool,
    /// there is a message that may not have got there
    wanted: bool,
    /// the last message was one of a server that looks for a leader
    looking: bool,
    /// when a message came last
    last_message_at: Option<u64>,
    failures: u32,
    failing_since: u64,
    /// of the last failure
    why: String,
    has_login_failed: bool,
    warned_at: u64,
    retry_at: Option<u64>,
    gone: bool,
    /// the addresses in its initial message; they count for servers that are in no configuration
    announced: Vec<Address>,
}

#[derive(Debug)]
pub struct Links {
    me: ServerId,
    own: Vec<Address>,
    known: BTreeMap<ServerId, Vec<Address>>,
    peers: BTreeMap<ServerId, Peer>,
    next_observer: ServerId,
    clashes: BTreeSet<(ServerId, IpAddr)>,
    /// the last warning about a server with this server's own id
    own_id_warned_at: Option<u64>,
    /// the last warning about too many servers that are in no configuration
    non_members_warned_at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DialFailure {
    /// a host answered that nothing listens there, at every address
    Refused,
    /// no name has an address, as before the start of a container
    Unresolved,
    /// the server has not accepted the login by SASL
    Login,
    Other,
}

/// State of the connection to another server, for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact {
    pub server: ServerId,
    pub addresses: Vec<Address>,
    pub connected: bool,
    /// when its last message came
    pub last_message_at: Option<u64>,
    /// since when it cannot be reached, and why the last time
    pub failing: Option<(u64, String)>,
    /// the reason in `failing` is the login of this server
    pub has_login_failed: bool,
}

impl Links {
    pub fn new(me: ServerId) -> Self {
        Self {
            me,
            own: Vec::new(),
            known: BTreeMap::new(),
            peers: BTreeMap::new(),
            next_observer: ServerId(-1),
            clashes: BTreeSet::new(),
            own_id_warned_at: None,
            non_members_warned_at: None,
        }
    }

    /// The other servers of the configuration.
    pub fn contacts(&self) -> Vec<Contact> {
        let contact = |(id, addresses): (&ServerId, &Vec<Address>)| {
            let peer = self.peers.get(id);
            let failing = peer.filter(|peer| peer.wire.is_none());
            let failing = failing.and_then(|peer| match peer.offering_since {
                Some(since) => Some((since, self.no_dial_back_message(addresses))),
                None => (peer.failures > 0).then(|| (peer.failing_since, peer.why.clone())),
            });
            Contact {
                server: *id,
                addresses: addresses.clone(),
                connected: peer.is_some_and(|peer| peer.wire.is_some()),
                last_message_at: peer.and_then(|peer| peer.last_message_at),
                has_login_failed: failing.is_some()
                    && peer
                        .is_some_and(|peer| peer.has_login_failed && peer.offering_since.is_none()),
                failing,
            }
        };
        self.known.iter().map(contact).collect()
    }

    /// Servers with which there is a connection.
    pub fn connected_servers(&self) -> Vec<ServerId> {
        let connected = self.peers.iter().filter(|(_, peer)| peer.wire.is_some());
        connected.map(|(id, _)| *id).collect()
    }

    fn no_dial_back_message(&self, addresses: &[Address]) -> String {
        format!(
            "{}: it accepts connections and has not connected back to the election port of this server, {}: a \
             firewall on this machine, or a proxy accepts for a server that is down",
            format_addresses(addresses),
            format_addresses(&self.own)
        )
    }

    /// Where this server and the others listen, of the active and of a proposed configuration. Open connections are kept. A
    /// server that the configuration does not name yet, or no longer names, keeps sending its former addresses: its peers
    /// refuse a connection without one.
    pub fn configure(&mut self, mut servers: BTreeMap<ServerId, Vec<Address>>) {
        if let Some(own) = servers.remove(&self.me) {
            self.own = own;
        }
        self.known = servers;
        let known = &self.known;
        self.peers.retain(|id, peer| {
            known.contains_key(id) || peer.wire.or(peer.offered_wire()).is_some()
        });
    }

    /// The first message on a connection that this server dials.
    pub fn initial_message(&self) -> InitialMessage {
        InitialMessage { server: self.me.0, addresses: self.own.clone() }
    }

    /// A message for a server; `looking`: from one that looks for a leader.
    pub fn send(
        &mut self,
        to: ServerId,
        message: Bytes,
        looking: bool,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        if to == self.me || !self.has_room_for(to) {
            return;
        }
        let peer = self.peers.entry(to).or_default();
        peer.looking = looking;
        peer.wanted = peer.wire.is_none();
        match peer.wire {
            Some(wire) => out.push(Order::Write { wire, message }),
            None => self.connect(to, now, out),
        }
    }

    /// A connection to a server is open and `initial` was written.
    pub fn on_dialled(
        &mut self,
        server: ServerId,
        wire: Wire,
        remote: IpAddr,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let Some(peer) = self.peers.get_mut(&server) else {
            return out.push(Order::Close { wire });
        };

        peer.dialling = false;
        peer.mark_reached(server, now, out);
        if server > self.me {
            if peer.wire.is_some() {
                // It has dialled back already.
                return out.push(Order::Close { wire });
            }
            peer.hold_offered(server, wire, remote, out);
            peer.offering_since.get_or_insert(now.mono_us);
            // Should it not dial back, there is another try.
            peer.retry_at = Some(now.mono_us + DIAL_BACK_US);
            return;
        }
        self.adopt_connection(server, wire, remote, now, out);
    }

    pub fn on_dial_failed(
        &mut self,
        server: ServerId,
        failure: DialFailure,
        reason: &str,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let Some(peer) = self.peers.get_mut(&server) else {
            return;
        };

        peer.dialling = false;
        if peer.wire.is_some() {
            return;
        }

        // The dial back has failed, so the connection that the lower id has made is used.
        let offered = if server < self.me { peer.offered } else { None };
        if let Some((wire, remote)) = offered {
            if is_due(&mut peer.one_way_warned_at, now) {
                out.push(Order::Warn(format!(
                    "Cannot open channel to {server} at election address {reason}. The connection that server {server} has made is used. Let the other servers reach its ports: it cannot lead otherwise"
                )));
            }
            return self.adopt_connection(server, wire, remote, now, out);
        }

        peer.offering_since = None;
        peer.has_login_failed = failure == DialFailure::Login;
        let refused = failure == DialFailure::Refused;
        if peer.failures == 0 {
            peer.failing_since = now.mono_us;
            peer.warned_at = now.mono_us;
            let text = format!("Cannot open channel to {server} at election address {reason}");
            // The servers of an ensemble start one after the other. One that stays away gets the warning below.
            let is_absent = refused || failure == DialFailure::Unresolved;
            let may_be_starting = is_absent && peer.last_message_at.is_none();
            out.push(if may_be_starting { Order::Info(text) } else { Order::Warn(text) });
        } else if now.mono_us >= peer.warned_at + LOG_AGAIN_US {
            peer.warned_at = now.mono_us;
            let seconds = (now.mono_us - peer.failing_since) / 1_000_000;
            out.push(Order::Warn(format!(
                "Cannot open channel to {server} for {seconds} s now, {} tries; the last one: election address {reason}",
                peer.failures + 1
            )));
        }

        reason.clone_into(&mut peer.why);
        if refused && !peer.gone {
            peer.gone = true;
            out.push(Order::Reach { server, gone: true });
        }

        let pause = (FIRST_PAUSE_US << peer.failures.min(10)).min(LONGEST_PAUSE_US);
        peer.failures = peer.failures.saturating_add(1);
        peer.retry_at = peer.wanted.then_some(now.mono_us + pause);
    }

    /// A server has dialled this one.
    pub fn on_accepted(
        &mut self,
        wire: Wire,
        remote: IpAddr,
        initial: InitialMessage,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let mut server = ServerId(initial.server);
        if server == self.me {
            return self.reject_own_id(wire, remote, &initial, now, out);
        }

        if server == ANY_OBSERVER {
            server = self.next_observer;
            self.next_observer = ServerId(server.0 - 1);
        }

        if !self.has_room_for(server) {
            out.push(Order::Close { wire });
            if is_due(&mut self.non_members_warned_at, now) {
                out.push(Order::Warn(format!(
                    "Closing the connection of {remote} on the election port: server {server} is in no configuration, and {MAX_NON_MEMBERS} others like it are connected"
                )));
            }
            return;
        }

        self.warn_of_id_clash(server, remote, &initial, now, out);
        let peer = self.peers.entry(server).or_default();
        peer.announced = initial.addresses;
        peer.announced.truncate(MAX_OWN_ADDRESSES);
        if server > self.me || server < ServerId(0) {
            peer.mark_reached(server, now, out);
            return self.adopt_connection(server, wire, remote, now, out);
        }

        // It runs; whether it can be reached shows when it is dialled back.
        peer.report_reachable(server, out);
        peer.hold_offered(server, wire, remote, out);

        // The open connection may be dead: that server would not dial otherwise.
        if let Some(old) = peer.wire.take() {
            out.push(Order::Close { wire: old });
        }

        peer.retry_at = None;
        peer.wanted = true;
        self.connect(server, now, out);
        let peer = self.peers.get(&server);
        if peer.is_some_and(|peer| !peer.dialling) {
            // No address is known at which it could be reached.
            self.adopt_connection(server, wire, remote, now, out);
        }
    }

    /// A connection is gone, for the other machine has acknowledged nothing for a while. The next question needs a new one as
    /// soon as there can be one.
    pub fn on_unanswered(&mut self, wire: Wire, now: Now, out: &mut Vec<Order>) {
        let Some((&server, _)) = self.peers.iter().find(|(_, peer)| peer.wire == Some(wire)) else {
            return;
        };
        out.push(Order::Reach { server, gone: true });
        self.on_closed(wire, now, out);
        if let Some(peer) = self.peers.get_mut(&server) {
            peer.gone = true;
            peer.wanted = true;
            self.connect(server, now, out);
        }
    }

    /// A connection is gone.
    pub fn on_closed(&mut self, wire: Wire, now: Now, out: &mut Vec<Order>) {
        let offered = |peer: &&mut Peer| peer.offered_wire() == Some(wire);
        if let Some(peer) = self.peers.values_mut().find(offered) {
            peer.offered = None;
            let retry_at = now.mono_us + LONGEST_PAUSE_US;
            peer.retry_at = peer.retry_at.map(|at| at.min(retry_at));
            return;
        }

        let by_wire = |(_, peer): &(&ServerId, &mut Peer)| peer.wire == Some(wire);
        let Some((&server, peer)) = self.peers.iter_mut().find(by_wire) else {
            return;
        };

        peer.wire = None;
        peer.on_connection_ended(server, self.me, now, out);
        if !self.known.contains_key(&server) {
            self.peers.remove(&server);
        } else if peer.looking {
            peer.wanted = true;
            if let Some(more) = peer.short.checked_sub(SHORT_LINKS_IN_A_ROW) {
                let pause = (FIRST_PAUSE_US << more.min(10)).min(LONGEST_PAUSE_US);
                peer.retry_at = Some(now.mono_us + pause);
            }
            self.connect(server, now, out);
        }
    }

    /// A message has come in: its sender runs.
    pub fn on_received(&mut self, server: ServerId, wire: Wire, now: Now, out: &mut Vec<Order>) {
        let Some(peer) = self.peers.get_mut(&server) else {
            return;
        };

        peer.last_message_at = Some(now.mono_us);
        peer.mark_reached(server, now, out);
        let offered = if server > self.me { peer.offered } else { None };
        if let Some((_, remote)) = offered.filter(|(offered, _)| *offered == wire) {
            // It can't dial back, and uses this one.
            self.adopt_connection(server, wire, remote, now, out);
        }
        if let Some(peer) = self.peers.get_mut(&server) {
            peer.is_heard |= peer.wire == Some(wire);
        }
    }

    pub fn next_deadline(&self) -> Option<u64> {
        self.peers.values().filter_map(|peer| peer.retry_at).min()
    }

    pub fn tick(&mut self, now: Now, out: &mut Vec<Order>) {
        let due = |(id, peer): (&ServerId, &Peer)| {
            let due = peer.retry_at.is_some_and(|at| at <= now.mono_us);
            due.then_some(*id)
        };
        let due: Vec<ServerId> = self.peers.iter().filter_map(due).collect();
        for server in due {
            if let Some(peer) = self.peers.get_mut(&server) {
                peer.retry_at = None;
            }
            self.connect(server, now, out);
        }
    }

    /// Dials unless there is a connection, or will be.
    fn connect(&mut self, server: ServerId, now: Now, out: &mut Vec<Order>) {
        let known = self.known.get(&server);
        let Some(peer) = self.peers.get_mut(&server) else {
            return;
        };

        let waits = peer.retry_at.is_some_and(|at| at > now.mono_us);
        if peer.wire.is_some() || peer.dialling || waits {
            return;
        }

        let mut addresses = known.cloned().unwrap_or_default();
        for address in &peer.announced {
            if !addresses.contains(address) && !is_wildcard(&address.host) {
                addresses.push(address.clone());
            }
        }

        if addresses.is_empty() {
            return;
        }

        peer.dialling = true;
        out.push(Order::Dial { server, addresses });
    }

    fn adopt_connection(
        &mut self,
        server: ServerId,
        wire: Wire,
        remote: IpAddr,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let peer = self.peers.entry(server).or_default();
        if let Some(old) = peer.wire.replace(wire) {
            out.push(Order::Close { wire: old });
        }

        let offered = peer.offered.take().filter(|(offered, _)| *offered != wire);
        if let Some((unused, _)) = offered {
            out.push(Order::Close { wire: unused });
        }

        peer.offering_since = None;
        peer.remote = Some(remote);
        peer.since = now.mono_us;
        peer.is_heard = false;
        peer.retry_at = None;
        out.push(Order::Keep { wire, server });
        peer.wanted = false;
        out.push(Order::Reach { server, gone: false });
    }

    fn has_room_for(&self, server: ServerId) -> bool {
        let non_member = |id: &&ServerId| !self.known.contains_key(id);
        self.known.contains_key(&server)
            || self.peers.contains_key(&server)
            || self.peers.keys().filter(non_member).count() < MAX_NON_MEMBERS
    }

    fn reject_own_id(
        &mut self,
        wire: Wire,
        remote: IpAddr,
        initial: &InitialMessage,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        out.push(Order::Close { wire });
        if is_due(&mut self.own_id_warned_at, now) {
            out.push(Order::Warn(format!(
                "We got a connection request from a server with our own ID: {remote} (it says {}) is server {} too, as is this one at {}. Refused: give each server its own number, in its file myid and in its line server.N",
                format_addresses(&initial.addresses),
                self.me,
                format_addresses(&self.own),
            )));
        }
    }

    /// Warns when one id comes from two hosts at a time.
    fn warn_of_id_clash(
        &mut self,
        server: ServerId,
        remote: IpAddr,
        initial: &InitialMessage,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let Some(peer) = self.peers.get(&server) else {
            return;
        };

        let fresh = peer.wire.is_some() && now.mono_us < peer.since + CLASH_US;
        let elsewhere = peer.remote.filter(|known| *known != remote && fresh);
        let Some(other) = elsewhere else {
            return;
        };

        if self.clashes.len() < MAX_NON_MEMBERS && self.clashes.insert((server, remote)) {
            out.push(Order::Warn(format!(
                "Two hosts say that they are server {server}: {other} ({}) and {remote} ({}). Give each server its own number, in its file myid and in its line server.N",
                format_addresses(&peer.announced),
                format_addresses(&initial.addresses),
            )));
        }
    }
}

impl Peer {
    fn offered_wire(&self) -> Option<Wire> {
        self.offered.map(|(wire, _)| wire)
    }

    /// Holds a connection that the lower id has made.
    fn hold_offered(&mut self, server: ServerId, wire: Wire, remote: IpAddr, out: &mut Vec<Order>) {
        if let Some((old, _)) = self.offered.replace((wire, remote)) {
            out.push(Order::Close { wire: old });
        }
        out.push(Order::Keep { wire, server });
    }

    fn mark_reached(&mut self, server: ServerId, now: Now, out: &mut Vec<Order>) {
        if self.failures > 0 {
            let ms = (now.mono_us - self.failing_since) / 1000;
            out.push(Order::Info(format!("Server {server} is within reach again, after {ms} ms")));
        }
        self.failures = 0;
        self.report_reachable(server, out);
    }

    /// Two servers with one id take each other's connections. The servers at the other ends log why; the two
    /// themselves see nothing but connections that end.
    fn on_connection_ended(
        &mut self,
        server: ServerId,
        me: ServerId,
        now: Now,
        out: &mut Vec<Order>,
    ) {
        let short = now.mono_us < self.since + CLASH_US;
        self.short = if short { self.short + 1 } else { 0 };
        if self.short >= SHORT_LINKS_FOR_WARNING && is_due(&mut self.short_warned_at, now) {
            let reason = if self.is_heard {
                format!(
                    "It may have trouble of its own, or another server may have the number of this one, {me}: no two files myid may hold the same"
                )
            } else {
                "It has sent nothing: it may be down, and a proxy or a tunnel accepts in its place"
                    .to_owned()
            };
            out.push(Order::Warn(format!(
                "Server {server} has closed {} connections in a row within seconds: see its log. {reason}",
                self.short
            )));
        }
    }

    fn report_reachable(&mut self, server: ServerId, out: &mut Vec<Order>) {
        if std::mem::take(&mut self.gone) {
            out.push(Order::Reach { server, gone: false });
        }
    }
}

/// Whether a warning is due (again); then it counts as logged.
fn is_due(last_warning: &mut Option<u64>, now: Now) -> bool {
    let due = last_warning.is_none_or(|at| now.mono_us >= at + LOG_AGAIN_US);
    if due {
        *last_warning = Some(now.mono_us);
    }
    due
}

fn format_addresses(addresses: &[Address]) -> String {
    let all: Vec<_> = addresses.iter().map(Address::to_string).collect();
    if all.is_empty() { "no address".to_owned() } else { all.join("|") }
}
