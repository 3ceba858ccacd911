//! The world of a cluster: one queue of events, one source of chance, simulated time. Everything that happens is taken from
//! the queue, done, and looked at by the invariants.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker_cluster::controller::ControlRequest;
use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::FlushJob;
use harness::rng::Rng;
use proto_runtime::process::pause;
use tokio::sync::oneshot;

use super::absences::Absence;
use super::accident_plan::Accident;
use super::accidents::{ClusterAccidents, NodeAccidents, Stage};
use super::addresses::Swap;
use super::asks::Asker;
use super::broker::{Node, Process};
use super::clients::Client;
use super::coordinators::Which;
use super::disk::Volume;
use super::facts::{Facts, Seen};
use super::faults::Fault;
use super::hints::WrongHint;
use super::invariants::{INVARIANTS, is_exempt};
use super::model::Model;
use super::net::{Conn, ConnectOutcome, Message};
use super::operator::operator;
use super::packets::Loss;
use super::plan::{MS, Plan, SECOND};
use super::rot::{Rot, RottenSegments};
use super::session::{Input, Output, Shared};
use super::slow::Backlog;
use super::space::Space;
use super::task::Task;
use super::zookeeper::{Link, MORNING_MS, ZooKeeper};
use crate::fingerprint::Fingerprint;
use crate::network::Cuts;
use crate::queue::Queue;
use crate::{Coverage, Failure, Verdict};

/// More events in one microsecond are a loop.
const MAX_EVENTS_AT_ONCE: u64 = 100_000;

/// Event of the world. Those with a life are for that run of a broker alone.
#[derive(Debug)]
pub(super) enum Event {
    Start {
        node: usize,
    },
    Resume {
        node: usize,
    },
    Dial {
        conn: u64,
    },
    Dialled {
        conn: u64,
        tried: ConnectOutcome,
    },
    Arrive {
        conn: u64,
        to_server: bool,
        message: Message,
    },
    AskedInVain {
        conn: u64,
        number: u64,
    },
    ZooKeeperTick,
    /// a client's session has something to do
    Session {
        id: u64,
    },
    PauseOver {
        node: usize,
        life: u64,
        over: oneshot::Sender<()>,
    },
    OperatorsPause {
        over: oneshot::Sender<()>,
    },
    Channel {
        node: usize,
        life: u64,
        id: BrokerId,
    },
    /// a controller's request has waited
    Obey {
        node: usize,
        life: u64,
        asker: Asker,
        request: Box<ControlRequest>,
    },
    Fetch {
        node: usize,
        life: u64,
        leader: BrokerId,
    },
    InterruptFetch {
        node: usize,
        life: u64,
        leader: BrokerId,
    },
    Parked {
        node: usize,
        life: u64,
    },
    AskForIsrs {
        node: usize,
        life: u64,
    },
    CheckFollowers {
        node: usize,
        life: u64,
    },
    Checkpoint {
        node: usize,
        life: u64,
    },
    Scrub {
        node: usize,
        life: u64,
    },
    Clean {
        node: usize,
        life: u64,
    },
    /// a disk has done what it was asked
    Synced {
        node: usize,
        life: u64,
        partition: TopicPartition,
        job: Box<FlushJob>,
    },
    /// a disk has synced what a fetcher has appended
    FetcherSynced {
        node: usize,
        life: u64,
        leader: BrokerId,
    },
    Coordinator {
        node: usize,
        life: u64,
        which: Which,
    },
    CoordinatorLoaded {
        node: usize,
        life: u64,
        which: Which,
        partition: i32,
        epoch: LeaderEpoch,
    },
    /// the share leader has a deadline
    Shares {
        node: usize,
        life: u64,
    },
    AskToStop {
        node: usize,
        life: u64,
    },
    StopAnyway {
        node: usize,
        life: u64,
    },
    /// a stopping broker has waited long enough for ZooKeeper
    Stop {
        node: usize,
        life: u64,
    },
    Doom {
        node: usize,
        life: u64,
    },
    Client {
        client: usize,
        turn: u64,
    },
    Fault(Fault),
    Rot(Rot),
    WrongHint(WrongHint),
    Absence(Absence),
    JudgeMajority,
    Accident(Accident, Stage),
    /// the operator looks at a cluster that has had an accident
    Inspect,
    Unblock,
    NetFast,
    /// the program that has filled a disk removes its files
    FreeDisk {
        node: usize,
    },
    /// a full disk has been the only fault since then, unless another has come
    JudgeFullDisk {
        node: usize,
        since: u64,
    },
    Look,
    Heal,
    Healed,
}

