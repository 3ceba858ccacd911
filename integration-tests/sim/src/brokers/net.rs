//! Connections: each keeps its order, breaks when an end dies, and holds back what a parted network does not let through. A
//! sender gives up after a while, as the broker's own clients do. What was sent before that arrives all the same.

use std::collections::BTreeSet;

use broker_common::ids::BrokerId;
use bytes::Bytes;

use super::asks::{Answer, Ask};
use super::plan::{MS, SECOND};
use super::world::{Event, World};
use crate::network::Lane;

/// The index of a broker, or one of those below.
pub(super) type Place = usize;
pub(super) const ZOOKEEPER: Place = usize::MAX - 1;
/// The place of all clients.
pub(super) const CLIENTS: Place = usize::MAX;

/// Longest wait for an answer.
const ANSWER_WITHIN: u64 = 3 * SECOND;
/// Longest wait for a machine that is silent.
const CONNECT_WITHIN: u64 = SECOND;

/// The result of an attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectOutcome {
    Connected,
    Refused,
    /// no answer
    Failed,
}

/// Why a broker has a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// the controller's way to this broker
    Channel(BrokerId),
    /// to the leader with this id
    Fetcher(BrokerId),
    /// to the controller, for ISRs
    Isr,
    /// of one of the broker's own tasks
    Wire,
    /// to the controller, by a broker that wants to stop
    Stop,
    /// to a leader or a coordinator, for transactions
    Transactions(i32),
    /// to the coordinator of the share group, for one read or write of a state
    ShareState,
    /// with the number of a session
    ZooKeeper(u64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Party {
    Broker {
        node: usize,
        life: u64,
        purpose: Purpose,
    },
    Client(usize),
    /// of an operator with this ZooKeeper session
    Operator(u64),
}

impl Party {
    fn place(&self) -> Place {
        match self {
            Self::Broker { node, .. } => *node,
            Self::Client(_) | Self::Operator(_) => CLIENTS,
        }
    }
}

#[derive(Debug)]
pub(super) enum Message {
    Ask(u64, Box<Ask>),
    Answer(u64, Box<Answer>),
    /// of ZooKeeper's protocol
    Bytes(Bytes),
    /// the other end has closed it, or died
    Closed,
    /// the network has ended it
    Reset,
}

#[derive(Debug)]
pub(super) struct Conn {
    pub(super) client: Party,
    pub(super) server: Place,
    /// of the server's process; 0 while none runs
    pub(super) life: u64,
    /// to the client, and to the server
    lanes: [Lane; 2],
    asked: BTreeSet<u64>,
    /// the client's end is closed
    pub(super) is_left: bool,
    /// the time of the last request to the coordinator of transactions, or of the connection's start
    pub(super) last_txn_request_at: u64,
}

impl Conn {
    /// Where something arrives.
    pub(super) fn end(&self, to_server: bool) -> Place {
        if to_server { self.server } else { self.client.place() }
    }
}

impl World {
    pub(super) fn places(&self) -> impl Iterator<Item = Place> + use<> {
        (0..self.nodes.len()).chain([ZOOKEEPER])
    }

    fn delay(&mut self) -> u64 {
        let least = self.plan.delay / 4 + 20;
        (least + self.rng.next_u64() % self.plan.delay.max(1)) * self.slowness
    }

    pub(super) fn is_blocked(&self, from: Place, to: Place) -> bool {
        from != to && self.cuts.is_cut(from, to, self.now)
    }

    pub(super) fn block(&mut self, ways: Vec<(Place, Place)>, until: u64) {
        for (from, to) in ways {
            self.cuts.cut(from, to, until);
        }
        self.schedule(until, Event::Unblock);
    }

    /// Delivers held messages, in their order.
    pub(super) fn unblock(&mut self) {
        for ((conn, to_server), message) in self.cuts.release(self.now) {
            // a paused process gets it later
            self.handle(Event::Arrive { conn, to_server, message });
        }
    }

    /// Tries to connect; `dialled` follows.
    pub(super) fn dial(&mut self, client: Party, server: Place) -> u64 {
        self.next_conn += 1;
        let conn = Conn {
            client,
            server,
            life: 0,
            lanes: [Lane::default(); 2],
            asked: BTreeSet::new(),
            is_left: false,
            last_txn_request_at: self.now,
        };
        self.conns.insert(self.next_conn, conn);
        let at = self.now + 2 * self.delay();
        let conn = self.next_conn;
        self.schedule(at, Event::Dial { conn });
        conn
    }

    pub(super) fn try_to_connect(&mut self, conn: u64) {
        let Some(&Conn { client, server, .. }) = self.conns.get(&conn) else {
            return;
        };
        let Some(server) = self.route(client, server) else {
            return self.schedule(self.now, Event::Dialled { conn, tried: ConnectOutcome::Failed });
        };
        let from = client.place();
        let is_dark = self.nodes.get(server).is_some_and(|node| node.is_dark);
        let is_cut = self.is_blocked(from, server) || self.is_blocked(server, from);
        // the system repeats a lost SYN after a second
        if is_dark || is_cut || self.loses_packet(from, server) || self.loses_packet(server, from) {
            let (at, tried) = (self.now + CONNECT_WITHIN, ConnectOutcome::Failed);
            return self.schedule(at, Event::Dialled { conn, tried });
        }
        let life = match self.nodes.get(server) {
            _ if self.is_rejected(from, server) => None,
            Some(node) => node.process.as_ref().map(|process| process.life),
            None => Some(1),
        };
        let tried = match life {
            Some(_) => ConnectOutcome::Connected,
            None => ConnectOutcome::Refused,
        };
        if let Some(known) = self.conns.get_mut(&conn) {
            known.life = life.unwrap_or(0);
            known.server = server;
        }
        self.schedule(self.now, Event::Dialled { conn, tried });
    }

    /// Delivers the result of a dial to the dialling side.
    pub(super) fn dialled(&mut self, conn: u64, tried: ConnectOutcome) {
        let Some(known) = self.conns.get(&conn) else {
            return;
        };
        let (client, server) = (known.client, known.server);
        if known.is_left {
            return;
        }
        if tried != ConnectOutcome::Connected {
            self.conns.remove(&conn);
        } else if server == ZOOKEEPER {
            let done = self.zookeeper.connected(self.now, conn);
            self.zookeeper_did(done);
        }
        match client {
            Party::Broker { node, life, purpose } => {
                if self.process(node, life).is_some() {
                    self.broker_dialled(node, purpose, conn, tried);
                    self.settle(node);
                }
            }
            Party::Client(client) => self.client_dialled(client, tried),
            Party::Operator(session) => self.session_dialled(session, conn, tried),
        }
    }

    pub(super) fn ask(&mut self, conn: u64, ask: Ask) -> u64 {
        self.next_ask += 1;
        let number = self.next_ask;
        if let Some(known) = self.conns.get_mut(&conn) {
            known.asked.insert(number);
        }
        self.send(conn, true, Message::Ask(number, Box::new(ask)));
        let at = self.now + ANSWER_WITHIN;
        self.schedule(at, Event::AskedInVain { conn, number });
        number
    }

    /// Holds back all that a client sends on a connection from now on.
    pub(super) fn stall(&mut self, conn: u64, until: u64) {
        if let Some(known) = self.conns.get_mut(&conn) {
            known.lanes[1].arrival(until);
        }
    }

    pub(super) fn answer(&mut self, conn: u64, number: u64, answer: Answer) {
        self.observe_answer(conn, &answer);
        self.send(conn, false, Message::Answer(number, Box::new(answer)));
    }

    pub(super) fn send(&mut self, conn: u64, to_server: bool, message: Message) {
        let Some((one, other)) = self.conns.get(&conn).map(|c| (c.end(false), c.server)) else {
            return;
        };
        let (from, to) = if to_server { (one, other) } else { (other, one) };
        let queued = self.link_delay(from, to, &message);
        let at = self.now + queued + self.delay() + self.retransmission_delay(one, other);
        let Some(known) = self.conns.get_mut(&conn) else {
            return;
        };
        let at = known.lanes[usize::from(to_server)].arrival(at);
        let event = Event::Arrive { conn, to_server, message };
        self.schedule(at, event);
    }

    pub(super) fn arrive(&mut self, conn: u64, to_server: bool, message: Message) {
        let Some(known) = self.conns.get(&conn) else {
            return;
        };
        let (client, server, life) = (known.client, known.server, known.life);
        let (from, to) = match to_server {
            true => (client.place(), server),
            false => (server, client.place()),
        };
        let lane = (conn, to_server);
        if self.cuts.holds(&lane) || self.is_blocked(from, to) {
            return self.cuts.hold(lane, message);
        }
        if to_server {
            match message {
                Message::Ask(number, ask) if self.process(server, life).is_some() => {
                    self.receive(server, (conn, number), *ask);
                    self.settle(server);
                }
                Message::Bytes(frames) => {
                    let done = self.zookeeper.frames(self.now, conn, frames);
                    self.zookeeper_did(done);
                    // Only now: if the frames do not save a session that is due, its expiry must count the silence before them.
                    let is_heard = self.zookeeper.reads(conn);
                    if let Some(node) = self.nodes.get_mut(from).filter(|_| is_heard) {
                        node.heard_by_zookeeper_at = self.now;
                    }
                }
                Message::Closed => {
                    if server == ZOOKEEPER {
                        let done = self.zookeeper.disconnected(self.now, conn);
                        self.zookeeper_did(done);
                    }
                    self.conns.remove(&conn);
                    self.server_saw_close(server, conn);
                }
                _ => {}
            }
            return;
        }
        if known.is_left {
            return;
        }
        if let Message::Answer(number, _) = &message {
            let asked = self.conns.get_mut(&conn).map(|known| &mut known.asked);
            if asked.is_none_or(|asked| !asked.remove(number)) {
                return;
            }
        }
        if matches!(message, Message::Closed | Message::Reset) {
            self.conns.remove(&conn);
        }
        match client {
            Party::Broker { node, life, purpose } if self.process(node, life).is_some() => {
                match message {
                    Message::Answer(number, answer) => {
                        self.broker_answered(node, purpose, (conn, number), *answer);
                    }
                    Message::Closed => self.broker_disconnected(node, purpose, conn, true),
                    Message::Reset => self.broker_disconnected(node, purpose, conn, false),
                    Message::Bytes(bytes) => {
                        if let Purpose::ZooKeeper(session) = purpose {
                            self.session_bytes(session, conn, &bytes);
                        }
                    }
                    Message::Ask(..) => {}
                }
                self.settle(node);
            }
            Party::Broker { .. } => {}
            Party::Client(client) => match message {
                Message::Answer(_, answer) => self.client_answered(client, *answer),
                _ => self.client_disconnected(client, conn),
            },
            Party::Operator(session) => match message {
                Message::Bytes(bytes) => self.session_bytes(session, conn, &bytes),
                _ => self.session_disconnected(session, conn),
            },
        }
    }

    /// Ends a request whose sender has waited long enough: it gives the connection up.
    pub(super) fn asked_without_success(&mut self, conn: u64, number: u64) {
        let known = self.conns.get(&conn);
        let Some(client) = known.filter(|c| c.asked.contains(&number)).map(|c| c.client) else {
            return;
        };
        self.leave(conn);
        match client {
            Party::Broker { node, life, purpose } => {
                if self.process(node, life).is_some() {
                    self.broker_disconnected(node, purpose, conn, false);
                    self.settle(node);
                }
            }
            Party::Client(client) => self.client_disconnected(client, conn),
            Party::Operator(_) => {}
        }
    }

    /// The client's end closes it.
    pub(super) fn hang_up(&mut self, conn: u64) {
        match self.conns.get(&conn).map(|known| known.server) {
            // a server that can't be reached does not know
            Some(ZOOKEEPER) => self.send(conn, true, Message::Closed),
            Some(_) => self.leave(conn),
            None => {}
        }
    }

    /// The client's end of a connection to a broker is closed. What it has sent is on its way.
    fn leave(&mut self, conn: u64) {
        let Some(known) = self.conns.get_mut(&conn) else {
            return;
        };
        // A commit that comes behind a later one counts. That is so in Java's brokers, too.
        let is_member = matches!(known.client, Party::Client(at) if self.clients[at].is_member());
        if known.life == 0 || is_member {
            self.conns.remove(&conn);
        } else if !known.is_left {
            known.is_left = true;
            known.asked.clear();
            self.send(conn, true, Message::Closed);
        }
    }

    /// A process has ended. `in_silence`: its machine has too, so the peers are not notified.
    pub(super) fn drop_conns(&mut self, node: usize, in_silence: bool) {
        let all: Vec<u64> = self.conns.keys().copied().collect();
        for conn in all {
            let Some(known) = self.conns.get(&conn) else {
                continue;
            };
            let is_own = matches!(known.client, Party::Broker { node: own, .. } if own == node);
            match (is_own, known.server) {
                (true, ZOOKEEPER) if !in_silence => self.send(conn, true, Message::Closed),
                // With the power goes what it has just sent: a leader that takes all others out of the ISR and loses what it
                // has not synced is more than replication survives.
                (true, ZOOKEEPER) => drop(self.conns.remove(&conn)),
                (true, _) if !in_silence => self.leave(conn),
                (true, _) => drop(self.conns.remove(&conn)),
                (false, server) if server == node && !in_silence => {
                    self.send(conn, false, Message::Closed);
                }
                _ => {}
            }
        }
    }

    /// Connections break, though both ends live.
    pub(super) fn reset_where(&mut self, is_meant: impl Fn(&Conn) -> bool) {
        let all: Vec<u64> = self.conns.keys().copied().collect();
        for conn in all {
            let known = self.conns.get(&conn);
            if known.is_some_and(&is_meant) {
                if known.is_some_and(|c| c.server == ZOOKEEPER) {
                    let done = self.zookeeper.disconnected(self.now, conn);
                    self.zookeeper_did(done);
                }
                self.send(conn, false, Message::Reset);
            }
        }
    }

    /// Delivers the results of ZooKeeper's work: answers go out, and what was written is looked at.
    pub(super) fn zookeeper_did(
        &mut self,
        (sent, changes): (Vec<super::zookeeper::Sent>, Vec<super::zookeeper::Change>),
    ) {
        for change in changes {
            self.written(&change);
        }
        for (conn, bytes) in sent {
            let message = bytes.map_or(Message::Closed, Message::Bytes);
            self.send(conn, false, message);
        }
        if let Some(due) = self.zookeeper.next().filter(|due| *due < self.zookeeper_due) {
            self.zookeeper_due = due;
            self.schedule(due.max(self.now + MS), Event::ZooKeeperTick);
        }
    }
}
