//! One run: an ensemble goes through the rounds of a plan while clients record their history.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;

use harness::peers::Java;
use harness::proc::{let_time_pass, wait_until};
use harness::rng::Rng;
use harness::zk::Ensemble;

use crate::histories::clients::{Client, Habit};
use crate::histories::faults;
use crate::histories::history::{Event, History, Op, Outcome};
use crate::histories::plan::{Fault, Plan, Round};
use crate::histories::promises::Promises;
use crate::histories::session::Stage;

const REGISTERS_PER_ROUND: usize = 2;
/// Time in which the victims' clients can get a wrong answer, after their locks were given away.
const OVERLAP: Duration = Duration::from_millis(1500);
/// Operations that each round must have, so that no run passes without load.
const MIN_PER_ROUND: [(Op, Outcome, usize); 8] = [
    (Op::Read, Outcome::Ok, 20),
    (Op::Write, Outcome::Ok, 10),
    (Op::Cas, Outcome::Ok, 1),
    (Op::Cas, Outcome::Rejected, 1),
    (Op::Acquire, Outcome::Ok, 3),
    (Op::Acquire, Outcome::Rejected, 3),
    (Op::Hold, Outcome::Ok, 20),
    (Op::Release, Outcome::Ok, 1),
];

struct Run<'a> {
    plan: &'a Plan,
    ensemble: Ensemble,
    history: &'a History,
    promises: Promises,
    rng: Rng,
}

/// Runs the plan with the servers' files below `dir`, and returns the events that must be linearizable. The calling thread
/// moves into the ensemble's network.
pub(crate) fn record(plan: &Plan, dir: &Path, java: Option<Java>, rng: Rng) -> Vec<Event> {
    let observers = plan.kinds.len() - plan.voters;
    let mut ensemble = Ensemble::on_hosts(dir, plan.voters, observers).unwrap();
    for line in plan.timing {
        ensemble = ensemble.line(line);
    }
    if let Some(java) = java {
        ensemble = ensemble.java(java).java_option("-Dpeer.log=INFO");
    }
    ensemble.start_all(&plan.kinds);
    let history = History::new();
    let mut run =
        Run { plan, ensemble, history: &history, promises: Promises::new(&plan.kinds), rng };
    for (n, round) in plan.rounds.iter().enumerate() {
        run.play(n, round);
    }
    run.read_all_registers();
    let events = history.events();
    report_coverage(&events);
    run.promises.demanded(&events)
}

fn registers(round: usize) -> Vec<String> {
    let keys = (0..REGISTERS_PER_ROUND).map(|n| format!("round{round}-register{n}"));
    keys.collect()
}

/// The lock that a client of `server` holds for the whole round.
fn lock(round: usize, server: usize) -> String {
    format!("round{round}-lock{server}")
}

/// The running clients of a round. They stop when this is dropped, also by a panic.
struct Clients<'a> {
    stage: &'a Stage<'a>,
    threads: Vec<ScopedJoinHandle<'a, ()>>,
}

impl Clients<'_> {
    /// Waits until `count` wanted operations were called at `since` or later.
    #[track_caller]
    fn wait_for(&self, what: &str, since: u64, count: usize, wanted: impl Fn(&Event) -> bool) {
        wait_until(what, || {
            let failed = self.threads.iter().any(ScopedJoinHandle::is_finished);
            assert!(!failed, "a client has failed");
            self.stage.history.count(since, &wanted) >= count
        });
    }
}

impl Drop for Clients<'_> {
    fn drop(&mut self) {
        self.stage.stop.store(true, Ordering::Release);
    }
}

