//! The session machine (Java: `ClientCnxn.SendThread`). Its driver carries out what [`Session::poll_event`]
//! and [`Session::poll_transmit`] give, reports what happens to the socket, and calls
//! [`Session::handle_timeout`] when [`Session::poll_timeout`] is due. Time is milliseconds of any clock that
//! never goes back.
//!
//! It never opens a socket, resolves a name or reads a clock.

use std::collections::VecDeque;

use bytes::{Buf, Bytes, BytesMut};

use crate::buf::Reader;
use crate::jute::Jute;
use crate::zk::op::xid;
use crate::zk::request::{AuthPacket, ConnectRequest};
use crate::zk::response::ReplyHeader;
use crate::zk::watch::{EventType, WatcherEvent};
use crate::zk::{ErrorCode, OpCode};

use super::Server;
use super::call::Request;
use super::login::{Exchange, Random};
use super::queue::{Queue, Then};
use super::types::{Config, Credentials, Event, SessionState, States, WatchedEvent};
use super::watches::{Registration, Watches};

/// Between attempts, when every server has been tried.
const MAX_BACKOFF_MS: u64 = 1000;
/// The first wait before the next server.
const MIN_BACKOFF_MS: u64 = 50;
/// Time for which an unanswered dial delays the next server. The time doubles in each round, to allow for slow machines.
const MIN_DIAL_MS: u64 = 1000;
/// A connection that sends nothing gets a ping at least this often.
const MAX_PING_INTERVAL_MS: u64 = 10_000;
/// Minimum interval at which a read-only session looks for a read-write server: doubles up to the
/// maximum.
const MIN_PROBE_MS: u64 = 100;
const MAX_PROBE_MS: u64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// no connection until this time
    Waiting {
        until: u64,
    },
    Dialing {
        /// `None` while the server's name is looked up
        since: Option<u64>,
    },
    /// connected, the session is asked for
    Handshake {
        since: u64,
    },
    /// the session stands, and the client logs in
    LoggingIn {
        since: u64,
        read_only: bool,
    },
    Established,
    /// closed, expired or refused
    Dead,
}

#[derive(Debug)]
pub struct Session {
    config: Config,
    states: States,
    phase: Phase,
    /// the state that watchers were notified of last
    notified: SessionState,
    credentials: Credentials,
    /// negotiated, or asked for
    timeout_ms: u64,
    last_zxid: i64,
    seen_read_write: bool,
    closing: bool,
    next_server: usize,
    /// number of servers tried without success since the last session
    failures: u32,
    /// a read-write server that a probe found
    found: Option<usize>,
    probe: Option<usize>,
    next_probe: u64,
    probe_interval: u64,
    last_received: u64,
    last_sent: u64,
    random: Random,
    auth: Vec<(String, Option<Vec<u8>>)>,
    /// the login of this connection
    exchange: Option<Box<dyn Exchange>>,
    login_failure: Option<String>,
    watches: Watches,
    queue: Queue,
    events: VecDeque<Event>,
}

impl Session {
    /// A session that dials at once. `config.servers` has at least one.
    pub fn new(config: Config, now: u64) -> Self {
        let credentials =
            config.session.clone().unwrap_or_else(|| Credentials { id: 0, password: vec![0; 16] });
        Self {
            states: States::Connecting,
            phase: Phase::Waiting { until: now },
            notified: SessionState::Disconnected,
            timeout_ms: config.timeout_ms.max(1) as u64,
            last_zxid: 0,
            seen_read_write: config.session.is_some(),
            credentials,
            closing: false,
            next_server: 0,
            failures: 0,
            found: None,
            probe: None,
            next_probe: 0,
            probe_interval: MIN_PROBE_MS,
            last_received: now,
            last_sent: now,
            random: Random(config.seed | 1),
            auth: Vec::new(),
            exchange: None,
            login_failure: None,
            watches: Watches::default(),
            queue: Queue::default(),
            events: VecDeque::new(),
            config,
        }
    }

    pub fn states(&self) -> States {
        self.states
    }

    pub fn servers(&self) -> &[Server] {
        &self.config.servers
    }

    /// Id 0 until a server gave one.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// The timeout that counts, in milliseconds.
    pub fn timeout_ms(&self) -> u64 {
        self.timeout_ms
    }

    /// Whether another request should be submitted now; there is no refusal, the driver waits.
    pub fn has_room(&self) -> bool {
        self.queue.len() < self.config.max_outstanding
    }

    /// Whether nothing will happen any more.
    pub fn is_dead(&self) -> bool {
        self.phase == Phase::Dead
    }