impl Event {
    /// The run of a broker that it is for.
    fn life(&self) -> Option<(usize, u64)> {
        match self {
            Self::PauseOver { node, life, .. }
            | Self::Channel { node, life, .. }
            | Self::Obey { node, life, .. }
            | Self::Fetch { node, life, .. }
            | Self::InterruptFetch { node, life, .. }
            | Self::Parked { node, life }
            | Self::AskForIsrs { node, life }
            | Self::CheckFollowers { node, life }
            | Self::Checkpoint { node, life }
            | Self::Scrub { node, life }
            | Self::Clean { node, life }
            | Self::Synced { node, life, .. }
            | Self::FetcherSynced { node, life, .. }
            | Self::Coordinator { node, life, .. }
            | Self::CoordinatorLoaded { node, life, .. }
            | Self::Shares { node, life }
            | Self::AskToStop { node, life }
            | Self::StopAnyway { node, life }
            | Self::Stop { node, life }
            | Self::Doom { node, life } => Some((*node, *life)),
            _ => None,
        }
    }
}

pub struct World {
    pub(super) plan: Plan,
    pub(super) rng: Rng,
    /// simulated microseconds
    pub(super) now: u64,
    /// the same time in milliseconds, for the clocks of the brokers' own tasks
    pub(super) uptime_ms: Arc<AtomicU64>,
    /// events since the time has last moved
    events_now: u64,
    queue: Queue<Event>,
    pub(super) nodes: Vec<Node>,
    pub(super) clients: Vec<Client>,
    /// the member that commits for the group: client and generation
    pub(super) committer: (usize, i32),
    operator: Task,
    operators_line: Shared,
    pub(super) zookeeper: ZooKeeper,
    pub(super) zookeeper_due: u64,
    pub(super) sessions: BTreeMap<u64, Link>,
    pub(super) next_session: u64,
    pub(super) conns: BTreeMap<u64, Conn>,
    pub(super) next_conn: u64,
    pub(super) next_ask: u64,
    /// the last id that a transactional producer got
    pub(super) next_producer: i64,
    /// the last transaction that was begun
    pub(super) next_transaction: u64,
    /// what they hold back is on its way to one end of a connection
    pub(super) cuts: Cuts<(u64, bool), Message>,
    /// directions in which connections are refused
    pub(super) firewalls: Cuts<(), ()>,
    pub(super) swap: Swap,
    pub(super) loss: Loss,
    /// when the last fault began
    pub(super) disturbed_at: u64,
    /// times that messages take longer
    pub(super) slowness: u64,
    pub(super) backlog_of_hardware: Backlog,
    pub(super) is_healing: bool,
    /// the committed records of each partition of the clients' topic when the faults ended
    pub(super) backlog: Vec<i64>,
    /// the next new leader dies after this time
    pub(super) next_leader_dies: Option<u64>,
    pub(super) accidents: ClusterAccidents,
    pub(super) rotten: RottenSegments,
    /// the partitions from which a power cut has taken records on any disk
    pub(super) torn: Vec<TopicPartition>,
    pub(super) facts: Facts,
    pub(super) model: Model,
    pub coverage: Coverage,
    fingerprint: Fingerprint,
    pub(super) failure: Option<Failure>,
    pub trace: bool,
    /// the folder of all disks, and their number
    place: PathBuf,
    volumes: usize,
    /// gone with the world
    _dir: Option<tempfile::TempDir>,
}

/// Returns the id of the broker on a machine.
pub(super) fn id_of(node: usize) -> BrokerId {
    BrokerId(node as i32 + 1)
}

