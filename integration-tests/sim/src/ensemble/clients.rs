//! Simulated clients: one session each, over whatever server they reach, with requests under way,
//! watches, pings, and a new connection when the old one is gone.

use bytes::{Bytes, BytesMut};
use harness::zk::oracle::Request;
use harness::zk::{frame, plain_connect};
use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::error::ErrorCode;
use proto::zk::op::xid;
use proto::zk::request::{ConnectRequest, CreateMode};
use proto::zk::response::{ConnectResponse, ReplyHeader};
use zk_service::ids::{Epoch, SessionId};

use super::connections::Conn;
use super::copies::KEPT_PREFIX;
use super::history::{self, EXPIRY_IS_REAL, History, Pending, SessionView, WatchKind};
use super::operation::Operation;
use super::plan::MS;
use super::world::{Event, FromClient, FromServer, World};

/// Requests that a client has under way at most.
const WINDOW: usize = 4;

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    Away,
    Connecting,
    Connected,
}

/// The use that a client makes of its session. One with a write under way gets no answers from a server without a quorum, so
/// only the quiet ones see for how long such a server serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Habit {
    /// sends requests of all kinds
    Busy,
    /// creates an ephemeral znode, and then only pings
    Holds,
    /// reads after `sync`
    Reads,
    /// creates znodes that stay as they are
    Keeps,
}

#[derive(Debug)]
pub struct Client {
    pub(super) habit: Habit,
    turn: u64,
    phase: Phase,
    conn: u64,
    /// index of the server that it was connected to last
    server: usize,
    pub(super) view: SessionView,
    password: Vec<u8>,
    next_xid: i32,
    pub(super) pending: Vec<Pending>,
    input: BytesMut,
    last_received: u64,
    last_sent: u64,
    /// sent at once when the connection is open
    pub(super) made: u64,
    pub silent_until: u64,
    /// when its last write was acknowledged
    pub last_write: u64,
    /// since when it is connected, or was last
    pub connected_at: u64,
}

impl Client {
    pub fn new(habit: Habit) -> Self {
        Self {
            habit,
            turn: 0,
            phase: Phase::Away,
            conn: 0,
            server: 0,
            view: SessionView::default(),
            password: vec![0; 16],
            next_xid: 1,
            pending: Vec::new(),
            input: BytesMut::new(),
            last_received: 0,
            last_sent: 0,
            made: 0,
            silent_until: 0,
            last_write: 0,
            connected_at: 0,
        }
    }

    /// 0 when it has none
    pub fn session(&self) -> SessionId {
        self.view.session
    }

    /// Connected, and by this session.
    pub fn is_connected_as(&self, session: SessionId) -> bool {
        self.phase == Phase::Connected && self.view.session == session
    }

    /// The connection on which it has its session.
    pub(super) fn open_conn(&self) -> Option<u64> {
        (self.phase == Phase::Connected).then_some(self.conn)
    }

    /// A connection is gone: whether the requests under way were carried out is unknown.
    fn lose(&mut self) {
        self.phase = Phase::Away;
        self.conn = 0;
        self.pending.clear();
        self.input.clear();
    }
}

impl World {
    pub(super) fn timeout_us(&self) -> u64 {
        self.plan.session_ticks * self.plan.tick_time_ms * MS
    }

    /// A client's turn.
    pub(super) fn act(&mut self, index: usize, turn: u64) {
        if self.clients[index].turn != turn {
            return;
        }
        let timeout = self.timeout_us();
        let client = &self.clients[index];
        match client.phase {
            Phase::Away => self.connect(index),
            Phase::Connecting | Phase::Connected
                if self.now > client.last_received + timeout * 2 / 3 =>
            {
                self.hang_up(index);
            }
            // Java's client divides its timeout among the servers.
            Phase::Connecting
                if client.habit != Habit::Busy
                    && self.now > client.last_received + timeout / self.servers.len() as u64 =>
            {
                self.hang_up(index);
            }
            Phase::Connecting => {}
            Phase::Connected => self.work(index),
        }
        let think = self.plan.think_us / 2 + self.rng.next_u64() % self.plan.think_us;
        let at = self.now + think;
        self.schedule(at, Event::Act { client: index, turn });
    }

