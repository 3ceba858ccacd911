//! Three servers of ours against three of Apache's: operations through all of them at once, a
//! storm of watches, a million znodes, the loss of the leader, and the way back of a server.

#![allow(
    clippy::disallowed_methods,
    clippy::print_stderr,
    reason = "a benchmark reads clocks and tells how far it is"
)]

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use harness::load::process;
use harness::load::round::{Round, Until};
use harness::peers;
use harness::zk::oracle::{Acls, Request};
use harness::zk::{Ensemble, Kind, ZkClient};
use proto::zk::OpCode;

use super::measure::{DiskProbe, settle, until_warm};
use super::relay::Relays;
use super::table::{Comparison, Table, Target, medians, or_nan};
use super::zk_load::{ZkLoad, ZkOp};
use super::{Plan, watch_fanout};

const JAVA: Kind = Kind::Java("3.9.5");
pub(super) const SERVERS: usize = 3;
pub(super) const SESSION_MS: i32 = 40_000;
const ZNODES: usize = 1_000_000;
/// Creations kept under way while the znodes are made.
const WINDOW: usize = 1000;
/// Znode that the elections write.
const ELECTED: &str = "/elected";
const KILLED: &str = "leader killed, tickTime=2000";

/// All rounds; the table is printed as it grows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    let mut table = Table::default();
    let dir = dir.join("ensemble");
    under_load(plan, &dir, &mut table)?;
    znodes(plan, &dir.join("znodes"), &mut table)?;
    Ok(table)
}

/// Everything that one pair of ensembles goes through.
fn under_load(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let loads = LOADS.iter().map(|&(_, load)| load);
    let mut names = loads
        .flat_map(|load| WINDOWS.map(|window| in_flight(load, window)))
        .chain([watch_fanout::name(), KILLED.to_owned()]);
    if !names.any(|name| plan.wants(&name)) {
        return Ok(());
    }
    let mut ours = start(&dir.join("ours"), Kind::Ours)?;
    let mut java = plan.with_java(|| start(&dir.join("java"), JAVA))?;
    // First: what a session takes shows in a process that has no free memory of its own.
    watch_fanout::run(plan, &ours, java.as_ref(), table)?;
    operations(plan, dir, &ours, java.as_ref(), table)?;
    elections(plan, &mut ours, java.as_mut(), table)
}

