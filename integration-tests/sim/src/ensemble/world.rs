//! The world of an ensemble: one queue of events, one source of chance, simulated time. Everything
//! that happens is taken from the queue, done, and looked at by the invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat_n;

use bytes::Bytes;
use harness::rng::Rng;
use proto::quorum::Notification;
use zk_service::ids::{ConnId, LinkId, SessionId};
use zk_service::peer::PeerInput;
use zk_service::peer::io::Port;
use zk_service::store::Job;

use super::accidents::Step;
use super::clients::{Client, Habit};
use super::connections::Conn;
use super::copies::Copies;
use super::facts::{Facts, Seen};
use super::faults::Fault;
use super::history::{History, Judgement};
use super::invariants::INVARIANTS;
use super::liveness::ClosedPort;
use super::net::{Link, Message, Way};
use super::operation::Operation;
use super::partitions::PacketLoss;
use super::plan::Plan;
use super::restores::Kept;
use super::server::Server;
use super::triggers::Action;
use crate::coverage::Tally;
use crate::fingerprint::Fingerprint;
use crate::network::{Cuts, Lane};
use crate::queue::Queue;
use crate::{Coverage, Failure, Verdict};

/// Event of the world.
#[derive(Debug)]
pub enum Event {
    Tick {
        server: usize,
        life: u64,
    },
    /// the disk has worked on what it took
    Disk {
        server: usize,
        life: u64,
    },
    Job {
        server: usize,
        life: u64,
        job: Job,
    },
    Input {
        server: usize,
        life: u64,
        input: PeerInput,
    },
    /// something arrives at that end of a link between servers
    Arrive {
        link: u64,
        end: usize,
        message: Message,
    },
    Note {
        from: usize,
        to: usize,
        notification: Notification,
    },
    Dialled {
        server: usize,
        life: u64,
        link: LinkId,
        target: usize,
        port: Port,
    },
    ToServer {
        conn: u64,
        what: FromClient,
    },
    ToClient {
        conn: u64,
        what: FromServer,
    },
    /// the server reads from a connection again
    Read {
        conn: u64,
    },
    Act {
        client: usize,
        turn: u64,
    },
    Fault(Fault),
    Accident(Step),
    /// what a trigger does to that server
    Strike {
        server: usize,
        action: Action,
    },
    Start {
        server: usize,
    },
    Resume {
        server: usize,
    },
    DiskRoom {
        server: usize,
    },
    DiskFast {
        server: usize,
    },
    /// a server has tried to bind its port for long enough
    NotBound {
        server: usize,
        life: u64,
    },
    PortFree {
        server: usize,
    },
    /// the operator wants this of the ensemble, whose configuration was that of `config`
    Ask {
        operation: Operation,
        config: i64,
        tries: u32,
    },
    /// the machine is not needed any more, unless it is
    Discharge {
        server: usize,
    },
    /// the process ends and starts again
    Restart {
        server: usize,
    },
    /// nothing has acknowledged what that server has sent to `to`
    Unanswered {
        server: usize,
        life: u64,
        to: usize,
    },
    LookAtService,
    NetFast,
    ElectionCalm,
    Unblock,
    Look,
    Heal,
    Healed,
}

#[derive(Debug)]
pub enum FromClient {
    Open,
    Frames(Bytes),
    Closed,
}

#[derive(Debug)]
pub enum FromServer {
    Bytes { bytes: Bytes, sent_at: u64 },
    Closed,
}

pub struct World {
    pub(super) plan: Plan,
    pub(super) rng: Rng,
    /// simulated microseconds
    pub(super) now: u64,
    queue: Queue<Event>,
    pub(super) servers: Vec<Server>,
    pub(super) links: BTreeMap<u64, Link>,
    pub(super) next_link: u64,
    pub(super) cuts: Cuts<Way, Event>,
    /// election messages from one server to another
    pub(super) notes: Vec<Vec<Lane>>,
    /// when the last thing gets from one server to another, by whatever way
    pub(super) last_any: Vec<Vec<u64>>,
    /// the factor by which the network is slower
    pub(super) slowness: u64,
    /// the time in which the links to the learners are narrow
    pub(super) backlog: std::ops::Range<u64>,
    /// percent of election messages that are lost
    pub(super) election_loss: usize,
    pub(super) packet_loss: Option<PacketLoss>,
    pub(super) clients: Vec<Client>,
    pub(super) conns: BTreeMap<u64, Conn>,
    pub(super) next_conn: u64,
    pub(super) facts: Facts,
    pub(super) history: History,
    pub(super) copies: Copies,
    /// the operator's last snapshot
    pub(super) kept: Option<Kept>,
    /// when the operator last asked for other members
    pub(super) asked_at: Option<u64>,
    /// when the present leader was established
    pub(super) led_since: u64,
    /// when a leader last served
    pub(super) led_until: u64,
    pub(super) healing: bool,
    pub(super) closed_port: Option<ClosedPort>,
    /// when a quorum that could talk had a leader last, or there was none
    pub(super) served_at: u64,
    /// sessions without a client, and containers that have lost their children, when all was well again
    pub(super) left_sessions: BTreeSet<SessionId>,
    pub(super) left_containers: BTreeSet<String>,
    /// how often each trigger's point was reached
    pub(super) reached: Vec<u32>,
    pub coverage: Coverage,
    /// invariants that have held, until the run ends
    checked: Tally,
    pub(super) fingerprint: Fingerprint,
    pub(super) failure: Option<Failure>,
    /// print what happens
    pub trace: bool,
}

