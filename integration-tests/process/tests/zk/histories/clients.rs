//! The clients of registers and of locks.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use harness::proc::pace_load;
use harness::rng::Rng;
use proto::jute::Jute;
use proto::zk::acl::Acl;
use proto::zk::request::{
    CreateRequest, DeleteRequest, PathRequest, PathWatchRequest, SetDataRequest,
};
use proto::zk::response::{GetDataResponse, StatResponse};
use proto::zk::{ErrorCode, OpCode};

use crate::histories::history::{Event, Op, Outcome};
use crate::histories::session::{Connected, Reply, Request, Session, Stage};

/// Mean pause between two operations of a client.
const PAUSE_MS: usize = 200;
const SESSION_TIMEOUTS_MS: [i32; 5] = [1000, 2000, 4000, 4000, 6000];
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const ANY_VERSION: i32 = -1;

/// The choice of a server, after the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Habit {
    /// knows one server
    Stays,
    /// changes the server after a failure
    FailsOver,
    /// also changes the server without a reason
    Roams,
    /// fails over to a server that the fault spares, so that it soon competes with the victims' clients
    Flees,
}

#[derive(Debug)]
pub(crate) struct Client<'a> {
    stage: &'a Stage<'a>,
    session: Session<'a>,
    server: usize,
    has_started: bool,
    habit: Habit,
    rng: Rng,
    /// latest version of each register that this client has seen
    versions: BTreeMap<String, i32>,
}

impl<'a> Client<'a> {
    pub(crate) fn new(
        stage: &'a Stage<'a>,
        name: String,
        server: usize,
        habit: Habit,
        seed: u64,
    ) -> Self {
        let mut rng = Rng::new(seed);
        Self {
            stage,
            session: Session::new(stage, name, *rng.pick(&SESSION_TIMEOUTS_MS)),
            server,
            has_started: false,
            habit,
            rng,
            versions: BTreeMap::new(),
        }
    }

    /// Pauses, and returns whether the round continues.
    fn next_turn(&mut self) -> bool {
        let pause = self.rng.below(2 * PAUSE_MS);
        pace_load(Duration::from_millis(pause as u64));
        self.stage.is_running()
    }

    /// Connects if that is due, and returns the result.
    fn reconnect(&mut self) -> Option<Connected> {
        let moves = self.habit == Habit::Roams && self.rng.chance(10);
        if self.session.is_connected() && !moves {
            return None;
        }
        if self.has_started && self.habit != Habit::Stays {
            let mut servers: Vec<usize> = (1..=self.stage.servers.len()).collect();
            let victims = self.stage.victims.lock().unwrap();
            if self.habit == Habit::Flees && victims.len() < servers.len() {
                servers.retain(|id| !victims.contains(id));
            }
            self.server = *self.rng.pick(&servers);
        }
        self.has_started = true;
        Some(self.session.connect(self.server))
    }

    fn ensure_connected(&mut self) -> bool {
        self.reconnect();
        self.session.is_connected()
    }

    fn record(&self, key: &str, op: Op, outcome: Outcome, event: Event) {
        self.stage.history.record(Event { key: key.to_owned(), op, outcome, ..event });
    }

    /// Sends a write that may fail with `rejection`.
    fn submit(&mut self, request: &Request, rejection: ErrorCode) -> (Outcome, Event, Vec<u8>) {
        match self.session.write(request) {
            Ok(reply) => (outcome(&reply, rejection), reply.event, reply.body),
            Err(event) => (Outcome::Unknown, *event, Vec::new()),
        }
    }

    /// Returns whether the register exists now.
    pub(crate) fn create_register(&mut self, key: &str) -> bool {
        let request = create(key, PERSISTENT);
        self.ensure_connected()
            && self.submit(&request, ErrorCode::NodeExists).0 != Outcome::Unknown
    }

    /// Reads the registers until the round ends. `write_percent` of the operations are writes.
    pub(crate) fn use_registers(mut self, keys: &[String], write_percent: usize) {
        while self.next_turn() {
            let key = self.rng.pick(keys);
            if self.rng.chance(write_percent) {
                self.write(key);
            } else {
                self.read(key);
            }
        }
    }

    /// Returns whether the read was answered.
    pub(crate) fn read(&mut self, key: &str) -> bool {
        if !self.ensure_connected() {
            return false;
        }
        let path = &format!("/{key}");
        let batch = [(OpCode::Sync, PathRequest { path }.to_vec()), get(key)];
        let replies = self.session.read(&batch, self.habit == Habit::Stays);
        for reply in &replies {
            assert_eq!(reply.code, ErrorCode::Ok, "{key}: {reply:?}");
            let znode = GetDataResponse::from_bytes(&reply.body).unwrap();
            let event = Event {
                value: i64::from_be_bytes(znode.data.unwrap().try_into().unwrap()),
                version: znode.stat.version,
                ..reply.event.clone()
            };
            self.observe(key, &event);
            self.record(key, Op::Read, Outcome::Ok, event);
        }
        !replies.is_empty()
    }

