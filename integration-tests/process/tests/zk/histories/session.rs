//! A session that reports the call and the return of each request, and never repeats a write.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use harness::zk::{RawConn, Received, frame, plain_connect};
use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::op::xid;
use proto::zk::request::ConnectRequest;
use proto::zk::response::{ConnectResponse, ReplyHeader};
use proto::zk::{ErrorCode, OpCode};

use crate::histories::history::{Event, History};

/// Time limit of a connect, and of one wait for a frame.
const SILENCE: Duration = Duration::from_secs(1);
/// Number of silent waits after which a client gives its server up.
const MAX_SILENCES: usize = 3;
/// Errors that end a connection and leave the outcome of a write unknown.
const INCONCLUSIVE: [ErrorCode; 4] = [
    ErrorCode::ConnectionLoss,
    ErrorCode::OperationTimeout,
    ErrorCode::SessionExpired,
    ErrorCode::SessionMoved,
];

/// The surroundings of all clients of a round.
#[derive(Debug)]
pub(crate) struct Stage<'a> {
    pub(crate) history: &'a History,
    /// client addresses of the servers 1, 2, ...
    pub(crate) servers: Vec<SocketAddr>,
    /// servers that the present fault hits
    pub(crate) victims: Mutex<Vec<usize>>,
    pub(crate) stop: AtomicBool,
}

impl Stage<'_> {
    pub(crate) fn is_running(&self) -> bool {
        !self.stop.load(Ordering::Acquire)
    }
}

pub(crate) type Request = (OpCode, Vec<u8>);

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) code: ErrorCode,
    pub(crate) body: Vec<u8>,
    /// with the session, the server and the times filled in
    pub(crate) event: Event,
}

#[derive(Debug)]
pub(crate) enum Connected {
    /// The server has confirmed the session.
    Yes(Event),
    /// The session is gone. The next connect creates another.
    Expired,
    No,
}

#[derive(Debug)]
pub(crate) struct Session<'a> {
    stage: &'a Stage<'a>,
    client: String,
    timeout_ms: i32,
    server: usize,
    conn: Option<RawConn>,
    id: i64,
    password: Vec<u8>,
    zxid: i64,
    next_xid: i32,
    last_write: u64,
}

impl<'a> Session<'a> {
    pub(crate) fn new(stage: &'a Stage<'a>, client: String, timeout_ms: i32) -> Self {
        Self {
            stage,
            client,
            timeout_ms,
            server: 0,
            conn: None,
            id: 0,
            password: vec![0; 16],
            zxid: 0,
            next_xid: 1,
            last_write: 0,
        }
    }

    pub(crate) fn id(&self) -> i64 {
        self.id
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.conn.is_some()
    }

    /// Returns an event that was called at `call` and returns now.
    pub(crate) fn event(&self, call: u64) -> Event {
        Event {
            client: self.client.clone(),
            session: self.id,
            server: self.server,
            call,
            returned: self.stage.history.now(),
            epoch: self.zxid >> 32,
            session_timeout_ms: self.timeout_ms,
            last_write: self.last_write,
            ..Event::default()
        }
    }

    /// Leaves the session to expire. The next connect creates another.
    pub(crate) fn abandon(&mut self) {
        *self = Self::new(self.stage, self.client.clone(), self.timeout_ms);
    }

    /// Resumes the session on `server`, or creates one.
    pub(crate) fn connect(&mut self, server: usize) -> Connected {
        (self.conn, self.server) = (None, server);
        let Ok(mut conn) = RawConn::open_within(self.stage.servers[server - 1], SILENCE) else {
            return Connected::No;
        };
        let call = self.stage.history.now();
        conn.send(&plain_connect(&ConnectRequest {
            timeout: self.timeout_ms,
            last_zxid_seen: self.zxid,
            session_id: self.id,
            password: Some(&self.password),
            ..ConnectRequest::default()
        }));
        let Some(answer) = next_frame(&mut conn) else {
            return Connected::No;
        };
        let answer = ConnectResponse::from_bytes(&answer).unwrap();
        if answer.timeout <= 0 {
            self.abandon();
            return Connected::Expired;
        }
        if self.id == 0 {
            (self.id, self.last_write) = (answer.session_id, call);
            self.password = answer.password.unwrap().to_vec();
        }
        (self.conn, self.timeout_ms) = (Some(conn), answer.timeout);
        Connected::Yes(self.event(call))
    }

