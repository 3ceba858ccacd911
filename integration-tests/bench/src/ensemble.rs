//! Three servers of ours against three of Apache's: operations through all of them at once,
//! a million znodes, the loss of the leader, and the way back of a server.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks")]

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use harness::load::round::{Round, Until};
use harness::peers;
use harness::zk::oracle::{Acls, Request};
use harness::zk::{Ensemble, Kind, ZkClient};
use proto::zk::OpCode;

use crate::measure::{self, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, RESIDENT, Report};
use crate::zk_load::{ZkLoad, ZkOp};

/// An ensemble runs the build that the tests' harness finds, so it has no baseline.
pub(crate) const PROGRAMS: [Program; 2] = [Program::Apache, Program::Ours];
const SERVERS: usize = 3;
const SESSION_MS: i32 = 40_000;
const ZNODES: usize = 1_000_000;
/// Creations kept under way while the znodes are made.
const WINDOW: usize = 1000;
/// Znode that the elections write.
const ELECTED: &str = "/elected";
const KILLED: &str = "leader killed, tickTime=2000";

/// Everything that one ensemble of each program goes through.
pub(crate) fn under_load(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let names = loads().map(|load| load.0);
    if !plan.wants_any(Group::Ensemble, names.chain([KILLED.to_owned()])) {
        return Ok(());
    }
    let mut ensembles = Each::try_new(&plan.programs(&PROGRAMS), |program| start(dir, program))?;
    operations(plan, &ensembles, report)?;
    if plan.wants(Group::Ensemble, KILLED) {
        let rounds = ensembles.rounds(plan.rounds, election)?;
        report.add_values(KILLED, "ms to the first write", &rounds, |&ms| ms);
    }
    Ok(())
}

pub(crate) fn kind_of(program: Program) -> Kind {
    match program.is_java() {
        true => Kind::Java("3.9.5"),
        false => Kind::Ours,
    }
}

pub(crate) fn start(dir: &Path, program: Program) -> Result<Ensemble> {
    let (dir, kind) = (&dir.join(program.key()), kind_of(program));
    let mut ensemble = Ensemble::local(dir, SERVERS, 0)
        .line("tickTime=2000")
        .line("initLimit=30")
        .line("syncLimit=10")
        // Apache's own default: tests make it small.
        .line("preAllocSize=65536")
        .line("maxSessionTimeout=600000");
    if kind != Kind::Ours {
        ensemble = ensemble.java(peers::java().map_err(anyhow::Error::msg)?);
    }
    // What Apache's scripts give the Java machine, and its own choice of the rest.
    for option in ["-Xmx1000m", peers::MEASURED] {
        ensemble = ensemble.java_option(option);
    }
    ensemble.start_all(&[kind; SERVERS]);
    Ok(ensemble)
}

fn pids(ensemble: &Ensemble) -> Vec<u32> {
    let running = ensemble.running().into_iter();
    running.map(|id| ensemble.process(id).pid()).collect()
}

/// Loads all connections at once. A count is that of all of them.
fn run_on_each(loads: &mut [ZkLoad], op: ZkOp, window: usize, until: Until) -> Result<Round> {
    let until = match until {
        Until::Count(count) => Until::Count(count / SERVERS as u64),
        time => time,
    };
    let rounds: Vec<Result<Round>> = std::thread::scope(|scope| {
        let running = loads.iter_mut();
        let running = running.map(|load| scope.spawn(move || load.run(op, window, until)));
        let running: Vec<_> = running.collect();
        let join = running.into_iter().map(|thread| thread.join());
        join.map(|done| done.unwrap_or_else(|_| bail!("a load generator panicked"))).collect()
    });
    let mut whole = Round::default();
    for round in rounds {
        let round = round?;
        whole.operations += round.operations;
        whole.elapsed = whole.elapsed.max(round.elapsed);
        whole.latencies.extend(round.latencies);
    }
    whole.latencies.sort_unstable();
    Ok(whole)
}

/// Name, operation and the number in flight on each connection.
fn loads() -> impl Iterator<Item = (String, ZkOp, usize)> {
    let operations = [
        (ZkOp::Set, "set"),
        (ZkOp::Get, "get"),
        (ZkOp::Mix, "70/30 mix"),
        (ZkOp::Create, "create"),
    ];
    operations.into_iter().flat_map(|(op, name)| {
        [64, 1, 1024].map(|window| (format!("ensemble, {name}, {window} in flight"), op, window))
    })
}