    fn write(&mut self, key: &str) {
        static NEXT_VALUE: AtomicI64 = AtomicI64::new(1);
        if !self.ensure_connected() {
            return;
        }
        let value = NEXT_VALUE.fetch_add(1, Ordering::AcqRel);
        let (op, expected) = if self.rng.chance(50) {
            // A guess above the known version succeeds after writes of other clients.
            let known = self.versions.get(key).copied().unwrap_or(0);
            (Op::Cas, known + self.rng.below(3) as i32)
        } else {
            (Op::Write, ANY_VERSION)
        };
        let path = format!("/{key}");
        let data = value.to_be_bytes();
        let request = SetDataRequest { path: &path, data: Some(&data), version: expected };
        let request = (OpCode::SetData, request.to_vec());
        let (outcome, mut event, body) = self.submit(&request, ErrorCode::BadVersion);
        (event.value, event.expected) = (value, expected);
        if outcome == Outcome::Ok {
            event.version = StatResponse::from_bytes(&body).unwrap().stat.version;
            self.observe(key, &event);
        }
        self.record(key, op, outcome, event);
    }

    /// Asserts that this client's view never goes back, which holds on every server.
    fn observe(&mut self, key: &str, event: &Event) {
        let known = self.versions.insert(key.to_owned(), event.version);
        assert!(known <= Some(event.version), "{key} goes back from version {known:?}: {event:?}");
    }

    /// Competes for a lock until the round ends, and holds it for up to `max_turns` each time.
    pub(crate) fn use_lock(mut self, key: &str, max_turns: usize) {
        while self.next_turn() {
            if !self.ensure_connected() {
                continue;
            }
            let (acquired, event, _) = self.submit(&create(key, EPHEMERAL), ErrorCode::NodeExists);
            self.record(key, Op::Acquire, acquired, event.clone());
            let may_own = match acquired {
                Outcome::Ok => !(self.hold(key, max_turns) && self.release(key)),
                Outcome::Rejected => false,
                Outcome::Unknown => true,
            };
            if may_own {
                // A second delete could remove the znode of the next holder. So the session is left to expire.
                self.session.abandon();
                self.record(key, Op::End, Outcome::Unknown, event);
            }
        }
    }

    /// Records every answer to the holder. Returns whether the session is connected at the end.
    fn hold(&mut self, key: &str, max_turns: usize) -> bool {
        let mut turns = 0;
        while (turns < max_turns || !self.session.is_connected()) && self.next_turn() {
            turns += 1;
            match self.reconnect() {
                Some(Connected::Yes(event)) => self.record(key, Op::Hold, Outcome::Ok, event),
                Some(Connected::Expired) => return false,
                Some(Connected::No) => continue,
                None => {}
            }
            let pings = self.rng.chance(50);
            let probe = if pings { (OpCode::Ping, Vec::new()) } else { get(key) };
            for reply in self.session.read(&[probe], self.habit == Habit::Stays) {
                let mut outcome = outcome(&reply, ErrorCode::NoNode);
                if !pings && outcome == Outcome::Ok {
                    let znode = GetDataResponse::from_bytes(&reply.body).unwrap();
                    if znode.stat.ephemeral_owner != self.session.id() {
                        outcome = Outcome::Rejected;
                    }
                }
                self.record(key, Op::Hold, outcome, reply.event);
            }
        }
        self.session.is_connected()
    }

    /// Returns whether the outcome is known.
    fn release(&mut self, key: &str) -> bool {
        let request = DeleteRequest { path: &format!("/{key}"), version: ANY_VERSION };
        let request = (OpCode::Delete, request.to_vec());
        let (outcome, event, _) = self.submit(&request, ErrorCode::NoNode);
        self.record(key, Op::Release, outcome, event);
        outcome != Outcome::Unknown
    }
}

fn outcome(reply: &Reply, rejection: ErrorCode) -> Outcome {
    if reply.code == rejection {
        return Outcome::Rejected;
    }
    assert_eq!(reply.code, ErrorCode::Ok, "{reply:?}");
    Outcome::Ok
}

fn create(key: &str, flags: i32) -> Request {
    let request = CreateRequest {
        path: &format!("/{key}"),
        data: Some(&[0; 8]),
        acl: vec![Acl::OPEN],
        flags,
    };
    (OpCode::Create, request.to_vec())
}

fn get(key: &str) -> Request {
    let (path, watch) = (&format!("/{key}"), false);
    (OpCode::GetData, PathWatchRequest { path, watch }.to_vec())
}