/// Returns the machine of a broker.
pub(super) fn node_of(id: BrokerId) -> usize {
    id.get() as usize - 1
}

impl World {
    pub fn new(plan: Plan) -> Self {
        let dir = tempfile::Builder::new().prefix("broker-sim").tempdir_in(super::disk::place());
        let dir = dir.ok();
        let place = dir.as_ref().map_or_else(PathBuf::new, |dir| dir.path().to_owned());
        let node = |index: usize| Node {
            process: None::<Process>,
            lives: 0,
            volume: Volume::new(place.join(index.to_string())),
            accidents: NodeAccidents::default(),
            former: None,
            stored_session: None,
            paused_until: 0,
            deferred: Vec::new(),
            space: Space::default(),
            registered_by: None,
            heard_by_zookeeper_at: 0,
            is_dark: false,
            damaged: BTreeMap::new(),
        };
        let line = Shared::default();
        line.set_time(MORNING_MS);
        let mut world = Self {
            rng: Rng::new(plan.seed),
            now: 0,
            uptime_ms: Arc::default(),
            events_now: 0,
            queue: Queue::default(),
            nodes: (0..plan.brokers).map(node).collect(),
            clients: Client::all(&plan),
            committer: (0, -1),
            operator: Task::new(operator(line.clone(), plan.clone(), true)),
            operators_line: line,
            zookeeper: ZooKeeper::new(),
            zookeeper_due: u64::MAX,
            sessions: BTreeMap::new(),
            next_session: 0,
            conns: BTreeMap::new(),
            next_conn: 0,
            next_ask: 0,
            next_producer: 1 << 32,
            next_transaction: 0,
            cuts: Cuts::default(),
            firewalls: Cuts::default(),
            swap: Swap::default(),
            loss: Loss::default(),
            disturbed_at: 0,
            slowness: 1,
            backlog_of_hardware: Backlog::default(),
            is_healing: false,
            backlog: Vec::new(),
            next_leader_dies: None,
            accidents: ClusterAccidents::default(),
            rotten: RottenSegments::new(),
            torn: Vec::new(),
            facts: Facts { is_durable: plan.syncs_first(), ..Facts::default() },
            model: Model::default(),
            coverage: Coverage::default(),
            fingerprint: Fingerprint::default(),
            failure: None,
            trace: false,
            place,
            volumes: plan.brokers,
            _dir: dir,
            plan,
        };
        for node in 0..world.nodes.len() {
            let at = world.rng.next_u64() % (100 * MS);
            world.schedule(at, Event::Start { node });
        }
        for client in 0..world.clients.len() {
            let turn = 0;
            world.schedule(SECOND, Event::Client { client, turn });
        }
        for planned in world.plan.faults.clone() {
            world.schedule(planned.at, Event::Fault(planned.fault));
        }
        world.plan_accidents();
        world.plan_rot();
        world.plan_wrong_hints();
        world.plan_absences();
        world.schedule(world.plan.heal_at, Event::Heal);
        world.schedule(3 * SECOND, Event::Look);
        world
    }

    /// To the end, or to the first error.
    pub fn run(&mut self) -> Result<(), Failure> {
        pause::set_simulated(true);
        self.run_operator();
        while self.step() {}
        pause::set_simulated(false);
        self.coverage.simulated_us += self.now;
        self.coverage.runs += 1;
        self.failure.clone().map_or(Ok(()), Err)
    }

    pub(super) fn step(&mut self) -> bool {
        if self.failure.is_some() {
            return false;
        }
        let Some((at, event)) = self.queue.next_until(self.plan.end_at) else {
            return false;
        };
        self.events_now = if at > self.now { 0 } else { self.events_now + 1 };
        if self.events_now > MAX_EVENTS_AT_ONCE {
            self.fail("TimePasses", format!("{event:?} comes again without a pause"));
        }
        self.now = self.now.max(at);
        self.uptime_ms.store(self.now / MS, Ordering::Release);
        self.zookeeper.sync_takes = self.slow_hardware().map_or(0, |slow| slow.zookeeper_sync);
        self.fingerprint.number(self.now);
        self.handle(event);
        true
    }