    // ---- what the user asks for ----------------------------------------------------------------

    /// Sends a request; its answer comes as [`Event::Reply`] with this `id`, whatever happens.
    pub fn submit(&mut self, now: u64, id: u64, mut request: Request) {
        if let Some(code) = self.rejection_code() {
            let then = Then::reply_to(id, &mut request);
            self.fail_request(then, code);
            return;
        }

        let then = Then::reply_to(id, &mut request);
        if self.phase == Phase::Established {
            self.last_sent = now;
            self.queue.send(request.op, &request.body, then);
        } else {
            self.queue.wait(request.op, request.body, then);
        }
    }

    /// Authenticates this and every later connection.
    pub fn add_auth(&mut self, now: u64, scheme: &str, auth: Option<&[u8]>) {
        if !self.states.is_alive() {
            return;
        }
        self.auth.push((scheme.to_owned(), auth.map(<[u8]>::to_vec)));
        if self.phase == Phase::Established {
            self.last_sent = now;
            self.send_auth(self.auth.len() - 1);
        }
    }

    /// Ends the session at the server, after the requests before. [`SessionState::Closed`] follows when that
    /// is done, or when no server could be reached.
    pub fn close(&mut self, now: u64) {
        if self.closing || self.phase == Phase::Dead {
            return;
        }

        self.closing = true;
        match self.phase {
            Phase::Established => {
                self.last_sent = now;
                self.queue.send(OpCode::CloseSession, &[], Then::Closed);
            }
            Phase::Dialing { .. } | Phase::Handshake { .. } | Phase::LoggingIn { .. } => {
                // A look-up has no end that the session knows.
                self.on_lookup_done(now);
                self.queue.wait(OpCode::CloseSession, Vec::new(), Then::Closed);
            }
            Phase::Waiting { .. } | Phase::Dead => {
                self.finish(States::Closed, SessionState::Closed)
            }
        }
    }

    // ---- what happens to the socket ------------------------------------------------------------

    /// The driver looks up the name of the server that [`Event::Dial`] has named. That does not count in the time
    /// for the connection, which begins with [`Self::on_lookup_done`].
    pub fn on_lookup_started(&mut self) {
        if let Phase::Dialing { since } = &mut self.phase {
            *since = None;
        }
    }

    pub fn on_lookup_done(&mut self, now: u64) {
        if let Phase::Dialing { since } = &mut self.phase {
            since.get_or_insert(now);
        }
    }

    /// The connection that [`Event::Dial`] asked for stands.
    pub fn on_connected(&mut self, now: u64) {
        let login = self.config.login.as_ref();
        let exchange = login.map(|login| login.begin(&mut self.random));
        self.on_connected_with(now, exchange);
    }