    /// Sends a write once. The error is the event of a write whose outcome is unknown.
    pub(crate) fn write(&mut self, request: &Request) -> Result<Reply, Box<Event>> {
        let call = self.stage.history.now();
        let xid = self.send(request);
        let frame = self.conn.as_mut().and_then(next_frame);
        let reply = self.parse(frame, xid, call);
        let reply = reply.ok_or_else(|| Box::new(self.event(call)))?;
        if reply.code == ErrorCode::Ok {
            self.last_write = call;
        }
        Ok(reply)
    }

    /// Sends reads in one batch, and returns the reply to the last of them.
    ///
    /// A client that `stays` sends the batch again after each silence. So a paused server wakes up to requests that are
    /// younger than its replacement. Only the first and the last of those batches are returned: all of them overlap, and
    /// the checker would try every subset.
    pub(crate) fn read(&mut self, batch: &[Request], stays: bool) -> Vec<Reply> {
        let mut sent = Vec::new();
        let mut silences = 0;
        let mut first = loop {
            if stays || sent.is_empty() {
                let call = self.stage.history.now();
                sent.extend(batch.iter().map(|request| (self.send(request), call)));
            }
            silences += 1;
            let waits = self.stage.is_running() && (stays || silences < MAX_SILENCES);
            match self.conn.as_mut().map(RawConn::receive) {
                Some(Received::Frame(frame)) => break Some(frame),
                Some(Received::Silence) if waits => {}
                _ => {
                    self.conn = None;
                    return Vec::new();
                }
            }
        };
        let mut replies = Vec::new();
        for (n, (xid, call)) in (1..).zip(sent) {
            let frame = first.take();
            let frame = frame.or_else(|| self.conn.as_mut().and_then(next_frame));
            let Some(reply) = self.parse(frame, xid, call) else {
                break;
            };
            if n % batch.len() == 0 {
                replies.truncate(1);
                replies.push(reply);
            } else {
                assert_eq!(reply.code, ErrorCode::Ok, "{reply:?}");
            }
        }
        replies
    }

    fn send(&mut self, (op, body): &Request) -> i32 {
        self.next_xid += 1;
        let xid = match op {
            OpCode::Ping => xid::PING,
            _ => self.next_xid,
        };
        if let Some(conn) = &mut self.conn {
            conn.send(&frame(xid, op.code(), body));
        }
        xid
    }

    /// Drops the connection unless `frame` is a conclusive reply.
    fn parse(&mut self, frame: Option<Vec<u8>>, xid: i32, call: u64) -> Option<Reply> {
        let conn = self.conn.take();
        let frame = frame?;
        let mut reader = Reader::new(&frame);
        let header = ReplyHeader::read(&mut reader).unwrap();
        let code = ErrorCode::from_code(header.err).unwrap();
        if INCONCLUSIVE.contains(&code) {
            return None;
        }
        (self.conn, self.zxid) = (conn, self.zxid.max(header.zxid));
        let event = self.event(call);
        assert_eq!(header.xid, xid, "a reply is out of order: {event:?}");
        let body = reader.rest().to_vec();
        Some(Reply { code, body, event })
    }
}

fn next_frame(conn: &mut RawConn) -> Option<Vec<u8>> {
    let mut waits = (0..MAX_SILENCES).map(|_| conn.receive());
    match waits.find(|received| *received != Received::Silence) {
        Some(Received::Frame(frame)) => Some(frame),
        _ => None,
    }
}