    /// A number that two runs have in common only when the same happened in them.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.value()
    }

    pub(super) fn schedule(&mut self, at: u64, event: Event) {
        self.queue.schedule(at.max(self.now), event);
    }

    pub(super) fn handle(&mut self, event: Event) {
        let Some(event) = self.defer(event) else {
            return;
        };
        if let Some((node, life)) = event.life() {
            if let Some(process) = self.process(node, life) {
                process.set_clock(self.now / MS);
                self.handle_own(node, life, event);
                self.settle(node);
            }
            return;
        }
        match event {
            Event::Start { node } => self.start(node),
            Event::Resume { node } => self.resume(node),
            Event::Dial { conn } => self.try_to_connect(conn),
            Event::Dialled { conn, tried } => self.dialled(conn, tried),
            Event::Arrive { conn, to_server, message } => self.arrive(conn, to_server, message),
            Event::AskedInVain { conn, number } => self.asked_without_success(conn, number),
            Event::ZooKeeperTick => {
                self.zookeeper_due = u64::MAX;
                let done = self.zookeeper.tick(self.now);
                self.zookeeper_did(done);
            }
            Event::Session { id } => self.drive_alone(id),
            Event::Client { client, turn } => self.act(client, turn),
            Event::Fault(fault) if !self.is_healing => {
                self.log(|| format!("fault {fault:?}"));
                self.inject(fault);
            }
            Event::Rot(rot) if !self.is_healing => self.rot(rot),
            Event::Accident(accident, stage) => self.run_stage(accident, stage),
            Event::WrongHint(wrong) => self.damage_hint(wrong),
            Event::Absence(absence) => self.begin_absence(absence),
            Event::JudgeMajority => self.judge_majority(),
            Event::Inspect => self.inspect(),
            Event::OperatorsPause { over } => drop(over.send(())),
            Event::Unblock => self.unblock(),
            Event::NetFast => self.slowness = 1,
            Event::FreeDisk { node } => self.free_disk(node),
            Event::JudgeFullDisk { node, since } => self.judge_full_disk(node, since),
            Event::Look => self.look(),
            Event::Heal => self.heal(),
            Event::Healed => self.healed(),
            _ => {}
        }
        self.run_operator();
    }

    fn handle_own(&mut self, node: usize, life: u64, event: Event) {
        match event {
            // the waiting task may be gone
            Event::PauseOver { over, .. } => drop(over.send(())),
            Event::Channel { id, .. } => self.connect_channel(node, id),
            Event::Obey { asker, request, .. } => self.begin_control(node, asker, *request),
            Event::Fetch { leader, .. } => self.fetch(node, leader),
            Event::InterruptFetch { leader, .. } => self.interrupt_fetch(node, leader),
            Event::CheckFollowers { .. } => {
                if let Some(process) = self.at(node) {
                    process.shard.check_followers();
                }
                let every = (self.plan.max_lag_ms * MS / 8).max(MS);
                self.schedule(self.now + every, Event::CheckFollowers { node, life });
            }
            Event::Checkpoint { .. } => {
                self.check_space(node);
                self.checkpoint(node);
                self.schedule(self.now + SECOND, Event::Checkpoint { node, life });
            }
            Event::Scrub { .. } => {
                self.plan_scrub(node, life);
                self.scrub_next(node);
            }
            Event::Clean { .. } => self.clean(node, life),
            Event::Synced { partition, job, .. } => self.disk_has_synced(node, &partition, &job),
            Event::FetcherSynced { leader, .. } => self.fetcher_has_synced(node, leader),
            Event::Coordinator { which, .. } => self.coordinator_tick(node, which),
            Event::CoordinatorLoaded { which, partition, epoch, .. } => {
                self.load(node, which, partition, epoch)
            }
            Event::Shares { .. } => {
                let now = self.now;
                if let Some(process) = self.at(node) {
                    process.shares.tick(now);
                }
            }
            Event::AskToStop { .. } => self.ask_to_stop(node),
            Event::StopAnyway { .. } => self.leave_cluster(node),
            Event::Stop { .. } => self.stop(node),
            Event::Doom { .. } => self.meet_doom(node),
            _ => {}
        }
    }

    /// Defers an event for a paused process until it continues.
    fn defer(&mut self, event: Event) -> Option<Event> {
        let node = match &event {
            Event::Arrive { conn, to_server, .. } => self.conns.get(conn)?.end(*to_server),
            Event::Dialled { conn, .. } => self.conns.get(conn)?.end(false),
            Event::AskedInVain { conn, .. } => self.conns.get(conn)?.end(false),
            Event::Session { id } => match self.sessions.get(id)?.owner {
                Some((node, _)) => node,
                None => return Some(event),
            },
            other => match other.life() {
                Some((node, _)) => node,
                None => return Some(event),
            },
        };
        let Some(node) = self.nodes.get_mut(node) else {
            return Some(event);
        };
        if self.now >= node.paused_until && node.deferred.is_empty() {
            return Some(event);
        }
        node.deferred.push(event);
        None
    }

    fn resume(&mut self, node: usize) {
        if self.now < self.nodes[node].paused_until {
            return;
        }
        for event in std::mem::take(&mut self.nodes[node].deferred) {
            self.handle(event);
        }
    }

    fn drive_alone(&mut self, id: u64) {
        let owner = self.sessions.get(&id).and_then(|link| link.owner);
        self.drive(id);
        if let Some((node, _)) = owner {
            self.settle(node);
        }
    }

    /// The operator has a session like a broker, and nothing else.
    fn run_operator(&mut self) {
        let line = self.operators_line.clone();
        line.set_time(MORNING_MS + (self.now / MS) as i64);
        while self.operator.run() {
            for (time, over) in pause::take_simulated() {
                let at = self.now + time.as_micros() as u64;
                self.schedule(at, Event::OperatorsPause { over });
            }
            for output in line.outputs() {
                if let Output::Opened(session, by_hand) = output {
                    self.open_session(None, *session, by_hand);
                }
            }
            self.drive_operators();
        }
    }

    fn drive_operators(&mut self) {
        let all = self.sessions.iter().filter(|(_, link)| link.owner.is_none());
        let all: Vec<u64> = all.map(|(id, _)| *id).collect();
        for id in all {
            self.drive(id);
        }
    }

    /// Gives the operator a new session, after ZooKeeper was replaced.
    pub(super) fn restart_operator(&mut self) {
        self.sessions.retain(|_, link| link.owner.is_some());
        self.operator = Task::new(operator(self.operators_line.clone(), self.plan.clone(), false));
    }

    pub(super) fn ask_operator(&self, input: Input) {
        self.operators_line.push(input);
    }

    /// Returns an empty disk.
    pub(super) fn new_volume(&mut self) -> Volume {
        self.volumes += 1;
        Volume::new(self.place.join(self.volumes.to_string()))
    }

    /// An operator moves the replicas of a partition.
    pub(super) fn operate(&mut self, pick: u64) {
        let index = (pick >> 8) as i32 & 0xff;
        let partition = TopicPartition::new(self.plan.topic, index % self.plan.partitions);
        let brokers = self.plan.brokers as i32;
        let first = (pick >> 16) as i32 & 0xff;
        let replicas = (0..3).map(|n| (first + n) % brokers + 1).collect();
        let moves = BTreeMap::from([(partition, replicas)]);
        self.ask_operator(Input::Reassign(moves));
    }

    /// Checks every invariant on this, and remembers it.
    pub(super) fn see(&mut self, seen: &Seen<'_>) {
        for &(name, check) in INVARIANTS {
            match check(&self.facts, seen) {
                Verdict::Silent => {}
                Verdict::Holds => self.coverage.check(name),
                Verdict::Broken(_) if is_exempt(name, &self.facts, seen) => {}
                Verdict::Broken(what) => self.fail(name, what),
            }
        }
        self.facts.learn(seen);
    }

    pub(super) fn fail(&mut self, property: &'static str, what: String) {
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
}