fn start(dir: &Path, kind: Kind) -> Result<Ensemble> {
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

pub(super) fn cpu(ensemble: &Ensemble) -> Result<Duration> {
    let times = ensemble.running();
    let times = times
        .iter()
        .map(|&id| process::cpu_time(ensemble.process(id).pid()));
    times.sum()
}

fn resident_mib(ensemble: &Ensemble) -> Result<f64> {
    let mut most = 0;
    for id in ensemble.running() {
        most = most.max(process::resident_kib(ensemble.process(id).pid())?);
    }
    Ok(most as f64 / 1024.0)
}

/// One connection to each server, all loaded at once; CPU time is the sum over the servers.
struct Loads {
    pids: Vec<u32>,
    loads: Vec<ZkLoad>,
}

impl Loads {
    fn prepare(ensemble: &Ensemble) -> Result<Self> {
        let loads = ensemble
            .ids()
            .map(|id| ZkLoad::prepare(ensemble.addr(id), &id.to_string()));
        let running = ensemble.running().into_iter();
        Ok(Self {
            pids: running.map(|id| ensemble.process(id).pid()).collect(),
            loads: loads.collect::<Result<_>>()?,
        })
    }

    fn cpu(&self) -> Result<Duration> {
        self.pids.iter().map(|&pid| process::cpu_time(pid)).sum()
    }

    fn run(&mut self, op: ZkOp, window: usize, until: Until) -> Result<Round> {
        self.settle()?;
        let before = self.cpu()?;
        let rounds: Vec<Result<Round>> = std::thread::scope(|scope| {
            let running: Vec<_> = self
                .loads
                .iter_mut()
                .map(|load| scope.spawn(move || load.run(op, window, until)))
                .collect();
            let join = running.into_iter().map(|thread| thread.join());
            join.map(|done| done.unwrap_or_else(|_| bail!("a load generator panicked")))
                .collect()
        });
        let mut whole = Round::default();
        for round in rounds {
            let round = round?;
            whole.operations += round.operations;
            whole.bytes += round.bytes;
            whole.elapsed = whole.elapsed.max(round.elapsed);
            whole.latencies.extend(round.latencies);
        }
        whole.latencies.sort_unstable();
        self.settle()?;
        whole.cpu = self.cpu()? - before;
        Ok(whole)
    }

    /// Waits for the work that a round leaves behind (snapshots, garbage collections), as it is
    /// part of the round's cost.
    fn settle(&self) -> Result<()> {
        self.pids.iter().try_for_each(|&pid| settle(pid))
    }
}

const LOADS: [(ZkOp, &str); 4] = [
    (ZkOp::Set, "set"),
    (ZkOp::Get, "get"),
    (ZkOp::Mix, "70/30 mix"),
    (ZkOp::Create, "create"),
];
const WINDOWS: [usize; 3] = [1, 64, 1024];

fn in_flight(load: &str, window: usize) -> String {
    format!("{load}, {window} in flight")
}

fn operations(
    plan: &Plan,
    dir: &Path,
    ours: &Ensemble,
    java: Option<&Ensemble>,
    table: &mut Table,
) -> Result<()> {
    let mut loads = LOADS
        .iter()
        .flat_map(|(_, load)| WINDOWS.map(|window| in_flight(load, window)));
    if !loads.any(|load| plan.wants(&load)) {
        return Ok(());
    }
    let (mut ours, mut java) = (Loads::prepare(ours)?, java.map(Loads::prepare).transpose()?);
    let (relays, loads) = Relays::start(dir)?;
    let mut bare = Loads {
        pids: relays.pids(),
        loads,
    };
    for (op, seconds) in [(ZkOp::Get, 2), (ZkOp::Set, 3), (ZkOp::Create, 1)] {
        let timed = Until::Time(Duration::from_secs(seconds));
        let Some(java) = &mut java else {
            ours.run(op, 64, timed)?;
            continue;
        };
        until_warm(|| {
            let round = java.run(op, 64, timed)?;
            let each = round.operations / SERVERS as u64;
            ours.run(op, 64, Until::Count(each))?;
            Ok(round)
        })?;
    }
    let mut disk = DiskProbe::new(dir)?;
    for (op, load) in LOADS {
        for window in WINDOWS {
            let mut c = Comparison::new(&in_flight(load, window));
            if !plan.wants(&c.name) {
                continue;
            }
            let (bare_too, mut relayed) = (matches!(op, ZkOp::Set | ZkOp::Create), Vec::new());
            for _ in 0..plan.rounds {
                let floor = match op {
                    ZkOp::Get => 0.0,
                    _ => disk.p99_us(Duration::from_millis(500))?,
                };
                let timed = Until::Time(plan.time);
                let java = java.as_mut().map(|java| java.run(op, window, timed));
                let java = java.transpose()?;
                let until = match &java {
                    // As many requests of each connection as Apache's had on average.
                    Some(java) if op != ZkOp::Get => Until::Count(java.operations / SERVERS as u64),
                    _ => timed,
                };
                if bare_too {
                    relayed.push((bare.run(op, window, until)?, java.clone()));
                }
                c.pairs.push((ours.run(op, window, until)?, java));
                c.floor.push(floor);
            }
            let cpu = Round::cpu_us_per_operation;
            table.row(&c, "CPU us/op, all servers", Target::Ratio(0.125), cpu);
            table.latencies(&c, Target::None, Target::Ratio(0.25));
            if op != ZkOp::Get {
                table.floor_share(&c, "fdatasync's p99 as a share of it");
            }
            if bare_too {
                c.pairs = relayed;
                for (figure, of) in [
                    (
                        "CPU us/op of bare relays in place of ours",
                        cpu as fn(&Round) -> f64,
                    ),
                    ("p50 us of bare relays", |round| round.percentile(0.5)),
                    ("p99 us of bare relays", |round| round.percentile(0.99)),
                ] {
                    table.row(&c, figure, Target::None, of);
                }
            }
        }
    }
    Ok(())
}

/// From kill -9 of the leader to the first write that a survivor acknowledges.
fn elections(
    plan: &Plan,
    ours: &mut Ensemble,
    mut java: Option<&mut Ensemble>,
    table: &mut Table,
) -> Result<()> {
    if !plan.wants(KILLED) {
        return Ok(());
    }
    for ensemble in [&*ours].into_iter().chain(java.as_deref()) {
        let mut client = ZkClient::connect(ensemble.addr(1), SESSION_MS).map_err(|_| Refused)?;
        let made = Request::create(OpCode::Create, ELECTED, Some(b"0"), Acls::Open, 0);
        client
            .call(OpCode::Create, &made.body)
            .map_err(|_| Refused)?;
    }
    let mut pairs = Vec::new();
    for _ in 0..plan.rounds {
        pairs.push((
            election(ours, Kind::Ours)?,
            or_nan(java.as_deref_mut(), |java| election(java, JAVA))?,
        ));
    }
    let values = medians(&pairs);
    let figure = "ms to the first write";
    table.plain(KILLED, figure, values, Target::Ratio(0.5));
    table.plain(KILLED, figure, values, Target::Ours(500.0));
    Ok(())
}

fn election(ensemble: &mut Ensemble, kind: Kind) -> Result<f64> {
    let leader = ensemble.wait_serving();
    let addrs: Vec<SocketAddr> = ensemble
        .ids()
        .filter(|&id| id != leader)
        .map(|id| ensemble.addr(id))
        .collect();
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
        if begun.elapsed() > Duration::from_secs(120) {
            bail!("no write for two minutes after the leader was killed");
        }
        std::thread::sleep(Duration::from_millis(1));
    };
    ensemble.start(leader, kind);
    ensemble.wait_serving();
    Ok(ms)
}