/// One connection to each server. CPU time is the sum over the servers.
fn operations(plan: &Plan, ensembles: &Each<Ensemble>, report: &mut Report) -> Result<()> {
    for (name, op, window) in loads().filter(|load| plan.wants(Group::Ensemble, &load.0)) {
        let mut sides = ensembles.try_map(|_, ensemble| {
            let tag = |id| format!("{op:?}-{window}-{id}");
            let load = ensemble.ids().map(|id| ZkLoad::prepare(ensemble.addr(id), &tag(id)));
            let (pids, load) = (pids(ensemble), load.collect::<Result<_>>()?);
            Ok(Measured { pids, load })
        })?;
        let kind = match op {
            ZkOp::Get => measure::Kind::Timed,
            _ => measure::Kind::Counted,
        };
        let run = |loads: &mut Vec<ZkLoad>, until| run_on_each(loads, op, window, until);
        let rounds = compare(plan, &mut sides, kind, &run)?;
        report.add(&name, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        report.add_latencies(&name, &rounds);
    }
    Ok(())
}

/// Milliseconds from kill -9 of the leader to the first write that a survivor acknowledges.
fn election(program: Program, ensemble: &mut Ensemble) -> Result<f64> {
    let mut client = ZkClient::connect(ensemble.addr(1), SESSION_MS).map_err(|_| Refused)?;
    // From the second round on it is there already.
    let made = Request::create(OpCode::Create, ELECTED, Some(b"0"), Acls::Open, 0);
    client.call(OpCode::Create, &made.body).map_err(|_| Refused)?;
    let leader = ensemble.wait_serving();
    let addrs: Vec<SocketAddr> =
        ensemble.ids().filter(|&id| id != leader).map(|id| ensemble.addr(id)).collect();
    ensemble.kill(leader);
    let begun = Instant::now();
    let limit = Duration::from_secs(1);
    let ticket = harness::zk::Ticket::default();
    let set = Request::set(ELECTED, Some(b"2"), -1);
    let mut turn = 0;
    let ms = loop {
        turn += 1;
        let addr = addrs[turn % addrs.len()];
        let written = ZkClient::resume(addr, &ticket, SESSION_MS, limit)
            .and_then(|mut client| client.call(OpCode::SetData, &set.body));
        if written.is_ok_and(|(err, _)| err == 0) {
            break begun.elapsed().as_secs_f64() * 1e3;
        }
        if begun.elapsed() > Duration::from_mins(2) {
            bail!("no write for two minutes after the leader was killed");
        }
        std::thread::sleep(Duration::from_millis(1));
    };
    ensemble.start(leader, kind_of(program));
    ensemble.wait_serving();
    Ok(ms)
}

/// A million znodes of a hundred bytes and nothing else, in ensembles of their own: what they take, and
/// how a server comes back with them.
pub(crate) fn znodes(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let load = format!("{ZNODES} znodes of 100 bytes");
    if !plan.wants(Group::Ensemble, &load) {
        return Ok(());
    }
    let mut ensembles = Each::try_new(&plan.programs(&PROGRAMS), |program| {
        let ensemble = start(dir, program)?;
        fill(&ensemble)?;
        Ok(ensemble)
    })?;
    for (how, keeps_data) in [("from disk", true), ("by SNAP", false)] {
        let rounds = ensembles.rounds(plan.rounds, |program, ensemble| {
            let id = ensemble.leader().context("no leader")? % SERVERS + 1;
            ensemble.stop(id);
            if !keeps_data {
                std::fs::remove_dir_all(ensemble.member_dir(id).join("data/version-2"))?;
            }
            come_back(ensemble, id, kind_of(program))
        })?;
        let load = format!("{load}, a server returns {how}");
        report.add_values(&load, "s until it serves", &rounds, |back| back.0);
        report.add_values(&load, RESIDENT, &rounds, |back| back.1);
    }
    Ok(())
}

fn fill(ensemble: &Ensemble) -> Result<()> {
    let leader = ensemble.leader().context("no leader")?;
    // Folders of a thousand, so that no list of children is too long.
    let mut load = ZkLoad::connect(ensemble.addr(leader))?;
    load.create(ZNODES as u64, WINDOW, |n, path| {
        let _ = match n % 1000 {
            0 => write!(path, "/m{}", n / 1000),
            k => write!(path, "/m{}/n{k}", n / 1000),
        };
    })?;
    ensemble.wait_level();
    Ok(())
}

#[derive(Debug, thiserror::Error)]
#[error("the server refused the session")]
struct Refused;

/// Seconds from exec until it serves, and its memory then, in MiB.
fn come_back(ensemble: &mut Ensemble, id: usize, kind: Kind) -> Result<(f64, f64)> {
    let begun = Instant::now();
    ensemble.start(id, kind);
    while ensemble.mode(id).is_none() {
        if begun.elapsed() > Duration::from_mins(5) {
            bail!("member {id} does not come back");
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    let seconds = begun.elapsed().as_secs_f64();
    let resident = measure::resident_mib(ensemble.process(id).pid())?;
    Ok((seconds, resident))
}