impl World {
    pub fn new(plan: Plan) -> Self {
        let n = plan.servers();
        let habits = repeat_n(Habit::Busy, plan.clients)
            .chain(repeat_n(Habit::Holds, plan.holders))
            .chain(repeat_n(Habit::Reads, plan.readers))
            .chain(repeat_n(Habit::Keeps, plan.keepers));
        let mut world = Self {
            rng: Rng::new(plan.seed),
            now: 0,
            queue: Queue::default(),
            servers: (0..n).map(|i| Server::new(i, &plan)).collect(),
            links: BTreeMap::new(),
            next_link: 1,
            cuts: Cuts::default(),
            notes: vec![vec![Lane::default(); n]; n],
            last_any: vec![vec![0; n]; n],
            slowness: 1,
            backlog: 0..0,
            election_loss: 0,
            packet_loss: None,
            clients: habits.map(Client::new).collect(),
            conns: BTreeMap::new(),
            next_conn: 1,
            facts: Facts { configs: BTreeMap::from([(0, plan.view())]), ..Facts::default() },
            history: History::default(),
            copies: Copies::default(),
            kept: None,
            asked_at: None,
            led_since: 0,
            led_until: 0,
            healing: false,
            closed_port: None,
            served_at: 0,
            left_sessions: BTreeSet::new(),
            left_containers: BTreeSet::new(),
            reached: vec![0; plan.triggers.len()],
            coverage: Coverage::default(),
            checked: Tally::default(),
            fingerprint: Fingerprint::default(),
            failure: None,
            trace: false,
            plan,
        };
        for server in 0..n {
            let at = world.rng.next_u64() % 50_000;
            world.schedule(at, Event::Start { server });
        }
        for client in 0..world.clients.len() {
            world.schedule(100_000, Event::Act { client, turn: 0 });
        }
        for planned in world.plan.faults.clone() {
            world.schedule(planned.at, Event::Fault(planned.fault));
        }
        world.schedule_accidents();
        world.schedule(world.plan.heal_at, Event::Heal);
        world.schedule(super::plan::SECOND, Event::Look);
        if world.plan.liveness {
            world.schedule(super::plan::MS, Event::LookAtService);
        }
        world
    }

    /// To the end, or to the first error.
    pub fn run(&mut self) -> Result<(), Failure> {
        while self.step() {}
        if self.failure.is_none() {
            self.settled();
        }
        for server in &self.servers {
            for (deed, count) in server.disk.deeds() {
                *self.coverage.deeds.entry(deed).or_default() += count;
            }
            for (path, bytes) in server.disk.contents() {
                self.fingerprint.bytes(path.as_os_str().as_encoded_bytes());
                self.fingerprint.bytes(&bytes);
            }
        }
        self.checked.add_to(&mut self.coverage.checks);
        self.coverage.judged.extend(self.history.judged());
        self.coverage.simulated_us += self.now;
        self.coverage.runs += 1;
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// One event; false at the end.
    pub fn step(&mut self) -> bool {
        if self.failure.is_some() {
            return false;
        }
        let Some((at, event)) = self.queue.next_until(self.plan.end_at) else {
            return false;
        };
        self.now = self.now.max(at);
        self.fingerprint.number(self.now);
        self.handle(event);
        true
    }

    /// A number that two runs have in common only when the same happened in them.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    pub(super) fn schedule(&mut self, at: u64, event: Event) {
        self.queue.schedule(at.max(self.now), event);
    }