    /// Like [`Self::on_connected`], with a login that the driver has begun.
    pub fn on_connected_with(&mut self, now: u64, exchange: Option<Box<dyn Exchange>>) {
        if !matches!(self.phase, Phase::Dialing { .. }) {
            return;
        }

        self.exchange = exchange;
        self.phase = Phase::Handshake { since: now };
        self.last_received = now;
        self.last_sent = now;

        let session_id = if self.seen_read_write { self.credentials.id } else { 0 };
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout: self.config.timeout_ms,
            session_id,
            password: Some(&self.credentials.password),
            read_only: self.config.read_only,
        };
        let body = request.to_vec();
        self.queue.send_bare(&body);
    }

    /// The connection, or the attempt at one, is gone.
    pub fn on_disconnected(&mut self, now: u64) {
        if !matches!(self.phase, Phase::Waiting { .. } | Phase::Dead) {
            self.on_connection_lost(now, false);
        }
    }

    /// Bytes came; whole frames are taken from `input`, replies share its memory.
    pub fn handle_bytes(&mut self, now: u64, input: &mut BytesMut) {
        while matches!(
            self.phase,
            Phase::Handshake { .. } | Phase::LoggingIn { .. } | Phase::Established
        ) {
            let Some(length) = input.first_chunk::<4>() else {
                return;
            };

            let length = match usize::try_from(i32::from_be_bytes(*length)) {
                Ok(length) if length <= self.config.max_frame => length,
                _ => return self.on_connection_lost(now, true),
            };
            if input.len() < 4 + length {
                return;
            }

            input.advance(4);
            let frame = input.split_to(length).freeze();
            self.last_received = now;
            let read = match self.phase {
                Phase::Handshake { .. } => self.on_connect_reply(now, &frame),
                _ => self.on_reply(now, &frame),
            };
            if read.is_err() {
                return self.on_connection_lost(now, true);
            }
        }
    }

    /// Applies the result of a probe.
    pub fn on_probe_result(&mut self, now: u64, read_write: bool) {
        let Some(index) = self.probe.take() else {
            return;
        };
        if read_write && self.states == States::ConnectedReadOnly {
            self.found = Some(index);
            self.probe_interval = MIN_PROBE_MS;
            self.on_connection_lost(now, true);
        }
    }

    // ---- time ----------------------------------------------------------------------------------

    /// When [`Self::handle_timeout`] has something to do.
    pub fn poll_timeout(&self) -> Option<u64> {
        let own = match self.phase {
            Phase::Dead => return None,
            Phase::Waiting { until } => until,
            Phase::Dialing { since: None } => return self.expiry_deadline(),
            Phase::Dialing { since: Some(since) } => since + self.dial_timeout(),
            Phase::Handshake { since } | Phase::LoggingIn { since, .. } => {
                since + self.connect_timeout()
            }
            Phase::Established => {
                let probe = if self.states == States::ConnectedReadOnly {
                    self.next_probe
                } else {
                    u64::MAX
                };
                (self.last_received + self.read_timeout()).min(self.next_ping()).min(probe)
            }
        };
        Some(self.expiry_deadline().map_or(own, |expiry| own.min(expiry)))
    }

    pub fn handle_timeout(&mut self, now: u64) {
        if self.phase != Phase::Dead && self.expiry_deadline().is_some_and(|expiry| now >= expiry) {
            return self.finish(States::Closed, SessionState::Expired);
        }

        match self.phase {
            Phase::Waiting { until } if now >= until => self.dial(now),
            Phase::Dialing { since: Some(since) } if now >= since + self.dial_timeout() => {
                self.on_connection_lost(now, true);
            }
            Phase::Handshake { since } | Phase::LoggingIn { since, .. }
                if now >= since + self.connect_timeout() =>
            {
                self.on_connection_lost(now, true);
            }
            Phase::Established if now >= self.last_received + self.read_timeout() => {
                self.on_connection_lost(now, true);
            }
            Phase::Established => {
                if now >= self.next_ping() {
                    self.last_sent = now;
                    self.queue.send_special(xid::PING, OpCode::Ping, &[]);
                }
                self.probe_if_due(now);
            }
            _ => {}
        }
    }

    /// Every server gets its share of the timeout.
    fn connect_timeout(&self) -> u64 {
        (self.timeout_ms / self.config.servers.len().max(1) as u64).max(1)
    }

    fn dial_timeout(&self) -> u64 {
        let share = self.connect_timeout();
        match self.config.servers.len() {
            0 | 1 => share,
            _ => share.min(MIN_DIAL_MS << self.failed_rounds().min(8)),
        }
    }

    /// Number of failed attempts with every server.
    fn failed_rounds(&self) -> u32 {
        self.failures / self.config.servers.len().max(1) as u32
    }

    fn read_timeout(&self) -> u64 {
        (self.timeout_ms * 2 / 3).max(1)
    }

    /// At a third of the timeout, and a second before it where there is room for that: a ping that
    /// is lost or slow leaves time for another one.
    fn next_ping(&self) -> u64 {
        let third = self.read_timeout() / 2;
        let early = if third > 2000 { third - 1000 } else { third };
        self.last_sent + early.clamp(1, MAX_PING_INTERVAL_MS)
    }

    fn expiry_deadline(&self) -> Option<u64> {
        (self.config.expire_when_silent && self.credentials.id != 0)
            .then(|| self.last_received + self.timeout_ms * 4 / 3)
    }

    fn probe_if_due(&mut self, now: u64) {
        if self.states != States::ConnectedReadOnly || now < self.next_probe {
            return;
        }
        let index = self.next_server_index();
        self.probe = Some(index);
        self.events.push_back(Event::Probe(self.config.servers[index].clone()));
        self.probe_interval = (2 * self.probe_interval).min(MAX_PROBE_MS);
        self.next_probe = now + self.probe_interval;
    }

    // ---- what comes out ------------------------------------------------------------------------

    /// Bytes for the socket.
    pub fn poll_transmit(&mut self) -> Option<Vec<u8>> {
        self.queue.take_output()
    }

    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    // ---- inside --------------------------------------------------------------------------------

    fn rejection_code(&self) -> Option<ErrorCode> {
        match self.states {
            States::AuthFailed => Some(ErrorCode::AuthFailed),
            States::Closed => Some(ErrorCode::SessionExpired),
            _ => self.closing.then_some(ErrorCode::ConnectionLoss),
        }
    }

    fn next_server_index(&mut self) -> usize {
        let index = self.next_server % self.config.servers.len();
        self.next_server = index + 1;
        index
    }

    fn dial(&mut self, now: u64) {
        let index = match self.found.take() {
            Some(index) => index,
            None => self.next_server_index(),
        };
        self.phase = Phase::Dialing { since: Some(now) };
        self.events.push_back(Event::Dial(self.config.servers[index].clone()));
    }

    /// Spreads the clients of a server that died.
    fn jitter(&mut self, below: u64) -> u64 {
        self.random.next() % below.max(1)
    }

    fn notify_state(&mut self, state: SessionState) {
        if self.notified != state {
            self.notified = state;
            self.events.push_back(Event::State(state));
        }
    }

    /// The connection is of no use any more: fails what was asked through it, tries the next.
    fn on_connection_lost(&mut self, now: u64, hang_up: bool) {
        if hang_up {
            self.events.push_back(Event::HangUp);
        }

        if self.closing {
            return self.finish(States::Closed, SessionState::Closed);
        }

        self.states = States::Connecting;
        self.probe = None;
        let was_tried = matches!(
            self.phase,
            Phase::Dialing { .. } | Phase::Handshake { .. } | Phase::LoggingIn { .. }
        );

        let is_last = (self.failures + 1) as usize >= self.config.servers.len();
        if was_tried && !is_last {
            // nothing was asked through it, and the next server may answer
            self.queue.forget_login();
        } else {
            for then in self.queue.take_all() {
                self.fail_request(then, ErrorCode::ConnectionLoss);
            }
        }

        self.notify_state(SessionState::Disconnected);
        let most = (MIN_BACKOFF_MS << self.failed_rounds().min(8)).min(MAX_BACKOFF_MS);
        let wait = if self.found.is_some() { 0 } else { most / 2 + self.jitter(most / 2) };
        self.failures = self.failures.saturating_add(1);
        self.phase = Phase::Waiting { until: now + wait };
    }

    /// The end of the session, one way or another.
    fn finish(&mut self, states: States, state: SessionState) {
        if !matches!(self.phase, Phase::Waiting { .. }) {
            self.events.push_back(Event::HangUp);
        }

        self.states = states;
        self.phase = Phase::Dead;
        let code = match states {
            States::AuthFailed => ErrorCode::AuthFailed,
            _ => ErrorCode::SessionExpired,
        };
        for then in self.queue.take_all() {
            self.fail_request(then, code);
        }
        self.notify_state(state);
    }

    fn fail_request(&mut self, then: Then, code: ErrorCode) {
        if let Then::Reply { id, registration } = then {
            self.complete_call(id, registration, 0, Err(code));
        }
    }

    fn send_auth(&mut self, index: usize) {
        let (scheme, auth) = &self.auth[index];
        let packet = AuthPacket { auth_type: 0, scheme, auth: auth.as_deref() };
        let body = packet.to_vec();
        self.queue.send_special(xid::AUTH, OpCode::Auth, &body);
    }

    /// `ConnectResponse`; servers before 3.4 end without `readOnly`.
    fn on_connect_reply(&mut self, now: u64, frame: &Bytes) -> Result<(), crate::buf::ReadError> {
        let mut r = Reader::new(frame);
        let _protocol_version = i32::read(&mut r)?;
        let timeout = i32::read(&mut r)?;
        let id = i64::read(&mut r)?;
        let password = Option::<&[u8]>::read(&mut r)?.unwrap_or_default().to_vec();
        let read_only = !r.is_empty() && bool::read(&mut r)?;
        if timeout <= 0 {
            self.finish(States::Closed, SessionState::Expired);
            return Ok(());
        }

        self.timeout_ms = timeout as u64;
        self.credentials = Credentials { id, password };
        self.seen_read_write |= !read_only;
        self.last_sent = now;

        let since = now;
        self.phase = Phase::LoggingIn { since, read_only };
        self.log_in(now, 0, &[]);
        Ok(())
    }

    /// Continues the login with the server's answer. Other requests wait until it has ended.
    fn log_in(&mut self, now: u64, err: i32, token: &[u8]) {
        let Phase::LoggingIn { read_only, .. } = self.phase else {
            return;
        };

        let response = match &mut self.exchange {
            None => Ok(None),
            Some(exchange) if err != 0 => Err(exchange.refusal()),
            Some(exchange) => exchange.respond(token),
        };
        match response {
            Ok(None) => self.establish(now, read_only),
            Ok(Some(response)) => {
                self.last_sent = now;
                let body = Some(&response[..]).to_vec();
                self.queue.send(OpCode::Sasl, &body, Then::Login);
            }
            Err(why) => self.fail_login(&*why),
        }
    }

    /// Ends the session with `AuthFailed`.
    pub fn fail_login(&mut self, why: &dyn std::error::Error) {
        self.login_failure = Some(format!("the login by SASL failed: {why}"));
        self.finish(States::AuthFailed, SessionState::AuthFailed);
    }

    /// Reason for which the login ended the session, once.
    pub fn take_login_failure(&mut self) -> Option<String> {
        self.login_failure.take()
    }

    /// Sends what waited for the session.
    fn establish(&mut self, now: u64, read_only: bool) {
        self.phase = Phase::Established;
        self.failures = 0;
        self.last_sent = now;
        for index in 0..self.auth.len() {
            self.send_auth(index);
        }

        for (op, body) in self.watches.set_watches_requests(self.last_zxid) {
            self.queue.send_set_watches(op, &body);
        }

        self.queue.send_waiting();
        if read_only {
            self.states = States::ConnectedReadOnly;
            self.next_probe = now + self.probe_interval;
            self.notify_state(SessionState::ConnectedReadOnly);
        } else {
            self.states = States::Connected;
            self.notify_state(SessionState::SyncConnected);
        }
    }

    fn on_reply(&mut self, now: u64, frame: &Bytes) -> Result<(), crate::buf::ReadError> {
        let mut r = Reader::new(frame);
        let header = ReplyHeader::read(&mut r)?;
        match header.xid {
            xid::PING => return Ok(()),
            xid::AUTH => {
                if header.err == ErrorCode::AuthFailed.code() {
                    self.finish(States::AuthFailed, SessionState::AuthFailed);
                }
                return Ok(());
            }
            xid::NOTIFICATION => {
                let event = WatcherEvent::read(&mut r)?;
                self.on_notification(&event, header.zxid);
                return Ok(());
            }
            _ => {}
        }

        let Ok(then) = self.queue.pop_answered(header.xid) else {
            return Err(crate::buf::ReadError::Invalid("xid of a reply"));
        };

        if header.zxid > 0 {
            self.last_zxid = header.zxid;
        }

        match then {
            Then::Ignore => {}
            Then::Login => {
                let token = match header.err {
                    0 => Option::<&[u8]>::read(&mut r)?,
                    _ => None,
                };
                self.log_in(now, header.err, token.unwrap_or_default());
            }
            Then::Closed => self.finish(States::Closed, SessionState::Closed),
            Then::Reply { id, registration } => {
                let result = match ErrorCode::from_code(header.err) {
                    Some(ErrorCode::Ok) => Ok(frame.slice(r.position()..)),
                    Some(code) => Err(code),
                    None => Err(ErrorCode::SystemError),
                };
                self.complete_call(id, registration, header.zxid, result);
            }
        }
        Ok(())
    }

    fn on_notification(&mut self, event: &WatcherEvent<'_>, zxid: i64) {
        let Some(kind) = EventType::from_code(event.event_type) else {
            return;
        };
        if self.watches.fire(kind, event.path) {
            self.push_watch(kind, event.path, zxid);
        }
    }

    fn push_watch(&mut self, event: EventType, server_path: &str, zxid: i64) {
        let path = self.config.chroot.to_client(server_path).to_owned();
        let state = if self.states.is_connected() {
            SessionState::SyncConnected
        } else {
            SessionState::Disconnected
        };
        let event = WatchedEvent { event, path, state, zxid };
        self.events.push_back(Event::Watch(event));
    }

    /// Hands an answer over, after what it means for the watches.
    fn complete_call(
        &mut self,
        id: u64,
        registration: Option<Registration>,
        zxid: i64,
        mut result: Result<Bytes, ErrorCode>,
    ) {
        let code = result.as_ref().err().copied().unwrap_or(ErrorCode::Ok);
        match registration {
            None => {}
            Some(Registration::Remove { path, kind, local }) => {
                if !self.watches.contains(&path, kind) {
                    result = Err(ErrorCode::NoWatcher);
                } else if code == ErrorCode::Ok || local {
                    for event in self.watches.remove(&path, kind) {
                        self.push_watch(event, &path, -1);
                    }
                    result = result.or_else(|_| Ok(Bytes::new()));
                }
            }
            Some(registration) => self.watches.register(registration, code),
        }
        self.events.push_back(Event::Reply { id, zxid, result });
    }
}