    fn connect(&mut self, index: usize) {
        let servers = self.servers.len();
        let client = &mut self.clients[index];
        let server = match client.habit {
            Habit::Holds | Habit::Reads if client.last_sent > 0 => (client.server + 1) % servers,
            _ => self.rng.below(servers),
        };
        client.view.read_only = false;
        if self.copies.is_forked {
            // No server takes a client that has seen a later zxid, so its user starts it again.
            client.view.seen = 0;
        }
        if client.view.cut_off {
            // A session of a server that was cut off is worth nothing elsewhere (Java's clients too
            // ask for a new one).
            client.view = SessionView { seen: client.view.seen, ..SessionView::default() };
            client.password = vec![0; 16];
        }
        let number = self.next_conn;
        self.next_conn += 1;
        let mut conn = Conn::new(index, &self.servers[server]);
        let session = self.clients[index].view.session;
        let mut own = self.facts.proposals.values().filter(|proposal| proposal.session == session);
        conn.has_local_session = self.plan.local_sessions
            && own.all(|proposal| proposal.op != OpCode::CreateSession.code());
        self.conns.insert(number, conn);
        let timeout = (self.timeout_us() / MS) as i32;
        let now = self.now;
        let client = &mut self.clients[index];
        if client.view.session != SessionId::NONE && client.server != server {
            self.coverage.happened("session moved to another server");
        }
        client.phase = Phase::Connecting;
        client.conn = number;
        client.server = server;
        client.last_received = now;
        client.last_sent = now;
        let request = plain_connect(&ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: client.view.seen,
            timeout,
            session_id: client.view.session.0,
            password: Some(&client.password),
            read_only: self.plan.read_only && index.is_multiple_of(2),
        });
        let view = &self.clients[index].view;
        let (session, seen) = (view.session, view.seen);
        self.log(|| {
            let server = server + 1;
            format!(
                "client {index} connects to {server}, session 0x{session:x}, has seen 0x{seen:x}"
            )
        });
        self.send_to_server(number, FromClient::Open);
        self.send_to_server(number, FromClient::Frames(request.into()));
    }

    fn hang_up(&mut self, index: usize) {
        let conn = self.clients[index].conn;
        self.log(|| format!("client {index} hangs up"));
        self.clients[index].lose();
        self.send_to_server(conn, FromClient::Closed);
    }

    /// The network between a client and its server breaks.
    pub(super) fn cut_client(&mut self, index: usize) {
        let conn = self.clients[index].conn;
        if self.conns.contains_key(&conn) {
            self.send_to_server(conn, FromClient::Closed);
            self.send_to_client(conn, FromServer::Closed);
        }
    }

    pub(super) fn reach_client(&mut self, number: u64, what: FromServer) {
        let Some(conn) = self.conns.get(&number) else {
            return;
        };
        let index = conn.client;
        let current = self.clients[index].conn == number;
        match what {
            FromServer::Closed => {
                self.conns.remove(&number);
                if current {
                    self.log(|| format!("client {index} is disconnected"));
                    self.clients[index].lose();
                }
            }
            FromServer::Bytes { bytes, sent_at } if current => {
                self.fingerprint.bytes(&bytes);
                self.clients[index].last_received = self.now;
                self.clients[index].input.extend_from_slice(&bytes);
                while let Some(frame) = self.clients[index].next_frame() {
                    self.frame(index, &frame, sent_at);
                }
            }
            FromServer::Bytes { .. } => {}
        }
    }

    fn frame(&mut self, index: usize, frame: &Bytes, sent_at: u64) {
        if self.clients[index].phase == Phase::Connecting {
            return self.connected(index, frame, sent_at);
        }
        if history::confirms_session(frame) {
            self.look_at_answer(index, sent_at);
        }
        let client = &mut self.clients[index];
        let head = frame.first_chunk::<4>().copied().unwrap_or_default();
        match i32::from_be_bytes(head) {
            xid::PING => {
                let judged = History::ping(&self.facts, &client.view, frame);
                self.judge(judged);
            }
            xid::SET_WATCHES => {
                let judged = History::watched_again(&self.facts, &mut client.view, frame);
                self.judge(judged);
            }
            xid::NOTIFICATION => {
                let judged = self.history.event(&self.facts, &mut client.view, frame);
                self.judge([judged]);
            }
            _ if client.pending.is_empty() => {
                self.fail(super::history::SESSION_ORDER, "a reply to no request".to_owned());
            }
            _ => {
                let pending = client.pending.remove(0);
                let judged = self.history.reply(&mut self.facts, &mut client.view, &pending, frame);
                let writes = pending.operation.is_write();
                if client.view.read_only && writes {
                    self.coverage.happened("write refused by a read-only server");
                } else if writes && judged.iter().all(|(_, result)| result.is_ok()) {
                    client.last_write = self.now;
                }
                self.count_reply(&pending.operation, frame);
                let client = &mut self.clients[index];
                if pending.operation == Operation::Close {
                    client.view = SessionView::default();
                    client.password = vec![0; 16];
                    self.hang_up(index);
                }
                self.judge(judged);
            }
        }
    }

    fn count_reply(&mut self, operation: &Operation, frame: &Bytes) {
        let err = ReplyHeader::read(&mut Reader::new(frame)).map_or(0, |header| header.err);
        match operation {
            Operation::Reconfig { members, .. } if err == 0 && members.is_some() => {
                self.coverage.happened("all members given anew");
            }
            Operation::Reconfig { .. } if err != 0 => {
                self.coverage.happened("reconfiguration refused");
            }
            Operation::Create { path, .. } if err == 0 && path.starts_with(KEPT_PREFIX) => {
                self.copies.acknowledged.insert(path.clone());
            }
            Operation::Check { .. } => self.coverage.happened("check outside a multi"),
            Operation::Unwatch { .. } if err == 0 => self.coverage.happened("watch given up"),
            _ if err == ErrorCode::BadVersion as i32 => {
                self.coverage.happened("write of another version refused");
            }
            _ if err == ErrorCode::QuotaExceeded as i32 => {
                self.coverage.happened("write over its quota");
            }
            Operation::Create { mode: CreateMode::Ephemeral, .. }
                if self.plan.local_sessions && err == 0 =>
            {
                self.coverage.happened("local session upgraded");
            }
            _ => {}
        }
    }

    fn connected(&mut self, index: usize, frame: &Bytes, sent_at: u64) {
        let Ok(response) = ConnectResponse::from_bytes(frame) else {
            return self.fail(EXPIRY_IS_REAL, "a connect response that can't be read".to_owned());
        };
        if response.timeout == 0 {
            self.look_at_loss(index);
            let client = &mut self.clients[index];
            let session = client.view.session;
            client.view = SessionView::default();
            client.password = vec![0; 16];
            let conn = self.conns.get(&client.conn);
            // As with Apache's, a local session cannot move while its upgrade is on its way to the leader.
            if conn.is_some_and(|conn| conn.has_local_session) {
                return;
            }
            let epoch = conn.map_or(Epoch(i64::MAX), |conn| conn.epoch);
            return self.judge([history::expired(&self.facts, session, epoch)]);
        }
        let timeout = self.timeout_us();
        let client = &mut self.clients[index];
        let session = SessionId(response.session_id);
        let known = client.view.session == session;
        client.phase = Phase::Connected;
        client.connected_at = self.now;
        client.password = response.password.unwrap_or_default().to_vec();
        if !known {
            client.view = SessionView {
                session,
                seen: client.view.seen,
                cut_off: response.read_only,
                ..SessionView::default()
            };
        }
        client.view.read_only = response.read_only;
        client.view.last_event = 0;
        // Apache's replaced leader accepts a session too, and its successor does not learn of that.
        let latest = self.facts.leaders.keys().next_back().copied();
        let is_replaced =
            self.conns.get(&client.conn).is_some_and(|conn| Some(conn.epoch) < latest);
        if !response.read_only && (self.plan.has_single_faults || !is_replaced) {
            client.view.deadline.confirm(client.last_sent, timeout);
        }
        if response.read_only {
            // What it shows may never have been: nothing to compare later states with.
            client.view.watches.clear();
            self.coverage.happened("read-only client served");
        } else if !known && !self.facts.model.knows_session(session) {
            self.coverage.happened("local session made");
        }
        // The id of a new session may be that of an old one, after the clock has jumped.
        if known {
            self.look_at_answer(index, sent_at);
        }
        self.watch_again(index);
    }

    /// Sets the watches that have not fired on the new server, or gives them up.
    fn watch_again(&mut self, index: usize) {
        let keep = self.rng.chance(70);
        let client = &mut self.clients[index];
        if !keep {
            client.view.watches.clear();
        }
        if client.view.watches.is_empty() {
            return;
        }
        let mut lists: [Vec<&str>; 3] = Default::default();
        for ((path, kind), armed) in &client.view.watches {
            let list = match (kind, armed.there) {
                (WatchKind::Data, true) => 0,
                (WatchKind::Data, false) => 1,
                (WatchKind::Child, _) => 2,
            };
            lists[list].push(path);
        }
        let request = Request::set_watches(client.view.seen, lists);
        let both = |path: &&String| {
            let key = |kind| ((*path).clone(), kind);
            let watches = &client.view.watches;
            watches.contains_key(&key(WatchKind::Data))
                && watches.contains_key(&key(WatchKind::Child))
        };
        let paths = client.view.watches.keys().map(|(path, _)| path);
        client.view.twice = paths.filter(both).cloned().collect();
        for armed in client.view.watches.values_mut() {
            armed.again = true;
            armed.since = client.view.seen;
        }
        let conn = client.conn;
        let bytes = frame(xid::SET_WATCHES, request.op, &request.body);
        self.send_to_server(conn, FromClient::Frames(bytes.into()));
    }

    /// Something to do while connected.
    fn work(&mut self, index: usize) {
        let quiet = self.now > self.plan.quiet_at;
        let due = self.timeout_us() / 4;
        let operations = match quiet || self.clients[index].pending.len() >= WINDOW {
            true => Vec::new(),
            false => self.operations(index),
        };
        let client = &mut self.clients[index];
        let conn = client.conn;
        if operations.is_empty() {
            if self.now > client.last_sent + due {
                client.last_sent = self.now;
                let ping = frame(xid::PING, OpCode::Ping.code(), &[]);
                self.send_to_server(conn, FromClient::Frames(ping.into()));
            }
            return;
        }
        let mut bytes = Vec::new();
        for operation in operations {
            let closes = operation == Operation::Close;
            bytes.extend(self.request(index, operation));
            // Sometimes a request follows the close, which no server may carry out.
            if closes && self.rng.chance(50) {
                break;
            }
        }
        self.send_to_server(conn, FromClient::Frames(bytes.into()));
    }

    /// Notes what a client asks for; the frame of it.
    fn request(&mut self, index: usize, operation: Operation) -> Vec<u8> {
        let floor = self.facts.acknowledged;
        let client = &mut self.clients[index];
        let xid = client.next_xid;
        client.next_xid += 1;
        client.last_sent = self.now;
        let request = operation.request();
        client.pending.push(Pending { xid, operation, floor });
        frame(xid, request.op, &request.body)
    }

    pub(super) fn can_ask(&self, index: usize) -> bool {
        let client = &self.clients[index];
        let closes = client.pending.iter().any(|p| p.operation == Operation::Close);
        client.phase == Phase::Connected && !client.view.read_only && !closes
    }

    pub(super) fn send_request(&mut self, index: usize, operation: Operation) {
        let bytes = self.request(index, operation);
        let conn = self.clients[index].conn;
        self.send_to_server(conn, FromClient::Frames(bytes.into()));
    }
}

impl Client {
    /// The next whole frame of what has come, without its length.
    fn next_frame(&mut self) -> Option<Bytes> {
        let head = self.input.first_chunk::<4>()?;
        let length = u32::from_be_bytes(*head) as usize;
        if self.input.len() < 4 + length {
            return None;
        }
        let frame = self.input.split_to(4 + length).freeze();
        Some(frame.slice(4..))
    }
}