    pub(super) fn handle(&mut self, event: Event) {
        let Some(event) = self.defer(event) else {
            return;
        };
        match event {
            Event::Tick { server, life } => self.tick(server, life),
            Event::Disk { server, life } => self.disk(server, life),
            Event::Job { server, life, job } => self.job(server, life, job),
            Event::Input { server, life, input } => self.input(server, life, input),
            Event::Arrive { link, end, message } => self.arrive(link, end, message),
            Event::Note { from, to, notification } => self.note(from, to, notification),
            Event::Dialled { server, life, link, target, port } => {
                self.dialled(server, life, link, (target, port))
            }
            Event::ToServer { conn, what } => self.reach_server(conn, what),
            Event::ToClient { conn, what } => self.reach_client(conn, what),
            Event::Read { conn } => self.read_unread(conn),
            Event::Act { client, turn } => self.act(client, turn),
            Event::Fault(fault) => {
                if !self.healing {
                    self.log(|| format!("fault {fault:?}"));
                    self.inject(fault);
                }
            }
            Event::Accident(step) => self.take_accident_step(step),
            Event::Strike { server, action } => self.strike(server, action),
            Event::Start { server } => self.start(server),
            Event::Resume { server } => self.resume(server),
            Event::DiskRoom { server } => self.free_disk(server),
            Event::DiskFast { server } => self.servers[server].disk_us = 0,
            Event::NotBound { server, life } => self.not_bound(server, life),
            Event::PortFree { server } => self.port_free(server),
            Event::Ask { operation, config, tries } => self.ask(operation, config, tries),
            Event::Discharge { server } => self.discharge(server),
            Event::Restart { server } => {
                self.kill(server);
                self.start(server);
            }
            Event::Unanswered { server, life, to } => self.unanswered(server, life, to),
            Event::LookAtService => self.look_at_service(),
            Event::NetFast => self.slowness = 1,
            Event::ElectionCalm => self.election_loss = 0,
            Event::Unblock => self.release(),
            Event::Look => self.look(),
            Event::Heal => self.heal(),
            Event::Healed => self.healed(),
        }
    }

    /// Defers an event for a paused server until it continues; held messages of the network come
    /// first.
    fn defer(&mut self, event: Event) -> Option<Event> {
        if let Some(way) = Way::of(&event).filter(|way| self.cuts.holds(way)) {
            self.hold(way, event);
            return None;
        }
        let server = match &event {
            Event::Tick { server, .. }
            | Event::Disk { server, .. }
            | Event::Job { server, .. }
            | Event::Input { server, .. } => *server,
            Event::Note { to, .. } => *to,
            Event::Dialled { target, .. } => *target,
            Event::Arrive { link, end, .. } => self.links.get(link)?.ends[*end].server,
            Event::ToServer { conn, .. } | Event::Read { conn } => self.conns.get(conn)?.server,
            _ => return Some(event),
        };
        let server = &mut self.servers[server];
        if self.now >= server.paused_until && server.deferred.is_empty() {
            return Some(event);
        }
        server.deferred.push(event);
        None
    }

    fn resume(&mut self, server: usize) {
        if self.now < self.servers[server].paused_until {
            return;
        }
        for event in std::mem::take(&mut self.servers[server].deferred) {
            self.handle(event);
        }
    }

    /// Checks every invariant on this.
    pub(super) fn see(&mut self, seen: Seen) {
        for &(name, check) in INVARIANTS {
            if !self.applies(name) {
                continue;
            }
            match check(&self.facts, &seen) {
                Verdict::Silent => {}
                Verdict::Holds => self.checked.count(name),
                Verdict::Broken(what) => self.fail(name, what),
            }
        }
    }

    pub(super) fn judge(&mut self, judged: impl IntoIterator<Item = Judgement>) {
        for (name, result) in judged {
            match result {
                _ if !self.applies(name) => {}
                Ok(()) => self.checked.count(name),
                Err(what) => self.fail(name, what),
            }
        }
    }

    pub(super) fn fail(&mut self, property: &'static str, what: String) {
        self.note_broken(property);
        if !self.applies(property) {
            return;
        }
        self.log(|| format!("FAILED {property}: {what}"));
        let (seed, at_us) = (self.plan.seed, self.now);
        self.failure.get_or_insert(Failure { seed, at_us, property, what });
    }

    #[allow(clippy::print_stdout, reason = "the trace of one run, when it is asked for")]
    pub(super) fn log(&self, text: impl FnOnce() -> String) {
        if self.trace {
            println!("{:>12} {}", self.now, text());
        }
    }

    /// The server that leads and serves, the one of the highest epoch if several think so.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |server: &&Server| server.leads();
        let leader = self.servers.iter().filter(leads).max_by_key(|s| s.epoch());
        leader.map(|server| server.index)
    }

    /// The connection of a client that a server knows by this number.
    pub(super) fn conn_of(&self, server: usize, id: ConnId) -> Option<u64> {
        self.servers[server].live.as_ref()?.conns.get(&id).copied()
    }
}