/// A million znodes of a hundred bytes and nothing else, in ensembles of their own: what they take, and
/// how a server comes back with them.
fn znodes(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let load = format!("{ZNODES} znodes of 100 bytes");
    if !plan.wants(&load) {
        return Ok(());
    }
    let mut figures = Vec::new();
    for (side, kind) in [("ours", Kind::Ours), ("java", JAVA)] {
        if kind == JAVA && plan.ours_only {
            figures.push((f64::NAN, (f64::NAN, f64::NAN), (f64::NAN, f64::NAN)));
            continue;
        }
        eprintln!("{ZNODES} znodes on {kind}");
        let mut ensemble = start(&dir.join(side), kind)?;
        fill(&ensemble)?;
        let resident = resident_mib(&ensemble)?;
        let leader = ensemble.leader().context("no leader")?;
        let id = leader % SERVERS + 1;
        ensemble.stop(id);
        let disk = come_back(&mut ensemble, id, kind)?;
        ensemble.stop(id);
        std::fs::remove_dir_all(ensemble.member_dir(id).join("data/version-2"))?;
        let snap = come_back(&mut ensemble, id, kind)?;
        figures.push((resident, disk, snap));
    }
    let [(ours, ours_disk, ours_snap), (java, java_disk, java_snap)] = figures[..] else {
        bail!("two sides");
    };
    let third = Target::Ratio(0.333);
    for (figure, a, b) in [
        ("resident MiB, the largest server", ours, java),
        ("s to serve again, from disk", ours_disk.0, java_disk.0),
        ("resident MiB then", ours_disk.1, java_disk.1),
        ("s to serve again, by SNAP", ours_snap.0, java_snap.0),
        ("resident MiB then", ours_snap.1, java_snap.1),
    ] {
        table.plain(&load, figure, (a, b, a / b), third);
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
pub(super) struct Refused;

/// Seconds from exec until it serves, and its memory then, in MiB.
fn come_back(ensemble: &mut Ensemble, id: usize, kind: Kind) -> Result<(f64, f64)> {
    let begun = Instant::now();
    ensemble.start(id, kind);
    while ensemble.mode(id).is_none() {
        if begun.elapsed() > Duration::from_secs(300) {
            bail!("member {id} does not come back");
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    let seconds = begun.elapsed().as_secs_f64();
    let resident = process::resident_kib(ensemble.process(id).pid())? as f64 / 1024.0;
    Ok((seconds, resident))
}