impl<'a> Run<'a> {
    fn stage(&self) -> Stage<'a> {
        Stage {
            history: self.history,
            servers: self.ensemble.addrs(),
            victims: Mutex::default(),
            stop: AtomicBool::new(false),
        }
    }

    fn log(&self, text: &str) {
        println!("{:7.3} s  {text}", self.history.now() as f64 / 1e6);
    }

    /// Each round has keys of its own. The checker's work doubles with each unknown operation of a key.
    fn play(&mut self, n: usize, round: &Round) {
        let stage = self.stage();
        let keys = registers(n);
        let seed = self.rng.next_u64();
        let mut creator = Client::new(&stage, "creator".to_owned(), 1, Habit::FailsOver, seed);
        for key in &keys {
            wait_until("a register to be created", || creator.create_register(key));
        }
        let start = self.history.now();
        self.log(&format!("round {n}: {:?}", round.habit));
        std::thread::scope(|scope| {
            let clients = self.start_clients(scope, &stage, &keys, n, round.habit);
            self.wait_for_service(&clients, n);
            for fault in &round.faults {
                self.go_through(fault, &clients, n);
                self.wait_for_service(&clients, n);
            }
            for (op, outcome, count) in MIN_PER_ROUND {
                let what = format!("{count} times {op:?} with {outcome:?}");
                clients.wait_for(&what, start, count, |e| e.is(op, outcome));
            }
        });
    }

    fn start_clients<'s>(
        &mut self,
        scope: &'s Scope<'s, '_>,
        stage: &'s Stage<'s>,
        keys: &'s [String],
        round: usize,
        habit: Habit,
    ) -> Clients<'s> {
        let mut threads = Vec::new();
        for server in self.ensemble.ids() {
            let mut client = |role: &str, at, habit| {
                let name = format!("{role}{server}");
                Client::new(stage, name, at, habit, self.rng.next_u64())
            };
            // A write blocks on a server without a quorum. A client that only reads continues there.
            let reader = client("reader", server, habit);
            let writer = client("writer", server, [Habit::Flees, Habit::FailsOver][server % 2]);
            let holder = client("holder", server, habit);
            let rival = client("rival", server % stage.servers.len() + 1, Habit::Flees);
            threads.extend([
                scope.spawn(move || reader.use_registers(keys, 0)),
                scope.spawn(move || writer.use_registers(keys, 70)),
                scope.spawn(move || holder.use_lock(&lock(round, server), usize::MAX)),
                scope.spawn(move || rival.use_lock(&lock(round, server), 1)),
            ]);
            if server <= 3 {
                let contender = client("contender", server, Habit::Roams);
                let key = format!("round{round}-contended");
                threads.push(scope.spawn(move || contender.use_lock(&key, 3)));
            }
        }
        Clients { stage, threads }
    }

    /// Waits until every reader is answered and every holder has its lock.
    fn wait_for_service(&self, clients: &Clients<'_>, round: usize) {
        let since = self.history.now();
        for server in self.ensemble.ids() {
            let (reader, holder) = (format!("reader{server}"), format!("holder{server}"));
            clients.wait_for(&reader, since, 1, |e| e.client == reader);
            let what = format!("{holder} to have {}", lock(round, server));
            clients
                .wait_for(&what, since, 1, |e| e.client == holder && e.is(Op::Hold, Outcome::Ok));
        }
    }

    /// Notes the epoch of the leader among `servers`, and returns that leader.
    fn find_leader(&mut self, servers: &[usize]) -> usize {
        let epoch_led_by = |id| {
            let answer = self.ensemble.four_letter(id, "srvr");
            let zxid = answer.lines().find_map(|l| l.strip_prefix("Zxid: 0x"))?;
            let epoch = i64::from_str_radix(zxid, 16).ok()? >> 32;
            answer.contains("Mode: leader").then_some((epoch, id))
        };
        let mut found = None;
        wait_until("a leader", || {
            found = servers.iter().copied().filter_map(epoch_led_by).max();
            found.is_some()
        });
        let (epoch, leader) = found.unwrap();
        self.promises.note_leader(epoch, leader);
        leader
    }

    fn go_through(&mut self, fault: &Fault, clients: &Clients<'_>, round: usize) {
        let mut servers: Vec<usize> = self.ensemble.ids().collect();
        let leader = self.find_leader(&servers);
        let victims = faults::choose(fault.victims, self.plan, leader, &mut self.rng);
        let trouble = fault.trouble;
        self.log(&format!("{trouble:?} {victims:?}, leader {leader}"));
        clients.stage.victims.lock().unwrap().clone_from(&victims);
        faults::cause(&mut self.ensemble, trouble, &victims, leader);
        let since = self.history.now();
        self.promises.note_fault(trouble, &victims);
        if fault.duration.is_none() {
            for &victim in &victims {
                let key = lock(round, victim);
                clients.wait_for(&format!("a takeover of {key}"), since, 1, |e| {
                    e.key == key && e.is(Op::Acquire, Outcome::Ok)
                });
            }
            clients.wait_for("writes", since, 3, |e| e.is(Op::Write, Outcome::Ok));
            servers.retain(|id| !victims.contains(id));
            let leader = self.find_leader(&servers);
            self.log(&format!("locks taken over, leader {leader}"));
        }
        let_time_pass(fault.duration.unwrap_or(OVERLAP));
        faults::end(&mut self.ensemble, trouble, &victims, self.plan);
        clients.stage.victims.lock().unwrap().clear();
        self.log("fault ended");
        self.ensemble.wait_serving();
    }

    /// Reads on every server, which shows a write that a later round has lost.
    fn read_all_registers(&mut self) {
        let stage = self.stage();
        for server in self.ensemble.ids() {
            let (name, seed) = (format!("auditor{server}"), self.rng.next_u64());
            let mut auditor = Client::new(&stage, name, server, Habit::FailsOver, seed);
            for key in (0..self.plan.rounds.len()).flat_map(registers) {
                wait_until("a last read", || auditor.read(&key));
            }
        }
    }
}

/// Fails if the faults had no effect.
fn report_coverage(events: &[Event]) {
    let ends = events.iter().filter(|e| e.op == Op::End).count();
    let unknown = events.iter().filter(|e| e.outcome == Outcome::Unknown);
    let unknown = unknown.count() - ends;
    let epochs: BTreeSet<i64> = events.iter().map(|e| e.epoch).filter(|&e| e > 0).collect();
    let (total, epochs) = (events.len(), epochs.len());
    println!("{total} operations, {unknown} unknown, {ends} abandoned sessions, {epochs} epochs");
    assert!(ends > 0 && epochs > 1, "the run has exercised too little");
}
